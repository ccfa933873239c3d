"""Invalid documents are reported by field, and do not affect others."""

from collections.abc import Iterator
from typing import Any

import pytest
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import faults_in
from tests.cluster.operator.site import Site
from tests.harness.kubernetes.pod_fates import Hangs, Succeeds

pytestmark = pytest.mark.servers

#: Errors that our own CRD accepts, because only the parser can detect them: field -> value, expected text.
WRONG: dict[str, tuple[Any, str]] = {
    "schedule": ("0 0 30 2 *", "day-of-month"),
    "timeZone": ("posix/Nowhere", "IANA"),
    "target.pathPrefix": ("a\nb", "expected"),
    "target.endpoint": ("https://h:99999", "expected a URL"),
}


@pytest.fixture(scope="module")
def operator(shared_site: Site) -> Iterator[Operator]:
    """One manager for all of these tests."""
    with shared_site.operator() as operator:
        yield operator


@pytest.mark.parametrize("field", WRONG)
def test_an_invalid_field_is_named_in_condition_and_event_and_blocks_runs_until_fixed(
    shared_site: Site, operator: Operator, field: str
) -> None:
    """Another cluster in the namespace is backed up meanwhile."""
    site, cluster = shared_site, f"wrong-{field.replace('.', '-').lower()}"
    value, words = WRONG[field]
    document = site.document(cluster, trigger="please")
    right = document["spec"]["backup"]
    parent, _, name = field.rpartition(".")
    place = right[parent] if parent else right
    before = place.get(name)
    place[name] = value
    site.create(document)
    neighbour = f"beside-{cluster}"
    site.add(neighbour, trigger="please")
    site.until("the condition", lambda: site.condition("DocumentValid", cluster).get("status") == "False")
    for condition in (site.condition("DocumentValid", cluster), site.condition("BackupReady", cluster)):
        assert (condition["status"], condition["reason"]) == ("False", "InvalidDocument")
        assert f"spec.backup.{field}: " in condition["message"]
        assert words in condition["message"]
    (event,) = site.until_event("InvalidDocument", cluster)
    assert f"spec.backup.{field}: " in event
    site.until_settled(neighbour)
    assert faults_in(site, neighbour) == {}
    assert site.jobs(cluster) == []
    assert "operationLock" not in site.status(cluster)
    corrected = {name: before}
    site.change({"spec": {"backup": {parent: corrected} if parent else corrected}}, cluster)
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert site.condition("DocumentValid", cluster)["status"] == "True"
    assert site.backup(cluster)["observedGeneration"] == 2
    assert operator.running


def test_if_a_document_turns_invalid_mid_run_that_run_is_recorded_and_the_next_waits(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "becomes-wrong"
    site.node.decide(site.namespace, cluster, Hangs())
    site.add(cluster, trigger="please")
    site.until("the Job", lambda: site.jobs(cluster))
    site.change({"spec": {"backup": {"schedule": "0 0 30 2 *"}}}, cluster)
    site.until("the condition", lambda: site.condition("DocumentValid", cluster).get("status") == "False")
    assert "operationLock" in site.status(cluster), "the run is still under way"
    site.node.decide(site.namespace, cluster, Succeeds())
    backup = site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    site.trigger_backup("another", cluster)
    site.until("the request to wait", lambda: site.backup(cluster).get("waiting"))
    assert site.backup(cluster)["waiting"]["reason"] == "InvalidDocument"
    assert backup["successfulBackups"] == len(site.jobs(cluster)) == 1
    assert operator.running


def test_removing_spec_backup_stops_scheduling_and_keeps_the_backup_count(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "taken-out"
    site.add(cluster, trigger="please")
    site.until_settled(cluster)
    site.change({"spec": {"backup": None}}, cluster)
    site.until("no plan", lambda: "nextScheduledBackup" not in site.backup(cluster))
    assert site.backup(cluster)["successfulBackups"] == 1
    site.until_at_rest()
    assert len(site.jobs(cluster)) == 1
    assert operator.running
