"""The manager handles hundreds of clusters at once, and leaves the API server alone while nothing is due."""

import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.cluster.conftest import Sites
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import faults_of
from tests.cluster.operator.site import Site
from tests.harness import client
from tests.harness.kubernetes.api_request import Match
from tests.harness.kubernetes.pod_fates import Hangs, Succeeds

from bao_backup.adapters.kubernetes.api.objects import CLUSTER_UID

pytestmark = pytest.mark.servers

#: The number of clusters, and of the namespaces over which they are spread.
CLUSTERS, NAMESPACES = 200, 3
COUNTER = "openbao_backup_success_total"
#: How long the manager must make no request, in seconds.
REST = 15


def assert_silence(site: Site, since: float, seconds: float) -> None:
    """Wait for `seconds` without a request except for the Lease, and check for no write after `since`.

    The manager checks its cache about once a minute. On a slow machine, that can fall into any given
    interval.
    """
    site.until_at_rest(quiet=seconds)
    assert site.proxy.writes(since=since, without=("leases",)) == []


def test_an_idle_manager_only_keeps_three_watches_and_renews_its_lease(site: Site) -> None:
    """The clusters are waiting for a slot, backed up, suspended, invalid, or without backups.

    Serving the status page causes no API request either. The reads of the manager's periodic cache check are
    tolerated.
    """
    site.add("waits")
    site.add("done", trigger="please")
    site.add("suspended", suspend=True)
    site.add("wrong", schedule="0 0 30 2 *")
    site.add("without")
    site.change({"spec": {"backup": None}}, "without")
    with site.managed(lease=True) as operator:
        site.until_settled("done")
        site.until_watching()
        since = site.until_at_rest(quiet=3)
        url = f"http://127.0.0.1:{operator.port}/"
        assert client.request("GET", url).body.count(b'<th scope="row">') == 5
        page = client.request("GET", f"{url}cluster?namespace={site.namespace}&name=done").body.decode()
        key = site.backup("done")["lastBackupName"]
        restore = f"bao-backup restore --kubernetes --cluster {site.namespace}/done --key {key}"
        assert all(words in page for words in ("1 done", "BackupCompleted", restore))
        resources = {each.resource for each in site.proxy.requests(since=since)}
        assert resources <= {"leases"}, "the status page asks nothing either"
        assert_silence(site, since, REST)
        leases = site.proxy.requests(Match(resource="leases"), since=since)
        rounds = (time.monotonic() - since) // 2 + 2
        assert 0 < len(leases) <= 2 * rounds, "read and renewed, every two seconds"
        assert len(site.proxy.open_watches()) == 3


def test_the_manager_goes_quiet_and_writes_nothing_while_a_backups_pod_is_running(site: Site) -> None:
    """Quiet means 7.5 seconds without an API request."""
    site.node.decide(site.namespace, "bao", Hangs())
    site.add(trigger="please")
    with site.managed():
        site.until("the run", lambda: [job for job in site.jobs() if job["status"].get("ready")])
        site.until("the request to be forgotten", lambda: "acceptedTrigger" not in site.backup())
        assert_silence(site, site.until_at_rest(), REST / 2)
        site.node.decide(site.namespace, "bao", Succeeds())
        site.until_settled()


@pytest.mark.timeout(1800)
def test_200_clusters_that_are_due_at_once_each_get_exactly_one_successful_job(sites: Sites) -> None:
    """Half of them have a manual request, and half a scheduled slot."""
    site = sites.make(everywhere=True)
    places = [site, *(sites.make() for _ in range(NAMESPACES - 1))]
    clusters = [(places[number % NAMESPACES], f"c{number}") for number in range(CLUSTERS)]
    due, triggered = clusters[::2], clusters[1::2]
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda each: each[0].add(each[1]), due))
        slots = list(threads.map(lambda each: each[0].let_a_slot_be_due(each[1]), due))
        list(threads.map(lambda each: each[0].add(each[1], trigger="please"), triggered))
    with site.managed() as operator:
        # Poll the metrics first, because listing all clusters every second would keep the API server busy.
        site.until("all to be counted", lambda: counted(operator) >= CLUSTERS, seconds=300, every=1)
        site.until("all backups", lambda: succeeded(places) == CLUSTERS, every=1)
        assert_silence(site, site.until_at_rest(quiet=1), REST / 3)
        assert counted(operator) == CLUSTERS
    jobs = defaultdict(list)
    for job in (job for place in places for job in place.jobs(None)):
        jobs[job["metadata"]["annotations"][CLUSTER_UID]].append(job)
    seen = [document for place in places for document in place.clusters()]
    wrong = {each["metadata"]["name"]: faults_of(each, jobs[each["metadata"]["uid"]]) for each in seen}
    assert (len(seen), [pair for pair in wrong.items() if pair[1]]) == (CLUSTERS, [])
    (slot,) = set(slots)
    tried = {each["status"]["backup"].get("lastAttemptScheduledTime") for each in seen}
    assert tried == {None, f"{slot:%Y-%m-%dT%H:%M:%SZ}"}
    assert operator.logged("BackupFailed") == operator.logged("BackupMissed") == []


def succeeded(places: list[Site]) -> int:
    """Return how many clusters have a backup and no pending request."""
    documents = [document for place in places for document in place.clusters()]
    backups = [document.get("status", {}).get("backup", {}) for document in documents]
    return sum("lastBackupName" in backup and "acceptedTrigger" not in backup for backup in backups)


def counted(operator: Operator) -> int:
    """Return the total number of successful backups in the manager's metrics."""
    lines = operator.metrics().splitlines()
    return int(
        sum(float(line.split()[-1]) for line in lines if line.startswith("openbao_backup_success_total{"))
    )
