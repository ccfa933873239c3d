"""The command, time limit and document of each maintenance task: check, scrub, drill, prune and copy."""

from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.maintenance import RestoreTestSpec, ScrubSpec
from bao_backup.core.documents.secondary_targets import PRIMARY

#: How long a check may take, and how long it waits for a leader: a new cluster may not be initialised yet.
CHECK_SECONDS = 600
CHECK_WAIT_SECONDS = 300
#: How long one scrub may take. What it does not read is left to the next one.
SCRUB_SECONDS = 6 * 3600
#: How long one prune may take. What it does not delete is left to the next one.
PRUNE_SECONDS = 3600
#: A task times out this many seconds before its process is killed.
KILL_MARGIN_SECONDS = 60


class TaskCommand(NamedTuple):
    """The arguments of `bao-backup`, and the seconds after which its process is killed."""

    arguments: tuple[str, ...]
    deadline_seconds: int


def build_task_command(task: Task, backup: BackupSpec) -> TaskCommand:
    """Build the command for a cluster's task. The command reads its settings from the environment."""
    match task:
        case Task.CHECK:
            return TaskCommand(("check", "--wait", str(CHECK_WAIT_SECONDS)), CHECK_SECONDS)
        case Task.SCRUB:
            scrub = backup.scrub or ScrubSpec(schedule="@daily")
            budget = ("--every-days", str(scrub.every_days), "--max-bytes", str(scrub.max_bytes_per_run))
            timeout = ("--timeout", f"{SCRUB_SECONDS - KILL_MARGIN_SECONDS}s")
            return TaskCommand(("scrub", *budget, *timeout), SCRUB_SECONDS)
        case Task.DRILL:
            drills = backup.drills or RestoreTestSpec()
            timeout = ("--timeout", f"{drills.deadline_seconds}s")
            return TaskCommand(
                ("drill", drills.select.lower(), *timeout), drills.deadline_seconds + KILL_MARGIN_SECONDS
            )
        case Task.PRUNE:
            return TaskCommand(("prune",), PRUNE_SECONDS)
        case Task.COPY:
            # The largest backup may take as long to copy as it took to make.
            seconds = backup.active_deadline_seconds
            since_option = ("--since", backup.copy.max_age) if backup.copy and backup.copy.max_age else ()
            return TaskCommand(
                ("copy", "--timeout", f"{seconds}s", *since_option), seconds + KILL_MARGIN_SECONDS
            )


def document_for_run(
    task: Task | None, document: OpenBaoCluster, target: str = "", source: str = ""
) -> OpenBaoCluster:
    """Reduce the document to the targets that one run uses. The run gets only the Secrets that remain.

    Args:
        task: None for a backup.
        document: the whole document.
        target: the secondary target that the run works on, copies to, or falls back to. Empty: none.
        source: the fallback target that a copy reads from. Empty: the primary target.
    """
    backup = document.spec.backup
    if backup is None:
        return document
    if task is Task.COPY and target:
        destinations = tuple(secondary for secondary in backup.secondaries if secondary.name == target)
        backup = replace(backup.for_target(source or PRIMARY), secondary_targets=destinations)
    elif task is Task.COPY:
        backup = replace(backup.for_target(source or PRIMARY), copy=backup.copy)
    elif target:
        target_spec = backup.for_target(target)
        later_targets = backup.secondary_targets[backup.target_names.index(target) :] if task is None else ()
        backup = replace(
            target_spec,
            secondary_targets=tuple(secondary for secondary in later_targets if secondary.fallback),
        )
    if task is Task.PRUNE:
        backup = backup.with_prune_credentials()
    return replace(document, spec=replace(document.spec, backup=backup))


def document_for_target(document: OpenBaoCluster, name: str | None) -> OpenBaoCluster:
    """Return the document with the named target as its only target. Raises ConfigurationError."""
    backup = document.spec.backup
    if not name or backup is None:
        return document
    target_spec = replace(backup, secondary_targets=()) if name == PRIMARY else backup.for_target(name)
    return replace(document, spec=replace(document.spec, backup=target_spec))
