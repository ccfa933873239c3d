"""The cached restores, and which clusters have an unfinished one."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any, NamedTuple, Self

import msgspec

from bao_backup.adapters.kubernetes.api.client import RESTORES, Kind
from bao_backup.adapters.kubernetes.api.objects import EPOCH, annotations_of, labels_of, last_applied
from bao_backup.adapters.kubernetes.cache.cluster import decode_object, is_newer_version
from bao_backup.core.admission.allowlist import with_plain_http
from bao_backup.core.documents.api_groups import API_VERSIONS
from bao_backup.core.documents.restore import (
    OpenBaoRestore,
    RestoreStatus,
    cluster_under_restore,
    parse_restore,
    parse_restore_status,
)
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.reconcile.backup.observed import UnfinishedRestore

#: Namespace and name of a cluster.
ClusterKey = tuple[str, str]

#: Velero sets this label on each object that it restores.
RESTORED_BY_VELERO = "velero.io/restore-name"
#: The OpenBao operator sets this annotation on each document that it moves to its new group.
MOVED_BY_OPERATOR = "migration.kubebao.org/source-uid"


class CachedRestore(NamedTuple):
    """One OpenBaoRestore object. `spec` and `status` are JSON."""

    namespace: str
    name: str
    uid: str
    generation: int
    resource_version: str
    created: datetime
    #: Whether it is being deleted.
    is_deleting: bool
    #: Whether it was restored from a Kubernetes backup, or migrated from the other API group.
    is_copy: bool
    #: The cluster that it may write to. The name is empty if it is finished or will never begin.
    cluster_key: ClusterKey
    spec: bytes
    status: bytes
    api_version: str
    #: The hosts that its target may reach over plain HTTP.
    plain_http: tuple[str, ...] = ()
    #: Whether it was applied with `spec.initialize`, and the API server dropped that field.
    initialize_pruned: bool = False

    @classmethod
    def from_json(cls, body: Mapping[str, Any]) -> Self:
        """Create the entry from the API server's object."""
        metadata = body["metadata"]
        created = metadata.get("creationTimestamp")
        return cls(
            namespace=metadata["namespace"],
            name=metadata["name"],
            uid=metadata["uid"],
            generation=metadata.get("generation", 0),
            resource_version=metadata["resourceVersion"],
            created=datetime.fromisoformat(created) if created else EPOCH,
            is_deleting=bool(metadata.get("deletionTimestamp")),
            is_copy=RESTORED_BY_VELERO in labels_of(metadata)
            or MOVED_BY_OPERATOR in annotations_of(metadata),
            cluster_key=(metadata["namespace"], cluster_under_restore(body)),
            spec=msgspec.json.encode(body.get("spec")),
            status=msgspec.json.encode(body.get("status")),
            api_version=body.get("apiVersion") or RESTORES[0],
            initialize_pruned=_has_initialize(last_applied(metadata)) and not _has_initialize(body),
        )

    @property
    def kind(self) -> Kind:
        """The API version and plural resource name."""
        return self.api_version, RESTORES[1]

    @property
    def cluster(self) -> str:
        """The name of the cluster in the document. Empty if it is missing."""
        cluster = decode_object(self.spec).get("cluster")
        return cluster if isinstance(cluster, str) else ""

    def raw_status(self) -> dict[str, Any]:
        """Decode `status`; empty if it is missing."""
        return decode_object(self.status)

    def read_status(self) -> RestoreStatus:
        """Parse `status`, ignoring invalid fields."""
        return parse_restore_status(self.raw_status())

    def read_document(self) -> tuple[OpenBaoRestore | None, tuple[Problem, ...]]:
        """Parse the document. Return it, or None and its problems."""
        metadata: dict[str, Any] = {"name": self.name, "namespace": self.namespace, "uid": self.uid}
        if self.created != EPOCH:
            metadata["creationTimestamp"] = self.created.isoformat()
        document = {
            "apiVersion": self.api_version,
            "kind": "OpenBaoRestore",
            "metadata": metadata | {"generation": self.generation},
            "spec": with_plain_http(msgspec.json.decode(self.spec), "source", self.plain_http),
            "status": self.raw_status(),
        }
        try:
            return parse_restore(document, strict=False), ()
        except DocumentError as error:
            return None, error.problems


def _has_initialize(document: object) -> bool:
    spec = document.get("spec") if isinstance(document, Mapping) else None
    return isinstance(spec, Mapping) and spec.get("initialize") is True


class RestoreCache:
    """OpenBaoRestore objects by uid. Finished ones stay, so that a late event does not revive them."""

    def __init__(self, plain_http: tuple[str, ...] = ()) -> None:
        self._plain_http = plain_http
        self._restores: dict[str, CachedRestore] = {}
        #: cluster -> its unfinished restores, by uid
        self._unfinished: dict[ClusterKey, dict[str, UnfinishedRestore]] = {}
        #: API version, namespace and name -> uid
        self._uids: dict[tuple[str, str, str], str] = {}

    def store(self, body: Mapping[str, Any]) -> bool:
        """Store the object if it is newer than the cached version. Return whether it was stored."""
        new = CachedRestore.from_json(body)._replace(plain_http=self._plain_http)
        old = self._restores.get(new.uid)
        if old is not None and not is_newer_version(new.resource_version, old.resource_version):
            return False
        self._restores[new.uid] = new
        self._uids[new.api_version, new.namespace, new.name] = new.uid
        if old is None or old.cluster_key != new.cluster_key:
            if old is not None:
                self._remove_from_unfinished(old)
            _, cluster_name = new.cluster_key
            if cluster_name:
                unfinished = UnfinishedRestore(name=new.name, created=new.created)
                self._unfinished.setdefault(new.cluster_key, {})[new.uid] = unfinished
        return True

    def remove(self, uid: str) -> CachedRestore | None:
        """Remove a deleted restore, and return it."""
        old = self._restores.pop(uid, None)
        if old is not None:
            self._remove_from_unfinished(old)
            key = (old.api_version, old.namespace, old.name)
            if self._uids.get(key) == uid:
                del self._uids[key]
        return old

    def is_duplicate(self, restore: CachedRestore) -> bool:
        """Return whether the other API group has an earlier restore of this name.

        The older group wins ties.
        """
        keys = ((version, restore.namespace, restore.name) for version in API_VERSIONS)
        twins = [self._restores[self._uids[key]] for key in keys if key in self._uids]
        earliest = min(twins, key=lambda twin: twin.created, default=restore)
        return earliest.api_version != restore.api_version

    def get(self, uid: str) -> CachedRestore | None:
        """Return the restore with this uid, or None."""
        return self._restores.get(uid)

    def unfinished(self, cluster_key: ClusterKey) -> tuple[UnfinishedRestore, ...]:
        """Return the cluster's unfinished restores."""
        return tuple(self._unfinished.get(cluster_key, {}).values())

    def unfinished_uids(self, cluster_key: ClusterKey) -> tuple[str, ...]:
        """Return the uids of the cluster's unfinished restores."""
        return tuple(self._unfinished.get(cluster_key, {}))

    def uids(self) -> set[str]:
        """Return the uids of all restores."""
        return set(self._restores)

    def all(self) -> list[CachedRestore]:
        """Return all restores, including finished ones."""
        return list(self._restores.values())

    def _remove_from_unfinished(self, restore: CachedRestore) -> None:
        unfinished = self._unfinished.get(restore.cluster_key, {})
        unfinished.pop(restore.uid, None)
        if not unfinished:
            self._unfinished.pop(restore.cluster_key, None)
