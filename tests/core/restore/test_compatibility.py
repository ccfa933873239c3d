"""Whether a backup is the expected one, fits the server, and may be restored there: tables."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.core.catalog.test_receipt import genuine
from tests.core.snapshot.archives import GENUINE, prove

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.restore import (
    BackupUnexpectedError,
    OtherKeysError,
    OtherSealError,
    RestoreDeniedError,
    SafetyBackupError,
    SnapshotNewerError,
)
from bao_backup.core.errors.server import LeaderError, ServerUntrustedError
from bao_backup.core.restore.compatibility import (
    check_expected_backup,
    compare_clusters,
    compare_keys,
    compare_members,
    compare_seals,
    compare_versions,
    may_be_from_other_nodes,
    safety_backup_warnings,
    snapshot_version,
)
from bao_backup.core.restore.preconditions import (
    FORCE_PATH,
    SNAPSHOT_PATH,
    Capabilities,
    Safety,
    check_may_restore,
    decide_safety_backup,
    explain_no_leader,
    unavailable_node_warnings,
)
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.snapshot.contents import Contents, Inventory, Seal
from bao_backup.core.snapshot.inventory import version_sort_key

CONTENTS = prove(GENUINE.read_bytes())
RECEIPT = replace(genuine(), cluster=replace(genuine().cluster, id="its-own"))
LEADER = Leader(address="https://a:8200", version="2.4.4", cluster_id=RECEIPT.cluster.id)


def node(state: NodeState, address: str = "https://a:8200") -> Node:
    """A node in that state."""
    leader = LEADER if state is NodeState.ACTIVE else None
    return Node(address=address, state=state, description=state.value, leader=leader)


# --- the expected one ---------------------------------------------------------------------------


@pytest.mark.parametrize(
    "wanted",
    [
        BackupChoice(),
        BackupChoice(
            sha256=CONTENTS.sha256, size=CONTENTS.size, cluster_id=RECEIPT.cluster.id, version="2.4.4"
        ),
        BackupChoice(version="v2.4.4"),
    ],
)
def test_what_is_as_expected_passes(wanted: BackupChoice) -> None:
    """Without an expectation everything passes."""
    check_expected_backup("it", wanted, CONTENTS, RECEIPT)


@pytest.mark.parametrize(
    ("wanted", "receipt", "why"),
    [
        (BackupChoice(sha256="0" * 64), RECEIPT, f"its SHA-256 is {CONTENTS.sha256}, expected 0000"),
        (BackupChoice(size=CONTENTS.size + 1), None, f"its size is {CONTENTS.size}, expected"),
        (BackupChoice(size=0), None, "expected 0"),
        (BackupChoice(cluster_id="x"), RECEIPT, f"its cluster id is {RECEIPT.cluster.id}, expected x"),
        (BackupChoice(cluster_id="x"), None, "its cluster id is unknown, expected x"),
        (BackupChoice(version="2.4.3"), RECEIPT, "its version is 2.4.4, expected 2.4.3"),
    ],
)
def test_another_one_is_refused(wanted: BackupChoice, receipt: Receipt | None, why: str) -> None:
    """The error says what it is instead."""
    with pytest.raises(BackupUnexpectedError, match=why):
        check_expected_backup("it", wanted, CONTENTS, receipt)


def test_the_newest_version_that_is_named_counts() -> None:
    """By the snapshot, or by its receipt: a server that was upgraded names all that it was."""
    receipt = replace(RECEIPT, cluster=replace(RECEIPT.cluster, server_version="2.10.0"))
    assert snapshot_version(CONTENTS, receipt) == "2.10.0"
    assert snapshot_version(CONTENTS, None) == CONTENTS.inventory.server_version


# --- versions -----------------------------------------------------------------------------------

VERSIONS: dict[str, tuple[str, str, bool, list[str]]] = {
    "the same": ("2.4.4", "2.4.4", False, []),
    "older": ("2.4.3", "2.4.4", False, []),
    "older, as numbers": ("2.9.0", "2.10.0", False, []),
    "newer": ("2.4.5", "2.4.4", True, ["newer"]),
    "newer, as numbers": ("2.10.0", "2.9.9", True, ["newer"]),
    "a release candidate of it": ("2.4.4-rc1", "2.4.4", False, []),
    "newer than a release candidate": ("2.4.4", "2.4.4-rc1", True, ["newer"]),
    "a later release candidate": ("2.5.0-rc10", "2.5.0-rc9", False, []),
    "with a v": ("v2.4.4", "2.4.4", False, []),
    "Enterprise on both sides": ("1.21.0+ent", "1.21.0+ent", False, []),
    "Enterprise in the snapshot": ("1.21.0+ent", "1.21.0", False, ["Enterprise"]),
    "Enterprise at the target": ("1.21.0", "1.21.0+ent", False, []),
    "Enterprise with a HSM": ("1.21.1+ent.hsm", "1.21.0+ent", True, ["newer"]),
    "of the other product": ("1.21.0", "2.4.4", False, ["another major version or product"]),
    "to the other product": ("2.4.4", "1.21.0", True, ["newer", "another major version or product"]),
    "unknown": ("", "2.4.4", False, ["not compared: the snapshot's is unknown"]),
    "no version": ("2.4.4", "main", False, ["not compared"]),
}


@pytest.mark.parametrize(("snapshot", "server", "newer", "words"), VERSIONS.values(), ids=VERSIONS)
def test_versions_are_compared_as_numbers(snapshot: str, server: str, newer: bool, words: list[str]) -> None:
    """A newer one is refused without force; one of a later series with it, too: it would end the server."""
    later = version_sort_key(snapshot.strip("v"))[:2] > version_sort_key(server.strip("v"))[:2]
    if newer:
        with pytest.raises(SnapshotNewerError):
            compare_versions("it", snapshot, server, force=False)
        if later:
            with pytest.raises(SnapshotNewerError) as caught:
                compare_versions("it", snapshot, server, force=True)
            assert "never becomes active again" in caught.value.hint
            return
    warnings = compare_versions("it", snapshot, server, force=True)
    assert len(warnings) == len(words)
    assert all(word in warning for word, warning in zip(words, warnings, strict=True))
    if not newer:
        assert compare_versions("it", snapshot, server, force=False) == warnings


@pytest.mark.parametrize(
    ("snapshot", "server", "warned"),
    [
        ("Vault 2.0.1", "OpenBao 2.7.2", True),
        ("Vault 1.14.8", "OpenBao 2.7.2", True),
        ("OpenBao 2.0.0", "Vault 2.0.1", True),
        ("Vault 1.21.2", "Vault 2.0.1", False),
        (" 2.0.1", "OpenBao 2.7.2", False),
    ],
)
def test_another_product_is_a_warning(snapshot: str, server: str, warned: bool) -> None:
    """Whatever the versions are. An upgrade of one product is none."""
    (ours, old), (theirs, new) = snapshot.split(" "), server.split(" ")
    warnings = compare_versions("it", old, new, force=False, products=(ours, theirs))
    expected = [f"the backup is from {ours}, and the server is {theirs}"] if warned else []
    assert [warning.partition(":")[0] for warning in warnings] == expected


def test_a_later_version_of_another_product_is_refused_by_name() -> None:
    """Nobody is sent to look for Vault 2.7.2."""
    with pytest.raises(SnapshotNewerError, match=r"from OpenBao 2\.7\.2, and the server is Vault") as caught:
        compare_versions("it", "2.7.2", "2.0.1", force=True, products=("OpenBao", "Vault"))
    assert caught.value.hint == "restore into OpenBao 2.7.2"


numbers = st.tuples(st.integers(0, 20), st.integers(0, 20), st.integers(0, 20))


@given(numbers, numbers)
def test_only_a_newer_one_is_refused(ours: tuple[int, int, int], theirs: tuple[int, int, int]) -> None:
    """For any two releases."""
    texts = [".".join(map(str, each)) for each in (ours, theirs)]
    try:
        compare_versions("it", texts[0], texts[1], force=False)
    except SnapshotNewerError:
        assert ours > theirs
    else:
        assert ours <= theirs


# --- seals and clusters -------------------------------------------------------------------------

SHAMIR = Seal(type="shamir", shares=5, threshold=3)


STATIC = Seal(type="static", shares=1, threshold=1)
#: As `sys/seal-status` counts: the recovery shares.
STATIC_SERVER = replace(STATIC, shares=3, threshold=2)
TRANSIT = replace(STATIC, type="transit")


def sealed(seal: Seal | None, *keys: str) -> Inventory:
    """The inventory of a backup with this seal, and these names of its keys."""
    return Inventory(entries=0, size=0, seal=seal, seal_keys=keys)


@pytest.mark.parametrize(
    ("backup", "server", "server_keys", "words"),
    [
        (sealed(SHAMIR), SHAMIR, (), ""),
        (sealed(replace(SHAMIR, shares=7)), SHAMIR, (), "3 of 7 shares, the server's is shamir, 3 of 5"),
        (sealed(STATIC, "a"), STATIC_SERVER, ("a",), ""),
        (sealed(STATIC, "a"), STATIC_SERVER, (), ""),
        (sealed(TRANSIT, "v1"), TRANSIT, ("v2",), ""),
        (sealed(None), SHAMIR, (), "does not name its seal"),
    ],
)
def test_seals_that_go_together(
    backup: Inventory, server: Seal, server_keys: tuple[str, ...], words: str
) -> None:
    """Recovery shares are not compared with stored keys; equal shares do not prove equal keys."""
    for force in (True, False):
        found = compare_seals(backup, server, server_keys, LEADER, force=force, accepted=False)
        assert (words in found[0]) if words else (found == ())


@pytest.mark.parametrize(
    ("backup", "server", "server_keys"),
    [
        (sealed(STATIC, "a"), SHAMIR, ()),
        (sealed(SHAMIR), STATIC_SERVER, ("a",)),
        (sealed(STATIC, "a"), STATIC_SERVER, ("b",)),
        (sealed(TRANSIT, "v1"), STATIC_SERVER, ("b",)),
    ],
)
def test_another_seal_needs_a_word(backup: Inventory, server: Seal, server_keys: tuple[str, ...]) -> None:
    """By force the server would take it, and never start again."""
    (warning,) = compare_seals(backup, server, server_keys, LEADER, force=False, accepted=False)
    assert "the server will refuse it" in warning
    with pytest.raises(OtherSealError, match="configure the backup's seal before the next start"):
        compare_seals(backup, server, server_keys, LEADER, force=True, accepted=False)
    (warning,) = compare_seals(backup, server, server_keys, LEADER, force=True, accepted=True)
    assert "before the next start" in warning


@pytest.mark.parametrize(
    ("receipt", "leader", "own", "words"),
    [
        (RECEIPT, LEADER, True, ""),
        (RECEIPT, replace(LEADER, cluster_id="x"), True, "the backup is from another cluster"),
        (RECEIPT, replace(LEADER, cluster_id=""), True, ""),
        (RECEIPT, LEADER, False, "another cluster's folder"),
        (None, LEADER, True, "no receipt"),
    ],
)
def test_where_it_is_from_is_told(receipt: Receipt | None, leader: Leader, own: bool, words: str) -> None:
    """If it comes from another cluster."""
    warnings = compare_clusters(receipt, leader, in_own_folder=own, force=True)
    assert (words in warnings[0]) if words else (warnings == ())


@pytest.mark.parametrize(("force", "suggests_force"), [(False, True), (True, False)])
def test_other_keys_are_likely_where_the_cluster_is_another(force: bool, suggests_force: bool) -> None:
    """The server refuses them without force; a person can stop at the confirmation."""
    (warning,) = compare_clusters(RECEIPT, replace(LEADER, cluster_id="x"), in_own_folder=True, force=force)
    assert ("likely to refuse it without force: true (--force)" in warning) == suggests_force


OWN = tuple(server.address for server in CONTENTS.meta.servers)


@pytest.mark.parametrize(
    ("receipt", "leader", "members", "keys", "other"),
    [
        (RECEIPT, LEADER, (*OWN, "new:8201"), "rekeyed", False),
        (RECEIPT, LEADER, None, "", False),
        (RECEIPT, LEADER, ("copy:8201",), CONTENTS.inventory.key_generation, True),
        (RECEIPT, replace(LEADER, cluster_id="x"), OWN, "", True),
        (None, LEADER, OWN, CONTENTS.inventory.key_generation, False),
        (None, LEADER, OWN, "other", True),
        (None, LEADER, None, "", True),
    ],
)
def test_whether_a_backup_is_from_other_nodes(receipt, leader, members, keys, other) -> None:
    """By the cluster's id and its members; without a receipt, by its keys."""
    assert may_be_from_other_nodes(CONTENTS, receipt, leader, members, keys) is other


@pytest.mark.parametrize(("members", "warned"), [(("a", "b", "c"), True), (None, True), (("a",), False)])
def test_nodes_of_a_source_that_lives_turn_others_away(members, warned: bool) -> None:
    """Only a cluster that is known to be one node is safe from that."""
    assert [OWN[0] in warning for warning in compare_members(CONTENTS, members)] == [True] * warned


@pytest.mark.parametrize(
    ("trigger", "members", "warned"),
    [
        (Trigger.PRE_RESTORE, ("elsewhere:8201",), True),
        (Trigger.PRE_RESTORE, OWN, False),
        (Trigger.PRE_RESTORE, None, False),
        (Trigger.SCHEDULED, ("elsewhere:8201",), False),
    ],
)
def test_a_safety_backup_of_other_servers(trigger, members, warned):
    """That of a restored copy differs from the cluster's own only in its nodes."""
    warnings = safety_backup_warnings(CONTENTS, replace(RECEIPT, trigger=trigger), members)
    assert [OWN[0] in warning for warning in warnings] == [True] * warned


# --- rights -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("words", "allowed"),
    [
        ({"update"}, True),
        ({"read", "update"}, True),
        ({"root"}, True),
        ({"read"}, False),
        ({"sudo"}, False),
        ({"create"}, False),
        ({"deny"}, False),
        (set(), False),
    ],
)
@pytest.mark.parametrize(("force", "path"), [(False, SNAPSHOT_PATH), (True, FORCE_PATH)])
def test_the_very_path_must_be_allowed(words: set[str], allowed: bool, force: bool, path: str) -> None:
    """The other path is not enough; the hint leads to a separate login that has it."""
    other = SNAPSHOT_PATH if force else FORCE_PATH
    capabilities = {path: frozenset(words), other: frozenset({"update"})}
    if allowed:
        assert check_may_restore(capabilities, LEADER, force=force) == ()
        return
    with pytest.raises(RestoreDeniedError) as caught:
        check_may_restore(capabilities, LEADER, force=force)
    assert path in caught.value.why
    assert ("--for restore" in caught.value.hint, "--force" in caught.value.hint) == (True, force)


def test_who_may_not_ask_may_try() -> None:
    """And is warned."""
    (warning,) = check_may_restore(None, LEADER, force=False)
    assert SNAPSHOT_PATH in warning


ALIVE = (node(NodeState.ACTIVE), node(NodeState.STANDBY, "https://b:8200"))
READ: Capabilities = {SNAPSHOT_PATH: frozenset({"read", "update"})}
SAFETY: dict[str, tuple[bool, Capabilities, tuple[Node, ...], Safety | None, str]] = {
    "healthy, wanted, permitted": (True, READ, ALIVE, Safety.TAKE, ""),
    "root": (True, {SNAPSHOT_PATH: frozenset({"root"})}, ALIVE, Safety.TAKE, ""),
    "nobody knows whether it is permitted": (True, None, ALIVE, Safety.TAKE, ""),
    "not permitted": (True, {SNAPSHOT_PATH: frozenset({"update"})}, ALIVE, None, ""),
    "not permitted, nor wanted": (
        False,
        {SNAPSHOT_PATH: frozenset({"update"})},
        ALIVE,
        Safety.NONE,
        "cannot be undone",
    ),
    "not wanted": (False, READ, ALIVE, Safety.NONE, "cannot be undone"),
    "sealed": (True, READ, (node(NodeState.SEALED),), Safety.NONE, "https://a:8200 is sealed"),
    "not initialised": (
        True,
        {},
        (node(NodeState.NOT_INITIALISED),),
        Safety.NONE,
        "https://a:8200 is not initialised",
    ),
    "no node": (True, READ, (), Safety.NONE, "no node responds"),
}


@pytest.mark.parametrize(("wanted", "capabilities", "nodes", "safety", "words"), SAFETY.values(), ids=SAFETY)
def test_what_is_there_is_backed_up_first(
    wanted: bool, capabilities: Capabilities, nodes: tuple[Node, ...], safety: Safety | None, words: str
) -> None:
    """If the server is healthy and it is requested; a missing permission is a refusal."""
    if safety is None:
        with pytest.raises(SafetyBackupError) as caught:
            decide_safety_backup(capabilities, nodes, LEADER, wanted=wanted)
        assert '"read"' in caught.value.hint
        return
    decision = decide_safety_backup(capabilities, nodes, LEADER, wanted=wanted)
    assert decision.safety is safety
    assert (words in decision.warnings[0]) if words else (decision.warnings == ())


# --- nodes --------------------------------------------------------------------------------------


def test_a_node_that_takes_no_part_is_told() -> None:
    """Whatever keeps it."""
    listed = [node(state, f"https://{state.name}:8200") for state in NodeState]
    warnings = unavailable_node_warnings(listed)
    assert [warning.split()[0] for warning in warnings] == [
        "https://SEALED:8200",
        "https://NOT_INITIALISED:8200",
        "https://OTHER:8200",
        "https://UNREACHABLE:8200",
    ]


@pytest.mark.parametrize(
    ("states", "words"),
    [
        ([NodeState.NOT_INITIALISED] * 3, "with --init"),
        ([NodeState.NOT_INITIALISED, NodeState.UNREACHABLE], "with --init"),
        ([NodeState.SEALED, NodeState.STANDBY], "check that the cluster is running"),
        ([NodeState.UNREACHABLE], "check that the cluster is running"),
        ([], "check that the cluster is running"),
    ],
)
def test_without_a_leader_the_next_thing_to_do_is_said(states: list[NodeState], words: str) -> None:
    """Depending on what the nodes wait for; the type of the failure stays the same."""
    error = explain_no_leader([node(state) for state in states], LeaderError("find", "none"))
    assert words in error.hint
    kind = type(explain_no_leader([node(state) for state in states], ServerUntrustedError("find", "none")))
    assert kind is ServerUntrustedError


# --- which keys open it afterwards --------------------------------------------------------------

OURS = CONTENTS.inventory.key_generation
WITHOUT_KEY_GENERATION = replace(CONTENTS, inventory=replace(CONTENTS.inventory, key_generation=""))
OTHER_SHARES = Seal(type="shamir", shares=9, threshold=7)
KEYS_UNKNOWN = "the current unseal keys may not work afterwards: keep those from the time of the backup"
KEYS_OTHER = (
    "afterwards only the unseal keys from the time of the backup will unseal the server, not the current ones"
)


@pytest.mark.parametrize("accepted", [True, False])
@pytest.mark.parametrize("receipt", [RECEIPT, None])
def test_the_same_keys_are_no_matter(receipt: Receipt | None, accepted: bool) -> None:
    """By the digest of the stored seal blob, which needs no key."""
    assert OURS
    assert compare_keys(CONTENTS, OURS, receipt, LEADER, seal=OTHER_SHARES, accepted=accepted) == ()


@pytest.mark.parametrize(
    ("contents", "server"), [(CONTENTS, ""), (WITHOUT_KEY_GENERATION, "other"), (WITHOUT_KEY_GENERATION, "")]
)
def test_keys_that_cannot_be_compared_are_told(contents: Contents, server: str) -> None:
    """They are not assumed to be the same."""
    for accepted in (True, False):
        assert compare_keys(contents, server, RECEIPT, LEADER, seal=OTHER_SHARES, accepted=accepted) == (
            KEYS_UNKNOWN,
        )


@pytest.mark.parametrize(
    ("receipt", "leader", "refused"),
    [
        (RECEIPT, LEADER, True),
        (RECEIPT, replace(LEADER, cluster_id="another"), False),
        (RECEIPT, replace(LEADER, cluster_id=""), False),
        (None, LEADER, False),
    ],
)
def test_other_keys_of_this_very_cluster_need_a_word(
    receipt: Receipt | None, leader: Leader, refused: bool
) -> None:
    """It would work until its next start; another cluster is sealed at once."""
    assert compare_keys(CONTENTS, "other", receipt, leader, seal=OTHER_SHARES, accepted=True) == (KEYS_OTHER,)
    if not refused:
        assert compare_keys(CONTENTS, "other", receipt, leader, seal=OTHER_SHARES, accepted=False) == (
            KEYS_OTHER,
        )
        return
    with pytest.raises(OtherKeysError, match="a rekey") as caught:
        compare_keys(CONTENTS, "other", receipt, leader, seal=OTHER_SHARES, accepted=False)
    assert "acceptOtherKeys: true (--accept-other-keys)" in caught.value.hint
    assert KEYS_OTHER in caught.value.why
    assert caught.value.exit_code == 4


def test_another_key_generation_may_be_a_rotated_root_key() -> None:
    """With the same shares in the same cluster, nothing shows whether the unseal keys changed."""
    (warning,) = compare_keys(CONTENTS, "other", RECEIPT, LEADER, seal=CONTENTS.inventory.seal, accepted=True)
    assert "not today's" not in warning
    assert "only if just the root key was rotated" in warning
