"""A check tries each part of a configuration, says what to do, and leaves nothing behind."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta

import pytest
from tests.fakes.server import BaoFault, MemoryBao
from tests.fakes.store import Fault, FaultyStore, MemoryStore, Method
from tests.flows.limited_stores import OverwritingStore, RenamingStore, UnconditionalStore
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import EARLIER, PREFIX, Site
from tests.flows.site import KEY as BACKUP

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import ClusterIdentity
from bao_backup.core.check.report import CheckReport, LineState
from bao_backup.core.check.storage_checks import FACT_LINE_NAMES, StoreExpectations
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderLostError, LoginError, ServerUntrustedError, UnknownTokenError
from bao_backup.core.errors.storage import (
    BucketNotFoundError,
    ObjectLockedError,
    StorageClockError,
    StorageDeniedError,
    StorageError,
    StorageFullError,
    StorageLoginError,
    StorageUnreachableError,
)
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.storage.objects import PROBE_CONTENT, Stored, probe_keys
from bao_backup.flows.check.run import CheckFlow, CheckRequest
from bao_backup.flows.check.server_checks import LINE_NAMES as OF_SERVER
from bao_backup.flows.check.storage_checks import LINE_NAMES as OF_STORE
from bao_backup.flows.check.storage_checks import PROBE_LINE_NAMES
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Store

NUMBER = 7
KEY, STREAM = probe_keys(PREFIX, NUMBER)
ALL = (*OF_SERVER, *OF_STORE, "nextSlot")
P, F, N, S = LineState.PASSED, LineState.FAILED, LineState.NOT_PERMITTED, LineState.SKIPPED
DENIED = StorageDeniedError("do it", "denied", hint="allow it")
KEEPS_THREE = RetentionPolicy(max_count=3)


class Checked(Site):
    """A site, and a check of it."""

    def __init__(self) -> None:
        super().__init__()
        self.cluster.now = self.clock.now
        self.cluster.capabilities = {"sys/storage/raft/snapshot": frozenset({"read"})}
        self.before = self.visible()

    def check_flow(
        self,
        store_faults: Iterable[Fault] = (),
        bao_faults: Iterable[BaoFault] = (),
        *,
        retention: RetentionPolicy | None = None,
        store: Store | None = None,
        method: AuthMethod = AuthMethod.JWT,
        copies: Store | None = None,
    ) -> CheckFlow:
        """A check that has not begun."""
        self.faulty = FaultyStore(store or self.store, store_faults)
        bao = MemoryBao(self.cluster, bao_faults)
        order = CheckRequest(
            namespace="default",
            name="prod",
            expected=StoreExpectations(prefix=PREFIX, retention=retention),
            probe_id=NUMBER,
            method=method,
            schedule=Schedule.parse("0 3 * * *"),
        )
        return CheckFlow(
            order,
            connect=lambda: bao,
            open_store=lambda: self.faulty,
            context=RunContext(self.clock, self.stop, self.reporter),
            open_copies=None if copies is None else lambda: copies,
        )

    def report(
        self, store_faults: Iterable[Fault] = (), bao_faults: Iterable[BaoFault] = (), **more: object
    ) -> CheckReport:
        """All lines of a check, which are always the same ones, in the same order."""
        report = self.check_flow(store_faults, bao_faults, **more).run()  # type: ignore[arg-type]
        assert tuple(line.name for line in report.lines) == ALL
        assert self.cluster.tokens == {}
        return report


def states(report: CheckReport) -> dict[str, LineState]:
    """The state of each line, except for facts that a store in memory does not report."""
    return {line.name: line.state for line in report.lines if line.name not in FACT_LINE_NAMES}


def not_passed(report: CheckReport) -> dict[str, LineState]:
    """The lines that did not pass."""
    return {name: state for name, state in states(report).items() if state is not P}


def test_all_is_well() -> None:
    """Each line passes; neither a probe, a backup nor a token is left."""
    site = Checked()
    report = site.report(retention=KEEPS_THREE)
    assert not_passed(report) == {}
    assert report.exit_code == 0
    assert site.visible() == site.before
    words = {line.name: line.words for line in report.lines}
    assert words["list"] == "1 backup found"
    assert words["nextSlot"].startswith("2020-11-22 03:00:00Z, in 59m 53s; then 2020-11-23 03:00:00Z")
    assert words["versioning"].startswith("off")
    site.check()


@pytest.mark.parametrize("error", [None, DENIED])
def test_a_second_target_is_tried_as_well(error: StorageDeniedError | None) -> None:
    """It has one line, and what is wrong there fails the check. No probe is left."""
    site = Checked()
    second = MemoryStore(now=site.clock.now)
    copies = second if error is None else FaultyStore(second, [Fault("create", error)])
    report = site.check_flow(copies=copies).run()
    assert [line.name for line in report.lines][-2:] == ["copies", "nextSlot"]
    assert not_passed(report) == ({} if error is None else {"copies": F})
    assert report.exit_code == (0 if error is None else error.exit_code)
    assert list(second.list("")) == []


# --- the server --------------------------------------------------------------------------------


def test_no_leader() -> None:
    """Without a leader the server cannot be asked; the store is still tested."""
    site = Checked()
    site.cluster.elect("")
    report = site.report()
    assert not_passed(report) == {"leader": F} | dict.fromkeys(OF_SERVER[1:], S)
    assert (report.exit_code, report.failed[0].reason) == (3, "NoLeader")


@pytest.mark.parametrize(
    ("fault", "expected", "exit_code"),
    [
        (
            BaoFault(method="find_leader", error=ServerUntrustedError("connect", "refused")),
            {"leader": F} | dict.fromkeys(OF_SERVER[1:], S),
            3,
        ),
        (BaoFault(method="server_time", error=LeaderLostError("ask", "gone")), {"serverClock": F}, 4),
        (
            BaoFault(method="login", error=LoginError("log in", "refused")),
            {"login": F, "snapshot": S, "seal": S, "revoke": S},
            2,
        ),
        (BaoFault(method="capabilities", error=LeaderLostError("ask", "gone")), {"snapshot": F}, 4),
    ],
)
def test_faults_of_the_server(fault: BaoFault, expected: dict[str, LineState], exit_code: int) -> None:
    """Each fault is a line with the error's exit code; dependent lines are skipped, all others are tried."""
    report = Checked().report(bao_faults=[fault])
    assert not_passed(report) == expected
    assert report.exit_code == exit_code
    assert all(line.remedy for line in report.failed)


@pytest.mark.parametrize(("method", "mentions_use"), [(AuthMethod.APPROLE, True), (AuthMethod.JWT, False)])
def test_a_secret_id_is_used(method: AuthMethod, mentions_use: bool) -> None:
    """A secret id may have few uses, and the check takes one, which it reports."""
    report = Checked().report(method=method)
    [line] = [line for line in report.lines if line.name == "login"]
    assert ("this check consumed one" in line.words) == mentions_use


def test_a_token_that_stays() -> None:
    """A token that lives until its expiry is not a failure."""
    site = Checked()
    fault = BaoFault(method="revoke", error=LoginError("revoke", "403"))
    report = site.check_flow(bao_faults=[fault]).run()
    assert not_passed(report) == {"revoke": N}
    assert report.exit_code == 0


@pytest.mark.parametrize("rights", [None, {}, {"sys/storage/raft/snapshot": frozenset({"root"})}])
def test_what_the_login_may(rights: dict[str, frozenset[str]] | None) -> None:
    """A snapshot that begins proves the rights, whether the login may ask for them or not."""
    site = Checked()
    site.cluster.capabilities = rights
    assert not_passed(site.report()) == {}


def test_no_right_to_the_snapshot() -> None:
    """The policy's line that is missing is the remedy."""
    site = Checked()
    site.cluster.allows_snapshot = False
    report = site.report()
    assert not_passed(report) == {"snapshot": F, "seal": S}
    assert (report.failed[0].reason, report.exit_code) == ("SnapshotDenied", 4)
    assert 'path "sys/storage/raft/snapshot"' in report.failed[0].remedy


@pytest.mark.parametrize(
    ("method", "remedy"), [(AuthMethod.TOKEN, "mistyped"), (AuthMethod.JWT, "token_bound_cidrs")]
)
def test_an_unknown_token(method: AuthMethod, remedy: str) -> None:
    """A new token that the server does not know is restricted to other addresses."""
    site = Checked()
    fault = BaoFault(method="snapshot", error=UnknownTokenError("read", "403"))
    report = site.check_flow(bao_faults=[fault], method=method).run()
    assert not_passed(report) == {"snapshot": F, "seal": S}
    assert (report.failed[0].reason, report.exit_code) == ("TokenUnknown", 2)
    assert remedy in report.failed[0].remedy


def test_a_seal_whose_key_service_does_not_answer() -> None:
    """The server ends its snapshots early, without an error: the seal is named."""
    site = Checked()
    site.cluster.seal = Seal(type="transit", shares=3, threshold=2)
    whole = b"".join(site.cluster.archive())
    site.cluster.archive = lambda: [whole[:10]]
    report = site.report()
    assert not_passed(report) == {"snapshot": F, "seal": S}
    assert report.failed[0].reason == "SealUnavailable"
    assert "transit" in report.failed[0].words
    site.cluster.seal = Seal(type="shamir", shares=3, threshold=2)
    assert site.report().failed[0].reason == "ArchiveTruncated"


def test_the_servers_clock() -> None:
    """A wrong clock fails only its own line; a server without a time is skipped."""
    site = Checked()
    site.cluster.now = lambda: site.clock.now() + timedelta(minutes=5)
    report = site.report()
    assert not_passed(report) == {"serverClock": F}
    assert report.failed[0].words.endswith("the server's clock is 5m ahead of this machine's")
    site.cluster.tells_time = False
    assert not_passed(site.report()) == {"serverClock": S}


def test_a_connection_that_cannot_be() -> None:
    """An invalid CA file is reported in the leader's line."""
    site = Checked()
    flow = site.check_flow()

    def connect() -> MemoryBao:
        raise ConfigurationError("read the CA file", "it holds no certificate")

    flow._server._connect = connect
    report = flow.run()
    assert not_passed(report) == {"leader": F} | dict.fromkeys(OF_SERVER[1:], S)
    assert report.exit_code == 1


def test_nothing_names_a_server() -> None:
    """With only a target, the server's lines are skipped, and that is not a failure."""
    site = Checked()
    flow = site.check_flow()
    flow._server._connect = None
    report = flow.run()
    assert not_passed(report) == dict.fromkeys(OF_SERVER, S)
    assert report.exit_code == 0


# --- the store ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "error",
    [
        BucketNotFoundError("create", "there is none"),
        StorageLoginError("create", "wrong keys"),
        StorageUnreachableError("create", "refused"),
        StorageClockError("create", "20 min"),
    ],
)
def test_a_store_that_does_not_answer(error: Exception) -> None:
    """One line reports it; the others would only repeat it, and are skipped."""
    site = Checked()
    report = site.report([Fault("create", error)])
    assert states(report)["write"] is F
    assert {line.name for line in report.lines if line.state is S} >= set(OF_STORE[1:])
    assert report.exit_code == 5
    assert site.faulty.calls == [("create", KEY), ("delete", KEY)]


def test_a_store_that_does_not_open() -> None:
    """Settings that cannot work are reported in its first line."""
    site = Checked()
    flow = site.check_flow()

    def open_store() -> Store:
        raise ConfigurationError("open s3://", "spec.backup.target.bucket is empty")

    flow._store._open_store = open_store
    report = flow.run()
    assert (report.failed[0].name, report.exit_code) == ("write", 1)
    assert len(report.failed) == 1


@pytest.mark.parametrize(
    "error",
    [
        DENIED,
        StorageFullError("create", "no space"),
        StorageError("create", "501 NotImplemented: the store does not support this"),
    ],
)
def test_a_store_that_takes_nothing(error: Exception) -> None:
    """Listing and facts are still tested; lines that need the probe are skipped."""
    site = Checked()
    report = site.report([Fault("create", error)])
    skipped = dict.fromkeys((*PROBE_LINE_NAMES, "delete", "storeClock"), S)
    assert not_passed(report) == {"write": F} | skipped
    assert next(line for line in report.lines if line.name == "versioning").state is P
    assert site.visible() == site.before


@pytest.mark.parametrize(
    ("fault", "name"),
    [
        (Fault("create", DENIED, call=2), "createOnly"),
        (Fault("put", DENIED), "stream"),
        (Fault("head", DENIED), "describe"),
        (Fault("get", DENIED), "read"),
        (Fault("list", DENIED), "list"),
    ],
)
def test_a_right_that_is_missing(fault: Fault, name: str) -> None:
    """It fails its own line, with the remedy; all others are tried, and the probes are removed."""
    site = Checked()
    report = site.report([fault])
    assert not_passed(report) == {name: F}
    assert report.failed[0].remedy == "allow it"
    assert site.visible() == site.before


@pytest.mark.parametrize(
    ("error", "retention", "state"),
    [
        (DENIED, KEEPS_THREE, F),
        (DENIED, RetentionPolicy(), N),
        (DENIED, None, N),
        (ObjectLockedError("delete", "locked"), KEEPS_THREE, N),
        (StorageUnreachableError("delete", "gone"), None, F),
    ],
)
def test_no_deletion(error: Exception, retention: RetentionPolicy | None, state: LineState) -> None:
    """Without retention no deletion is needed, and none is advised; a lock is intended."""
    report = Checked().report([Fault("delete", error, times=9)], retention=retention)
    assert not_passed(report) == {"delete": state}
    (line,) = (line for line in report.lines if line.name == "delete")
    assert bool(line.remedy) == (error is not DENIED or state is F)


class Strange(MemoryStore):
    """A store that promises too much."""

    def __init__(self, what: str, site: Checked) -> None:
        super().__init__(now=site.clock.now)
        self._what = what

    def create(self, key: str, body: bytes) -> Stored:
        return super().create(key, body[:-1] if self._what == "describe" else body)

    def put(self, key: str, chunks: Iterable[bytes]) -> Stored:
        body = b"".join(chunks)
        return super().put(key, iter([body[::-1] if self._what == "read" else body]))

    def list(self, prefix: str, *, after: str = "") -> Iterable[Stored]:  # type: ignore[override]
        return iter([]) if self._what == "list" else super().list(prefix, after=after)

    def delete(self, key: str) -> None:
        if self._what != "delete":
            super().delete(key)


@pytest.mark.parametrize("what", ["describe", "read", "list", "delete"])
def test_a_store_that_only_says_so(what: str) -> None:
    """A feature that the store claims but does not provide fails the line that needs it."""
    site = Checked()
    report = site.report(store=Strange(what, site))
    assert what in not_passed(report)
    assert set(not_passed(report)) <= {what, "read"}
    assert all(line.remedy for line in report.failed)


@pytest.mark.parametrize(
    ("kind", "line", "words"),
    [
        (OverwritingStore, "createOnly", "ignores conditional writes"),
        (UnconditionalStore, "createOnly", "rejects conditional writes"),
        (RenamingStore, "describe", "the ETag changes after an upload"),
    ],
)
def test_a_store_with_limits(kind: type[MemoryStore], line: str, words: str) -> None:
    """A store that is usable with a limit passes, and the line names the limit."""
    report = Checked().report(store=kind())
    (found,) = (each for each in report.lines if each.name == line)
    assert found.state is P
    assert words in found.words
    assert found.remedy


@pytest.mark.parametrize(("minutes", "state"), [(0, P), (0.9, P), (5, F), (-5, F)])
def test_the_stores_clock(minutes: float, state: LineState) -> None:
    """It is read from the probe, in whichever direction it is off."""
    site = Checked()
    store = MemoryStore(now=lambda: site.clock.now() + timedelta(minutes=minutes))
    report = site.report(store=store)
    assert states(report)["storeClock"] is state


def test_a_store_that_does_not_describe_itself() -> None:
    """If the question fails, the first of these lines reports it, and the others are skipped."""
    report = Checked().report([Fault("describe", StorageUnreachableError("look", "gone"))])
    fact_states = {line.name: line.state for line in report.lines if line.name in FACT_LINE_NAMES}
    assert fact_states == {FACT_LINE_NAMES[0]: F} | dict.fromkeys(FACT_LINE_NAMES[1:], S)


# --- what is left ------------------------------------------------------------------------------


def test_probes_of_killed_checks_are_removed() -> None:
    """Only old ones; a running check's probe stays, and so does any other object."""
    site = Checked()
    foreign = f"{PREFIX}/.bao-backup-check-notes"
    for key in (*probe_keys(PREFIX, 1), foreign):
        site.store.create(key, PROBE_CONTENT)
    site.clock.pass_(16 * 60)
    young, _ = probe_keys(PREFIX, 2)
    site.store.create(young, PROBE_CONTENT)
    site.clock.pass_(60)
    report = site.report()
    assert not_passed(report) == {}
    assert "removed 2 test objects left by interrupted checks" in next(
        x.words for x in report.lines if x.name == "list"
    )
    assert set(site.visible()) == {EARLIER, receipt_key(EARLIER), foreign, young}


def test_two_clusters_that_share_the_folder() -> None:
    """Backups work; the line says what to separate."""
    site = Checked()
    site.run(key=BACKUP)
    rewrite(site, BACKUP, cluster=ClusterIdentity(namespace="default", name="prod", id="another"))
    lines = {line.name: line for line in site.check_flow().run().lines}
    assert "1 earlier backup of another cluster (another)" in lines.pop("unmanaged").words
    assert tuple(lines) == ALL
    line = lines["list"]
    assert line.state is P
    assert "another" in line.remedy
    assert "share this folder" in line.remedy


def test_the_safety_backup_of_a_recovery() -> None:
    """It has the id of the empty server that the restore overwrote, and is no cause for a warning."""
    site = Checked()
    site.run(key=BACKUP)
    emptied = ClusterIdentity(namespace="default", name="prod", id="another")
    rewrite(site, BACKUP, cluster=emptied, trigger=Trigger.PRE_RESTORE)
    lines = site.check_flow().run().lines
    assert tuple(line.name for line in lines) == ALL
    assert not any("another" in line.remedy for line in lines)


def test_backups_that_are_gone() -> None:
    """Their receipts still exist, so they were deleted: the line never passes."""
    site = Checked()
    site.store.delete(EARLIER)
    (line,) = (line for line in site.report().lines if line.name == "list")
    assert line.state is F
    assert f"1 backup lost: the receipt exists but the backup does not, for example {EARLIER}" in line.words


@pytest.mark.parametrize(
    "call", [("create", 1), ("create", 2), ("put", 1), ("get", 1), ("list", 1), ("delete", 1)]
)
def test_a_signal_at_any_call(call: tuple[str, int]) -> None:
    """At any time: the probes and the token are removed, and the report ends at that line."""
    site = Checked()
    method, count = call

    class Ended(FaultyStore):
        def _due(self, called: Method, key: str) -> Fault | None:
            fault = super()._due(called, key)
            if sum(each == method for each, _ in self.calls) == count:
                site.stop.cancel("ended by SIGTERM")
            return fault

    flow = site.check_flow()
    ended = Ended(site.store)
    flow._store._open_store = lambda: ended
    with pytest.raises(InterruptedRunError):
        flow.run()
    assert site.visible() == site.before
    assert site.cluster.tokens == {}
    assert not [line for line in flow.report.lines if line.state is F]


@pytest.mark.parametrize("method", ["create", "put"])
def test_a_lost_answer(method: str) -> None:
    """A probe that was written without an answer is removed, too."""
    site = Checked()
    error = StorageUnreachableError(method, "gone")
    report = site.report([Fault(method, error, lost_answer=True)])  # type: ignore[arg-type]
    assert report.exit_code == 5
    assert site.visible() == site.before


def test_a_defect_leaves_nothing() -> None:
    """An unexpected error is raised after the probes are removed."""
    site = Checked()
    with pytest.raises(ZeroDivisionError):
        site.report([Fault("list", ZeroDivisionError())])
    assert site.visible() == site.before
