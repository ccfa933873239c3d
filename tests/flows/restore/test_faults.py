"""Injects one fault at a time into each call of a restore, before and after the call takes effect.

The tests check the server's data, the number of submissions, and whether a safety backup exists.
"""

import re
from collections.abc import Iterator
from contextlib import nullcontext
from typing import Any, NamedTuple, cast

import pytest
from tests.fakes.server import BaoFault, MemoryBao
from tests.fakes.server import Method as BaoMethod
from tests.fakes.store import Fault, FaultyStore
from tests.fakes.store import Method as StoreMethod
from tests.flows.restore.site import RestoreSite, snapshot
from tests.flows.site import EARLIER, NODES, PIECE

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.keys import ArchiveForgedError
from bao_backup.core.errors.restore import (
    RestoreCutOffError,
    RestoreDeniedError,
    RestoreRefusedError,
    RestoreUnknownError,
    SafetyBackupError,
)
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    LoginError,
    ServerThrottledError,
    ServerUntrustedError,
    SnapshotCutOffError,
    SnapshotDeniedError,
)
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageUnavailableError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.server.nodes import Leader
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.damage import record_damage
from bao_backup.flows.verify.source import open_source

#: The calls to the source store, in order, each with its purpose.
SOURCE = [
    "get",  # the receipt
    "head",  # fixes the object's version
    "get",  # the verification
    "list",  # the names of its damage marks
    "get",  # a damage mark
    "get",  # the submission
    "get",  # the comparison with the server's records
]
SENT = 5
SAFETY = ["list", "get", "sweep", "list", "put", "get", "head", "create", "head", "list"]
#: The calls that read the safety backup, to compare the server with its data from before the restore.
SAFETY_AGAIN = ["head", "get"]
BAO = [
    "find_leader",
    "seal",
    "login",
    "capabilities",
    "nodes",
    "snapshot",  # its first records identify the server's keys
    "members",
    # the user confirms, and the safety backup is taken
    "find_leader",
    "look_up_token",
    "snapshot",
    # the current leader, and its state before the submission
    "find_leader",
    "look_up_token",
    "write_marker",
    "nodes",
    "restore",
    # the watch: no response in the first poll, a leader without the marker in the second, settled in the
    # fourth
    "nodes",
    "nodes",
    "has_marker",
    "nodes",
    "nodes",
    # the restored data has neither the marker nor the token, so a new login reads the records
    "has_marker",
    "look_up_token",
    "login",
    "snapshot",
    # that login's token is revoked
    "find_leader",
    "look_up_token",
    "revoke",
]
SUBMISSION = BAO.index("restore")


class Call(NamedTuple):
    """A call: its index among all calls, its method, and its number among the calls of that method."""

    place: int
    method: str
    number: int


def calls(methods: list[str]) -> list[Call]:
    """Return a `Call` for each entry of `methods`."""
    return [Call(place, method, methods[: place + 1].count(method)) for place, method in enumerate(methods)]


def name(call: Call) -> str:
    """Return the test id of a call."""
    return f"{call.method} {call.number}"


def test_a_restore_makes_exactly_the_calls_listed_for_fault_injection() -> None:
    """This fails if a new call is added without being covered in this file."""
    site = RestoreSite()
    assert site.run().warnings == ()
    assert [method for method, _ in site.faulty.calls] == SOURCE
    assert [method for method, _ in site.safety.calls] == SAFETY + SAFETY_AGAIN
    assert [method for method, _ in site.bao.calls] == BAO
    site.check(data="old", submissions=1, safety=True)


@pytest.mark.parametrize("call", [*calls(SOURCE)[: SENT - 2], calls(SOURCE)[SENT]], ids=name)
@pytest.mark.parametrize("kind", [StorageUnavailableError, StorageDeniedError])
def test_a_store_error_while_reading_the_backup_fails_the_restore_and_changes_no_data(
    call: Call, kind: type[StorageError]
) -> None:
    """The error hits the read of the receipt, the lookup of the snapshot, its verification or its upload.

    A `get` fails in three places: at once, after its first byte, and in the middle.
    """
    for after in (None, 1, 1000) if call.method == "get" else (None,):
        site = RestoreSite()
        method = cast("StoreMethod", call.method)
        with pytest.raises(kind):
            site.run([Fault(method, kind("try", "told to fail"), call=call.number, after=after)])
        sent = call.place == SENT
        site.check(data="new", submissions=int(sent), safety=sent)


def test_a_damage_mark_or_an_unreadable_mark_only_warns_in_a_restore_by_key() -> None:
    """The user chose this backup explicitly. A denied listing of the marks does not even warn."""
    site = RestoreSite()
    context = RunContext(site.clock, site.stop, site.reporter)
    record_damage(
        open_source(site.store, site.store.head(EARLIER), context), ArchiveForgedError("open", "no")
    )
    (warning,) = site.run().warnings
    assert re.fullmatch(r"the backup has been marked as damaged since .*: ArchiveForged", warning)
    (warning,) = RestoreSite().run([Fault("get", StorageDeniedError("try", "no"), call=3)]).warnings
    assert warning == "cannot check whether the backup is marked as damaged: no"
    assert RestoreSite().run([Fault("list", StorageUnavailableError("try", "no"))]).warnings == (warning,)
    assert RestoreSite().run([Fault("list", StorageDeniedError("try", "no"))]).warnings == ()


@pytest.mark.parametrize("call", calls(SAFETY), ids=name)
@pytest.mark.parametrize("lost_answer", [False, True], ids=["before", "after"])
def test_a_store_denial_in_the_safety_backup_exits_4_unless_it_is_a_sweep_or_list(
    call: Call, lost_answer: bool
) -> None:
    """Nothing is sent without a safety backup.

    A failed sweep of unfinished uploads only warns, and a denied listing is ignored.
    """
    site = RestoreSite()
    error = StorageDeniedError("try", "told to fail")
    fault = Fault(cast("StoreMethod", call.method), error, call=call.number, lost_answer=lost_answer)
    if call.method in ("sweep", "list"):
        restored = site.run(safety_faults=[fault])
        words = ("safety backup: cannot remove unfinished uploads of killed runs: told to fail",)
        assert restored.warnings == (words if call.method == "sweep" else ())
        site.check(data="old", submissions=1, safety=True)
        return
    with pytest.raises(SafetyBackupError, match="told to fail") as caught:
        site.run(safety_faults=[fault])
    assert (caught.value.exit_code, caught.value.reason) == (4, "SafetyBackupFailed")
    assert site.data() == "new"
    assert (site.cluster.submissions, site.cluster.applied, site.cluster.tokens) == (0, [], {})


@pytest.mark.parametrize("after", [None, 1, 1000])
@pytest.mark.parametrize("whose", ["source", "safety"])
def test_one_store_error_during_the_record_comparison_is_retried_without_warning(
    whose: str, after: int | None
) -> None:
    """After sending the snapshot, a restore compares the server's records with the stored backups.

    A store error must not fail it then.
    """
    site = RestoreSite()
    assert site.run(**failing_later(whose, 1, after)).warnings == ()
    site.check(data="old", submissions=1, safety=True)


@pytest.mark.parametrize("after", [None, 1, 1000])
@pytest.mark.parametrize("whose", ["source", "safety"])
def test_a_restore_succeeds_with_a_warning_if_store_errors_prevent_the_record_comparison(
    whose: str, after: int | None
) -> None:
    """The restore cannot read the stored backups to compare the server's records with them.

    It can still succeed, since the snapshot erases its marker, which shows that the data was replaced.
    """
    site = RestoreSite()
    (doubt,) = site.run(bao=site.slow(), **failing_later(whose, 1000, after)).warnings
    assert "its records were not compared with the backup's" in doubt
    site.check(data="old", submissions=1, safety=True)


def test_a_rate_limited_snapshot_is_sent_again_unless_the_wait_is_too_long() -> None:
    """Sending again is safe, because a rate limit rejects the request before the server reads it."""
    for retry_after, data in ((0.001, "old"), (3600, "new")):
        site = RestoreSite()
        error = ServerThrottledError("restore", "429", retry_after=retry_after)
        with nullcontext() if data == "old" else pytest.raises(ServerThrottledError):
            site.run(bao=MemoryBao(site.cluster, [BaoFault(method="restore", error=error, times=2)]))
        site.check(data=data, submissions=int(data == "old"), safety=True)


def failing_later(whose: str, times: int, after: int | None) -> dict[str, Any]:
    """Return arguments for `run` that make this store's `get` fail `times` times, from the comparison on."""
    error = StorageDeniedError("try", "told to fail")
    call = 5 if whose == "source" else 3
    faults = [Fault("get", error, call=call, times=times, after=after)]
    return {"store_faults" if whose == "source" else "safety_faults": faults}


def test_a_failed_lookup_of_the_safety_backup_stops_the_restore_before_sending() -> None:
    """The lookup precedes the submission, because a StorageError must mean that the data is unchanged."""
    site = RestoreSite()
    with pytest.raises(StorageUnavailableError):
        site.run(safety_faults=[Fault("head", StorageUnavailableError("try", "told to fail"), call=3)])
    site.check(data="new", submissions=0, safety=True)


LOST = LeaderLostError("ask", "it stepped down")
#: For each fault: the method, the call's number, the injected error, and the error that the restore raises.
#: None means that the restore still succeeds.
BAO_FAULTS: dict[str, tuple[BaoMethod, int, BaoBackupError, type[BaoBackupError] | None]] = {
    "no leader at first": ("find_leader", 1, LeaderError("find", "an election"), None),
    "a certificate that does not verify": (
        "find_leader",
        1,
        ServerUntrustedError("find", "expired"),
        ServerUntrustedError,
    ),
    "no leader for the safety backup": ("find_leader", 2, LeaderError("find", "an election"), None),
    "another certificate for the safety backup": (
        "find_leader",
        2,
        ServerUntrustedError("find", "expired"),
        SafetyBackupError,
    ),
    "no leader before the submission": ("find_leader", 3, LeaderError("find", "an election"), None),
    "the leader lost at the seal": ("seal", 1, LOST, None),
    "the leader lost at the login": ("login", 1, LOST, None),
    "a login that is refused": ("login", 1, LoginError("log in", "403"), LoginError),
    "the leader lost at the capabilities": ("capabilities", 1, LOST, None),
    "the leader lost when it is asked for its members": ("members", 1, LOST, None),
    "the leader lost at the safety backup's login": ("look_up_token", 1, LOST, None),
    "the server's keys cannot be read": ("snapshot", 1, SnapshotCutOffError("read", "reset"), None),
    "a snapshot that is denied": ("snapshot", 2, SnapshotDeniedError("read", "403"), SafetyBackupError),
    "the leader lost at the snapshot": ("snapshot", 2, LOST, None),
    "the leader lost before the submission": ("look_up_token", 2, LOST, None),
    "the leader lost when it is given a marker": ("write_marker", 1, LOST, None),
    "a submission that is denied": ("restore", 1, RestoreDeniedError("send", "403"), RestoreDeniedError),
    "a submission that is refused": ("restore", 1, RestoreRefusedError("send", "400"), RestoreRefusedError),
    "the leader lost at the submission": ("restore", 1, LOST, LeaderLostError),
    "the leader lost when it is asked for the marker": ("has_marker", 1, LOST, None),
    "the settled leader lost when it is asked for the marker": ("has_marker", 2, LOST, None),
    "the leader lost when it is asked whether it knows the login": ("look_up_token", 3, LOST, None),
    "the leader lost at a login again": ("login", 2, LOST, None),
    "a login again that is refused": ("login", 2, LoginError("log in", "403"), None),
    "a snapshot to compare that is denied": ("snapshot", 3, SnapshotDeniedError("read", "403"), None),
    "the leader lost at the snapshot to compare": ("snapshot", 3, LOST, None),
}


@pytest.mark.parametrize(("method", "call", "error", "kind"), BAO_FAULTS.values(), ids=BAO_FAULTS)
def test_a_restore_survives_one_transient_server_error_except_in_the_submission(
    method: BaoMethod, call: int, error: BaoBackupError, kind: type[BaoBackupError] | None
) -> None:
    """A call that finds no leader or loses it does not fail the restore, unless it sends the snapshot.

    That submission is not repeated, since only calls without an effect are safe to retry. A refused first
    login, a denied safety backup, a refused submission or an untrusted certificate fails the restore, with
    the data unchanged.
    """
    site = RestoreSite()
    fault = BaoFault(method=method, call=call, error=error)
    if kind is None:
        site.run((), [fault])
        site.check(data="old", submissions=1, safety=True)
        return
    with pytest.raises(kind):
        site.run((), [fault])
    began = method == "restore"
    assert [each for each, _ in site.bao.calls].count("restore") == int(began)
    site.check(data="new", submissions=0, safety=began)


@pytest.mark.parametrize("method", ["find_leader", "revoke"])
def test_a_failed_token_revocation_after_a_successful_restore_is_a_warning(method: BaoMethod) -> None:
    """The token then stays valid until it expires."""
    site = RestoreSite()
    call = calls(BAO)[-3 if method == "find_leader" else -1]
    assert call.method == method
    error = LeaderError("find", "an election")
    restored = site.run((), [BaoFault(method=method, call=call.number, error=error)])
    assert restored.warnings == ("the login token was not revoked: an election",)
    assert (site.data(), site.cluster.submissions, len(site.cluster.tokens)) == ("old", 1, 1)


@pytest.mark.parametrize("call", [call for call in calls(BAO) if call.method != "restore"], ids=name)
@pytest.mark.parametrize("lost_answer", [False, True], ids=["before", "after"])
def test_a_crash_at_a_server_call_changes_the_data_only_after_the_submission(
    call: Call, lost_answer: bool
) -> None:
    """The crash stands for SIGKILL, and hits each server call of a restore except the submission itself.

    The snapshot is sent at most once.
    """
    site = RestoreSite()
    method = cast("BaoMethod", call.method)
    fault = BaoFault(method=method, call=call.number, error=_Killed(), lost_answer=lost_answer)
    with pytest.raises(_Killed):
        site.run((), [fault])
    submitted = call.place > SUBMISSION
    for _ in range(5):
        site.cluster.look()
    assert site.data() == ("old" if submitted else "new")
    assert site.cluster.submissions == int(submitted)
    assert bool(site.way_back()) == (call.place >= BAO.index("find_leader", 9))


@pytest.mark.parametrize("after", [0, 1, 1000, -1])
def test_a_broken_connection_during_the_submission_fails_without_resending(after: int) -> None:
    """The server applies nothing, and the hint says that."""
    site = RestoreSite()
    at = after if after >= 0 else len(site.old) - 1
    with pytest.raises(RestoreCutOffError) as caught:
        site.run((), [BaoFault(method="restore", after=at)])
    assert "nothing was applied" in caught.value.hint
    site.check(data="new", submissions=1, safety=True)


def test_an_election_during_the_submission_cuts_it_off_without_resending() -> None:
    site = RestoreSite()
    elects = BaoFault(method="restore", after=1000, elects="https://bao-1:8200")
    with pytest.raises(RestoreCutOffError):
        site.run((), [elects])
    site.check(data="new", submissions=1, safety=True)


class Spoiling(FaultyStore):
    """A store that replaces the backup with `body` just before read number `reading`."""

    def __init__(self, site: RestoreSite, body: bytes, reading: int, *, etag_stays: bool) -> None:
        super().__init__(site.store)
        self._site = site
        self._body = body
        self._reading = reading
        self._etag_stays = etag_stays
        self._read = 0

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        self._read += key == EARLIER
        if key == EARLIER and self._read == self._reading:
            self._site.store.put(EARLIER, iter([self._body]))
        return super().get(key, etag=None if self._etag_stays else etag)


def spoilt(site: RestoreSite) -> dict[str, bytes]:
    """Return corrupted or wrong contents for the backup's object, by description."""
    flipped = bytearray(site.old)
    flipped[len(flipped) // 2] ^= 1
    header = bytearray(site.old)
    header[4] ^= 1  # the time in gzip's header, which no checksum covers
    return {
        "cut off in its middle": site.old[: len(site.old) // 2],
        "cut off by a byte": site.old[:-1],
        "a byte changed": bytes(flipped),
        "a byte changed that only the digest covers": bytes(header),
        "bytes behind it": site.old + b"\0",
        "another backup": site.new,
        "no snapshot": b"hello",
        "nothing": b"",
    }


SPOILT = list(spoilt(RestoreSite()))


@pytest.mark.parametrize("what", SPOILT)
def test_restoring_a_corrupted_backup_exits_6_before_the_server_is_contacted(what: str) -> None:
    """Either the receipt or the archive itself reveals the damage."""
    site = RestoreSite()
    site.store.put(EARLIER, iter([spoilt(site)[what]]))
    with pytest.raises(BaoBackupError) as caught:
        site.run()
    assert caught.value.exit_code == 6
    assert "the backup is now marked as damaged" in caught.value.hint
    assert site.bao.calls == []
    assert (site.data(), site.cluster.submissions, site.way_back()) == ("new", 0, [])


@pytest.mark.parametrize("what", SPOILT)
@pytest.mark.parametrize("etag_stays", [True, False], ids=["unseen", "with another ETag"])
def test_a_backup_that_changes_between_verification_and_sending_is_not_applied(
    what: str, etag_stays: bool
) -> None:
    """This holds whether or not the store reports another ETag."""
    site = RestoreSite()
    source = Spoiling(site, spoilt(site)[what], 2, etag_stays=etag_stays)
    with pytest.raises(BaoBackupError) as caught:
        site.run(store=source)
    # A length that differs from the store's metadata is no evidence that the object is damaged.
    confirmed = etag_stays and len(spoilt(site)[what]) == len(site.old)
    assert caught.value.exit_code == (6 if confirmed else 5)
    assert ("the backup is now marked as damaged" in caught.value.hint) == confirmed
    assert (site.data(), site.cluster.applied) == ("new", [])
    assert site.cluster.submissions == 1
    assert len(site.way_back()) == 1
    assert site.cluster.tokens == {}


@pytest.mark.parametrize(
    ("what", "most"),
    [
        ("a byte changed that only the digest covers", 0),
        ("the last byte changed", None),
        ("another backup, and more behind it", 0),
        ("longer", None),
    ],
)
def test_the_second_read_of_a_changed_backup_yields_only_verified_bytes(what: str, most: int | None) -> None:
    """A restore reads the backup once to verify it, and again to send it. The second read raises early.

    A server ignores bytes after a snapshot, so checking a digest at the end would be too late.
    """
    site = RestoreSite()
    site.store.put(EARLIER, iter([snapshot(6, padding=600)]))
    site.store.delete(f"{EARLIER}.json")
    context = RunContext(site.clock, site.stop, site.reporter)
    source = BackupSource(site.settings(), site.store, context, block=PIECE)
    proven, was = source.verify(), site.body(EARLIER)
    body = {
        "a byte changed that only the digest covers": was[:4] + bytes([was[4] ^ 1]) + was[5:],
        "the last byte changed": was[:-1] + bytes([was[-1] ^ 1]),
        "another backup, and more behind it": site.new + was[len(site.new) :],
        "longer": was + b"x" * PIECE,
    }[what]
    stored = site.store.put(EARLIER, iter([body]))
    given: list[bytes] = []
    with pytest.raises(StoredDiffersError):
        given.extend(source.stream_verified(stored, proven.contents))
    out = b"".join(given)
    assert was.startswith(out)
    assert len(out) < len(was)
    assert most is None or len(out) <= most
    assert not source.fully_streamed


@pytest.mark.parametrize("call", [1, 2], ids=["before the proposal", "before the submission"])
def test_a_leader_change_during_the_checks_is_retried_with_the_new_leader(call: int) -> None:
    """A restore's proposal and its submission must each be based on responses from a single leader."""
    site = RestoreSite()
    with site.flow((), [BaoFault(method="nodes", call=call, elects=NODES[1])]) as flow:
        proposal = flow.prepare()
        active = [node.address for node in proposal.nodes if node.leader is not None]
        assert active == [proposal.leader.address]
        assert flow.execute(proposal).leader.address == NODES[1]
    site.check(data="old", submissions=1, safety=True)
    assert any(words.startswith("the leader was lost") for words in site.reporter.words)


def test_a_restore_fails_after_losing_the_leader_three_times() -> None:
    site = RestoreSite()
    with pytest.raises(LeaderLostError):
        site.run((), [BaoFault(method="seal", error=LOST, times=1000)])
    assert [method for method, _ in site.bao.calls].count("seal") == 3
    site.check(data="new", submissions=0, safety=False)


@pytest.mark.parametrize("whole", [False, True])
def test_an_exception_in_the_upload_makes_the_outcome_unknown_only_after_the_last_byte(whole: bool) -> None:
    """Before the last byte the server cannot have applied the restore, so the exception propagates."""
    site = RestoreSite()

    class Broken(MemoryBao):
        def restore(self, leader: Leader, chunks: Iterator[bytes], size: int, *, force: bool) -> None:
            del leader, size, force
            site.cluster.submissions += 1
            next(chunks)
            if whole:
                list(chunks)
            raise ZeroDivisionError

    with pytest.raises(RestoreUnknownError if whole else ZeroDivisionError):
        site.run(bao=Broken(site.cluster))
    site.check(data="new", submissions=1, safety=True)


class _Killed(BaseException):
    """Simulates the death of the process."""
