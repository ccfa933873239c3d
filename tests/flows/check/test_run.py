"""A check tests each part of a configuration, suggests remedies, and leaves nothing behind.

Its report has one line for each part. A probe is a test object that the check writes and then deletes.
"""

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
    """A site with helpers that run a check against it."""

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
        copies_locked_by_default: bool = False,
    ) -> CheckFlow:
        """Return a check flow with the given faults, ready to start."""
        self.faulty = FaultyStore(store or self.store, store_faults)
        bao = MemoryBao(self.cluster, bao_faults)
        order = CheckRequest(
            namespace="default",
            name="prod",
            expected=StoreExpectations(prefix=PREFIX, retention=retention),
            probe_id=NUMBER,
            method=method,
            schedule=Schedule.parse("0 3 * * *"),
            copies_locked_by_default=copies_locked_by_default,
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
        """Run a check and return its report. Assert that it has all lines in order, and leaves no token."""
        report = self.check_flow(store_faults, bao_faults, **more).run()  # type: ignore[arg-type]
        assert tuple(line.name for line in report.lines) == ALL
        assert self.cluster.tokens == {}
        return report


def states(report: CheckReport) -> dict[str, LineState]:
    """Return the state of each line, except for the facts that an in-memory store does not report."""
    return {line.name: line.state for line in report.lines if line.name not in FACT_LINE_NAMES}


def not_passed(report: CheckReport) -> dict[str, LineState]:
    """Return the states of the lines that did not pass."""
    return {name: state for name, state in states(report).items() if state is not P}


def test_a_check_of_a_healthy_setup_passes_and_leaves_no_probe_or_token() -> None:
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
def test_a_secondary_target_gets_its_own_line_and_a_denied_write_there_fails_the_check(
    error: StorageDeniedError | None,
) -> None:
    site = Checked()
    second = MemoryStore(now=site.clock.now)
    copies = second if error is None else FaultyStore(second, [Fault("create", error)])
    report = site.check_flow(copies=copies).run()
    assert [line.name for line in report.lines][-2:] == ["copies", "nextSlot"]
    assert not_passed(report) == ({} if error is None else {"copies": F})
    assert report.exit_code == (0 if error is None else error.exit_code)
    assert list(second.list("")) == []


def test_a_secondary_target_without_its_declared_default_lock_fails_the_check() -> None:
    site = Checked()
    report = site.check_flow(copies=MemoryStore(now=site.clock.now), copies_locked_by_default=True).run()
    assert not_passed(report) == {"copies": F}


# --- the server --------------------------------------------------------------------------------


def test_without_a_leader_the_check_exits_3_skips_server_lines_and_tests_the_store() -> None:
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
def test_a_server_error_fails_its_line_with_a_remedy_and_skips_dependent_lines(
    fault: BaoFault, expected: dict[str, LineState], exit_code: int
) -> None:
    """The report of `check` has one line for each step, such as finding the leader or logging in.

    The check exits with the error's exit code, and still runs all independent steps.
    """
    report = Checked().report(bao_faults=[fault])
    assert not_passed(report) == expected
    assert report.exit_code == exit_code
    assert all(line.remedy for line in report.failed)


@pytest.mark.parametrize(("method", "mentions_use"), [(AuthMethod.APPROLE, True), (AuthMethod.JWT, False)])
def test_the_login_line_mentions_a_consumed_secret_id_use_for_approle_but_not_for_jwt(
    method: AuthMethod, mentions_use: bool
) -> None:
    """A secret ID may allow only a few uses, and the login of `check` consumes one."""
    report = Checked().report(method=method)
    [line] = [line for line in report.lines if line.name == "login"]
    assert ("this check consumed one" in line.words) == mentions_use


def test_a_denied_token_revocation_shows_as_not_permitted_and_the_check_exits_0() -> None:
    """The denial is harmless, since the token expires by itself."""
    site = Checked()
    fault = BaoFault(method="revoke", error=LoginError("revoke", "403"))
    report = site.check_flow(bao_faults=[fault]).run()
    assert not_passed(report) == {"revoke": N}
    assert report.exit_code == 0


@pytest.mark.parametrize("rights", [None, {}, {"sys/storage/raft/snapshot": frozenset({"root"})}])
def test_the_check_passes_if_a_snapshot_starts_although_capabilities_do_not_list_read(
    rights: dict[str, frozenset[str]] | None,
) -> None:
    """The token may not query its capabilities, has none on the snapshot path, or has `root`.

    A snapshot that starts proves the permission.
    """
    site = Checked()
    site.cluster.capabilities = rights
    assert not_passed(site.report()) == {}


def test_check_exits_4_with_the_policy_path_as_remedy_if_snapshots_are_not_permitted() -> None:
    site = Checked()
    site.cluster.allows_snapshot = False
    report = site.report()
    assert not_passed(report) == {"snapshot": F, "seal": S}
    assert (report.failed[0].reason, report.exit_code) == ("SnapshotDenied", 4)
    assert 'path "sys/storage/raft/snapshot"' in report.failed[0].remedy


@pytest.mark.parametrize(
    ("method", "remedy"), [(AuthMethod.TOKEN, "mistyped"), (AuthMethod.JWT, "token_bound_cidrs")]
)
def test_check_exits_2_on_an_unknown_token_with_a_remedy_that_depends_on_the_auth_method(
    method: AuthMethod, remedy: str
) -> None:
    """A configured token is probably mistyped. A newly issued one is bound to other addresses."""
    site = Checked()
    fault = BaoFault(method="snapshot", error=UnknownTokenError("read", "403"))
    report = site.check_flow(bao_faults=[fault], method=method).run()
    assert not_passed(report) == {"snapshot": F, "seal": S}
    assert (report.failed[0].reason, report.exit_code) == ("TokenUnknown", 2)
    assert remedy in report.failed[0].remedy


def test_check_blames_a_truncated_snapshot_on_a_transit_seal_but_not_on_a_shamir_seal() -> None:
    """A server whose key service is down ends its snapshots early, without an error."""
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


def test_check_fails_a_skewed_server_clock_and_skips_that_step_without_a_server_time() -> None:
    site = Checked()
    site.cluster.now = lambda: site.clock.now() + timedelta(minutes=5)
    report = site.report()
    assert not_passed(report) == {"serverClock": F}
    assert report.failed[0].words.endswith("the server's clock is 5m ahead of this machine's")
    site.cluster.tells_time = False
    assert not_passed(site.report()) == {"serverClock": S}


def test_an_invalid_ca_file_fails_the_leader_line_and_the_check_exits_1() -> None:
    site = Checked()
    flow = site.check_flow()

    def connect() -> MemoryBao:
        raise ConfigurationError("read the CA file", "it holds no certificate")

    flow._server._connect = connect
    report = flow.run()
    assert not_passed(report) == {"leader": F} | dict.fromkeys(OF_SERVER[1:], S)
    assert report.exit_code == 1


def test_a_check_without_a_configured_server_skips_the_server_lines_and_exits_0() -> None:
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
def test_an_unusable_store_fails_the_write_line_and_skips_the_other_store_lines(error: Exception) -> None:
    """The other lines in the report of `check` would only repeat the same error."""
    site = Checked()
    report = site.report([Fault("create", error)])
    assert states(report)["write"] is F
    assert {line.name for line in report.lines if line.state is S} >= set(OF_STORE[1:])
    assert report.exit_code == 5
    assert site.faulty.calls == [("create", KEY), ("delete", KEY)]


def test_invalid_store_settings_fail_only_the_write_line_and_the_check_exits_1() -> None:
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
def test_a_rejected_write_skips_the_probe_lines_but_checks_listing_and_bucket_settings(
    error: Exception,
) -> None:
    """If `check` cannot write its test object, the probe, it skips the steps that need that object."""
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
def test_a_missing_store_permission_fails_only_its_own_line_and_leaves_no_probe(
    fault: Fault, name: str
) -> None:
    """The report of `check` has one line for each store operation, and a probe is its test object.

    The denied operation is the second create, the streamed upload, the metadata lookup, the read or the
    listing.
    """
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
def test_a_denied_delete_fails_the_check_only_if_retention_needs_to_delete(
    error: Exception, retention: RetentionPolicy | None, state: LineState
) -> None:
    """Without retention, the line shows "not permitted" and gives no remedy.

    An object lock is intentional, and does not fail the line either. An unreachable store does.
    """
    report = Checked().report([Fault("delete", error, times=9)], retention=retention)
    assert not_passed(report) == {"delete": state}
    (line,) = (line for line in report.lines if line.name == "delete")
    assert bool(line.remedy) == (error is not DENIED or state is F)


class Strange(MemoryStore):
    """A store in which the named operation reports success, but gives a wrong result."""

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
def test_a_store_operation_that_silently_misbehaves_fails_its_line_with_a_remedy(what: str) -> None:
    """`check` finds a wrong size, wrong contents, an empty listing, or a deletion that had no effect."""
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
def test_a_limitation_of_the_store_is_named_in_a_passing_line_with_a_remedy(
    kind: type[MemoryStore], line: str, words: str
) -> None:
    """`check` meets a store that ignores or rejects conditional writes, or changes an upload's ETag."""
    report = Checked().report(store=kind())
    (found,) = (each for each in report.lines if each.name == line)
    assert found.state is P
    assert words in found.words
    assert found.remedy


@pytest.mark.parametrize(("minutes", "state"), [(0, P), (0.9, P), (5, F), (-5, F)])
def test_check_fails_a_store_clock_five_minutes_off_but_not_one_under_a_minute_off(
    minutes: float, state: LineState
) -> None:
    """The store's time is read from the probe object."""
    site = Checked()
    store = MemoryStore(now=lambda: site.clock.now() + timedelta(minutes=minutes))
    report = site.report(store=store)
    assert states(report)["storeClock"] is state


def test_unreadable_bucket_settings_fail_the_versioning_line_and_skip_the_other_settings() -> None:
    """`check` reports one line for each bucket setting, and versioning comes first."""
    report = Checked().report([Fault("describe", StorageUnreachableError("look", "gone"))])
    fact_states = {line.name: line.state for line in report.lines if line.name in FACT_LINE_NAMES}
    assert fact_states == {FACT_LINE_NAMES[0]: F} | dict.fromkeys(FACT_LINE_NAMES[1:], S)


# --- leftovers ---------------------------------------------------------------------------------


def test_a_check_deletes_old_leftover_probes_but_keeps_recent_ones_and_other_objects() -> None:
    """A killed check leaves its probes behind. A recent probe may belong to a check that is still running."""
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


def test_the_list_line_passes_with_a_remedy_if_another_cluster_shares_the_folder() -> None:
    """`check` passes the listing, since backups still work in a shared folder.

    The remedy names the other cluster, so that the two can be separated.
    """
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


def test_check_does_not_report_a_safety_backup_with_another_cluster_id_as_foreign() -> None:
    """After a recovery, the safety backup has the ID of the empty server that the restore overwrote."""
    site = Checked()
    site.run(key=BACKUP)
    emptied = ClusterIdentity(namespace="default", name="prod", id="another")
    rewrite(site, BACKUP, cluster=emptied, trigger=Trigger.PRE_RESTORE)
    lines = site.check_flow().run().lines
    assert tuple(line.name for line in lines) == ALL
    assert not any("another" in line.remedy for line in lines)


def test_check_fails_its_list_line_and_reports_a_lost_backup_if_only_the_receipt_exists() -> None:
    site = Checked()
    site.store.delete(EARLIER)
    (line,) = (line for line in site.report().lines if line.name == "list")
    assert line.state is F
    assert f"1 backup lost: the receipt exists but the backup does not, for example {EARLIER}" in line.words


@pytest.mark.parametrize(
    "call", [("create", 1), ("create", 2), ("put", 1), ("get", 1), ("list", 1), ("delete", 1)]
)
def test_a_signal_at_a_store_call_interrupts_the_check_and_leaves_no_probe_or_token(
    call: tuple[str, int],
) -> None:
    """The interruption is not reported as a failed line."""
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
def test_check_deletes_its_test_object_even_if_the_response_to_the_write_was_lost(method: str) -> None:
    site = Checked()
    error = StorageUnreachableError(method, "gone")
    report = site.report([Fault(method, error, lost_answer=True)])  # type: ignore[arg-type]
    assert report.exit_code == 5
    assert site.visible() == site.before


def test_a_check_deletes_its_probes_before_it_raises_an_unexpected_exception() -> None:
    site = Checked()
    with pytest.raises(ZeroDivisionError):
        site.report([Fault("list", ZeroDivisionError())])
    assert site.visible() == site.before
