"""The executor's backup run: success, failure and signals all produce a complete and correct result."""

import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.cli.commands.test_diff import archive
from tests.executor.runs import SECRET, SETTINGS, Run
from tests.executor.signalling import SignallingClock, signal_run
from tests.fakes.server import BaoFault, MemoryBao
from tests.fakes.store import Fault, FaultyStore
from tests.flows.retention.test_inventory_watch import holding
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import EARLIER, KEY, SLOT

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.names import attestation_key, display_id, parse_key, receipt_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.errors.storage import StorageDeniedError, StorageFullError, StorageUnavailableError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import Outcome
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.warnings import warnings_to_notify
from bao_backup.core.storage.objects import Stored


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """A backup run that succeeds unless the test changes it."""
    return Run(tmp_path)


def test_a_successful_backup_returns_and_writes_the_same_result(run: Run) -> None:
    ended = run.end()
    assert (ended.error, ended.result) == (None, run.written)
    result = ended.result
    assert (result.outcome, result.exit_code, result.key) == (Outcome.SUCCEEDED, 0, KEY)
    assert (result.size, result.slot, result.trigger) == (len(run.site.body(KEY)), SLOT, Trigger.MANUAL)
    assert (result.tries, result.raft_index, result.server_version) == (1, 2, "2.4.4")
    assert (result.verification, result.retention, result.warnings) == (VerifyLevel.HEAD, None, ())
    assert result.started <= result.finished


def test_retention_keeps_the_runs_own_backup_when_another_has_the_same_time(run):
    """The other backup was stored in the same second, and its name sorts later, so it looks newer."""
    other = KEY.replace("00000002", "ffffffff")
    run.site.run(key=other)
    run.settings = replace(run.settings, retention=RetentionPolicy(max_count=1))
    assert run.end().result.retention.dropped == (EARLIER,)
    assert run.site.proven() == {KEY, other}


@pytest.mark.parametrize("is_lost", [True, False])
def test_a_target_with_receipts_is_reported_as_empty_only_if_its_snapshots_are_gone(run, is_lost):
    """Only receipts are left after `rm *.snap`, or under a lifecycle rule that spares small objects."""
    if is_lost:
        run.site.store.delete(EARLIER)
    assert run.end().result.holdings.was_empty == is_lost


def test_a_failed_login_returns_and_writes_a_result_with_exit_2(run: Run) -> None:
    """The error itself is returned too, so that the caller can print it."""
    run.bao = MemoryBao(
        run.site.cluster, [BaoFault(method="login", error=LoginError("log in to bao", "403"))]
    )
    ended = run.end()
    assert ended.result == run.written
    assert isinstance(ended.error, LoginError)
    result = ended.result
    assert (result.outcome, result.exit_code, result.reason) == (Outcome.FAILED, 2, "LoginFailed")
    assert (result.key, result.slot, result.trigger, result.tries) == (KEY, SLOT, Trigger.MANUAL, 1)
    assert (result.size, result.sha256) == (0, "")
    assert result.message.startswith("cannot log in to bao: 403; ")


def test_invalid_settings_still_write_a_result_with_exit_1(run: Run) -> None:
    """The run never starts, but the manager still needs the reason."""

    def load() -> RunSettings:
        raise ConfigurationError("read the environment", "BACKUP_BUCKET is not set")

    ended = run.end(load)
    assert (run.written.exit_code, run.written.reason) == (1, "InvalidConfiguration")
    assert "BACKUP_BUCKET is not set" in run.written.message
    assert isinstance(ended.error, ConfigurationError)


def test_max_bytes_per_second_slows_down_the_upload(run: Run) -> None:
    """The limit allows a burst of one second, so only the last third of the snapshot is delayed."""
    size = len(run.site.archive)
    run.settings = replace(SETTINGS, target=Target(max_bytes_per_second=size * 2 // 3))
    before = time.monotonic()
    assert run.end().error is None
    assert time.monotonic() - before > 0.4


class PanicException(BaseException):
    """The exception of a library written in Rust. It is not a subclass of Exception."""


@pytest.mark.parametrize("defect", [ValueError(SECRET), RuntimeError(SECRET), PanicException(SECRET)])
@pytest.mark.parametrize("where", ["load", "list", "put"])
def test_an_unexpected_exception_exits_8_and_reports_its_type_but_not_its_text(
    run: Run, defect: BaseException, where: str
) -> None:
    """The exception is raised while a backup loads its settings, sweeps unfinished uploads, or uploads.

    Its text could contain a secret.
    """

    def load() -> RunSettings:
        if where == "load":
            raise defect
        return run.settings

    run.store = FaultyStore(
        run.site.store, [Fault("put", defect)] if where == "put" else [Fault("sweep", defect)]
    )
    ended = run.end(load)
    assert (run.written.exit_code, run.written.reason) == (8, "InternalError")
    assert type(defect).__name__ in run.written.message
    body = run.file.read_text()
    assert SECRET not in body
    assert "Traceback" not in body
    assert isinstance(ended.error, InternalError)
    assert SECRET not in ended.error.message
    assert KEY not in run.site.visible()


def test_sigterm_while_loading_the_settings_writes_a_result_with_exit_7(run: Run) -> None:
    """By default the signal would kill the process without a result."""

    def load() -> RunSettings:
        signal_run()
        return run.settings

    run.end(load)
    assert (run.written.exit_code, run.written.reason) == (7, "Interrupted")
    assert "SIGTERM" in run.written.message
    assert KEY not in run.site.visible()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_between_loading_the_settings_and_the_backup_exits_7(
    run: Run, number: signal.Signals
) -> None:
    """The signal arrives on the second call of the clock, after loading and before any work."""
    run.clock = SignallingClock(number)
    run.end()
    assert (run.written.exit_code, run.written.reason) == (7, "Interrupted")
    assert number.name in run.written.message
    assert KEY not in run.site.visible()


def test_sigterm_during_the_upload_exits_7_and_leaves_no_snapshot(run: Run) -> None:
    def end() -> None:
        # This runs in the upload thread. Call the handler directly, since the main thread might handle a real
        # signal only after the upload.
        signal.getsignal(signal.SIGTERM)(signal.SIGTERM, None)

    run.site.reporter.at_bytes = (2000, end)
    run.end()
    assert (run.written.exit_code, run.written.reason, run.written.tries) == (7, "Interrupted", 1)
    assert KEY not in run.site.visible()


def test_a_backup_that_exceeds_the_deadline_in_its_settings_exits_7(run: Run) -> None:
    run.settings = replace(SETTINGS, deadline_seconds=1e-9)
    run.end()
    assert (run.written.exit_code, run.written.reason) == (7, "DeadlineExceeded")


def test_a_backup_run_restores_the_previous_signal_handlers(run: Run) -> None:
    """A program that runs a backup must keep its own handlers afterwards."""
    before = [signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)]
    run.end()
    assert [signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)] == before


# --- retention ---------------------------------------------------------------------------------


def test_retention_runs_after_a_backup_and_the_result_lists_the_deleted_keys(run: Run) -> None:
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.end()
    retention = run.written.retention
    assert retention is not None
    assert (retention.kept, retention.dropped, retention.failed) == (1, (EARLIER,), ())
    assert run.site.proven() == {KEY}


def test_retention_does_not_run_after_a_failed_backup(run: Run) -> None:
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.store = FaultyStore(run.site.store, [Fault("put", StorageUnavailableError("upload", "503"))])
    run.end()
    assert run.written.retention is None
    assert run.site.proven() == {EARLIER}


@pytest.mark.parametrize(
    ("fault", "words"),
    [
        (Fault("delete", StorageDeniedError("delete", "403")), f"not dropped: {EARLIER}: 403"),
        (Fault("list", StorageUnavailableError("list", "503"), call=4), f"not dropped: {EARLIER}: 503"),
        (
            Fault("list", ConfigurationError("list", "no such thing"), call=4),
            f"not dropped: {EARLIER}: no such thing",
        ),
        (Fault("list", ValueError(SECRET), call=4), f"not dropped: {EARLIER}: unexpected ValueError"),
    ],
)
def test_a_retention_failure_leaves_the_backup_successful_with_a_warning(
    run: Run, fault: Fault, words: str
) -> None:
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.store = FaultyStore(run.site.store, [fault])
    ended = run.end()
    assert (ended.error, run.written.outcome, run.written.exit_code) == (None, Outcome.SUCCEEDED, 0)
    assert run.written.warnings == (words,)
    assert run.written.retention is not None
    assert run.written.retention.failed
    assert run.site.proven() == {EARLIER, KEY}


@pytest.mark.parametrize(("percent", "marked"), [(50, True), (95, False)])
def test_only_a_backup_that_shrank_beyond_the_limit_is_marked_and_suspends_retention(
    run: Run, percent: int, marked: bool
) -> None:
    """The new backup has lost 37 of 40 entries, and `inventory_drop_percent` is 50 or 95.

    Beyond that limit, the result names the backup as shrunk for the manager, and the earlier backup is kept.
    """
    rewrite(run.site, EARLIER, inventory=holding(40))
    run.site.archive = archive(9, 3)
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1), inventory_drop_percent=percent)
    run.end()
    assert run.written.shrunk == (KEY.rpartition("/")[2] if marked else "")
    assert run.site.proven() == ({EARLIER, KEY} if marked else {KEY})
    assert any("lost 37 of 40 entries" in warning for warning in run.written.warnings) == marked
    assert warnings_to_notify(run.written) == ()


def test_a_run_warns_about_an_existing_shrunk_mark_without_a_notification(run: Run) -> None:
    """The warning names the `accept` command, since under cron it may be all that anybody sees."""
    mark = attestation_key(EARLIER, AttestationKind.SHRUNK, SETTINGS.slot)
    run.site.store.put(mark, [b"{}"])
    run.end()
    (warning,) = run.written.warnings
    assert f"bao-backup accept {display_id(EARLIER)}" in warning
    assert warnings_to_notify(run.written) == ()


def test_after_a_data_loss_the_shrunk_mark_is_written_before_the_receipt(run: Run) -> None:
    """Otherwise a run that is killed between the two would leave a backup that counts but has no mark."""
    rewrite(run.site, EARLIER, inventory=holding(40))
    run.site.archive = archive(9, 3)
    store = FaultyStore(run.site.store)
    run.store = store
    run.end()
    written = [key for method, key in store.calls if method == "create"]
    [mark] = [key for key in written if ".shrunk-" in key]
    assert written.index(mark) < written.index(receipt_key(KEY))


@pytest.mark.parametrize("error", [StorageUnavailableError("list", "503"), ValueError(SECRET)])
@pytest.mark.parametrize(
    ("call", "before", "words"),
    [
        (2, [], "cannot compare with the previous backup"),
        (4, [Fault("list", StorageUnavailableError("list", "503"), call=3)], "cannot list the backups"),
    ],
)
def test_retention_is_skipped_with_a_warning_if_listing_the_backups_fails(
    run: Run, error: Exception, call: int, before: list[Fault], words: str
) -> None:
    """Retention might otherwise delete data that the new backup has lost."""
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.store = FaultyStore(run.site.store, [*before, Fault("list", error, call=call)])
    ended = run.end()
    assert (ended.error, run.written.outcome) == (None, Outcome.SUCCEEDED)
    (warning,) = run.written.warnings
    assert warning.startswith("not dropped: ")
    assert words in warning
    assert SECRET not in warning
    assert run.site.proven() == {EARLIER, KEY}


def test_sigterm_during_retention_stops_deletions_but_the_backup_succeeds(run: Run) -> None:
    """The remaining backups are left for the next run."""

    class Signalled(FaultyStore):
        def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
            if [method for method, _ in self.calls].count("list"):  # the first precedes the backup
                signal_run()
            return super().list(prefix, after=after)

    run.site.run(key=EARLIER.replace("01-00", "01-30"))
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.store = Signalled(run.site.store)
    run.end()
    retention = run.written.retention
    assert run.written.succeeded
    assert retention is not None
    assert (retention.dropped_count, retention.failed) == (0, ("ended by SIGTERM",))


# --- keys --------------------------------------------------------------------------------------


def test_a_backup_without_a_given_key_is_named_after_its_slot_and_class(run: Run) -> None:
    run.settings = replace(SETTINGS, key="", kind="pre-upgrade")
    run.end()
    name = parse_key(run.written.key, "default/prod")
    assert name is not None
    assert (name.taken, name.kind) == (SLOT, "pre-upgrade")
    assert run.written.key in run.site.proven()


@pytest.mark.parametrize("fails", [False, True])
def test_insecure_skip_verify_warns_whether_the_backup_succeeds_or_fails(run: Run, fails: bool) -> None:
    target = Target(insecure_skip_verify=True)
    run.settings = replace(SETTINGS, target=target)
    if fails:
        run.store = FaultyStore(run.site.store, [Fault("put", StorageFullError("put", "it is full"))])
    run.end()
    assert run.written.succeeded is not fails
    (warning,) = run.written.warnings
    assert "insecureSkipVerify" in warning
