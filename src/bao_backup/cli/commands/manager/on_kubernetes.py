"""The Kubernetes side of `trigger`, `status` and `health`. It only uses the API server."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count
from typing import TypeVar

import click

from bao_backup.adapters.kubernetes.api.client import EVENTS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import (
    connect,
    context_namespace,
    login_by_program,
    open_client,
)
from bao_backup.adapters.kubernetes.api.objects import GATE, GATE_ENDED, TRIGGER
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reader import (
    describe_run,
    find_cluster,
    find_named,
    list_clusters,
    list_restores,
)
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.adapters.kubernetes.runtime.remote_health import read_manager_of
from bao_backup.adapters.local.events import EventRow
from bao_backup.cli.commands.manager.trigger_output import RequestPrinter
from bao_backup.cli.selection.manager import ManagerSelection
from bao_backup.core.check.installation import missing_role_error
from bao_backup.core.documents.status import Attempt
from bao_backup.core.errors import storage as storage_errors  # noqa: F401 - once loaded, they are among the subclasses below
from bao_backup.core.errors.base import error_type_of
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import (
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesUnreachableError,
)
from bao_backup.core.health.manager import ROLE_MISSING, ROLE_REMEDY, UNINSTALLED
from bao_backup.core.reconcile.backup.conditions import pending_pods
from bao_backup.core.run.job_reasons import REASONS
from bao_backup.core.run.request import (
    WITH_GATE,
    RequestState,
    check_class,
    follow_request,
    request_for,
)
from bao_backup.terminal.output import print_message

T = TypeVar("T")

WAIT_STEP = 1.0
#: A working manager reacts to a request within this many seconds.
UNSEEN_SECONDS = 10.0
#: Seconds between the heartbeats of a gate.
HEARTBEAT_EVERY = 2.0
#: The timeout for a gate's final writes, in seconds.
GOODBYE_SECONDS = 5.0


def fetch_clusters(manager: ManagerSelection, namespaces: Sequence[str]) -> list[CachedCluster]:
    """List the clusters in `namespaces` (empty: all), sorted by namespace and name."""

    async def query(api: KubernetesApi) -> list[CachedCluster]:
        listed: list[CachedCluster] = []
        for namespace in namespaces or ("",):
            listed += await list_clusters(api, namespace)
        return sorted(listed, key=lambda cluster: (cluster.namespace, cluster.name))

    return with_api(manager, query)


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


def fetch_events(manager: ManagerSelection, known: CachedCluster, most: int) -> list[EventRow]:
    """List the cluster's newest `limit` events, oldest first."""

    async def query(api: KubernetesApi) -> list[EventRow]:
        selector = f"involvedObject.uid={known.uid}"
        bodies = [body async for body in api.list(EVENTS, known.namespace, fieldSelector=selector)]
        return [_describe(body) for body in sorted(bodies, key=_order)[-most:]]

    return with_api(manager, query)


def require_manager(manager: ManagerSelection, cluster: CachedCluster, doing: str) -> None:
    """Raise if the cluster's manager is uninstalled or has no Role, and warn about its other findings.

    A manager that is merely down recovers by itself. In these two cases, the work would start whenever
    someone repairs the installation, which may be hours later.
    """
    now = datetime.now(UTC)
    fleet = with_api(manager, lambda api: read_manager_of(api, cluster, now, manager.helm_options))
    for finding in fleet.findings:
        if finding.reason == ROLE_MISSING:
            raise missing_role_error(doing, finding)
        if finding.reason == UNINSTALLED:
            raise ConfigurationError(doing, finding.message, hint=f"nothing was changed; {finding.remedy}")
        print_message(f"warning: {finding.code}: {finding.message}; {finding.remedy}")
    if not cluster.read_status().observed_generation:
        for _, message in fleet.unchecked:
            print_message(f"not checked: {message}")


async def _why_not_started(api: KubernetesApi, cluster: CachedCluster, helm_options: Sequence[str]) -> str:
    """Return the likely reason why the manager does not react, with its remedy."""
    fleet = await read_manager_of(api, cluster, datetime.now(UTC), helm_options)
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
            request = _Request(api, await find_named(api, cluster, print_message), printer, manager)
        except KubernetesMissingError as error:
            hint = "list the clusters with kubectl get baoc -A"
            raise ConfigurationError(f"trigger {cluster}", "the cluster does not exist", hint=hint) from error
        await request.make("the manager will start it")
        return 0 if timeout is None else await request.wait(timeout)

    return with_api(manager, request_backup)


class _Request:
    """A request for a backup of one cluster. A gate keeps its request alive with a heartbeat."""

    def __init__(
        self, api: KubernetesApi, cluster: CachedCluster, printer: RequestPrinter, manager: ManagerSelection
    ) -> None:
        self._manager = manager
        self._api = api
        self._cluster = cluster
        self._printer = printer
        self._value = ""
        self._run: Attempt | None = None
        self._why = ""
        self._requested_at = time.monotonic()
        #: Why no manager reacts. Empty until it has been diagnosed.
        self._unseen = ""

    async def make(self, then: str) -> None:
        """Write a new request to the cluster's annotation, and print it with `note`."""
        value = request_for(self._printer.trigger, datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ"))
        self._value = value + (WITH_GATE if self._printer.is_gate else "")
        self._run = None
        await self._annotate({TRIGGER: self._value})
        self._printer.requested(self._value, then)

    async def wait(self, seconds: float) -> int:
        """Wait for the request's run to finish, and return the exit code."""
        heartbeat = asyncio.create_task(self._beat()) if self._printer.is_gate else None
        deadline = time.monotonic() + seconds
        exit_code = None
        try:
            while time.monotonic() < deadline:
                with suppress(KubernetesUnreachableError):  # the manager continues regardless
                    if (exit_code := await self._follow()) is not None:
                        return exit_code
                if heartbeat is not None and heartbeat.done():
                    heartbeat.result()
                await asyncio.sleep(WAIT_STEP)
            raise self._printer.timed_out(self._value, seconds, self._why)
        finally:
            if heartbeat is not None:
                heartbeat.cancel()
                await asyncio.gather(heartbeat, return_exceptions=True)
                await self._end_gate(answered=exit_code is not None)

    async def _follow(self) -> int | None:
        """Read the status once. Returns the exit code if the run has ended."""
        request = self._value
        printer = self._printer
        cluster = await find_cluster(self._api, self._cluster.namespace, self._cluster.name)
        self._cluster = cluster
        status = cluster.read_status()
        state, run = follow_request(request, self._run, status, cluster.trigger)
        self._run = run
        waiting = status.waiting
        self._why = f"{waiting.reason}: {waiting.message}" if waiting else ""
        if run is not None and state is RequestState.SUCCEEDED:
            check_class(request, run.trigger)
            return printer.succeeded(request, run.key)
        if state is RequestState.FAILED:
            reason = status.last_failure_reason
            return printer.failed(request, reason, status.last_failure_message, exit_code_of(reason))
        if state is RequestState.LOST:
            await self.make(f"another request or run replaced {request}")
        elif run is None:
            self._why = self._why or f"no manager has started it: {await self._why_unseen()}"
            printer.waiting(request, waiting)
        elif pending := pending_pods(status, run.name):
            self._why = f"{pending.reason}: {pending.message}"
            printer.waiting(request, pending)
        elif printer.is_gate:
            self._why = await describe_run(self._api, cluster.namespace, run.name)
            printer.running(request, run.name, self._why)
        return None

    async def _why_unseen(self) -> str:
        """Return why no manager reacts. Once a reaction is overdue, this is diagnosed and printed once."""
        if not self._unseen and time.monotonic() - self._requested_at > UNSEEN_SECONDS:
            self._unseen = await _why_not_started(self._api, self._cluster, self._manager.helm_options)
            print_message(f"no manager has started {self._value} yet: {self._unseen}")
        return self._unseen or "check that a manager is running"

    async def _beat(self) -> None:
        for sequence in count():
            try:
                await self._annotate({GATE: f"{self._value} {sequence}"})
            except KubernetesError as error:
                if not error.transient:
                    raise
            await asyncio.sleep(HEARTBEAT_EVERY)

    async def _end_gate(self, *, answered: bool) -> None:
        """Signal that the gate has ended. If this fails, the manager notices the missing heartbeat."""
        with suppress(KubernetesError, TimeoutError):
            async with asyncio.timeout(GOODBYE_SECONDS):
                await self._annotate({GATE: None if answered else f"{self._value} {GATE_ENDED}"})
                # Also withdraw the request, because managers of earlier releases do not support gates.
                cluster = await find_cluster(self._api, self._cluster.namespace, self._cluster.name)
                if cluster.trigger == self._value:
                    await self._annotate({TRIGGER: None}, resourceVersion=cluster.version)

    async def _annotate(self, annotations: Json, **conditions: str) -> None:
        cluster = self._cluster
        patch = {"metadata": {"annotations": annotations, **conditions}}
        await self._api.patch(cluster.kind, cluster.namespace, cluster.name, patch)


def exit_code_of(reason: str) -> int:
    """Return the exit code of the Kubernetes failure or error type with this reason, or 8 if unknown."""
    if reason in REASONS:
        return REASONS[reason].exit_code
    return error_type_of(reason).exit_code


def _order(event: Json) -> tuple[str, int, str]:
    """Return a key that sorts events by time, and by resource version within the same second."""
    version = event["metadata"].get("resourceVersion", "")
    return _moment(event), len(version), version


def _moment(event: Json) -> str:
    return event.get("lastTimestamp") or event.get("eventTime") or ""


def _describe(body: Json) -> EventRow:
    return EventRow(
        _moment(body), body.get("reason") or "", body.get("message") or "", body.get("type") == "Warning"
    )


def with_api(manager: ManagerSelection, ask: Callable[[KubernetesApi], Awaitable[T]]) -> T:
    """Call `operation` with a client for the selected API server, and return its result."""
    # A login program may prompt, so the whole command shares its credentials.
    context = click.get_current_context(silent=True)
    logins = context.meta.setdefault("bao_backup.logins", {}) if context else {}

    async def call() -> T:
        connection = logins.get(manager) or await connect(manager.kubeconfig, manager.context)
        async with open_client(connection) as client:
            try:
                return await ask(KubernetesApi(client, namespace=context_namespace(connection)))
            finally:
                logins[manager] = login_by_program(client)

    return asyncio.run(call())
