"""The checks before a restore: is the backup the expected one, does it fit the server, is it permitted?"""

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
    resolve_server_seal,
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
from bao_backup.core.restore.rewording import options_to_fields
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.snapshot.contents import UNKNOWN_SEAL, Contents, Inventory, Seal
from bao_backup.core.snapshot.inventory import version_sort_key

CONTENTS = prove(GENUINE.read_bytes())
RECEIPT = replace(genuine(), cluster=replace(genuine().cluster, id="its-own"))
LEADER = Leader(address="https://a:8200", version="2.4.4", cluster_id=RECEIPT.cluster.id)


def node(state: NodeState, address: str = "https://a:8200") -> Node:
    """Return a node in the given state."""
    leader = LEADER if state is NodeState.ACTIVE else None
    return Node(address=address, state=state, description=state.value, leader=leader)


# --- the expected backup ------------------------------------------------------------------------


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
def test_a_backup_passes_if_expectations_are_absent_or_all_match(wanted: BackupChoice) -> None:
    """Before a restore, the user may state the backup's expected digest, size, cluster id and version."""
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
def test_a_backup_with_an_unexpected_digest_size_cluster_or_version_is_refused(
    wanted: BackupChoice, receipt: Receipt | None, why: str
) -> None:
    with pytest.raises(BackupUnexpectedError, match=why):
        check_expected_backup("it", wanted, CONTENTS, receipt)


def test_a_snapshots_server_version_is_the_newer_of_receipt_and_inventory() -> None:
    """Without a receipt, the version in the snapshot's inventory is used.

    The newest version counts, since an upgraded server's snapshot lists every version that it has run.
    """
    receipt = replace(RECEIPT, cluster=replace(RECEIPT.cluster, server_version="2.10.0"))
    assert snapshot_version(CONTENTS, receipt) == "2.10.0"
    assert snapshot_version(CONTENTS, None) == CONTENTS.inventory.server_version
    older = replace(RECEIPT, cluster=replace(RECEIPT.cluster, server_version="1.14.8"))
    assert snapshot_version(CONTENTS, older) == CONTENTS.inventory.server_version


# --- versions -----------------------------------------------------------------------------------

VERSIONS: dict[str, tuple[str, str, bool, list[str]]] = {
    "the same": ("2.4.4", "2.4.4", False, []),
    "older": ("2.4.3", "2.4.4", False, []),
    "older, as numbers": ("2.9.0", "2.10.0", False, []),
    "newer": ("2.4.5", "2.4.4", True, ["newer"]),
    "newer, as numbers": ("2.10.0", "2.9.9", True, ["newer"]),
    "a release candidate of it": ("2.4.4-rc1", "2.4.4", False, []),
    "a release candidate's own": ("2.4.4", "2.4.4-rc1", False, []),
    "a beta's own": ("2.3.0", "2.3.0-beta20250528", False, []),
    "newer than a beta": ("2.3.1", "2.3.0-beta20250528", True, ["newer"]),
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
def test_a_newer_patch_release_needs_force_and_a_newer_series_is_always_refused(
    snapshot: str, server: str, newer: bool, words: list[str]
) -> None:
    """A backup from a newer minor or major version is refused even with force.

    The hint explains that the server would never become active again. Versions are compared as numbers. Other
    differences, such as an Enterprise snapshot, cause at most a warning.
    """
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
def test_restoring_between_vault_and_openbao_warns_but_an_upgrade_does_not(
    snapshot: str, server: str, warned: bool
) -> None:
    """None of these backups has a higher version number than the server."""
    (ours, old), (theirs, new) = snapshot.split(" "), server.split(" ")
    warnings = compare_versions("it", old, new, force=False, products=(ours, theirs))
    expected = [f"the backup is from {ours}, and the server is {theirs}"] if warned else []
    assert [warning.partition(":")[0] for warning in warnings] == expected


def test_a_newer_backup_of_another_product_is_refused_naming_both_products() -> None:
    """The hint must not send the user looking for a Vault 2.7.2."""
    with pytest.raises(SnapshotNewerError, match=r"from OpenBao 2\.7\.2, and the server is Vault") as caught:
        compare_versions("it", "2.7.2", "2.0.1", force=True, products=("OpenBao", "Vault"))
    assert caught.value.hint == "restore into OpenBao 2.7.2"


numbers = st.tuples(st.integers(0, 20), st.integers(0, 20), st.integers(0, 20))


@given(numbers, numbers)
def test_without_force_a_snapshot_is_refused_exactly_if_newer_than_the_server(
    ours: tuple[int, int, int], theirs: tuple[int, int, int]
) -> None:
    """The versions are random ones of the form major.minor.patch."""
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
#: For an automatic seal, `sys/seal-status` reports the recovery shares.
STATIC_SERVER = replace(STATIC, shares=3, threshold=2)
TRANSIT = replace(STATIC, type="transit")


def sealed(seal: Seal | None, *keys: str) -> Inventory:
    """Return the inventory of a backup with this seal and these seal key names."""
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
def test_compatible_seals_warn_only_about_other_shamir_shares_or_an_unnamed_seal(
    backup: Inventory, server: Seal, server_keys: tuple[str, ...], words: str
) -> None:
    """The seal's share count is compared only for a Shamir seal, and the result is the same with force.

    An automatic seal's shares are only recovery shares. Equal shares do not prove equal keys, which are left
    to `compare_keys`.
    """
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
        (sealed(replace(STATIC, type="awskms"), "a"), replace(STATIC, type="gcpckms"), ("b",)),
    ],
)
def test_another_seal_warns_and_a_forced_restore_of_it_needs_explicit_acceptance(
    backup: Inventory, server: Seal, server_keys: tuple[str, ...]
) -> None:
    """With force, the server would accept the backup and then fail to start with its current seal."""
    (warning,) = compare_seals(backup, server, server_keys, LEADER, force=False, accepted=False)
    assert "the server will refuse it" in warning
    with pytest.raises(OtherSealError, match="configure the backup's seal before the next start") as caught:
        compare_seals(backup, server, server_keys, LEADER, force=True, accepted=False)
    assert "without --force" not in caught.value.message
    (warning,) = compare_seals(backup, server, server_keys, LEADER, force=True, accepted=True)
    assert "before the next start" in warning


UNKNOWN_SERVER = replace(STATIC_SERVER, type=UNKNOWN_SEAL)
AWS = replace(STATIC, type="awskms")


@pytest.mark.parametrize(
    ("backup", "server_keys", "generation", "without_force", "with_force"),
    [
        (sealed(AWS, "a"), ("a",), "other", "awskms", "awskms"),
        (sealed(AWS, "a", "b"), ("b", "c"), "other", "awskms", "awskms"),
        (sealed(AWS, "a"), ("b",), "other", "awskms", UNKNOWN_SEAL),
        (sealed(AWS, "a"), (), "", "awskms", UNKNOWN_SEAL),
        (sealed(AWS), ("a",), "other", "awskms", UNKNOWN_SEAL),
        (sealed(AWS), (), "other", "awskms", UNKNOWN_SEAL),
        (sealed(TRANSIT, "v1"), ("v1",), "same", "transit", "transit"),
        (sealed(TRANSIT, "v1"), ("v1",), "other", "transit", UNKNOWN_SEAL),
        (sealed(SHAMIR), ("a",), "other", UNKNOWN_SEAL, UNKNOWN_SEAL),
        (sealed(None), ("a",), "other", UNKNOWN_SEAL, UNKNOWN_SEAL),
    ],
)
def test_a_seal_of_unknown_type_takes_the_backups_type_but_with_force_only_for_the_same_key(
    backup, server_keys, generation, without_force, with_force
):
    """A seal that the server names is never changed."""
    backup = replace(backup, key_generation="same")
    for force, expected in ((False, without_force), (True, with_force)):
        resolved = resolve_server_seal(backup, UNKNOWN_SERVER, server_keys, generation, force=force)
        assert resolved == replace(UNKNOWN_SERVER, type=expected)
        for named in (SHAMIR, STATIC_SERVER):
            assert resolve_server_seal(backup, named, server_keys, generation, force=force) == named


@pytest.mark.parametrize("seal", [AWS, TRANSIT, SHAMIR], ids=lambda seal: seal.type)
def test_a_seal_of_unknown_type_refuses_force_and_advises_omitting_it_unless_the_backup_is_shamir(seal):
    with pytest.raises(OtherSealError) as caught:
        compare_seals(sealed(seal), UNKNOWN_SERVER, ("a",), LEADER, force=True, accepted=False)
    assert ("without --force" in caught.value.hint) == seal.automatic


@pytest.mark.parametrize("kind", ["awskms", "azurekeyvault", "gcpckms"])
def test_another_key_of_the_same_cloud_is_refused_with_the_advice_to_omit_force_first(kind):
    """A rotated key or a replica has another name. Only the server can tell whether it is the same key."""
    seal = replace(STATIC, type=kind)
    with pytest.raises(OtherSealError) as caught:
        compare_seals(sealed(seal, "version-1"), seal, ("version-2",), LEADER, force=True, accepted=False)
    message = caught.value.message
    assert message.index("without --force") < message.index("configur")
    assert "without spec.force: true" in options_to_fields(message)
    (warning,) = compare_seals(
        sealed(seal, "version-1"), seal, ("version-2",), LEADER, force=True, accepted=True
    )
    assert warning.index("one key") < warning.index("configure")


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
def test_a_backup_from_another_cluster_or_folder_or_without_a_receipt_warns(
    receipt: Receipt | None, leader: Leader, own: bool, words: str
) -> None:
    warnings = compare_clusters(receipt, leader, in_own_folder=own, force=True)
    assert (words in warnings[0]) if words else (warnings == ())


@pytest.mark.parametrize(("force", "suggests_force"), [(False, True), (True, False)])
def test_the_other_cluster_warning_suggests_force_unless_it_is_already_set(
    force: bool, suggests_force: bool
) -> None:
    """Another cluster probably has other keys, which the server refuses without force.

    The warning lets the user stop at the confirmation prompt.
    """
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
def test_another_cluster_id_or_other_members_mark_a_backup_as_from_other_nodes(
    receipt, leader, members, keys, other
) -> None:
    """A member added since the backup makes no difference.

    Without a receipt the cluster id is unknown, so the key generation decides.
    """
    assert may_be_from_other_nodes(CONTENTS, receipt, leader, members, keys) is other


@pytest.mark.parametrize(("members", "warned"), [(("a", "b", "c"), True), (None, True), (("a",), False)])
def test_a_warning_names_the_snapshots_nodes_unless_the_cluster_is_a_single_node(
    members, warned: bool
) -> None:
    """The warning is for restoring a backup that other nodes made. An unknown membership also gets it.

    It is needed because a source node that is still running could permanently remove a standby.
    """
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
def test_restoring_a_safety_backup_warns_if_its_nodes_are_not_the_current_members(trigger, members, warned):
    """The safety backup of a restored copy differs from the cluster's own only in its nodes."""
    warnings = safety_backup_warnings(CONTENTS, replace(RECEIPT, trigger=trigger), members)
    assert [OWN[0] in warning for warning in warnings] == [True] * warned


# --- permissions --------------------------------------------------------------------------------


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
def test_a_restore_needs_update_or_root_on_the_exact_snapshot_or_force_path(
    words: set[str], allowed: bool, force: bool, path: str
) -> None:
    """Permission on the other path is not enough. The hint points to a separate login for restores."""
    other = SNAPSHOT_PATH if force else FORCE_PATH
    capabilities = {path: frozenset(words), other: frozenset({"update"})}
    if allowed:
        assert check_may_restore(capabilities, LEADER, force=force) == ()
        return
    with pytest.raises(RestoreDeniedError) as caught:
        check_may_restore(capabilities, LEADER, force=force)
    assert path in caught.value.why
    assert ("--for restore" in caught.value.hint, "--force" in caught.value.hint) == (True, force)


def test_unknown_capabilities_allow_the_restore_with_a_warning() -> None:
    (warning,) = check_may_restore(None, LEADER, force=False)
    assert SNAPSHOT_PATH in warning


READ: Capabilities = {SNAPSHOT_PATH: frozenset({"read", "update"})}
NO_READ: Capabilities = {SNAPSHOT_PATH: frozenset({"update"})}
SAFETY: dict[str, tuple[bool, Capabilities, Safety | None, str]] = {
    "wanted, permitted": (True, READ, Safety.TAKE, ""),
    "root": (True, {SNAPSHOT_PATH: frozenset({"root"})}, Safety.TAKE, ""),
    "nobody knows whether it is permitted": (True, None, Safety.TAKE, ""),
    "not permitted": (True, NO_READ, None, ""),
    "not permitted, nor wanted": (False, NO_READ, Safety.NONE, "cannot be undone"),
    "not wanted": (False, READ, Safety.NONE, "cannot be undone"),
}


@pytest.mark.parametrize(("wanted", "capabilities", "safety", "words"), SAFETY.values(), ids=SAFETY)
def test_a_safety_backup_is_taken_if_wanted(
    wanted: bool, capabilities: Capabilities, safety: Safety | None, words: str
) -> None:
    """Otherwise there is a warning.

    If one is wanted but the token may not read it, the restore is refused.
    """
    if safety is None:
        with pytest.raises(SafetyBackupError) as caught:
            decide_safety_backup(capabilities, LEADER, wanted=wanted)
        assert '"read"' in caught.value.hint
        return
    decision = decide_safety_backup(capabilities, LEADER, wanted=wanted)
    assert decision.safety is safety
    assert (words in decision.warnings[0]) if words else (decision.warnings == ())


# --- nodes --------------------------------------------------------------------------------------


def test_before_a_restore_each_node_that_is_neither_active_nor_standby_gets_a_warning() -> None:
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
def test_without_a_leader_the_hint_suggests_init_only_for_uninitialised_nodes(
    states: list[NodeState], words: str
) -> None:
    """The error keeps its type."""
    error = explain_no_leader([node(state) for state in states], LeaderError("find", "none"))
    assert words in error.hint
    kind = type(explain_no_leader([node(state) for state in states], ServerUntrustedError("find", "none")))
    assert kind is ServerUntrustedError


# --- which keys unseal the server afterwards ----------------------------------------------------

OURS = CONTENTS.inventory.key_generation
WITHOUT_KEY_GENERATION = replace(CONTENTS, inventory=replace(CONTENTS.inventory, key_generation=""))
OTHER_SHARES = Seal(type="shamir", shares=9, threshold=7)
KEYS_UNKNOWN = "the current unseal keys may not work afterwards: keep those from the time of the backup"
KEYS_OTHER = (
    "afterwards only the unseal keys from the time of the backup will unseal the server, not the current ones"
)


@pytest.mark.parametrize("accepted", [True, False])
@pytest.mark.parametrize("receipt", [RECEIPT, None])
def test_a_backup_with_the_servers_key_generation_causes_no_key_warning(
    receipt: Receipt | None, accepted: bool
) -> None:
    """The generation is a digest of the stored seal blob, so comparing it needs no key."""
    assert OURS
    assert compare_keys(CONTENTS, OURS, receipt, LEADER, seal=OTHER_SHARES, accepted=accepted) == ()


@pytest.mark.parametrize(
    ("contents", "server"), [(CONTENTS, ""), (WITHOUT_KEY_GENERATION, "other"), (WITHOUT_KEY_GENERATION, "")]
)
def test_an_unknown_key_generation_warns_that_the_current_keys_may_not_work(
    contents: Contents, server: str
) -> None:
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
def test_a_backup_from_before_this_clusters_rekey_is_refused_unless_accepted(
    receipt: Receipt | None, leader: Leader, refused: bool
) -> None:
    """The server would keep working until its next start, and only then need the old keys.

    Another cluster's backup seals it at once, so that case only warns.
    """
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


def test_another_key_generation_with_equal_shares_warns_of_a_possible_root_key_rotation() -> None:
    """Nothing shows whether the unseal keys have changed too, so the warning does not claim it."""
    (warning,) = compare_keys(CONTENTS, "other", RECEIPT, LEADER, seal=CONTENTS.inventory.seal, accepted=True)
    assert "not the current" not in warning
    assert "only if just the root key was rotated" in warning
