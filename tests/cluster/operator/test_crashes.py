"""A manager that is killed at any write, and started again, makes each backup once."""

import itertools
from contextlib import nullcontext

import pytest
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import WRITES, faults_in, runs_go_on, that, write_of
from tests.cluster.operator.site import Site
from tests.harness.kubernetes import pod_fates

pytestmark = pytest.mark.servers

#: The moment after one write is also the moment before the next, so the "after" points cover all moments. The
#: most important writes get a "before" point as well.
POINTS = [
    *(("after", write) for write in WRITES),
    *(("before", write) for write in ("accept", "job", "forget-request", "outcome", "time-to-live")),
]
FOR_SLOTS = [("after", "job"), ("before", "outcome"), ("after", "outcome")]
_numbers = itertools.count()


def new_cluster(site: Site) -> str:
    """Create a cluster, wait until the manager has reconciled it, and return its name."""
    name = f"c{next(_numbers)}"
    site.add(name)
    site.until("the cluster to be known", lambda: site.backup(name).get("nextScheduledBackup"))
    return name


def kill_at(site: Site, operator: Operator, when: str, write: str, cluster: str) -> None:
    """Kill the manager before the API server sees the write, or after the server has responded."""
    inject_fault = site.proxy.before if when == "before" else site.proxy.after
    inject_fault(that(write, cluster), lambda _: operator.kill())


def test_a_manual_backup_makes_exactly_the_api_writes_that_the_fault_tests_cover(
    shared_site: Site, operator: Operator
) -> None:
    """The tests that inject a crash or an error at each write use the list WRITES, so it must be complete."""
    site, cluster = shared_site, new_cluster(shared_site)
    site.until_at_rest()
    site.proxy.clear()
    with runs_go_on(site, cluster):
        site.trigger_backup("please", cluster)
        site.until("the request to be forgotten", lambda: site.proxy.writes(that("forget-request", cluster)))
    site.until_settled(cluster)
    site.until_at_rest()
    assert sorted(write_of(each) for each in site.proxy.writes()) == sorted(WRITES)
    assert faults_in(site, cluster) == {}
    assert operator.running


@pytest.mark.parametrize(("when", "write"), POINTS, ids=lambda word: word)
def test_a_crash_at_any_write_of_a_requested_backup_still_yields_exactly_one_job(
    shared_site: Site, operator: Operator, when: str, write: str
) -> None:
    """After the restart the status is right and the lock is free.

    Start and completion each have one event.
    """
    site, cluster = shared_site, new_cluster(shared_site)
    kill_at(site, operator, when, write, cluster)
    with runs_go_on(site, cluster) if write == "forget-request" else nullcontext():
        site.trigger_backup("please", cluster)
        operator.wait_ended()
    operator.start()
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert len(site.event_messages("BackupFailed", cluster)) == 0
    assert [len(site.until_event(each, cluster)) for each in ("BackupStarted", "BackupCompleted")] == [1, 1]


@pytest.mark.parametrize(("when", "write"), FOR_SLOTS, ids=lambda word: word)
def test_a_crash_during_a_scheduled_backup_still_yields_exactly_one_job(
    shared_site: Site, operator: Operator, when: str, write: str
) -> None:
    """The manager is killed after creating the Job, or just before or after recording the result."""
    site, cluster = shared_site, new_cluster(shared_site)
    kill_at(site, operator, when, write, cluster)
    slot = site.let_a_slot_be_due(cluster)
    operator.wait_ended()
    operator.start()
    backup = site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert backup["lastAttemptScheduledTime"] == f"{slot:%Y-%m-%dT%H:%M:%SZ}"
    assert backup["lastSuccessfulBackup"]["trigger"] == "Scheduled"


def test_after_a_crash_at_a_new_clusters_first_write_a_requested_backup_succeeds(
    shared_site: Site, operator: Operator
) -> None:
    """The manager is killed at its first write for the cluster, and is restarted before the request."""
    site, cluster = shared_site, f"c{next(_numbers)}"
    match = that("", cluster)
    site.proxy.after(match, lambda _: operator.kill())
    site.add(cluster)
    operator.wait_ended()
    operator.start()
    site.trigger_backup("please", cluster)
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}


def test_a_restarted_manager_keeps_a_running_jobs_lock_and_records_its_result(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, new_cluster(shared_site)
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.trigger_backup("please", cluster)
    site.until("the request to be cleared", lambda: "attempt" in site.backup(cluster))
    site.until("the run to be under way", lambda: [j for j in site.jobs(cluster) if j["status"].get("ready")])
    operator.kill()
    operator.start()
    site.until_at_rest()
    assert site.status(cluster)["operationLock"]["message"] == site.backup(cluster)["attempt"]["name"]
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds())
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}


def test_a_run_that_failed_while_the_manager_was_down_is_recorded_with_its_failure_time(
    shared_site: Site, operator: Operator
) -> None:
    """The recorded time is no later than the Job's own failure, and the lock is released."""
    site, cluster = shared_site, new_cluster(shared_site)
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.trigger_backup("please", cluster)
    site.until("the run to be under way", lambda: [j for j in site.jobs(cluster) if j["status"].get("ready")])
    operator.kill()
    failure = pod_fates.Fails(reason="StorageFailed", message="store it: no", exit_code=5)
    site.node.decide(site.namespace, cluster, failure)
    site.until("the Job's end", lambda: [j for j in site.jobs(cluster) if j["status"].get("failed")])
    operator.start()
    backup = site.until_settled(cluster)
    assert (backup["lastFailureReason"], backup["lastFailureMessage"]) == ("StorageFailed", "store it: no")
    assert backup["consecutiveFailures"] == 1
    assert "operationLock" not in site.status(cluster)
    (job,) = site.jobs(cluster)
    ended = [c["lastTransitionTime"] for c in job["status"]["conditions"] if c["type"] == "Failed"]
    assert backup["lastFailureTime"] <= ended[0]
