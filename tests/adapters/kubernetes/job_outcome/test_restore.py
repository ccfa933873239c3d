"""The outcome of a restore's Job. If it may have begun, and left no result, the outcome is unknown."""

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.cache.updates import ObservedCache, cluster, restore
from tests.adapters.kubernetes.cache.updates import job as job_of
from tests.adapters.kubernetes.job_outcome.jobs import (
    MOUNT,
    NAME,
    PULL,
    UNSCHEDULED,
    active_job,
    after,
    at,
    complete_job,
    event,
    failed_job,
    lost,
    message,
    pod,
    result,
    running,
    terminated,
    waiting,
)

from bao_backup.adapters.kubernetes.api.objects import (
    COMPONENT,
    ENDED_BECAUSE_ANNOTATION,
    RESTORE_COMPONENT,
    RESTORE_UID,
)
from bao_backup.adapters.kubernetes.job_outcome.outcome import find_fatal_start_failure, run_from_job
from bao_backup.adapters.kubernetes.job_outcome.reasons import (
    JOB_FAILURE_REASONS,
    NEVER_STARTED_REASONS,
    RunExplanation,
    format_ended_because,
)
from bao_backup.core.run.outcome import Outcome, Result

Json = dict[str, Any]
OVER = failed_job("DeadlineExceeded")
KILLED = pod(terminated(137), phase="Failed")
NO_COMMAND = pod(terminated(128, "StartError", 'exec: "bao": not found'), phase="Failed")
NOT_SEEN = pod(terminated(137, "ContainerStatusUnknown"), phase="Failed")
NO_IMAGE = event("Failed", f'Failed to pull image "a": {PULL}')


def of_restore(job: Json) -> Json:
    """Return the Job, labelled as a restore's."""
    labels = job["metadata"]["labels"] | {COMPONENT: RESTORE_COMPONENT}
    return job | {"metadata": job["metadata"] | {"labels": labels}}


def result_of(job: Json, *pods: Json, events: tuple[Json, ...] = ()) -> Result:
    """Return the result of a restore's finished Job."""
    run_result = run_from_job(of_restore(job), pods, events, after(900)).result
    assert run_result is not None
    return run_result


@pytest.mark.parametrize(
    ("job", "pods", "events", "reason", "exit_code"),
    [
        (failed_job(), [KILLED], [], "NoResult", 9),
        (failed_job(), [pod(terminated(137, "OOMKilled"), phase="Failed")], [], "OutOfMemory", 9),
        (failed_job(), [lost()], [], "NodeLost", 9),
        (failed_job(), [], [], "PodDeleted", 9),
        (complete_job(), [], [], "NoResult", 9),
        (OVER, [], [], "DeadlineExceeded", 9),
        (OVER, [NOT_SEEN], [event("FailedMount", MOUNT)], "SecretNotFound", 9),
        (failed_job(), [NO_COMMAND], [], "ContainerRefused", 1),
        (OVER, [], [event("FailedMount", MOUNT)], "SecretNotFound", 1),
        (OVER, [], [event("FailedScheduling", UNSCHEDULED)], "Unschedulable", 8),
        (OVER, [], [NO_IMAGE], "ImageNotFound", 1),
    ],
)
def test_a_restore_without_a_result_exits_9_unless_its_pod_certainly_never_started(
    job: Json, pods: list[Json], events: list[Json], reason: str, exit_code: int
) -> None:
    """Exit code 9 means that it is unknown whether the server received the snapshot."""
    run_result = result_of(job, *pods, events=tuple(events))
    assert (run_result.outcome, run_result.reason, run_result.exit_code) == (
        Outcome.FAILED,
        reason,
        exit_code,
    )
    assert NAME in run_result.message
    assert ("create a new OpenBaoRestore" in run_result.message) == (reason in NEVER_STARTED_REASONS)


@pytest.mark.parametrize(
    ("events", "exit_code"), [((), 1), ((NO_IMAGE,), 1), ((NO_IMAGE, event("Started", "Started")), 9)]
)
def test_a_restore_terminated_as_stuck_exits_9_if_an_event_shows_that_it_started(
    events: tuple[Json, ...], exit_code: int
) -> None:
    """Without such an Event, the exit code is 1.

    The reason remains the one for which the Job was terminated.
    """
    annotation = {
        ENDED_BECAUSE_ANNOTATION: format_ended_because("ImageNotFound", "there is no image; correct it")
    }
    run_result = result_of(failed_job("DeadlineExceeded", annotations=annotation), events=events)
    assert (run_result.reason, run_result.message) == ("ImageNotFound", "there is no image; correct it")
    assert run_result.exit_code == exit_code


@pytest.mark.parametrize("outcome", Outcome)
def test_the_executors_result_of_a_restore_is_reported_unchanged(outcome: Outcome) -> None:
    """If the Job names no backup key, the result may have any key."""
    reported = replace(result(outcome), exit_code=4, reason="RestoreRefused", safety_key="a/pre-restore.snap")
    ended = pod(terminated(4, message=message(reported)), phase="Failed")
    assert result_of(failed_job(), ended) == reported
    nameless = failed_job()
    del nameless["metadata"]["annotations"]["openbao.org/backup-key"]
    reported = replace(reported, key="another/cluster.snap")
    ended = pod(terminated(4, message=message(reported)), phase="Failed")
    assert result_of(nameless, ended) == reported


@pytest.mark.parametrize("outcome", Outcome)
@pytest.mark.parametrize(
    "requested_key", ["1a2b3c4d", "a/b/1a2b3c4d", "a/b/2026-11-22T02", "a/b/c.snap", "c.snap.age"]
)
def test_a_restores_result_is_accepted_even_if_its_key_differs_from_the_requested_one(
    requested_key: str, outcome: Outcome
) -> None:
    """The run reports the key that it resolved from a short ID, a partial name or an unencrypted name."""
    reported = result(outcome, key="a/b/c.snap.age")
    job = failed_job(annotations={"openbao.org/backup-key": requested_key})
    assert result_of(job, pod(terminated(0, message=message(reported)))) == reported


def clean(reason: str = "StorageDenied", exit_code: int = 5, finished: float = 800, **more: Any) -> Json:
    """Return a second Pod that failed with a result, by default later than the other Pods."""
    reported = replace(result(Outcome.FAILED, finished=finished), reason=reason, exit_code=exit_code, **more)
    other = pod(terminated(exit_code, message=message(reported)), phase="Failed", uid="second")
    other["metadata"] |= {"name": f"{NAME}-zzzzz", "creationTimestamp": at(700)}
    return other


GONE = (
    event("SuccessfulCreate", f"Created pod: {NAME}-x7k2p", kind="Job"),
    event("SuccessfulCreate", f"Created pod: {NAME}-zzzzz", kind="Job"),
    event("Started", "Started container backup"),
)


@pytest.mark.parametrize(
    ("pods", "events", "reason"),
    [
        ([KILLED, clean()], (), "NoResult"),
        ([clean(), KILLED], (), "NoResult"),
        ([pod(terminated(137, "OOMKilled"), phase="Failed"), clean()], (), "OutOfMemory"),
        ([lost(), clean()], (), "NodeLost"),
        ([clean()], GONE, "PodDeleted"),
        ([NO_COMMAND, clean()], (), ""),
        ([clean()], GONE[:2], ""),
        ([clean()], (), ""),
    ],
)
def test_a_restore_exits_9_if_one_pod_ran_without_a_result_and_another_failed_cleanly(
    pods: list[Json], events: tuple[Json, ...], reason: str
) -> None:
    """The second Pod failed with a result of its own, but cannot know whether the first sent the snapshot.

    If no other Pod started, the second Pod's own result is reported.
    """
    run_result = result_of(failed_job(), *pods, events=events)
    if not reason:
        assert (run_result.reason, run_result.exit_code) == ("StorageDenied", 5)
        return
    assert (run_result.reason, run_result.exit_code) == (reason, 9)
    assert "another pod of this run ended with StorageDenied" in run_result.message


def test_a_restore_keeps_one_pods_safety_backup_key_if_another_pod_has_no_result() -> None:
    there = clean(safety_key="a/pre-restore.snap")
    assert result_of(failed_job(), KILLED, there).safety_key == "a/pre-restore.snap"


@pytest.mark.parametrize(
    ("reason", "exit_code"),
    [
        ("RestoreUnknown", 9),
        ("RestoreSealed", 4),
        ("InitIncomplete", 4),
        ("NodesNotJoined", 4),
        ("SealKeyRetired", 10),
    ],
)
def test_a_pods_report_that_the_server_may_be_restored_wins_over_failures_of_later_pods(
    reason: str, exit_code: int
) -> None:
    known = clean(reason, exit_code, finished=100)
    for others in ([clean()], [KILLED], [clean(), KILLED]):
        run_result = result_of(failed_job(), known, *others)
        assert (run_result.reason, run_result.exit_code) == (reason, exit_code)


def test_a_second_pods_already_initialized_error_does_not_hide_the_first_pods_outcome() -> None:
    """That reason implies that a restore changed nothing, but the first Pod may have set up the server."""
    second = clean("AlreadyInitialized", 4)
    assert result_of(failed_job(), clean("Interrupted", 7, finished=100), second).reason == "Interrupted"
    assert result_of(failed_job(), KILLED, second).exit_code == 9
    assert result_of(failed_job(), second).reason == "AlreadyInitialized"


@pytest.mark.parametrize("reason", JOB_FAILURE_REASONS)
def test_a_restores_failure_message_mentions_neither_backup_fields_nor_a_retry(reason: str) -> None:
    text = RunExplanation(reason=reason, summary="start restore-a: it failed").restore_message
    assert text.startswith("start restore-a: it failed; ")
    assert "spec.backup" not in text
    assert "is retried" not in text


def test_a_restores_image_pull_failure_is_fatal_and_its_message_names_spec_image() -> None:
    """A restore whose Pod is running has no start failure."""
    pulling = pod(waiting("ImagePullBackOff", PULL))
    verdict = find_fatal_start_failure(of_restore(active_job()), [pulling], [], after(600))
    assert verdict is not None
    assert verdict[0] == "ImageNotFound"
    assert "spec.image" in verdict[1]
    begun = pod(running(), phase="Running")
    assert find_fatal_start_failure(of_restore(active_job()), [begun], [], after(600)) is None


# --- changes that the cache reports ------------------------------------------------------------


def restoring_job(version: int, of: str = "r-1", **more: Any) -> Json:
    """Return the Job of a restore."""
    made = job_of(version, "restore-back", **more)
    made["metadata"]["labels"][COMPONENT] = RESTORE_COMPONENT
    made["metadata"]["annotations"][RESTORE_UID] = of
    return made


def test_the_cache_reports_a_restore_as_changed_when_its_cluster_or_a_job_changes() -> None:
    """Our own writes to the cluster count too, because the restore may be waiting for the lock.

    Our own writes to the restore do not count.
    """
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2))
    assert observed.restores_changed == ["r-1"]
    observed.restores_changed.clear()
    news: tuple[Callable[[], None], ...] = (
        partial(observed.cache.store_cluster, cluster(3)),
        partial(observed.cache.store_cluster, cluster(4), own_write=True),
        partial(observed.cache.store_job, job_of(5)),
        partial(observed.cache.remove_cluster, cluster(6)),
        partial(observed.cache.store_restore, restore(7)),
    )
    for apply_change in news:
        apply_change()
        assert set(observed.restores_changed) == {"r-1"}
        observed.restores_changed.clear()
    observed.cache.store_job(restoring_job(8))
    assert "r-1" in observed.restores_changed
    observed.restores_changed.clear()
    observed.cache.store_restore(restore(9, "Running"), own_write=True)
    assert observed.restores_changed == []


def test_a_finished_restore_is_reported_as_changed_when_its_own_job_changes() -> None:
    """The cache reports this because the Job must be cleaned up.

    Changes of the cluster or of a backup Job are not reported for the restore.
    """
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2, "Completed"))
    observed.restores_changed.clear()
    observed.cache.store_cluster(cluster(3))
    observed.cache.store_job(job_of(4))
    assert observed.restores_changed == []
    observed.cache.store_job(restoring_job(5))
    assert observed.restores_changed == ["r-1"]


def test_finishing_a_restore_reports_its_cluster_and_the_next_restore_as_changed() -> None:
    """The operator's cache reports these changes. It also reports a deleted restore as gone."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2, name="a", uid="r-1"))
    observed.cache.store_restore(restore(3, name="b", uid="r-2"))
    observed.changed.clear()
    observed.restores_changed.clear()
    observed.cache.store_restore(restore(4, "Completed", name="a", uid="r-1"), own_write=True)
    assert (observed.changed, observed.restores_changed) == (["u-1"], ["r-2"])
    observed.cache.remove_restore(restore(5, name="b", uid="r-2"))
    assert observed.restores_gone == ["r-2"]


def test_a_late_response_to_our_write_does_not_revive_a_deleted_restore() -> None:
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2))
    observed.cache.remove_restore(restore(3))
    observed.cache.store_restore(restore(4, "Running"), own_write=True)
    assert observed.restore() == ""
    assert observed.cache.find_restore("r-1") is None


def test_deleting_the_job_of_a_same_named_predecessor_reports_the_new_cluster_as_changed() -> None:
    """The cache reports this change because the new cluster waits until that Job has been deleted."""
    observed = ObservedCache()
    observed.cache.store_job(job_of(1, of="u-1"))
    observed.cache.store_cluster(cluster(2, "u-2"))
    observed.changed.clear()
    observed.cache.remove_job(job_of(3, of="u-1"))
    assert observed.changed == ["u-2"]
