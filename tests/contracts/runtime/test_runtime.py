"""The contract of the `Runtime` port, tested on every implementation."""

from datetime import UTC, datetime

import pytest
from tests.contracts.runtime.kubernetes_runtime import node_of_runs
from tests.contracts.runtime.runtimes import Stage, a_run, stage

from bao_backup.core.documents.status import BackupStatus, OperationLock
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.observed import (
    ClearTrigger,
    DeleteRun,
    Observed,
    RecordEvent,
    Run,
    RunState,
    StartTask,
)

__all__ = ["node_of_runs", "stage"]
NOW = datetime(2026, 11, 22, 2, 0, 5, tzinfo=UTC)
STATUS = BackupStatus(last_attempt_time=NOW, consecutive_failures=3)
LOCK = OperationLock(operation="Backup", holder="openbaocluster/backup", message="a-run", acquired_at=NOW)


def see(stage: Stage) -> Observed:
    """Return the observed state of the cluster."""
    return stage.do(stage.runtime.observe(stage.uid))[0]


def the_run(stage: Stage) -> Run:
    """Return the cluster's only backup run."""
    (run,) = see(stage).runs
    return run


# --- observe and save --------------------------------------------------------------------------


def test_a_new_cluster_is_observed_with_its_document_but_no_status_lock_or_runs(stage: Stage) -> None:
    observed = see(stage)
    assert (observed.namespace, observed.name, observed.uid) == (stage.namespace, "bao", stage.uid)
    assert observed.document is not None
    assert (observed.problems, observed.runs, observed.trigger) == ((), (), "")
    assert (observed.status, observed.lock) == (BackupStatus(), None)
    assert observed.has_capacity


def test_a_saved_status_and_lock_are_observed_and_the_lock_can_be_cleared(stage: Stage) -> None:
    _, version = stage.do(stage.runtime.observe(stage.uid))
    assert stage.do(stage.runtime.save(stage.uid, version, STATUS, LOCK))
    observed, newer = stage.do(stage.runtime.observe(stage.uid))
    assert (observed.status, observed.lock) == (STATUS, LOCK)
    assert stage.do(stage.runtime.save(stage.uid, newer, STATUS, None))
    assert see(stage).lock is None


def test_saving_status_and_lock_with_a_stale_version_is_refused(stage: Stage) -> None:
    _, version = stage.do(stage.runtime.observe(stage.uid))
    assert stage.do(stage.runtime.save(stage.uid, version, STATUS, LOCK))
    assert not stage.do(stage.runtime.save(stage.uid, version, BackupStatus(), None))
    observed = see(stage)
    assert (observed.status, observed.lock) == (STATUS, LOCK)


def test_editing_the_document_raises_its_generation_and_keeps_the_status(stage: Stage) -> None:
    before, version = stage.do(stage.runtime.observe(stage.uid))
    assert stage.do(stage.runtime.save(stage.uid, version, STATUS, None))
    stage.change_document()
    after = see(stage)
    assert after.generation > before.generation
    assert after.document != before.document
    assert after.status == STATUS


def test_observing_an_unknown_cluster_raises_internal_error(stage: Stage) -> None:
    with pytest.raises(InternalError):
        stage.do(stage.runtime.observe("default/other"))


def test_probe_health_reports_ready_or_raises_internal_error_if_it_is_unsupported(stage: Stage) -> None:
    """Each runtime declares in `can_probe_health` whether the manager can reach the server itself."""
    assert see(stage).health is None
    assert see(stage).can_probe_health is stage.probes_health
    if stage.probes_health:
        assert stage.do(stage.runtime.probe_health(stage.uid)).ready
    else:
        with pytest.raises(InternalError):
            stage.do(stage.runtime.probe_health(stage.uid))


# --- runs --------------------------------------------------------------------------------------


def test_starting_a_backup_run_again_creates_no_second_run_even_after_a_restart(stage: Stage) -> None:
    stage.do(stage.runtime.start(stage.uid, a_run()))
    stage.do(stage.runtime.start(stage.uid, a_run()))
    assert stage.begun() == 1
    stage.again()
    stage.do(stage.runtime.start(stage.uid, a_run()))
    assert stage.begun() == 1
    run = the_run(stage)
    assert (run.name, run.state, run.is_managed) == (a_run().name, RunState.UNFINISHED, True)


def test_a_successful_backup_run_reports_its_result_and_is_not_started_again(stage: Stage) -> None:
    stage.do(stage.runtime.start(stage.uid, a_run()))
    stage.end(a_run(), well=True)
    run = the_run(stage)
    assert run.state is RunState.FINISHED
    assert run.result is not None
    assert run.result.succeeded
    assert run.result.key == a_run().key
    stage.do(stage.runtime.start(stage.uid, a_run()))
    assert stage.begun() == 1
    stage.again()
    assert the_run(stage) == run


def test_a_backup_run_that_dies_without_a_result_fails_as_no_result_with_exit_code_8(stage: Stage) -> None:
    stage.do(stage.runtime.start(stage.uid, a_run()))
    stage.end(a_run(), well=False)
    run = the_run(stage)
    assert run.state is RunState.FINISHED
    assert run.result is not None
    assert not run.result.succeeded
    assert run.result.reason == "NoResult"
    assert run.result.exit_code == 8


def test_delete_run_hides_a_finished_run_and_its_name_cannot_be_reused(stage: Stage) -> None:
    """Repeating the call is not an error, even after a restart of the manager."""
    stage.do(stage.runtime.start(stage.uid, a_run()))
    stage.end(a_run(), well=True)
    for _ in range(2):
        stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=a_run().name)))
        assert see(stage).runs == ()
    stage.do(stage.runtime.start(stage.uid, a_run()))
    assert see(stage).runs == ()
    assert stage.begun() == 1
    stage.again()
    stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=a_run().name)))
    assert see(stage).runs == ()


def test_delete_run_keeps_a_run_in_progress_and_its_result_is_still_observed(stage: Stage) -> None:
    stage.do(stage.runtime.start(stage.uid, a_run()))
    stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=a_run().name)))
    assert the_run(stage).state is RunState.UNFINISHED
    stage.end(a_run(), well=True)
    result = the_run(stage).result
    assert result is not None
    assert result.succeeded


def test_deleting_an_unknown_run_is_not_an_error(stage: Stage) -> None:
    stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name="backup-bao-20000101-000000")))
    assert see(stage).runs == ()


# --- tasks -------------------------------------------------------------------------------------

CHECK = StartTask(name="check-bao-0123abcd")
SCRUB = StartTask(name="scrub-bao-20261122-020000")


@pytest.mark.parametrize("task", [CHECK, SCRUB], ids=["check", "scrub"])
def test_a_check_or_scrub_is_listed_as_a_task_and_cannot_be_restarted_once_deleted(
    stage: Stage, task: StartTask
) -> None:
    """A task is not listed among the backup runs, and its result survives a restart of the manager."""
    stage.do(stage.runtime.start_task(stage.uid, task))
    stage.do(stage.runtime.start_task(stage.uid, task))
    observed = see(stage)
    assert observed.runs == ()
    assert [(run.name, run.is_managed) for run in observed.task_runs] == [(task.name, True)]
    stage.end_task(task.name)
    stage.again()
    (run,) = see(stage).task_runs
    assert run.state is RunState.FINISHED
    assert run.result is not None
    assert run.result.succeeded, run.result.message
    for _ in range(2):
        stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=task.name)))
        assert see(stage).task_runs == ()
    stage.do(stage.runtime.start_task(stage.uid, task))
    assert see(stage).task_runs == ()


def test_a_concurrent_backup_and_check_are_observed_in_separate_lists(stage: Stage) -> None:
    stage.do(stage.runtime.start(stage.uid, a_run()))
    stage.do(stage.runtime.start_task(stage.uid, CHECK))
    observed = see(stage)
    assert [run.name for run in observed.runs] == [a_run().name]
    assert [run.name for run in observed.task_runs] == [CHECK.name]


# --- triggers and events -----------------------------------------------------------------------


def test_a_manual_trigger_is_observed_until_it_is_cleared_with_its_own_value(stage: Stage) -> None:
    """Clearing it twice is not an error, and it stays cleared after a restart of the manager."""
    value = stage.trigger_backup()
    assert see(stage).trigger == value
    stage.do(stage.runtime.clear_trigger(stage.uid, ClearTrigger(value="another")))
    assert see(stage).trigger == value
    for _ in range(2):
        stage.do(stage.runtime.clear_trigger(stage.uid, ClearTrigger(value=value)))
        assert see(stage).trigger == ""
    stage.again()
    assert see(stage).trigger == ""


def test_a_recorded_event_appears_among_the_clusters_events(stage: Stage) -> None:
    event = RecordEvent(reason="BackupStarted", message="it began")
    stage.do(stage.runtime.record_event(stage.uid, event))
    assert stage.recorded_events() == [event]
