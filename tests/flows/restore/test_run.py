"""Successful restores: what is restored, what is confirmed before, and what is reported afterwards."""

from __future__ import annotations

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

#: What a proposal says last of the old data.
REST = "Raft index 1, version 2.4.4, verified"
SNAPSHOT, FORCE = "sys/storage/raft/snapshot", "sys/storage/raft/snapshot-force"


def test_the_old_data_comes_back_and_the_way_back_is_there() -> None:
    """Proven, backed up first, sent once, watched until the leader is stable."""
    site = RestoreSite()
    restored = site.run()
    assert (restored.key, restored.size, restored.raft_index) == (EARLIER, len(site.old), 1)
    assert restored.leader.address == NODES[0]
    assert restored.warnings == ()
    assert restored.next_steps[0].startswith("tokens and leases issued since the backup are gone")
    site.check(data="old", submissions=1, safety=True)
    assert restored.safety_key.startswith(f"{PREFIX}/pre-restore-2020-11-22T02-00-07Z-")
    assert read_receipt(site.store, restored.safety_key).trigger is Trigger.PRE_RESTORE


def test_a_proposal_touches_nothing() -> None:
    """Before the confirmation the server is only asked; then exactly the proposal is carried out."""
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


def test_a_restore_is_carried_out_once() -> None:
    """A flow that has submitted refuses to do it again."""
    site = RestoreSite()
    with site.flow() as flow:
        proposal = flow.prepare()
        flow.execute(proposal)
        with pytest.raises(InternalError):
            flow.execute(proposal)
    site.check(data="old", submissions=1, safety=True)


def test_latest_is_the_newest_proven_one_of_the_own_folder() -> None:
    """Not a backup without a receipt, and not an earlier restore's safety backup."""
    site = RestoreSite()
    site.store.put(f"{PREFIX}/2020-11-22T05-00-00Z-00000009.snap", iter([site.new]))
    site.backup(f"{PREFIX}/pre-restore-2020-11-22T04-00-00Z-00000008.snap")
    assert site.run(choice=BackupChoice(latest=True), safety=None).key == EARLIER
    assert site.data() == "old"


def test_before_takes_the_slot_and_when_it_was_really_taken() -> None:
    """A run that caught up two hours late has data of after the accident."""
    site = RestoreSite()
    late = f"{PREFIX}/2020-11-22T01-30-00Z-00000004.snap"
    site.backup(late, after=7200)
    assert site.run(choice=BackupChoice(before=hours(3))).key == EARLIER
    site.check(data="old", submissions=1, safety=True)
    with pytest.raises(ObjectNotFoundError, match="were all taken after it"):
        RestoreSite().run(choice=BackupChoice(before=hours(2)))


#: What was written over a receipt, and what a person reads of it.
DAMAGED = [(b"", "not a receipt"), (b'{"receipt": 1}', "not a receipt"), (b"another", "another backup")]
NEWER = f"{PREFIX}/2020-11-22T01-30-00Z-00000004.snap"


def damage(site: RestoreSite, key: str, receipt: bytes) -> None:
    """Its receipt is another one."""
    if receipt == b"another":
        receipt = site.body(receipt_key(FOREIGN))
    site.store.delete(receipt_key(key))
    site.store.create(receipt_key(key), receipt)


@pytest.mark.parametrize(("receipt", "why"), DAMAGED)
@pytest.mark.parametrize("wanted", [BackupChoice(latest=True), BackupChoice(before=hours(3))])
def test_a_damaged_receipt_is_passed_over_and_told(wanted: BackupChoice, receipt: bytes, why: str) -> None:
    """Before the question: the one before it is restored, and the newer one named."""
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
def test_a_newer_backup_that_is_not_whole_is_told(missing: str, why: str) -> None:
    """Somebody deleted a part of it: else an older state would come back in silence."""
    site = RestoreSite()
    site.backup(NEWER)
    site.store.delete(missing)
    restored = site.run(choice=BackupChoice(latest=True))
    assert restored.key == EARLIER
    (warning,) = restored.warnings
    assert warning.startswith(f"{NEWER} is newer, but was skipped: ")
    assert warning.endswith(why)


def test_the_newest_backup_may_lack_what_an_older_one_holds() -> None:
    """Somebody deleted a mount, the schedule went on, and then somebody restores the newest backup."""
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


def test_where_no_receipt_is_whole_nothing_is_restored() -> None:
    """The message describes the newest one's receipt."""
    site = RestoreSite()
    damage(site, EARLIER, b"{}")
    with pytest.raises(VerificationError, match=EARLIER):
        site.run(choice=BackupChoice(latest=True))
    site.check(data="new", submissions=0, safety=False)


@pytest.mark.parametrize(("receipt", "why"), DAMAGED)
def test_a_named_backup_with_a_damaged_receipt_is_proven_by_itself(receipt: bytes, why: str) -> None:
    """An expected cluster, which only a receipt shows, is then refused."""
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
def test_a_receipt_of_a_newer_program_is_not_damaged(wanted: BackupChoice) -> None:
    """It is the backup that is wanted: a person needs that program, not another backup."""
    site = RestoreSite()
    damage(site, EARLIER, b'{"receipt": 2}')
    with pytest.raises(ReceiptVersionError):
        site.run(choice=wanted)
    site.check(data="new", submissions=0, safety=False)


def test_a_backup_of_another_cluster_needs_its_key() -> None:
    """Then the message names its cluster."""
    site = RestoreSite()
    restored = site.run(choice=BackupChoice(key=FOREIGN))
    assert restored.warnings == ("the backup is from another cluster's folder (other/team)",)
    site.check(data="old", submissions=1, safety=True)


def test_the_newest_backup_in_a_shared_folder_may_be_of_another_cluster() -> None:
    """With one automatic seal for both, the server would take it."""
    site = RestoreSite()
    site.cluster.cluster_id = "staging"
    site.backup(NEWER)
    site.cluster.cluster_id = "memory"
    with pytest.raises(BackupUnexpectedError, match=f"{EARLIER} is from this server's cluster memory"):
        site.run(choice=BackupChoice(latest=True))
    site.check(data="new", submissions=0, safety=False)
    assert site.run(choice=BackupChoice(latest=True, cluster_id="staging")).key == NEWER


def test_a_new_server_may_find_backups_of_two_clusters() -> None:
    """The newest may be of the wrong one. Nothing but a person knows which one was lost."""
    site = RestoreSite()
    site.cluster.cluster_id = "staging"
    site.backup(NEWER)
    site.cluster.cluster_id = "new"
    restored = site.run(choice=BackupChoice(latest=True))
    assert restored.key == NEWER
    assert f"the folder also has backups of the cluster memory, as {EARLIER}" in restored.warnings


def test_a_new_server_takes_the_backup_of_a_lost_cluster() -> None:
    """It has no backups of its own in the folder."""
    site = RestoreSite()
    site.cluster.cluster_id = "new"
    assert site.run(choice=BackupChoice(latest=True)).key == EARLIER


def test_a_file_is_restored(tmp_path: Path) -> None:
    """From no store, proven by its own checksums alone."""
    site = RestoreSite()
    file = tmp_path / "old.snap"
    file.write_bytes(site.old)
    restored = site.run(store=SnapshotFile(file), choice=BackupChoice(file=str(file)), source=None)
    assert restored.key == str(file)
    assert "no receipt" in restored.warnings[0]
    site.check(data="old", submissions=1, safety=True)


# --- what fits, and what does not ---------------------------------------------------------------


@pytest.mark.parametrize(
    ("wanted", "why"),
    [
        (BackupChoice(key=EARLIER, sha256="0" * 64), "its SHA-256 is"),
        (BackupChoice(key=EARLIER, size=7), "expected 7"),
        (BackupChoice(key=EARLIER, cluster_id="another"), "its cluster id is memory, expected another"),
        (BackupChoice(key=EARLIER, version="2.4.5"), "its version is 2.4.4, expected 2.4.5"),
    ],
)
def test_a_backup_that_is_not_the_expected_one_is_refused(wanted: BackupChoice, why: str) -> None:
    """Before the server is contacted."""
    site = RestoreSite()
    with pytest.raises(BackupUnexpectedError, match=why):
        site.run(choice=wanted)
    assert site.bao.calls == []
    site.check(data="new", submissions=0, safety=False)


@pytest.mark.parametrize(
    ("force", "path", "capability"),
    [(False, SNAPSHOT, "update"), (True, FORCE, "update"), (False, SNAPSHOT, "root")],
)
def test_the_path_that_will_be_used_is_asked_for(force: bool, path: str, capability: str) -> None:
    """And the hint leads to a separate login that has it."""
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


def test_a_login_that_may_not_ask_is_told_and_tried() -> None:
    """Only the server's answer shows whether it may restore."""
    site = RestoreSite()
    site.cluster.capabilities = None
    assert "cannot look up its own capabilities" in site.run().warnings[0]
    site.check(data="old", submissions=1, safety=True)


def test_without_the_right_to_a_safety_backup_there_is_no_restore() -> None:
    """Unless the safety backup is switched off."""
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
def test_a_newer_snapshot_needs_force(version: str, accepted_with_force: bool) -> None:
    """Versions are numbers: 2.10 is newer than 2.9, and a later series is refused with force, too."""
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


def test_a_server_that_was_replaced_by_an_older_one_is_noticed() -> None:
    """Nodes of two versions, and another one leads when a person has thought."""
    site = RestoreSite()
    with site.flow() as flow:
        proposal = flow.prepare()
        site.cluster.version = "2.4.3"
        with pytest.raises(SnapshotNewerError):
            flow.execute(proposal)
    assert (site.data(), site.cluster.submissions) == ("new", 0)


def test_another_seal_is_told() -> None:
    """The server decides; a person knows in advance."""
    site = RestoreSite()
    site.cluster.seal = Seal(type="shamir", shares=5, threshold=3)
    with site.flow() as flow:
        (warning,) = flow.prepare().warnings
    assert "seal is shamir, 1 of 1 shares, the server's is shamir, 3 of 5 shares" in warning


@pytest.mark.parametrize("known", [True, False])
def test_after_another_clusters_backup_the_leader_restarts_too(known: bool) -> None:
    """That is also said if the outcome stays unknown. A result's message is one line, without commands."""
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


def test_other_keys_are_refused_by_the_server_and_taken_with_force() -> None:
    """The server itself refuses; with force it is sealed afterwards, which has its own exit code."""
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


def test_a_backup_of_before_a_rekey_needs_a_word_of_its_own() -> None:
    """The server would seem to work until its next start: nothing is sent, and the error explains it."""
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
        keys += " they may differ from the current ones"  # a rotation of the root key looks the same
        assert f"keys:       {keys}" in proposal.lines()
        restored = flow.execute(proposal)
    assert restored.next_steps[0] == (
        "after the next restart, only the unseal keys from the time of the backup unseal the server: keep"
        " them, or rekey now"
    )
    site.check(data="old", submissions=1, safety=True)


def test_by_force_with_the_same_keys_is_as_without() -> None:
    """The keys are compared by a snapshot of the server, which is read no further than to them."""
    site = RestoreSite()
    restored = site.run(force=True)
    assert restored.warnings == ()
    assert restored.next_steps == (LOGINS_GONE_HINT, revocations_reminder(restored.safety_key))
    assert [method for method, _ in site.bao.calls].count("snapshot") == 3
    assert site.bao.streams[0].closed
    site.check(data="old", submissions=1, safety=True)


def test_a_living_cluster_of_more_nodes_than_are_given_is_told() -> None:
    """So that nobody overwrites three nodes by naming one."""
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


def test_a_configured_token_stays_and_is_enough() -> None:
    """The records decide."""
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


def test_only_an_active_server_takes_a_snapshot() -> None:
    """The error says what to do first."""
    for state, hint in (
        (NodeState.SEALED, "bao operator unseal"),
        (NodeState.NOT_INITIALISED, "--init"),
    ):
        site = RestoreSite()
        site.cluster.set_all(state)
        with pytest.raises(LeaderError) as caught:
            site.run(bao=site.slow())
        assert hint in caught.value.hint
        # Nobody should wait five minutes to learn what to do.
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
def test_the_wait_for_new_servers_says_what_to_do(others, advice) -> None:
    """It lasts as long as any other: somebody may be about to initialise or unseal them."""
    site = RestoreSite()
    site.cluster.set_all(others)
    site.cluster.states[next(iter(site.cluster.states))] = NodeState.NOT_INITIALISED
    begun = site.clock.monotonic()
    with pytest.raises(LeaderError) as caught:
        site.run(bao=site.slow(), retry=RestoreRetryPolicy(pause=0.001, leader_wait=15))
    assert advice in caught.value.hint
    assert any(line.startswith("waiting for a leader") and advice in line for line in site.reporter.words)
    assert site.clock.monotonic() - begun >= 15


def test_the_cluster_that_was_shown_is_the_one_that_is_overwritten() -> None:
    """Another cluster at the same address gets nothing, however long the confirmation took."""
    site = RestoreSite()
    with site.flow(safety=None) as flow:
        proposal = flow.prepare()
        site.cluster.cluster_id = "another"
        with pytest.raises(RestoreError, match="another cluster"):
            flow.execute(proposal)
    site.check(data="new", submissions=0, safety=False)


def test_a_login_that_ran_out_while_a_person_thought_is_renewed() -> None:
    """A person may take an hour for the confirmation."""
    site = RestoreSite()
    with site.flow() as flow:
        proposal = flow.prepare()
        site.cluster.tokens.clear()
        flow.execute(proposal)
    calls = [method for method, _ in site.bao.calls]
    assert (calls[: calls.index("restore")].count("login"), calls.count("login")) == (2, 3)
    site.check(data="old", submissions=1, safety=True)


def test_one_login_serves_all_until_the_server_has_forgotten_it() -> None:
    """A credential may have only one use: there is no second login while the first is valid."""
    site = RestoreSite()
    site.run()
    calls = [method for method, _ in site.bao.calls]
    sent = calls.index("restore")
    assert (calls[:sent].count("login"), calls[sent:].count("login")) == (1, 1)
    site = RestoreSite()
    site.cluster.forgets_tokens = False
    site.run()
    assert [method for method, _ in site.bao.calls].count("login") == 1


def test_what_is_wanted_must_be_one_thing() -> None:
    """With a place where it can be."""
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


def test_a_place_of_the_safety_backup_without_its_store_is_a_mistake() -> None:
    """It is never left out in silence."""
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


def test_without_a_receipt_a_backup_proves_itself_alone() -> None:
    """Only by its key; a warning says so, and an expected cluster cannot be checked."""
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
def test_a_source_that_is_slower_than_servers_wait_is_told_before(seconds: float, warns: bool) -> None:
    """A server reads a request for 30 s by default; if it accepts the snapshot, the warning has no effect."""
    site = RestoreSite()
    site.reporter.at_bytes = (1000, lambda: site.clock.pass_(seconds))
    with site.flow() as flow:
        proposal = flow.prepare()
        assert any("http_read_timeout" in warning for warning in proposal.warnings) == warns
        assert flow.execute(proposal).warnings == ()
    site.check(data="old", submissions=1, safety=True)


def test_accepting_other_keys_without_force_is_pointed_out() -> None:
    """Only a forced restore can change the keys."""
    site = RestoreSite()
    site.run(accept_other_keys=True)
    assert site.last is not None
    assert "--accept-other-keys has no effect without --force" in site.last.warnings
