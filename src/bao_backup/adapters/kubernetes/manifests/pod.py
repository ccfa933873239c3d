"""The pod of a run, within the Pod Security level `restricted`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.manifests.owned import Manifest
from bao_backup.adapters.kubernetes.manifests.volumes import SERVER_VOLUME, MountedVolume, mounted
from bao_backup.adapters.kubernetes.manifests.work import DrillServerWork, JobWork
from bao_backup.core.documents.backup import JobTemplate
from bao_backup.core.resolve.job import SERVER_PROGRAM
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
