"""The outcome of a dry run: what the restore would do."""

from bao_backup.core.errors.restore import RestoreRefusedError
from bao_backup.core.restore.initialization import InitProposal
from bao_backup.core.restore.outcome import explain_rejection
from bao_backup.core.restore.proposal import Proposal, time_taken
from bao_backup.core.values import Moment, Value


class RestorePlan(Value, frozen=True, kw_only=True, omit_defaults=False):
    """A machine-readable summary of a proposal, which supplements the run's result."""

    cluster: str
    #: The location of the backup: "s3://bucket/key".
    backup: str
    #: None for a backup without a receipt.
    taken: Moment | None
    #: The server that would receive the snapshot.
    server: str
    #: Whether that server would be initialised, and the new servers that would join it.
    initialize: bool
    joining: tuple[str, ...]
    force: bool
    #: The folder of the safety backup. Empty without one.
    safety_backup: str
    #: A message that says which keys unseal the server afterwards.
    unseal_keys: str


def build_restore_plan(proposal: Proposal) -> RestorePlan:
    """Build the plan that a dry run reports for `proposal`."""
    new_nodes = proposal.new_nodes if isinstance(proposal, InitProposal) else ()
    return RestorePlan(
        cluster=f"{proposal.namespace}/{proposal.name}",
        backup=proposal.location,
        taken=time_taken(proposal),
        server=proposal.leader.address,
        initialize=bool(new_nodes),
        joining=tuple(node.address for node in new_nodes[1:]),
        force=proposal.force,
        safety_backup=proposal.safety,
        unseal_keys=proposal.keys_in_words,
    )


def check_server_would_accept(proposal: Proposal) -> None:
    """Raise the real restore's error if the server is certain to reject the snapshot."""
    if proposal.will_be_refused:
        doing = f"restore {proposal.location} to {proposal.leader.address}"
        why = "the server would refuse the snapshot, which was sealed with other keys"
        raise explain_rejection(RestoreRefusedError(doing, why), proposal.contents.inventory)
