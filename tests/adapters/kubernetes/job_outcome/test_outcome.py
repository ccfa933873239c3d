"""A run's outcome is derived from its Job, Pods and Events, with a helpful message."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.adapters.kubernetes.job_outcome.jobs import (
    KEY,
    MOUNT,
    NAME,
    PULL,
    UNSCHEDULED,
    Json,
    active_job,
    after,
    at,
    complete_job,
    condition,
    event,
    failed_job,
    job,
    lost,
    message,
    pod,
    result,
    terminated,
)

from bao_backup.adapters.kubernetes.api.objects import ENDED_BECAUSE_ANNOTATION
from bao_backup.adapters.kubernetes.job_outcome.outcome import created_pod_names, is_managed, run_from_job
from bao_backup.adapters.kubernetes.job_outcome.reasons import JOB_FAILURE_REASONS, format_ended_because
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.base import one_line
from bao_backup.core.reconcile.backup.observed import RunState
from bao_backup.core.run.outcome import Outcome, Result

NOW = after(700)


def result_of(of: Json, *pods: Json, events: tuple[Json, ...] = ()) -> Result:
    """Return the result of a Job, which must be finished."""
    run = run_from_job(of, pods, events, NOW)
    assert run.state is RunState.FINISHED
    assert run.result is not None
    return run.result


# --- results that the executor reported --------------------------------------------------------


def test_the_pods_termination_message_becomes_the_runs_result_unchanged() -> None:
    ended = pod(terminated(0, "Completed", message(result())), phase="Succeeded")
    run = run_from_job(complete_job(), [ended], [], NOW)
    assert (run.name, run.state, run.is_managed, run.result) == (NAME, RunState.FINISHED, True, result())


def test_a_successful_pods_result_wins_over_a_later_failure_of_another_pod() -> None:
    """The order in which the Pods are listed does not matter."""
    good = pod(terminated(0, "Completed", message(result())), uid="one")
    bad = pod(terminated(5, message=message(result(Outcome.FAILED, finished=900))), uid="two")
    for pods in ((good, bad), (bad, good)):
        assert result_of(failed_job(), *pods) == result()


def test_of_two_failed_pods_the_later_result_is_reported() -> None:
    early, late = result(Outcome.FAILED, finished=100), result(Outcome.FAILED, finished=500)
    pods = [pod(terminated(5, message=message(reported))) for reported in (late, early)]
    assert result_of(failed_job(), *pods) == late


def test_a_sidecars_termination_message_does_not_affect_the_runs_result() -> None:
    ended = pod(terminated(5, message=message(result(Outcome.FAILED))))
    beside = {"name": "proxy", "state": terminated(0, message="bye"), "lastState": {}}
    ended["status"]["containerStatuses"].insert(0, beside)
    assert result_of(failed_job(), ended) == result(Outcome.FAILED)


@pytest.mark.parametrize(
    "termination_message",
    [
        message(result())[:-1],
        message(result())[:200],
        "Traceback (most recent call last): token=hvs.SECRET",
        '{"outcome": "Succeeded"}',
        "[]",
        message(result(key="vault/other/2026-11-22T02-00-00Z-1a2b3c4d.snap")),
        message(result(key="")),
        "\ud800",
    ],
)
def test_an_invalid_termination_message_fails_as_no_result_and_is_not_quoted(
    termination_message: str,
) -> None:
    """The message is truncated, is not a result, or is about another backup. It might contain a secret."""
    run_result = result_of(failed_job(), pod(terminated(1, message=termination_message), phase="Failed"))
    assert (run_result.outcome, run_result.reason, run_result.exit_code) == (Outcome.FAILED, "NoResult", 8)
    assert "exit code 1 " in run_result.message
    assert "SECRET" not in run_result.message


def test_the_result_in_a_pod_of_another_job_is_ignored() -> None:
    foreign = pod(terminated(0, "Completed", message(result())))
    foreign["metadata"]["ownerReferences"][0]["uid"] = "another"
    assert result_of(complete_job(), foreign).reason == "NoResult"


# --- results that are inferred -----------------------------------------------------------------

KILLED = pod(terminated(137), phase="Failed")
OOM = pod(terminated(137, "OOMKilled"), phase="Failed")
EVICTED = pod(
    terminated(137), phase="Failed", reason="Evicted", message="The node was low on resource: memory. "
)
DRAINED = pod(
    terminated(137),
    phase="Failed",
    conditions=(condition("DisruptionTarget", "EvictionByEvictionAPI", message="Eviction API: evicting"),),
)
NOT_ADMITTED = pod(phase="Failed", reason="OutOfcpu", message="Node didn't have enough resource: cpu")
NO_COMMAND = pod(terminated(128, "StartError", 'exec: "bao": not found', startedAt="1970-01-01T00:00:00Z"))
UNKNOWN = pod(terminated(137, "ContainerStatusUnknown", "could not be located"), phase="Failed")
NO_SECRET = event("Failed", 'Error: secret "a" not found')
EVICTION = event("TaintManagerEviction", f"Marking for deletion Pod vault/{NAME}-x7k2p")
OVER = failed_job("DeadlineExceeded")


@pytest.mark.parametrize(
    ("of", "pods", "events", "reason", "words"),
    [
        (failed_job(), [KILLED], [], "NoResult", "with exit code 137, killed by SIGKILL, without"),
        (failed_job(), [UNKNOWN], [], "NoResult", "without an exit status"),
        (complete_job(), [], [], "NoResult", "the Job completed, but its pod no longer exists"),
        (complete_job(), [pod(terminated(0, "Completed"))], [], "NoResult", "exit code 0 without a result"),
        (
            failed_job(),
            [OOM],
            [],
            "OutOfMemory",
            (
                "its memory limit of 512Mi; raise limits.memory in spec.backup.jobTemplate.resources"
                " (for a drill, spec.backup.restoreTest.server.resources)"
            ),
        ),
        (failed_job(), [EVICTED], [], "Evicted", "from node node-1: The node was low on resource: memory;"),
        (failed_job(), [DRAINED], [], "Evicted", "Eviction API: evicting"),
        (failed_job(), [], [event("Evicted", "low on memory")], "Evicted", "low on memory"),
        (
            failed_job(),
            [NOT_ADMITTED],
            [],
            "PodNotStarted",
            "node node-1 rejected the pod: OutOfcpu: Node didn't",
        ),
        (failed_job(), [NO_COMMAND], [], "ContainerRefused", 'exec: "bao": not found'),
        (failed_job(), [lost()], [], "NodeLost", "node node-1 was lost"),
        (failed_job(), [pod(phase="Failed", reason="NodeLost")], [], "NodeLost", "node-1"),
        (failed_job(), [], [EVICTION], "NodeLost", "the node was lost"),
        (failed_job(), [], [], "PodDeleted", "the pod no longer exists"),
        (
            OVER,
            [],
            [event("Started", "Started")],
            "DeadlineExceeded",
            "the deadline of 4h was exceeded; raise spec",
        ),
        (OVER, [KILLED], [], "DeadlineExceeded", "the deadline of 4h was exceeded"),
        (OVER, [], [event("FailedScheduling", UNSCHEDULED)], "Unschedulable", "3 Insufficient memory"),
        (OVER, [], [event("FailedMount", MOUNT)], "SecretNotFound", '"prod-s3"'),
        (OVER, [UNKNOWN], [event("FailedMount", MOUNT)], "SecretNotFound", '"prod-s3"'),
        (OVER, [], [event("FailedMount", MOUNT), event("Started", "")], "DeadlineExceeded", "4h"),
        (OVER, [], [event("Failed", f'Failed to pull image "a": {PULL}')], "ImageNotFound", "not found"),
        (OVER, [], [event("Failed", "Error: ErrImagePull")], "DeadlineExceeded", "4h"),
        (OVER, [], [NO_SECRET, event("Started", "")], "DeadlineExceeded", "4h"),
        (OVER, [UNKNOWN], [NO_SECRET], "SecretNotFound", 'no Secret "a"'),
        (failed_job(), [KILLED], [event("FailedMount", MOUNT)], "NoResult", "exit code 137"),
        (failed_job(), [KILLED], [EVICTION], "NoResult", "exit code 137"),
        (failed_job(), [pod(terminated(137), phase="Failed", deleted=10)], [], "PodDeleted", "was deleted"),
        (
            failed_job(),
            [],
            [event("TaintManagerEviction", "Cancelling deletion")],
            "PodDeleted",
            "no longer exists",
        ),
        (OVER, [], [NO_SECRET], "SecretNotFound", 'no Secret "a"'),
    ],
)
def test_without_a_result_the_failure_reason_is_inferred_from_job_pods_and_events(
    of: Json, pods: list[Json], events: list[Json], reason: str, words: str
) -> None:
    run_result = result_of(of, *pods, events=tuple(events))
    assert run_result.reason == reason
    assert words in run_result.message
    assert NAME in run_result.message
    assert (
        run_result.message.endswith(JOB_FAILURE_REASONS[reason].hint)
        or "bao-backup list" in run_result.message
    )
    assert (run_result.outcome, run_result.exit_code) == (
        Outcome.FAILED,
        JOB_FAILURE_REASONS[reason].exit_code,
    )


def test_an_oom_kill_without_a_memory_limit_advises_setting_requests_and_limits() -> None:
    """The node ran out of memory, and there is no limit to raise."""
    ended = pod(terminated(137, "OOMKilled"), phase="Failed")
    ended["spec"]["containers"][0]["resources"] = {}
    assert (
        "(no memory limit is set); set memory requests and limits" in result_of(failed_job(), ended).message
    )


def test_the_ended_because_annotation_gives_the_reason_unless_the_executor_left_a_result() -> None:
    """The manager writes this annotation when it terminates a Job whose Pod cannot start."""
    annotation = {
        ENDED_BECAUSE_ANNOTATION: format_ended_because("SecretNotFound", 'there is no Secret "a"; create it')
    }
    ended = failed_job("DeadlineExceeded", annotations=annotation)
    run_result = result_of(ended, KILLED)
    assert (run_result.reason, run_result.message, run_result.exit_code) == (
        "SecretNotFound",
        'there is no Secret "a"; create it',
        1,
    )
    assert result_of(ended, pod(terminated(0, "Completed", message(result())))) == result()


@pytest.mark.parametrize("value", ["", "SecretNotFound", "Foreign: words", "SecretNotFound: "])
def test_an_ended_because_annotation_that_is_malformed_or_unknown_is_ignored(value: str) -> None:
    """The failure reason is then inferred from the Pod instead."""
    assert result_of(failed_job(annotations={ENDED_BECAUSE_ANNOTATION: value}), KILLED).reason == "NoResult"


def test_an_inferred_result_takes_its_key_slot_and_trigger_from_the_job() -> None:
    """The Pod was killed without reporting a result, so the manager infers one."""
    run_result = result_of(failed_job(), KILLED)
    assert (run_result.key, run_result.slot, run_result.trigger) == (KEY, after(-1), Trigger.MANUAL)


@pytest.mark.parametrize("slot", ["", "soon", "2026-11-22T02:00:00"])
def test_an_invalid_slot_annotation_gives_a_result_without_a_slot(slot: str) -> None:
    """Someone may have edited the annotation."""
    assert result_of(failed_job(annotations={"openbao.org/slot": slot}), KILLED).slot is None


@pytest.mark.parametrize(
    ("of", "pods", "started", "finished"),
    [
        (failed_job(), [KILLED], 3, 590),
        (failed_job(), [NO_COMMAND], 1, 590),
        (failed_job(), [pod(phase="Failed")], 1, 600),
        (failed_job(), [], 0, 600),
        (complete_job(), [], 0, 600),
        (job(condition("FailureTarget")), [lost(deleted=400)], 1, 400),
        (failed_job(startTime=None), [], 0, 600),
        (failed_job(), [pod(phase="Failed", startTime=at(610))], 610, 610),
    ],
)
def test_an_inferred_result_takes_its_times_from_the_container_pod_or_job(
    of: Json, pods: list[Json], started: float, finished: float
) -> None:
    """If a Job's Pod reported no result, the manager infers one, without using its own clock."""
    run_result = result_of(of, *pods)
    assert (run_result.started, run_result.finished) == (after(started), after(finished))


def test_another_managers_job_has_a_state_but_no_result() -> None:
    for of, state in ((failed_job(), RunState.FINISHED), (active_job(), RunState.UNFINISHED)):
        of["metadata"]["labels"]["app.kubernetes.io/managed-by"] = "openbao-operator"
        run = run_from_job(of, [KILLED], [], NOW)
        assert (run.state, run.is_managed, run.result) == (state, False, None)


def test_an_event_last_seen_before_the_job_was_created_is_ignored() -> None:
    """The Pods of an earlier Job may have the same shortened name."""
    older = event("FailedMount", MOUNT, first=-600, last=-500)
    assert result_of(OVER, events=(older,)).reason == "DeadlineExceeded"
    assert result_of(OVER, events=(older | {"lastTimestamp": at(10)},)).reason == "SecretNotFound"


def test_an_event_about_another_pod_is_ignored_if_the_job_has_a_pod() -> None:
    other = event("FailedMount", MOUNT)
    other["involvedObject"]["uid"] = "another"
    assert result_of(OVER, UNKNOWN, events=(other,)).reason == "DeadlineExceeded"


def test_the_names_of_a_jobs_pods_are_read_from_its_successful_create_events() -> None:
    """The Job controller reports each Pod that it creates, so the name is known after the Pod is gone."""
    made = event("SuccessfulCreate", f"Created pod: {NAME}-x7k2p", kind="Job")
    other = event("SuccessfulCreate", "Created pod: other", kind="Job")
    other["involvedObject"]["uid"] = "another"
    events = [made, other, event("Started", ""), event("SuccessfulCreate", "", kind="Job")]
    assert created_pod_names(failed_job(), events) == (f"{NAME}-x7k2p",)


#: Room for the quoted text, the rest of the sentence, and the hint.
LONGEST_MESSAGE = 1_000


@given(
    st.sampled_from(["OOMKilled", "Error", "StartError", "ContainerStatusUnknown", "Completed"]),
    st.sampled_from(["", "Evicted", "NodeLost", "OutOfcpu"]),
    st.sampled_from(["FailedMount", "Failed", "Evicted", "FailedScheduling", "FailedCreatePodSandBox"]),
    st.text(),
)
def test_arbitrary_kubernetes_texts_give_a_known_reason_and_a_short_one_line_message(
    container: str, of_pod: str, of_event: str, text: str
) -> None:
    """The container's termination message is not quoted, unless the container failed to start."""
    left = pod(terminated(1, container, f"hvs.SECRET {text}"), phase="Failed", reason=of_pod)
    for pods in ([], [left], [pod(phase="Failed", reason=of_pod, message=text)]):
        run_result = result_of(OVER, *pods, events=(event(of_event, text),))
        assert run_result.reason in JOB_FAILURE_REASONS
        assert one_line(run_result.message) == run_result.message
        assert len(run_result.message) <= LONGEST_MESSAGE
        assert container == "StartError" or "SECRET" not in run_result.message


# --- ownership ---------------------------------------------------------------------------------


def test_a_job_is_ours_only_if_its_managed_by_label_names_bao_backup() -> None:
    """The OpenBao operator's Jobs have another value in this label."""
    of = job()
    assert is_managed(of)
    of["metadata"]["labels"]["app.kubernetes.io/managed-by"] = "openbao-operator"
    assert not is_managed(of)
    del of["metadata"]["labels"]
    assert not is_managed(of)


def test_a_drill_whose_image_has_no_server_program_fails_and_names_the_image() -> None:
    """The init container that should copy the server program has exited with code 1."""
    first = {"name": "server", "image": "nginx", "lastState": {}, "restartCount": 0, "state": terminated(1)}
    ended = pod({"waiting": {"reason": "PodInitializing"}}, phase="Failed", initContainerStatuses=[first])
    ended["spec"]["initContainers"] = [{"name": "server", "image": "nginx"}]
    found = result_of(failed_job(), ended)
    assert found.reason == "ContainerRefused"
    assert "in the image nginx; restoreTest.server.image needs" in found.message
