"""Simulates a lost node: its kubelet sends no heartbeats, as if the machine were gone."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any

from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.node.files import LEASE_SECONDS
from tests.harness.node.node import Node
from tests.harness.process import wait_until

_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


@contextmanager
def lost(node: Node) -> Iterator[None]:
    """Make the node unreachable during the block. Its pods are evicted after about 5 s.

    A second, unschedulable node stays ready in the meantime: if all nodes are lost, the controller manager
    assumes that it is itself disconnected, and evicts nothing. After the block, the node becomes ready again
    and stops the pods that the API server has deleted.
    """
    with _ready_node(node.control_plane, f"{node.network.bridge}-other"):
        node.kill_kubelet()
        try:
            wait_until("the node to be counted as lost", lambda: _unreachable(node), seconds=60, every=0.2)
            yield
        finally:
            node.start_kubelet()


def _unreachable(node: Node) -> bool:
    taints = node.control_plane.request("GET", f"/api/v1/nodes/{node.name}").json()["spec"].get("taints", [])
    return any(
        each["key"] == "node.kubernetes.io/unreachable" and each["effect"] == "NoExecute" for each in taints
    )


@contextmanager
def _ready_node(control_plane: ControlPlane, name: str) -> Iterator[None]:
    """Register a dummy node that does nothing but report that it is ready."""
    ended = threading.Event()
    control_plane.create("/api/v1/nodes", {"metadata": {"name": name}, "spec": {"unschedulable": True}})
    lease = control_plane.create(_LEASES, {"metadata": {"name": name}, "spec": _renewed(name)})
    thread = threading.Thread(target=_renew, args=(control_plane, lease, ended), name=name)
    thread.start()
    try:
        _report_ready(control_plane, name)
        yield
    finally:
        ended.set()
        thread.join()
        control_plane.request("DELETE", f"/api/v1/nodes/{name}")
        control_plane.request("DELETE", f"{_LEASES}/{name}")


def _report_ready(control_plane: ControlPlane, name: str) -> None:
    moment = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    times = {"lastHeartbeatTime": moment, "lastTransitionTime": moment}
    condition = {"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "", **times}

    def updated() -> bool:
        # Controllers also update the node, so each attempt starts from its latest version.
        item = control_plane.request("GET", f"/api/v1/nodes/{name}").json()
        item["status"]["conditions"] = [condition]
        return control_plane.request("PUT", f"/api/v1/nodes/{name}/status", item).status == 200

    wait_until(f"{name} to be ready", updated, seconds=10)


def _renew(control_plane: ControlPlane, lease: dict[str, Any], ended: threading.Event) -> None:
    name = lease["metadata"]["name"]
    while not ended.wait(LEASE_SECONDS / 4):
        lease["spec"] = _renewed(name)
        try:
            answer = control_plane.request("PUT", f"{_LEASES}/{name}", lease)
        except HarnessError:  # the API server may be restarting
            continue
        if answer.status == 200:
            lease = answer.json()


def _renewed(name: str) -> dict[str, Any]:
    moment = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    return {"holderIdentity": name, "leaseDurationSeconds": LEASE_SECONDS, "renewTime": moment}
