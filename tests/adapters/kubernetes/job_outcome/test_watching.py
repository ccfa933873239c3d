"""When a Job's Pods need to be read, and when a Job hangs because Kubernetes would wait for ever."""

import pytest
from tests.adapters.kubernetes.job_outcome.jobs import (
    Json,
    active_job,
    after,
    complete_job,
    condition,
    failed_job,
    job,
    lost,
    pod,
    running,
    terminated,
)

from bao_backup.adapters.kubernetes.job_outcome.outcome import (
    is_finished,
    is_job_hung,
    needs_pods,
    run_from_job,
)
from bao_backup.core.reconcile.backup.observed import RunState

NOW = after(700)


@pytest.mark.parametrize(
    ("of", "needed"),
    [
        (failed_job(), 0),
        (complete_job(), 0),
        (active_job(ready=1), None),
        (active_job(), 120),
        (job(), 120),
        (job(startTime=None), 120),
        (job(condition("FailureTarget", seconds=300), ready=0, terminating=1), 420),
        (job(condition("FailureTarget", seconds=300), condition("Failed", seconds=330)), 0),
    ],
)
def test_pods_are_needed_only_for_jobs_that_are_finished_or_slow_to_start_or_stop(
    of: Json, needed: float | None
) -> None:
    """The manager must read a Job's Pods if it has finished, or takes two minutes to start or stop."""
    for seconds in (0, 60, 119, 120, 150, 419, 420, 1000):
        assert needs_pods(of, after(seconds)) is (needed is not None and seconds >= needed)


def test_a_job_is_finished_only_if_its_failed_or_complete_condition_is_true() -> None:
    assert is_finished(failed_job())
    assert is_finished(complete_job())
    assert not is_finished(active_job())
    assert not is_finished(job(condition("Failed", status="False")))
    assert not is_finished(job(condition("FailureTarget")))
    for none in (job(condition("Failed", status="False")), job(condition("Complete", status="Unknown"))):
        assert run_from_job(none, [], [], NOW).state is RunState.UNFINISHED


def test_a_job_on_a_lost_node_fails_a_minute_after_its_pod_should_be_gone() -> None:
    """Kubernetes itself would wait for the Pod for ever."""
    ending = job(condition("FailureTarget", "BackoffLimitExceeded", 300), terminating=1, ready=0)
    stuck = lost(deleted=360)
    assert not is_job_hung(ending, [stuck], after(419))
    assert run_from_job(ending, [stuck], [], after(419)).state is RunState.UNFINISHED
    assert is_job_hung(ending, [stuck], after(420))
    run_result = run_from_job(ending, [stuck], [], after(420)).result
    assert run_result is not None
    assert (run_result.reason, run_result.finished) == ("NodeLost", after(360))


@pytest.mark.parametrize("pods", [[], [pod(running(), phase="Running")], [lost(deleted=10), pod(running())]])
def test_a_job_with_no_pods_or_a_running_pod_is_not_hung(pods: list[Json]) -> None:
    """A running Pod can still finish the Job, even if another Pod is lost."""
    assert not is_job_hung(active_job(), pods, NOW)


def test_a_job_whose_pod_terminated_but_is_not_yet_deleted_is_not_hung() -> None:
    """The Job controller is merely late."""
    assert not is_job_hung(active_job(), [pod(terminated(0), phase="Succeeded", deleted=10)], NOW)
