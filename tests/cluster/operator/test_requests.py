"""A request by annotation is first recorded in the status, then cleared, and runs exactly once."""

from collections.abc import Iterator

import pytest
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import faults_in, that, write_of
from tests.cluster.operator.site import Site

pytestmark = pytest.mark.servers

#: Any non-empty value that Kubernetes accepts as an annotation is a request.
VALUES = ["true", "false", "2026-11-22T02:00:00Z", " ", "ä ö \u2028 \n", '{"a": [1]}', "x" * 2000]


@pytest.fixture(scope="module")
def operator(shared_site: Site) -> Iterator[Operator]:
    """One manager for all of these tests."""
    with shared_site.operator() as operator:
        yield operator


def test_unusual_trigger_values_each_start_one_backup_and_are_recorded_verbatim(
    shared_site: Site, operator: Operator
) -> None:
    """The values include "false", a single space, JSON, and a text of 2,000 characters."""
    site = shared_site
    clusters = {f"value-{number}": value for number, value in enumerate(VALUES)}
    for cluster, value in clusters.items():
        site.add(cluster, trigger=value)
    for cluster, value in clusters.items():
        backup = site.until_settled(cluster)
        assert backup["lastHandledManualTrigger"] == value
        assert faults_in(site, cluster) == {}
    assert operator.running


def test_an_empty_trigger_value_starts_no_backup(shared_site: Site, operator: Operator) -> None:
    site = shared_site
    site.add("empty")
    site.trigger_backup("", "empty")
    site.until("the cluster to be known", lambda: site.backup("empty"))
    site.until_at_rest()
    assert site.jobs("empty") == []
    assert operator.running


def test_a_request_is_recorded_in_the_status_before_its_annotation_is_cleared(
    shared_site: Site, operator: Operator
) -> None:
    """The same write takes the lock and fixes the run's name and key.

    The Job is created after both writes.
    """
    site, cluster = shared_site, "order"
    site.proxy.clear()
    hold = site.proxy.hold(that("tell-accepted", cluster), None)
    site.add(cluster, trigger="please")
    site.until("the write", hold.reached.is_set)
    status = site.status(cluster)
    attempt = status["backup"]["attempt"]
    assert status["backup"]["acceptedTrigger"] == "please"
    assert status["operationLock"]["message"] == attempt["name"]
    assert site.jobs(cluster) == []
    hold.remove()
    site.until_settled(cluster)
    (job,) = site.jobs(cluster)
    assert job["metadata"]["name"] == attempt["name"]
    assert job["metadata"]["annotations"]["openbao.org/backup-key"] == attempt["key"]
    made = [write_of(each) for each in site.proxy.writes()]
    assert made.index("accept") < made.index("clear-annotation") < made.index("job")
    assert operator.running


def test_the_same_trigger_value_starts_another_backup_after_it_was_cleared(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "twice"
    site.add(cluster)
    for run in (1, 2):
        site.trigger_backup("again", cluster)
        backup = site.until_settled(cluster, runs=run)
        assert backup["successfulBackups"] == run
    first, second = (job["metadata"]["annotations"]["openbao.org/backup-key"] for job in site.jobs(cluster))
    assert first != second
    assert operator.running


def test_the_same_trigger_value_set_again_before_it_is_cleared_starts_one_backup(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "same"
    site.proxy.clear()
    hold = site.proxy.hold(that("clear-annotation", cluster), None)
    site.add(cluster, trigger="please")
    site.until("the write", hold.reached.is_set)
    site.trigger_backup("please", cluster)
    hold.remove()
    site.until_settled(cluster)
    site.until_at_rest()
    assert faults_in(site, cluster) == {}
    assert operator.running


def test_a_new_trigger_value_set_before_the_first_is_cleared_gets_its_own_backup(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "another"
    site.proxy.clear()
    hold = site.proxy.hold(that("clear-annotation", cluster), None)
    site.add(cluster, trigger="first")
    site.until("the write", hold.reached.is_set)
    site.trigger_backup("second", cluster)
    hold.remove()
    backup = site.until_settled(cluster, runs=2)
    assert (backup["successfulBackups"], backup["lastHandledManualTrigger"]) == (2, "second")
    assert faults_in(site, cluster, jobs=2).keys() <= {"successes", "name"}
    assert operator.running


def test_a_suspended_cluster_still_runs_a_manual_backup(shared_site: Site, operator: Operator) -> None:
    """`suspend` stops only the schedule."""
    site, cluster = shared_site, "suspended"
    site.add(cluster, suspend=True, schedule="@every 1s")
    site.until("the condition", lambda: site.condition("Suspended", cluster).get("reason") == "Suspended")
    site.trigger_backup("please", cluster)
    backup = site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert backup["lastSuccessfulBackup"]["trigger"] == "Manual"
    assert "nextScheduledBackup" not in backup
    assert operator.running
