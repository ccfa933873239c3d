"""The document `OpenBaoRestore`, its status, and the choice of its source and safety backup targets.

A document describes one restore of one backup into one cluster. Its fields are compatible with the OpenBao
operator's, including those of later versions that apply here. `source.latest`, `source.before`, `initialize`,
`safetyBackup`, `auth`, `activeDeadlineSeconds` and `jobTemplate` are our additions.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime
from enum import StrEnum
from typing import Annotated, Any, ClassVar

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from bao_backup.core.bounds import bounded_fields
from bao_backup.core.documents.api_groups import API_VERSIONS
from bao_backup.core.documents.auth import SINGLE_LOGIN_RULES, Auth, JwtAuthRole, TokenSecretRef
from bao_backup.core.documents.backup import JobTemplate
from bao_backup.core.documents.cluster import Metadata, OpenBaoCluster
from bao_backup.core.documents.ignored import find_ignored_restore_fields
from bao_backup.core.documents.schema.checks import TextRule, check_object_name
from bao_backup.core.documents.schema.parsing import read_document
from bao_backup.core.documents.schema.part import STORED_DEFAULT, DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import ExactlyOne, IsSet, Rule, only_if
from bao_backup.core.documents.secondary_targets import PRIMARY, check_target_name
from bao_backup.core.documents.status import Condition
from bao_backup.core.documents.target import SecretName, Target
from bao_backup.core.storage import settings
from bao_backup.core.values import Moment, Value

RESTORE_KIND = "OpenBaoRestore"
_MAX_OBJECT_BYTES = 5 * 1024**4
_Ignored = Annotated[Any, Meta(description="Field of a later version: accepted and ignored.")]


check_key = TextRule(
    expected='expected a key like "prefix/namespace/cluster/name.snap", with no empty, "." or ".." segment',
    pattern=r"[^/]+(?:/[^/]+)*",
    excluded=r"(?:^|/)\.\.?(?:/|$)",
    check=settings.check_key,
)
check_digest = TextRule(
    expected='expected "sha256:" and 64 lower-case hex digits', pattern=r"sha256:[a-f0-9]{64}"
)


class RestoreSourceSpec(DocumentPart, frozen=True, kw_only=True):
    """The backup to restore: one of key, latest and before; and its expected properties."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("", ExactlyOne(("key", "latest", "before")), "expected one of key, latest and before"),
        Rule("targetName", ~(IsSet("targetName") & IsSet("target")), "expected either target or targetName"),
    )

    target: Annotated[
        Target | None, Meta(description="Where the backup is stored. Default: the cluster's target.")
    ] = None
    target_name: Annotated[
        str, with_rule(check_target_name, "Use only this target of the cluster, also for the safety backup.")
    ] = ""
    key: Annotated[str, Meta(max_length=1024), with_rule(check_key, "Key of the backup's object.")] = ""
    latest: Annotated[bool, Meta(description="Restore the cluster's newest good backup.")] = False
    before: Annotated[
        Moment | None, Meta(description="Restore the cluster's newest good backup up to this time.")
    ] = None
    expected_digest: Annotated[
        str, Meta(max_length=71), with_rule(check_digest, "The object must have this digest, sha256:HEX.")
    ] = ""
    expected_cluster_id: Annotated[
        str, Meta(max_length=128, description="The backup must come from the cluster with this ID.")
    ] = msgspec.field(default="", name="expectedClusterID")
    expected_version: Annotated[
        str, Meta(max_length=64, description="The backup must come from a server with this version.")
    ] = ""
    expected_size: Annotated[
        Annotated[int, Meta(ge=1, le=_MAX_OBJECT_BYTES)] | None,
        Meta(description="The object must have this size in bytes."),
    ] = None
    max_snapshot_size_bytes: _Ignored = None


class RestoreSpec(DocumentPart, frozen=True, kw_only=True):
    """The specification of a restore. It cannot change after its creation."""

    decisive: ClassVar[tuple[str, ...]] = (
        "force",
        "accept_other_keys",
        "override_operation_lock",
        "initialize",
    )
    rules: ClassVar[tuple[Rule, ...]] = (
        *SINGLE_LOGIN_RULES,
        only_if("overrideOperationLock", IsSet("force"), "expected only with force: true"),
        only_if(
            "initialize",
            ~(IsSet("auth") | IsSet("jwtAuthRole") | IsSet("tokenSecretRef.name")),
            "expected auth, jwtAuthRole and tokenSecretRef to be unset: an empty server has no logins",
        ),
    )

    cluster: Annotated[
        str, Meta(min_length=1), with_rule(check_object_name, "Name of the OpenBaoCluster to overwrite.")
    ]
    source: Annotated[
        RestoreSourceSpec, Meta(description="The backup to restore, by one of key, latest and before.")
    ]
    initialize: Annotated[
        bool,
        Meta(
            description=(
                "Initialise empty servers and restore into them, without a login or a safety backup. Fails "
                "if any server is already initialised."
            )
        ),
    ] = False
    jwt_auth_role: JwtAuthRole = ""
    token_secret_ref: TokenSecretRef = None
    auth: Annotated[
        Auth | None, Meta(description="How to log in. Default: the login in the cluster's spec.restore.")
    ] = None
    identity_secret_ref: Annotated[
        SecretName | None, Meta(description="Secret with the identities (private keys) that decrypt backups.")
    ] = None
    image: Annotated[
        str, Meta(max_length=1024, description="Container image for the run. Default: the manager's image.")
    ] = ""
    force: Annotated[
        bool,
        STORED_DEFAULT,
        Meta(description="Allow backups with different seal keys, and backups from a newer version."),
    ] = False
    accept_other_keys: Annotated[
        bool,
        Meta(description="Restore even if the cluster will need different unseal keys. Requires force."),
    ] = False
    override_operation_lock: Annotated[
        bool,
        STORED_DEFAULT,
        Meta(description="Take over the cluster's lock if another operation holds it. Requires force."),
    ] = False
    safety_backup: Annotated[
        bool, Meta(description="Back up the current data first, if the cluster is healthy.")
    ] = True
    active_deadline_seconds: Annotated[
        int, Meta(ge=10, le=7 * 24 * 3600, description="Timeout for the restore.")
    ] = 4 * 3600
    job_template: Annotated[
        JobTemplate | None,
        Meta(
            description="Settings for the restore's Job, in place of the cluster's. "
            "Default: spec.backup.jobTemplate, without its serviceAccountName."
        ),
    ] = None
    cluster_template: Annotated[
        Any, Meta(description="Field of a later version. Restoring into a separate cluster is not supported.")
    ] = None
    target_lifecycle: _Ignored = None
    cleanup_after_seconds: _Ignored = None
    service_account_name: _Ignored = None

    @property
    def takes_safety_backup(self) -> bool:
        """Whether the current data is backed up first. An empty server has none."""
        return self.safety_backup and not self.initialize

    @property
    def identity_secret(self) -> str:
        """The name of the Secret with the identities. Empty if there is none."""
        return self.identity_secret_ref.name if self.identity_secret_ref else ""

    @property
    def token_secret(self) -> str:
        """The name of the Secret in `tokenSecretRef`. Empty if there is none."""
        return self.token_secret_ref.name if self.token_secret_ref else ""

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Yield rule violations, and reject `clusterTemplate`.

        The CRD accepts that field, because the OpenBao operator may support it.
        """
        yield from super().find_problems()
        if self.cluster_template is not None:
            # Ignoring this field would overwrite the cluster that it should protect.
            yield "clusterTemplate", "expected no value: restoring into a separate cluster is not supported"


class RestorePhase(StrEnum):
    """The phase of a restore."""

    PENDING = "Pending"
    VALIDATING = "Validating"
    RUNNING = "Running"
    COMPLETED = "Completed"
    FAILED = "Failed"
    #: From a later version: it is unknown whether the server accepted the snapshot.
    UNKNOWN = "Unknown"


#: A restore in one of these phases has ended, and never runs again.
FINAL_PHASES = frozenset({RestorePhase.COMPLETED, RestorePhase.FAILED})
_PHASES_BEFORE_RUN = frozenset({RestorePhase.PENDING, RestorePhase.VALIDATING})


class RestoreStatus(Value, frozen=True, kw_only=True):
    """`status` of a restore."""

    phase: Annotated[RestorePhase, STORED_DEFAULT, Meta(description="Phase of the restore.")] = (
        RestorePhase.PENDING
    )
    start_time: Annotated[datetime | None, Meta(description="When the restore started.")] = None
    completion_time: Annotated[datetime | None, Meta(description="When the restore succeeded or failed.")] = (
        None
    )
    snapshot_key: Annotated[str, Meta(description="Key of the object that is restored.")] = ""
    snapshot_size: Annotated[int, Meta(description="Size of the object in bytes.")] = 0
    snapshot_target: Annotated[
        str, Meta(description="Name of the target that supplied the backup, if the restore searched several.")
    ] = ""
    safety_backup_key: Annotated[
        str, Meta(description="Key of the safety backup: restore it to undo this restore.")
    ] = ""
    safety_backup_target: Annotated[
        str, Meta(description="Name of the cluster's target that has the safety backup.")
    ] = ""
    run_uid: Annotated[str, Meta(description="UID of the only Job that may perform the restore.")] = (
        msgspec.field(default="", name="runUID")
    )
    reason: Annotated[str, Meta(description="Machine-readable reason for the wait or the result.")] = ""
    message: Annotated[str, Meta(description="What happened, and what to do next.")] = ""
    conditions: tuple[Condition, ...] = ()

    def condition(self, type_: str) -> Condition | None:
        """Return the condition of this type, or None."""
        return next((condition for condition in self.conditions if condition.type == type_), None)


class OpenBaoRestore(DocumentPart, frozen=True, kw_only=True):
    """The document of a restore."""

    api_version: str
    kind: str
    metadata: Metadata
    spec: RestoreSpec
    status: RestoreStatus = RestoreStatus()
    #: The paths of fields that are accepted, but have no effect. Set by `parse_restore`.
    ignored: tuple[str, ...] = ()

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Check `apiVersion` and `kind`."""
        if self.api_version not in API_VERSIONS:
            yield "apiVersion", f"expected {' or '.join(API_VERSIONS)}"
        if self.kind != RESTORE_KIND:
            yield "kind", f"expected {RESTORE_KIND}"

    @property
    def unfinished(self) -> bool:
        """Whether the restore may still write to the cluster: it is neither completed nor failed."""
        return self.status.phase not in FINAL_PHASES


def parse_restore(document: Mapping[str, object], *, strict: bool) -> OpenBaoRestore:
    """Parse a decoded YAML or JSON document.

    Args:
        document: the whole document, with apiVersion, kind, metadata and spec.
        strict: whether unknown fields in `spec` are errors. On Kubernetes, the API server removes them.

    Raises:
        DocumentError: the document has problems. The error lists all of them.
    """
    restore = read_document(OpenBaoRestore, document, ("spec",) if strict else ())
    status = parse_restore_status(document.get("status"))
    return replace(restore, status=status, ignored=find_ignored_restore_fields(document, RestoreSpec))


def cluster_under_restore(document: Mapping[str, object]) -> str:
    """Return the name of the cluster that a restore overwrites, or "" if the restore can no longer run.

    Also reads invalid documents and those of later versions, since another manager may execute them.
    """
    spec = document.get("spec")
    metadata = document.get("metadata")
    cluster = spec.get("cluster") if isinstance(spec, Mapping) else None
    is_deleting = isinstance(metadata, Mapping) and bool(metadata.get("deletionTimestamp"))
    status = document.get("status")
    phase = parse_restore_status(status).phase
    # The OpenBao operator's restores stay Unknown forever, even after an administrator has released them.
    disposition = status.get("administratorDisposition") if isinstance(status, Mapping) else None
    is_released = phase is RestorePhase.UNKNOWN and disposition in ("Resume", "Abandon")
    has_ended = phase in FINAL_PHASES or is_released or is_deleted_before_run(phase, deleting=is_deleting)
    return cluster if isinstance(cluster, str) and not has_ended else ""


def is_deleted_before_run(phase: RestorePhase, *, deleting: bool) -> bool:
    """Whether a restore's document was deleted before its run started.

    `deleting` is whether the document has a deletion timestamp: a finalizer can keep a deleted document
    visible.
    """
    return deleting and phase in _PHASES_BEFORE_RUN


def parse_restore_status(status: object) -> RestoreStatus:
    """Parse a restore's status. A malformed one counts as unfinished, unless its phase is final."""
    if not isinstance(status, Mapping):
        return RestoreStatus()
    fields = bounded_fields(status)
    try:
        return msgspec.convert(fields, RestoreStatus)
    except msgspec.ValidationError:
        phase = next(
            (member for member in RestorePhase if member == fields.get("phase")), RestorePhase.UNKNOWN
        )
        return RestoreStatus(phase=phase)


def source_target(restore: OpenBaoRestore, cluster: OpenBaoCluster, reported_name: str = "") -> Target | None:
    """Return the target that a restore reads: its own `source.target`, or else one of the cluster's.

    `reported_name` is the cluster's target in which the run found the backup.
    """
    return restore.spec.source.target or _find_cluster_target(restore, cluster, reported_name)


def safety_target(restore: OpenBaoRestore, cluster: OpenBaoCluster, reported_name: str = "") -> Target | None:
    """Return the target for the safety backup: one of the cluster's, or else the restore's source.

    Returns None if no safety backup is taken, or there is no target. `reported_name` is the cluster's target
    in which the run stored the safety backup.
    """
    if not restore.spec.takes_safety_backup:
        return None
    return _find_cluster_target(restore, cluster, reported_name) or restore.spec.source.target


def _find_cluster_target(restore: OpenBaoRestore, cluster: OpenBaoCluster, name: str = "") -> Target | None:
    """Return the cluster's target called `name`, or None if the cluster has no such target.

    An empty `name` selects the restore's `source.targetName` or, if that is empty too, the primary target.
    """
    backup = cluster.spec.backup
    name = name or restore.spec.source.target_name or PRIMARY
    return backup.for_target(name).target if backup and name in backup.target_names else None
