"""`status.backup` and `status.operationLock`: the manager's saved state, which users also read.

Field names are the OpenBao operator's where it has them; ours are optional additions.
"""

from typing import Annotated

from msgspec import Meta, field
from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.core.targets.emptied import KnownHoldings
from bao_backup.core.values import Moment, Value

LOCK_HOLDER = "openbaocluster/backup"
#: The condition that says whether `serve` has looked for earlier backups. Its first backup removes it. Until
#: then, `lastBackupTime` comes from that listing.
TARGET_LISTED = "TargetListed"
#: The condition that `serve` sets to False while the cluster's safe is outdated. Otherwise it is absent.
SAFE_CURRENT = "SafeCurrent"
#: The condition that exists from a change of the target until a backup is known in the new one.
TARGET_MOVED = "TargetMoved"


class OperationLock(Value, frozen=True, kw_only=True):
    """The lock of a cluster. It allows one Backup, Restore or Upgrade at a time."""

    operation: str
    holder: str
    message: str = ""
    acquired_at: Moment | None = None
    renewed_at: Moment | None = None


class Condition(Value, frozen=True, kw_only=True):
    """A condition in the form of Kubernetes."""

    type: str
    #: "True", "False" or "Unknown"
    status: str
    reason: str
    message: str
    last_transition_time: Moment
    observed_generation: int = 0


class SuccessfulBackup(Value, frozen=True, kw_only=True):
    """The last stored backup, from the result of its run."""

    time: Moment
    key: str
    size: int
    sha256: str
    #: Formatted, e.g. "1m12s".
    duration: str
    raft_index: int
    trigger: Trigger
    #: The target's folder at the time; empty for a bucket.
    folder: str = ""
    #: A checksum of the target's store and prefix at the time.
    place: str = ""
    #: The fallback target that has it; empty for the primary one.
    target: str = ""


class LatestSnapshot(Value, frozen=True, kw_only=True):
    """The last backup, as the OpenBao operator needs it for its restore tests."""

    #: "sha256:<hex>"
    digest: str
    cluster_id: str = field(name="clusterID")
    version: str
    size: int


class StartRun(Value, frozen=True, kw_only=True):
    """The identity of a run. With the document, this is all that a runtime needs to start it."""

    name: str
    key: str
    slot: Moment
    trigger: Trigger
    number: int = 1
    #: An earlier backup in the target, if one is known. An empty target then means that its disk is not
    #: mounted.
    earlier: str = ""
    #: The fallback target that it writes to; empty for the primary one.
    target: str = ""


class EarlierFailure(Value, frozen=True, kw_only=True):
    """Why an earlier attempt at the same slot failed."""

    reason: str
    message: str


class Attempt(StartRun, frozen=True, kw_only=True):
    """The run for a slot: the current one, one that waits for a retry, or the last one."""

    accepted: Moment
    #: The target's folder; empty for a bucket.
    folder: str = ""
    #: A checksum of the target's store and prefix.
    place: str = ""
    #: Whether `consecutiveFailures` includes the failure of this slot.
    counted: bool = False
    #: The time of the next attempt after a failure.
    retry_at: Moment | None = None
    #: For an attempt into a fallback target: the run that it follows, and how the primary target failed.
    after: str = ""
    primary: EarlierFailure | None = None
    #: Whether the slot is finished.
    settled: bool = False

    @property
    def under_way(self) -> bool:
        """Whether a run has started and its result is not in the status yet."""
        return not self.settled and self.retry_at is None

    @property
    def start_message(self) -> str:
        """The message of the BackupStarted event. A restarted manager searches for this exact text."""
        return f"{self.name}, into {self.key}"


class ObservedSchedule(Value, frozen=True, kw_only=True):
    """The schedule that determines slots, and its start. A changed schedule creates no slots in the past.

    `since` is one slot behind `lastAttemptScheduledTime`.
    """

    expression: str
    time_zone: str
    since: Moment


class RepeatedSlots(Value, frozen=True, kw_only=True):
    """Slots that were attempted while the clock was ahead, and come again: their runs' names are taken."""

    until: Moment
    #: The first number of an attempt whose name is free.
    number: int


class WaitingSlot(Value, frozen=True, kw_only=True):
    """A slot (or a manual request) that is due but cannot start yet, and the reason."""

    slot: Moment
    trigger: Trigger = Trigger.SCHEDULED
    reason: str
    message: str


class CheckAttempt(Value, frozen=True, kw_only=True):
    """The check of the configuration: the current one, or the last one."""

    name: str
    #: 8 hex digits of the hash of `spec.backup` and `spec.connection`.
    digits: str
    accepted: Moment
    #: Whether the condition has the result.
    settled: bool = False
    #: The secondary target that it checks; empty for the primary one, which comes first.
    target: str = ""
    #: `successfulBackups` when it was started.
    last_backup_count: int = 0


class ActiveMaintenance(Value, frozen=True, kw_only=True):
    """The run of scheduled work that is under way."""

    name: str
    started_at: Moment


class FinishedMaintenance(Value, frozen=True, kw_only=True):
    """The last run of scheduled work that ended."""

    name: str
    finished_at: Moment
    #: "Passed" or "Failed"
    outcome: str
    reason: str = ""
    message: str = ""
    #: The backup that the run worked on, and its digest as "sha256:<hex>".
    key: str = ""
    digest: str = ""


class MaintenanceStatus(Value, frozen=True, kw_only=True):
    """The status of one kind of scheduled work, in the form of the OpenBao operator's `restoreTest`."""

    active: ActiveMaintenance | None = None
    last: FinishedMaintenance | None = None
    last_success_time: Moment | None = None
    #: For a scrub: when a backup in its target last passed a verification. A scrub may pass with none due.
    last_verified_time: Moment | None = None
    #: The last slot for which a run was started.
    last_scheduled_at: Moment | None = None
    #: `successfulBackups` when the last run was started.
    last_backup_count: int = 0
    #: Whether the run failed, and is retried before its next slot.
    repeat_due: bool = False
    schedule: ObservedSchedule | None = None


class TargetStatus(Value, frozen=True, kw_only=True):
    """The scheduled work on one of `secondaryTargets`."""

    name: str
    copy: MaintenanceStatus | None = None
    scrub: MaintenanceStatus | None = None
    prune: MaintenanceStatus | None = None


#: The `work` of the `RunWarnings` with the restores that the last backup announced.
ANNOUNCED_RESTORES = "restores"


class RunWarnings(Value, frozen=True, kw_only=True):
    """What the last run of one kind of work warned of."""

    #: "backup", "scrub", or "copy to the target offsite"
    work: str
    time: Moment
    warnings: tuple[str, ...]


class BackupStatus(Value, frozen=True, kw_only=True):
    """`status.backup`. Times, sizes and names come from results, never from the time of observation."""

    last_backup_time: Annotated[Moment | None, Meta(description="When the last good backup finished.")] = None
    last_attempt_time: Annotated[
        Moment | None, Meta(description="When the last attempt started, whatever its outcome.")
    ] = None
    last_attempt_scheduled_time: Annotated[
        Moment | None,
        Meta(description="The last scheduled time that was attempted or missed. It is not due again."),
    ] = None
    last_backup_size: Annotated[int, Meta(description="The size of the last good backup, in bytes.")] = 0
    last_backup_duration: Annotated[
        str, Meta(description='How long the last successful backup took, e.g. "1m12s".')
    ] = ""
    last_backup_name: Annotated[str, Meta(description="The object key of the last good backup.")] = ""
    last_backup_place: Annotated[
        str, Meta(description="A checksum of the store and prefix of the last good backup.")
    ] = ""
    listing: Annotated[
        TargetListing | None,
        Meta(description="What a run last saw in the primary target, if the last good backup was not there."),
    ] = None
    next_scheduled_backup: Annotated[
        Moment | None, Meta(description="When the next backup is due. Absent while the schedule is inactive.")
    ] = None
    consecutive_failures: Annotated[
        int,
        Meta(description="Backups that failed or were missed since the last success, not counting retries."),
    ] = 0
    successful_backups: Annotated[
        int, Meta(description="How many backups have succeeded, including those since deleted.")
    ] = 0
    last_failure_reason: Annotated[
        str,
        Meta(description="The reason of the last failure, e.g. StorageDenied. It remains after a success."),
    ] = ""
    last_failure_message: Annotated[str, Meta(description="The error message of the last failure.")] = ""
    last_failure_time: Annotated[
        Moment | None, Meta(description="When a backup last failed or was recorded as missed.")
    ] = None
    last_successful_backup: SuccessfulBackup | None = None
    latest_snapshot: LatestSnapshot | None = None
    last_handled_manual_trigger: Annotated[
        str, Meta(description="The value of the last accepted request for a manual backup.")
    ] = ""
    last_applied_trigger: Annotated[
        str, Meta(description="The last accepted request from a deployment tool. It does not run again.")
    ] = ""
    accepted_trigger: Annotated[
        str, Meta(description="Accepted requests for a manual backup that are not cleared yet, one per line.")
    ] = ""
    attempt: Attempt | None = None
    deferred: Annotated[
        Attempt | None,
        Meta(description="A failed attempt whose retry waits for the current manual backup to finish."),
    ] = None
    waiting: WaitingSlot | None = None
    schedule: ObservedSchedule | None = None
    repeated_slots: RepeatedSlots | None = None
    check: CheckAttempt | None = None
    scrub: Annotated[
        MaintenanceStatus | None, Meta(description="The scheduled verification of stored backups.")
    ] = None
    restore_test: Annotated[MaintenanceStatus | None, Meta(description="The scheduled restore drills.")] = (
        None
    )
    prune: Annotated[
        MaintenanceStatus | None, Meta(description="The separate runs that apply retention.")
    ] = None
    copy: Annotated[MaintenanceStatus | None, Meta(description="The runs of `spec.backup.copy`.")] = None
    secondary_targets: Annotated[
        tuple[TargetStatus, ...], Meta(description="The copies, scrubs and prunes of each secondary target.")
    ] = ()
    last_primary_backup: Annotated[
        SuccessfulBackup | None,
        Meta(description="The last backup in the primary target, while newer ones are in a fallback target."),
    ] = None
    last_verified_time: Annotated[
        Moment | None, Meta(description="When a stored backup was last verified in full.")
    ] = None
    last_drill_time: Annotated[Moment | None, Meta(description="When a restore drill last passed.")] = None
    last_backup_location: Annotated[
        str, Meta(description="The store that received the last backup to the primary target.")
    ] = ""
    stored_backups: Annotated[
        int, Meta(description="How many backups of this cluster the primary target held at its last backup.")
    ] = 0
    holdings: Annotated[
        tuple[KnownHoldings, ...],
        Meta(description="The targets that are known to hold backups, for detecting their loss."),
    ] = ()
    first_seen: Annotated[
        Moment | None,
        Meta(description="When a manager first saw `spec.backup`. Deadlines for a first success start here."),
    ] = None
    expiries: Annotated[
        tuple[Expiry, ...], Meta(description="When the credentials that successful runs used expire.")
    ] = ()
    history: Annotated[
        str,
        Meta(description="The outcomes of recent backups, oldest first: UNIX_TIME:STATE:COUNT:BYTES:MILLIS."),
    ] = ""
    last_recovery_duration: Annotated[
        str, Meta(description='The recovery time of the last scheduled drill that passed, e.g. "15.2s".')
    ] = ""
    run_warnings: Annotated[
        tuple[RunWarnings, ...], Meta(description="The warnings of the last run of each kind.")
    ] = ()
    conditions: Annotated[
        tuple[Condition, ...],
        Meta(description="The conditions of the cluster's backups, such as BackupReady."),
    ] = ()
    observed_generation: Annotated[
        int, Meta(description="The `metadata.generation` that the manager last processed.")
    ] = 0

    @property
    def last_own_backup_time(self) -> Moment | None:
        """When the manager's last backup finished. `lastBackupTime` may come from a listing instead."""
        return self.last_successful_backup.time if self.last_successful_backup else None

    @property
    def restorable(self) -> LastGoodBackup | None:
        """The backup that a restore would choose now. None if the manager knows of none."""
        if self.last_backup_time is None or self.condition(TARGET_MOVED):
            return None
        if self.listing:
            return self.listing.newest
        return LastGoodBackup(
            time=self.last_backup_time, key=self.last_backup_name, size=self.last_backup_size
        )

    def condition(self, type_: str) -> Condition | None:
        """Return the condition of this type, or None."""
        return next((condition for condition in self.conditions if condition.type == type_), None)


def with_condition(status: BackupStatus, new: Condition) -> BackupStatus:
    """Return the status with this condition added or replaced. See `merge_condition`."""
    return replace(status, conditions=merge_condition(status.conditions, new))


def without_condition(status: BackupStatus, *types: str) -> BackupStatus:
    """Return the status without the conditions of these types."""
    kept = tuple(condition for condition in status.conditions if condition.type not in types)
    return replace(status, conditions=kept)


def merge_condition(conditions: tuple[Condition, ...], new: Condition) -> tuple[Condition, ...]:
    """Return the conditions, sorted by type, with `new` added or replacing the one of its type.

    The transition time is preserved unless the condition's status changes.
    """
    old = next((condition for condition in conditions if condition.type == new.type), None)
    if old is not None and old.status == new.status:
        new = replace(new, last_transition_time=old.last_transition_time)
    others = (condition for condition in conditions if condition.type != new.type)
    return tuple(sorted((*others, new), key=lambda condition: condition.type))
