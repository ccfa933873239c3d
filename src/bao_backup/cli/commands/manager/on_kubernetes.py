"""`trigger` and `status` on Kubernetes. They only use the API server."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import TypeVar

from bao_backup.adapters.kubernetes.api.client import EVENTS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import connect, open_client
from bao_backup.adapters.kubernetes.api.names import TRIGGER
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reading import find_cluster, list_clusters, list_restores
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.adapters.kubernetes.job_outcome.reasons import REASONS
from bao_backup.adapters.local.events import EventRow
from bao_backup.cli.commands.manager.requested import RequestPrinter
from bao_backup.cli.selection.manager import ManagerSelection
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import Attempt, BackupStatus
from bao_backup.core.errors import storage as storage_errors  # noqa: F401 - once loaded, they are among the subclasses below
from bao_backup.core.errors.base import DeadlineError, error_type_of
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import (
    KubernetesDeniedError,
    KubernetesMissingError,
    KubernetesUnreachableError,
)
from bao_backup.core.run.request import (
    RequestState,
    check_class,
    follow_request,
    request_for,
    trigger_of_request,
)

T = TypeVar("T")

WAIT_STEP = 1.0


def clusters(manager: ManagerSelection, namespaces: Sequence[str]) -> list[CachedCluster]:
    """The clusters of these namespaces, or of all, sorted by namespace and name."""

    async def ask(api: KubernetesApi) -> list[CachedCluster]:
        found = [each for namespace in namespaces or ("",) for each in await list_clusters(api, namespace)]
        return sorted(found, key=lambda each: (each.namespace, each.name))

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


def trigger(
    manager: ManagerSelection, cluster: str, kind: Trigger, printer: RequestPrinter, *, timeout: float | None
) -> int:
    """Request a backup by the annotation. With a timeout, wait for the end of the run.

    Returns the exit code: 0 without a timeout, else that of the run.
    """
    namespace, _, name = cluster.rpartition("/")
    place = (namespace or "default", name)

    async def ask(api: KubernetesApi) -> int:
        try:
            request = await _request(api, place, kind)
        except KubernetesMissingError as error:
            hint = "kubectl get baoc -A lists all clusters"
            raise ConfigurationError(f"trigger {cluster}", "the cluster does not exist", hint=hint) from error
        printer.requested(request, "the manager will start it")
        return 0 if timeout is None else await _wait(api, place, request, timeout, printer)

    return with_api(manager, ask)


async def _request(api: KubernetesApi, place: tuple[str, str], kind: Trigger) -> str:
    request = request_for(kind, datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ"))
    known = await find_cluster(api, *place)
    await api.patch(known.kind, *place, {"metadata": {"annotations": {TRIGGER: request}}})
    return request


async def _wait(
    api: KubernetesApi, place: tuple[str, str], request: str, seconds: float, printer: RequestPrinter
) -> int:
    end = time.monotonic() + seconds
    run: Attempt | None = None
    status = BackupStatus()
    while time.monotonic() < end:
        with suppress(KubernetesUnreachableError):  # the run continues anyway
            known = await find_cluster(api, *place)
            status = known.read_status()
            state, run = follow_request(request, run, status, known.trigger)
            if run is not None and state is RequestState.SUCCEEDED:
                check_class(request, run.trigger)
                return printer.succeeded(request, run.key)
            if state is RequestState.FAILED:
                reason = status.last_failure_reason
                return printer.failed(request, reason, status.last_failure_message, exit_code_of(reason))
            if state is RequestState.LOST:
                lost, request, run = request, await _request(api, place, trigger_of_request(request)), None
                printer.requested(request, f"other requests or runs have taken the place of {lost}")
            if run is None:
                printer.waiting(request, status.waiting)
        await asyncio.sleep(WAIT_STEP)
    waiting = status.waiting
    why = f"; {waiting.reason}: {waiting.message}" if waiting else ""
    if run is None and waiting is None:
        why = "; no manager has started it: check that a manager runs"
    raise DeadlineError(
        f"wait for {request}", f"it was not done after {seconds:g} s{why}", hint="the run continues"
    )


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

    async def call() -> T:
        async with open_client(await connect(manager.kubeconfig, manager.context)) as client:
            return await ask(KubernetesApi(client))

    return asyncio.run(call())
