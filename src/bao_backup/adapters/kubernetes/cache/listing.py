"""Lists all that the manager looks at: Jobs, its memory, and the documents of each installed group."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTER_KINDS,
    JOBS,
    LEASES,
    RESTORE_KINDS,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.cache.jobs import SELECTOR
from bao_backup.adapters.kubernetes.cache.memory import MEMORY_SELECTOR
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError, KubernetesMissingError

#: What one list or watch covers: a kind in a namespace ("": in all).
Scope = tuple[Kind, str]


class Listing:
    """One pass over the namespaces. `see` is called with the kind and the body of each object."""

    def __init__(self, api: KubernetesApi, see: Callable[[Kind, Mapping[str, Any]], None]) -> None:
        self._api = api
        self._see = see
        #: The kinds of documents that could be listed.
        self.kinds: set[Kind] = set()
        #: The version of each complete list of documents or Jobs.
        self.versions: dict[Scope, str] = {}
        #: namespace -> why it, or one of its groups, could not be listed
        self.refused: dict[str, KubernetesError] = {}

    async def run(self, namespaces: Sequence[str]) -> None:
        """List them. Raises the last namespace's error if no clusters could be listed at all."""
        for namespace in namespaces:
            try:
                await self._namespace(namespace)
            except (KubernetesDeniedError, KubernetesMissingError) as error:
                self.refused[namespace] = error
        if self.refused and self.kinds.isdisjoint(CLUSTER_KINDS):
            raise self.refused[namespaces[-1]]

    async def _namespace(self, namespace: str) -> None:
        # Clusters last: without the right to list Jobs, a cluster would seem to have none.
        self.versions[JOBS, namespace] = await self._list(JOBS, namespace, SELECTOR)
        with suppress(KubernetesDeniedError):  # an older Role: the memory is in the annotation
            await self._list(LEASES, namespace, MEMORY_SELECTOR)
        denied: list[KubernetesError] = []
        missing: list[KubernetesError] = []
        for restores, clusters in zip(RESTORE_KINDS, CLUSTER_KINDS, strict=True):
            try:
                with suppress(KubernetesMissingError):
                    await self._documents(restores, namespace)
                await self._documents(clusters, namespace)
            except KubernetesDeniedError as error:
                denied.append(error)
            except KubernetesMissingError as error:
                missing.append(error)
        if denied or len(missing) == len(CLUSTER_KINDS):
            raise (denied or missing)[0]

    async def _documents(self, kind: Kind, namespace: str) -> None:
        async with self._api.if_served(kind):
            self.versions[kind, namespace] = await self._list(kind, namespace)
        self.kinds.add(kind)

    async def _list(self, kind: Kind, namespace: str, selector: str = "") -> str:
        async for page in self._api.pages(kind, namespace, labelSelector=selector):
            for body in page.get("items") or ():
                self._see(kind, body)
        return str(page["metadata"]["resourceVersion"])
