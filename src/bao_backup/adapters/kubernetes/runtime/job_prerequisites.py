"""The ServiceAccount and the NetworkPolicy of a run's Job, created before the Job."""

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
from bao_backup.adapters.kubernetes.api.objects import MANAGED_BY, MANAGER_NAME, annotations_of, labels_of
from bao_backup.adapters.kubernetes.manifests import RunObjects
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesMissingError
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Clock

#: The ServiceAccount annotations that give its pods a cloud identity.
IDENTITY_ANNOTATIONS = tuple(name for provider in Provider for name in provider.facts.identity_annotations)
#: How often the ServiceAccount is checked again, since it may have been deleted.
ACCOUNT_RESYNC_SECONDS = 3600.0
#: The maximum number of attempts to update an object, in case of write conflicts.
MAX_UPDATE_ATTEMPTS = 3


class JobPrerequisites:
    """Creates the ServiceAccount and the NetworkPolicy of Jobs, and corrects drift.

    The NetworkPolicy isolates the run, so it is read before each Job, and manual changes are reverted.
    """

    def __init__(self, api: KubernetesApi, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        #: By cluster uid, then by the name of the NetworkPolicy or ServiceAccount (restores have their own):
        #: the digest of both manifests as last applied, and until when the ServiceAccount is assumed
        #: unchanged.
        self._ensured: dict[str, dict[str, tuple[bytes, float]]] = {}

    async def ensure(self, uid: str, namespace: str, objects: RunObjects) -> None:
        """Create or update the ServiceAccount and the NetworkPolicy in `objects` for the cluster `uid`.

        The NetworkPolicy is checked on every call. The ServiceAccount is skipped if the same manifests were
        applied within `ACCOUNT_RESYNC_SECONDS`. Raises a KubernetesError.
        """
        digest = sha256(msgspec.json.encode((objects.service_account, objects.network_policy))).digest()
        manifest = objects.network_policy or objects.service_account
        name = manifest["metadata"]["name"] if manifest is not None else ""
        applied_digest, valid_until = self._ensured.get(uid, {}).get(name, (b"", 0.0))
        is_current = applied_digest == digest and self._clock.monotonic() < valid_until
        if objects.service_account is not None and not is_current:
            await self._ensure_object(SERVICE_ACCOUNTS, namespace, objects.service_account)
        if objects.network_policy is not None:
            await self._ensure_object(NETWORK_POLICIES, namespace, objects.network_policy, exists=is_current)
        if not is_current:
            valid_until = self._clock.monotonic() + ACCOUNT_RESYNC_SECONDS
            self._ensured.setdefault(uid, {})[name] = digest, valid_until

    def invalidate(self, uid: str) -> None:
        """Make the next `ensure` check the cluster's ServiceAccount as well as its NetworkPolicy.

        A failed run may have been caused by one that was changed or deleted.
        """
        self._ensured.pop(uid, None)

    async def _ensure_object(self, kind: Kind, namespace: str, body: Json, *, exists: bool = False) -> None:
        """Create the object, or update the existing one, with retries on write conflicts.

        `exists` says that the object probably exists, so the initial attempt to create it is skipped.
        """
        if not exists:
            try:
                await self._api.create(kind, namespace, body)
            except KubernetesConflictError:
                pass
            else:
                return
        for _ in range(MAX_UPDATE_ATTEMPTS - 1):
            with suppress(KubernetesConflictError):  # it changed after it was read: retry
                await self._reconcile_object(kind, namespace, body)
                return
        await self._reconcile_object(kind, namespace, body)

    async def _reconcile_object(self, kind: Kind, namespace: str, body: Json) -> None:
        """Create the object if it is missing, or patch it if it has drifted and bao-backup manages it.

        Raises KubernetesConflictError if it changes between the read and the write.
        """
        name = body["metadata"]["name"]
        try:
            actual = await self._api.get(kind, namespace, name)
        except KubernetesMissingError:
            await self._api.create(kind, namespace, body)
            return
        desired = (
            _without_other_identities(body)
            if kind == SERVICE_ACCOUNTS
            else _without_other_selectors(body, actual)
        )
        if not _contains(actual, desired) and labels_of(actual["metadata"]).get(MANAGED_BY) == MANAGER_NAME:
            version = {"resourceVersion": actual["metadata"]["resourceVersion"]}
            patch = desired | {"metadata": desired["metadata"] | version}
            await self._api.patch(kind, namespace, name, patch)


def _without_other_identities(body: Json) -> Json:
    """Return the ServiceAccount as a merge patch that removes the annotations of other cloud identities."""
    metadata = body["metadata"]
    annotations = dict.fromkeys(IDENTITY_ANNOTATIONS) | annotations_of(metadata)
    return body | {"metadata": metadata | {"annotations": annotations}}


def _without_other_selectors(body: Json, actual: Json) -> Json:
    """Return the NetworkPolicy as a merge patch that removes extra selectors, which pods might not match."""
    selector = body["spec"]["podSelector"]
    actual_selector = (actual.get("spec") or {}).get("podSelector") or {}
    labels = dict.fromkeys(actual_selector.get("matchLabels") or {}) | (selector.get("matchLabels") or {})
    selector_patch = {"matchExpressions": None} | selector | {"matchLabels": labels}
    return body | {"spec": body["spec"] | {"podSelector": selector_patch}}


def _contains(actual: Any, desired: Any) -> bool:
    """Return whether `actual` recursively contains all of `desired`. It may have additional keys.

    A missing value counts as empty, because the API server does not store empty fields.
    """
    if isinstance(desired, dict):
        current = {} if actual is None else actual
        return isinstance(current, dict) and all(
            _contains(current.get(key), value) for key, value in desired.items()
        )
    if isinstance(desired, list):
        current = [] if actual is None else actual
        same_length = isinstance(current, list) and len(current) == len(desired)
        return same_length and all(
            _contains(item, desired_item) for item, desired_item in zip(current, desired, strict=True)
        )
    return bool(actual == desired)
