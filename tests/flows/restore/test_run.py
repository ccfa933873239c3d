"""The restore flow: choosing a backup, the checks before the confirmation, and the final report."""

from pathlib import Path

import pytest
from tests.cli.commands.test_diff import archive
from tests.fakes.server import MemoryBao, NodeState
from tests.fakes.server.cluster import MARKER_PATH
from tests.flows.restore.site import FOREIGN, RestoreSite, hours, pieces, snapshot
from tests.flows.site import EARLIER, NODES, PREFIX

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import attestation_key, receipt_key
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import (
    BackupUnexpectedError,
    OtherKeysError,
    RestoreDeniedError,
    RestoreError,
    RestoreRefusedError,
    RestoreSealedError,
    RestoreUnknownError,
    SafetyBackupError,
    SnapshotNewerError,
)
from bao_backup.core.errors.server import LeaderError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.errors.verification import ReceiptVersionError, VerificationError
from bao_backup.core.restore.outcome import LOGINS_GONE_HINT, revocations_reminder
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.run.result import build_restore_result
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Node
from bao_backup.core.snapshot.contents import Seal
from bao_backup.flows.restore.run import RestoreFlow
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import read_receipt

#: The end of the proposal's line about the backup.
REST = "Raft index 1, version 2.4.4, verified"
SNAPSHOT, FORCE = "sys/storage/raft/snapshot", "sys/storage/raft/snapshot-force"


def test_a_restore_brings_back_the_old_data_and_leaves_a_safety_backup() -> None:
    site = RestoreSite()
    restored = site.run()
    assert (restored.key, restored.size, restored.raft_index) == (EARLIER, len(site.old), 1)
    assert restored.leader.address == NODES[0]
    assert restored.warnings == ()
    assert restored.next_steps[0].startswith("tokens and leases issued since the backup are gone")
    site.check(data="old", submissions=1, safety=True)
    assert restored.safety_key.startswith(f"{PREFIX}/pre-restore-2020-11-22T02-00-07Z-")
    assert read_receipt(site.store, restored.safety_key).trigger is Trigger.PRE_RESTORE


def test_preparing_a_restore_describes_the_plan_without_changing_any_data() -> None:
    site = RestoreSite()
    with site.flow() as flow:
        proposal = flow.prepare()
        assert [method for method, _ in site.bao.calls] == [
            "find_leader",
            "seal",
            "login",
            "capabilities",
            "nodes",
            "snapshot",
            "members",
        ]
        size = f"{len(site.old) / 1024:.1f} KiB"
        assert proposal.lines() == (
            f"overwrites: default/prod, all of its data: {NODES[0]} leads 3 nodes, version 2.4.4",
            f"with:       memory://bucket/{EARLIER}, taken 2020-11-22 02:00:07Z, {size}, {REST}",
            "undoes:     every revocation, key rotation and password rotation since the backup",
            "before:     it is backed up first, to memory://bucket/default/prod",
            "keys:       unchanged: the current keys will still unseal the server",
            "sent to:    sys/storage/raft/snapshot",
        )
    site.check(data="new", submissions=0, safety=False)


def test_executing_a_restore_flow_twice_raises_without_a_second_submission() -> None:
    site = RestoreSite()
    with site.flow() as flow:
        proposal = flow.prepare()
        flow.execute(proposal)
        with pytest.raises(InternalError):
            flow.execute(proposal)
    site.check(data="old", submissions=1, safety=True)


def test_latest_skips_backups_without_a_receipt_and_safety_backups() -> None:
    site = RestoreSite()
    site.store.put(f"{PREFIX}/2020-11-22T05-00-00Z-00000009.snap", iter([site.new]))
    site.backup(f"{PREFIX}/pre-restore-2020-11-22T04-00-00Z-00000008.snap")
    assert site.run(choice=BackupChoice(latest=True), safety=None).key == EARLIER
    assert site.data() == "old"


def test_restoring_to_before_a_time_skips_a_backup_due_earlier_but_taken_later() -> None:
    """A run that caught up two hours late may contain data from after the incident."""
    site = RestoreSite()
    late = f"{PREFIX}/2020-11-22T01-30-00Z-00000004.snap"
    site.backup(late, after=7200)
    assert site.run(choice=BackupChoice(before=hours(3))).key == EARLIER
    site.check(data="old", submissions=1, safety=True)
    with pytest.raises(ObjectNotFoundError, match="were all taken after it"):
        RestoreSite().run(choice=BackupChoice(before=hours(2)))


#: Contents that overwrite a receipt, each with the reason that the warning gives.
DAMAGED = [(b"", "not a receipt"), (b'{"receipt": 1}', "not a receipt"), (b"another", "another backup")]
NEWER = f"{PREFIX}/2020-11-22T01-30-00Z-00000004.snap"


def damage(site: RestoreSite, key: str, receipt: bytes) -> None:
    """Replace the backup's receipt with `receipt`. The value b"another" stands for FOREIGN's receipt."""
    if receipt == b"another":
        receipt = site.body(receipt_key(FOREIGN))
    site.store.delete(receipt_key(key))
    site.store.create(receipt_key(key), receipt)


@pytest.mark.parametrize(("receipt", "why"), DAMAGED)
@pytest.mark.parametrize("wanted", [BackupChoice(latest=True), BackupChoice(before=hours(3))])
def test_a_newer_backup_with_a_damaged_receipt_is_skipped_with_a_warning(
    wanted: BackupChoice, receipt: bytes, why: str
) -> None:
    """The restore asks for the latest backup, or for the last one before a given time."""
    site = RestoreSite()
    site.backup(NEWER)
    damage(site, NEWER, receipt)
    restored = site.run(choice=wanted)
    assert restored.key == EARLIER
    (warning,) = restored.warnings
    assert warning.startswith(f"{NEWER} is newer, but was skipped: ")
    assert why in warning
    site.check(data="old", submissions=1, safety=True)


@pytest.mark.parametrize(
    ("missing", "why"),
    [
        (receipt_key(NEWER), "it has no receipt (bao-backup verify writes one)"),
        (NEWER, "the backup is missing, and only its receipt is left"),
    ],
)
def test_a_newer_backup_without_its_receipt_or_snapshot_is_skipped_with_a_warning(
    missing: str, why: str
) -> None:
    """Without the warning, deleting part of a backup would silently bring back an older state."""
    site = RestoreSite()
    site.backup(NEWER)
    site.store.delete(missing)
    restored = site.run(choice=BackupChoice(latest=True))
    assert restored.key == EARLIER
    (warning,) = restored.warnings
    assert warning.startswith(f"{NEWER} is newer, but was skipped: ")
    assert warning.endswith(why)


def test_restoring_a_latest_backup_marked_as_shrunk_warns_of_the_missing_records() -> None:
    """This happens if a mount is deleted and scheduled backups continue before anybody restores."""
    site = RestoreSite()
    full = f"{PREFIX}/2020-11-22T01-10-00Z-00000003.snap"
    site.cluster.archive = lambda: pieces(archive(8, 40))
    site.backup(full)
    site.cluster.archive = lambda: pieces(archive(9, 3))
    site.backup(NEWER)
    site.store.create(attestation_key(NEWER, AttestationKind.SHRUNK, site.clock.now()), b"{}")
    restored = site.run(choice=BackupChoice(latest=True))
    assert restored.key == NEWER
    assert f"{NEWER} lacks 37 records that {full} holds: is it the right one?" in restored.warnings


def test_latest_fails_and_names_the_backup_if_the_only_receipt_is_damaged() -> None:
    site = RestoreSite()
    damage(site, EARLIER, b"{}")
    with pytest.raises(VerificationError, match=EARLIER):
        site.run(choice=BackupChoice(latest=True))
    site.check(data="new", submissions=0, safety=False)


@pytest.mark.parametrize(("receipt", "why"), DAMAGED)
def test_a_backup_with_a_damaged_receipt_is_restored_by_key_with_warnings(receipt: bytes, why: str) -> None:
    """Only its own checksums are verified.

    A restore that expects a cluster id is refused, since checking the id needs the receipt.
    """
    site = RestoreSite()
    damage(site, EARLIER, receipt)
    with pytest.raises(BackupUnexpectedError, match="is unknown"):
        site.run(choice=BackupChoice(key=EARLIER, cluster_id="memory"))
    restored = site.run(choice=BackupChoice(key=EARLIER))
    assert restored.warnings[0].startswith("the backup's receipt is damaged, and was ignored: ")
    assert why in restored.warnings[0]
    assert "only its own checksums were verified" in restored.warnings[1]
    site.check(data="old", submissions=1, safety=True)


@pytest.mark.parametrize("wanted", [BackupChoice(latest=True), BackupChoice(key=EARLIER)])
def test_a_receipt_in_a_newer_format_fails_the_restore_with_a_version_error(wanted: BackupChoice) -> None:
    """The receipt is not damaged: the user needs a newer bao-backup, not another backup."""
    site = RestoreSite()
    damage(site, EARLIER, b'{"receipt": 2}')
    with pytest.raises(ReceiptVersionError):
        site.run(choice=wanted)
    site.check(data="new", submissions=0, safety=False)


def test_restoring_another_clusters_backup_by_key_warns_and_names_its_folder() -> None:
    site = RestoreSite()
    restored = site.run(choice=BackupChoice(key=FOREIGN))
    assert restored.warnings == ("the backup is from another cluster's folder (other/team)",)
    site.check(data="old", submissions=1, safety=True)


def test_latest_refuses_another_clusters_backup_unless_its_cluster_id_is_given() -> None:
    """Both clusters share the folder. If they also shared an automatic seal, the server would accept it."""
    site = RestoreSite()
    site.cluster.cluster_id = "staging"
    site.backup(NEWER)
    site.cluster.cluster_id = "memory"
    with pytest.raises(BackupUnexpectedError, match=f"{EARLIER} is from this server's cluster memory"):
        site.run(choice=BackupChoice(latest=True))
    site.check(data="new", submissions=0, safety=False)
    assert site.run(choice=BackupChoice(latest=True, cluster_id="staging")).key == NEWER


def test_before_is_not_refused_for_a_backup_of_this_server_that_was_taken_too_late() -> None:
    """The new cluster has caught up on a slot that is before the requested time."""
    site = RestoreSite()
    site.cluster.cluster_id = "new"
    site.backup(NEWER, after=7200)
    assert site.run(choice=BackupChoice(before=hours(3))).key == EARLIER
    site.check(data="old", submissions=1, safety=True)


def test_latest_on_a_new_server_warns_if_the_folder_has_backups_of_two_clusters() -> None:
    """The newest backup may be from the wrong cluster. Only the user knows which one was lost."""
    site = RestoreSite()
    site.cluster.cluster_id = "staging"
    site.backup(NEWER)
    site.cluster.cluster_id = "new"
    restored = site.run(choice=BackupChoice(latest=True))
    assert restored.key == NEWER
    assert f"the folder also has backups of the cluster memory, as {EARLIER}" in restored.warnings


def test_latest_restores_a_lost_clusters_backup_into_a_new_server() -> None:
    """The new server has no backups of its own in the folder."""
    site = RestoreSite()
    site.cluster.cluster_id = "new"
    assert site.run(choice=BackupChoice(latest=True)).key == EARLIER


def test_a_local_file_is_restored_with_a_warning_that_it_has_no_receipt(tmp_path: Path) -> None:
    site = RestoreSite()
    file = tmp_path / "old.snap"
    file.write_bytes(site.old)
    restored = site.run(store=SnapshotFile(file), choice=BackupChoice(file=str(file)), source=None)
    assert restored.key == str(file)
    assert "no receipt" in restored.warnings[0]
    site.check(data="old", submissions=1, safety=True)


# --- checks of the backup and the server --------------------------------------------------------


@pytest.mark.parametrize(
    ("wanted", "why"),
    [
        (BackupChoice(key=EARLIER, sha256="0" * 64), "its SHA-256 is"),
        (BackupChoice(key=EARLIER, size=7), "expected 7"),
        (BackupChoice(key=EARLIER, cluster_id="another"), "its cluster id is memory, expected another"),
        (BackupChoice(key=EARLIER, version="2.4.5"), "its version is 2.4.4, expected 2.4.5"),
    ],
)
def test_a_restore_refuses_an_unexpected_digest_size_cluster_or_version_before_login(
    wanted: BackupChoice, why: str
) -> None:
    site = RestoreSite()
    with pytest.raises(BackupUnexpectedError, match=why):
        site.run(choice=wanted)
    assert site.bao.calls == []
    site.check(data="new", submissions=0, safety=False)


@pytest.mark.parametrize(
    ("force", "path", "capability"),
    [(False, SNAPSHOT, "update"), (True, FORCE, "update"), (False, SNAPSHOT, "root")],
)
def test_a_restore_is_denied_until_the_login_may_update_the_endpoint_it_uses(
    force: bool, path: str, capability: str
) -> None:
    """A forced restore uses `snapshot-force`. The hint explains how to get a separate login for restores."""
    site = RestoreSite()
    given = site.cluster.capabilities
    assert given is not None
    site.cluster.capabilities = {each: frozenset({"read"}) for each in given}
    with pytest.raises(RestoreDeniedError) as caught:
        site.run(force=force)
    assert path in caught.value.why
    assert ("--for restore" in caught.value.hint, "--force" in caught.value.hint) == (True, force)
    site.check(data="new", submissions=0, safety=False)
    site.cluster.capabilities |= {path: frozenset({capability, "read"})}
    site.run(force=force)
    site.check(data="old", submissions=1, safety=True)


def test_a_login_that_cannot_look_up_its_capabilities_warns_and_still_restores() -> None:
    """Only the server's response to the submission shows whether the login may restore."""
    site = RestoreSite()
    site.cluster.capabilities = None
    assert "cannot look up its own capabilities" in site.run().warnings[0]
    site.check(data="old", submissions=1, safety=True)


def test_a_login_that_may_not_take_snapshots_can_restore_only_without_a_safety_backup() -> None:
    site = RestoreSite()
    site.cluster.capabilities = {SNAPSHOT: frozenset({"update"}), MARKER_PATH: frozenset({"update"})}
    with pytest.raises(SafetyBackupError, match="lacks permission to read") as caught:
        site.run()
    assert "--no-safety-backup" in caught.value.hint
    site.check(data="new", submissions=0, safety=False)
    restored = site.run(safety=None)
    assert restored.warnings == ("there is no safety backup, so this restore cannot be undone",)
    site.check(data="old", submissions=1, safety=False)


@pytest.mark.parametrize(("version", "accepted_with_force"), [("2.9.10", True), ("2.10.0", False)])
def test_a_newer_snapshot_needs_force_and_a_newer_series_is_refused_even_then(
    version: str, accepted_with_force: bool
) -> None:
    """Versions are compared numerically, so 2.10 is newer than 2.9."""
    site = RestoreSite()
    site.cluster.version = "2.9.2"
    site.old = snapshot(3, version=version)
    site.cluster.archive = lambda: pieces(site.old)
    key = f"{PREFIX}/2020-11-22T01-10-00Z-00000003.snap"
    site.backup(key)
    site.cluster.archive = lambda: pieces(site.new)
    with pytest.raises(SnapshotNewerError, match=r"and the server runs the older version 2\.9\.2"):
        site.run(choice=BackupChoice(key=key))
    if accepted_with_force:
        restored = site.run(choice=BackupChoice(key=key), force=True)
        assert restored.warnings == (
            f"the snapshot is from version {version}, newer than the server's 2.9.2",
        )
        assert site.data() == "old"
        return
    with pytest.raises(SnapshotNewerError, match="the older version"):
        site.run(choice=BackupChoice(key=key), force=True)
    assert site.cluster.submissions == 0


def test_a_restore_is_refused_if_the_leader_runs_an_older_version_after_confirmation() -> None:
    """In a cluster with mixed versions, an older node may take over while the user decides."""
    site = RestoreSite()
    with site.flow() as flow:
        proposal = flow.prepare()
        site.cluster.version = "2.4.3"
        with pytest.raises(SnapshotNewerError):
            flow.execute(proposal)
    assert (site.data(), site.cluster.submissions) == ("new", 0)


def test_a_restore_proposal_warns_if_the_backups_seal_differs_from_the_servers() -> None:
    """The server decides whether it accepts the backup, but the user should know in advance."""
    site = RestoreSite()
    site.cluster.seal = Seal(type="shamir", shares=5, threshold=3)
    with site.flow() as flow:
        (warning,) = flow.prepare().warnings
    assert "seal is shamir, 1 of 1 shares, the server's is shamir, 3 of 5 shares" in warning


@pytest.mark.parametrize("known", [True, False])
def test_restoring_another_clusters_backup_says_to_restart_every_node(known: bool) -> None:
    """If the outcome is unknown, the advice is a warning.

    After a success, the restart commands are among the next steps, but not in the result's message.
    """
    site = RestoreSite()
    site.cluster.cluster_id = "another"
    with site.flow(bao=None if known else site.slow(), force=True) as flow:
        proposal = flow.prepare()
        if known:
            done = flow.execute(proposal)
            assert done.next_steps[0].startswith("wait until every node")
            assert "then restart every node" in done.next_steps[0]
            assert "systemctl restart" in done.next_steps[-3]
            assert "systemctl" not in build_restore_result(done).message
        else:
            site.cluster.applies = False
            with pytest.raises(RestoreUnknownError):
                flow.execute(proposal)
            assert flow.warnings[-1].startswith("if the server has the backup: afterwards restart every node")


def test_a_backup_with_other_keys_is_refused_and_with_force_seals_the_server() -> None:
    """The server itself refuses the unforced restore.

    The forced one, which also sets `accept_other_keys`, exits 4 as RestoreSealed.
    """
    site = RestoreSite()
    site.cluster.keys_differ = True
    with pytest.raises(RestoreRefusedError, match="different set of unseal keys") as refused:
        site.run()
    assert "force" in refused.value.hint
    site.check(data="new", submissions=1, safety=True)

    site = RestoreSite()
    site.of_other_keys()
    with pytest.raises(RestoreSealedError) as sealed:
        site.run(force=True, accept_other_keys=True)
    assert (sealed.value.exit_code, sealed.value.reason) == (4, "RestoreSealed")
    assert "unseal keys from the time of the backup" in sealed.value.hint
    assert site.last is not None
    (keys,) = site.last.warnings
    assert keys.startswith(
        "afterwards only the unseal keys from the time of the backup will unseal the server"
    )
    site.check(data="old", submissions=1, safety=True)


def test_forcing_a_backup_from_before_a_rekey_needs_accept_other_keys() -> None:
    """The server would seem to work until its next restart, and only then need the older keys."""
    site = RestoreSite()
    site.of_other_keys(seals=False)
    with pytest.raises(OtherKeysError, match="only the unseal keys from the time of the backup") as caught:
        site.run(force=True)
    assert "--accept-other-keys" in caught.value.hint
    site.check(data="new", submissions=0, safety=False)
    with site.flow(force=True, accept_other_keys=True) as flow:
        proposal = flow.prepare()
        assert proposal.other_keys
        keys = "the server will need the unseal keys from the time of the backup;"
        keys += " they may differ from the current ones"  # a root key rotation looks the same
        assert f"keys:       {keys}" in proposal.lines()
        restored = flow.execute(proposal)
    assert restored.next_steps[0] == (
        "after the next restart, only the unseal keys from the time of the backup unseal the server: keep"
        " them, or rekey now"
    )
    site.check(data="old", submissions=1, safety=True)


def test_a_forced_restore_with_the_same_keys_adds_no_warning_or_extra_next_step() -> None:
    """The keys are compared using the start of a server snapshot, whose stream must then be closed."""
    site = RestoreSite()
    restored = site.run(force=True)
    assert restored.warnings == ()
    assert restored.next_steps == (LOGINS_GONE_HINT, revocations_reminder(restored.safety_key))
    assert [method for method, _ in site.bao.calls].count("snapshot") == 3
    assert site.bao.streams[0].closed
    site.check(data="old", submissions=1, safety=True)


def test_a_restore_proposal_shows_the_cluster_size_if_only_one_node_is_given() -> None:
    """Nobody should overwrite three nodes unknowingly by naming one.

    If the login cannot list the members, the proposal says that the size is unknown.
    """
    site = RestoreSite()

    class OneOfThree(MemoryBao):
        def nodes(self) -> tuple[Node, ...]:
            return super().nodes()[:1]

    with site.flow(bao=OneOfThree(site.cluster)) as flow:
        assert f"{NODES[0]} leads 3 nodes, of which 1 given, version" in flow.prepare().lines()[0]
    site.cluster.allows_lookup = False
    with site.flow(bao=OneOfThree(site.cluster)) as flow:
        lines = flow.prepare().lines()
        assert f"{NODES[0]} leads 1 node given, cluster size unknown, version" in lines[0]


def test_a_restore_with_a_configured_token_compares_records_and_keeps_the_token() -> None:
    site = RestoreSite()
    site.cluster.forgets_tokens = False
    token = site.cluster.grant()
    auth = Auth(method=AuthMethod.TOKEN, file="/token")
    token_settings = ServerAccess(connection=ConnectionSpec(addresses=NODES), auth=auth)
    login = MemoryBao(site.cluster, token=token)
    restored = site.run(bao=login, login=token_settings)
    assert restored.warnings == ()
    assert restored.evidence == "holds all records of the backup"
    assert (site.data(), site.cluster.submissions) == ("old", 1)
    assert set(site.cluster.tokens) == {token}
    assert [method for method, _ in login.calls].count("nodes") == 6


def test_restoring_into_a_sealed_or_uninitialised_cluster_fails_with_a_hint() -> None:
    for state, hint in (
        (NodeState.SEALED, "bao operator unseal"),
        (NodeState.NOT_INITIALISED, "--init"),
    ):
        site = RestoreSite()
        site.cluster.set_all(state)
        with pytest.raises(LeaderError) as caught:
            site.run(bao=site.slow())
        assert hint in caught.value.hint
        # The hint is also printed during the wait, so that nobody waits five minutes to learn what to do.
        assert any(line.endswith(caught.value.hint) for line in site.reporter.words)
        site.check(data="new", submissions=0, safety=False)


@pytest.mark.parametrize(
    ("others", "advice"),
    [
        (NodeState.NOT_INITIALISED, "with --init"),
        (NodeState.UNREACHABLE, "still have their data, start those instead"),
        (NodeState.SEALED, "bao operator unseal"),
    ],
)
def test_with_no_leader_and_an_uninitialised_node_a_restore_gives_advice_and_waits(others, advice) -> None:
    """The wait is not shortened, since somebody may be about to initialise or unseal the nodes."""
    site = RestoreSite()
    site.cluster.set_all(others)
    site.cluster.states[next(iter(site.cluster.states))] = NodeState.NOT_INITIALISED
    begun = site.clock.monotonic()
    with pytest.raises(LeaderError) as caught:
        site.run(bao=site.slow(), retry=RestoreRetryPolicy(pause=0.001, leader_wait=15))
    assert advice in caught.value.hint
    assert any(line.startswith("waiting for a leader") and advice in line for line in site.reporter.words)
    assert site.clock.monotonic() - begun >= 15


def test_a_restore_is_refused_if_the_cluster_id_changes_after_the_proposal() -> None:
    """Another cluster may appear at the same address while the user decides."""
    site = RestoreSite()
    with site.flow(safety=None) as flow:
        proposal = flow.prepare()
        site.cluster.cluster_id = "another"
        with pytest.raises(RestoreError, match="another cluster"):
            flow.execute(proposal)
    site.check(data="new", submissions=0, safety=False)


def test_a_token_that_expires_during_the_confirmation_causes_a_new_login() -> None:
    """The user may take an hour to confirm."""
    site = RestoreSite()
    with site.flow() as flow:
        proposal = flow.prepare()
        site.cluster.tokens.clear()
        flow.execute(proposal)
    calls = [method for method, _ in site.bao.calls]
    assert (calls[: calls.index("restore")].count("login"), calls.count("login")) == (2, 3)
    site.check(data="old", submissions=1, safety=True)


def test_a_restore_reuses_its_login_until_the_snapshot_erases_the_token() -> None:
    """A credential may be valid for a single use, so one login is reused as long as possible."""
    site = RestoreSite()
    site.run()
    calls = [method for method, _ in site.bao.calls]
    sent = calls.index("restore")
    assert (calls[:sent].count("login"), calls[sent:].count("login")) == (1, 1)
    site = RestoreSite()
    site.cluster.forgets_tokens = False
    site.run()
    assert [method for method, _ in site.bao.calls].count("login") == 1


def test_a_missing_or_contradictory_backup_choice_is_a_configuration_error() -> None:
    """A restore needs exactly one backup. A key needs a source location, and a file must not have one."""
    wrong = (
        {"choice": BackupChoice()},
        {"choice": BackupChoice(key=EARLIER, latest=True)},
        {"source": None},
        {"choice": BackupChoice(file="/x.snap")},
    )
    for changes in wrong:
        site = RestoreSite()
        with pytest.raises(ConfigurationError):
            site.run(**changes)
        assert site.bao.calls == []


def test_a_safety_backup_location_without_a_store_is_a_configuration_error() -> None:
    """The safety backup must never be skipped silently."""
    site = RestoreSite()
    flow = RestoreFlow(
        site.settings(),
        bao=site.bao,
        source=site.store,
        safety=None,
        context=RunContext(site.clock, site.stop, site.reporter),
    )
    with pytest.raises(ConfigurationError):
        flow.prepare()


def test_a_backup_without_a_receipt_is_restored_only_by_key_and_with_a_warning() -> None:
    """A restore that expects a cluster id is refused, since checking the id needs the receipt."""
    site = RestoreSite()
    site.store.delete(receipt_key(EARLIER))
    with pytest.raises(ObjectNotFoundError, match="without a receipt"):
        site.run(choice=BackupChoice(latest=True))
    with pytest.raises(BackupUnexpectedError, match="its cluster id is unknown"):
        site.run(choice=BackupChoice(key=EARLIER, cluster_id="memory"))
    restored = site.run()
    assert "no receipt" in restored.warnings[0]
    assert site.data() == "old"


@pytest.mark.parametrize(("seconds", "warns"), [(19, False), (20, True), (400, True)])
def test_a_restore_proposal_warns_if_reading_the_backup_takes_20_seconds_or_more(
    seconds: float, warns: bool
) -> None:
    """By default a server reads a request for only 30 s.

    Once it has accepted the snapshot, the warning is moot.
    """
    site = RestoreSite()
    site.reporter.at_bytes = (1000, lambda: site.clock.pass_(seconds))
    with site.flow() as flow:
        proposal = flow.prepare()
        assert any("http_read_timeout" in warning for warning in proposal.warnings) == warns
        assert flow.execute(proposal).warnings == ()
    site.check(data="old", submissions=1, safety=True)


def test_accept_other_keys_without_force_warns_that_it_has_no_effect() -> None:
    """Only a forced restore can change the keys."""
    site = RestoreSite()
    site.run(accept_other_keys=True)
    assert site.last is not None
    assert "--accept-other-keys has no effect without --force" in site.last.warnings
