"""The Kubernetes side of `trigger`, `status` and `health`. It only uses the API server."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count

import click

from bao_backup.adapters.kubernetes.api.client import EVENTS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import (
    connect,
    context_namespace,
    find_exec_plugin_login,
    open_client,
)
from bao_backup.adapters.kubernetes.api.objects import (
    GATE_ANNOTATION,
    GATE_ENDED,
    REQUEST_ANNOTATION,
    TRIGGER_ANNOTATION,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reader import (
    describe_run,
    find_cluster,
    list_clusters,
    list_restores,
    resolve_cluster,
)
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.adapters.kubernetes.runtime.remote_health import read_fleet_for_cluster
from bao_backup.adapters.local.events import EventRow
from bao_backup.cli.commands.manager.trigger_output import RequestPrinter
from bao_backup.cli.selection.manager import ManagerSelection
from bao_backup.core.check.installation import missing_role_error
from bao_backup.core.documents.status import Attempt
from bao_backup.core.errors import storage as storage_errors  # noqa: F401 - once loaded, they are among the subclasses below
from bao_backup.core.errors.base import error_type_for_reason
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import (
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesUnreachableError,
)
from bao_backup.core.health.manager import ROLE_MISSING, ROLE_REMEDY, UNINSTALLED
from bao_backup.core.reconcile.backup.conditions import find_pending_pods_condition
from bao_backup.core.run.job_reasons import JOB_FAILURE_REASONS
from bao_backup.core.run.request import (
    GATE_SUFFIX,
    RequestState,
    build_request,
    track_request,
)
from bao_backup.terminal.output import print_message

POLL_INTERVAL = 1.0
#: A working manager reacts to a request within this many seconds.
MANAGER_REACTION_SECONDS = 10.0
#: Seconds between the heartbeats of a gate.
HEARTBEAT_INTERVAL = 2.0
#: The timeout for a gate's final writes, in seconds.
GATE_CLEANUP_TIMEOUT = 5.0


def fetch_clusters(manager: ManagerSelection, namespaces: Sequence[str]) -> list[CachedCluster]:
    """List the clusters in `namespaces` (empty: all), sorted by namespace and name."""

    async def query(api: KubernetesApi) -> list[CachedCluster]:
        listed: list[CachedCluster] = []
        for namespace in namespaces or ("",):
            listed += await list_clusters(api, namespace)
        return sorted(listed, key=lambda cluster: (cluster.namespace, cluster.name))

    return with_api(manager, query)


def fetch_cluster_names(manager: ManagerSelection) -> list[str]:
    """List NAMESPACE/NAME of all clusters, or of those in the context's namespace if that is denied."""
    try:
        clusters = fetch_clusters(manager, ())
    except KubernetesDeniedError:
        clusters = fetch_clusters(manager, (namespace_of_context(manager) or "default",))
    return [f"{cluster.namespace}/{cluster.name}" for cluster in clusters]


def namespace_of_context(manager: ManagerSelection) -> str:
    """Return the namespace that kubectl would use, or "" if none is set."""

    async def query(api: KubernetesApi) -> str:
        return api.namespace

    return with_api(manager, query)


def fetch_restores(manager: ManagerSelection, namespaces: Sequence[str]) -> list[CachedRestore]:
    """List the restores in `namespaces` (empty: all), oldest first. Empty without permission or CRD."""

    async def query(api: KubernetesApi) -> list[CachedRestore]:
        listed: list[CachedRestore] = []
        for namespace in namespaces or ("",):
            listed += await list_restores(api, namespace)
        return sorted(listed, key=lambda restore: (restore.created, restore.namespace, restore.name))

    with suppress(KubernetesDeniedError, KubernetesMissingError):  # the clusters are useful on their own
        return with_api(manager, query)
    return []


def fetch_events(manager: ManagerSelection, cluster: CachedCluster, limit: int) -> list[EventRow]:
    """List the cluster's newest `limit` events, oldest first."""

    async def query(api: KubernetesApi) -> list[EventRow]:
        selector = f"involvedObject.uid={cluster.uid}"
        bodies = [body async for body in api.list(EVENTS, cluster.namespace, fieldSelector=selector)]
        return [_to_event_row(body) for body in sorted(bodies, key=_event_sort_key)[-limit:]]

    return with_api(manager, query)


def require_manager(manager: ManagerSelection, cluster: CachedCluster, doing: str) -> None:
    """Raise if the cluster's manager is uninstalled or has no Role, and warn about its other findings.

    A manager that is merely down recovers by itself. One that is uninstalled or has no Role does not, so the
    requested work would start whenever someone repairs the installation, which may be hours later.
    """
    now = datetime.now(UTC)
    fleet = with_api(manager, lambda api: read_fleet_for_cluster(api, cluster, now, manager.helm_options))
    for finding in fleet.findings:
        if finding.reason == ROLE_MISSING:
            raise missing_role_error(doing, finding)
        if finding.reason == UNINSTALLED:
            raise ConfigurationError(doing, finding.message, hint=f"nothing was changed; {finding.remedy}")
        print_message(f"warning: {finding.code}: {finding.message}; {finding.remedy}")
    if not cluster.read_status().observed_generation:
        for _, message in fleet.unchecked:
            print_message(f"not checked: {message}")


async def _diagnose_manager(api: KubernetesApi, cluster: CachedCluster, helm_options: Sequence[str]) -> str:
    """Return the likely reason why the manager does not react, with its remedy."""
    fleet = await read_fleet_for_cluster(api, cluster, datetime.now(UTC), helm_options)
    explanations = [f"{finding.message}; {finding.remedy}" for finding in fleet.findings]
    explanations += [f"not checked: {message}" for _, message in fleet.unchecked]
    return explanations[0] if explanations else f"a manager is running: check its log; {ROLE_REMEDY}"


def trigger(
    manager: ManagerSelection, cluster: str, printer: RequestPrinter, *, timeout: float | None
) -> int:
    """Request a backup through the cluster's annotation. With a timeout, wait for the run to finish.

    Returns the exit code: 0 without a timeout, else that of the run.
    """

    async def request_backup(api: KubernetesApi) -> int:
        try:
            request = _BackupRequest(
                api, await resolve_cluster(api, cluster, print_message), printer, manager
            )
        except KubernetesMissingError as error:
            hint = "list the clusters with kubectl get baoc -A"
            raise ConfigurationError(f"trigger {cluster}", "the cluster does not exist", hint=hint) from error
        await request.submit("the manager will start it")
        return 0 if timeout is None else await request.wait(timeout)

    return with_api(manager, request_backup)


class _BackupRequest:
    """A request for a backup of one cluster.

    With `--class pre-upgrade --wait`, the command is an upgrade gate: it sends heartbeats, and its request is
    cancelled when they stop.
    """

    def __init__(
        self, api: KubernetesApi, cluster: CachedCluster, printer: RequestPrinter, manager: ManagerSelection
    ) -> None:
        self._manager = manager
        self._api = api
        self._cluster = cluster
        self._printer = printer
        self._request_id = ""
        self._run: Attempt | None = None
        self._wait_reason = ""
        self._requested_at = time.monotonic()
        #: Why no manager reacts. Empty until it has been diagnosed.
        self._diagnosis = ""

    async def submit(self, note: str) -> None:
        """Write a new request to the cluster's annotation, and print it with `note`."""
        value = build_request(self._printer.trigger, datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ"))
        self._request_id = value + (GATE_SUFFIX if self._printer.is_gate else "")
        self._run = None
        # A sync would overwrite the request in a tool's annotation. Older managers read no other.
        is_used_by_tool = self._cluster.applied_trigger or self._cluster.read_status().last_applied_trigger
        key = REQUEST_ANNOTATION if is_used_by_tool else TRIGGER_ANNOTATION
        await self._annotate({key: self._request_id})
        self._printer.print_requested(self._request_id, note)

    async def wait(self, timeout_seconds: float) -> int:
        """Wait for the request's run to finish, and return the exit code."""
        heartbeat = asyncio.create_task(self._send_heartbeats()) if self._printer.is_gate else None
        deadline = time.monotonic() + timeout_seconds
        exit_code = None
        try:
            while time.monotonic() < deadline:
                with suppress(KubernetesUnreachableError):  # the manager continues regardless
                    if (exit_code := await self._poll()) is not None:
                        return exit_code
                if heartbeat is not None and heartbeat.done():
                    heartbeat.result()
                await asyncio.sleep(POLL_INTERVAL)
            raise self._printer.timeout_error(self._request_id, timeout_seconds, self._wait_reason)
        finally:
            if heartbeat is not None:
                heartbeat.cancel()
                await asyncio.gather(heartbeat, return_exceptions=True)
                await self._end_gate(run_finished=exit_code is not None)

    async def _poll(self) -> int | None:
        """Read the status once. Returns the exit code if the run has ended."""
        request = self._request_id
        printer = self._printer
        cluster = await find_cluster(self._api, self._cluster.namespace, self._cluster.name)
        self._cluster = cluster
        status = cluster.read_status()
        state, run = track_request(request, self._run, status, cluster.trigger)
        self._run = run
        waiting = status.waiting
        self._wait_reason = f"{waiting.reason}: {waiting.message}" if waiting else ""
        if run is not None and state is RequestState.SUCCEEDED:
            return printer.print_success(request, run.key)
        if state is RequestState.FAILED:
            reason = status.last_failure_reason
            return printer.print_failure(
                request, reason, status.last_failure_message, exit_code_for_reason(reason)
            )
        if state is RequestState.LOST:
            await self.submit(f"another request or run replaced {request}")
        elif run is None:
            self._wait_reason = (
                self._wait_reason or f"no manager has started it: {await self._diagnose_once()}"
            )
            printer.print_waiting(request, waiting)
        elif pending := find_pending_pods_condition(status, run.name):
            self._wait_reason = f"{pending.reason}: {pending.message}"
            printer.print_waiting(request, pending)
        elif printer.is_gate:
            self._wait_reason = await describe_run(self._api, cluster.namespace, run.name)
            printer.print_running(request, run.name, self._wait_reason)
        return None

    async def _diagnose_once(self) -> str:
        """Return the likely reason why no manager has started the requested backup.

        For the first `MANAGER_REACTION_SECONDS`, this is a generic hint. After that the installation is
        inspected once, and the diagnosis is printed and cached.
        """
        if not self._diagnosis and time.monotonic() - self._requested_at > MANAGER_REACTION_SECONDS:
            self._diagnosis = await _diagnose_manager(self._api, self._cluster, self._manager.helm_options)
            print_message(f"no manager has started {self._request_id} yet: {self._diagnosis}")
        return self._diagnosis or "check that a manager is running"

    async def _send_heartbeats(self) -> None:
        for sequence in count():
            try:
                await self._annotate({GATE_ANNOTATION: f"{self._request_id} {sequence}"})
            except KubernetesError as error:
                if not error.transient:
                    raise
            await asyncio.sleep(HEARTBEAT_INTERVAL)

    async def _end_gate(self, *, run_finished: bool) -> None:
        """Notify the manager that this command no longer waits for its pre-upgrade backup.

        API errors are ignored, because the manager also notices that the heartbeats have stopped.
        """
        with suppress(KubernetesError, TimeoutError):
            async with asyncio.timeout(GATE_CLEANUP_TIMEOUT):
                await self._annotate(
                    {GATE_ANNOTATION: None if run_finished else f"{self._request_id} {GATE_ENDED}"}
                )

    async def _annotate(self, annotations: Json) -> None:
        """Patch the cluster's annotations. A value of None removes the annotation."""
        cluster = self._cluster
        patch = {"metadata": {"annotations": annotations}}
        await self._api.patch(cluster.kind, cluster.namespace, cluster.name, patch)


def exit_code_for_reason(reason: str) -> int:
    """Return the exit code of the Kubernetes failure or error type with this reason, or 8 if unknown."""
    if reason in JOB_FAILURE_REASONS:
        return JOB_FAILURE_REASONS[reason].exit_code
    return error_type_for_reason(reason).exit_code


def _event_sort_key(event: Json) -> tuple[str, int, str]:
    """Return a key that sorts events by time, and by resource version within the same second."""
    version = event["metadata"].get("resourceVersion", "")
    return _event_time(event), len(version), version


def _event_time(event: Json) -> str:
    return event.get("lastTimestamp") or event.get("eventTime") or ""


def _to_event_row(body: Json) -> EventRow:
    return EventRow(
        _event_time(body), body.get("reason") or "", body.get("message") or "", body.get("type") == "Warning"
    )


def with_api[T](manager: ManagerSelection, operation: Callable[[KubernetesApi], Awaitable[T]]) -> T:
    """Call `operation` with a client for the selected API server, and return its result."""
    # A login program may prompt, so the whole command shares its credentials.
    context = click.get_current_context(silent=True)
    logins = context.meta.setdefault("bao_backup.logins", {}) if context else {}

    async def call() -> T:
        connection = logins.get(manager) or await connect(manager.kubeconfig, manager.context)
        async with open_client(connection) as client:
            try:
                return await operation(KubernetesApi(client, namespace=context_namespace(connection)))
            finally:
                logins[manager] = find_exec_plugin_login(client)

    return asyncio.run(call())
