"""The kinds of scheduled maintenance: scrub, drill, prune and copy.

Each kind is a row of `MAINTENANCE_KINDS`. To add one:

1. Add `spec.backup.<field>` (`core.documents.backup`) with the properties of `MaintenanceSpec`, and a field
   of the same name in `BackupStatus`.
2. Add its name to `core.catalog.names.Task`, its command to `core.run.tasks`, and a row to
   `executor.tasks.table`.
3. Add a row to `MAINTENANCE_KINDS`.

The managers, the metrics, the condition, the events and the CRD are derived from these.
"""

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import BackupStatus, MaintenanceStatus, TargetStatus


class MaintenanceSpec(Protocol):
    """The document's settings for one kind of maintenance."""

    @property
    def schedule(self) -> str:
        """The schedule expression; empty if runs are triggered by the number of backups."""
        ...

    @property
    def every_successful_backups(self) -> int:
        """The number of backups between runs; 0 if runs follow the schedule."""
        ...

    @property
    def valid_for(self) -> timedelta | None:
        """How long a success stays valid. None means until the second slot after it."""
        ...


class MaintenanceKind(NamedTuple):
    """One kind of scheduled maintenance."""

    task: Task
    spec: Callable[[BackupSpec], MaintenanceSpec | None]
    #: The field of `BackupStatus`.
    field: str
    #: The type of the condition that is "True" while the last success is valid.
    condition: str
    #: The prefix of event reasons: "Scrub" gives ScrubStarted, ScrubCompleted and ScrubFailed.
    event: str
    #: The prefix of metric names.
    metric: str
    #: The name of one of `secondaryTargets`, or empty.
    target: str = ""

    @property
    def display_name(self) -> str:
        """The name in messages, such as "scrub" or "copy to the target offsite"."""
        preposition = "to" if self.task is Task.COPY else "of"
        return f"{self.task} {preposition} the target {self.target}" if self.target else str(self.task)

    def for_target(self, target: str) -> MaintenanceKind:
        """Return this kind for a secondary target, whose name is appended to the condition type."""
        spec = partial(_get_secondary_spec, self.task, target)
        return self._replace(target=target, spec=spec, condition=f"{self.condition}-{target}")

    def get_status(self, status: BackupStatus) -> MaintenanceStatus | None:
        """Return this kind's part of the cluster's status."""
        kind_status: MaintenanceStatus | None = getattr(self._parent_status(status), self.field)
        return kind_status

    def replace_status(self, status: BackupStatus, kind_status: MaintenanceStatus | None) -> BackupStatus:
        """Return a copy of `status` with this kind's part replaced by `kind_status`."""
        parent = replace(self._parent_status(status), **{self.field: kind_status})
        if isinstance(parent, BackupStatus):
            return parent
        other_targets = [target for target in status.secondary_targets if target.name != self.target]
        targets = other_targets if parent == TargetStatus(name=self.target) else [*other_targets, parent]
        return replace(status, secondary_targets=tuple(sorted(targets, key=lambda target: target.name)))

    def _parent_status(self, status: BackupStatus) -> BackupStatus | TargetStatus:
        """Return the struct that has this kind's field: the cluster's status, or its target's."""
        if not self.target:
            return status
        matches = (target for target in status.secondary_targets if target.name == self.target)
        return next(matches, TargetStatus(name=self.target))


MAINTENANCE_KINDS = (
    MaintenanceKind(
        task=Task.SCRUB,
        spec=lambda backup: backup.scrub,
        field="scrub",
        condition="BackupsVerified",
        event="Scrub",
        metric="openbao_backup_scrub",
    ),
    MaintenanceKind(
        task=Task.DRILL,
        # A `restoreTest` without `server` is run by the OpenBao operator itself.
        spec=lambda backup: (
            backup.restore_test if backup.restore_test and backup.restore_test.server else None
        ),
        field="restore_test",
        condition="RestoreProven",
        event="Drill",
        metric="openbao_backup_drill",
    ),
    MaintenanceKind(
        task=Task.PRUNE,
        spec=lambda backup: backup.prune,
        field="prune",
        condition="BackupsPruned",
        event="Prune",
        metric="openbao_backup_prune",
    ),
    MaintenanceKind(
        task=Task.COPY,
        spec=lambda backup: backup.copy,
        field="copy",
        condition="BackupsCopied",
        event="Copy",
        metric="openbao_backup_copy",
    ),
)


class _CopySchedule(NamedTuple):
    """The `MaintenanceSpec` of a copy. A copy after every backup is expected on the backup schedule."""

    schedule: str
    every_successful_backups: int = 1
    valid_for: timedelta | None = None


def _get_secondary_spec(task: Task, target: str, backup: BackupSpec) -> MaintenanceSpec | None:
    secondary = next((entry for entry in backup.secondary_targets if entry.name == target), None)
    if secondary is None:
        return None
    if task is Task.COPY:
        return _CopySchedule(secondary.schedule, 0) if secondary.schedule else _CopySchedule(backup.schedule)
    return secondary.prune if task is Task.PRUNE else backup.scrub


#: The kinds that apply to secondary targets. Drills only restore from the primary target.
SECONDARY_TARGET_KINDS = tuple(kind for kind in MAINTENANCE_KINDS if kind.task is not Task.DRILL)


def list_maintenance_kinds(backup: BackupSpec | None, status: BackupStatus) -> tuple[MaintenanceKind, ...]:
    """Return `MAINTENANCE_KINDS`, plus the kinds for each secondary target in the spec or the status."""
    spec_names = [target.name for target in backup.secondary_targets] if backup else []
    status_names = [target.name for target in status.secondary_targets]
    names = dict.fromkeys(spec_names + status_names)
    return (*MAINTENANCE_KINDS, *(kind.for_target(name) for name in names for kind in SECONDARY_TARGET_KINDS))
