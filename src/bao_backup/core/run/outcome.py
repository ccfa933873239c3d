"""The outcome of a run, the outcome of its retention, and the complete result.

Decides whether a successful run covered the damage that an earlier run found, for cron and managers.
"""

from enum import StrEnum

from bao_backup.core.catalog.backups import KeysProof, Trigger, VerifyLevel
from bao_backup.core.catalog.last_good import TargetListing
from bao_backup.core.errors.drill import DAMAGE_REASONS
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.core.server.nodes import StaleStandbys, Standby
from bao_backup.core.targets.emptied import Holdings
from bao_backup.core.values import Moment, Value

#: The prefix of a "warning" that only states what a check does not cover. It triggers no alert.
NOT_CHECKED_PREFIX = "not checked: "
#: The suffix of a dry run's message.
DRY_RUN_NOTICE = "this is a dry run: nothing was changed"

#: The failure reasons whose cause is visible in a listing.
DAMAGED_OR_LOST_REASONS = DAMAGE_REASONS | {ObjectNotFoundError.reason}


class Outcome(StrEnum):
    """The outcome of a run."""

    SUCCEEDED = "Succeeded"
    FAILED = "Failed"


class RetentionOutcome(Value, frozen=True, kw_only=True):
    """The outcome of retention at the end of a run."""

    kept: int
    dropped: tuple[str, ...] = ()
    #: One line for each refused deletion.
    failed: tuple[str, ...] = ()
    #: How many entries were omitted from `dropped` and `failed` to save space.
    more_dropped: int = 0
    more_failed: int = 0

    @property
    def dropped_count(self) -> int:
        """The number of dropped backups."""
        return len(self.dropped) + self.more_dropped

    @property
    def failed_count(self) -> int:
        """The number of refused deletions."""
        return len(self.failed) + self.more_failed


class TargetFailure(Value, frozen=True, kw_only=True):
    """Why a backup or a copy to one target failed."""

    name: str
    reason: str
    message: str


class Result(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The JSON result of an executor. As a termination message, it has at most 3,500 bytes."""

    result: int = 1
    outcome: Outcome
    reason: str
    message: str
    exit_code: int
    key: str = ""
    size: int = 0
    sha256: str = ""
    started: Moment
    finished: Moment
    slot: Moment | None = None
    trigger: Trigger = Trigger.SCHEDULED
    #: The number of attempts to read the snapshot.
    tries: int = 0
    raft_index: int = 0
    raft_term: int = 0
    server_version: str = ""
    #: For a restore that initialised the server: "OpenBao" or "Vault". Empty if it is unknown.
    server_product: str = ""
    cluster_id: str = ""
    verification: VerifyLevel | None = None
    retention: RetentionOutcome | None = None
    #: Whether the keys that last opened a backup of this cluster open this one. None: unknown.
    keys: KeysProof | None = None
    #: The newest backup with far less data than its predecessor, until a user accepts the loss.
    shrunk: str = ""
    #: A description of that loss, with the restore that probably caused it. Older releases omit it.
    loss: str = ""
    #: A description of both sides of the newest fork, until somebody accepts it.
    forked: str = ""
    #: For a backup: those of its warnings that announce a restore of the cluster.
    restores: tuple[str, ...] = ()
    #: Whether the backup is unencrypted although recent ones in its target are encrypted.
    encryption_stopped: bool = False
    #: For a backup and a routine copy: whether it failed to exempt a pinned backup that a rule will delete.
    pin_not_exempt: bool = False
    #: A description of that danger, unless only automatic pins are affected. Older releases omit it.
    pin_danger: str = ""
    #: For a backup and a copy: whether the bucket reports no default lock, although `s3.objectLock` is set.
    lock_missing: bool = False
    #: Whether the run could not rule out such a pin, or a missing lock.
    pins_unchecked: bool = False
    lock_unchecked: bool = False
    warnings: tuple[str, ...] = ()
    #: The warnings, other than `restores`, that repeat a finding. They raise no alert of their own, and are
    #: the first to go from a result that is too long. Releases up to 0.11.0 omit it.
    repetitions: tuple[str, ...] = ()
    #: When the credentials of a backup or a check expire, the earliest first.
    expiries: tuple[Expiry, ...] = ()
    #: For a backup and a scrub: the last checks that a stored backup passed, as far as the run knows.
    last_verified: Moment | None = None
    last_drilled: Moment | None = None
    #: For a backup: the `DrillLevel` that the last drill reached.
    last_drill_level: str = ""
    #: For a backup: its store, and how many backups the cluster's folder has after retention. 0: unknown.
    location: str = ""
    stored: int = 0
    #: For a backup and a copy: how many backups in its target are damaged or lost. None: unknown.
    damaged: int | None = None
    #: For a copy: how many backups it left out because the original is damaged or lost.
    left_out: int = 0
    #: For a backup and a copy: the cluster's backups in its target, before retention. None: unknown.
    holdings: Holdings | None = None
    #: For a manager's check, scrub, drill, prune or copy: the target that it read, at its end. None: unknown.
    listing: TargetListing | None = None
    #: For a backup from cron: the fallback target that has it, and the targets that failed.
    #: For a restore: the fallback target that has the safety backup.
    target: str = ""
    failed_targets: tuple[TargetFailure, ...] = ()
    #: For a restore that searched several targets: the one that supplied the backup.
    source_target: str = ""
    #: For a restore: the key of the safety backup.
    safety_key: str = ""
    #: For a restore: the standbys that serve stale policies and mounts until they are restarted.
    stale_standbys: StaleStandbys | None = None
    #: For a restore that initialised the server: whether it has the backup, and waits for its unseal keys.
    awaiting_keys: bool = False
    #: For such a restore: the server that got the backup, and whether the servers need a restart.
    restored_node: Standby | None = None
    restart_required: bool = False
    #: For such a restore: what the user must do before all nodes serve the data. Empty: nothing.
    next_step: str = ""
    #: For a restore: the IDs of the backups that it could not pin.
    to_pin: tuple[str, ...] = ()
    #: For a drill: the measured recovery time.
    recovery_seconds: float = 0.0
    #: Who ran it: "system:serviceaccount:vault:prod-backup-serviceaccount", or "alice@host".
    by: str = ""

    @property
    def loss_in_words(self) -> str:
        """A description of the loss that is waiting for `accept`, or "" if there is none."""
        if self.loss:
            return self.loss
        return f"{self.shrunk} has shrunk" if self.shrunk else ""

    def is_repetition(self, warning: str) -> bool:
        """Whether a finding reports what this warning says."""
        return warning in self.repetitions or warning in self.restores

    @property
    def succeeded(self) -> bool:
        """Whether the run succeeded. After a backup run, this means that the backup is stored at `key`."""
        return self.outcome is Outcome.SUCCEEDED


def may_have_missed_damage(result: Result, *, emptied: bool) -> bool:
    """Whether a run may have succeeded only because it missed a backup that was found damaged earlier.

    Args:
        result: the result of a successful run.
        emptied: whether it read a primary target that has lost its earlier backups, as an unmounted disk
            has. A secondary target is refilled by the next copy, so its scrub counts.
    """
    return emptied or result.left_out > 0
