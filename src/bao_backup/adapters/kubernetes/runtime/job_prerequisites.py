"""The ServiceAccount and the NetworkPolicy of a run's Job, created before the Job."""

from __future__ import annotations

from contextlib import suppress
from hashlib import sha256
from typing import Any

import msgspec

from bao_backup.adapters.kubernetes.api.client import (
    NETWORK_POLICIES,
    SERVICE_ACCOUNTS,
    Json,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.api.objects import MANAGED_BY, OURS
from bao_backup.adapters.kubernetes.manifests import RunObjects
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesMissingError
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Clock

#: Annotations of a ServiceAccount by which a cloud gives its pods an identity.
IDENTITIES = tuple(name for provider in Provider for name in provider.facts.identity_annotations)
#: After so many seconds the ServiceAccount is looked at again: somebody may delete it.
ACCOUNT_CHECKED_EVERY = 3600.0
#: Attempts to correct an object that others change at the same time.
ATTEMPTS = 3


class RunParts:
    """Creates both, and corrects them.

    The NetworkPolicy is read before each Job: it keeps the run from other networks, so manual changes to the
    policy are reverted.
    """

    def __init__(self, api: KubernetesApi, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        #: cluster's uid -> name of a NetworkPolicy or ServiceAccount -> digest of both as they were last
        #: ensured, and until when the ServiceAccount counts as unchanged; restores have their own
        self._ensured: dict[str, dict[str, tuple[bytes, float]]] = {}

    async def ensure(self, uid: str, namespace: str, objects: RunObjects) -> None:
        """Create both, or correct them if they differ from `objects`. Raises a KubernetesError."""
        desired = sha256(msgspec.json.encode((objects.service_account, objects.network_policy))).digest()
        part = objects.network_policy or objects.service_account
        name = part["metadata"]["name"] if part is not None else ""
        found, until = self._ensured.get(uid, {}).get(name, (b"", 0.0))
        exists = found == desired and self._clock.monotonic() < until
        if objects.service_account is not None and not exists:
            await self._ensure(SERVICE_ACCOUNTS, namespace, objects.service_account)
        if objects.network_policy is not None:
            await self._ensure(NETWORK_POLICIES, namespace, objects.network_policy, exists=exists)
        if not exists:
            until = self._clock.monotonic() + ACCOUNT_CHECKED_EVERY
            self._ensured.setdefault(uid, {})[name] = desired, until

    def recheck(self, uid: str) -> None:
        """Read both again before the next Job: a wrong one may have caused a failure."""
        self._ensured.pop(uid, None)

    async def _ensure(self, kind: Kind, namespace: str, body: Json, *, exists: bool = False) -> None:
        """Create the object, or correct it where it is ours; with `exists` it is read first."""
        if not exists:
            try:
                await self._api.create(kind, namespace, body)
            except KubernetesConflictError:
                pass
            else:
                return
        for _ in range(ATTEMPTS - 1):
            with suppress(KubernetesConflictError):  # somebody changed it after it was read: read it again
                await self._correct(kind, namespace, body)
                return
        await self._correct(kind, namespace, body)

    async def _correct(self, kind: Kind, namespace: str, body: Json) -> None:
        """Correct the object where it is ours; KubernetesConflictError where it was changed meanwhile."""
        name = body["metadata"]["name"]
        try:
            found = await self._api.get(kind, namespace, name)
        except KubernetesMissingError:
            await self._api.create(kind, namespace, body)
            return
        desired = (
            _without_other_identities(body)
            if kind == SERVICE_ACCOUNTS
            else _without_other_selectors(body, found)
        )
        if not _contains(found, desired) and (found["metadata"].get("labels") or {}).get(MANAGED_BY) == OURS:
            version = {"resourceVersion": found["metadata"]["resourceVersion"]}
            change = desired | {"metadata": desired["metadata"] | version}
            await self._api.patch(kind, namespace, name, change)


def _without_other_identities(body: Json) -> Json:
    """Set the annotations of other cloud identities to null, which removes them."""
    metadata = body["metadata"]
    annotations = dict.fromkeys(IDENTITIES) | (metadata.get("annotations") or {})
    return body | {"metadata": metadata | {"annotations": annotations}}


def _without_other_selectors(body: Json, found: Json) -> Json:
    """Remove additional selectors from the NetworkPolicy: the pods might not match them."""
    selector, current = body["spec"]["podSelector"], (found.get("spec") or {}).get("podSelector") or {}
    labels = dict.fromkeys(current.get("matchLabels") or {}) | (selector.get("matchLabels") or {})
    exact = {"matchExpressions": None} | selector | {"matchLabels": labels}
    return body | {"spec": body["spec"] | {"podSelector": exact}}


def _contains(found: Any, desired: Any) -> bool:
    """Whether all of `desired` is in `found`; others may have added to it.

    The API server does not store empty fields.
    """
    if isinstance(desired, dict):
        current = {} if found is None else found
        return isinstance(current, dict) and all(_contains(current.get(k), v) for k, v in desired.items())
    if isinstance(desired, list):
        current = [] if found is None else found
        same = isinstance(current, list) and len(current) == len(desired)
        return same and all(_contains(k, w) for k, w in zip(current, desired, strict=True))
    return bool(found == desired)
