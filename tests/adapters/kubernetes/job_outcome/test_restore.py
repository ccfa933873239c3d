"""The outcome of a restore's Job. If it may have begun, and left no result, the outcome is unknown."""

from __future__ import annotations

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
    """The Job as a restore's."""
    labels = job["metadata"]["labels"] | {COMPONENT: RESTORE_COMPONENT}
    return job | {"metadata": job["metadata"] | {"labels": labels}}


def result_of(job: Json, *pods: Json, events: tuple[Json, ...] = ()) -> Result:
    """The result of a finished Job of a restore."""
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
def test_what_the_server_took_is_known_only_where_nothing_began(
    job: Json, pods: list[Json], events: list[Json], reason: str, exit_code: int
) -> None:
    """Otherwise the exit code is 9: unknown."""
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
def test_a_job_that_was_ended_as_its_pod_started_after_all(events: tuple[Json, ...], exit_code: int) -> None:
    """The Pod's event shows that it started. The reason stays the one for which the Job was ended."""
    annotation = {
        ENDED_BECAUSE_ANNOTATION: format_ended_because("ImageNotFound", "there is no image; correct it")
    }
    run_result = result_of(failed_job("DeadlineExceeded", annotations=annotation), events=events)
    assert (run_result.reason, run_result.message) == ("ImageNotFound", "there is no image; correct it")
    assert run_result.exit_code == exit_code


@pytest.mark.parametrize("outcome", Outcome)
def test_the_executors_own_word_counts_before_all(outcome: Outcome) -> None:
    """Exit code, reason and keys of the executor's result are unchanged."""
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
def test_the_result_counts_however_the_backup_was_named(requested_key: str, outcome: Outcome) -> None:
    """The run reports the key that it found for a short id, a part of a name, or an encrypted copy."""
    reported = result(outcome, key="a/b/c.snap.age")
    job = failed_job(annotations={"openbao.org/backup-key": requested_key})
    assert result_of(job, pod(terminated(0, message=message(reported)))) == reported


def clean(reason: str = "StorageDenied", exit_code: int = 5, finished: float = 800, **more: Any) -> Json:
    """A second pod with a result, later than all others."""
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
def test_a_pod_that_said_nothing_is_not_hidden_by_one_that_failed_well(
    pods: list[Json], events: tuple[Json, ...], reason: str
) -> None:
    """A second pod does not know whether the first one sent the snapshot."""
    run_result = result_of(failed_job(), *pods, events=events)
    if not reason:
        assert (run_result.reason, run_result.exit_code) == ("StorageDenied", 5)
        return
    assert (run_result.reason, run_result.exit_code) == (reason, 9)
    assert "another pod of this run ended with StorageDenied" in run_result.message


def test_the_way_back_that_one_pod_told_is_kept() -> None:
    """The safety key of one pod is kept if another pod has no result."""
    there = clean(safety_key="a/pre-restore.snap")
    assert result_of(failed_job(), KILLED, there).safety_key == "a/pre-restore.snap"


@pytest.mark.parametrize(
    ("reason", "exit_code"),
    [("RestoreUnknown", 9), ("RestoreSealed", 4), ("InitIncomplete", 4), ("NodesNotJoined", 4)],
)
def test_a_later_failure_does_not_hide_what_an_earlier_start_knew(reason: str, exit_code: int) -> None:
    """If one pod knows that the server may have the data, later failures do not hide that."""
    known = clean(reason, exit_code, finished=100)
    for others in ([clean()], [KILLED], [clean(), KILLED]):
        run_result = result_of(failed_job(), known, *others)
        assert (run_result.reason, run_result.exit_code) == (reason, exit_code)


def test_a_second_start_that_finds_the_server_initialized() -> None:
    """Its "nothing was changed" does not hide that the first start may have initialised the server."""
    second = clean("AlreadyInitialized", 4)
    assert result_of(failed_job(), clean("Interrupted", 7, finished=100), second).reason == "Interrupted"
    assert result_of(failed_job(), KILLED, second).exit_code == 9
    assert result_of(failed_job(), second).reason == "AlreadyInitialized"


@pytest.mark.parametrize("reason", JOB_FAILURE_REASONS)
def test_words_for_a_restore_name_no_field_of_backups(reason: str) -> None:
    """Nor do they promise that it is tried again."""
    text = RunExplanation(reason=reason, summary="start restore-a: it failed").restore_message
    assert text.startswith("start restore-a: it failed; ")
    assert "spec.backup" not in text
    assert "is retried" not in text


def test_a_pod_that_cannot_start_is_ended_with_words_for_a_restore() -> None:
    """As a backup's, after two minutes."""
    pulling = pod(waiting("ImagePullBackOff", PULL))
    verdict = find_fatal_start_failure(of_restore(active_job()), [pulling], [], after(600))
    assert verdict is not None
    assert verdict[0] == "ImageNotFound"
    assert "spec.image" in verdict[1]
    begun = pod(running(), phase="Running")
    assert find_fatal_start_failure(of_restore(active_job()), [begun], [], after(600)) is None


# --- who is told -------------------------------------------------------------------------------


def restoring_job(version: int, of: str = "r-1", **more: Any) -> Json:
    """The Job of a restore."""
    made = job_of(version, "restore-back", **more)
    made["metadata"]["labels"][COMPONENT] = RESTORE_COMPONENT
    made["metadata"]["annotations"][RESTORE_UID] = of
    return made


def test_a_restore_is_told_of_its_job_and_of_its_cluster() -> None:
    """Changes of Job and cluster are reported, including our own: the restore may wait for the lock."""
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


def test_a_finished_restore_hears_of_its_job_alone() -> None:
    """A finished restore is only reported for its Job, which must be cleaned up."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2, "Completed"))
    observed.restores_changed.clear()
    observed.cache.store_cluster(cluster(3))
    observed.cache.store_job(job_of(4))
    assert observed.restores_changed == []
    observed.cache.store_job(restoring_job(5))
    assert observed.restores_changed == ["r-1"]


def test_the_next_in_line_is_told_when_one_is_over() -> None:
    """And its cluster is."""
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


def test_a_late_answer_does_not_revive_a_restore_that_is_gone() -> None:
    """The object was deleted before the answer to our patch arrived."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2))
    observed.cache.remove_restore(restore(3))
    observed.cache.store_restore(restore(4, "Running"), own_write=True)
    assert observed.restore() == ""
    assert observed.cache.find_restore("r-1") is None


def test_a_cluster_is_told_of_the_job_of_an_earlier_one_of_its_name() -> None:
    """The new cluster waits until that Job is deleted."""
    observed = ObservedCache()
    observed.cache.store_job(job_of(1, of="u-1"))
    observed.cache.store_cluster(cluster(2, "u-2"))
    observed.changed.clear()
    observed.cache.remove_job(job_of(3, of="u-1"))
    assert observed.changed == ["u-2"]
