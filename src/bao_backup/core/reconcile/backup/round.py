"""One round of the manager for one cluster: what it sees, and what its decision has filled in so far."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import Condition, WaitingSlot, with_condition
from bao_backup.core.reconcile.backup.observed import Action, Blocked, Observed, RecordEvent
from bao_backup.core.reconcile.backup.preflight import ROUTINE, obstacle_of


class Round:
    """Collects the new status and the actions while the steps of a decision run, one after the other.

    Attributes:
        observed: the cluster, as it was at the beginning.
        now: the time of the decision.
        status: the status to write.
        start_blocked: the run of the current attempt could not be started so far; `waiting` says why.
        actions: what to do once the status is written, in order.
    """

    def __init__(self, observed: Observed, now: datetime) -> None:
        self.observed = observed
        self.now = now
        self.status = observed.status
        self.actions: list[Action] = []
        self.start_blocked = False

    @property
    def document(self) -> OpenBaoCluster | None:
        """The valid document that is in force; None when there is none."""
        return self.observed.document

    @property
    def known_backup(self) -> str:
        """The last good backup, if the target is still the folder that it was stored in; else empty.

        A bucket that was emptied needs new backups; an empty folder may be a disk that is not mounted.
        """
        last, document = self.status.last_primary_backup or self.status.last_successful_backup, self.document
        if last is None or not last.folder or document is None or document.spec.backup is None:
            return ""
        return last.key if last.folder == document.spec.backup.target.path else ""

    def change(self, **fields: Any) -> None:
        """Replace these fields of the status."""
        self.status = replace(self.status, **fields)

    def act(self, *actions: Action) -> None:
        """Add actions, after those that are there."""
        self.actions.extend(actions)

    def report(self, reason: str, message: str, *, warning: bool = False) -> None:
        """Add an event."""
        self.act(RecordEvent(reason=reason, message=message, warning=warning))

    def set_condition(
        self, type_: str, status: str, reason: str, message: str, *, since: datetime | None = None
    ) -> None:
        """Set a condition; `since` is when it became so, by default now."""
        condition = Condition(
            type=type_,
            status=status,
            reason=reason,
            message=message,
            last_transition_time=since or self.now,
            observed_generation=self.status.observed_generation,
        )
        self.status = with_condition(self.status, condition)

    def wait(self, slot: datetime, trigger: Trigger, blocked: Blocked) -> None:
        """Write down that a slot or request waits, with one event for each new reason."""
        old = self.status.waiting
        self.change(
            waiting=WaitingSlot(slot=slot, trigger=trigger, reason=blocked.reason, message=blocked.message)
        )
        routine = blocked.reason in ROUTINE
        # Waiting for its turn does not show that an earlier obstacle is gone.
        if blocked.reason != "BackupRunning" and not (routine and obstacle_of(self.status)):
            self.set_condition("BackupReady", "False", blocked.reason, blocked.message)
        if old is None or (old.slot, old.reason) != (slot, blocked.reason):
            self.report("BackupBlocked", f"{blocked.reason}: {blocked.message}", warning=not routine)

    def remove_condition(self, type_: str) -> None:
        """Remove the condition of this type, if there is one."""
        if self.status.condition(type_) is not None:
            self.change(conditions=tuple(each for each in self.status.conditions if each.type != type_))
