"""The kinds of scheduled work beside the backups.

Each kind is a row of `UPKEEP`. To add one:

1. `spec.backup.<field>`: a part with the properties of `UpkeepSpec` (`core.documents.backup`), and a field
   `<field>: UpkeepStatus` in `BackupStatus`.
2. `core.catalog.names.Task`: its name, and `core.run.tasks`: the command that carries it out, a row of
   `executor.tasks.table`.
3. A row in `UPKEEP`.

The managers, the metrics, the condition, the events and the CRD follow.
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
    """The document's settings for one kind."""

    @property
    def schedule(self) -> str:
        """When it is due. Empty: by the number of backups."""
        ...

    @property
    def every_successful_backups(self) -> int:
        """After how many backups it is due. 0: by its schedule."""
        ...

    @property
    def valid_for(self) -> timedelta | None:
        """How long one success speaks for the backups. None: until the second slot after it."""
        ...


class Upkeep(NamedTuple):
    """One kind of scheduled work."""

    task: Task
    spec: Callable[[BackupSpec], UpkeepSpec | None]
    #: The field of `BackupStatus`.
    field: str
    #: The condition: "True" while the last success speaks for the backups.
    condition: str
    #: The first part of events' reasons: "Scrub" gives ScrubStarted, ScrubCompleted and ScrubFailed.
    event: str
    #: The first part of the metrics' names.
    metric: str
    #: One of `secondaryTargets`; empty for the others.
    target: str = ""

    @property
    def words(self) -> str:
        """Its name for people: "scrub", or "copy to the target offsite"."""
        where = "to" if self.task is Task.COPY else "of"
        return f"{self.task} {where} the target {self.target}" if self.target else str(self.task)

    def at(self, target: str) -> Upkeep:
        """The same work on a secondary target. Its condition has the target's name behind it."""
        spec = partial(_spec_at, self.task, target)
        return self._replace(target=target, spec=spec, condition=f"{self.condition}-{target}")

    def status_in(self, status: BackupStatus) -> UpkeepStatus | None:
        """Its part of the status."""
        found: UpkeepStatus | None = getattr(self._holder(status), self.field)
        return found

    def put_into(self, status: BackupStatus, own: UpkeepStatus | None) -> BackupStatus:
        """The status with this as its part."""
        holder = replace(self._holder(status), **{self.field: own})
        if isinstance(holder, BackupStatus):
            return holder
        others = [each for each in status.secondary_targets if each.name != self.target]
        kept = others if holder == TargetStatus(name=self.target) else [*others, holder]
        return replace(status, secondary_targets=tuple(sorted(kept, key=lambda each: each.name)))

    def _holder(self, status: BackupStatus) -> BackupStatus | TargetStatus:
        if not self.target:
            return status
        own = (each for each in status.secondary_targets if each.name == self.target)
        return next(own, TargetStatus(name=self.target))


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
        # Without `server` it is the existing operator's, which carries it out by itself.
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
    """When a copy is due. One that follows every backup is expected by the backups' schedule."""

    schedule: str
    every_successful_backups: int = 1
    valid_for: timedelta | None = None


def _spec_at(task: Task, target: str, backup: BackupSpec) -> UpkeepSpec | None:
    own = next((each for each in backup.secondary_targets if each.name == target), None)
    if own is None:
        return None
    if task is Task.COPY:
        return _Copy(own.schedule, 0) if own.schedule else _Copy(backup.schedule)
    return own.prune if task is Task.PRUNE else backup.scrub


#: What a secondary target gets. Drills restore from the primary one.
OF_TARGETS = tuple(kind for kind in UPKEEP if kind.task is not Task.DRILL)


def kinds_of(backup: BackupSpec | None, status: BackupStatus) -> tuple[Upkeep, ...]:
    """The rows of `UPKEEP`, and the work on each secondary target that the document or the status has."""
    wanted = [each.name for each in backup.secondary_targets] if backup else []
    names = dict.fromkeys((*wanted, *(each.name for each in status.secondary_targets)))
    return (*UPKEEP, *(kind.at(name) for name in names for kind in OF_TARGETS))
