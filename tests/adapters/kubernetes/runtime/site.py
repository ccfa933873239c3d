"""An in-memory API with one cluster, and a Kubernetes runtime that has listed it."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from tests.adapters.kubernetes.api.in_memory import Answer, ApiInMemory, client_of, served
from tests.adapters.kubernetes.job_outcome.jobs import KEY, START
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, JOBS
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.api.objects import CLUSTER_LABEL, CLUSTER_UID, MANAGED_BY, MANAGER_NAME
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import Attempt, BackupStatus, OperationLock, StartRun
from bao_backup.core.reconcile.backup.observed import Observed, RecordEvent

Json = dict[str, Any]
NAMESPACE, NAME, RUN = "vault", "prod", "backup-prod-20261122-020000"
STATUS = BackupStatus(consecutive_failures=3, last_attempt_time=START)
OUR_LOCK = OperationLock(operation="Backup", holder="openbaocluster/backup", message=RUN, acquired_at=START)
THE_RUN = StartRun(name=RUN, key=KEY, slot=START, trigger=Trigger.SCHEDULED, number=1)
UNDER_WAY = BackupStatus(
    attempt=Attempt(name=RUN, key=KEY, slot=START, trigger=Trigger.SCHEDULED, accepted=START)
)


def cluster(**backup: Any) -> Json:
    """Return a cluster object. `backup` adds fields to spec.backup."""
    target = {"bucket": "backups", "credentialsSecretRef": {"name": "keys"}}
    spec = {"schedule": "0 2 * * *", "target": target, "jwtAuthRole": "backup", **backup}
    return {
        "metadata": {"namespace": NAMESPACE, "name": NAME},
        "spec": {"connection": {"addresses": ["https://bao.example"]}, "backup": spec},
    }


class Site:
    """An API with one cluster, and a runtime that has listed it."""

    def __init__(
        self, document: Json | None = None, *, status: Json | None = None, most_runs: int = 0
    ) -> None:
        self.server = ApiInMemory()
        stored = self.put(document or cluster(), status)
        self.uid: str = stored["metadata"]["uid"]
        self.changed: list[str] = []
        self.gone: list[str] = []
        self.recorded_events: list[RecordEvent] = []
        self._most_runs = most_runs
        self.options = JobOptions(image="registry.example/bao-backup:1")
        self.runtime: KubernetesRuntime

    def put(self, document: Json, status: Json | None = None) -> Json:
        """Change the cluster as another program would, without a watch event."""
        known = self.server.find(CLUSTERS, NAMESPACE, NAME) or {}
        merged = {**known, **document, "metadata": {**known.get("metadata", {}), **document["metadata"]}}
        return self.server.put(CLUSTERS, merged | ({} if status is None else {"status": status}))

    def there(self) -> Json:
        """Return the cluster as the API server stores it."""
        found = self.server.find(CLUSTERS, NAMESPACE, NAME)
        assert found is not None
        return found

    def put_job(self, body: Json, name: str = RUN) -> None:
        """Store a Job in the API server as one of the cluster's backup Jobs."""
        labels = {CLUSTER_LABEL: NAME, MANAGED_BY: MANAGER_NAME, "openbao.org/component": "backup"}
        annotations = body["metadata"]["annotations"] | {CLUSTER_UID: self.uid}
        metadata = body["metadata"] | {
            "name": name,
            "uid": name,
            "labels": labels,
            "annotations": annotations,
        }
        self.server.put(JOBS, body | {"metadata": metadata})

    def failing(self, method: str, resource: str, code: int) -> None:
        """Make requests with this method and resource fail with this status code from now on."""

        async def inject_fault(request: ApiRequest) -> Answer | None:
            fits = (request.method, request.resource) == (method, resource)
            return (code, failure(code)) if fits else None

        self.server.inject_fault = inject_fault

    def well(self) -> None:
        """Stop injecting faults."""

        async def inject_fault(_: ApiRequest) -> Answer | None:
            return None

        self.server.inject_fault = inject_fault

    async def see(self) -> Observed:
        """Return the runtime's observation of the cluster."""
        return (await self.runtime.observe(self.uid))[0]

    async def version(self) -> str:
        """Return the cluster's observed version, which a save has to pass."""
        return (await self.runtime.observe(self.uid))[1]

    def run(self, work: Callable[[Site], Awaitable[None]]) -> None:
        """Start a runtime, let it list the namespace, and run `work`."""

        async def whole() -> None:
            async with served(self.server.handle) as url, client_of(url) as api:
                self.runtime = KubernetesRuntime(
                    api,
                    clock=HandClock(START),
                    options=self.options,
                    report=lambda _, event: self.recorded_events.append(event),
                    on_change=self.changed.append,
                    on_delete=self.gone.append,
                    max_runs=self._most_runs,
                )
                await self.runtime.initial_sync([NAMESPACE])
                self.changed.clear()
                await work(self)

        asyncio.run(whole())
