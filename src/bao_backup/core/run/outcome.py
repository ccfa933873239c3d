"""The outcome of a run, the outcome of its retention, and the complete result."""

from __future__ import annotations

from enum import StrEnum

from bao_backup.core.catalog.backups import KeysProof, Trigger, VerifyLevel
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.core.server.nodes import StaleStandbys, Standby
from bao_backup.core.targets.emptied import Holdings
from bao_backup.core.values import Moment, Value

#: The start of a "warning" that only says what a check does not cover. Nobody is alerted by it.
NOT_CHECKED = "not checked: "
#: The end of the message of a dry run.
DRY_RUN = "this is a dry run: nothing was changed"
#: Begins each warning about the data that a backup has lost. The finding `InventoryDropped` covers these.
SHRUNK = "backup has shrunk: "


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
    #: How many further dropped and failed ones were left out to save space.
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
    """Why one target did not take a backup, or its copy."""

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
    #: The newest backup that holds far less than the one before it, until somebody accepts that.
    shrunk: str = ""
    #: That loss for people, with the restore that probably caused it. Earlier releases do not say.
    loss: str = ""
    #: Both sides of the newest fork, for people, until somebody accepts it.
    forked: str = ""
    #: Whether the backup is plain, and recent ones in its target are encrypted.
    encryption_stopped: bool = False
    warnings: tuple[str, ...] = ()
    #: When the credentials of a backup or a check end, the earliest first.
    expiries: tuple[Expiry, ...] = ()
    #: For a backup and a scrub: the last checks that a stored backup passed, as far as the run knows.
    last_verified: Moment | None = None
    last_drilled: Moment | None = None
    #: For a backup: how far that drill came, as a `DrillLevel`.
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
    #: For a backup from cron: the fallback target that has it, and the targets that failed.
    #: For a restore: the fallback target that has the safety backup.
    target: str = ""
    failed_targets: tuple[TargetFailure, ...] = ()
    #: For a restore that searched several targets: the one that supplied the backup.
    source_target: str = ""
    #: For a restore: the key of the safety backup.
    safety_key: str = ""
    #: For a restore: the standbys that answer with old policies and mounts until they are restarted.
    stale_standbys: StaleStandbys | None = None
    #: For a restore that initialised the server: whether it has the backup, and waits for its unseal keys.
    awaiting_keys: bool = False
    #: For such a restore: the server that got the backup, and whether the servers need a restart.
    restored_node: Standby | None = None
    restart_required: bool = False
    #: For such a restore: what a person must do before all nodes serve the data. Empty: nothing.
    next_step: str = ""
    #: For a drill: the measured recovery time.
    recovery_seconds: float = 0.0
    #: Who ran it: "system:serviceaccount:vault:prod-backup-serviceaccount", or "alice@host".
    by: str = ""

    @property
    def loss_in_words(self) -> str:
        """The loss that waits for `accept`. Empty if there is none."""
        return self.loss or (self.shrunk and f"{self.shrunk} has shrunk")

    @property
    def succeeded(self) -> bool:
        """Whether there is a proven backup at `key`."""
        return self.outcome is Outcome.SUCCEEDED
