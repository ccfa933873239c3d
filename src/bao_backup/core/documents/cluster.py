"""The document `OpenBaoCluster`: one OpenBao or Vault cluster, and how it is backed up.

All fields are compatible with those of the existing OpenBao operator. Fields outside `spec.backup` are only
read if they matter here. The structs are frozen, and never written back.

The parser also warns about settings that are valid, but probably mistakes.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from difflib import get_close_matches
from functools import lru_cache
from itertools import islice, pairwise
from typing import Annotated, Any, ClassVar

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from bao_backup.core.bounds import is_bounded
from bao_backup.core.documents.api_groups import API_VERSIONS
from bao_backup.core.documents.auth import Auth, resolve_login
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.ignored import find_ignored_cluster_fields, find_ignored_encryption
from bao_backup.core.documents.schema.checks import check_mount, check_object_name
from bao_backup.core.documents.schema.parsing import field_path, nested_part_types, read_document
from bao_backup.core.documents.schema.part import AnyText, DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import IsSet, Rule, only_if
from bao_backup.core.documents.status import OperationLock
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.duration import format_duration, parse_duration
from bao_backup.core.server.auth_methods import AuthMethod

__all__ = ["OpenBaoCluster", "Problem", "parse_cluster"]

#: The API version of our own CRDs, and of the documents that commands write.
API_VERSION = API_VERSIONS[0]
CLUSTER_KIND = "OpenBaoCluster"
#: The roles that the existing operator creates with `selfInit.oidc`.
OIDC_BACKUP_ROLE = "openbao-operator-backup"
OIDC_RESTORE_ROLE = "openbao-operator-restore"
#: Limited because the warnings go into a condition's message.
_MAX_ENCRYPTION_WARNINGS = 20

#: Fields of Kubernetes and of the existing operator that resemble ours.
_FOREIGN_FIELDS = frozenset({"deletionTimestamp", "ingressRules", "image", "service", "enabled"})
#: Any fixed day: the period of a schedule does not depend on the clock.
_REFERENCE_DATE = datetime(2001, 1, 1, tzinfo=UTC)


class Metadata(DocumentPart, frozen=True, kw_only=True):
    """The metadata of a Kubernetes object. Without Kubernetes, only the names."""

    name: Annotated[str, Meta(min_length=1), with_rule(check_object_name, "Name of the cluster.")]
    namespace: Annotated[str, with_rule(check_object_name, "Namespace of the cluster.")] = "default"
    uid: str = ""
    generation: int = 0
    annotations: dict[str, AnyText] = msgspec.field(default_factory=dict)
    creation_timestamp: datetime | None = None


class Oidc(DocumentPart, frozen=True, kw_only=True):
    """`spec.selfInit.oidc`: whether the OpenBao operator has set up JWT logins."""

    enabled: Annotated[
        bool, Meta(description="Log in with the OpenBao operator's JWT roles, unless another login is set.")
    ] = False
    audience: Annotated[
        str, Meta(description="Audience of the JWT, unless auth names one. Default: the manager's.")
    ] = ""
    issuer: Annotated[
        str, Meta(description="Issuer of the JWT, for the script that the policy command prints.")
    ] = ""


class SelfInit(DocumentPart, frozen=True, kw_only=True):
    """`spec.selfInit`."""

    oidc: Annotated[Oidc, Meta(description="The JWT logins that the OpenBao operator has set up.")] = Oidc()


class NetworkSpec(DocumentPart, frozen=True, kw_only=True):
    """`spec.network`."""

    egress_rules: Annotated[
        tuple[dict[str, Any], ...],
        Meta(description="Egress rules for the NetworkPolicy of runs, if the installation allows them."),
    ] = ()


class KubernetesAuth(DocumentPart, frozen=True, kw_only=True):
    """A role of the auth method kubernetes."""

    # Not an `Auth`: no allowlist inspects `spec.restore`, so it must name no Secret, file or audience.
    role: Annotated[str, Meta(min_length=1, max_length=512, description="Role to log in as.")]
    mount_path: Annotated[
        str,
        Meta(max_length=512),
        with_rule(check_mount, "Mount of the auth method, without auth/. Default: kubernetes."),
    ] = ""


class RestoreOptions(DocumentPart, frozen=True, kw_only=True):
    """`spec.restore`."""

    rules: ClassVar[tuple[Rule, ...]] = (
        only_if(
            "jwtAuthRole", ~IsSet("kubernetesAuth"), "expected only one login, but kubernetesAuth is also set"
        ),
    )

    jwt_auth_role: Annotated[
        str, Meta(description="JWT role for restores that name no login of their own.")
    ] = ""
    kubernetes_auth: Annotated[
        KubernetesAuth | None,
        Meta(description="Login with the method kubernetes, for restore Jobs that name none of their own."),
    ] = None


class BlueGreen(DocumentPart, frozen=True, kw_only=True):
    """`spec.upgrade.blueGreen`."""

    pre_upgrade_snapshot: Annotated[
        bool, Meta(description="Field of the OpenBao operator: accepted and ignored.")
    ] = False


class Upgrade(DocumentPart, frozen=True, kw_only=True):
    """`spec.upgrade`."""

    pre_upgrade_snapshot: Annotated[
        bool, Meta(description="Field of the OpenBao operator: accepted and ignored.")
    ] = False
    blue_green: Annotated[
        BlueGreen, Meta(description="The OpenBao operator's settings for blue-green upgrades.")
    ] = BlueGreen()


class ClusterSpec(DocumentPart, frozen=True, kw_only=True):
    """The specification of a cluster, as far as it concerns backups."""

    backup: Annotated[
        BackupSpec | None, Meta(description="Backup settings. Without them, nothing is backed up.")
    ] = None
    connection: Annotated[
        ConnectionSpec | None, Meta(description="How to reach servers that no operator manages.")
    ] = None
    replicas: Annotated[int, Meta(ge=1, le=99, description="Number of servers in the cluster.")] = 3
    paused: Annotated[bool, Meta(description="Pause all work for this cluster.")] = False
    #: "Hardened" or "Development"; empty if unset.
    profile: Annotated[str, Meta(description="Field of the OpenBao operator: accepted and ignored.")] = ""
    network: Annotated[NetworkSpec, Meta(description="Network settings of runs on Kubernetes.")] = (
        NetworkSpec()
    )
    self_init: Annotated[
        SelfInit, Meta(description="What the OpenBao operator sets up in a new cluster.")
    ] = SelfInit()
    restore: Annotated[RestoreOptions, Meta(description="Defaults for the restores of this cluster.")] = (
        RestoreOptions()
    )
    upgrade: Annotated[Upgrade, Meta(description="The OpenBao operator's settings for upgrades.")] = Upgrade()
    #: "Retain", "DeletePVCs" or "DeleteAll"; empty if unset.
    deletion_policy: Annotated[
        str, Meta(description="Field of the OpenBao operator: accepted and ignored.")
    ] = ""
    break_glass_ack: Annotated[
        str, Meta(description="The nonce of status.breakGlass, once an administrator has followed its steps.")
    ] = ""


class ClusterStatus(DocumentPart, frozen=True, kw_only=True):
    """The status that others write. Unknown content is ignored, so that it cannot stop backups."""

    #: "Running" for a healthy cluster. Empty if nobody writes it.
    phase: str = ""
    #: Not None while an upgrade is in progress.
    upgrade: Any = None
    #: Not None while a restore is in progress.
    restore: Any = None
    #: The phase of a blue-green upgrade, and the revision in the names of the active pods.
    blue_green: Any = None
    #: Active while the operator waits for an administrator.
    break_glass: Any = None
    operation_lock: OperationLock | None = None

    def blue_green_text(self, name: str) -> str:
        """Return a string field of `blueGreen`, or "" if it is missing or has another type."""
        value = self.blue_green.get(name) if isinstance(self.blue_green, Mapping) else None
        return value.strip() if isinstance(value, str) else ""


class OpenBaoCluster(DocumentPart, frozen=True, kw_only=True):
    """The document of a cluster."""

    api_version: str
    kind: str
    metadata: Metadata
    spec: ClusterSpec = ClusterSpec()
    status: ClusterStatus = ClusterStatus()
    #: Settings that are valid, but probably mistakes. Not a document field: `parse_cluster` sets it.
    warnings: tuple[Problem, ...] = ()
    #: The paths of fields that are accepted, but have no effect. Also set by `parse_cluster`.
    ignored: tuple[str, ...] = ()

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Check `apiVersion` and `kind`."""
        if self.api_version not in API_VERSIONS:
            yield "apiVersion", f"expected {' or '.join(API_VERSIONS)}"
        if self.kind != CLUSTER_KIND:
            yield "kind", f"expected {CLUSTER_KIND}"

    @property
    def identity(self) -> str:
        """The unique identity of the cluster: its uid, or "namespace/name" without a uid."""
        return self.metadata.uid or f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def schedule(self) -> Schedule:
        """The schedule of `spec.backup`. Raises InternalError without `spec.backup`."""
        backup = self.spec.backup
        if backup is None:
            raise InternalError("read a schedule", "the document has no spec.backup")
        return Schedule.parse(backup.schedule, backup.time_zone, backup.jitter_seconds, self.identity)

    @property
    def login(self) -> Auth | None:
        """The login, from `auth`, its shorthands, or `selfInit.oidc`. None if there is none.

        An empty audience means the manager's default.
        """
        backup = self.spec.backup
        oidc = self.spec.self_init.oidc
        if backup is None:
            return None
        role = OIDC_BACKUP_ROLE if oidc.enabled else ""
        return resolve_login(
            backup.auth, backup.jwt_auth_role, backup.token_secret, default_role=role, audience=oidc.audience
        )

    @property
    def restore_login(self) -> Auth | None:
        """The login for restores that name none, from `spec.restore` or `selfInit.oidc`, or None.

        An empty audience means the manager's default.
        """
        restore = self.spec.restore
        oidc = self.spec.self_init.oidc
        if auth := restore.kubernetes_auth:
            return Auth(
                method=AuthMethod.KUBERNETES,
                mount_path=auth.mount_path,
                role=auth.role,
                audience=oidc.audience,
            )
        role = OIDC_RESTORE_ROLE if oidc.enabled else ""
        return resolve_login(None, restore.jwt_auth_role, "", default_role=role, audience=oidc.audience)


def parse_cluster(document: Mapping[str, object], *, strict: bool) -> OpenBaoCluster:
    """Parse a decoded YAML or JSON document.

    Args:
        document: the whole document, with apiVersion, kind, metadata and spec.
        strict: whether unknown fields in `spec.backup` and `spec.connection` are errors. On
            Kubernetes the API server prunes such fields, or another operator's CRD has them.

    Raises:
        DocumentError: the document has problems. The error lists all of them.
    """
    strict_below = ("spec.backup", "spec.connection") if strict else ()
    cluster = read_document(OpenBaoCluster, document, strict_below)
    warnings = tuple(find_misspelt_fields(OpenBaoCluster, document))
    if cluster.spec.backup is not None:
        encryption_warnings = {problem.path: problem for problem in find_encryption_problems(document)}
        warnings = (
            *encryption_warnings.values(),
            *(warning for warning in warnings if warning.path not in encryption_warnings),
            *find_short_max_ages(cluster.spec.backup),
        )
    warned_paths = {warning.path for warning in warnings}
    ignored = tuple(
        path
        for path in find_ignored_cluster_fields(document, cluster.spec.backup)
        if path not in warned_paths
    )
    return with_status(replace(cluster, warnings=warnings, ignored=ignored), document.get("status"))


def find_encryption_problems(document: Mapping[str, object]) -> tuple[Problem, ...]:
    """Return the encryption settings without effect in a raw document, which need not be valid."""
    return tuple(islice(find_ignored_encryption(OpenBaoCluster, document), _MAX_ENCRYPTION_WARNINGS))


def with_status(cluster: OpenBaoCluster, status: object) -> OpenBaoCluster:
    """Return the document with this status. Malformed parts of the status are ignored."""
    return replace(cluster, status=_parse_status(status))


def _parse_status(status: object) -> ClusterStatus:
    if not isinstance(status, Mapping):
        return ClusterStatus()
    phase = status.get("phase")
    lock = status.get("operationLock")
    restore = status.get("restore")
    # A finished restore stays in the status, as history.
    finished = isinstance(restore, Mapping) and restore.get("restartCompletedAt")
    return ClusterStatus(
        phase=phase if isinstance(phase, str) else "",
        upgrade=status.get("upgrade"),
        restore=None if finished else restore,
        blue_green=status.get("blueGreen"),
        break_glass=status.get("breakGlass"),
        operation_lock=None if lock is None else parse_operation_lock(lock),
    )


def parse_operation_lock(lock: object) -> OperationLock:
    """Parse `status.operationLock`. A malformed lock counts as held by an unknown holder."""
    try:
        parsed = msgspec.convert(lock, OperationLock)
    except msgspec.ValidationError:
        parsed = None
    if parsed is None or not is_bounded(parsed):
        return OperationLock(operation="unknown", holder="unknown", message="the lock has an unknown format")
    return parsed


def find_misspelt_fields(
    part_type: type[DocumentPart], content: Mapping[str, object], path: str = ""
) -> Iterator[Problem]:
    """Yield a problem for each unknown field that resembles a known one, or belongs one level deeper.

    Other unknown fields are not reported: they may belong to another operator.
    """
    parts = nested_part_types(part_type)
    for name, value in content.items():
        if name not in parts:
            if suggestion := _suggest_field(part_type, str(name)[:100]):
                yield Problem(
                    field_path(path, name),
                    f'unknown field, ignored. Did you mean "{field_path(path, suggestion)}"?',
                )
        elif (nested_type := parts[name]) and isinstance(value, Mapping) and name != "status":
            yield from find_misspelt_fields(nested_type, value, field_path(path, name))


@lru_cache(maxsize=1024)
def _suggest_field(part_type: type[DocumentPart], name: str) -> str:
    """Return the relative path of the field that `name` was probably meant to be, or ""."""
    if name in _FOREIGN_FIELDS or not re.fullmatch(r"[\w-]+", name):
        return ""
    parts = nested_part_types(part_type)
    candidates = {field.lower(): field for field in parts if abs(len(field) - len(name)) <= 2}
    matches = get_close_matches(name.lower(), candidates, n=1, cutoff=0.8)
    if matches:
        return candidates[matches[0]]
    for field, nested_type in parts.items():
        if nested_type and name in nested_part_types(nested_type):
            return f"{field}.{name}"
    return ""


def find_short_max_ages(backup: BackupSpec) -> Iterator[Problem]:
    """Yield a problem for each `maxAge` that is shorter than the interval of its schedule.

    The usual cause is "1m", which means a minute and not a month. The `maxAge` of pre-upgrade backups is only
    checked if it is written in minutes.
    """
    name = "retention" if backup.retention else "retentionPolicy"
    retention = backup.retention or backup.retention_policy
    ages = []
    if retention:
        ages.append((name, retention.max_age, backup.schedule, "it keeps no earlier backup"))
        pre_upgrade_age = retention.pre_upgrade.max_age if retention.pre_upgrade else ""
        if _is_minutes(pre_upgrade_age):
            ages.append(
                (f"{name}.preUpgrade", pre_upgrade_age, backup.schedule, "the next backup deletes them")
            )
    if backup.copy:
        ages.append(("copy", backup.copy.max_age, backup.copy.schedule, "some backups may never be copied"))
    for path, age, schedule, effect in ages:
        if age and parse_duration(age) < (period := _shortest_interval(schedule)):
            unit_hint = '; m means minutes, and a month is "30d"' if _is_minutes(age) else ""
            interval = format_duration(period)
            message = f"{age} is shorter than the schedule's interval of {interval}: {effect}{unit_hint}"
            yield Problem(f"spec.backup.{path}.maxAge", message)


def _is_minutes(age: str) -> bool:
    return re.fullmatch(r"[0-9]+m", age) is not None


@lru_cache(maxsize=1024)
def _shortest_interval(expression: str) -> timedelta:
    """Return the shortest interval between a schedule's first four slots."""
    slots = Schedule.parse(expression).next_starts(_REFERENCE_DATE, 4)
    return min(later - earlier for earlier, later in pairwise(slots))
