"""Health samples of three nodes, written with one letter per node."""

from msgspec.structs import replace

from bao_backup.core.restore.settling import HealthSample, SubmittedSnapshot
from bao_backup.core.server.nodes import Leader, Node, NodeState

A, B, C, D = "https://a:8200", "https://b:8200", "https://c:8200", "https://d:8200"
STATES = {
    "a": NodeState.ACTIVE,
    "s": NodeState.STANDBY,
    "x": NodeState.SEALED,
    "n": NodeState.NOT_INITIALISED,
    "o": NodeState.OTHER,
    "-": NodeState.UNREACHABLE,
}


def sample(states: str, *, since: str = "1", index: int = 76, led_by: str = "") -> HealthSample:
    """Return a health sample: "ass" means A is active, B and C are standbys; "-" is unreachable.

    `led_by` is the leader address that the standbys report.
    """
    nodes = []
    for address, letter in zip((A, B, C), states, strict=False):
        state = STATES[letter]
        active, answers = state is NodeState.ACTIVE, letter in "as"
        nodes.append(
            Node(
                address=address,
                state=state,
                description=state.value,
                leader=Leader(address=address, cluster_id="own") if active else None,
                applied_index=index if answers else 0,
                leadership=f"{address} since {since}" if active and since else "",
                leader_address=(address if active else led_by) if answers else "",
            )
        )
    return HealthSample(nodes=tuple(nodes))


BEFORE = sample("ass", led_by=A)
ACCEPTED = SubmittedSnapshot(before=BEFORE, leader=Leader(address=A, cluster_id="own"), accepted=True)
LOST = replace(ACCEPTED, accepted=False)
SILENT = sample("-ss")
WELL = sample("ass", index=82)
