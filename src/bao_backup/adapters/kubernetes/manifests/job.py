"""Builds a run's Job, which is a single attempt with a deadline, and its ServiceAccount.

The pod meets the Pod Security level `restricted`. Its volumes are scratch space, Secrets, and projected
ServiceAccount tokens. The ServiceAccount gets no Role: runs do not call the Kubernetes API.
"""

from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any, NamedTuple

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.manifests.metadata import (
    Manifest,
    build_metadata,
    common_labels,
    merge_with_template,
)
from bao_backup.adapters.kubernetes.manifests.work import DrillServerWork, JobWork
from bao_backup.core.documents.backup import JobTemplate
from bao_backup.core.documents.job_template import RESERVED_VOLUME_PREFIX
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.errors.base import InternalError
from bao_backup.core.resolve.job import SERVER_BINARY_PATH
from bao_backup.core.resolve.run import POD_SECRET_FILES, ca_secret
from bao_backup.core.server.auth_methods import AuthMethod, CredentialKind
from bao_backup.core.storage.settings import MIB

#: EKS reads the role of a ServiceAccount from this annotation.
EKS_ROLE_ANNOTATION = "eks.amazonaws.com/role-arn"

#: After a signal, an executor needs 1 s to react, 10 s to abort an upload, up to 15 s to revoke the token,
#: and the rest for a small request to a slow store.
GRACE_SECONDS = 60
#: The user and group of the image.
RUN_AS_ID = 1000
RESULT_FILE = "/dev/termination-log"
#: The memory that an executor needs in addition to its upload buffers.
BASE_MEMORY_BYTES = 256 * MIB
#: The lowest memory limit, which is enough for upload parts of the default size.
MIN_MEMORY_LIMIT_BYTES = 512 * MIB
#: The chart's admission policy for the manager's ServiceAccount contains the same command.
COPY_SERVER_COMMAND = f'cp "$(command -v bao || command -v vault)" {SERVER_BINARY_PATH}'

#: 0400. The kubelet also lets the pod's group read.
SECRET_MODE = 0o400
#: The lifetime of a token. The kubelet renews it in time.
TOKEN_TTL_SECONDS = 3600
AWS_AUDIENCE = "sts.amazonaws.com"
TEMPORARY_FOLDER = "/tmp"  # noqa: S108 - the pod's own
TEMPORARY_SIZE_LIMIT = "64Mi"
#: The volume for the server binary that a drill starts.
SERVER_VOLUME = f"{RESERVED_VOLUME_PREFIX}server"


def build_job(work: JobWork, options: JobOptions) -> Manifest:
    """Build the Job. Its TTL is set later, once its result is in the status."""
    template = work.template
    labels = merge_with_template(template.labels, {**common_labels(work), **work.labels})
    pod_labels: dict[str, str] = {}
    for mounted in reversed(work.targets):
        if mounted.target.workload_identity:
            pod_labels |= mounted.target.workload_identity.pod_labels
    key_annotation = {objects.KEY_ANNOTATION: work.key} if work.key else {}
    # A restore starts suspended, so that the manager can record its uid before any pod exists.
    suspend_field = {"suspend": True} if work.component == objects.RESTORE_COMPONENT else {}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": build_metadata(
            work, work.name, labels, merge_with_template(template.annotations, work.annotations)
        ),
        "spec": {
            # One pod only. The manager retries backups; nobody retries restores, because a snapshot must
            # never be submitted twice. (The OpenBao operator's restores have 3 retries.)
            "backoffLimit": 0,
            "activeDeadlineSeconds": work.deadline_seconds,
            **suspend_field,
            "template": {
                "metadata": {
                    "labels": merge_with_template(pod_labels, labels),
                    "annotations": merge_with_template(template.annotations, key_annotation),
                },
                "spec": build_pod_spec(work, options),
            },
        },
    }


def build_service_account(work: JobWork) -> Manifest | None:
    """Build the ServiceAccount, with the annotations that cloud workload identity needs.

    Returns None if `jobTemplate.serviceAccountName` names an existing one. A ServiceAccount can have only one
    AWS role; additional roles are in the run's settings.
    """
    if work.template.service_account_name:
        return None
    annotations: dict[str, str] = {}
    run_targets = [mounted.target for mounted in work.targets]
    for target in reversed([*run_targets, *work.other_targets]):
        if target.workload_identity:
            annotations |= target.workload_identity.service_account_annotations
        if target.role_arn and target in run_targets:
            annotations[EKS_ROLE_ANNOTATION] = target.role_arn
    return {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": build_metadata(work, work.service_account_name, annotations=annotations),
        "automountServiceAccountToken": False,
    }


def build_pod_spec(work: JobWork, options: JobOptions) -> Manifest:
    """Build the pod spec."""
    template = work.template
    mounts = list_volumes(work)
    spec: Manifest = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "serviceAccountName": work.service_account_name,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "securityContext": _pod_security_context(options),
        "containers": [_executor_container(work, options, mounts)],
        "volumes": [{"name": volume.name, **volume.source} for volume in mounts] + list(template.volumes),
    }
    if work.drill is not None:
        spec["initContainers"] = [_server_init_container(work.drill, options, mounts)]
    if options.image_pull_secrets:
        spec["imagePullSecrets"] = [{"name": name} for name in options.image_pull_secrets]
    return spec | _scheduling_fields(template)


def _executor_container(work: JobWork, options: JobOptions, mounts: tuple[MountedVolume, ...]) -> Manifest:
    template = work.template
    return {
        "name": work.component,
        "image": work.image or options.image,
        "imagePullPolicy": options.image_pull_policy,
        # The image's entry point is the program itself.
        "args": [*(work.command or (work.component,)), "--result", RESULT_FILE],
        "env": _environment(work.environment) + list(template.env),
        "resources": _drill_resources(work.drill)
        if work.drill
        else template.resources or _default_resources(work),
        "securityContext": _container_security_context(work.drill),
        "terminationMessagePath": RESULT_FILE,
        "terminationMessagePolicy": "File",
        "volumeMounts": [volume.mount for volume in mounts] + list(template.volume_mounts),
    }


def _server_init_container(
    drill: DrillServerWork, options: JobOptions, mounts: tuple[MountedVolume, ...]
) -> Manifest:
    """Build the init container that copies the server binary out of its image. It mounts nothing else."""
    return {
        "name": "server",
        "image": drill.image,
        "imagePullPolicy": options.image_pull_policy,
        "command": ["sh", "-c", COPY_SERVER_COMMAND],
        "resources": {
            "requests": {"cpu": "100m", "memory": "64Mi"},
            "limits": {"cpu": "1", "memory": "512Mi"},
        },
        "securityContext": _container_security_context(None),
        "volumeMounts": [volume.mount for volume in mounts if volume.name == SERVER_VOLUME],
    }


def _container_security_context(drill: DrillServerWork | None) -> Manifest:
    """Build a container's security context.

    A drill gets a seccomp profile that lets it create namespaces, which the runtime's default forbids.
    """
    security: Manifest = {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "readOnlyRootFilesystem": True,
        "runAsNonRoot": True,
    }
    if drill is not None:
        security["seccompProfile"] = {"type": "Localhost", "localhostProfile": drill.seccomp_profile}
    return security


def _environment(variables: Mapping[str, str]) -> list[Manifest]:
    # Kubernetes replaces $(NAME) in a value, unless the dollar is doubled.
    return [{"name": name, "value": value.replace("$", "$$")} for name, value in variables.items()]


def _pod_security_context(options: JobOptions) -> Manifest:
    security: Manifest = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
    if options.openshift:
        return security
    return security | {
        "runAsUser": RUN_AS_ID,
        "runAsGroup": RUN_AS_ID,
        "fsGroup": RUN_AS_ID,
        # Otherwise the kubelet changes the group of every file on the volume at every run.
        "fsGroupChangePolicy": "OnRootMismatch",
    }


def _default_resources(work: JobWork) -> Manifest:
    """Return the CPU and memory requests and limits of an executor whose `jobTemplate` sets none.

    They are the OpenBao operator's defaults, with two changes. The memory limit grows with the upload
    buffers. The CPU limit is higher, because verifying takes seconds of CPU time per GiB
    (docs/explanation/benchmarks.md): with half a CPU, the run rather than the server would be the bottleneck.
    """
    buffer_bytes = max(entry.target.part_size * (entry.target.concurrency + 1) for entry in work.targets)
    memory = max(MIN_MEMORY_LIMIT_BYTES, BASE_MEMORY_BYTES + buffer_bytes)
    return {
        "requests": {"cpu": "100m", "memory": "128Mi"},
        "limits": {"cpu": "1", "memory": f"{-(-memory // MIB)}Mi"},
    }


def _drill_resources(drill: DrillServerWork) -> Mapping[str, Any]:
    """Return a drill's resources, which by default fit a server in addition to the executor.

    The server keeps its data in a memory-mapped file.
    """
    requests = {"cpu": "100m", "memory": "256Mi"}
    return drill.resources or {"requests": requests, "limits": {"cpu": "2", "memory": "2Gi"}}


def _scheduling_fields(template: JobTemplate) -> Manifest:
    fields = {
        "nodeSelector": template.node_selector,
        "tolerations": list(template.tolerations),
        "affinity": template.affinity,
        "priorityClassName": template.priority_class_name,
    }
    return {name: value for name, value in fields.items() if value}


class MountedVolume(NamedTuple):
    """A volume, and the folder where it is mounted."""

    name: str
    source: Manifest
    folder: str
    read_only: bool = True

    @property
    def mount(self) -> Manifest:
        """Its entry in `volumeMounts`."""
        mount: Manifest = {"name": self.name, "mountPath": self.folder}
        return mount | {"readOnly": True} if self.read_only else mount


def list_volumes(work: JobWork) -> tuple[MountedVolume, ...]:
    """List the volumes that the manager adds to a run's pod, with at most one for each mount path."""
    # A drill writes the backup and the server's data there.
    temporary: Manifest = {"emptyDir": {} if work.drill else {"sizeLimit": TEMPORARY_SIZE_LIMIT}}
    volumes = [MountedVolume(f"{RESERVED_VOLUME_PREFIX}tmp", temporary, TEMPORARY_FOLDER, read_only=False)]
    if work.connects_to_server:
        volumes += _server_access_volumes(work)
    if work.signing_key:
        volumes.append(_secret_key_volume("signing", work.signing_secret, SIGNING_KEY, work.signing_key))
    if work.identity_secret:
        volumes.append(_secret_volume("identity", work.identity_secret, POD_SECRET_FILES.identity))
    if work.drill is not None:
        folder = str(PurePosixPath(SERVER_BINARY_PATH).parent)
        volumes.append(MountedVolume(SERVER_VOLUME, {"emptyDir": {}}, folder, read_only=False))
        if work.drill.unseal_secret:
            volumes.append(_secret_volume("unseal", work.drill.unseal_secret, POD_SECRET_FILES.unseal))
    for entry in work.targets:
        credentials = entry.credentials
        if credentials.folder:
            secret = entry.target.credentials_secret
            volumes.append(_secret_volume(entry.volume, secret, credentials.folder, optional=entry.optional))
        if credentials.role_token:
            volumes.append(_token_volume("aws-token", AWS_AUDIENCE, credentials.role_token))
    # Of several volumes for one folder, the first wins.
    by_folder = {volume.folder: volume for volume in reversed(volumes)}
    return tuple(reversed(by_folder.values()))


def _server_access_volumes(work: JobWork) -> list[MountedVolume]:
    """List the volumes for the servers' CA, the client certificate and the login credentials."""
    auth = work.bao.auth
    volumes: list[MountedVolume] = []
    ca = ca_secret(work.cluster)
    if ca is not None:
        volumes.append(_secret_key_volume("ca", ca.name, ca.key, POD_SECRET_FILES.ca))
    connection = work.cluster.spec.connection
    if connection is not None and connection.client_cert_secret_ref is not None:
        volumes.append(
            _secret_volume(
                "client-tls", connection.client_cert_secret_ref.name, POD_SECRET_FILES.client_certificate
            )
        )
    if not work.logs_in:
        return volumes
    credential_kind = auth.method.facts.credential_kind
    if credential_kind is CredentialKind.POD_TOKEN:
        volumes.append(_token_volume("token", auth.audience, auth.file))
    elif auth.method is AuthMethod.TOKEN:
        volumes.append(_secret_key_volume("token", _require_login_secret(work), "token", auth.file))
    elif credential_kind is CredentialKind.SECRET:
        volumes.append(_secret_volume("login", _require_login_secret(work), auth.file))
    # A cloud login needs no volume: the cloud's own webhook or agent gives the pod its identity.
    return volumes


def _require_login_secret(work: JobWork) -> str:
    if not work.login_secret:
        raise InternalError("mount the login credentials", "the document names no Secret for them")
    return work.login_secret


def _secret_volume(name: str, secret: str, folder: str, *, optional: bool = False) -> MountedVolume:
    optional_field = {"optional": True} if optional else {}
    source = {"secret": {"secretName": secret, "defaultMode": SECRET_MODE, **optional_field}}
    return MountedVolume(f"{RESERVED_VOLUME_PREFIX}{name}", source, folder)


def _secret_key_volume(name: str, secret: str, key: str, file: str) -> MountedVolume:
    """Build a volume that mounts a single `key` of the Secret at the path `file`."""
    path = PurePosixPath(file)
    items = [{"key": key, "path": path.name}]
    source = {"secret": {"secretName": secret, "defaultMode": SECRET_MODE, "items": items}}
    return MountedVolume(f"{RESERVED_VOLUME_PREFIX}{name}", source, str(path.parent))


def _token_volume(name: str, audience: str, file: str) -> MountedVolume:
    """Mount a projected ServiceAccount token that is valid only for this audience."""
    path = PurePosixPath(file)
    token = {"audience": audience, "expirationSeconds": TOKEN_TTL_SECONDS, "path": path.name}
    source = {"projected": {"sources": [{"serviceAccountToken": token}]}}
    return MountedVolume(f"{RESERVED_VOLUME_PREFIX}{name}", source, str(path.parent))
