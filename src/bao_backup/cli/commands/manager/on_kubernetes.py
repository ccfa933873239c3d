"""`trigger` and `status` on Kubernetes. They only use the API server."""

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
#: A manager that works reacts to a request within so many seconds.
UNSEEN_SECONDS = 10.0
#: Seconds between the heartbeats of a gate, and for its last writes.
HEARTBEAT_EVERY, GOODBYE_SECONDS = 2.0, 5.0


def clusters(manager: ManagerSelection, namespaces: Sequence[str]) -> list[CachedCluster]:
    """The clusters of these namespaces, or of all, sorted by namespace and name."""

    async def ask(api: KubernetesApi) -> list[CachedCluster]:
        found = [each for namespace in namespaces or ("",) for each in await list_clusters(api, namespace)]
        return sorted(found, key=lambda each: (each.namespace, each.name))

    return with_api(manager, ask)


def namespace_of_context(manager: ManagerSelection) -> str:
    """The namespace that kubectl would use. Empty if none is set."""

    async def ask(api: KubernetesApi) -> str:
        return api.namespace

    return with_api(manager, ask)


def restores(manager: ManagerSelection, namespaces: Sequence[str]) -> list[CachedRestore]:
    """The restores of these namespaces, or of all, the oldest first. Empty without the right to list them."""

    async def ask(api: KubernetesApi) -> list[CachedRestore]:
        found = [each for namespace in namespaces or ("",) for each in await list_restores(api, namespace)]
        return sorted(found, key=lambda each: (each.created, each.namespace, each.name))

    with suppress(KubernetesDeniedError, KubernetesMissingError):  # the clusters are useful on their own
        return with_api(manager, ask)
    return []


def events(manager: ManagerSelection, known: CachedCluster, most: int) -> list[EventRow]:
    """The newest events of the cluster, oldest first."""

    async def ask(api: KubernetesApi) -> list[EventRow]:
        selector = f"involvedObject.uid={known.uid}"
        found = [body async for body in api.list(EVENTS, known.namespace, fieldSelector=selector)]
        return [_describe(body) for body in sorted(found, key=_order)[-most:]]

    return with_api(manager, ask)


def require_manager(manager: ManagerSelection, cluster: CachedCluster, doing: str) -> None:
    """Raise if the cluster's manager is uninstalled or lacks its Role, and warn of its other findings.

    A manager that is down comes back by itself. In these two cases the work would start whenever somebody
    repairs the installation, which may be hours later.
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
        for _, doubt in fleet.unchecked:
            print_message(f"not checked: {doubt}")


async def _why_not_started(api: KubernetesApi, cluster: CachedCluster, helm_options: Sequence[str]) -> str:
    """What is known about a manager that does not react, with the remedy."""
    fleet = await read_manager_of(api, cluster, datetime.now(UTC), helm_options)
    known = [f"{finding.message}; {finding.remedy}" for finding in fleet.findings]
    known += [f"not checked: {doubt}" for _, doubt in fleet.unchecked]
    return known[0] if known else f"a manager is running: check its log; {ROLE_REMEDY}"


def trigger(
    manager: ManagerSelection, cluster: str, printer: RequestPrinter, *, timeout: float | None
) -> int:
    """Request a backup by the annotation. With a timeout, wait for the end of the run.

    Returns the exit code: 0 without a timeout, else that of the run.
    """

    async def ask(api: KubernetesApi) -> int:
        try:
            request = _Request(api, await find_named(api, cluster, print_message), printer, manager)
        except KubernetesMissingError as error:
            hint = "list the clusters with kubectl get baoc -A"
            raise ConfigurationError(f"trigger {cluster}", "the cluster does not exist", hint=hint) from error
        await request.make("the manager will start it")
        return 0 if timeout is None else await request.wait(timeout)

    return with_api(manager, ask)


class _Request:
    """A request for a backup of this cluster. A gate keeps its request alive by a heartbeat."""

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
        #: Why no manager reacts. Empty until that was looked up.
        self._unseen = ""

    async def make(self, then: str) -> None:
        """Write a new request."""
        value = request_for(self._printer.trigger, datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ"))
        self._value, self._run = value + (WITH_GATE if self._printer.is_gate else ""), None
        await self._annotate({TRIGGER: self._value})
        self._printer.requested(self._value, then)

    async def wait(self, seconds: float) -> int:
        """Wait for the end of its run, and return the exit code."""
        heartbeat = asyncio.create_task(self._beat()) if self._printer.is_gate else None
        end, code = time.monotonic() + seconds, None
        try:
            while time.monotonic() < end:
                with suppress(KubernetesUnreachableError):  # the manager goes on anyway
                    if (code := await self._follow()) is not None:
                        return code
                if heartbeat is not None and heartbeat.done():
                    heartbeat.result()
                await asyncio.sleep(WAIT_STEP)
            raise self._printer.timed_out(self._value, seconds, self._why)
        finally:
            if heartbeat is not None:
                heartbeat.cancel()
                await asyncio.gather(heartbeat, return_exceptions=True)
                await self._end_gate(answered=code is not None)

    async def _follow(self) -> int | None:
        """Read the status once. Returns the exit code if the run has ended."""
        request, printer = self._value, self._printer
        known = self._cluster = await find_cluster(self._api, self._cluster.namespace, self._cluster.name)
        status = known.read_status()
        state, run = follow_request(request, self._run, status, known.trigger)
        self._run, waiting = run, status.waiting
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
            self._why = await describe_run(self._api, known.namespace, run.name)
            printer.running(request, run.name, self._why)
        return None

    async def _why_unseen(self) -> str:
        """Look up and print, once, why no manager reacts."""
        if not self._unseen and time.monotonic() - self._requested_at > UNSEEN_SECONDS:
            self._unseen = await _why_not_started(self._api, self._cluster, self._manager.helm_options)
            print_message(f"no manager has started {self._value} yet: {self._unseen}")
        return self._unseen or "check that a manager is running"

    async def _beat(self) -> None:
        for number in count():
            try:
                await self._annotate({GATE: f"{self._value} {number}"})
            except KubernetesError as error:
                if not error.transient:
                    raise
            await asyncio.sleep(HEARTBEAT_EVERY)

    async def _end_gate(self, *, answered: bool) -> None:
        """Tell the manager at once. If that fails, it misses the heartbeat."""
        with suppress(KubernetesError, TimeoutError):
            async with asyncio.timeout(GOODBYE_SECONDS):
                await self._annotate({GATE: None if answered else f"{self._value} {GATE_ENDED}"})
                # A manager of an earlier release knows no gates.
                known = await find_cluster(self._api, self._cluster.namespace, self._cluster.name)
                if known.trigger == self._value:
                    await self._annotate({TRIGGER: None}, resourceVersion=known.version)

    async def _annotate(self, annotations: Json, **conditions: str) -> None:
        cluster, change = self._cluster, {"metadata": {"annotations": annotations, **conditions}}
        await self._api.patch(cluster.kind, cluster.namespace, cluster.name, change)


def exit_code_of(reason: str) -> int:
    """The exit code of the error type or the Kubernetes failure with this reason. Otherwise 8."""
    if reason in REASONS:
        return REASONS[reason].exit_code
    return error_type_of(reason).exit_code


def _order(event: Json) -> tuple[str, int, str]:
    """Times are of whole seconds. Within a second, versions give the order."""
    version = event["metadata"].get("resourceVersion", "")
    return _moment(event), len(version), version


def _moment(event: Json) -> str:
    return event.get("lastTimestamp") or event.get("eventTime") or ""


def _describe(body: Json) -> EventRow:
    return EventRow(
        _moment(body), body.get("reason") or "", body.get("message") or "", body.get("type") == "Warning"
    )


def with_api(manager: ManagerSelection, ask: Callable[[KubernetesApi], Awaitable[T]]) -> T:
    """Call `ask` with a client of the selected API server, and return its result."""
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
