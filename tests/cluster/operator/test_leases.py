"""One of several managers leads. Another one takes over after a crash, and at once after a release."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest
from tests.cluster.conftest import Sites
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import faults_in
from tests.cluster.operator.site import LEASE_NAME, Site
from tests.harness.kubernetes import pod_fates
from tests.harness.kubernetes.api_proxy import ApiProxy
from tests.harness.kubernetes.api_request import Match

pytestmark = pytest.mark.servers

LEASES = Match(resource="leases")
LEADING = "leading: this replica holds the Lease"
#: A replica reads the Lease every 2 s, and the Lease lasts 15 s. The tests count reads instead of seconds,
#: because a busy machine does not add reads.
READS_OF_A_LEASE = 9


@dataclass
class Pair:
    """Two managers of one namespace, each with its own proxy. `first` leads."""

    site: Site
    first: Operator
    second: Operator
    first_proxy: ApiProxy
    second_proxy: ApiProxy


def begin(*sites: Site) -> list[Pair]:
    """Start two managers in each site, the intended leader first."""
    pairs = []
    for site in sites:
        proxy = site.new_proxy()
        first = site.operator("first", lease=True)
        second = site.operator("second", proxy=proxy, lease=True)
        first.start(wait=False)
        pairs.append(Pair(site, first, second, site.proxy, proxy))
    for pair in pairs:
        pair.site.until("the first to lead", pair.first.leads, seconds=60)
        pair.second.start(wait=False)
    return pairs


def holder(site: Site) -> str:
    """The holder of the Lease. Empty if there is none."""
    path = f"/apis/coordination.k8s.io/v1/namespaces/{site.namespace}/leases/{LEASE_NAME}"
    lease: dict[str, Any] = site.plane.request("GET", path).json()
    return lease["spec"].get("holderIdentity") or ""


def reads_until_taken(proxy: ApiProxy, since: float) -> int:
    """Return how often a replica read the Lease after `since`, before it first wrote it."""
    requests = proxy.requests(Match(resource="leases", name=LEASE_NAME), since=since)
    return [(each.method, each.status) for each in requests].index(("PUT", 200))


def test_the_standby_only_reads_the_lease_and_takes_over_promptly_after_sigterm(site: Site) -> None:
    """Of two managers, the leader gets SIGTERM and releases the Lease.

    The standby then finishes the run that was under way.
    """
    (pair,) = begin(site)
    site.until("the second to be ready", pair.second.is_ready)
    for name in ("a", "b", "c"):
        site.add(name, trigger="please")
    for name in ("a", "b", "c"):
        site.until_settled(name)
        assert faults_in(site, name) == {}
    assert holder(site) == "first"
    assert not pair.second.leads()
    assert {each.resource for each in pair.second_proxy.requests()} == {"leases"}
    assert pair.second_proxy.writes() == []
    site.node.decide(site.namespace, "d", pod_fates.Hangs())
    site.add("d", trigger="please")
    site.until("a run to be under way", lambda: site.jobs("d"))
    pair.first.stop()
    release = [each for each in pair.first_proxy.writes(LEASES) if each.status == 200][-1]
    assert release.json()["spec"]["holderIdentity"] == ""
    site.until("the second to lead", pair.second.leads)
    assert reads_until_taken(pair.second_proxy, release.at) < READS_OF_A_LEASE / 2
    site.node.decide(site.namespace, "d", pod_fates.Succeeds())
    site.until_settled("d")
    assert faults_in(site, "d") == {}
    pair.second.stop()
    assert holder(site) == ""


def _kill(pair: Pair) -> None:
    pair.first.kill()


def _refuse(pair: Pair) -> None:
    pair.first_proxy.answer(LEASES, 500, times=None)


def _hang(pair: Pair) -> None:
    pair.first_proxy.hold(LEASES, None, times=None)


def _steal(pair: Pair) -> None:
    path = f"/apis/coordination.k8s.io/v1/namespaces/{pair.site.namespace}/leases/{LEASE_NAME}"
    moment = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%f}Z"
    pair.site.patch(path, {"spec": {"holderIdentity": "somebody", "renewTime": moment}})


#: The ways in which the leader loses the Lease, and whether its process survives.
ENDS: dict[str, tuple[Callable[[Pair], None], bool]] = {
    "killed": (_kill, False),
    "refused": (_refuse, True),
    "hung": (_hang, True),
    "robbed": (_steal, True),
}


def test_if_the_leader_dies_or_loses_the_lease_a_single_successor_finishes_its_run(sites: Sites) -> None:
    """The leading manager is killed, its requests for the Lease fail or hang, or the Lease is taken.

    The next leader may be the same manager, if it survives. If it is the other one, the two must not lead at
    the same time. All cases run at once, because each takes as long as a Lease lasts.
    """
    pairs = dict(zip(ENDS, begin(*(sites.make() for _ in ENDS)), strict=True))
    for name, pair in pairs.items():
        pair.site.node.decide(pair.site.namespace, "bao", pod_fates.Hangs())
        pair.site.add("bao", trigger="please")
        pair.site.until(f"{name}: a run under way", lambda pair=pair: pair.site.jobs())  # type: ignore[misc] # bound now
        pair.site.until(f"{name}: the second ready", pair.second.is_ready, seconds=60)
    for name, pair in pairs.items():
        ENDS[name][0](pair)
    began = time.monotonic()
    for pair in pairs.values():
        pair.site.node.decide(pair.site.namespace, "bao", pod_fates.Succeeds())
    for name, pair in pairs.items():
        pair.site.until(f"{name}: the other one to lead", lambda pair=pair: leader_of(pair), seconds=60)  # type: ignore[misc] # bound now
    for name, pair in pairs.items():
        proxy = pair.first_proxy if leader_of(pair) is pair.first else pair.second_proxy
        assert reads_until_taken(proxy, began) < 2 * READS_OF_A_LEASE, name
        pair.site.until_settled()
        assert {name: faults_in(pair.site, "bao")} == {name: {}}
        if ENDS[name][1]:
            assert_never_two(pair)
            assert pair.first.is_alive()


def leader_of(pair: Pair) -> Operator | None:
    """Return the current leader once the first manager has lost the Lease, and None until then."""
    lost = pair.first.logged("LeaseLost") or not pair.first.running
    return next((each for each in (pair.second, pair.first) if lost and each.leads()), None)


def assert_never_two(pair: Pair) -> None:
    """Check that the first manager stepped down before the second one led, and has not written since."""
    (lost,) = [line for line in pair.first.lines() if line.get("reason") == "LeaseLost"]
    lost_at = datetime.fromisoformat(lost["time"])
    later = [line for line in pair.second.lines() if line["message"] == LEADING]
    if later:
        assert datetime.fromisoformat(later[0]["time"]) > lost_at
        since = time.monotonic() - (datetime.now(lost_at.tzinfo) - lost_at).total_seconds() + 0.1
        wrote = pair.first_proxy.writes(since=since, without=("leases",))
        assert wrote == []
