"""Builds and validates the settings of a restore's Job from the restore and cluster documents.

Only the parts of the cluster document that the restore needs are parsed, so errors elsewhere do not block it.
Secrets have the same paths as in backup Jobs. If the safety backup's target uses a different Secret, it gets
a folder of its own.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress

from msgspec.structs import replace

from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.auth import Auth, resolve_login
from bao_backup.core.documents.backup import JobTemplate
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.job_template import UsedTarget, service_account_problems, template_problems
from bao_backup.core.documents.restore import OpenBaoRestore, RestoreSourceSpec, safety_target, source_target
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.job import (
    connection_problems,
    credentials_in_pod,
    identities_conflict,
    login_problems,
    workload_identity_metadata,
)
from bao_backup.core.resolve.run import POD_SECRET_FILES, internal_deadline, server_access
from bao_backup.core.restore.backup_choice import normalize_latest_key
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, OtherSource, RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod

#: The credentials for the safety backup, if they differ from the source's.
SAFETY_CREDENTIALS_FOLDER = "/etc/bao/backup/safety-credentials"
#: Contains one credentials folder for each secondary target.
FALLBACKS_FOLDER = "/etc/bao/backup/fallbacks"

#: The `spec.backup` fields a restore uses: where the backup is or the safety backup goes, where its Job
#: can run, whose signatures count, and who signs the safety backup.
_INHERITED_FIELDS = ("target", "jobTemplate", "signing", "trustedKeys")
#: Replaces the schedule, which `spec.backup` requires, but no restore needs.
_PLACEHOLDER_SCHEDULE = "@daily"


def restore_settings_from_documents(
    restore: OpenBaoRestore, cluster: OpenBaoCluster, *, audience: str
) -> RestoreSettings:
    """Return the settings of the restore in a pod.

    Args:
        restore: which backup, and how.
        cluster: the cluster to overwrite.
        audience: the default audience of the token for OpenBao.

    Raises DocumentError, which names each field that does not work on Kubernetes.
    """
    problems = restore_problems(restore, cluster)
    source = source_target(restore, cluster)
    login = restore_login(restore, cluster)
    if source is None or login is None or problems:
        name = f"{restore.metadata.namespace}/{restore.metadata.name}"
        hint = "fix the problem, and create a new OpenBaoRestore: this one is not retried"
        raise DocumentError(f"create a Job for the restore {name}", problems, hint=hint)
    safety = safety_target(restore, cluster)
    backup = cluster.spec.backup
    signs_safety_backup = safety is not None and backup is not None and backup.signing is not None
    other_sources = _other_sources(restore, cluster)
    location = _backup_location(source, cluster, POD_SECRET_FILES.storage)
    return RestoreSettings(
        namespace=cluster.metadata.namespace,
        name=cluster.metadata.name,
        uid=cluster.identity,
        restore=restore.metadata.name,
        # The same for every start, even if the Job must be created again.
        accepted=restore.metadata.creation_timestamp,
        bao=server_access(cluster, login, POD_SECRET_FILES, audience=audience),
        choice=normalize_latest_key(_backup_choice(restore.spec.source), location.prefix),
        source=location,
        other_sources=other_sources,
        unattended=bool(other_sources),
        initialize=restore.spec.initialize,
        force=restore.spec.force,
        accept_other_keys=restore.spec.accept_other_keys,
        safety=_backup_location(safety, cluster, _safety_credentials_folder(safety, source))
        if safety
        else None,
        signing_key=f"{POD_SECRET_FILES.signing}/{SIGNING_KEY}" if signs_safety_backup else "",
        identities=(POD_SECRET_FILES.identity,) if restore.spec.identity_secret else (),
        trusted_keys=backup.trusted_keys if backup else (),
        deadline_seconds=internal_deadline(restore.spec.active_deadline_seconds),
    )


def _other_sources(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> tuple[OtherSource, ...]:
    """Return the secondary targets to search for the backup: none if the restore names its source."""
    backup = cluster.spec.backup
    source = restore.spec.source
    if backup is None or source.target or source.target_name:
        return ()
    return tuple(
        OtherSource(
            name=name,
            location=_backup_location(backup.for_target(name).target, cluster, f"{FALLBACKS_FOLDER}/{name}"),
            fallback=name in backup.fallback_names,
        )
        for name in backup.target_names[1:]
    )


def restore_login(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> Auth | None:
    """Return the restore's own login, else one with the cluster's restore role, else None.

    An empty audience means the manager's default. With `initialize`, the login is a token without a Secret:
    the run gets it from the server that it initialises.
    """
    spec = restore.spec
    oidc = cluster.spec.self_init.oidc
    if spec.initialize:
        return Auth(method=AuthMethod.TOKEN)
    own_login = resolve_login(
        spec.auth, spec.jwt_auth_role, spec.token_secret, default_role="", audience=oidc.audience
    )
    return own_login or cluster.restore_login


def restore_template(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> JobTemplate:
    """Return the restore's `jobTemplate`, or else the backup template without its ServiceAccount.

    The backup ServiceAccount is dropped because its OpenBao role is read-only.
    """
    backup = cluster.spec.backup
    if restore.spec.job_template is not None or backup is None or backup.job_template is None:
        return restore.spec.job_template or JobTemplate()
    return replace(backup.job_template, service_account_name="")


def restore_problems(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> tuple[Problem, ...]:
    """Return the fields of both documents that are valid, but do not work on Kubernetes.

    Fields of the cluster's document are marked as such.
    """
    problems = [
        Problem(f"spec.{path}", expected) for path, expected in _restore_spec_problems(restore, cluster)
    ]
    return (*problems, *(_attribute_to_cluster(problem) for problem in connection_problems(cluster)))


def _restore_spec_problems(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> Iterator[tuple[str, str]]:
    """Yield (path below `spec`, expected value) for each problem in the restore document."""
    source = source_target(restore, cluster)
    safety = safety_target(restore, cluster)
    template = restore_template(restore, cluster)
    yield from login_problems(restore.spec.auth)
    if restore_login(restore, cluster) is None:
        alternatives = (
            "auth, jwtAuthRole or tokenSecretRef, or spec.restore.kubernetesAuth or spec.restore.jwtAuthRole "
            "of the cluster"
        )
        how = "bao-backup policy server --for restore --config FILE prints how to create it"
        yield "auth", f"expected a login, separate from the backups': {alternatives} ({how})"
    if source is None and restore.spec.source.target_name and cluster.spec.backup:
        yield "source.targetName", f"expected one of {', '.join(cluster.spec.backup.target_names)}"
        return
    if source is None:
        yield "source.target", "expected this field, since the cluster has no spec.backup.target"
        return
    used_targets = [UsedTarget("source.target.path", source, writes=safety == source)]
    if safety is not None and safety != source:
        used_targets.append(UsedTarget("the path of the cluster's backup target", safety))
    inherited_note = (
        ""
        if restore.spec.job_template
        else "; without one here, the cluster's spec.backup.jobTemplate applies"
    )
    for path, expected in template_problems(template, used_targets):
        yield path, expected + inherited_note
    if restore.spec.source.target is not None:
        for path, expected in service_account_problems(template, source):
            yield f"source.target.{path}", expected
    if safety is not None and identities_conflict(
        workload_identity_metadata(source), workload_identity_metadata(safety)
    ):
        expected = "expected the identity of the cluster's backup target, where the safety backup goes"
        yield "source.target.workloadIdentity", f"{expected} (a pod has only one), or safetyBackup: false"


def _attribute_to_cluster(problem: Problem) -> Problem:
    """Return the problem with a note that its field is in the cluster's document, not the restore's."""
    return Problem(problem.path, f"{problem.expected} (in the cluster's document)")


def _backup_choice(source: RestoreSourceSpec) -> BackupChoice:
    return BackupChoice(
        key=source.key,
        latest=source.latest,
        before=source.before,
        sha256=source.expected_digest.removeprefix("sha256:"),
        size=source.expected_size,
        cluster_id=source.expected_cluster_id,
        version=source.expected_version,
    )


def _backup_location(target: Target, cluster: OpenBaoCluster, folder: str) -> BackupLocation:
    """Return the location of the cluster's backups in the target. `folder` holds its credentials."""
    metadata = cluster.metadata
    return BackupLocation(
        target=target,
        credentials=credentials_in_pod(target, folder),
        prefix=cluster_prefix(target.path_prefix, metadata.namespace, metadata.name),
    )


def _safety_credentials_folder(safety: Target, source: Target) -> str:
    shares_secret = safety.credentials_secret == source.credentials_secret
    return POD_SECRET_FILES.storage if shares_secret else SAFETY_CREDENTIALS_FOLDER


def parse_cluster_for_restore(document: Mapping[str, object], restore: OpenBaoRestore) -> OpenBaoCluster:
    """Parse the cluster document, keeping only the parts of `spec.backup` that this restore needs.

    Args:
        document: the decoded document of the cluster. It may be invalid.
        restore: a restore into this cluster.

    Raises:
        DocumentError: the parts that the restore needs have problems. The error lists all of them.
    """
    source = restore.spec.source
    if source.target is None and not source.target_name:
        # `spec.backup.copy` may have the backup, but errors in it must not block the restore.
        with suppress(DocumentError):
            return _parse_and_validate(document, restore, with_copy=True)
    return _parse_and_validate(document, restore, with_copy=source.target_name == COPY)


def _parse_and_validate(
    document: Mapping[str, object], restore: OpenBaoRestore, *, with_copy: bool
) -> OpenBaoCluster:
    """Parse the parts of the cluster document that the restore needs, and validate both documents.

    `with_copy` also parses `spec.backup.copy`. Raises DocumentError.
    """
    cluster = parse_cluster(_strip_unused_backup_fields(document, restore, with_copy=with_copy), strict=False)
    problems = restore_problems(restore, cluster)
    if problems:
        raise DocumentError(f"restore into {cluster.metadata.namespace}/{cluster.metadata.name}", problems)
    return cluster


def needs_backup_settings(restore: OpenBaoRestore) -> bool:
    """Whether the restore needs any part of its cluster's `spec.backup`."""
    spec = restore.spec
    return spec.source.target is None or spec.takes_safety_backup or spec.job_template is None


def _strip_unused_backup_fields(
    document: Mapping[str, object], restore: OpenBaoRestore, *, with_copy: bool
) -> Mapping[str, object]:
    """Return the cluster document without the fields of `spec.backup` that the restore does not need."""
    spec = document.get("spec")
    backup = spec.get("backup") if isinstance(spec, Mapping) else None
    if not isinstance(spec, Mapping) or backup is None:
        return document
    reduced = {name: value for name, value in spec.items() if name != "backup"}
    # Trusted keys apply to every restore, even one that needs no other field.
    has_trusted_keys = isinstance(backup, Mapping) and bool(backup.get("trustedKeys"))
    if has_trusted_keys or needs_backup_settings(restore):
        inherited = {}
        if isinstance(backup, Mapping):
            field_names: list[str] = list(_INHERITED_FIELDS)
            if restore.spec.source.target is None:
                # The restore may name a secondary target, and a fallback may have the newest backup.
                field_names.append("secondaryTargets")
            if with_copy:
                field_names.append(COPY)
            inherited = {name: backup[name] for name in field_names if name in backup}
        reduced["backup"] = {"schedule": _PLACEHOLDER_SCHEDULE, **inherited}
    return {**document, "spec": reduced}
