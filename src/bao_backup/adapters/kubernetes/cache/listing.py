"""Lists everything the manager caches: Jobs, state Leases, and the documents of each installed group."""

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
from bao_backup.adapters.kubernetes.cache.jobs import JOB_SELECTOR
from bao_backup.adapters.kubernetes.cache.state_lease import STATE_LEASE_SELECTOR
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError, KubernetesMissingError

#: What one list or watch covers: a kind in a namespace ("" for all namespaces).
Scope = tuple[Kind, str]


class Listing:
    """One list pass over the namespaces. `on_object` is called with the kind and body of each object."""

    def __init__(self, api: KubernetesApi, on_object: Callable[[Kind, Mapping[str, Any]], None]) -> None:
        self._api = api
        self._on_object = on_object
        #: The kinds of documents that could be listed.
        self.kinds: set[Kind] = set()
        #: The scopes to watch, each with its list's resourceVersion. That is empty if the kind was served
        #: only while other namespaces were listed.
        self.versions: dict[Scope, str] = {}
        #: The scopes whose list request was denied.
        self.denied: list[Scope] = []
        #: By namespace: why it, or one of its API groups, could not be listed.
        self.errors: dict[str, KubernetesError] = {}

    async def run(self, namespaces: Sequence[str]) -> None:
        """List the objects in each of the namespaces, and collect the failures in `errors`.

        If clusters could not be listed in any namespace, the error of the last namespace is raised.
        """
        for namespace in namespaces:
            try:
                await self._list_namespace(namespace)
            except (KubernetesDeniedError, KubernetesMissingError) as error:
                self.errors[namespace] = error
        if self.errors and self.kinds.isdisjoint(CLUSTER_KINDS):
            raise self.errors[namespaces[-1]]
        for scope in product(self.kinds, set(namespaces) - self.errors.keys()):
            self.versions.setdefault(scope, "")

    async def _list_namespace(self, namespace: str) -> None:
        # Clusters last: without permission to list Jobs, a cluster would seem to have none.
        with self._record_denial((JOBS, namespace)):
            self.versions[JOBS, namespace] = await self._list(JOBS, namespace, JOB_SELECTOR)
        with suppress(KubernetesDeniedError):  # with an older Role, the state is in the annotation
            await self._list(LEASES, namespace, STATE_LEASE_SELECTOR)
        denied: list[KubernetesError] = []
        missing: list[KubernetesError] = []
        for restore_kind, cluster_kind in zip(RESTORE_KINDS, CLUSTER_KINDS, strict=True):
            try:
                with suppress(KubernetesMissingError):
                    await self._list_documents(restore_kind, namespace)
                await self._list_documents(cluster_kind, namespace)
            except KubernetesDeniedError as error:
                denied.append(error)
            except KubernetesMissingError as error:
                missing.append(error)
        if denied or len(missing) == len(CLUSTER_KINDS):
            raise (denied or missing)[0]

    async def _list_documents(self, kind: Kind, namespace: str) -> None:
        with self._record_denial((kind, namespace)):
            async with self._api.detect_missing_crd(kind):
                self.versions[kind, namespace] = await self._list(kind, namespace)
        self.kinds.add(kind)

    @contextmanager
    def _record_denial(self, scope: Scope) -> Iterator[None]:
        try:
            yield
        except KubernetesDeniedError:
            self.denied.append(scope)
            raise

    async def _list(self, kind: Kind, namespace: str, selector: str = "") -> str:
        return await list_scope(self._api, (kind, namespace), selector, partial(self._on_object, kind))


async def list_scope(
    api: KubernetesApi, scope: Scope, selector: str, on_object: Callable[[Json], None]
) -> str:
    """Call `on_object` with each object in the scope. Return the list's resourceVersion."""
    async for page in api.list_pages(*scope, labelSelector=selector):
        for body in page.get("items") or ():
            on_object(body)
    return str(page["metadata"]["resourceVersion"])
