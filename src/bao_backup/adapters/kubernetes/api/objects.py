"""The parts that all Kubernetes objects share: metadata, owners and conditions, as of version 1.36.

The objects come as plain JSON; other fields are ignored.

Labels, annotations and names of our objects on Kubernetes.

The existing operator's where it has them (`openbao.org/...`); its own Jobs carry them, too, with
another `app.kubernetes.io/managed-by`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from hashlib import sha256
from typing import Any

import msgspec

JsonObject = Mapping[str, Any]
#: Replaces a missing time in comparisons. It is older than any object.
LONG_AGO = datetime(1970, 1, 1, tzinfo=UTC)

MANAGED_BY = "app.kubernetes.io/managed-by"
#: The value of MANAGED_BY on all objects of this program.
OURS = "bao-backup"
APP_NAME = "app.kubernetes.io/name"
INSTANCE = "app.kubernetes.io/instance"
#: Name of the cluster, shortened to the length of a label (`label_value`).
CLUSTER = "openbao.org/cluster"
#: What a Job is for: "backup", "restore" or "upgrade-snapshot".
COMPONENT = "openbao.org/component"
BACKUP_COMPONENT = "backup"
RESTORE_COMPONENT = "restore"
UPGRADE_COMPONENT = "upgrade-snapshot"
#: "scheduled", "manual" or "pre-upgrade"; of a task its name.
BACKUP_TYPE = "openbao.org/backup-type"

#: Annotation of a cluster: any value asks for a manual run.
TRIGGER = "openbao.org/trigger-backup"
#: Annotation of a cluster: a gate's request, a space, and a number that it raises while it waits.
GATE = "openbao.org/trigger-gate"
#: In place of that number: the gate has given up.
GATE_ENDED = "ended"
#: Annotation with the manager's status, if the installed CRD lacks fields for it: of a Lease, and as a copy
#: of the cluster.
MEMORY = "openbao.org/bao-backup-memory"
#: Annotation of that Lease: the digest of the cluster's copy when the Lease was written.
MEMORY_REPLACES = "openbao.org/bao-backup-replaces"
#: The value of MANAGED_BY on that Lease. With OURS, `health` would take it for a manager's.
OUR_MEMORY = "bao-backup-memory"
#: Annotations of a Job: the object's key, the cluster's whole name and uid, the slot, the number of the
#: attempt.
KEY = "openbao.org/backup-key"
CLUSTER_NAME = "openbao.org/cluster-name"
CLUSTER_UID = "openbao.org/cluster-uid"
SLOT = "openbao.org/slot"
TRY = "openbao.org/try"
#: Annotation of a backup's Job: the target that takes the backup if this Job fails.
FALLBACK = "openbao.org/fallback"
#: Annotations of a Job that restores: the restore's name and uid.
RESTORE_NAME = "openbao.org/restore-name"
RESTORE_UID = "openbao.org/restore-uid"
#: Annotation of a Job that restores: it was released. Afterwards the manager never suspends it.
RELEASED = "openbao.org/restore-released"
#: Annotation of a Job of ours that has ended, and whose result is in the status.
RECORDED = "openbao.org/result-recorded"
#: Annotation of a Job that the manager ended: "REASON: MESSAGE".
ENDED_BECAUSE = "openbao.org/ended-because"
#: Annotation of the Lease: the namespaces that its holder manages, with spaces between them. Empty: all.
MANAGED_NAMESPACES = "openbao.org/managed-namespaces"
#: Annotation of the Lease: its holder's findings about itself.
FINDINGS = "openbao.org/findings"

LONGEST_LABEL = 63
LONGEST_NAME = 253


class ObjectPart(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A part of an object. Fields that are absent or null have their defaults."""


class Owner(ObjectPart, frozen=True, kw_only=True):
    """`metadata.ownerReferences[]`."""

    uid: str = ""


class ObjectMetadata(ObjectPart, frozen=True, kw_only=True):
    """`metadata`. The deletion time includes the grace period: at this time the object should be gone."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None
    owner_references: tuple[Owner, ...] | None = None
    creation_timestamp: datetime | None = None
    deletion_timestamp: datetime | None = None
    deletion_grace_period_seconds: int | None = None

    def label(self, name: str) -> str:
        """The value of the label. Empty if it is not set."""
        return (self.labels or {}).get(name, "")

    def annotation(self, name: str) -> str:
        """The value of the annotation. Empty if it is not set."""
        return (self.annotations or {}).get(name, "")

    def is_owned_by(self, uid: str) -> bool:
        """Whether the object of this uid is among its owners."""
        return any(owner.uid == uid for owner in self.owner_references or ())


class ConditionFact(ObjectPart, frozen=True, kw_only=True):
    """A condition of a Job or a Pod."""

    type: str = ""
    status: str = ""
    reason: str | None = None
    message: str | None = None
    last_transition_time: datetime | None = None


def find_condition(conditions: Iterable[ConditionFact] | None, kind: str) -> ConditionFact | None:
    """The condition of this type, whatever its status is."""
    return next((each for each in conditions or () if each.type == kind), None)


def is_ours(key: str) -> bool:
    """Whether the manager sets this label or annotation, so that a template must not."""
    return key.startswith("openbao.org/") or key in {MANAGED_BY, APP_NAME, INSTANCE}


def service_account_name(cluster: str, component: str) -> str:
    """The ServiceAccount of a cluster's runs; the existing operator's roles are bound to this name.

    `component` is BACKUP_COMPONENT or RESTORE_COMPONENT: each has its own, and so its own role.
    """
    return _ending(cluster, f"-{component}-serviceaccount")


def network_policy_name(cluster: str, component: str) -> str:
    """The NetworkPolicy of a cluster's runs: never the existing operator's `-jobs-network-policy`."""
    return _ending(cluster, f"-bao-{component}")


def label_value(name: str) -> str:
    """The name as the value of a label. More than 63 characters are cut, and a digest is added."""
    return shortened(name, LONGEST_LABEL)


def shortened(name: str, longest: int) -> str:
    """Shorten a name that is too long: its beginning, and 8 hex digits of its SHA-256."""
    if len(name) <= longest:
        return name
    digest = sha256(name.encode()).hexdigest()[:8]
    return f"{name[: longest - 9].rstrip('-.')}-{digest}"


def _ending(cluster: str, ending: str) -> str:
    return shortened(cluster, LONGEST_NAME - len(ending)) + ending
