"""Checks that a `jobTemplate` does not break the Job that it is merged into."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from bao_backup.core.documents.backup import JobTemplate
from bao_backup.core.documents.target import Target

#: The names of the run's own volumes begin with this.
RESERVED_VOLUME_PREFIX = "bao-"
#: The run's own volumes are mounted below these folders.
RESERVED_FOLDERS = ("/tmp", "/etc/bao", "/var/run/secrets", "/run/secrets")  # noqa: S108
#: The names of the run's own variables begin with one of these.
RESERVED_VARIABLE_PREFIXES = ("CLUSTER_", "BACKUP_", "RESTORE_", "BAO_BACKUP_")
#: The only one of these variables that a template may set. It makes a run log more.
VERBOSE_VARIABLE = "BAO_BACKUP_VERBOSE"
#: Set if the target has a `roleArn`.
ROLE_VARIABLES = ("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE")


class UsedTarget(NamedTuple):
    """A target that the Job's pod reads, and perhaps writes."""

    #: The field that holds its path, for messages, e.g. "target.path".
    path: str
    target: Target
    writes: bool = True


def template_problems(template: JobTemplate, targets: Sequence[UsedTarget]) -> Iterator[tuple[str, str]]:
    """Validate a template for a Job with these targets. Yields (path, message) for each problem.

    Paths are relative to the field that holds `jobTemplate`.
    """
    with_role = any(used.target.role_arn for used in targets)
    for path, expected in _env_and_volume_problems(template, with_role=with_role):
        yield f"jobTemplate.{path}", expected
    for used in targets:
        if not used.target.provider.facts.remote and not _is_mounted(used, template):
            writable = " and is not read-only," if used.writes else ""
            yield (
                "jobTemplate.volumeMounts",
                f"expected a mount that contains {used.path}{writable} for provider {used.target.provider}",
            )


def without_unused_mounts(
    template: JobTemplate, used_targets: Sequence[Target], all_targets: Sequence[Target]
) -> JobTemplate:
    """Return the template without the mounts and volumes of file targets that this run does not use.

    A mount is removed if it contains the folder of one of `all_targets`, but of none of `used_targets`.
    Mounts that contain no target's folder are kept.
    """

    def contains_any(mount: Mapping[str, Any], targets: Sequence[Target]) -> bool:
        return any(target.path and is_within(target.path, str(mount.get("mountPath"))) for target in targets)

    mounts = tuple(
        mount
        for mount in template.volume_mounts
        if contains_any(mount, used_targets) or not contains_any(mount, all_targets)
    )
    all_names = {mount.get("name") for mount in template.volume_mounts}
    removed_names = all_names - {mount.get("name") for mount in mounts}
    volumes = tuple(volume for volume in template.volumes if volume.get("name") not in removed_names)
    return replace(template, volume_mounts=mounts, volumes=volumes)


def service_account_problems(template: JobTemplate, target: Target) -> Iterator[tuple[str, str]]:
    """Yield a problem if the target sets ServiceAccount annotations that would not be applied.

    That is the case if the template names an existing ServiceAccount, which bao-backup does not modify. The
    problem's field path is relative to the target.
    """
    identity = target.workload_identity
    if template.service_account_name and identity and identity.service_account_annotations:
        yield (
            "workloadIdentity.serviceAccountAnnotations",
            "expected no value: bao-backup does not annotate the account in jobTemplate.serviceAccountName",
        )


def _env_and_volume_problems(template: JobTemplate, *, with_role: bool) -> Iterator[tuple[str, str]]:
    """Yield (field path, message) for each forbidden variable, volume or mount in the template.

    `with_role` is whether a target has a `roleArn`, which also reserves the variables in `ROLE_VARIABLES`.
    """
    for index, variable in enumerate(template.env):
        name = str(variable.get("name"))
        is_reserved = name.startswith(RESERVED_VARIABLE_PREFIXES) and name != VERBOSE_VARIABLE
        if is_reserved or (with_role and name in ROLE_VARIABLES):
            yield (
                f"env[{index}].name",
                "expected a different name: this variable is reserved for the settings of the run",
            )
    for index, volume in enumerate(template.volumes):
        if not _is_allowed_volume_name(volume.get("name")):
            yield (
                f"volumes[{index}].name",
                f'expected a name that does not begin with "{RESERVED_VOLUME_PREFIX}"',
            )
        if "hostPath" in volume:
            # Users who may edit a cluster's document must not gain access to the nodes.
            yield f"volumes[{index}].hostPath", "expected a different volume type: hostPath is not allowed"
    volume_names = {
        volume.get("name") for volume in template.volumes if _is_allowed_volume_name(volume.get("name"))
    }
    for index, mount in enumerate(template.volume_mounts):
        if not _is_allowed_volume_name(mount.get("name")) or mount["name"] not in volume_names:
            yield f"volumeMounts[{index}].name", "expected the name of one of jobTemplate.volumes"
        if not _is_allowed_mount_path(mount.get("mountPath")):
            yield (
                f"volumeMounts[{index}].mountPath",
                f"expected an absolute path outside {', '.join(RESERVED_FOLDERS)}, which the run uses",
            )


def _is_allowed_volume_name(name: object) -> bool:
    return isinstance(name, str) and name != "" and not name.startswith(RESERVED_VOLUME_PREFIX)


def _is_allowed_mount_path(path: object) -> bool:
    if not isinstance(path, str) or not path.startswith("/") or ".." in path.split("/"):
        return False
    return not any(is_within(path, reserved) or is_within(reserved, path) for reserved in RESERVED_FOLDERS)


def is_within(path: str, folder: str) -> bool:
    """Whether the absolute path is the folder or is inside it. Repeated slashes are ignored."""
    path_segments = _path_segments(path)
    folder_segments = _path_segments(folder)
    return path_segments[: len(folder_segments)] == folder_segments


def _path_segments(path: str) -> list[str]:
    return [part for part in path.split("/") if part not in {"", "."}]


def _is_mounted(used: UsedTarget, template: JobTemplate) -> bool:
    """Whether a mount contains the target's folder, and is writable if the Job writes there."""
    return any(
        str(mount.get("mountPath", "")).startswith("/")
        and is_within(used.target.path, str(mount["mountPath"]))
        and not (used.writes and mount.get("readOnly"))
        for mount in template.volume_mounts
    )
