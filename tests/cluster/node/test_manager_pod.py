"""The installed manager: two pods from the chart, with the image, on a real node."""

from __future__ import annotations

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
    """Wait until all managers are ready. An error has the states of their pods."""
    try:
        site.plane.kubectl("rollout", "status", DEPLOYMENT, "-n", NAMESPACE, "--timeout=6m")
    except HarnessError as error:
        described = site.plane.kubectl("describe", "pods", "-n", NAMESPACE)
        raise HarnessError(f"{error}; {described[-3000:]}") from error


def pods(site: NodeSite) -> dict[str, Any]:
    """The managers' pods that are not about to go, by their names."""
    found = site.plane.pods(NAMESPACE, SELECTOR)
    return {each["metadata"]["name"]: each for each in found if "deletionTimestamp" not in each["metadata"]}


def leader(site: NodeSite) -> str:
    """The name of the pod that decides, by the Lease; empty while none does."""
    lease = site.plane.find("lease", RELEASE, NAMESPACE)
    holder = (lease or {}).get("spec", {}).get("holderIdentity") or ""
    return next((name for name in pods(site) if name in holder), "")


def get(site: NodeSite, pod: str, path: str) -> client.Answer:
    """Ask a manager, as its probes and Prometheus do."""
    return client.request("GET", f"http://{pods(site)[pod]['status']['podIP']}:9180{path}")


def show_logs(site: NodeSite) -> None:
    """Check the managers' logs for secrets and defects."""
    for name in pods(site):
        log = site.plane.kubectl("logs", name, "-n", NAMESPACE)
        assert "Traceback" not in log
        assert '"InternalError"' not in log
        site.leak_checker.saw(f"log of {name}", log)


def test_two_are_ready_and_one_decides(node_site: NodeSite, installed: Release) -> None:
    """Both answer their probes, with the account's token and the cluster's CA; neither was started twice."""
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
def test_a_request_becomes_a_backup(node_site: NodeSite) -> None:
    """The Job has the manager's own image, and only the leader logs it."""
    node_site.add("bao", trigger="please")
    node_site.until_over("bao")
    node_site.proven("bao")
    metrics = get(node_site, leader(node_site), "/metrics").body.decode()
    assert f'namespace="{node_site.namespace}"' in metrics
    assert "openbao_backup_last_success_timestamp{" in metrics
    show_logs(node_site)


@pytest.mark.usefixtures("installed")
def test_the_other_takes_over(node_site: NodeSite) -> None:
    """A stopped leader ends before it would be killed, and the other manager accepts requests."""
    node_site.until("one to lead", lambda: leader(node_site))
    first = leader(node_site)
    node_site.plane.kubectl("delete", "pod", first, "-n", NAMESPACE, "--grace-period=600", "--timeout=4m")
    node_site.add("after", trigger="please")
    node_site.until_over("after")
    node_site.proven("after")
    assert leader(node_site) not in ("", first)


@pytest.mark.usefixtures("installed")
def test_a_rollout_loses_nothing(node_site: NodeSite) -> None:
    """A request during a rollout leads to one backup."""
    before = set(pods(node_site))
    node_site.plane.kubectl("rollout", "restart", DEPLOYMENT, "-n", NAMESPACE)
    node_site.add("meanwhile", trigger="please")
    rolled_out(node_site)
    node_site.until_over("meanwhile")
    node_site.proven("meanwhile")
    assert not before & set(pods(node_site))
    assert len(node_site.jobs("meanwhile")) == 1
    show_logs(node_site)


def test_it_goes_without_a_trace_but_the_lease(node_site: NodeSite, installed: Release) -> None:
    """After the uninstallation, only documents, their status and the Lease are left."""
    installed.stop()
    node_site.until("the pods to end", lambda: not node_site.plane.pods(NAMESPACE, SELECTOR))
    assert node_site.backup("bao")["successfulBackups"] == 1
    left = node_site.plane.kubectl(
        "get", "deployments,services,serviceaccounts,roles,leases", "-n", NAMESPACE, "-o", "name"
    )
    assert left.split() == ["serviceaccount/default", f"lease.coordination.k8s.io/{RELEASE}"]
