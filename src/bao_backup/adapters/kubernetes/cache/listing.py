"""Lists everything the manager caches: Jobs, state Leases, and the documents of each installed group."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from itertools import product
from typing import Any

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTER_KINDS,
    JOBS,
    LEASES,
    RESTORE_KINDS,
    Json,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.cache.jobs import SELECTOR
from bao_backup.adapters.kubernetes.cache.state_lease import MEMORY_SELECTOR
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError, KubernetesMissingError

#: What one list or watch covers: a kind in a namespace ("" for all namespaces).
Scope = tuple[Kind, str]


class Listing:
    """One list pass over the namespaces. `on_object` is called with the kind and body of each object."""

    def __init__(self, api: KubernetesApi, see: Callable[[Kind, Mapping[str, Any]], None]) -> None:
        self._api = api
        self._see = see
        #: The kinds of documents that could be listed.
        self.kinds: set[Kind] = set()
        #: The scopes to watch, each with its list's resourceVersion. That is empty if the kind was served
        #: only while other namespaces were listed.
        self.versions: dict[Scope, str] = {}
        #: The scopes whose list request was denied.
        self.denied: list[Scope] = []
        #: By namespace: why it, or one of its API groups, could not be listed.
        self.refused: dict[str, KubernetesError] = {}

    async def run(self, namespaces: Sequence[str]) -> None:
        """List all namespaces. Raise the last one's error if no clusters could be listed at all."""
        for namespace in namespaces:
            try:
                await self._namespace(namespace)
            except (KubernetesDeniedError, KubernetesMissingError) as error:
                self.refused[namespace] = error
        if self.refused and self.kinds.isdisjoint(CLUSTER_KINDS):
            raise self.refused[namespaces[-1]]
        for scope in product(self.kinds, set(namespaces) - self.refused.keys()):
            self.versions.setdefault(scope, "")

    async def _namespace(self, namespace: str) -> None:
        # Clusters last: without permission to list Jobs, a cluster would seem to have none.
        with self._noting_denial((JOBS, namespace)):
            self.versions[JOBS, namespace] = await self._list(JOBS, namespace, SELECTOR)
        with suppress(KubernetesDeniedError):  # with an older Role, the state is in the annotation
            await self._list(LEASES, namespace, MEMORY_SELECTOR)
        denied: list[KubernetesError] = []
        missing: list[KubernetesError] = []
        for restore_kind, cluster_kind in zip(RESTORE_KINDS, CLUSTER_KINDS, strict=True):
            try:
                with suppress(KubernetesMissingError):
                    await self._documents(restore_kind, namespace)
                await self._documents(cluster_kind, namespace)
            except KubernetesDeniedError as error:
                denied.append(error)
            except KubernetesMissingError as error:
                missing.append(error)
        if denied or len(missing) == len(CLUSTER_KINDS):
            raise (denied or missing)[0]

    async def _documents(self, kind: Kind, namespace: str) -> None:
        with self._noting_denial((kind, namespace)):
            async with self._api.if_served(kind):
                self.versions[kind, namespace] = await self._list(kind, namespace)
        self.kinds.add(kind)

    @contextmanager
    def _noting_denial(self, scope: Scope) -> Iterator[None]:
        try:
            yield
        except KubernetesDeniedError:
            self.denied.append(scope)
            raise

    async def _list(self, kind: Kind, namespace: str, selector: str = "") -> str:
        return await list_scope(self._api, (kind, namespace), selector, partial(self._see, kind))


async def list_scope(api: KubernetesApi, scope: Scope, selector: str, see: Callable[[Json], None]) -> str:
    """Call `on_object` with each object in the scope. Return the list's resourceVersion."""
    async for page in api.pages(*scope, labelSelector=selector):
        for body in page.get("items") or ():
            see(body)
    return str(page["metadata"]["resourceVersion"])
