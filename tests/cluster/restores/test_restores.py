"""Restores from the creation of their documents to their results, as the API server shows them."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from tests.cluster.operator.site import JOBS, Site
from tests.cluster.operator.waits import forbid_jobs
from tests.cluster.restores.site import (
    KEY,
    is_under_way,
    path_of_restore,
    request_restore,
    restore_document,
    restore_event_reasons,
    restore_jobs,
    status_of_restore,
    until_phase,
    until_recorded,
    until_unlocked,
)
from tests.harness.kubernetes import pod_fates
from tests.harness.receivers import Hook

from bao_backup.core.server.nodes import StaleStandbys, Standby

pytestmark = pytest.mark.servers

SAFETY = "vault/prod/pre-restore-2026-11-23T02-00-00Z-0123abcd.snap"
WELL = pod_fates.Succeeds(safety_key=SAFETY)
#: How many seconds a test waits to see that something does not happen.
A_WHILE = 3.0


def test_a_restore_runs_one_job_under_the_lock_and_records_its_result(site: Site) -> None:
    site.node.decide(site.namespace, "bao", pod_fates.Hangs())
    uid = site.add()["metadata"]["uid"]
    request_restore(site, "back")
    with site.managed():
        site.until("the restore to be under way", lambda: is_under_way(site, "back"))
        assert until_phase(site, "back", "Running")["snapshotKey"] == KEY
        lock = site.status()["operationLock"]
        assert (lock["operation"], lock["holder"]) == ("Restore", "openbaorestore/back")
        site.node.decide(site.namespace, "bao", WELL)
        status = until_phase(site, "back", "Completed")
        until_unlocked(site)
        until_recorded(site, "back")
    assert (status["reason"], status["snapshotSize"]) == ("RestoreSucceeded", pod_fates.SIZE)
    assert status["safetyBackupKey"] == SAFETY
    (complete,) = [each for each in status["conditions"] if each["type"] == "RestoreComplete"]
    assert (complete["status"], complete["reason"]) == ("True", "RestoreSucceeded")
    (job,) = restore_jobs(site)
    assert job["metadata"]["ownerReferences"][0]["uid"] == uid
    assert job["spec"]["ttlSecondsAfterFinished"] > 3600
    assert restore_event_reasons(site, "back")[-2:] == ["RestoreStarted", "RestoreCompleted"]


@contextmanager
def notifying_operator(site: Site) -> Iterator[Hook]:
    """Run an operator that notifies a webhook, and yield the webhook."""
    site.plane.create(f"/api/v1/namespaces/{site.namespace}/configmaps", {"metadata": {"name": "told"}})
    site.bind(site.namespace, {("", "configmaps", "get"), ("", "configmaps", "patch")}, ["told"])
    with Hook() as hook:
        options = [f"--notify={hook.address}", "--notify-config-map=told"]
        operator = site.operator("telling", lease=True, options=options)
        operator.start()
        yield hook
        operator.stop()


def test_stale_standbys_after_a_restore_are_reported_in_status_event_and_notification(site: Site) -> None:
    """The restore still counts as completed."""
    stale = StaleStandbys(nodes=(Standby(name="bao-1", raft_address="bao-1.bao.here.svc:8201"),))
    site.node.decide(site.namespace, "bao", pod_fates.Succeeds(stale_standbys=stale))
    site.add()
    request_restore(site, "back")
    with notifying_operator(site) as hook:
        status = until_phase(site, "back", "Completed")
        until_recorded(site, "back")
        site.until("the notification", hook.notifications)
    (restart,) = [each for each in status["conditions"] if each["type"] == "RestartRequired"]
    assert "kubectl -n here delete pod bao-1" in restart["message"]
    assert restore_event_reasons(site, "back")[-2:] == ["RestoreCompleted", "StaleStandbys"]
    assert hook.notifications() == [("firing", "StaleStandbys", f"{site.namespace}/bao")]


def test_a_backup_requested_during_a_restore_waits_and_runs_afterwards(site: Site) -> None:
    site.node.decide(site.namespace, "bao", pod_fates.Hangs())
    site.add()
    request_restore(site, "back")
    with site.managed():
        site.until("the restore to be under way", lambda: is_under_way(site, "back"))
        site.trigger_backup()
        site.until("the backup to wait", lambda: site.backup().get("waiting"))
        assert site.backup()["waiting"]["reason"] == "RestoreInProgress"
        assert site.jobs() == []
        site.node.decide(site.namespace, "bao", WELL)
        assert site.until_settled()["successfulBackups"] == 1
    assert status_of_restore(site, "back")["phase"] == "Completed"


def test_a_restore_waits_for_a_running_backup_even_with_override_operation_lock(site: Site) -> None:
    """The override is meant only for the lock of an operation that has died."""
    site.node.decide(site.namespace, "bao", pod_fates.Hangs())
    site.add(trigger="please")
    with site.managed():
        site.until("the backup to be under way", lambda: [j for j in site.jobs() if j["status"].get("ready")])
        request_restore(site, "back", force=True, overrideOperationLock=True)
        status = until_phase(site, "back", "Validating")
        assert status["reason"] == "BackupRunning"
        time.sleep(A_WHILE)
        assert restore_jobs(site) == []
        assert site.status()["operationLock"]["operation"] == "Backup"
        site.node.decide(site.namespace, "bao", WELL)
        until_phase(site, "back", "Completed")
        assert site.until_settled()["successfulBackups"] == 1


def test_a_running_restore_continues_and_keeps_the_lock_if_its_document_is_deleted(site: Site) -> None:
    """When the Job finishes, the lock is released, and the Job gets a time to live."""
    site.node.decide(site.namespace, "bao", pod_fates.Hangs())
    site.add()
    request_restore(site, "back")
    with site.managed():
        site.until("the restore to be under way", lambda: is_under_way(site, "back"))
        site.delete(path_of_restore(site, "back"))
        site.trigger_backup()
        site.until("the backup to wait", lambda: site.backup().get("waiting"))
        time.sleep(A_WHILE)
        assert is_under_way(site, "back")
        assert site.status()["operationLock"]["holder"] == "openbaorestore/back"
        assert site.jobs() == []
        site.node.decide(site.namespace, "bao", WELL)
        assert site.until_settled()["successfulBackups"] == 1
        until_unlocked(site)
        job = until_recorded(site, "back")
    assert job["spec"]["ttlSecondsAfterFinished"] > 3600


def test_two_restores_of_one_cluster_run_one_after_the_other_oldest_first(site: Site) -> None:
    site.node.decide(site.namespace, "bao", pod_fates.Hangs())
    site.add()
    request_restore(site, "z-first")
    time.sleep(1.1)  # creation times have whole seconds
    request_restore(site, "a-second")
    with site.managed():
        site.until("the first to be under way", lambda: is_under_way(site, "z-first"))
        assert until_phase(site, "a-second", "Validating")["reason"] == "RestoreInProgress"
        time.sleep(A_WHILE)
        assert len(restore_jobs(site)) == 1
        site.node.decide(site.namespace, "bao", WELL)
        first = until_phase(site, "z-first", "Completed")
        second = until_phase(site, "a-second", "Completed")
        until_unlocked(site)
    assert first["completionTime"] <= second["startTime"]
    assert len(restore_jobs(site)) == 2


def test_a_restore_takes_another_operations_lock_only_with_override_operation_lock(site: Site) -> None:
    """Without the override, the restore waits. With it, an event and a condition record the takeover."""
    lock = {"operation": "Upgrade", "holder": "openbaocluster/upgrade", "message": "2.5.0"}
    for cluster in ("waits", "takes"):
        site.add(cluster)
        site.set_status({"operationLock": lock}, cluster)
    request_restore(site, "back-waits", "waits", force=True)
    request_restore(site, "back-takes", "takes", force=True, overrideOperationLock=True)
    with site.managed():
        status = until_phase(site, "back-takes", "Completed")
        until_unlocked(site, "takes")
        assert until_phase(site, "back-waits", "Validating")["reason"] == "OperationLocked"
        site.until("the event", lambda: "OperationLockBlocked" in restore_event_reasons(site, "back-waits"))
        site.until_at_rest()
        assert site.status("waits")["operationLock"] == lock
        assert restore_jobs(site, "back-waits") == []
        site.set_status({"operationLock": None}, "waits")
        until_phase(site, "back-waits", "Completed")
    (override,) = [each for each in status["conditions"] if each["type"] == "OperationLockOverride"]
    assert (override["status"], override["reason"]) == ("True", "OperationLockOverridden")
    assert "openbaocluster/upgrade" in override["message"]
    assert restore_event_reasons(site, "back-takes").count("OperationLockOverride") == 1
    assert "OperationLockOverride" not in restore_event_reasons(site, "back-waits")


@pytest.mark.parametrize("job_is_kept", [True, False], ids=["job-kept", "job-gone"])
@pytest.mark.parametrize("well", [True, False], ids=["completed", "failed"])
def test_a_finished_restore_is_not_run_again_by_a_new_manager(
    site: Site, well: bool, job_is_kept: bool
) -> None:
    """This holds whether or not its Job still exists."""
    site.node.decide(site.namespace, "bao", WELL if well else pod_fates.Fails("RestoreRefused"))
    site.add()
    request_restore(site, "back")
    with site.managed():
        status = until_phase(site, "back", "Completed" if well else "Failed")
        until_unlocked(site)
        job = until_recorded(site, "back")
    if not job_is_kept:
        site.delete(f"{JOBS.format(site.namespace)}/{job['metadata']['name']}")
        site.until("the Job to be gone", lambda: not restore_jobs(site))
    with site.managed():
        site.trigger_backup("after")  # makes the manager reconcile the cluster
        site.until_settled()
        site.until_at_rest()
    assert status_of_restore(site, "back") == status
    assert [each["metadata"]["uid"] for each in restore_jobs(site)] == (
        [job["metadata"]["uid"]] if job_is_kept else []
    )


def test_after_a_crash_in_mid_restore_the_next_manager_completes_the_same_job(site: Site) -> None:
    site.node.decide(site.namespace, "bao", pod_fates.Hangs())
    site.add()
    request_restore(site, "back")
    with site.managed() as operator:
        site.until("the restore to be under way", lambda: is_under_way(site, "back"))
        operator.kill()
    (before,) = restore_jobs(site)
    site.node.decide(site.namespace, "bao", WELL)
    with site.managed():
        until_phase(site, "back", "Completed")
        until_unlocked(site)
    (after,) = restore_jobs(site)
    assert after["metadata"]["uid"] == before["metadata"]["uid"]


def test_a_restore_job_without_a_result_is_reported_as_unknown_and_not_retried(site: Site) -> None:
    """Nobody knows whether the server accepted the snapshot."""
    site.node.decide(site.namespace, "bao", pod_fates.SaysNothing())
    site.add()
    request_restore(site, "back")
    with notifying_operator(site) as hook:
        status = until_phase(site, "back", "Failed")
        until_unlocked(site)
        site.until("the notification", hook.notifications)
    (complete,) = [each for each in status["conditions"] if each["type"] == "RestoreComplete"]
    assert (complete["status"], complete["reason"]) == ("Unknown", "RestoreUnknown")
    assert hook.notifications() == [("firing", "RestoreFailed", f"{site.namespace}/bao")]
    assert len(restore_jobs(site)) == 1


def test_a_restore_whose_job_is_refused_by_a_quota_fails_and_frees_the_lock(site: Site) -> None:
    forbid_jobs(site.plane, site.namespace)
    site.add()
    request_restore(site, "back")
    with site.managed():
        status = until_phase(site, "back", "Failed")
        until_unlocked(site)
    assert status["reason"] == "KubernetesDenied"
    assert "quota" in status["message"]
    assert restore_jobs(site) == []


def test_a_restore_document_that_is_deleted_and_recreated_gets_a_new_job(site: Site) -> None:
    site.node.decide(site.namespace, "bao", WELL)
    site.add()
    request_restore(site, "back")
    with site.managed():
        until_phase(site, "back", "Completed")
        (before,) = restore_jobs(site)
        site.delete(path_of_restore(site, "back"))
        request_restore(site, "back")
        site.until("another Job", lambda: restore_jobs(site) and restore_jobs(site) != [before])
        until_phase(site, "back", "Completed")
        until_unlocked(site)
    (after,) = restore_jobs(site)
    assert after["metadata"]["uid"] != before["metadata"]["uid"]


def test_a_restore_document_recreated_by_velero_fails_without_a_job(site: Site) -> None:
    """The document has the labels that Velero sets, and fails as DocumentCopied.

    Such a copy has no status, so running it would overwrite everything written since the original restore.
    """
    site.add()
    document = restore_document(site, "back")
    document["metadata"]["labels"] = {"velero.io/backup-name": "daily", "velero.io/restore-name": "daily-1"}
    site.create(document)
    with site.managed():
        status = until_phase(site, "back", "Failed")
        site.until_at_rest()
    assert status["reason"] == "DocumentCopied"
    assert restore_jobs(site) == []
