"""The contract's stage for the Kubernetes runtime: a real API server, and pods that the test finishes."""

import asyncio
import json
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from kubernetes_asyncio.client import ApiClient
from tests.cluster.crds.server import with_our_crds
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.kubernetes.pod_fates import Hangs, SaysNothing, Succeeds
from tests.harness.kubernetes.stand_in_node import StandInNode
from tests.harness.process import wait_until

from bao_backup.adapters.kubernetes.api.client import KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import connect
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.api.objects import TRIGGER_ANNOTATION
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.adapters.system import SystemClock
from bao_backup.core.documents.status import StartRun
from bao_backup.core.reconcile.backup.observed import RecordEvent

Json = dict[str, Any]
CLUSTER = "bao"
CLUSTERS = "/apis/openbao.org/v1alpha1/namespaces/{}/openbaoclusters"
JOBS = "/apis/batch/v1/namespaces/{}/jobs"
EVENTS = "/api/v1/namespaces/{}/events"
#: No node has this label, so a scheduler leaves the pods to the stand-in node.
NOWHERE = {"example.com/node": "none"}
OPTIONS = JobOptions(image="registry.example/bao-backup:test")


def document(namespace: str) -> Json:
    """Return the document of a cluster that no other operator manages."""
    return {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoCluster",
        "metadata": {"name": CLUSTER, "namespace": namespace},
        "spec": {
            "connection": {"addresses": ["https://bao.example:8200"]},
            "backup": {
                "schedule": "0 2 * * *",
                "target": {"bucket": "backups", "credentialsSecretRef": {"name": "keys"}},
                "jwtAuthRole": "backup",
                "jobTemplate": {"nodeSelector": NOWHERE},
            },
        },
    }


class OnKubernetes:
    """A namespace with one cluster. Changes reach the runtime as if through a watch."""

    probes_health = False

    def __init__(self, plane: ControlPlane, node: StandInNode, namespace: str) -> None:
        self._plane, self._node = plane, node
        self.namespace = plane.create_namespace(namespace)
        stored = plane.create(CLUSTERS.format(namespace), document(namespace))
        self.uid: str = stored["metadata"]["uid"]
        # All calls share one event loop, because a connection belongs to the loop that opened it.
        self._loop = asyncio.Runner()
        self._client = self.do(self._connect())
        self._api = KubernetesApi(self._client)
        self._begun: set[str] = set()
        self.runtime = self._open()

    async def _connect(self) -> ApiClient:
        return ApiClient(await connect(str(self._plane.kubeconfig)))

    def _open(self) -> KubernetesRuntime:
        runtime = KubernetesRuntime(
            self._api,
            clock=SystemClock(),
            options=OPTIONS,
            report=lambda *_: None,
            on_change=lambda _: None,
            on_delete=lambda _: None,
        )
        self.do(runtime.initial_sync([self.namespace]))
        return runtime

    def do[T](self, call: Coroutine[Any, Any, T]) -> T:
        return self._loop.run(call)

    def close(self) -> None:
        """Close the connections, and delete the cluster and its Jobs."""
        self.do(self._client.close())
        self._loop.close()
        self._plane.request("DELETE", CLUSTERS.format(self.namespace))

    def _see(self) -> None:
        self.do(self.runtime.cache.relist(self._api, [self.namespace]))

    def change_document(self) -> None:
        self._change({"spec": {"backup": {"schedule": "0 3 * * *"}}})

    def trigger_backup(self) -> str:
        self._change({"metadata": {"annotations": {TRIGGER_ANNOTATION: "please"}}})
        return "please"

    def _change(self, change: Json) -> None:
        merge = ("patch", "openbaoclusters", CLUSTER, "-n", self.namespace, "--type=merge", "-p")
        self._plane.kubectl(*merge, json.dumps(change))
        self._see()

    def begun(self) -> int:
        self._begun |= {job["metadata"]["uid"] for job in self._items(JOBS)}
        return len(self._begun)

    def end(self, run: StartRun, *, well: bool) -> None:
        self._node.decide(self.namespace, CLUSTER, Succeeds() if well else SaysNothing())
        wait_until(f"{run.name} to end", lambda: self._is_over(run.name), seconds=30)
        self._see()

    def end_task(self, name: str) -> None:
        self._node.decide(self.namespace, CLUSTER, Succeeds())
        wait_until(f"{name} to end", lambda: self._is_over(name), seconds=30)
        self._see()

    def _is_over(self, name: str) -> bool:
        (job,) = [job for job in self._items(JOBS) if job["metadata"]["name"] == name]
        conditions = job["status"].get("conditions", ())
        return any(each["type"] in ("Complete", "Failed") for each in conditions)

    def recorded_events(self) -> list[RecordEvent]:
        events = [each for each in self._items(EVENTS) if each["involvedObject"].get("uid") == self.uid]
        return [
            RecordEvent(reason=each["reason"], message=each["message"], warning=each["type"] == "Warning")
            for each in sorted(events, key=lambda each: int(each["metadata"]["resourceVersion"]))
        ]

    def again(self) -> None:
        self.runtime = self._open()

    def _items(self, path: str) -> list[Json]:
        items: list[Json] = self._plane.request("GET", path.format(self.namespace)).json()["items"]
        return items


@pytest.fixture(scope="module")
def node_of_runs(plane_of_file: ControlPlane) -> Iterator[StandInNode]:
    """Yield a stand-in node whose pods run until a test finishes them."""
    with StandInNode(plane_of_file, default=Hangs(), quick=True) as node:
        yield node


@contextmanager
def on_kubernetes(request: pytest.FixtureRequest, _: Path) -> Iterator[OnKubernetes]:
    """Yield the operator's runtime on a real API server."""
    plane: ControlPlane = request.getfixturevalue("plane_of_file")
    node: StandInNode = request.getfixturevalue("node_of_runs")
    with_our_crds(plane)
    stage = OnKubernetes(plane, node, f"runtime-{abs(hash(request.node.nodeid)) % 0xFFFFFFFF:08x}")
    try:
        yield stage
    finally:
        stage.close()
