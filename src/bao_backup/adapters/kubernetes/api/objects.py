"""Kubernetes object metadata: its structs, and the labels, annotations and names that bao-backup uses.

The structs parse the metadata, owners and conditions of plain JSON objects, as of Kubernetes 1.36, and ignore
other fields.

Labels and annotations match the OpenBao operator's (`openbao.org/...`) where it has them. Its Jobs carry them
too, with a different `app.kubernetes.io/managed-by`.
"""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from hashlib import sha256
from typing import Any

import msgspec

JsonObject = Mapping[str, Any]
#: Replaces a missing time in comparisons. It is older than any object.
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

MANAGED_BY = "app.kubernetes.io/managed-by"
#: The value of MANAGED_BY on all objects of this program.
MANAGER_NAME = "bao-backup"
APP_NAME = "app.kubernetes.io/name"
INSTANCE = "app.kubernetes.io/instance"
#: Name of the cluster, shortened to the length of a label (`label_value`).
CLUSTER_LABEL = "openbao.org/cluster"
#: What a Job is for: "backup", "restore" or "upgrade-snapshot".
COMPONENT = "openbao.org/component"
BACKUP_COMPONENT = "backup"
RESTORE_COMPONENT = "restore"
UPGRADE_COMPONENT = "upgrade-snapshot"
#: "scheduled", "manual" or "pre-upgrade"; for a task, the task's name.
BACKUP_TYPE = "openbao.org/backup-type"

#: Annotation of a cluster: any value requests a manual run.
TRIGGER_ANNOTATION = "openbao.org/trigger-backup"
#: Annotation of a cluster: the same, for `bao-backup trigger` if a deployment tool uses TRIGGER_ANNOTATION.
REQUEST_ANNOTATION = "openbao.org/trigger-request"
#: kubectl and Argo CD keep the applied document here, with the fields that the API server dropped.
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
#: Annotation of a cluster: a gate's request, a space, and a heartbeat counter that it increments.
GATE_ANNOTATION = "openbao.org/trigger-gate"
#: Replaces that counter once the gate has stopped waiting.
GATE_ENDED = "ended"
#: Annotation with the manager's saved state, used if the installed CRD lacks status fields for it. It is set
#: on a Lease, with a copy on the cluster.
STATE_ANNOTATION = "openbao.org/bao-backup-memory"
#: Annotation of that Lease: the digest of the cluster's copy when the Lease was written.
STATE_REPLACES_ANNOTATION = "openbao.org/bao-backup-replaces"
#: The value of MANAGED_BY on that Lease. With MANAGER_NAME, `health` would mistake it for a leader Lease.
STATE_MANAGER_NAME = "bao-backup-memory"
#: Annotations of a Job: the backup's key, the cluster's full name and uid, the slot, the attempt number.
KEY_ANNOTATION = "openbao.org/backup-key"
CLUSTER_NAME = "openbao.org/cluster-name"
CLUSTER_UID = "openbao.org/cluster-uid"
SLOT_ANNOTATION = "openbao.org/slot"
ATTEMPT_ANNOTATION = "openbao.org/try"
#: Annotation of a backup's Job: the target that takes the backup if this Job fails.
FALLBACK_ANNOTATION = "openbao.org/fallback"
#: Annotations of a restore Job: the restore's name and uid.
RESTORE_NAME = "openbao.org/restore-name"
RESTORE_UID = "openbao.org/restore-uid"
#: Annotation of a restore Job that was released. The manager never suspends it afterwards.
RELEASED_ANNOTATION = "openbao.org/restore-released"
#: Annotation of a finished Job whose result is in the status.
RECORDED_ANNOTATION = "openbao.org/result-recorded"
#: Annotation of a Job that the manager terminated: "REASON: MESSAGE".
ENDED_BECAUSE_ANNOTATION = "openbao.org/ended-because"
#: Annotation of the leader Lease: the space-separated namespaces that its holder manages; empty for all.
MANAGED_NAMESPACES = "openbao.org/managed-namespaces"
#: Annotation of the leader Lease: its holder's findings about itself.
FINDINGS_ANNOTATION = "openbao.org/findings"

MAX_LABEL_LENGTH = 63
MAX_NAME_LENGTH = 253


class ObjectPart(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A part of an object. Fields that are absent or null have their defaults."""


class OwnerReference(ObjectPart, frozen=True, kw_only=True):
    """`metadata.ownerReferences[]`."""

    uid: str = ""


class ObjectMetadata(ObjectPart, frozen=True, kw_only=True):
    """`metadata`. The deletion time includes the grace period: at this time the object should be gone."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None
    owner_references: tuple[OwnerReference, ...] | None = None
    creation_timestamp: datetime | None = None
    deletion_timestamp: datetime | None = None
    deletion_grace_period_seconds: int | None = None

    def label(self, name: str) -> str:
        """Return the value of the label; empty if it is not set."""
        return (self.labels or {}).get(name, "")

    def annotation(self, name: str) -> str:
        """Return the value of the annotation; empty if it is not set."""
        return (self.annotations or {}).get(name, "")

    def is_owned_by(self, uid: str) -> bool:
        """Return whether an owner reference has this uid."""
        return any(owner.uid == uid for owner in self.owner_references or ())


class ObjectCondition(ObjectPart, frozen=True, kw_only=True):
    """A condition of a Job or a Pod."""

    type: str = ""
    status: str = ""
    reason: str | None = None
    message: str | None = None
    last_transition_time: datetime | None = None


def find_condition(conditions: Iterable[ObjectCondition] | None, type_: str) -> ObjectCondition | None:
    """Return the condition of this type, regardless of its status."""
    return next((condition for condition in conditions or () if condition.type == type_), None)


def find_true_condition(conditions: Iterable[ObjectCondition] | None, type_: str) -> ObjectCondition | None:
    """Return the condition of this type if its status is True."""
    condition = find_condition(conditions, type_)
    return condition if condition is not None and condition.status == "True" else None


def labels_of(metadata: JsonObject) -> dict[str, str]:
    """Return the labels in an object's metadata, where they may be missing or null."""
    return metadata.get("labels") or {}


def annotations_of(metadata: JsonObject) -> dict[str, str]:
    """Return the annotations in an object's metadata, where they may be missing or null."""
    return metadata.get("annotations") or {}


def last_applied(metadata: JsonObject) -> object:
    """Return the document of an object's last client-side apply, or None."""
    try:
        return msgspec.json.decode(annotations_of(metadata).get(LAST_APPLIED, "null"))
    except msgspec.DecodeError, RecursionError:
        return None  # anybody may write the annotation


def is_reserved_key(key: str) -> bool:
    """Return whether the manager sets this label or annotation, so that a template must not."""
    return key.startswith("openbao.org/") or key in {MANAGED_BY, APP_NAME, INSTANCE}


def service_account_name(cluster: str, component: str) -> str:
    """Return the ServiceAccount name for a cluster's runs. The OpenBao operator's roles are bound to it.

    `component` is BACKUP_COMPONENT or RESTORE_COMPONENT: each has its own, and so its own role.
    """
    return _name_with_suffix(cluster, f"-{component}-serviceaccount")


def network_policy_name(cluster: str, component: str) -> str:
    """Return the NetworkPolicy name for a cluster's runs; never the operator's `-jobs-network-policy`."""
    return _name_with_suffix(cluster, f"-bao-{component}")


def label_value(name: str) -> str:
    """Return the name as a label value, truncated with a digest if it exceeds 63 characters."""
    return truncate_name(name, MAX_LABEL_LENGTH)


def truncate_name(name: str, max_length: int) -> str:
    """Truncate a name that is too long, and end it with 8 hex digits of its SHA-256."""
    if len(name) <= max_length:
        return name
    digest = sha256(name.encode()).hexdigest()[:8]
    return f"{name[: max_length - 9].rstrip('-.')}-{digest}"


def _name_with_suffix(cluster: str, suffix: str) -> str:
    return truncate_name(cluster, MAX_NAME_LENGTH - len(suffix)) + suffix
