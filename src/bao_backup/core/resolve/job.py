"""Builds the settings of a run on Kubernetes from a document, and finds fields that do not work there."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from itertools import combinations

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import run_nonce
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.backup import BackupSpec, JobTemplate
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.job_template import UsedTarget, service_account_problems, template_problems
from bao_backup.core.documents.status import StartRun
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.run import (
    POD_SECRET_FILES,
    missing_fields,
    run_settings,
    with_copies,
    with_drills,
)
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.auth_methods import CredentialKind
from bao_backup.core.server.connection import parse_address
from bao_backup.core.storage.settings import CredentialFiles

#: The token for AWS, if the target has a `roleArn`.
AWS_TOKEN_FILE = "/var/run/secrets/aws/token"  # noqa: S105 - a path
#: The path of the server binary in a drill's pod.
SERVER_BINARY_PATH = "/etc/bao/server/program"
#: Stands for the Secrets that a check's pod is told of, but does not get.
UNMOUNTED_SECRETS = "/etc/bao/not-mounted"


def job_settings(document: OpenBaoCluster, run: StartRun, *, audience: str) -> RunSettings:
    """Return the settings of a backup run in a pod.

    Args:
        document: a document with `spec.backup`.
        run: the manager's decision to start this run, with the backup's key, slot and trigger.
        audience: the default audience of the token for OpenBao.

    Raises DocumentError, which names each field that does not work on Kubernetes.
    """
    problems = [*job_problems(document), *missing_fields(document)]
    if problems:
        name = f"{document.metadata.namespace}/{document.metadata.name}"
        raise DocumentError(f"create a Job from the document {name}", problems)
    settings = run_settings(document, POD_SECRET_FILES, audience=audience)
    return replace(
        settings,
        key=run.key,
        nonce=run_nonce(document.identity, run.key),
        slot=run.slot,
        trigger=run.trigger,
        number=run.number,
        earlier=run.earlier,
        fallback=run.target,
        credentials=credentials_in_pod(settings.target),
    )


def settings_for_check_job(document: OpenBaoCluster, *, audience: str, earlier: str = "") -> RunSettings:
    """Return the settings of a configuration check in a pod: those of a backup run, without a slot.

    `audience` is the default audience of the token for OpenBao. `earlier` names a backup that the target is
    expected to have (see `StartRun.earlier`). Raises DocumentError, like `job_settings`.
    """
    slot = datetime.min.replace(tzinfo=UTC)
    run = StartRun(name="", key="", slot=slot, trigger=Trigger.MANUAL, earlier=earlier)
    return replace(job_settings(document, run, audience=audience), slot=None)


def settings_for_drill_job(document: OpenBaoCluster, settings: RunSettings) -> RunSettings:
    """Return the settings of a drill in a pod whose first container has copied the server binary."""
    return with_drills(settings, document, POD_SECRET_FILES, binary=SERVER_BINARY_PATH)


def settings_for_copy_job(document: OpenBaoCluster, settings: RunSettings, source: str = "") -> RunSettings:
    """Return the settings of a copy run in a pod, including its destination.

    `source` names the fallback target to copy from, or is empty for the primary target. Raises DocumentError
    if the document has no copy destination.
    """
    settings = with_copies(settings, document, POD_SECRET_FILES)
    if settings.copies is None:
        problem = Problem("spec.backup.copy", "expected this field, which says where copies go")
        raise DocumentError(f"create a Job from the document {settings.namespace}/{settings.name}", [problem])
    credentials = credentials_in_pod(settings.copies.target, POD_SECRET_FILES.copies)
    return replace(settings, copies=replace(settings.copies, credentials=credentials), fallback=source)


def job_problems(document: OpenBaoCluster) -> tuple[Problem, ...]:
    """Return the fields that are valid in the document, but do not work on Kubernetes.

    A missing `spec.backup` or login is not reported here, but by the preflight checks.
    """
    backup = document.spec.backup
    if backup is None:
        return ()
    problems = [Problem(f"spec.backup.{path}", expected) for path, expected in _backup_spec_problems(backup)]
    return (*problems, *connection_problems(document))


def connection_problems(document: OpenBaoCluster) -> tuple[Problem, ...]:
    """Return the fields of `spec.connection` that do not work in a pod."""
    connection = document.spec.connection
    if connection is None:
        return ()
    expected = "expected a URL like https://host:8200: a Kubernetes Job cannot reach this socket"
    problems = [
        Problem(f"spec.connection.addresses[{number}]", expected)
        for number, address in enumerate(connection.addresses)
        if parse_address(address).socket
    ]
    files = {
        "caFile": (connection.ca_file, "caSecretRef"),
        "clientCertFile": (connection.client_cert_file, "clientCertSecretRef"),
    }
    for field, (file, alternative) in files.items():
        if file:
            expected = f"expected {alternative} instead: a Kubernetes Job cannot read this file"
            problems.append(Problem(f"spec.connection.{field}", expected))
    return tuple(problems)


def login_problems(auth: Auth | None) -> Iterator[tuple[str, str]]:
    """Yield (path, expected value) for each field of `auth` that does not work in a pod."""
    if auth is not None and auth.file:
        alternative = (
            "no file, since the pod gets a token"
            if auth.method.facts.credential_kind is CredentialKind.POD_TOKEN
            else "secretRef instead"
        )
        yield "auth.file", f"expected {alternative}: a Kubernetes Job cannot read this file"


def credentials_in_pod(target: Target, folder: str = POD_SECRET_FILES.storage) -> CredentialFiles:
    """Return the paths of the target's credentials in a pod."""
    return CredentialFiles(
        folder=folder if target.credentials_secret else "",
        role_token=AWS_TOKEN_FILE if target.role_arn else "",
    )


def _backup_spec_problems(backup: BackupSpec) -> Iterator[tuple[str, str]]:
    """Yield (path, expected value) for each field of `spec.backup` that does not work in a pod."""
    template = backup.job_template or JobTemplate()
    if backup.drills is not None and backup.drills.server is not None and not backup.drills.server.image:
        yield "restoreTest.server.image", "expected an image with bao or vault for the drill to start"
    yield from login_problems(backup.auth)
    targets = {"target": backup.target}
    for index, secondary in enumerate(backup.secondary_targets):
        targets[f"secondaryTargets[{index}].target"] = secondary.target
    if backup.copy is not None:
        targets["copy.target"] = backup.copy.target
    for (earlier_field, earlier), (field, later) in combinations(targets.items(), 2):
        if _overrides_identity(earlier, later) or (
            earlier_field != "target" and _overrides_identity(later, earlier)
        ):
            yield (
                f"{field}.workloadIdentity",
                f"expected the same identity as {earlier_field}: all runs share it",
            )
    used_targets = [UsedTarget(f"{field}.path", target) for field, target in targets.items()]
    yield from template_problems(template, used_targets)
    for field, target in targets.items():
        for path, expected in service_account_problems(template, target):
            yield f"{field}.{path}", expected


def _overrides_identity(target: Target, second: Target) -> bool:
    """Whether the workload identity of `second` would override the one that `target` uses.

    Both targets share one pod. Their identities clash if they give an annotation or a label different values.
    They also clash if `target` logs in to the same provider with the pod's identity, and `second` adds
    annotations or labels to that identity.
    """
    identity = workload_identity_metadata(target)
    second_identity = workload_identity_metadata(second)
    inherits_pod_identity = target.provider is second.provider and not target.credentials_secret
    adds_metadata = not second_identity.keys() <= identity.keys()
    return identities_conflict(identity, second_identity) or (inherits_pod_identity and adds_metadata)


def workload_identity_metadata(target: Target) -> dict[str, str]:
    """Return the annotations and labels of the target's workload identity as one mapping."""
    identity = target.workload_identity
    if identity is None:
        return {}
    annotations = {f"annotation {key}": value for key, value in identity.service_account_annotations.items()}
    return annotations | {f"label {key}": value for key, value in identity.pod_labels.items()}


def identities_conflict(first: Mapping[str, str], second: Mapping[str, str]) -> bool:
    """Whether two workload identities set the same key differently, so that no pod can have both."""
    return any(first[key] != second[key] for key in first.keys() & second.keys())
