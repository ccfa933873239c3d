"""Adapts a run's target for the commands that the run prints."""

from msgspec.structs import replace

from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import target_options, without_role
from bao_backup.host.pod import is_in_pod


def target_for_commands(target: Target) -> Target:
    """Return the target for a command that a person will paste. Only a local run keeps its role."""
    return without_role(target) if is_in_pod() else target


def folder_options(target: Target, folder: str, credentials: str) -> list[str]:
    """Return the options that select a cluster's folder in such a command. `credentials` may be empty."""
    *prefix_parts, namespace, cluster = folder.split("/")
    printed = replace(target_for_commands(target), path_prefix="/".join(prefix_parts))
    return [*target_options(printed, credentials), "--cluster", f"{namespace}/{cluster}"]
