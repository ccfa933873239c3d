"""Runs that fail, are deleted or cannot be created are reported, and leave no lock."""

import time
from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any

import pytest
from tests.cluster.commands.test_manager import status
from tests.cluster.conftest import Sites
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import faults_in
from tests.cluster.operator.site import CLUSTERS, JOBS, Site
from tests.cluster.operator.waits import allow_jobs, forbid_jobs
from tests.deploy.installs import RIGHTS
from tests.harness.kubernetes import pod_fates

from bao_backup.core.run.outcome import RetentionOutcome

pytestmark = pytest.mark.servers

DAY = 24 * 3600


@pytest.fixture(scope="module")
def operator(shared_site: Site) -> Iterator[Operator]:
    """One manager for all tests that do not change its namespace."""
    with shared_site.operator() as operator:
        yield operator


def until_failed(site: Site, cluster: str, reason: str, *, failures: int = 1) -> dict[str, Any]:
    """Wait until the status reports the failure. Returns `status.backup`."""

    def is_reported() -> bool:
        backup = site.backup(cluster)
        return (backup.get("lastFailureReason"), backup.get("consecutiveFailures")) == (reason, failures)

    site.until(f"{cluster}'s failure {reason}", is_reported)
    return site.backup(cluster)


# --- how runs end ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("fate", "reason", "words"),
    [
        (pod_fates.Fails("LoginFailed", "log in: denied", 2), "LoginFailed", "log in: denied"),
        (pod_fates.SaysNothing(exit_code=1), "NoResult", "exit code 1"),
        (pod_fates.SaysNothing(exit_code=137, reason="OOMKilled"), "OutOfMemory", "memory"),
    ],
    ids=["its-word", "no-word", "out-of-memory"],
)
def test_a_failed_manual_run_is_reported_in_status_and_event_and_is_not_retried(
    shared_site: Site, operator: Operator, fate: pod_fates.Fate, reason: str, words: str
) -> None:
    site, cluster = shared_site, f"fails-{reason.lower()}"
    site.node.decide(site.namespace, cluster, fate)
    site.add(cluster, trigger="please")
    backup = until_failed(site, cluster, reason)
    assert words in backup["lastFailureMessage"]
    ready = site.condition("BackupReady", cluster)
    assert (ready["status"], ready["reason"]) == ("False", reason)
    assert backup["attempt"]["settled"] is True
    assert "operationLock" not in site.status(cluster)
    assert site.until_event("BackupFailed", cluster) == [f"{reason}: {backup['lastFailureMessage']}"]
    site.until_settled(cluster)
    assert operator.running


def test_a_failed_scheduled_run_frees_the_lock_and_plans_a_retry_in_a_minute(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "fails-slot"
    site.node.decide(site.namespace, cluster, pod_fates.Fails())
    site.add(cluster)
    site.until("the cluster to be known", lambda: site.backup(cluster).get("nextScheduledBackup"))
    site.let_a_slot_be_due(cluster)
    backup = until_failed(site, cluster, "SnapshotFailed")
    attempt = backup["attempt"]
    assert "settled" not in attempt
    again = datetime.fromisoformat(attempt["retryAt"]) - datetime.fromisoformat(backup["lastFailureTime"])
    assert timedelta(seconds=58) < again < timedelta(seconds=62)
    assert "operationLock" not in site.status(cluster)
    assert "retrying at" in site.until_event("BackupFailed", cluster)[0]
    # Its retries would fail during later tests.
    site.until_settled(cluster)
    site.delete(f"{CLUSTERS.format(site.namespace)}/{cluster}")
    assert operator.running


def test_retention_results_appear_in_a_condition_an_event_and_the_metrics(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "retention"
    outcome = RetentionOutcome(kept=7, dropped=("a.snap", "b.snap"))
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds(retention=outcome))
    site.add(cluster, trigger="please")
    site.until_settled(cluster)
    condition = site.condition("RetentionEnforced", cluster)
    assert (condition["status"], condition["message"]) == ("True", "7 kept, 2 dropped")
    assert site.event_messages("RetentionApplied", cluster) == ["7 kept, 2 dropped"]

    def counted() -> list[str]:
        dropped = [line for line in operator.metrics().splitlines() if "dropped" in line or "deleted" in line]
        return [line for line in dropped if f'name="{cluster}"' in line and line.endswith(" 2.0")]

    site.until("the metric", counted)


# --- history -----------------------------------------------------------------------------------


def test_jobs_within_the_history_limit_get_a_ttl_of_a_day_and_older_ones_are_deleted(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "history"
    site.add(cluster, historyLimit=2)
    names: list[str] = []
    for run in range(1, 5):
        site.trigger_backup(f"run {run}", cluster)
        site.until("the success", lambda: site.backup(cluster).get("successfulBackups") == run)  # noqa: B023 - used at once
        names.append(site.backup(cluster)["attempt"]["name"])
        site.until("the request to be gone", lambda: "acceptedTrigger" not in site.backup(cluster))
    site.until("two to be left", lambda: len(site.jobs(cluster)) == 2)
    site.until_at_rest()
    left = {job["metadata"]["name"]: job["spec"]["ttlSecondsAfterFinished"] for job in site.jobs(cluster)}
    assert left == dict.fromkeys(names[-2:], DAY)
    assert operator.running


# --- objects that are deleted during a run -----------------------------------------------------


def test_a_running_job_that_is_deleted_is_recreated_and_yields_one_backup(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "job-gone"
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.add(cluster, trigger="please")
    site.until("the run", lambda: [job for job in site.jobs(cluster) if job["status"].get("ready")])
    (job,) = site.jobs(cluster)
    site.delete(f"{JOBS.format(site.namespace)}/{job['metadata']['name']}")
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds())
    site.until_settled(cluster)
    (again,) = site.jobs(cluster)
    assert again["metadata"]["name"] == job["metadata"]["name"]
    assert again["metadata"]["uid"] != job["metadata"]["uid"]
    assert faults_in(site, cluster) == {}
    assert operator.running


def test_deleting_a_cluster_during_a_run_removes_its_job_and_frees_its_name(
    shared_site: Site, operator: Operator
) -> None:
    """A new cluster of the same name is then backed up without a warning or an error in the log."""
    site, cluster = shared_site, "cluster-gone"
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.add(cluster, trigger="please")
    site.until("the run", lambda: [job for job in site.jobs(cluster) if job["status"].get("ready")])
    site.delete(f"{CLUSTERS.format(site.namespace)}/{cluster}")
    account = f"/api/v1/namespaces/{site.namespace}/serviceaccounts/{cluster}-backup-serviceaccount"
    site.until("the Job to be gone", lambda: site.jobs(cluster) == [])
    site.until("its account to be gone", lambda: site.plane.request("GET", account).status == 404)
    site.until_at_rest(quiet=1)
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds())
    before = len(operator.lines())
    site.add(cluster, trigger="please")
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    about_it = [line for line in operator.lines()[before:] if line["level"] != "info"]
    assert about_it == []


# --- refusals by the API server ----------------------------------------------------------------


def test_a_job_refused_by_a_quota_fails_the_run_names_the_quota_and_frees_the_lock(site: Site) -> None:
    """Once the quota is deleted, another request succeeds. The metrics count both runs."""
    forbid_jobs(site.plane, site.namespace)
    with site.managed() as operator:
        site.add(trigger="please")
        backup = until_failed(site, "bao", "KubernetesDenied")
        assert "exceeded quota" in backup["lastFailureMessage"]
        assert "operationLock" not in site.status()
        assert site.jobs() == []
        site.until_at_rest()
        assert site.backup()["consecutiveFailures"] == 1
        assert f'namespace="{site.namespace}",reason="KubernetesDenied"' in operator.metrics()
        allow_jobs(site.plane, site.namespace)
        site.trigger_backup("again")
        site.until("the success", lambda: site.backup().get("successfulBackups") == 1)
        labels = f'{{name="bao",namespace="{site.namespace}"}}'
        counters = {f"openbao_backup_{outcome}_total{labels} 1.0" for outcome in ("failure", "success")}
        site.until("both runs in the metrics", lambda: counters <= set(operator.metrics().splitlines()))


def test_the_hint_for_an_orphaned_account_and_policy_leads_to_a_successful_run(site: Site) -> None:
    """The manager may not delete them, so OpenShift's check of owners does not let it adopt them."""
    with site.managed():
        site.add(trigger="please")
        site.until_settled("bao")
        site.plane.kubectl("delete", "openbaocluster", "bao", "-n", site.namespace, "--cascade=orphan")
        site.add()
        orphans = [("serviceaccount", "bao-backup-serviceaccount"), ("networkpolicy", "bao-bao-backup")]
        for failures, (kind, name) in enumerate(orphans, 1):
            site.trigger_backup(kind)
            message = until_failed(site, "bao", "KubernetesDenied", failures=failures)["lastFailureMessage"]
            assert f'"{name}" is forbidden' in message
            assert message.endswith("delete it, and the next run creates it again")
            assert "delete that object instead" in status(site).out
            site.plane.delete(kind, name, site.namespace)
        site.trigger_backup("again")
        site.until("the success", lambda: site.backup().get("consecutiveFailures", 0) == 0)


def test_a_run_in_a_terminating_namespace_fails_without_affecting_other_namespaces(sites: Sites) -> None:
    """The reason is NamespaceTerminating, and the lock is released.

    Once the namespace is gone, the metrics report the removed document.
    """
    site, ending = sites.make(everywhere=True), sites.make()
    document = ending.document()
    document["metadata"]["finalizers"] = ["example.com/stays"]
    ending.create(document)
    with site.managed() as operator:
        site.until("both to be known", lambda: ending.backup().get("nextScheduledBackup"))
        ending.delete(f"/api/v1/namespaces/{ending.namespace}")
        site.until("the namespace to end", lambda: "deletionTimestamp" in ending.cluster()["metadata"])
        ending.trigger_backup("please")
        site.until("the failure", lambda: ending.backup().get("consecutiveFailures"))
        assert ending.backup()["lastFailureReason"] == "NamespaceTerminating"
        assert "operationLock" not in ending.status()
        site.add(trigger="please")
        site.until_settled()
        assert faults_in(site, "bao") == {}
        assert f'namespace="{ending.namespace}"' in operator.metrics()
        ending.change({"metadata": {"finalizers": None}})
        path = f"/api/v1/namespaces/{ending.namespace}"
        site.until("it to be gone", lambda: site.plane.request("GET", path).status == 404)
        # The cluster's own series disappear. Its name remains as the subject of a finding of the manager.
        removed = f'code="DocumentRemoved",severity="critical",subject="{ending.namespace}/bao"'
        site.until("the finding of its removal", lambda: removed in operator.metrics())
        assert f'namespace="{ending.namespace}"' not in operator.metrics()
        assert operator.is_alive()


# --- several namespaces ------------------------------------------------------------------------


def test_a_manager_of_two_named_namespaces_backs_up_both_and_ignores_a_third(sites: Sites) -> None:
    site, second, third = sites.make(), sites.make(), sites.make()
    site.bind(second.namespace, RIGHTS)
    for each in (site, second, third):
        each.add(trigger="please")
    with site.managed(namespaces=(site.namespace, second.namespace)) as operator:
        for each in (site, second):
            each.until_settled()
            assert faults_in(each, "bao") == {}
        time.sleep(1)
        assert third.status() == {}
        assert third.jobs() == []
        requests = site.proxy.requests()
        assert {each.namespace for each in requests if each.resource} == {site.namespace, second.namespace}
        assert third.namespace not in operator.metrics()


def test_a_missing_or_forbidden_namespace_does_not_stop_backups_in_the_others(sites: Sites) -> None:
    """The manager also loses its permissions in one namespace, and is restarted.

    Once the permissions are restored, that namespace is backed up again.
    """
    site, second = sites.make(), sites.make()
    rights = site.bind(second.namespace, RIGHTS)
    namespaces = (site.namespace, second.namespace, "not-there")
    for each in (site, second):
        each.add(trigger="please")
    with site.managed(namespaces=namespaces) as operator:
        for each in (site, second):
            each.until_settled()
        denials = operator.logged("KubernetesDenied")
        assert denials
        assert all('in the namespace "not-there"' in message for message in denials)
        site.delete(rights)
        site.proxy.expire_watches()
        site.until(
            "the watches to be refused",
            lambda: any(second.namespace in m for m in operator.logged("KubernetesDenied")),
        )
        site.trigger_backup("again")
        site.until_settled(runs=2)
    site.add("other", trigger="please")
    with site.managed(namespaces=namespaces):
        site.until_settled("other")
        assert faults_in(site, "other") == {}
        site.bind(second.namespace, RIGHTS)
        second.trigger_backup("again")
        second.until_settled(runs=2)
