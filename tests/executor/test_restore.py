"""The executor's restore: every outcome produces a result, which names the safety backup if one exists."""

import signal
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.executor.restores import SECRET, RestoreRun
from tests.executor.signalling import SignallingClock, signal_run
from tests.fakes.server import BaoFault
from tests.fakes.store import Fault, FaultyStore
from tests.flows.restore.site import FOREIGN, PLACE, sha256
from tests.flows.site import EARLIER

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.errors.server import LeaderError, LoginError
from bao_backup.core.errors.storage import StorageUnavailableError
from bao_backup.core.restore.settings import BackupChoice, RestoreSettings
from bao_backup.core.run.outcome import Outcome


@pytest.fixture
def run(tmp_path: Path) -> RestoreRun:
    """A restore that succeeds unless the test changes it."""
    return RestoreRun(tmp_path)


def test_a_successful_restore_returns_and_writes_a_result_with_the_safety_key(run: RestoreRun) -> None:
    """The operation lock is taken once, and released."""
    ended = run.end()
    assert (ended.error, ended.result) == (None, run.written)
    result = ended.result
    assert (result.outcome, result.reason, result.exit_code) == (Outcome.SUCCEEDED, "RestoreSucceeded", 0)
    assert (result.key, result.size, result.sha256) == (EARLIER, len(run.site.old), sha256(run.site.old))
    assert (result.trigger, result.tries, result.raft_index) == (Trigger.MANUAL, 1, 1)
    assert [result.safety_key] == run.site.way_back()
    assert run.site.data() == "old"
    assert ended.may_be_applied
    assert run.held == ["taken", "given back"]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_between_loading_the_settings_and_the_restore_exits_7(
    run: RestoreRun, number: signal.Signals
) -> None:
    """The signal arrives on the second call of the clock, after loading and before any work."""
    run.clock = SignallingClock(number)
    run.end()
    assert (run.written.exit_code, run.written.reason) == (7, "Interrupted")
    assert number.name in run.written.message
    assert (run.site.data(), run.site.cluster.submissions, run.site.way_back()) == ("new", 0, [])


def test_a_store_used_for_both_source_and_safety_backup_is_opened_once(run: RestoreRun) -> None:
    run.end()
    assert run.opened == [PLACE]


def test_a_local_file_is_restored_with_a_safety_backup_in_the_store(run: RestoreRun, tmp_path: Path) -> None:
    file = tmp_path / "vault.snap"
    file.write_bytes(run.site.old)
    ended = run.end(choice=BackupChoice(file=str(file)), source=None)
    assert ended.error is None
    assert (ended.result.key, run.site.data()) == (str(file), "old")
    assert [ended.result.safety_key] == run.site.way_back()


@pytest.mark.parametrize(
    ("fault", "code", "reason", "submitted"),
    [
        (BaoFault(method="login", error=LoginError("log in", "403")), 2, "LoginFailed", 0),
        (BaoFault(method="find_leader", times=999, error=LeaderError("find", "sealed")), 3, "NoLeader", 0),
        (BaoFault(method="restore", after=700), 4, "RestoreCutOff", 1),
        (BaoFault(method="restore", after=100_000), 9, "RestoreUnknown", 1),
    ],
)
def test_a_server_fault_in_a_restore_gives_its_exit_code_and_reason_in_the_result(
    run: RestoreRun, fault: BaoFault, code: int, reason: str, submitted: int
) -> None:
    """The faults are a refused login, no leader, a cut-off upload, and an upload without a response.

    In each case the server's data is unchanged, and the snapshot is sent at most once.
    """
    run.inject_faults(fault)
    if code == 9:
        run.retry = replace(run.retry, settle_wait=0.3)
    ended = run.end()
    assert ended.result == run.written
    assert (ended.result.exit_code, ended.result.reason) == (code, reason)
    assert (ended.result.trigger, ended.result.tries) == (Trigger.MANUAL, submitted)
    assert run.site.cluster.submissions == submitted
    assert run.site.data() == "new"
    assert [ended.result.safety_key] == (run.site.way_back() or [""])
    assert bool(ended.result.safety_key) == bool(submitted)
    assert ended.may_be_applied == (code == 9)


def test_a_server_sealed_by_the_restore_exits_4_and_names_the_safety_backup(run: RestoreRun) -> None:
    """The server seals itself because it applied a snapshot whose keys it does not have."""
    run.site.of_other_keys()
    ended = run.end(force=True, accept_other_keys=True)
    assert (ended.result.exit_code, ended.result.reason) == (4, "RestoreSealed")
    assert [ended.result.safety_key] == run.site.way_back()
    assert ended.may_be_applied


def test_a_truncated_backup_exits_6_before_confirmation_lock_or_submission(run: RestoreRun) -> None:
    run.site.store.put(EARLIER, iter([run.site.old[:-20]]))
    proposals: list[object] = []
    run.on_proposal = proposals.append
    ended = run.end()
    assert ended.result.exit_code == 6
    assert (proposals, run.held, run.site.cluster.submissions) == ([], [], 0)


def test_a_declined_restore_exits_1_without_safety_backup_or_submission(run: RestoreRun) -> None:
    def refuse(_proposal: object) -> None:
        raise ConfigurationError("restore default/prod", "it was not confirmed")

    run.on_proposal = refuse
    ended = run.end()
    assert (ended.result.exit_code, ended.result.key, ended.result.safety_key) == (1, EARLIER, "")
    assert (run.site.cluster.submissions, run.site.way_back(), run.held) == (0, [], [])


def test_a_signal_at_the_confirmation_prompt_exits_7_without_sending_the_backup(run: RestoreRun) -> None:
    run.on_proposal = lambda _proposal: signal_run()
    ended = run.end()
    assert (ended.result.exit_code, ended.result.reason) == (7, "Interrupted")
    assert (run.site.cluster.submissions, run.held) == (0, [])
    assert "the backup was not sent" in ended.result.message


@pytest.mark.parametrize("words", ["backing up the old data", "sending"])
def test_a_signal_before_the_server_has_the_snapshot_exits_7_and_frees_the_lock(
    run: RestoreRun, words: str
) -> None:
    run.site.reporter.at_words = (words, signal_run)
    ended = run.end()
    assert (ended.result.exit_code, ended.result.reason) == (7, "Interrupted")
    assert (run.site.data(), run.site.cluster.applied) == ("new", [])
    assert run.held == ["taken", "given back"]


def test_a_signal_after_the_submission_exits_9_with_an_unknown_outcome(run: RestoreRun) -> None:
    """The run stops watching the server, so it cannot know whether the snapshot was applied."""
    run.site.cluster.looks_until_applied = 50
    run.site.reporter.at_words = ("waiting for the server", signal_run)
    ended = run.end()
    assert (ended.result.exit_code, ended.result.reason) == (9, "RestoreUnknown")
    assert "ended by SIGTERM" in ended.result.message
    assert [ended.result.safety_key] == run.site.way_back()


class PanicException(BaseException):
    """The exception of a library written in Rust. It is not a subclass of Exception."""


@pytest.mark.parametrize("defect", [ValueError(SECRET), PanicException(SECRET)])
@pytest.mark.parametrize("where", ["load", "head", "proposal"])
def test_an_unexpected_exception_before_submission_exits_8_and_hides_its_text(
    run: RestoreRun, defect: BaseException, where: str
) -> None:
    """The restore's result names only the exception's type, since its text could contain a secret."""

    def fail(*_: object) -> RestoreSettings:
        raise defect

    if where == "head":
        run.store = FaultyStore(run.site.store, [Fault("head", defect)])
    if where == "proposal":
        run.on_proposal = fail
    ended = run.end(fail if where == "load" else None)
    assert isinstance(ended.error, InternalError)
    assert (run.written.exit_code, run.site.cluster.submissions) == (8, 0)
    assert type(defect).__name__ in run.written.message
    assert SECRET not in run.file.read_text()


@pytest.mark.parametrize("defect", [ValueError(SECRET), PanicException(SECRET)])
def test_an_unexpected_exception_after_submission_exits_9_and_hides_its_text(
    run: RestoreRun, defect: BaseException
) -> None:
    """The restore's outcome is unknown, since the server may have applied the snapshot."""

    def fail() -> None:
        raise defect

    run.site.reporter.at_words = ("the server accepted the snapshot", fail)
    ended = run.end()
    assert isinstance(ended.error, RestoreUnknownError)
    assert (run.written.exit_code, run.written.reason) == (9, "RestoreUnknown")
    assert SECRET not in run.file.read_text()
    assert [run.written.safety_key] == run.site.way_back()


def test_a_restore_from_an_unavailable_store_exits_5(run: RestoreRun) -> None:
    run.store = FaultyStore(run.site.store, [Fault("head", StorageUnavailableError("head", "503"))])
    assert run.end().result.exit_code == 5


def test_another_clusters_backup_is_restored_by_its_full_key_with_a_warning(run: RestoreRun) -> None:
    ended = run.end(choice=BackupChoice(key=FOREIGN))
    assert ended.error is None
    assert any("another cluster's folder" in warning for warning in ended.result.warnings)


def test_a_restore_without_a_folder_for_its_result_file_fails_before_opening_the_store(
    run: RestoreRun, tmp_path: Path
) -> None:
    run.file = tmp_path / "nowhere" / "result.json"
    with pytest.raises(ConfigurationError, match="the folder does not exist"):
        run.end()
    assert run.opened == []
