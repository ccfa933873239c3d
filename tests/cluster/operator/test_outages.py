"""The manager loses no work when the API server restarts, watches expire, or events are lost."""

import gc
from collections.abc import Iterator
from typing import Any

import pytest
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import faults_in
from tests.cluster.operator.site import CLUSTERS, RESTORES, Site
from tests.harness.kubernetes import pod_fates
from tests.harness.kubernetes.api_request import Match
from tests.harness.kubernetes.api_watches import Loss

from bao_backup.adapters.kubernetes.job_outcome.outcome import is_finished

pytestmark = pytest.mark.servers

KINDS = ("openbaoclusters", "openbaorestores", "jobs")


@pytest.fixture
def operator(shared_site: Site, survivor: Operator) -> Iterator[Operator]:
    """The module's manager, without injected faults. It must still be alive after each test."""
    shared_site.proxy.clear()
    shared_site.plane.heal()
    shared_site.until_watching()
    yield survivor
    gc.collect()
    assert survivor.is_alive()


def under_way(site: Site, cluster: str) -> list[dict[str, Any]]:
    """Return the cluster's Jobs whose pod is running."""
    return [job for job in site.jobs(cluster) if job["status"].get("ready")]


def restore(site: Site, cluster: str) -> str:
    """Create an unfinished restore, as if a later version's manager were running it. Return its path."""
    source = {"key": "a/b.snap", "target": {"endpoint": "https://s3.example", "bucket": "backups"}}
    made = {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoRestore",
        "metadata": {"name": f"restore-{cluster}", "namespace": site.namespace},
        "spec": {"cluster": cluster, "source": source, "jwtAuthRole": "restore"},
    }
    site.create(made)
    path = f"{RESTORES.format(site.namespace)}/restore-{cluster}"
    site.patch(f"{path}/status", {"status": {"phase": "Unknown"}})
    return path


@pytest.fixture(autouse=True)
def _new_manager(shared_site: Site, operator: Operator) -> None:
    """Restart the manager, so that its cache check does not interfere with the test.

    After 75 seconds a manager checks its cache, which opens watches and finds lost events by itself.
    """
    operator.kill()
    shared_site.until("its watches to end", lambda: not shared_site.proxy.open_watches())
    operator.start()
    shared_site.until_watching()


def lose_events(site: Site, kind: str) -> Loss:
    """Drop all events of one watch. A later event, even a bookmark, would make the manager skip them.

    The watch is opened afresh, so that it does not time out meanwhile.
    """
    assert site.proxy.end_watches(Match(resource=kind)) == 1
    site.until_watching()
    site.until_at_rest()
    (watch,) = site.proxy.open_watches(Match(resource=kind))
    return site.proxy.lose_events(lambda _: True, Match(where=lambda request: request is watch))


# --- the API server ----------------------------------------------------------------------------


@pytest.mark.parametrize("drops", [False, True], ids=["bad-gateway", "no-answer"])
def test_an_idle_manager_survives_an_api_server_restart_and_runs_the_next_request(
    shared_site: Site, operator: Operator, drops: bool
) -> None:
    site, cluster = shared_site, f"idle-{drops}".lower()
    site.proxy.drops_when_down = drops
    site.add(cluster)
    site.until("the cluster to be known", lambda: site.backup(cluster).get("nextScheduledBackup"))
    site.plane.kill_api_server()
    site.plane.start_api_server()
    site.trigger_backup("please", cluster)
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert operator.running


def test_a_run_under_way_during_an_api_server_restart_is_recorded_and_not_repeated(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "busy"
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.add(cluster, trigger="please")
    site.until("the run to be under way", lambda: under_way(site, cluster))
    site.plane.kill_api_server()
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds())
    site.plane.start_api_server()
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert operator.running


# --- watches -----------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", KINDS)
def test_after_a_watch_expires_with_410_changes_are_seen_and_no_run_is_repeated(
    shared_site: Site, operator: Operator, kind: str
) -> None:
    """The manager's watch of clusters, restores or Jobs expires while a backup is running."""
    site, cluster = shared_site, f"expired-{kind}"
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.add(cluster, trigger="please")
    site.until("the run to be under way", lambda: under_way(site, cluster))
    assert site.proxy.expire_watches(Match(resource=kind)) == 1
    path = restore(site, cluster)
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds())
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    site.until_watching()
    site.until_at_rest(quiet=0.5)
    site.trigger_backup("again", cluster)
    site.until("the restore to block", lambda: site.backup(cluster).get("waiting"))
    assert site.backup(cluster)["waiting"]["reason"] == "RestoreInProgress"
    site.patch(f"{path}/status", {"status": {"phase": "Completed"}})
    site.until_settled(cluster, runs=2)
    assert operator.running


def test_a_job_completion_whose_event_was_lost_is_recorded_when_the_watch_resumes(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "lost-end"
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.add(cluster, trigger="please")
    site.until("the run to be under way", lambda: under_way(site, cluster))
    loss = lose_events(site, "jobs")
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds())
    site.until("the Job's end", lambda: [job for job in lost(loss, f"backup-{cluster}-") if is_finished(job)])
    site.until_at_rest()
    assert "lastBackupName" not in site.backup(cluster)
    assert site.proxy.end_watches(loss.match) == 1
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert operator.running


def test_a_backup_request_whose_event_was_lost_is_run_when_the_watch_resumes(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "lost-request"
    site.add(cluster)
    site.until("the cluster to be known", lambda: site.backup(cluster).get("nextScheduledBackup"))
    loss = lose_events(site, "openbaoclusters")
    site.trigger_backup("please", cluster)
    site.until("its event", lambda: lost(loss, cluster))
    site.until_at_rest()
    assert site.jobs(cluster) == []
    assert site.proxy.end_watches(loss.match) == 1
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert operator.running


@pytest.mark.parametrize("end", ["end", "expire"])
def test_a_cluster_whose_deletion_event_was_lost_is_later_dropped_from_the_metrics(
    shared_site: Site, operator: Operator, end: str
) -> None:
    """The manager learns of the deletion from the resumed watch, or from a list after a 410."""
    site = shared_site
    site.add(f"stays-{end}")
    site.add("goes")
    site.until("both to be known", lambda: site.backup(f"stays-{end}") and site.backup("goes"))
    loss = lose_events(site, "openbaoclusters")
    site.delete(f"{CLUSTERS.format(site.namespace)}/goes")
    site.until("its event", lambda: lost(loss, "goes"))
    assert "goes" in clusters_in_metrics(operator)
    assert (site.proxy.end_watches if end == "end" else site.proxy.expire_watches)(loss.match) == 1
    site.until("the cluster to be forgotten", lambda: "goes" not in clusters_in_metrics(operator))
    assert f"stays-{end}" in clusters_in_metrics(operator)


def test_after_all_watch_connections_are_cut_the_manager_still_runs_a_request(
    shared_site: Site, operator: Operator
) -> None:
    site, cluster = shared_site, "cut"
    site.add(cluster)
    site.until("the cluster to be known", lambda: site.backup(cluster).get("nextScheduledBackup"))
    assert site.proxy.end_watches(cut=True) == len(KINDS)
    site.trigger_backup("please", cluster)
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert operator.running


@pytest.mark.parametrize("kind", KINDS)
def test_a_temporary_403_on_list_or_watch_is_retried_and_backups_continue(
    shared_site: Site, operator: Operator, kind: str
) -> None:
    """This matters because an API server that has just started does not know all permissions at once."""
    site, cluster = shared_site, f"denied-{kind}"
    site.add(cluster)
    site.until("the cluster to be known", lambda: site.backup(cluster).get("nextScheduledBackup"))
    denied = site.proxy.answer(Match(method="GET", resource=kind), 403, times=3)
    assert site.proxy.expire_watches(Match(resource=kind)) == 1
    site.until("the denial", denied.reached.is_set)
    site.node.decide(site.namespace, cluster, pod_fates.Hangs())
    site.trigger_backup("please", cluster)
    site.until("the run to be under way", lambda: under_way(site, cluster))
    site.node.decide(site.namespace, cluster, pod_fates.Succeeds())
    site.until_settled(cluster)
    assert faults_in(site, cluster) == {}
    assert operator.running


def lost(loss: Loss, beginning: str) -> list[dict[str, Any]]:
    """Return the objects of the lost events whose names have this prefix."""
    objects = [event["object"] for event in loss.lost]
    return [each for each in objects if each["metadata"].get("name", "").startswith(beginning)]


def clusters_in_metrics(operator: Operator) -> set[str]:
    """Return the names of the clusters that appear in the metrics."""
    lines = operator.metrics().splitlines()
    return {line.partition('name="')[2].partition('"')[0] for line in lines if 'name="' in line}
