"""A conflict, an error or a lost response at any write of a run does not change the outcome."""

from collections.abc import Callable, Iterator

import pytest
from tests.cluster.operator.program import Operator
from tests.cluster.operator.run_writes import PATCHES, WRITES, faults_in, runs_go_on, that
from tests.cluster.operator.site import CLUSTERS, Site
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import Rule

pytestmark = pytest.mark.servers

FaultHook = Callable[[Site, str, str], Rule]


@pytest.fixture(scope="module")
def operator(shared_site: Site) -> Iterator[Operator]:
    """One manager for all of these tests."""
    with shared_site.operator() as operator:
        yield operator


def _changed_before(site: Site, write: str, cluster: str) -> Rule:
    """Change the cluster just before the write, so that the patch has an outdated resource version."""

    def change(_: ApiRequest) -> None:
        path = f"{CLUSTERS.format(site.namespace)}/{cluster}"
        site.patch(path, {"metadata": {"labels": {"changed-before": write}}})

    return site.proxy.before(that(write, cluster), change, forward=True)


#: The faults that are injected into a write, by name.
FAULTS: dict[str, FaultHook] = {
    "error": lambda site, write, cluster: site.proxy.answer(that(write, cluster), 500),
    "errors": lambda site, write, cluster: site.proxy.answer(that(write, cluster), 503, times=2),
    "throttled": lambda site, write, cluster: site.proxy.answer(that(write, cluster), 429),
    "dropped": lambda site, write, cluster: site.proxy.drop(that(write, cluster)),
    "answer-lost": lambda site, write, cluster: site.proxy.after(that(write, cluster), lambda _: None),
}
#: A failure to write an event is logged, and the write is not retried.
EVENTS = tuple(write for write in WRITES if write.startswith("tell-"))


@pytest.mark.parametrize("fault", FAULTS)
def test_an_api_error_or_lost_response_at_any_write_still_yields_exactly_one_backup(
    shared_site: Site, operator: Operator, fault: str
) -> None:
    """The fault hits each of the manager's writes for a requested backup, in a cluster of its own.

    Each cluster ends with one Job, a correct status, and no lock or request.
    """
    inject_fault_into_each(shared_site, operator, fault, FAULTS[fault], WRITES)


def test_a_concurrent_edit_of_the_cluster_before_any_patch_still_yields_one_backup(
    shared_site: Site, operator: Operator
) -> None:
    """During a requested backup, each of the manager's patches of the cluster gets a conflict (409).

    The patch of the Job does not.
    """
    inject_fault_into_each(shared_site, operator, "conflict", _changed_before, PATCHES)
    refused = [each for each in shared_site.proxy.requests() if each.status == 409]
    assert len({each.name for each in refused}) == len(PATCHES) - 1, "Jobs are patched whatever their version"


def inject_fault_into_each(
    site: Site, operator: Operator, fault: str, inject_fault: FaultHook, writes: tuple[str, ...]
) -> None:
    """Back up one cluster for each write, with the fault injected at that write, and check the results."""
    site.proxy.clear()
    clusters = {f"{fault}-{write}": write for write in writes}
    rules = {cluster: inject_fault(site, write, cluster) for cluster, write in clusters.items()}
    forgetting = f"{fault}-forget-request"
    with runs_go_on(site, forgetting):
        for cluster in clusters:
            site.add(cluster, trigger="please")
        site.until("the request to be forgotten", rules[forgetting].reached.is_set)
    for cluster in clusters:
        site.until_settled(cluster)
    assert [cluster for cluster, rule in rules.items() if not rule.affected] == []
    wrong = {cluster: found for cluster in clusters if (found := faults_in(site, cluster))}
    assert wrong == {}
    assert operator.running
