"""The mutable state that the steps of one cluster's reconcile share."""

from datetime import datetime
from typing import Any

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import Condition, WaitingSlot, with_condition, without_condition
from bao_backup.core.reconcile.backup.observed import Action, Blocked, Observed, RecordEvent
from bao_backup.core.reconcile.backup.preflight import ROUTINE_REASONS, find_blocking_condition


class ReconcileContext:
    """Accumulates the new status and the actions while the steps of `decide` run.

    Attributes:
        observed: the cluster's state at the start of the reconcile.
        now: the time of the decision.
        status: the status to write.
        start_blocked: whether the current attempt's run has failed to start; `status.waiting` says why.
        maintenance_waits: whether maintenance is due, but must wait for other maintenance.
        actions: the actions to execute, in order, once the status is written.
    """

    def __init__(self, observed: Observed, now: datetime) -> None:
        self.observed = observed
        self.now = now
        self.status = observed.status
        self.actions: list[Action] = []
        self.start_blocked = False
        self.maintenance_waits = False

    @property
    def document(self) -> OpenBaoCluster | None:
        """The valid document in effect, or None."""
        return self.observed.document

    @property
    def backup_spec(self) -> BackupSpec | None:
        """`spec.backup` of the valid document in effect, or None."""
        return self.document.spec.backup if self.document else None

    @property
    def expected_backup_key(self) -> str:
        """The key of a backup that the next run should find in the primary target, or an empty string.

        It is the key of the last successful backup, provided that the target is still the folder that the
        backup was stored in. If that backup is missing, the folder may be an unmounted disk. Nothing is
        expected of a bucket, because an emptied bucket simply needs new backups.
        """
        last_backup = self.status.last_primary_backup or self.status.last_successful_backup
        backup = self.backup_spec
        if last_backup is None or not last_backup.folder or backup is None:
            return ""
        return last_backup.key if backup.target.is_in_folder(last_backup.folder, last_backup.place) else ""

    def update_status(self, **fields: Any) -> None:
        """Replace these fields of the status."""
        self.status = replace(self.status, **fields)

    def add_action(self, *actions: Action) -> None:
        """Append actions to the decision."""
        self.actions.extend(actions)

    def add_event(self, reason: str, message: str, *, warning: bool = False) -> None:
        """Append an action that records an event."""
        self.add_action(RecordEvent(reason=reason, message=message, warning=warning))

    def set_condition(
        self, type_: str, status: str, reason: str, message: str, *, since: datetime | None = None
    ) -> None:
        """Set a condition. `since` is its transition time, and defaults to now."""
        condition = Condition(
            type=type_,
            status=status,
            reason=reason,
            message=message,
            last_transition_time=since or self.now,
            observed_generation=self.status.observed_generation,
        )
        self.status = with_condition(self.status, condition)

    def set_waiting(self, slot: datetime, trigger: Trigger, blocked: Blocked) -> None:
        """Record that a slot or request is blocked, with one event for each new reason."""
        previous = self.status.waiting
        self.update_status(
            waiting=WaitingSlot(slot=slot, trigger=trigger, reason=blocked.reason, message=blocked.message)
        )
        is_routine = blocked.reason in ROUTINE_REASONS
        # A routine wait or a pause must not hide an earlier blocker, which may still exist.
        hides_blocker = (is_routine or blocked.reason == "Paused") and find_blocking_condition(self.status)
        if blocked.reason != "BackupRunning" and not hides_blocker:
            self.set_condition("BackupReady", "False", blocked.reason, blocked.message)
        if previous is None or (previous.slot, previous.reason) != (slot, blocked.reason):
            self.add_event("BackupBlocked", f"{blocked.reason}: {blocked.message}", warning=not is_routine)

    def remove_condition(self, *types: str) -> None:
        """Remove the conditions of these types, if there are any."""
        self.status = without_condition(self.status, *types)
