"""A run from its settings to its result: there always is one, complete and correct."""

from __future__ import annotations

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
    """A run that would go well."""
    return Run(tmp_path)


def test_a_success_is_written_and_answered(run: Run) -> None:
    """The same in both places, and true."""
    ended = run.end()
    assert (ended.error, ended.result) == (None, run.written)
    result = ended.result
    assert (result.outcome, result.exit_code, result.key) == (Outcome.SUCCEEDED, 0, KEY)
    assert (result.size, result.slot, result.trigger) == (len(run.site.body(KEY)), SLOT, Trigger.MANUAL)
    assert (result.tries, result.raft_index, result.server_version) == (1, 2, "2.4.4")
    assert (result.verification, result.retention, result.warnings) == (VerifyLevel.HEAD, None, ())
    assert result.started <= result.finished


def test_a_run_never_deletes_its_own_backup(run):
    """Another one of the same second has the same time in the store, and a name that sorts after it."""
    other = KEY.replace("00000002", "ffffffff")
    run.site.run(key=other)
    run.settings = replace(run.settings, retention=RetentionPolicy(max_count=1))
    assert run.end().result.retention.dropped == (EARLIER,)
    assert run.site.proven() == {KEY, other}


@pytest.mark.parametrize("is_lost", [True, False])
def test_a_target_with_only_receipts_was_empty(run, is_lost):
    """As after `rm *.snap`, or a lifecycle rule that spares small objects."""
    if is_lost:
        run.site.store.delete(EARLIER)
    assert run.end().result.holdings.was_empty == is_lost


def test_a_failure_is_written_and_answered(run: Run) -> None:
    """With reason, exit code, key, slot and attempts; and the error itself for output."""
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


def test_a_configuration_that_cannot_be_read_has_a_result(run: Run) -> None:
    """Nothing was started, but the manager still gets the reason."""

    def load() -> RunSettings:
        raise ConfigurationError("read the environment", "BACKUP_BUCKET is not set")

    ended = run.end(load)
    assert (run.written.exit_code, run.written.reason) == (1, "InvalidConfiguration")
    assert "BACKUP_BUCKET is not set" in run.written.message
    assert isinstance(ended.error, ConfigurationError)


def test_the_documents_limit_holds_the_upload(run: Run) -> None:
    """After a burst of one second, the rest is no faster than `maxBytesPerSecond`."""
    size = len(run.site.archive)
    run.settings = replace(SETTINGS, target=Target(max_bytes_per_second=size * 2 // 3))
    before = time.monotonic()
    assert run.end().error is None
    assert time.monotonic() - before > 0.4


class PanicException(BaseException):
    """The exception of a library written in Rust, which is not a subclass of Exception."""


@pytest.mark.parametrize("defect", [ValueError(SECRET), RuntimeError(SECRET), PanicException(SECRET)])
@pytest.mark.parametrize("where", ["load", "list", "put"])
def test_a_defect_has_a_result_that_tells_no_secret(run: Run, defect: BaseException, where: str) -> None:
    """The result names the type but not the text, which may contain anything; the upload is aborted."""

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


def test_a_signal_while_the_settings_are_read_has_a_result(run: Run) -> None:
    """Not the sudden death that a signal is by default."""

    def load() -> RunSettings:
        signal_run()
        return run.settings

    run.end(load)
    assert (run.written.exit_code, run.written.reason) == (7, "Interrupted")
    assert "SIGTERM" in run.written.message
    assert KEY not in run.site.visible()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_between_the_settings_and_the_run_is_not_lost(run: Run, number: signal.Signals) -> None:
    """It arrives at the second question to the clock: the settings are read, and nothing has begun."""
    run.clock = SignallingClock(number)
    run.end()
    assert (run.written.exit_code, run.written.reason) == (7, "Interrupted")
    assert number.name in run.written.message
    assert KEY not in run.site.visible()


def test_a_signal_in_mid_stream_has_a_result(run: Run) -> None:
    """And no object is visible."""

    def end() -> None:
        # This is the upload's thread. The main one might hear a real signal only after the upload.
        signal.getsignal(signal.SIGTERM)(signal.SIGTERM, None)

    run.site.reporter.at_bytes = (2000, end)
    run.end()
    assert (run.written.exit_code, run.written.reason, run.written.tries) == (7, "Interrupted", 1)
    assert KEY not in run.site.visible()


def test_the_deadline_is_that_of_the_settings(run: Run) -> None:
    """A run with a deadline of zero reports that."""
    run.settings = replace(SETTINGS, deadline_seconds=1e-9)
    run.end()
    assert (run.written.exit_code, run.written.reason) == (7, "DeadlineExceeded")


def test_handlers_of_signals_are_given_back(run: Run) -> None:
    """A program that runs a backup in between is as it was."""
    before = [signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)]
    run.end()
    assert [signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)] == before


# --- retention ---------------------------------------------------------------------------------


def test_retention_follows_the_backup(run: Run) -> None:
    """The result shows what it did."""
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.end()
    retention = run.written.retention
    assert retention is not None
    assert (retention.kept, retention.dropped, retention.failed) == (1, (EARLIER,), ())
    assert run.site.proven() == {KEY}


def test_no_retention_follows_a_failure(run: Run) -> None:
    """A run without a backup drops none."""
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
def test_retention_that_fails_leaves_a_success_with_a_warning(run: Run, fault: Fault, words: str) -> None:
    """The backup exists, whatever happens after it."""
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.store = FaultyStore(run.site.store, [fault])
    ended = run.end()
    assert (ended.error, run.written.outcome, run.written.exit_code) == (None, Outcome.SUCCEEDED, 0)
    assert run.written.warnings == (words,)
    assert run.written.retention is not None
    assert run.written.retention.failed
    assert run.site.proven() == {EARLIER, KEY}


@pytest.mark.parametrize(("percent", "marked"), [(50, True), (95, False)])
def test_a_backup_that_holds_far_less_drops_none(run: Run, percent: int, marked: bool) -> None:
    """The run marks it and names it to the manager, by the share that the document allows to be lost."""
    rewrite(run.site, EARLIER, inventory=holding(40))
    run.site.archive = archive(9, 3)
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1), inventory_drop_percent=percent)
    run.end()
    assert run.written.shrunk == (KEY.rpartition("/")[2] if marked else "")
    assert run.site.proven() == ({EARLIER, KEY} if marked else {KEY})
    assert any("lost 37 of 40 entries" in warning for warning in run.written.warnings) == marked


def test_each_run_mentions_a_hold_while_it_lasts(run: Run) -> None:
    """From cron, the warning may be all that anybody sees. Receivers get the finding instead."""
    mark = attestation_key(EARLIER, AttestationKind.SHRUNK, SETTINGS.slot)
    run.site.store.put(mark, [b"{}"])
    run.end()
    (warning,) = run.written.warnings
    assert f"bao-backup accept {display_id(EARLIER)}" in warning
    assert warnings_to_notify(run.written) == ()


def test_the_mark_is_written_before_the_receipt(run: Run) -> None:
    """A run that is killed between the two leaves no backup that counts and has no mark."""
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
def test_retention_waits_where_backups_cannot_be_listed(
    run: Run, error: Exception, call: int, before: list[Fault], words: str
) -> None:
    """It might drop data that the new backup has lost."""
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.store = FaultyStore(run.site.store, [*before, Fault("list", error, call=call)])
    ended = run.end()
    assert (ended.error, run.written.outcome) == (None, Outcome.SUCCEEDED)
    (warning,) = run.written.warnings
    assert warning.startswith("not dropped: ")
    assert words in warning
    assert SECRET not in warning
    assert run.site.proven() == {EARLIER, KEY}


def test_a_signal_during_retention_leaves_a_success(run: Run) -> None:
    """The remaining backups are left for the next run."""

    class Signalled(FaultyStore):
        def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
            if [method for method, _ in self.calls].count("list"):  # the first one looks for other backups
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


def test_a_key_that_nobody_chose_is_made_from_the_time(run: Run) -> None:
    """From the slot if there is one; the class comes before it; two runs have two keys."""
    run.settings = replace(SETTINGS, key="", kind="pre-upgrade")
    run.end()
    name = parse_key(run.written.key, "default/prod")
    assert name is not None
    assert (name.taken, name.kind) == (SLOT, "pre-upgrade")
    assert run.written.key in run.site.proven()


@pytest.mark.parametrize("fails", [False, True])
def test_a_store_that_is_not_verified_is_a_warning(run: Run, fails: bool) -> None:
    """Of each run, however it ends."""
    target = Target(insecure_skip_verify=True)
    run.settings = replace(SETTINGS, target=target)
    if fails:
        run.store = FaultyStore(run.site.store, [Fault("put", StorageFullError("put", "it is full"))])
    run.end()
    assert run.written.succeeded is not fails
    (warning,) = run.written.warnings
    assert "insecureSkipVerify" in warning
