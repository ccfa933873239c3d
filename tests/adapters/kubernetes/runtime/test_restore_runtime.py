"""The Kubernetes runtime for restores, with faults injected between it and the API server."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.api.in_memory import Answer
from tests.contracts.runtime.kubernetes_restores import CLUSTER, NAME, RUN, OnApiInMemory
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, JOBS, RESTORE_KINDS, RESTORES
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.adapters.kubernetes.runtime.counters import (
    RestoreCounts,
    last_action_needed_times,
    last_restore_durations,
)
from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import Condition, OperationLock
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.reconcile.backup.observed import DeleteRun, RecordEvent, RunState
from bao_backup.core.reconcile.restore.observed import (
    DiscardRun,
    ObservedRestore,
    ReleaseRun,
    RestoreVersions,
    StartRestore,
)
from bao_backup.core.restore.settings import from_environment

START = StartRestore(name=RUN)
WAITS = RestoreStatus(phase=RestorePhase.VALIDATING, reason="OperationLocked", message="it waits")
ENDED = datetime(2026, 11, 22, 2, 5, tzinfo=UTC)
LOCK = OperationLock(operation="Restore", holder=f"openbaorestore/{NAME}", message=RUN)
Json = dict[str, Any]


@pytest.fixture
def stage() -> Iterator[OnApiInMemory]:
    """Yield an in-memory API with one cluster and one restore, and runtimes that have listed both."""
    opened = OnApiInMemory()
    yield opened
    opened.close()


def look(stage: OnApiInMemory) -> tuple[ObservedRestore, RestoreVersions]:
    """Return the runtime's current observation of the restore, with its versions."""
    return stage.do(stage.runtime.observe(stage.uid))


def there(stage: OnApiInMemory) -> Json:
    """Return the restore as the API server stores it."""
    found = stage.server.find(RESTORES, stage.namespace, NAME)
    assert found is not None
    return found


def failing(stage: OnApiInMemory, method: str, resource: str, code: int) -> None:
    """Make requests with this method and resource fail with this status code from now on."""

    async def inject_fault(request: ApiRequest) -> Answer | None:
        fits = (request.method, request.resource) == (method, resource)
        return (code, failure(code, "", "as the test wants it")) if fits else None

    stage.server.inject_fault = inject_fault


# --- save --------------------------------------------------------------------------------------


def test_saving_a_restores_status_over_an_unseen_change_is_refused_and_refreshes_the_cache(
    stage: OnApiInMemory,
) -> None:
    _, versions = look(stage)
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Unknown"}})
    assert not stage.do(stage.runtime.save(stage.uid, versions, WAITS))
    assert there(stage)["status"] == {"phase": "Unknown"}
    observed, versions = look(stage)
    assert observed.status.phase is RestorePhase.UNKNOWN
    assert stage.do(stage.runtime.save(stage.uid, versions, WAITS))


def test_saving_the_status_of_a_restore_deleted_unseen_fails_and_forgets_the_restore(
    stage: OnApiInMemory,
) -> None:
    """No watch event announced the deletion. The cluster then stops waiting for the restore."""
    _, versions = look(stage)
    stage.server.remove(RESTORES, stage.namespace, NAME)
    assert not stage.do(stage.runtime.save(stage.uid, versions, WAITS))
    with pytest.raises(InternalError):
        look(stage)
    observed, _ = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert observed.restores == ()


def test_saving_a_restores_status_keeps_status_fields_that_we_do_not_know(stage: OnApiInMemory) -> None:
    """Such fields may belong to a later version."""
    theirs = {"execution": {"stage": "Prepared"}}
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Pending", **theirs}})
    stage.again()
    assert stage.do(stage.runtime.save(stage.uid, look(stage)[1], WAITS))
    assert there(stage)["status"] == theirs | {
        "phase": "Validating",
        "reason": "OperationLocked",
        "message": "it waits",
    }


def test_status_fields_that_the_crd_prunes_are_remembered_and_not_sent_again(stage: OnApiInMemory) -> None:
    """The OpenBao operator's CRD drops our fields from a restore's status.

    A later status from another writer still takes effect.
    """

    async def prune(request: ApiRequest) -> Answer | None:
        if (request.method, request.resource) != ("PATCH", "openbaorestores"):
            return None
        kept = {name: value for name, value in request.json()["status"].items() if name != "reason"}
        return 200, stage.server.put(RESTORES, there(stage) | {"status": kept})

    stage.server.inject_fault = prune
    assert stage.do(stage.runtime.save(stage.uid, look(stage)[1], WAITS))
    observed, versions = look(stage)
    assert observed.status == WAITS
    before = len(stage.server.requests)
    assert stage.do(stage.runtime.save(stage.uid, versions, WAITS))
    assert len(stage.server.requests) == before
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Completed"}})
    stage._see()
    assert look(stage)[0].status == RestoreStatus(phase=RestorePhase.COMPLETED)


@pytest.mark.parametrize("code", [403, 500])
def test_an_api_error_while_saving_a_restores_status_is_raised(stage: OnApiInMemory, code: int) -> None:
    """The caller is responsible for the retry."""
    failing(stage, "PATCH", "openbaorestores", code)
    with pytest.raises(KubernetesError):
        stage.do(stage.runtime.save(stage.uid, look(stage)[1], WAITS))


# The final phase, the condition's reason, and the expected counts.
ENDS: list[tuple[RestorePhase, str, RestoreCounts]] = [
    (RestorePhase.COMPLETED, "RestoreSucceeded", RestoreCounts(succeeded=1)),
    (RestorePhase.FAILED, "RestoreFailed", RestoreCounts(failed=1)),
    (RestorePhase.FAILED, "RestoreUnknown", RestoreCounts(failed=1, unknown=1)),
    (RestorePhase.FAILED, "RestoreSealed", RestoreCounts(failed=1, sealed=1)),
    (RestorePhase.FAILED, "SealKeyRetired", RestoreCounts(failed=1, sealed=1)),
]


@pytest.mark.parametrize(("phase", "reason", "counts"), ENDS)
def test_a_restores_outcome_is_counted_once_when_its_final_status_is_first_saved(
    stage: OnApiInMemory, phase: RestorePhase, reason: str, counts: RestoreCounts
) -> None:
    """Saving the status again does not count, nor does finding it after a restart."""
    condition = Condition(
        type="RestoreComplete", status="False", reason=reason, message="x", last_transition_time=ENDED
    )
    status = RestoreStatus(
        phase=phase, start_time=ENDED - timedelta(seconds=90), completion_time=ENDED, conditions=(condition,)
    )
    for each in (WAITS, status, replace(status, message="again"), status):
        assert stage.do(stage.runtime.save(stage.uid, look(stage)[1], each))
    assert dict(stage.runtime.counts) == {(stage.namespace, CLUSTER): counts}
    stage.again()
    assert dict(stage.runtime.counts) == {}
    lasted = {(stage.namespace, CLUSTER): timedelta(seconds=90)} if counts.succeeded else {}
    assert last_restore_durations(stage.clusters.cache.all_restores()) == lasted
    needs_action = {(stage.namespace, CLUSTER): ENDED} if counts.unknown or counts.sealed else {}
    assert last_action_needed_times(stage.clusters.cache.all_restores()) == needs_action


@pytest.mark.parametrize(
    ("other", "minutes_later", "lasts"),
    [("RestoreSucceeded", 1, False), ("RestoreSucceeded", -1, True), ("RestoreFailed", 1, True)],
)
def test_a_retired_seal_key_needs_action_until_a_later_restore_completes(other, minutes_later, lasts):
    def restore(reason: str, ended: datetime) -> Any:
        condition = Condition(
            type="RestoreComplete", status="False", reason=reason, message="x", last_transition_time=ended
        )
        status = RestoreStatus(completion_time=ended, conditions=(condition,))
        return SimpleNamespace(namespace="vault", cluster=CLUSTER, read_status=lambda: status)

    restores = [restore("SealKeyRetired", ENDED), restore(other, ENDED + timedelta(minutes=minutes_later))]
    expected = {("vault", CLUSTER): ENDED} if lasts else {}
    assert last_action_needed_times(restores) == expected
    assert last_action_needed_times(restores, {"SealKeyRetired"}) == expected


def test_a_restores_outcome_is_not_counted_if_saving_it_conflicts(stage: OnApiInMemory) -> None:
    """The status was not written, so a later save could count the outcome a second time."""
    _, versions = look(stage)
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Validating"}})
    assert not stage.do(stage.runtime.save(stage.uid, versions, RestoreStatus(phase=RestorePhase.FAILED)))
    assert dict(stage.runtime.counts) == {}


def test_the_last_restore_duration_is_that_of_the_newest_completed_restore() -> None:
    """The order does not matter.

    Newer restores that failed, or that lack a start or end time, do not count.
    """
    ended = [("a", 5, 10, "Completed"), ("b", 9, 20, "Completed"), ("c", 12, 30, "Failed"), ("d", 7, 40, "")]
    known = [
        CachedRestore.from_json(
            {
                "metadata": {"name": name, "namespace": "vault", "uid": name, "resourceVersion": "1"},
                "spec": {"cluster": CLUSTER},
                "status": {
                    "phase": phase,
                    "startTime": f"2026-11-22T02:{minute:02}:00Z",
                    "completionTime": f"2026-11-22T02:{minute:02}:{seconds:02}Z",
                },
            }
        )
        for name, minute, seconds, phase in ended
    ]
    for field in ("startTime", "completionTime"):
        metadata = {"name": field.lower(), "namespace": "vault", "uid": field, "resourceVersion": "1"}
        status = {"phase": "Completed", field: "2026-11-22T03:00:00Z"}
        known.append(
            CachedRestore.from_json({"metadata": metadata, "spec": {"cluster": CLUSTER}, "status": status})
        )
    for restores in (known, known[::-1]):
        assert last_restore_durations(restores) == {("vault", CLUSTER): timedelta(seconds=20)}


# --- the lock ----------------------------------------------------------------------------------


def test_saving_a_restores_lock_is_refused_while_another_holders_lock_is_not_yet_cached(
    stage: OnApiInMemory,
) -> None:
    """Once the runtime has observed the other lock, the same save replaces it."""
    _, versions = look(stage)
    cluster = stage.server.find(CLUSTERS, stage.namespace, CLUSTER)
    assert cluster is not None
    upgrade = {"operation": "Upgrade", "holder": "openbaocluster/upgrade"}
    stage.server.put(CLUSTERS, cluster | {"status": {"operationLock": upgrade}})
    assert not stage.do(stage.runtime.save_lock(stage.uid, versions, LOCK))
    observed, versions = look(stage)
    assert observed.cluster is not None
    assert observed.cluster.lock is not None
    assert observed.cluster.lock.holder == "openbaocluster/upgrade"
    assert stage.do(stage.runtime.save_lock(stage.uid, versions, LOCK))
    changed = stage.server.find(CLUSTERS, stage.namespace, CLUSTER)
    assert changed is not None
    assert changed["status"] == {
        "operationLock": {"operation": "Restore", "holder": LOCK.holder, "message": RUN}
    }


def test_saving_the_lock_of_a_cluster_deleted_unseen_fails_and_forgets_the_cluster(
    stage: OnApiInMemory,
) -> None:
    """No watch event announced the deletion."""
    _, versions = look(stage)
    stage.server.remove(CLUSTERS, stage.namespace, CLUSTER)
    assert not stage.do(stage.runtime.save_lock(stage.uid, versions, LOCK))
    assert look(stage)[0].cluster is None


# --- runs --------------------------------------------------------------------------------------


@pytest.mark.parametrize("code", [403, 422])
@pytest.mark.parametrize("resource", ["jobs", "serviceaccounts", "networkpolicies"])
def test_a_refusal_to_create_a_restores_job_or_its_prerequisites_fails_the_run(
    stage: OnApiInMemory, resource: str, code: int
) -> None:
    """The prerequisites are the Job's ServiceAccount and NetworkPolicy.

    A quota, a webhook or a missing permission can cause the refusal. Deleting the run clears the failure.
    """
    failing(stage, "POST", resource, code)
    stage.do(stage.runtime.start(stage.uid, START))
    run = look(stage)[0].run
    assert run is not None
    assert (run.name, run.state) == (RUN, RunState.FINISHED)
    assert run.result is not None
    assert not run.result.succeeded
    assert "as the test wants it" in run.result.message
    stage.do(stage.runtime.start(stage.uid, START))
    assert stage.begun() == 0
    stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=RUN)))
    assert look(stage)[0].run is None


def test_a_restore_without_a_login_fails_as_an_invalid_document_without_a_job(stage: OnApiInMemory) -> None:
    """The message names the field."""
    uid = stage.request_restore("nobody", jwtAuthRole="")
    stage.do(stage.runtime.start(uid, StartRestore(name="restore-nobody")))
    run = stage.do(stage.runtime.observe(uid))[0].run
    assert run is not None
    assert run.result is not None
    assert (run.result.reason, run.result.exit_code) == ("InvalidDocument", 1)
    assert "spec.auth" in run.result.message
    assert stage.begun() == 0


def cluster_with(stage: OnApiInMemory, backup: Json, **status: object) -> None:
    """Replace the cluster's spec.backup and its status, and let the runtimes see the change."""
    cluster = stage.server.find(CLUSTERS, stage.namespace, CLUSTER)
    assert cluster is not None
    stage.server.put(CLUSTERS, cluster | {"spec": cluster["spec"] | {"backup": backup}, "status": status})
    stage._see()


def test_a_restore_starts_even_if_the_clusters_backup_schedule_is_invalid(stage: OnApiInMemory) -> None:
    """The restore needs only the valid parts of the document, such as the target for its safety backup."""
    target = {"provider": "s3", "bucket": "own"}
    cluster_with(stage, {"schedule": "0 0 30 2 *", "target": target}, upgrade={"to": "2.5.0"})
    observed, _ = look(stage)
    assert observed.cluster is not None
    assert (observed.cluster.document, observed.cluster_problems) == (None, ())
    assert observed.cluster_document is not None
    assert observed.cluster_document.status.upgrade is not None
    stage.do(stage.runtime.start(stage.uid, START))
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    settings = from_environment({each["name"]: each["value"] for each in containers(job)[0]["env"]})
    assert settings.safety is not None
    assert settings.safety.target.bucket == "own"


def test_an_invalid_cluster_target_is_a_problem_only_for_a_restore_with_a_safety_backup(
    stage: OnApiInMemory,
) -> None:
    """The safety backup would be stored in that target. The problem names the invalid field."""
    cluster_with(stage, {"schedule": "@daily", "target": {"provider": "s3"}})
    observed, _ = look(stage)
    assert observed.cluster_document is None
    assert "spec.backup.target.bucket" in {problem.path for problem in observed.cluster_problems}
    uid = stage.request_restore("alone", safetyBackup=False, jobTemplate={})
    assert stage.do(stage.runtime.observe(uid))[0].cluster_document is not None


def test_a_503_at_the_start_of_a_restore_raises_and_warns_once_without_failing_the_run(
    stage: OnApiInMemory,
) -> None:
    failing(stage, "POST", "jobs", 503)
    for _ in range(2):
        with pytest.raises(KubernetesError):
            stage.do(stage.runtime.start(stage.uid, START))
    assert look(stage)[0].run is None
    (event,) = stage.recorded_events(stage.uid)
    assert (event.reason, event.warning) == ("RestoreStartFailed", True)
    assert "as the test wants it" in event.message


@pytest.mark.parametrize("component", ["restore", "backup", None])
def test_a_foreign_job_with_the_runs_name_is_reported_as_a_conflict_and_not_deleted(
    stage: OnApiInMemory, component: str | None
) -> None:
    """The run is a restore's.

    The conflict clears once the Job is gone, even for an unlabelled Job, which causes no watch event.
    """
    labels = {"openbao.org/component": component} if component else {}
    names = {"name": RUN, "namespace": stage.namespace, "labels": labels}
    stage.server.put(JOBS, {"metadata": names, "spec": {}, "status": {}})
    stage.do(stage.runtime.start(stage.uid, START))
    observed, _ = look(stage)
    assert observed.run is None
    assert observed.conflicting_run is not None
    assert (observed.conflicting_run.is_managed, observed.conflicting_run.state) == (
        False,
        RunState.UNFINISHED,
    )
    stage.do(stage.runtime.discard(stage.uid, DiscardRun(name=RUN)))
    assert stage.begun() == 1, "one under way stays"
    stage.server.remove(JOBS, stage.namespace, RUN)
    if component:
        stage._see()
    assert look(stage)[0].conflicting_run is None


def test_discarding_a_restores_run_does_not_delete_another_job_that_took_its_name(
    stage: OnApiInMemory,
) -> None:
    stage.do(stage.runtime.start(stage.uid, START))
    stage.end(well=True)
    stage.remove_document(stage.uid)
    uid = stage.request_restore()
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    other = {**job["metadata"], "uid": "another"}
    stage.server.put(JOBS, job | {"metadata": other})
    stage.do(stage.runtime.discard(uid, DiscardRun(name=RUN)))
    assert stage.server.find(JOBS, stage.namespace, RUN) is not None


def test_deleting_a_restores_finished_run_does_not_change_another_job_that_took_its_name(
    stage: OnApiInMemory,
) -> None:
    """That Job may belong to a new restore with the same name."""
    stage.do(stage.runtime.start(stage.uid, START))
    stage.end(well=True)
    assert look(stage)[0].run is not None
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    stage.server.put(JOBS, job | {"metadata": job["metadata"] | {"uid": "another"}, "status": {}})
    before = stage.server.find(JOBS, stage.namespace, RUN)
    stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=RUN)))
    assert stage.server.find(JOBS, stage.namespace, RUN) == before


def made(stage: OnApiInMemory) -> ReleaseRun:
    """Create the run's suspended Job, and return the action that releases it."""
    stage.do(stage.runtime.start(stage.uid, START))
    run = look(stage)[0].run
    assert run is not None
    return ReleaseRun(name=RUN, uid=run.uid)


def test_a_released_job_that_someone_suspends_again_does_not_count_as_held(stage: OnApiInMemory) -> None:
    """A held Job is one that was created suspended, and has never been released to run.

    This restore may have begun, so the runtime neither releases nor discards its Job.
    """
    stage.do(stage.runtime.release(stage.uid, made(stage)))
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    assert job["spec"]["suspend"] is False
    run = look(stage)[0].run
    assert run is not None
    assert not run.suspended
    stage.server.put(JOBS, job | {"spec": {**job["spec"], "suspend": True}})
    stage._see()
    run = look(stage)[0].run
    assert run is not None
    assert (run.held, run.suspended, run.state) == (False, True, RunState.UNFINISHED)
    before = len(stage.server.requests)
    stage.do(stage.runtime.release(stage.uid, ReleaseRun(name=RUN, uid=run.uid)))
    stage.do(stage.runtime.discard(stage.uid, DiscardRun(name=RUN)))
    assert len(stage.server.requests) == before


@pytest.mark.parametrize("again", [False, True])
def test_releasing_a_job_deleted_unseen_does_not_release_a_same_named_successor(
    stage: OnApiInMemory, *, again: bool
) -> None:
    """A restore's Job is created suspended, and released later. No watch event announced the deletion."""
    release = made(stage)
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    stage.server.remove(JOBS, stage.namespace, RUN)
    if again:
        stage.server.put(JOBS, job | {"metadata": job["metadata"] | {"uid": "another"}})
    stage.do(stage.runtime.release(stage.uid, release))
    run = look(stage)[0].run
    assert (run is not None) == again
    assert run is None or (run.held and run.uid == "another")


@pytest.mark.parametrize("code", [403, 409, 422, 503])
def test_a_failed_release_of_a_suspended_job_raises_and_leaves_it_suspended(
    stage: OnApiInMemory, code: int
) -> None:
    """A restore's Job is created suspended, and is released by a patch, which fails twice here.

    The two failures record one event in total, except that a conflict records none: it resolves by itself.
    """
    release = made(stage)
    failing(stage, "PATCH", "jobs", code)
    for _ in range(2):
        with pytest.raises(KubernetesError):
            stage.do(stage.runtime.release(stage.uid, release))
    run = look(stage)[0].run
    assert run is not None
    assert run.held
    assert [event.reason for event in stage.recorded_events(stage.uid)] == ["RestoreStartFailed"] * (
        code != 409
    )


def test_failures_to_create_and_to_release_a_restores_job_each_record_an_event(stage: OnApiInMemory) -> None:
    """The two failures may have different causes."""
    works = stage.server.inject_fault
    failing(stage, "POST", "jobs", 503)
    with pytest.raises(KubernetesError):
        stage.do(stage.runtime.start(stage.uid, START))
    stage.server.inject_fault = works
    release = made(stage)
    failing(stage, "PATCH", "jobs", 403)
    with pytest.raises(KubernetesError):
        stage.do(stage.runtime.release(stage.uid, release))
    assert [event.reason for event in stage.recorded_events(stage.uid)] == ["RestoreStartFailed"] * 2


def test_a_suspended_job_that_another_manager_has_just_released_is_not_deleted(stage: OnApiInMemory) -> None:
    """A restore's Job is created suspended, and a manager that was paused still sees it that way.

    Its deletion is conditional on the resourceVersion that it saw, so the API server refuses it.
    """
    made(stage)
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    stage.server.put(JOBS, job | {"spec": {**job["spec"], "suspend": False}})
    stage.do(stage.runtime.discard(stage.uid, DiscardRun(name=RUN)))
    stage.do(stage.clusters.delete_run(stage.cluster_uid, DeleteRun(name=RUN)))
    run = look(stage)[0].run
    assert run is not None
    assert not run.held


def test_a_running_restores_job_missing_from_the_cache_is_looked_up_in_the_api(stage: OnApiInMemory) -> None:
    """The run counts as gone only if the API server does not have the Job either.

    Jobs are listed before restores, so a Job that was released in between is missing from the list.
    """
    stage.do(stage.runtime.release(stage.uid, made(stage)))
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    running = RestoreStatus(phase=RestorePhase.RUNNING, run_uid=job["metadata"]["uid"])
    assert stage.do(stage.runtime.save(stage.uid, look(stage)[1], running))
    stage.clusters.cache.remove_job(job)
    assert look(stage)[0].run is not None
    stage.server.remove(JOBS, stage.namespace, RUN)
    stage.clusters.cache.remove_job(job)
    assert look(stage)[0].run is None


# --- change notifications ----------------------------------------------------------------------


def test_the_restore_loop_is_notified_of_others_writes_refusals_and_deletion(
    stage: OnApiInMemory,
) -> None:
    """It is not notified of its own saves. The refusal is the API server's, of the restore's Job."""
    stage.changed.clear()
    assert stage.do(stage.runtime.save(stage.uid, look(stage)[1], WAITS))
    stage._see()
    assert stage.changed == []
    stage.server.put(RESTORES, there(stage) | {"spec": there(stage)["spec"]})
    stage._see()
    assert stage.changed == [stage.uid]
    failing(stage, "POST", "jobs", 403)
    stage.do(stage.runtime.start(stage.uid, START))
    assert stage.changed == [stage.uid] * 2
    stage.server.remove(RESTORES, stage.namespace, NAME)
    stage._see()
    assert stage.gone == [stage.uid]


# --- other behaviour ---------------------------------------------------------------------------


def test_a_restore_event_that_the_api_refuses_is_still_logged_with_a_warning(
    stage: OnApiInMemory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The refusal raises no error, since the status holds all the important facts."""
    logged: list[RecordEvent] = []
    monkeypatch.setattr(stage.runtime, "_report", lambda _, event: logged.append(event))
    failing(stage, "POST", "events", 403)
    stage.do(stage.runtime.record_event(stage.uid, RecordEvent(reason="RestoreStarted", message=RUN)))
    assert [(each.reason, each.warning) for each in logged] == [
        ("RestoreStarted", False),
        ("EventNotWritten", True),
    ]


def test_without_the_restore_crd_a_clusters_restores_are_unknown_rather_than_empty(
    stage: OnApiInMemory,
) -> None:
    """The manager must not conclude from an empty list that a restore's lock is stale."""
    observed, _ = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert observed.restores is not None
    failing(stage, "GET", "openbaorestores", 404)
    stage.again()
    observed, _ = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert observed.restores is None


def test_a_restores_job_is_owned_by_the_cluster_and_annotated_with_the_restores_uid(
    stage: OnApiInMemory,
) -> None:
    """The ServiceAccount and the NetworkPolicy are created before the Job."""
    stage.do(stage.runtime.start(stage.uid, START))
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    (owner,) = job["metadata"]["ownerReferences"]
    assert (owner["kind"], owner["uid"]) == ("OpenBaoCluster", stage.cluster_uid)
    assert job["metadata"]["annotations"]["openbao.org/restore-uid"] == stage.uid
    made = stage.server.request_summaries("POST")
    assert [resource for _, resource in made] == ["serviceaccounts", "networkpolicies", "jobs"]


def test_a_restores_job_recreated_by_another_manager_has_the_same_settings(stage: OnApiInMemory) -> None:
    """This matters because the second Job must be able to find the first one's safety backup."""
    settings = []
    for _ in range(2):
        stage.do(stage.runtime.start(stage.uid, START))
        job = stage.server.find(JOBS, stage.namespace, RUN)
        assert job is not None
        variables = {each["name"]: each["value"] for each in containers(job)[0]["env"]}
        settings.append(from_environment(variables))
        stage.remove_run()
        stage.again()
    assert settings[0] == settings[1]
    assert settings[0].accepted == datetime.fromisoformat(there(stage)["metadata"]["creationTimestamp"])


def containers(job: Json) -> list[Json]:
    """Return the containers of the Job's pod."""
    found: list[Json] = job["spec"]["template"]["spec"]["containers"]
    return found


def test_an_invalid_field_in_a_restores_status_is_ignored_and_the_phase_is_kept(stage: OnApiInMemory) -> None:
    """An unexpected value must neither look like a success nor cause the restore to start again."""
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Failed", "snapshotSize": "much"}})
    stage._see()
    assert look(stage)[0].status == replace(RestoreStatus(), phase=RestorePhase.FAILED)


def test_a_same_named_restore_in_the_other_api_group_is_a_copy_without_cluster_or_job(
    stage: OnApiInMemory,
) -> None:
    """The cluster and the Job belong to the original."""
    stage.do(stage.runtime.start(stage.uid, START))
    original, kind = there(stage), RESTORE_KINDS[1]
    stage.server.put(
        kind, original | {"apiVersion": kind[0], "metadata": original["metadata"] | {"uid": "2"}}
    )
    stage.again()
    copy, _ = stage.do(stage.runtime.observe("2"))
    assert (copy.copied, copy.cluster, copy.run, copy.conflicting_run) == (True, None, None, None)
    assert (look(stage)[0].copied, look(stage)[0].run.name) == (False, RUN)


def test_the_restore_hold_is_the_only_annotation_passed_on_in_the_clusters_document(
    stage: OnApiInMemory,
) -> None:
    """The runtime reads a cluster once for backups and once for restores. Both documents have the hold."""
    hold, cluster = {"openbao.org/restore-hold": "1"}, stage.server.find(CLUSTERS, stage.namespace, CLUSTER)
    stage.server.put(
        CLUSTERS, cluster | {"metadata": cluster["metadata"] | {"annotations": hold | {"a": "b"}}}
    )
    stage.again()
    seen, _ = look(stage)
    assert seen.cluster.document.metadata.annotations == seen.cluster_document.metadata.annotations == hold
