"""`checkOnCreate` on a real API server: a Job checks the configuration, and a condition has the result."""

from collections.abc import Iterator
from typing import Any

import pytest
from tests.cluster.operator.program import Operator
from tests.cluster.operator.site import Site
from tests.harness.kubernetes.control_plane import TIMEOUT
from tests.harness.kubernetes.pod_fates import Fails, Hangs, SaysNothing, Succeeds

from bao_backup.adapters.kubernetes.api.objects import BACKUP_TYPE

pytestmark = pytest.mark.servers

CONDITION = "ConfigurationProven"


@pytest.fixture(scope="module")
def operator(shared_site: Site) -> Iterator[Operator]:
    """One manager for all of these tests."""
    with shared_site.operator() as operator:
        yield operator


def checks(site: Site, cluster: str) -> list[dict[str, Any]]:
    """The Jobs of the cluster's checks."""
    return [job for job in site.jobs(cluster) if job["metadata"]["labels"][BACKUP_TYPE] == "check"]


def until(site: Site, cluster: str, verdict: str, seconds: float = TIMEOUT) -> dict[str, Any]:
    """Wait until ConfigurationProven has this status, and return the condition."""
    site.until(verdict, lambda: site.condition(CONDITION, cluster).get("status") == verdict, seconds=seconds)
    return site.condition(CONDITION, cluster)


def test_a_passed_check_sets_configuration_proven_with_one_job_one_event_and_no_lock(
    shared_site: Site, operator: Operator
) -> None:
    """A later backup gets a Job of its own."""
    site, cluster = shared_site, "check-proven"
    assert operator.running
    site.node.decide(site.namespace, cluster, Hangs())
    site.add(cluster, checkOnCreate=True)
    assert until(site, cluster, "Unknown")["reason"] == "CheckRunning"
    site.until("the Job", lambda: checks(site, cluster))
    assert "operationLock" not in site.status(cluster)
    site.node.decide(site.namespace, cluster, Succeeds())
    assert until(site, cluster, "True")["reason"] == CONDITION
    site.until("the event", lambda: site.event_messages("ConfigurationProven", cluster))
    assert len(site.event_messages("ConfigurationProven", cluster)) == 1
    site.until("its time to live", lambda: checks(site, cluster)[0]["spec"].get("ttlSecondsAfterFinished"))
    site.trigger_backup(name=cluster)
    site.until("the backup", lambda: site.backup(cluster).get("lastBackupName"))
    assert len(checks(site, cluster)) == 1
    assert len(site.jobs(cluster)) == 2
    (name,) = (job["metadata"]["name"] for job in checks(site, cluster))
    assert name.startswith(f"check-{cluster}-")


@pytest.mark.parametrize(
    ("fate", "verdict", "reason"),
    [
        (Fails("StorageDenied", "write: denied; allow it", 5), "False", "StorageDenied"),
        (SaysNothing(), "Unknown", "NoResult"),
    ],
)
def test_a_failed_or_silent_check_is_reported_as_not_proven_and_backups_continue(
    shared_site: Site, operator: Operator, fate: Fails | SaysNothing, verdict: str, reason: str
) -> None:
    """The condition is False after a failed check, and Unknown after one that left no result."""
    site, cluster = shared_site, f"check-{reason.lower()}"
    assert operator.running
    site.node.decide(site.namespace, cluster, fate)
    site.add(cluster, checkOnCreate=True)
    site.until("the event", lambda: site.event_messages("ConfigurationNotProven", cluster))
    condition = until(site, cluster, verdict)
    assert condition["reason"] == reason
    assert site.event_messages("ConfigurationNotProven", cluster) == [f"{reason}: {condition['message']}"]
    site.node.decide(site.namespace, cluster, Succeeds())
    site.trigger_backup(name=cluster)
    site.until("the backup", lambda: site.backup(cluster).get("lastBackupName"))
    assert site.backup(cluster).get("consecutiveFailures") == 0


def test_changing_the_target_starts_a_new_check_and_disabling_checks_drops_the_result(
    shared_site: Site, operator: Operator
) -> None:
    """With `checkOnCreate`, another bucket gets a second Job. Without it, ConfigurationProven is removed."""
    site, cluster = shared_site, "check-again"
    assert operator.running
    site.node.decide(site.namespace, cluster, Succeeds())
    site.add(cluster, checkOnCreate=True)
    until(site, cluster, "True")
    site.change({"spec": {"backup": {"target": {"bucket": "others"}}}}, cluster)
    site.until("another Job", lambda: len(checks(site, cluster)) == 2)
    until(site, cluster, "True")
    site.change({"spec": {"backup": {"checkOnCreate": False}}}, cluster)
    site.until("no condition", lambda: not site.condition(CONDITION, cluster))
    assert "check" not in site.backup(cluster)


def test_a_document_with_a_local_ca_file_is_invalid_and_gets_no_check_job(
    shared_site: Site, operator: Operator
) -> None:
    """No pod could read that file."""
    site, cluster = shared_site, "check-cannot"
    assert operator.running
    document = site.document(cluster, checkOnCreate=True)
    document["spec"]["connection"]["caFile"] = "/etc/ca.crt"
    site.create(document)
    site.until("a word", lambda: site.condition("DocumentValid", cluster).get("status") == "False")
    assert checks(site, cluster) == []
    assert site.condition(CONDITION, cluster) == {}
