"""How a run handles an error: how long it waits, what it reports, and what it leaves in the store."""

import pytest
from msgspec.structs import replace
from tests.fakes.server import BaoFault, MemoryBao, MemorySnapshot
from tests.fakes.store import Fault, FaultyStore
from tests.flows.runs import run_to
from tests.flows.site import EARLIER, KEY, QUICK, Site, plan_of

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import BaoBackupError, InternalError, InterruptedRunError
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    LoginError,
    SealUnavailableError,
    ServerAddressError,
    ServerFailedError,
    ServerThrottledError,
    SnapshotDeniedError,
    SnapshotError,
)
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    StorageDeniedError,
    StorageUnavailableError,
)
from bao_backup.core.errors.verification import ArchiveTruncatedError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS
from bao_backup.flows.backup.run import BackupFlow, RetryPolicy
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.retention.prune import execute_plan


class Waits(Cancellation):
    """Records each wait, and returns from it at once."""

    def __init__(self, site: Site) -> None:
        super().__init__(site.clock)
        self.seconds: list[float] = []

    def wait(self, seconds: float) -> None:
        self.seconds.append(seconds)


class Passes(Waits):
    """Records each wait, and advances the site's clock by its duration."""

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self._site = site

    def wait(self, seconds: float) -> None:
        super().wait(seconds)
        self._site.clock.pass_(seconds)


@pytest.mark.parametrize(
    ("error", "seconds"),
    [
        (ServerThrottledError("read", "429", retry_after=40.0), 40.0),
        (ServerThrottledError("read", "429"), 15.0),
        (LeaderLostError("read", "503"), 0.001),
    ],
    ids=["a quota that names a time", "a quota", "an election"],
)
def test_a_retry_waits_for_retry_after_or_15_s_if_throttled_and_briefly_otherwise(
    error: BaoBackupError, seconds: float
) -> None:
    """A backup run's first snapshot request fails, with status 429 or because the leader was lost."""
    site = Site()
    site.stop = waits = Waits(site)
    assert site.flow(bao_faults=[BaoFault(method="snapshot", error=error)]).take().attempts == 2
    assert waits.seconds == [seconds]


@pytest.mark.parametrize("kind", [ServerThrottledError, ServerFailedError])
def test_a_login_that_keeps_being_throttled_or_failing_reports_that_error_after_3_tries(
    kind: type[BaoBackupError],
) -> None:
    """The specific error must not be replaced by the generic one that the leader serves no logins."""
    site = Site()
    site.stop = Waits(site)
    flow = site.flow(bao_faults=[BaoFault(method="login", error=kind("log in", "no"), times=9)])
    with pytest.raises(kind):
        flow.take()
    assert flow.attempts == 3


def test_a_wrong_server_address_fails_after_about_10_s_instead_of_the_full_leader_wait() -> None:
    """A backup run allows ten seconds for a late DNS record.

    Waiting longer cannot fix a wrong host or protocol.
    """
    site = Site()
    wrong = BaoFault(method="find_leader", error=ServerAddressError("find", "unknown host"), times=999)
    site.stop = waits = Passes(site)
    with pytest.raises(ServerAddressError):
        site.flow(bao_faults=[wrong], retry=RetryPolicy(leader_wait=300)).take()
    assert 10 <= sum(waits.seconds) < 20


def test_a_failed_run_keeps_its_original_error_if_no_leader_can_revoke_the_token() -> None:
    site = Site()
    lost = BaoFault(method="snapshot", error=SnapshotError("read", "reset"), times=9)
    gone = BaoFault(method="find_leader", error=LeaderError("find", "sealed"), call=4)
    with pytest.raises(SnapshotError):
        site.flow(bao_faults=[lost, gone]).take()


@pytest.mark.parametrize("error", [InternalError("sweep", "a bug"), StorageDeniedError("sweep", "a bug")])
def test_a_failure_to_remove_unfinished_uploads_only_warns_and_the_backup_succeeds(
    error: BaoBackupError,
) -> None:
    taken = Site().flow([Fault("sweep", error)]).take()
    assert taken.warnings == ("cannot remove unfinished uploads of killed runs: a bug",)


@pytest.mark.parametrize("count", [0, 2])
def test_the_cleanup_of_unfinished_uploads_is_reported_only_if_it_removed_some(count: int) -> None:
    site = Site()

    class Swept(FaultyStore):
        def sweep(self, prefix: str, abandoned_after: float = ABANDONED_AFTER_SECONDS) -> int:
            return super().sweep(prefix, abandoned_after) + count

    site.run(store=Swept(site.store))
    reported = [words for words in site.reporter.words if "unfinished" in words]
    assert reported == ["removed 2 unfinished uploads of killed runs"] * (count > 0)


@pytest.mark.parametrize(("times", "succeeds"), [(4, True), (1000, False)])
def test_a_run_tries_up_to_five_times_to_replace_a_receipt_that_keeps_changing(
    times: int, succeeds: bool
) -> None:
    site = Site()
    site.store.create(receipt_key(KEY), b"junk")
    changed = ObjectChangedError("replace", "it was replaced meanwhile")
    flow = site.flow([Fault("replace", changed, key=receipt_key(KEY), times=times)])
    if succeeds:
        assert not flow.take().already_existed
        assert site.proven() == {EARLIER, KEY}
        return
    with pytest.raises(ObjectChangedError, match="changed 5 times"):
        flow.take()


@pytest.mark.parametrize("unknown", [False, True])
def test_a_run_denied_its_receipt_write_deletes_the_snapshot_unless_a_receipt_may_exist(
    unknown: bool,
) -> None:
    """A receipt may exist if the request that looks for it fails, too."""
    site = Site()
    where = receipt_key(KEY)
    faults = [Fault("create", StorageDeniedError("create", "403"), key=where, times=9)]
    if unknown:
        faults.append(Fault("head", StorageUnavailableError("look at", "503"), key=where, times=9))
    with pytest.raises(StorageDeniedError):
        site.flow(faults).take()
    assert (KEY in site.visible()) == unknown


def test_cleanup_after_a_denied_receipt_does_not_warn_if_the_snapshot_was_replaced() -> None:
    """The object now belongs to another run, so the conditional delete is right to fail."""
    site = Site()
    refused = Fault("create", StorageDeniedError("create", "403"), key=receipt_key(KEY), times=9)
    flow = site.flow([refused, Fault("delete", ObjectChangedError("delete", "it was replaced"), key=KEY)])
    with pytest.raises(StorageDeniedError):
        flow.take()
    assert flow.warnings == ()


@pytest.mark.parametrize(
    ("seal", "answers", "kind"),
    [
        ("transit", True, SealUnavailableError),
        ("transit", False, ArchiveTruncatedError),
        ("shamir", True, ArchiveTruncatedError),
    ],
)
def test_a_truncated_snapshot_is_blamed_on_a_transit_seal_but_not_a_shamir_or_unknown_one(
    seal: str, answers: bool, kind: type[BaoBackupError]
) -> None:
    """A server whose key service is down ends the stream early, without an error.

    With a Shamir seal, or if the seal's type cannot be read, the archive is reported as truncated.
    """
    site = Site()
    site.cluster.seal = Seal(type=seal, shares=1, threshold=1)
    site.archive = site.archive[:-600]
    silent = BaoFault(method="seal", error=LeaderLostError("ask for the seal", "503"), times=9)
    with pytest.raises(BaoBackupError) as caught:
        site.flow(bao_faults=[] if answers else [silent]).take()
    assert type(caught.value) is kind


def test_a_signal_during_a_failing_last_attempt_is_reported_as_an_interruption() -> None:
    """After an interruption, the failure of the attempt says nothing about the server."""
    site = Site()

    class Stopping(MemoryBao):
        def snapshot(self, leader: Leader) -> MemorySnapshot:
            site.stop.cancel("ended by SIGTERM")
            return super().snapshot(leader)

    bao = Stopping(site.cluster, [BaoFault(method="snapshot", error=SnapshotError("read", "reset"))])
    with pytest.raises(InterruptedRunError):
        site.flow(bao=bao, retry=replace(QUICK, attempts=1)).take()


def test_a_prune_counts_a_kept_backup_with_an_unreadable_receipt_only_once() -> None:
    """The read error is still reported as a failure."""
    site = Site()
    site.run()
    unread = StorageUnavailableError("read", "503")
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
    failures: list[BaoBackupError] = []
    outcome = execute_plan(site.store, plan, on_failure=failures.append, read_errors={KEY: unread})
    assert (outcome.kept, outcome.dropped, outcome.failed) == (1, (EARLIER,), (f"{KEY}: 503",))
    assert failures == [unread]


def test_a_signal_during_the_login_revokes_the_token_without_requesting_a_snapshot() -> None:
    """A snapshot would only put needless load on the server."""
    site = Site()

    class Stopping(MemoryBao):
        def login(self, leader: Leader) -> None:
            super().login(leader)
            site.stop.cancel("ended by SIGTERM")

    bao = Stopping(site.cluster)
    with pytest.raises(InterruptedRunError):
        site.flow(bao=bao).take()
    assert [method for method, _ in bao.calls] == ["find_leader", "login", "revoke"]


@pytest.mark.parametrize("call", [1, 3], ids=["first login", "second login"])
def test_a_signal_interrupts_a_snapshot_request_that_is_waiting_for_its_response(call: int) -> None:
    site = Site()
    interrupted: list[int] = []

    class Preparing(MemoryBao):
        def snapshot(self, leader: Leader) -> MemorySnapshot:
            if [method for method, _ in self.calls].count("snapshot") == call - 1:
                site.stop.cancel("ended by SIGTERM")
                raise SnapshotError("read", "interrupted" if interrupted else "no answer")
            return super().snapshot(leader)

        def interrupt(self) -> None:
            interrupted.append(call)

    lost = BaoFault(method="snapshot", after=1000, error=LeaderLostError("read", "it stepped down"))
    ended = BaoFault(method="snapshot", call=2, error=SnapshotDeniedError("read", "403"))
    with pytest.raises(InterruptedRunError):
        site.flow(bao=Preparing(site.cluster, [lost, ended])).take()
    assert interrupted == [call]


def test_a_refused_second_login_fails_the_run_without_a_revoke_call() -> None:
    """The run logs in again because its first token was rejected, so it has no valid token to revoke."""
    site = Site()
    faults = [
        BaoFault(method="snapshot", after=1000, error=LeaderLostError("read", "it stepped down")),
        BaoFault(method="snapshot", call=2, error=SnapshotDeniedError("read", "403")),
        BaoFault(method="login", call=2, error=LoginError("log in", "400")),
    ]
    flow = site.flow(bao_faults=faults)
    with pytest.raises(LoginError):
        flow.take()
    assert isinstance(site.bao, MemoryBao)
    assert site.bao.calls[-1][0] == "login"


def test_a_run_does_not_revoke_a_login_that_its_caller_provides() -> None:
    """The caller still needs the token after the backup."""
    site = Site()
    bao = MemoryBao(site.cluster)
    order = run_to(KEY)
    BackupFlow(order, bao=bao, store=site.store, context=site.context, log_in=bao.login).take()
    assert [method for method, _ in bao.calls] == ["find_leader", "login", "snapshot"]
    assert len(site.cluster.tokens) == 1
