"""Turns the documents of a restore and its cluster into the settings of the restore's Job.

The paths are those of backup Jobs. If the target of the safety backup uses another Secret, its credentials
have a folder of their own.

Reads the parts of a cluster's document that a restore needs. Errors in other parts do not block it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

from msgspec.structs import replace

from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.backup import JobTemplate
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.job_template import UsedTarget, account_problems, template_problems
from bao_backup.core.documents.restore import OpenBaoRestore, RestoreSourceSpec, safety_target, source_target
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.job import (
    connection_problems,
    credentials_in_pod,
    differ,
    identity_of,
    login_problems,
)
from bao_backup.core.resolve.run import IN_POD, own_deadline, server_access
from bao_backup.core.restore.backup_choice import with_latest_spelled_out
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, OtherSource, RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod, Proof

#: The Secret with the credentials for the safety backup, if it is another one.
SAFETY_CREDENTIALS_FOLDER = "/etc/bao/backup/safety-credentials"
#: Has a folder with the credentials of each secondary target.
FALLBACKS_FOLDER = "/etc/bao/backup/fallbacks"
#: The role that the existing operator creates with `selfInit.oidc`.
OIDC_RESTORE_ROLE = "openbao-operator-restore"

#: What a restore may take from `spec.backup`: where the backup is or the safety backup goes, where its Job
#: can run, whose signatures count, and who signs the safety backup.
_TAKEN = ("target", "jobTemplate", "signing", "trustedKeys")
#: Replaces the schedule, which `spec.backup` requires, but no restore needs.
_ANY_SCHEDULE = "@daily"


def restore_settings_from_documents(
    restore: OpenBaoRestore, cluster: OpenBaoCluster, *, audience: str
) -> RestoreSettings:
    """The settings of the restore in a pod.

    Args:
        restore: which backup, and how.
        cluster: the cluster to overwrite.
        audience: the default audience of the token for OpenBao.

    Raises DocumentError, which names each field that does not work on Kubernetes.
    """
    problems = restore_problems(restore, cluster)
    source, login = source_target(restore, cluster), restore_login(restore, cluster)
    if source is None or login is None or problems:
        name = f"{restore.metadata.namespace}/{restore.metadata.name}"
        hint = "fix the problem, and create a new OpenBaoRestore: this one is not retried"
        raise DocumentError(f"create a Job for the restore {name}", problems, hint=hint)
    safety, backup = safety_target(restore, cluster), cluster.spec.backup
    signs = safety is not None and backup is not None and backup.signing is not None
    others, place = _other_sources(restore, cluster), _place(source, cluster, IN_POD.storage)
    return RestoreSettings(
        namespace=cluster.metadata.namespace,
        name=cluster.metadata.name,
        uid=cluster.identity,
        restore=restore.metadata.name,
        # The same for every start, even if the Job must be created again.
        accepted=restore.metadata.creation_timestamp,
        bao=server_access(cluster, login, IN_POD, audience=audience),
        choice=with_latest_spelled_out(_backup_choice(restore.spec.source), place.prefix),
        source=place,
        other_sources=others,
        unattended=bool(others),
        initialize=restore.spec.initialize,
        force=restore.spec.force,
        accept_other_keys=restore.spec.accept_other_keys,
        safety=_place(safety, cluster, _safety_folder(safety, source)) if safety else None,
        signing_key=f"{IN_POD.signing}/{SIGNING_KEY}" if signs else "",
        identities=(IN_POD.identity,) if restore.spec.identity_secret else (),
        trusted_keys=backup.trusted_keys if backup else (),
        deadline_seconds=own_deadline(restore.spec.active_deadline_seconds),
    )


def _other_sources(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> tuple[OtherSource, ...]:
    """The targets that may have the backup besides the primary one, unless the restore names its source."""
    backup, source = cluster.spec.backup, restore.spec.source
    if backup is None or source.target or source.target_name:
        return ()
    return tuple(
        OtherSource(
            name=name,
            location=_place(backup.at(name).target, cluster, f"{FALLBACKS_FOLDER}/{name}"),
            fallback=name in backup.fallback_names,
        )
        for name in backup.target_names[1:]
    )


def restore_login(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> Auth | None:
    """The login: the restore's own, or else the cluster's role for restores. None without any.

    An empty audience means the manager's default. With `initialize`, the login is a token without a Secret:
    the run gets it from the server that it initialises.
    """
    spec, oidc = restore.spec, cluster.spec.self_init.oidc
    if spec.initialize:
        return Auth(method=AuthMethod.TOKEN)
    auth = spec.auth
    if auth is None and spec.token_secret and not spec.jwt_auth_role:
        auth = Auth(method=AuthMethod.TOKEN, secret_ref=spec.token_secret_ref)
    role = (
        spec.jwt_auth_role
        or cluster.spec.restore.jwt_auth_role
        or (OIDC_RESTORE_ROLE if oidc.enabled else "")
    )
    if auth is None and role:
        auth = Auth(method=AuthMethod.JWT, role=role)
    if auth is not None and auth.method.facts.proof is Proof.POD_TOKEN and not auth.audience:
        return replace(auth, audience=oidc.audience)
    return auth


def restore_template(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> JobTemplate:
    """The restore's `jobTemplate`, or else that of the cluster's backups without its ServiceAccount.

    The OpenBao role of a ServiceAccount for backups can only read.
    """
    backup = cluster.spec.backup
    if restore.spec.job_template is not None or backup is None or backup.job_template is None:
        return restore.spec.job_template or JobTemplate()
    return replace(backup.job_template, service_account_name="")


def restore_problems(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> tuple[Problem, ...]:
    """The fields that are valid in both documents, but do not work on Kubernetes.

    Fields of the cluster's document are marked as such.
    """
    problems = [Problem(f"spec.{path}", expected) for path, expected in _wrong(restore, cluster)]
    return (*problems, *(_of_cluster(problem) for problem in connection_problems(cluster)))


def _wrong(restore: OpenBaoRestore, cluster: OpenBaoCluster) -> Iterator[tuple[str, str]]:
    """The problems: path below `spec`, and the expected value."""
    source, safety = source_target(restore, cluster), safety_target(restore, cluster)
    template = restore_template(restore, cluster)
    yield from login_problems(restore.spec.auth)
    if restore_login(restore, cluster) is None:
        ways = "auth, jwtAuthRole or tokenSecretRef, or spec.restore.jwtAuthRole of the cluster"
        yield "auth", f"expected a login: {ways}"
    if source is None and restore.spec.source.target_name and cluster.spec.backup:
        yield "source.targetName", f"expected one of {', '.join(cluster.spec.backup.target_names)}"
        return
    if source is None:
        yield "source.target", "expected this field, since the cluster has no spec.backup.target"
        return
    used = [UsedTarget("source.target.path", source, writes=safety == source)]
    if safety is not None and safety != source:
        used.append(UsedTarget("the path of the cluster's backup target", safety))
    borrowed = (
        ""
        if restore.spec.job_template
        else "; without one here, the cluster's spec.backup.jobTemplate applies"
    )
    for path, expected in template_problems(template, used):
        yield path, expected + borrowed
    if restore.spec.source.target is not None:
        for path, expected in account_problems(template, source):
            yield f"source.target.{path}", expected
    if safety is not None and differ(identity_of(source), identity_of(safety)):
        expected = "expected the identity of the cluster's backup target, where the safety backup goes"
        yield "source.target.workloadIdentity", f"{expected} (a pod has only one), or safetyBackup: false"


def _of_cluster(problem: Problem) -> Problem:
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


def _place(target: Target, cluster: OpenBaoCluster, folder: str) -> BackupLocation:
    names = cluster.metadata
    return BackupLocation(
        target=target,
        credentials=credentials_in_pod(target, folder),
        prefix=cluster_prefix(target.path_prefix, names.namespace, names.name),
    )


def _safety_folder(safety: Target, source: Target) -> str:
    same = safety.credentials_secret == source.credentials_secret
    return IN_POD.storage if same else SAFETY_CREDENTIALS_FOLDER


def read_for_restore(document: Mapping[str, object], restore: OpenBaoRestore) -> OpenBaoCluster:
    """The cluster's document, with no more of `spec.backup` than this restore needs.

    Args:
        document: the decoded document of the cluster. It may be invalid.
        restore: a restore into this cluster.

    Raises:
        DocumentError: the parts that the restore needs have problems. The error lists all of them.
    """
    source = restore.spec.source
    if source.target is None and not source.target_name:
        with suppress(
            DocumentError
        ):  # `spec.backup.copy` may have the backup, but must not block the restore
            return _read(document, restore, with_copy=True)
    return _read(document, restore, with_copy=source.target_name == COPY)


def _read(document: Mapping[str, object], restore: OpenBaoRestore, *, with_copy: bool) -> OpenBaoCluster:
    cluster = parse_cluster(_reduced(document, restore, with_copy=with_copy), strict=False)
    problems = restore_problems(restore, cluster)
    if problems:
        raise DocumentError(f"restore into {cluster.metadata.namespace}/{cluster.metadata.name}", problems)
    return cluster


def needs_backup_settings(restore: OpenBaoRestore) -> bool:
    """Whether the restore needs any part of its cluster's `spec.backup`."""
    spec = restore.spec
    return spec.source.target is None or spec.takes_safety_backup or spec.job_template is None


def _reduced(
    document: Mapping[str, object], restore: OpenBaoRestore, *, with_copy: bool
) -> Mapping[str, object]:
    spec = document.get("spec")
    backup = spec.get("backup") if isinstance(spec, Mapping) else None
    if not isinstance(spec, Mapping) or backup is None:
        return document
    reduced = {name: value for name, value in spec.items() if name != "backup"}
    # Trusted keys count for every restore, whatever else it takes.
    trusts = isinstance(backup, Mapping) and bool(backup.get("trustedKeys"))
    if trusts or needs_backup_settings(restore):
        taken = {}
        if isinstance(backup, Mapping):
            # It may name another target, and a fallback may have the newest backup.
            others = ("secondaryTargets",) if restore.spec.source.target is None else ()
            copy = (COPY,) if with_copy else ()
            taken = {name: backup[name] for name in (*_TAKEN, *others, *copy) if name in backup}
        reduced["backup"] = {"schedule": _ANY_SCHEDULE, **taken}
    return {**document, "spec": reduced}
