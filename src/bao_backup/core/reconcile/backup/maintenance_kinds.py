"""The kinds of scheduled maintenance: scrub, drill, prune and copy.

Each kind is a row of `MAINTENANCE_KINDS`. To add one:

1. Add `spec.backup.<field>` (`core.documents.backup`) with the properties of `MaintenanceSpec`, and a field
   of the same name in `BackupStatus`.
2. Add its name to `core.catalog.names.Task`, its command to `core.run.tasks`, and a row to
   `executor.tasks.table`.
3. Add a row to `MAINTENANCE_KINDS`.

The managers, the metrics, the condition, the events and the CRD are derived from these.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.status import BackupStatus, TargetStatus, UpkeepStatus


class UpkeepSpec(Protocol):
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


class Upkeep(NamedTuple):
    """One kind of scheduled maintenance."""

    task: Task
    spec: Callable[[BackupSpec], UpkeepSpec | None]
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
    def words(self) -> str:
        """The name in messages, such as "scrub" or "copy to the target offsite"."""
        preposition = "to" if self.task is Task.COPY else "of"
        return f"{self.task} {preposition} the target {self.target}" if self.target else str(self.task)

    def at(self, target: str) -> Upkeep:
        """Return this kind for a secondary target, whose name is appended to the condition type."""
        spec = partial(_spec_at, self.task, target)
        return self._replace(target=target, spec=spec, condition=f"{self.condition}-{target}")

    def status_in(self, status: BackupStatus) -> UpkeepStatus | None:
        """Return this kind's part of the cluster's status."""
        kind_status: UpkeepStatus | None = getattr(self._holder(status), self.field)
        return kind_status

    def put_into(self, status: BackupStatus, own: UpkeepStatus | None) -> BackupStatus:
        """Return a copy of `status` with this kind's part replaced by `kind_status`."""
        parent = replace(self._holder(status), **{self.field: own})
        if isinstance(parent, BackupStatus):
            return parent
        other_targets = [target for target in status.secondary_targets if target.name != self.target]
        targets = other_targets if parent == TargetStatus(name=self.target) else [*other_targets, parent]
        return replace(status, secondary_targets=tuple(sorted(targets, key=lambda target: target.name)))

    def _holder(self, status: BackupStatus) -> BackupStatus | TargetStatus:
        """Return the struct that has this kind's field: the cluster's status, or its target's."""
        if not self.target:
            return status
        matches = (target for target in status.secondary_targets if target.name == self.target)
        return next(matches, TargetStatus(name=self.target))


UPKEEP = (
    Upkeep(
        task=Task.SCRUB,
        spec=lambda backup: backup.scrub,
        field="scrub",
        condition="BackupsVerified",
        event="Scrub",
        metric="openbao_backup_scrub",
    ),
    Upkeep(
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
    Upkeep(
        task=Task.PRUNE,
        spec=lambda backup: backup.prune,
        field="prune",
        condition="BackupsPruned",
        event="Prune",
        metric="openbao_backup_prune",
    ),
    Upkeep(
        task=Task.COPY,
        spec=lambda backup: backup.copy,
        field="copy",
        condition="BackupsCopied",
        event="Copy",
        metric="openbao_backup_copy",
    ),
)


class _Copy(NamedTuple):
    """The `MaintenanceSpec` of a copy. A copy after every backup is expected on the backup schedule."""

    schedule: str
    every_successful_backups: int = 1
    valid_for: timedelta | None = None


def _spec_at(task: Task, target: str, backup: BackupSpec) -> UpkeepSpec | None:
    secondary = next((entry for entry in backup.secondary_targets if entry.name == target), None)
    if secondary is None:
        return None
    if task is Task.COPY:
        return _Copy(secondary.schedule, 0) if secondary.schedule else _Copy(backup.schedule)
    return secondary.prune if task is Task.PRUNE else backup.scrub


#: The kinds that apply to secondary targets. Drills only restore from the primary target.
OF_TARGETS = tuple(kind for kind in UPKEEP if kind.task is not Task.DRILL)


def kinds_of(backup: BackupSpec | None, status: BackupStatus) -> tuple[Upkeep, ...]:
    """Return `MAINTENANCE_KINDS`, plus the kinds for each secondary target in the spec or the status."""
    spec_names = [target.name for target in backup.secondary_targets] if backup else []
    status_names = [target.name for target in status.secondary_targets]
    names = dict.fromkeys(spec_names + status_names)
    return (*UPKEEP, *(kind.at(name) for name in names for kind in OF_TARGETS))
