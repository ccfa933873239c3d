"""The installed manager: two pods from the chart, with the image, on a real node."""

from collections.abc import Iterator
from typing import Any

import pytest
from tests.cluster.node.manager import NAMESPACE, RELEASE, Release
from tests.cluster.node.site import NodeSite
from tests.harness import client
from tests.harness.errors import HarnessError

pytestmark = pytest.mark.servers

DEPLOYMENT = f"deployment/{RELEASE}"
SELECTOR = f"app.kubernetes.io/instance={RELEASE}"


@pytest.fixture(scope="module")
def installed(node_site: NodeSite, operator_image: str) -> Iterator[Release]:
    """Two managers. Without kube-proxy, the API server has the node's address, not that of its Service."""
    plane = node_site.plane
    assert plane.network is not None
    repository, tag = operator_image.split(":")
    values = {
        "image": {"repository": repository, "tag": tag, "pullPolicy": "Never"},
        "extraEnv": [
            {"name": "KUBERNETES_SERVICE_HOST", "value": plane.network.address},
            {"name": "KUBERNETES_SERVICE_PORT", "value": str(plane.port)},
        ],
    }
    with Release(plane, values) as release:
        rolled_out(node_site)
        yield release


def rolled_out(site: NodeSite) -> None:
    """Wait until all managers are ready. On failure, the error describes their pods."""
    try:
        site.plane.kubectl("rollout", "status", DEPLOYMENT, "-n", NAMESPACE, "--timeout=6m")
    except HarnessError as error:
        described = site.plane.kubectl("describe", "pods", "-n", NAMESPACE)
        raise HarnessError(f"{error}; {described[-3000:]}") from error


def pods(site: NodeSite) -> dict[str, Any]:
    """Return the managers' pods that are not being deleted, by name."""
    found = site.plane.pods(NAMESPACE, SELECTOR)
    return {each["metadata"]["name"]: each for each in found if "deletionTimestamp" not in each["metadata"]}


def leader(site: NodeSite) -> str:
    """Return the name of the pod that holds the Lease, or "" if none does."""
    lease = site.plane.find("lease", RELEASE, NAMESPACE)
    holder = (lease or {}).get("spec", {}).get("holderIdentity") or ""
    return next((name for name in pods(site) if name in holder), "")


def get(site: NodeSite, pod: str, path: str) -> client.Answer:
    """Send a GET request to a manager, as its probes and Prometheus do."""
    return client.request("GET", f"http://{pods(site)[pod]['status']['podIP']}:9180{path}")


def show_logs(site: NodeSite) -> None:
    """Check the managers' logs for secrets and unexpected exceptions."""
    for name in pods(site):
        log = site.plane.kubectl("logs", name, "-n", NAMESPACE)
        assert "Traceback" not in log
        assert '"InternalError"' not in log
        site.leak_checker.saw(f"log of {name}", log)


def test_two_manager_pods_become_ready_without_restarts_and_one_takes_the_lease(
    node_site: NodeSite, installed: Release
) -> None:
    """Both answer their probes, and reach the API server with their account's token."""
    assert len(pods(node_site)) == 2
    node_site.until("one to lead", lambda: leader(node_site))
    for name, pod in pods(node_site).items():
        assert [get(node_site, name, path).status for path in ("/healthz", "/readyz")] == [200, 200]
        (status,) = pod["status"]["containerStatuses"]
        assert status["restartCount"] == 0
    tokens = (each["user"].get("extra", {}) for each in node_site.plane.requests(installed.user))
    requesting_pods = {
        name for token in tokens for name in token.get("authentication.kubernetes.io/pod-name", ())
    }
    assert set(pods(node_site)) <= requesting_pods


@pytest.mark.usefixtures("installed")
def test_a_manager_pod_runs_a_requested_backup_and_exports_its_metrics(node_site: NodeSite) -> None:
    node_site.add("bao", trigger="please")
    node_site.until_over("bao")
    node_site.proven("bao")
    metrics = get(node_site, leader(node_site), "/metrics").body.decode()
    assert f'namespace="{node_site.namespace}"' in metrics
    assert "openbao_backup_last_success_timestamp{" in metrics
    show_logs(node_site)


@pytest.mark.usefixtures("installed")
def test_when_the_leaders_pod_is_deleted_another_manager_takes_over_backups(node_site: NodeSite) -> None:
    """The leader exits well within its grace period, and does not have to be killed."""
    node_site.until("one to lead", lambda: leader(node_site))
    first = leader(node_site)
    node_site.plane.kubectl("delete", "pod", first, "-n", NAMESPACE, "--grace-period=600", "--timeout=4m")
    node_site.add("after", trigger="please")
    node_site.until_over("after")
    node_site.proven("after")
    assert leader(node_site) not in ("", first)


@pytest.mark.usefixtures("installed")
def test_a_request_during_a_rollout_of_the_managers_leads_to_exactly_one_backup(node_site: NodeSite) -> None:
    before = set(pods(node_site))
    node_site.plane.kubectl("rollout", "restart", DEPLOYMENT, "-n", NAMESPACE)
    node_site.add("meanwhile", trigger="please")
    rolled_out(node_site)
    node_site.until_over("meanwhile")
    node_site.proven("meanwhile")
    assert not before & set(pods(node_site))
    assert len(node_site.jobs("meanwhile")) == 1
    show_logs(node_site)


def test_uninstalling_removes_the_manager_but_keeps_its_lease_and_the_clusters_status(
    node_site: NodeSite, installed: Release
) -> None:
    installed.stop()
    node_site.until("the pods to end", lambda: not node_site.plane.pods(NAMESPACE, SELECTOR))
    assert node_site.backup("bao")["successfulBackups"] == 1
    left = node_site.plane.kubectl(
        "get", "deployments,services,serviceaccounts,roles,leases", "-n", NAMESPACE, "-o", "name"
    )
    assert left.split() == ["serviceaccount/default", f"lease.coordination.k8s.io/{RELEASE}"]
