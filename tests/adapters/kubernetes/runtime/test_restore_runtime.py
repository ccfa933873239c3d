"""The runtime of restores on Kubernetes, with faults between it and the API server."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.api.in_memory import Answer
from tests.contracts.runtime.kubernetes_restores import CLUSTER, NAME, RUN, OnApiInMemory
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, JOBS, RESTORE_KINDS, RESTORES
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.adapters.kubernetes.runtime.counters import RestoreCounts, last_restore_durations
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
    """An API with one cluster and one restore, and runtimes that have listed both."""
    opened = OnApiInMemory()
    yield opened
    opened.close()


def look(stage: OnApiInMemory) -> tuple[ObservedRestore, RestoreVersions]:
    """The present observation of the restore."""
    return stage.do(stage.runtime.observe(stage.uid))


def there(stage: OnApiInMemory) -> Json:
    """The restore's object."""
    found = stage.server.find(RESTORES, stage.namespace, NAME)
    assert found is not None
    return found


def failing(stage: OnApiInMemory, method: str, resource: str, code: int) -> None:
    """From now on these requests fail."""

    async def inject_fault(request: ApiRequest) -> Answer | None:
        fits = (request.method, request.resource) == (method, resource)
        return (code, failure(code, "", "as the test wants it")) if fits else None

    stage.server.inject_fault = inject_fault


# --- save --------------------------------------------------------------------------------------


def test_a_status_over_a_change_that_was_not_told(stage: OnApiInMemory) -> None:
    """A write over an unknown change is refused, and the cache is refreshed."""
    _, versions = look(stage)
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Unknown"}})
    assert not stage.do(stage.runtime.save(stage.uid, versions, WAITS))
    assert there(stage)["status"] == {"phase": "Unknown"}
    observed, versions = look(stage)
    assert observed.status.phase is RestorePhase.UNKNOWN
    assert stage.do(stage.runtime.save(stage.uid, versions, WAITS))


def test_a_restore_that_was_deleted_and_not_told(stage: OnApiInMemory) -> None:
    """Nothing is saved, the cache is updated, and the cluster does not wait for it any more."""
    _, versions = look(stage)
    stage.server.remove(RESTORES, stage.namespace, NAME)
    assert not stage.do(stage.runtime.save(stage.uid, versions, WAITS))
    with pytest.raises(InternalError):
        look(stage)
    observed, _ = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert observed.restores == ()


def test_what_others_wrote_beside_it_stays(stage: OnApiInMemory) -> None:
    """Fields of a later version are theirs."""
    theirs = {"execution": {"stage": "Prepared"}}
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Pending", **theirs}})
    stage.again()
    assert stage.do(stage.runtime.save(stage.uid, look(stage)[1], WAITS))
    assert there(stage)["status"] == theirs | {
        "phase": "Validating",
        "reason": "OperationLocked",
        "message": "it waits",
    }


def test_a_status_that_the_schema_has_no_room_for_settles(stage: OnApiInMemory) -> None:
    """The existing operator's CRD drops our fields: they are remembered, and not sent again and again."""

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
def test_a_save_that_fails_is_an_error(stage: OnApiInMemory, code: int) -> None:
    """The caller gets the error, and retries."""
    failing(stage, "PATCH", "openbaorestores", code)
    with pytest.raises(KubernetesError):
        stage.do(stage.runtime.save(stage.uid, look(stage)[1], WAITS))


# unknown, sealed, failed otherwise, succeeded: how it ended, and the condition's reason -> the counts
ENDS: list[tuple[RestorePhase, str, RestoreCounts]] = [
    (RestorePhase.COMPLETED, "RestoreSucceeded", RestoreCounts(succeeded=1)),
    (RestorePhase.FAILED, "RestoreFailed", RestoreCounts(failed=1)),
    (RestorePhase.FAILED, "RestoreUnknown", RestoreCounts(failed=1, unknown=1)),
    (RestorePhase.FAILED, "RestoreSealed", RestoreCounts(failed=1, sealed=1)),
]


@pytest.mark.parametrize(("phase", "reason", "counts"), ENDS)
def test_an_end_is_counted_once(
    stage: OnApiInMemory, phase: RestorePhase, reason: str, counts: RestoreCounts
) -> None:
    """When it is written, and not when it is written again, or found so."""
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


def test_an_end_that_is_refused_is_not_counted(stage: OnApiInMemory) -> None:
    """It is not written, and the next round decides again."""
    _, versions = look(stage)
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Validating"}})
    assert not stage.do(stage.runtime.save(stage.uid, versions, RestoreStatus(phase=RestorePhase.FAILED)))
    assert dict(stage.runtime.counts) == {}


def test_the_last_duration_is_that_of_the_newest_success() -> None:
    """The order of events does not matter. Failed restores, and those without times, do not count."""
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
    for restores in (known, known[::-1]):
        assert last_restore_durations(restores) == {("vault", CLUSTER): timedelta(seconds=20)}


# --- the lock ----------------------------------------------------------------------------------


def test_a_lock_over_a_change_that_was_not_told(stage: OnApiInMemory) -> None:
    """Another holder's lock is never overwritten unseen."""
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


def test_a_cluster_that_was_deleted_and_not_told(stage: OnApiInMemory) -> None:
    """No lock is written, and the restore sees that its cluster is gone."""
    _, versions = look(stage)
    stage.server.remove(CLUSTERS, stage.namespace, CLUSTER)
    assert not stage.do(stage.runtime.save_lock(stage.uid, versions, LOCK))
    assert look(stage)[0].cluster is None


# --- runs --------------------------------------------------------------------------------------


@pytest.mark.parametrize("code", [403, 422])
@pytest.mark.parametrize("resource", ["jobs", "serviceaccounts", "networkpolicies"])
def test_a_run_that_is_refused_has_ended(stage: OnApiInMemory, resource: str, code: int) -> None:
    """A refusal by a quota, a webhook or a missing right is the run's result, until it is deleted."""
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


def test_a_document_that_cannot_run_on_kubernetes_has_ended(stage: OnApiInMemory) -> None:
    """It names each field."""
    uid = stage.request_restore("nobody", jwtAuthRole="")
    stage.do(stage.runtime.start(uid, StartRestore(name="restore-nobody")))
    run = stage.do(stage.runtime.observe(uid))[0].run
    assert run is not None
    assert run.result is not None
    assert (run.result.reason, run.result.exit_code) == ("InvalidDocument", 1)
    assert "spec.auth" in run.result.message
    assert stage.begun() == 0


def cluster_with(stage: OnApiInMemory, backup: Json, **status: object) -> None:
    """The cluster's backups are these now."""
    cluster = stage.server.find(CLUSTERS, stage.namespace, CLUSTER)
    assert cluster is not None
    stage.server.put(CLUSTERS, cluster | {"spec": cluster["spec"] | {"backup": backup}, "status": status})
    stage._see()


def test_a_cluster_that_is_wrong_for_backups_alone(stage: OnApiInMemory) -> None:
    """The valid parts of its document are enough for the restore."""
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


def test_a_cluster_that_is_wrong_where_the_restore_needs_it(stage: OnApiInMemory) -> None:
    """Without a valid location for the safety backup, no Job is created, and each wrong field is named."""
    cluster_with(stage, {"schedule": "@daily", "target": {"provider": "s3"}})
    observed, _ = look(stage)
    assert observed.cluster_document is None
    assert "spec.backup.target.bucket" in {problem.path for problem in observed.cluster_problems}
    uid = stage.request_restore("alone", safetyBackup=False, jobTemplate={})
    assert stage.do(stage.runtime.observe(uid))[0].cluster_document is not None


def test_a_start_that_fails_is_tried_again(stage: OnApiInMemory) -> None:
    """A broken API server does not fail the restore. The reason is reported once."""
    failing(stage, "POST", "jobs", 503)
    for _ in range(2):
        with pytest.raises(KubernetesError):
            stage.do(stage.runtime.start(stage.uid, START))
    assert look(stage)[0].run is None
    (event,) = stage.recorded_events(stage.uid)
    assert (event.reason, event.warning) == ("RestoreStartFailed", True)
    assert "as the test wants it" in event.message


@pytest.mark.parametrize("component", ["restore", "backup", None])
def test_a_job_of_somebody_else_has_the_name(stage: OnApiInMemory, component: str | None) -> None:
    """It is reported, never used as ours, and its deletion is noticed without an event."""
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


def test_another_job_took_its_place_before_it_was_discarded(stage: OnApiInMemory) -> None:
    """Only the observed Job is deleted, not another one of that name."""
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


def test_another_job_took_its_place_before_it_was_forgotten(stage: OnApiInMemory) -> None:
    """The run of a new restore with the same name does not count as the recorded one."""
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
    """Create the run, and return the action that releases it."""
    stage.do(stage.runtime.start(stage.uid, START))
    run = look(stage)[0].run
    assert run is not None
    return ReleaseRun(name=RUN, uid=run.uid)


def test_a_release_says_that_it_was_one(stage: OnApiInMemory) -> None:
    """So a Job that somebody suspends during the restore does not count as one that never began."""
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
def test_a_release_of_a_job_that_was_deleted_and_not_told(stage: OnApiInMemory, *, again: bool) -> None:
    """Another of its name is not released in its place."""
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
def test_a_release_that_fails_is_tried_again(stage: OnApiInMemory, code: int) -> None:
    """The Job stays suspended, and the error is reported once. A conflict passes by itself."""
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


def test_a_start_and_a_release_that_fail_are_told_each(stage: OnApiInMemory) -> None:
    """The two failures may have different reasons."""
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


def test_a_held_job_that_another_released_is_not_removed(stage: OnApiInMemory) -> None:
    """A manager that was paused saw it suspended. It reads the Job again first."""
    made(stage)
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    stage.server.put(JOBS, job | {"spec": {**job["spec"], "suspend": False}})
    stage.do(stage.runtime.discard(stage.uid, DiscardRun(name=RUN)))
    stage.do(stage.clusters.delete_run(stage.cluster_uid, DeleteRun(name=RUN)))
    run = look(stage)[0].run
    assert run is not None
    assert not run.held


def test_a_run_is_asked_for_before_it_is_said_to_be_gone(stage: OnApiInMemory) -> None:
    """Jobs are listed before restores: one that was released in between is not in the list."""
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


# --- who is told -------------------------------------------------------------------------------


def test_the_loop_of_restores_is_told(stage: OnApiInMemory) -> None:
    """Of a change of the document, of a run that was refused, and of its end; not of our own status."""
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


# --- the rest ----------------------------------------------------------------------------------


def test_an_event_that_is_refused_stops_nothing(stage: OnApiInMemory) -> None:
    """The status has all important facts, and the event is in the log."""
    failing(stage, "POST", "events", 403)
    stage.do(stage.runtime.record_event(stage.uid, RecordEvent(reason="RestoreStarted", message=RUN)))


def test_where_there_are_no_restores_nothing_is_said_of_them(stage: OnApiInMemory) -> None:
    """Without the CRD, the manager does not judge the locks of restores."""
    observed, _ = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert observed.restores is not None
    failing(stage, "GET", "openbaorestores", 404)
    stage.again()
    observed, _ = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert observed.restores is None


def test_the_job_is_the_clusters_and_of_the_restore(stage: OnApiInMemory) -> None:
    """It names both, and its policy and account are those for restores."""
    stage.do(stage.runtime.start(stage.uid, START))
    job = stage.server.find(JOBS, stage.namespace, RUN)
    assert job is not None
    (owner,) = job["metadata"]["ownerReferences"]
    assert (owner["kind"], owner["uid"]) == ("OpenBaoCluster", stage.cluster_uid)
    assert job["metadata"]["annotations"]["openbao.org/restore-uid"] == stage.uid
    made = stage.server.request_summaries("POST")
    assert [resource for _, resource in made] == ["serviceaccounts", "networkpolicies", "jobs"]


def test_every_start_of_a_restore_works_with_the_same_settings(stage: OnApiInMemory) -> None:
    """Even if another manager had to create its Job again, it finds its earlier safety backup."""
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
    """Those of the Job's pod."""
    found: list[Json] = job["spec"]["template"]["spec"]["containers"]
    return found


def test_a_status_is_read_as_far_as_it_can_be(stage: OnApiInMemory) -> None:
    """An unexpected value is neither a success nor a reason to start again."""
    stage.server.put(RESTORES, there(stage) | {"status": {"phase": "Failed", "snapshotSize": "much"}})
    stage._see()
    assert look(stage)[0].status == replace(RestoreStatus(), phase=RestorePhase.FAILED)


def test_the_same_restore_in_the_other_group_is_a_copy(stage: OnApiInMemory) -> None:
    """It sees neither the cluster nor the Job, which are the original's."""
    stage.do(stage.runtime.start(stage.uid, START))
    original, kind = there(stage), RESTORE_KINDS[1]
    stage.server.put(
        kind, original | {"apiVersion": kind[0], "metadata": original["metadata"] | {"uid": "2"}}
    )
    stage.again()
    copy, _ = stage.do(stage.runtime.observe("2"))
    assert (copy.copied, copy.cluster, copy.run, copy.conflicting_run) == (True, None, None, None)
    assert (look(stage)[0].copied, look(stage)[0].run.name) == (False, RUN)


def test_a_hold_of_the_cluster_reaches_backups_and_restores(stage: OnApiInMemory) -> None:
    """Of its annotations, the document has only this one."""
    hold, cluster = {"openbao.org/restore-hold": "1"}, stage.server.find(CLUSTERS, stage.namespace, CLUSTER)
    stage.server.put(
        CLUSTERS, cluster | {"metadata": cluster["metadata"] | {"annotations": hold | {"a": "b"}}}
    )
    stage.again()
    seen, _ = look(stage)
    assert seen.cluster.document.metadata.annotations == seen.cluster_document.metadata.annotations == hold
