"""The pod of a run, within the Pod Security level `restricted`.

The volumes of a run's pod: Secrets, and tokens of its ServiceAccount.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any, NamedTuple

from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.manifests.metadata import Manifest
from bao_backup.adapters.kubernetes.manifests.work import DrillServerWork, JobWork
from bao_backup.core.documents.backup import JobTemplate
from bao_backup.core.documents.job_template import OWN_VOLUME
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.errors.base import InternalError
from bao_backup.core.resolve.job import SERVER_PROGRAM
from bao_backup.core.resolve.run import IN_POD, ca_secret
from bao_backup.core.server.auth_methods import AuthMethod, Proof
from bao_backup.core.storage.settings import MIB

#: After a signal, an executor needs 1 s to react, 10 s to abort an upload, up to 15 s to revoke the token,
#: and the rest for a small request to a slow store.
GRACE_SECONDS = 60
#: The user and group of the image.
USER = 1000
RESULT_FILE = "/dev/termination-log"
#: The memory of an executor without the parts of its upload, and with parts of the default size.
MEMORY, LEAST_MEMORY = 256 * MIB, 512 * MIB
#: The chart's policy for the manager's account has the same command.
COPY_PROGRAM = f'cp "$(command -v bao || command -v vault)" {SERVER_PROGRAM}'

#: 0400. The kubelet also lets the pod's group read.
SECRET_MODE = 0o400
#: The lifetime of a token. The kubelet renews it in time.
TOKEN_SECONDS = 3600
AWS_AUDIENCE = "sts.amazonaws.com"
TEMPORARY_FOLDER = "/tmp"  # noqa: S108 - the pod's own
TEMPORARY_SPACE = "64Mi"
#: The program that a drill starts.
SERVER_VOLUME = f"{OWN_VOLUME}server"


def pod_spec(work: JobWork, options: JobOptions) -> Manifest:
    """Make the specification of the pod."""
    template, mounts = work.template, mounted(work)
    spec: Manifest = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "serviceAccountName": work.service_account_name,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "securityContext": _pod_security(options),
        "containers": [_container(work, options, mounts)],
        "volumes": [{"name": each.name, **each.source} for each in mounts] + list(template.volumes),
    }
    if work.drill is not None:
        spec["initContainers"] = [_server_program(work.drill, options, mounts)]
    if options.image_pull_secrets:
        spec["imagePullSecrets"] = [{"name": name} for name in options.image_pull_secrets]
    return spec | _placement(template)


def _container(work: JobWork, options: JobOptions, mounts: tuple[MountedVolume, ...]) -> Manifest:
    template = work.template
    return {
        "name": work.component,
        "image": work.image or options.image,
        "imagePullPolicy": options.image_pull_policy,
        # The image's entry point is the program itself.
        "args": [*(work.command or (work.component,)), "--result", RESULT_FILE],
        "env": _environment(work.environment) + list(template.env),
        "resources": _drill_resources(work.drill) if work.drill else template.resources or _resources(work),
        "securityContext": _container_security(work.drill),
        "terminationMessagePath": RESULT_FILE,
        "terminationMessagePolicy": "File",
        "volumeMounts": [each.mount for each in mounts] + list(template.volume_mounts),
    }


def _server_program(
    drill: DrillServerWork, options: JobOptions, mounts: tuple[MountedVolume, ...]
) -> Manifest:
    """The container that copies the server's program out of its image. It sees nothing else of the pod."""
    return {
        "name": "server",
        "image": drill.image,
        "imagePullPolicy": options.image_pull_policy,
        "command": ["sh", "-c", COPY_PROGRAM],
        "resources": {
            "requests": {"cpu": "100m", "memory": "64Mi"},
            "limits": {"cpu": "1", "memory": "512Mi"},
        },
        "securityContext": _container_security(None),
        "volumeMounts": [each.mount for each in mounts if each.name == SERVER_VOLUME],
    }


def _container_security(drill: DrillServerWork | None) -> Manifest:
    """The security of a container. A drill's may make namespaces, which the runtime's own profile forbids."""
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


def _pod_security(options: JobOptions) -> Manifest:
    security: Manifest = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
    if options.openshift:
        return security
    return security | {
        "runAsUser": USER,
        "runAsGroup": USER,
        "fsGroup": USER,
        # Otherwise the kubelet changes the group of every file on the volume at every run.
        "fsGroupChangePolicy": "OnRootMismatch",
    }


def _resources(work: JobWork) -> Manifest:
    """The existing operator's resources, with more processor, and more memory for large parts.

    Verifying takes seconds of CPU time for each GiB (docs/explanation/benchmarks.md): with half a
    processor the run, not the server, would be the slower side.
    """
    parts = max(each.target.part_size * (each.target.concurrency + 1) for each in work.targets)
    memory = max(LEAST_MEMORY, MEMORY + parts)
    return {
        "requests": {"cpu": "100m", "memory": "128Mi"},
        "limits": {"cpu": "1", "memory": f"{-(-memory // MIB)}Mi"},
    }


def _drill_resources(drill: DrillServerWork) -> Mapping[str, Any]:
    """Room for a server beside the executor. Its data is in a file, which it maps into memory."""
    requests = {"cpu": "100m", "memory": "256Mi"}
    return drill.resources or {"requests": requests, "limits": {"cpu": "2", "memory": "2Gi"}}


def _placement(template: JobTemplate) -> Manifest:
    wanted = {
        "nodeSelector": template.node_selector,
        "tolerations": list(template.tolerations),
        "affinity": template.affinity,
        "priorityClassName": template.priority_class_name,
    }
    return {name: value for name, value in wanted.items() if value}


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


def mounted(work: JobWork) -> tuple[MountedVolume, ...]:
    """List the run's own volumes, at the paths in its settings. Each path occurs once."""
    # A drill writes the backup and the server's data there.
    temporary: Manifest = {"emptyDir": {} if work.drill else {"sizeLimit": TEMPORARY_SPACE}}
    found = [MountedVolume(f"{OWN_VOLUME}tmp", temporary, TEMPORARY_FOLDER, read_only=False)]
    if work.asks_server:
        found += _for_server(work)
    if work.signing_key:
        found.append(_secret_file("signing", work.signing_secret, SIGNING_KEY, work.signing_key))
    if work.identity_secret:
        found.append(_secret("identity", work.identity_secret, IN_POD.identity))
    if work.drill is not None:
        folder = str(PurePosixPath(SERVER_PROGRAM).parent)
        found.append(MountedVolume(SERVER_VOLUME, {"emptyDir": {}}, folder, read_only=False))
        if work.drill.unseal_secret:
            found.append(_secret("unseal", work.drill.unseal_secret, IN_POD.unseal))
    for each in work.targets:
        if each.credentials.folder:
            secret, folder = each.target.credentials_secret, each.credentials.folder
            found.append(_secret(each.volume, secret, folder, optional=each.optional))
        if each.credentials.role_token:
            found.append(_token("aws-token", AWS_AUDIENCE, each.credentials.role_token))
    return tuple({mounted.folder: mounted for mounted in reversed(found)}.values())[::-1]


def _for_server(work: JobWork) -> list[MountedVolume]:
    """The servers' CA, the client's certificate and the login."""
    auth, found = work.bao.auth, list[MountedVolume]()
    ca = ca_secret(work.cluster)
    if ca is not None:
        found.append(_secret_file("ca", ca.name, ca.key, IN_POD.ca))
    connection = work.cluster.spec.connection
    if connection is not None and connection.client_cert_secret_ref is not None:
        found.append(_secret("client-tls", connection.client_cert_secret_ref.name, IN_POD.client_certificate))
    if not work.logs_in:
        return found
    proof = auth.method.facts.proof
    if proof is Proof.POD_TOKEN:
        found.append(_token("token", auth.audience, auth.file))
    elif auth.method is AuthMethod.TOKEN:
        found.append(_secret_file("token", _login_secret(work), "token", auth.file))
    elif proof is Proof.SECRET:  # a cloud's own webhook or agent gives the pod its identity
        found.append(_secret("login", _login_secret(work), auth.file))
    return found


def _login_secret(work: JobWork) -> str:
    if not work.login_secret:
        raise InternalError("mount the login credentials", "the document names no Secret for them")
    return work.login_secret


def _secret(name: str, secret: str, folder: str, *, optional: bool = False) -> MountedVolume:
    may_lack = {"optional": True} if optional else {}
    source = {"secret": {"secretName": secret, "defaultMode": SECRET_MODE, **may_lack}}
    return MountedVolume(f"{OWN_VOLUME}{name}", source, folder)


def _secret_file(name: str, secret: str, key: str, file: str) -> MountedVolume:
    """Mount a single key of a Secret."""
    path = PurePosixPath(file)
    items = [{"key": key, "path": path.name}]
    source = {"secret": {"secretName": secret, "defaultMode": SECRET_MODE, "items": items}}
    return MountedVolume(f"{OWN_VOLUME}{name}", source, str(path.parent))


def _token(name: str, audience: str, file: str) -> MountedVolume:
    """A token of the pod's ServiceAccount, for this audience alone."""
    path = PurePosixPath(file)
    token = {"audience": audience, "expirationSeconds": TOKEN_SECONDS, "path": path.name}
    source = {"projected": {"sources": [{"serviceAccountToken": token}]}}
    return MountedVolume(f"{OWN_VOLUME}{name}", source, str(path.parent))
