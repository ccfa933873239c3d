"""Simulates the scheduler and kubelet for the pods of runs, which start and finish without a container.

It is meant for control planes without a scheduler. Tests choose in advance, for each cluster, the outcome
(`Fate`) of its pods.
"""

import asyncio
import contextlib
import json
import ssl
from collections.abc import AsyncIterator, Mapping
from datetime import UTC, datetime
from typing import Any

from aiohttp import ClientError, ClientSession, ClientTimeout, TCPConnector
from tests.harness.errors import HarnessError
from tests.harness.kubernetes import pod_fates
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.kubernetes.pod_fates import Fate, Hangs, NeverStarts, Succeeds
from tests.harness.loop_thread import LoopThread
from tests.harness.running import Running

from bao_backup.adapters.kubernetes.api.objects import CLUSTER_LABEL, MANAGED_BY, MANAGER_NAME

SELECTOR = f"{MANAGED_BY}={MANAGER_NAME}"
#: Seconds between heartbeats.
BEAT_EVERY = 2.0
PAUSE = 0.2
#: Seconds that aiohttp's TLS connections need to close cleanly.
#: https://docs.aiohttp.org/en/stable/client_advanced.html#graceful-shutdown
CLOSING = 0.25
#: The maximum number of concurrent requests.
AT_ONCE = 32

Json = dict[str, Any]


class StandInNode(Running):
    """A simulated node of one control plane, which runs in a separate thread.

    `default` is the fate of pods whose cluster has none set by `decide`. It may be changed at any time.
    """

    def __init__(
        self, plane: ControlPlane, *, name: str = "stand-in", default: Fate | None = None, quick: bool = False
    ) -> None:
        """With `quick`, no Node object is registered, pods are not bound, and only hanging pods show Running.

        A pod that just succeeds or fails then costs a single request.
        """
        self.name = name
        self.default: Fate = default or Succeeds()
        #: The pods that this node has finished, in order, as "namespace/name".
        self.ended: list[str] = []
        self._quick = quick
        self._url = plane.url
        self._fates: dict[tuple[str, str], Fate] = {}
        owner = plane.authority.issue(f"{name}-of-tests", (), group="system:masters")
        self._context = ssl.create_default_context(cafile=str(plane.ca_file))
        self._context.load_cert_chain(owner.certificate, owner.key)
        #: The node's tasks: one for each pod, keyed by its uid, plus "beat" and "watch".
        self._tasks: dict[str, asyncio.Task[None]] = {}
        #: The uids of the pods that are being deleted.
        self._leaving: set[str] = set()
        self._decided = asyncio.Condition()
        self._exceptions: list[BaseException] = []
        self._thread: LoopThread | None = None

    # --- choosing the pods' fates --------------------------------------------------------------

    def decide(self, namespace: str, cluster: str, fate: Fate) -> None:
        """Set the fate of this cluster's pods from now on, including pods that are hanging."""
        self._fates[namespace, cluster] = fate
        self._wake_pods()

    def decide_for_all(self, fate: Fate) -> None:
        """Set the fate of all pods, replacing earlier choices."""
        self._fates.clear()
        self.default = fate
        self._wake_pods()

    def _wake_pods(self) -> None:
        if self._thread is not None:
            self._thread.call(self._notify())

    async def _notify(self) -> None:
        async with self._decided:
            self._decided.notify_all()

    # --- starting and stopping -----------------------------------------------------------------

    def start(self) -> None:
        """Start the node. It also picks up pods that are already pending."""
        self._thread = LoopThread(self.name)
        self._thread.call(self._begin())

    def stop(self) -> None:
        """Stop the node, and re-raise the first exception from its tasks."""
        if self._thread is None:
            return
        self._thread.call(self._end())
        self._thread.stop()
        self._thread = None
        if self._exceptions:
            raise self._exceptions[0]

    async def _begin(self) -> None:
        self._session = ClientSession(
            self._url,
            connector=TCPConnector(ssl=self._context, limit=0),
            timeout=ClientTimeout(total=60),
        )
        self._places = asyncio.Semaphore(AT_ONCE)
        if not self._quick:
            await self._join()
            self._keep("beat", self._beat())
        self._keep("watch", self._watch())

    async def _end(self) -> None:
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self._session.close()
        await asyncio.sleep(CLOSING)

    def _keep(self, key: str, work: Any) -> None:
        task = asyncio.create_task(work)
        self._tasks[key] = task

        def over(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and (error := task.exception()) is not None:
                self._exceptions.append(error)

        task.add_done_callback(over)

    # --- the node ------------------------------------------------------------------------------

    async def _join(self) -> None:
        node = {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.name},
            # Keeps a real scheduler from choosing this node, which binds pods itself.
            "spec": {"unschedulable": True},
            "status": {
                "capacity": {"cpu": "1000", "memory": "1Ti", "pods": "100000"},
                "allocatable": {"cpu": "1000", "memory": "1Ti", "pods": "100000"},
                "conditions": _ready(),
            },
        }
        await self._call_api("POST", "/api/v1/nodes", node)

    async def _beat(self) -> None:
        path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
        lease = {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": self.name, "namespace": "kube-node-lease"},
            "spec": {"holderIdentity": self.name, "leaseDurationSeconds": 40},
        }
        await self._call_api("POST", path, lease)
        while True:
            beat = {"spec": {"renewTime": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")}}
            await self._call_api("PATCH", f"{path}/{self.name}", beat)
            # Once the node has been marked as lost, only a status update makes it ready again.
            await self._call_api(
                "PATCH", f"/api/v1/nodes/{self.name}/status", {"status": {"conditions": _ready()}}
            )
            await asyncio.sleep(BEAT_EVERY)

    # --- the pods ------------------------------------------------------------------------------

    async def _watch(self) -> None:
        """List and watch the pods, and start over whenever the watch ends."""
        while True:
            try:
                listed = await self._call_api("GET", f"/api/v1/pods?labelSelector={SELECTOR}")
                for pod in listed["items"]:
                    await self._see(pod)
                async for event in self._events(listed["metadata"]["resourceVersion"]):
                    if event["type"] not in ("ADDED", "MODIFIED"):
                        break
                    await self._see(event["object"])
            except ClientError, OSError, TimeoutError:
                pass  # the API server is down: retry until it is back
            await asyncio.sleep(PAUSE)

    async def _events(self, version: str) -> AsyncIterator[Json]:
        path = f"/api/v1/pods?labelSelector={SELECTOR}&watch=true&resourceVersion={version}"
        timeout = ClientTimeout(total=None)
        async with self._session.get(path, timeout=timeout) as answer:
            if answer.status != 200:  # an API server that has just started cannot watch yet
                return
            rest = b""
            async for piece in answer.content.iter_any():
                *lines, rest = (rest + piece).split(b"\n")
                for line in lines:
                    event = json.loads(line)
                    if event["type"] != "DELETED":
                        yield event

    async def _see(self, pod: Json) -> None:
        metadata = pod["metadata"]
        if metadata.get("deletionTimestamp") and metadata["uid"] not in self._leaving:
            self._leaving.add(metadata["uid"])
            await self._notify()
        if metadata["uid"] not in self._tasks and not _is_over(pod):
            self._keep(metadata["uid"], self._look_after(pod))

    async def _look_after(self, pod: Json) -> None:
        """Take a pod through its life cycle, from binding to termination."""
        path, uid = _path(pod), pod["metadata"]["uid"]
        started = datetime.now(UTC)
        if not self._quick:
            target = {"apiVersion": "v1", "kind": "Node", "name": self.name}
            binding = {"metadata": {"name": pod["metadata"]["name"]}, "target": target}
            await self._call_api("POST", f"{path}/binding", binding)
        fate = self._fate_of(pod)
        if isinstance(fate, NeverStarts):
            at = datetime.now(UTC)
            events = f"/api/v1/namespaces/{pod['metadata']['namespace']}/events"
            await self._call_api("POST", events, pod_fates.pulling_failed(pod, self.name, at))
            await self._call_api("PATCH", f"{path}/status", pod_fates.waiting(pod, fate, started))
        elif not self._quick or isinstance(fate, Hangs):
            await self._call_api("PATCH", f"{path}/status", pod_fates.running(pod, started))
        fate = await self._fate_at_last(pod)
        finished = datetime.now(UTC)
        await self._call_api("PATCH", f"{path}/status", pod_fates.ended(pod, fate, started, finished))
        self.ended.append(f"{pod['metadata']['namespace']}/{pod['metadata']['name']}")
        if uid in self._leaving:
            await self._call_api("DELETE", f"{path}?gracePeriodSeconds=0")

    async def _fate_at_last(self, pod: Json) -> Fate:
        """Wait until the pod's fate ends it or the pod is deleted, and return the final fate."""
        uid = pod["metadata"]["uid"]

        def over() -> bool:
            return uid in self._leaving or not isinstance(self._fate_of(pod), Hangs | NeverStarts)

        async with self._decided:
            await self._decided.wait_for(over)
        fate = self._fate_of(pod)
        if seconds := pod_fates.ran_for(fate):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(seconds), self._decided:
                    await self._decided.wait_for(lambda: uid in self._leaving)
        return Hangs() if uid in self._leaving else fate

    def _fate_of(self, pod: Json) -> Fate:
        metadata = pod["metadata"]
        return self._fates.get((metadata["namespace"], metadata["labels"][CLUSTER_LABEL]), self.default)

    # --- requests ------------------------------------------------------------------------------

    async def _call_api(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Json:
        """Send a request, retrying transient errors. A 404 or 409 (already gone, or exists) returns {}."""
        form = "application/merge-patch+json" if method == "PATCH" else "application/json"
        data = json.dumps(body).encode() if body is not None else None
        while True:
            with contextlib.suppress(ClientError, OSError, TimeoutError):
                headers = {"Content-Type": form}
                async with (
                    self._places,
                    self._session.request(method, path, data=data, headers=headers) as answer,
                ):
                    content = await answer.read()
                if answer.status < 300:
                    found: Json = json.loads(content)
                    return found
                if answer.status in (404, 409):
                    return {}
                if answer.status < 500 and answer.status != 429 and b"not yet ready" not in content:
                    raise HarnessError(f"{method} {path}: {answer.status} {content[:300].decode()}")
            await asyncio.sleep(PAUSE)


def _path(pod: Mapping[str, Any]) -> str:
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"


def _is_over(pod: Mapping[str, Any]) -> bool:
    return pod.get("status", {}).get("phase") in ("Succeeded", "Failed")


def _ready() -> list[Json]:
    """Return the conditions of a healthy node."""
    now = _moment()
    ready = {"type": "Ready", "status": "True", "reason": "StandIn"}
    return [{**ready, "lastHeartbeatTime": now, "lastTransitionTime": now}]


def _moment() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
