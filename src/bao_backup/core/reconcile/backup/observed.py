"""The input and output of the manager's decision about one cluster."""

from datetime import datetime
from enum import StrEnum

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.encryption_requests import unmet_requests
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import BackupStatus, OperationLock, StartRun
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.run.outcome import Result
from bao_backup.core.values import Value


class RunState(StrEnum):
    """Whether a run has ended."""

    UNFINISHED = "Unfinished"
    FINISHED = "Finished"


class Gate(StrEnum):
    """The state of a gate: the command that requests a backup before an upgrade, and waits for it.

    See `core.run.request`.
    """

    #: The gate is waiting right now, or the request has no gate.
    WAITS = "Waits"
    #: The gate has sent no heartbeat since the last decision.
    SILENT = "Silent"
    ENDED = "Ended"


class Blocked(Value, frozen=True, kw_only=True):
    """The reason why a run cannot start now."""

    reason: str
    message: str


class Run(Value, frozen=True, kw_only=True):
    """The observed state of a run's Job or child process."""

    name: str
    state: RunState
    #: Whether bao-backup started it; False for runs of the OpenBao operator.
    is_managed: bool = True
    #: The executor's result, or one that the runtime built if the executor left none (`NoResult`).
    result: Result | None = None
    #: The Job's uid, which distinguishes it from a later Job of the same name; empty outside Kubernetes.
    uid: str = ""
    #: Whether it was created suspended and has not been released. Only restore runs are held.
    held: bool = False
    #: Whether a restore run was suspended externally after its release. It will not finish on its own.
    suspended: bool = False
    #: Why the pod of an unfinished run cannot start, if Kubernetes reports it. May be transient.
    cannot_start: Blocked | None = None


class Health(Value, frozen=True, kw_only=True):
    """The result of a health probe of the server."""

    ready: bool
    #: A machine-readable reason and a human-readable message, if not ready.
    reason: str = ""
    message: str = ""


class UnfinishedRestore(Value, frozen=True, kw_only=True):
    """An OpenBaoRestore of the cluster that may still write to it."""

    name: str
    created: datetime


class Observed(Value, frozen=True, kw_only=True):
    """The observed state of a cluster: all input to `decide` except the time."""

    namespace: str
    name: str
    uid: str
    #: A random salt for backup keys, used if the uid is only a public name.
    secret: str = ""
    generation: int = 0
    #: None when the document is not valid; `problems` has the reasons.
    document: OpenBaoCluster | None = None
    problems: tuple[Problem, ...] = ()
    #: Fields of a valid document that have no effect, since the installer does not allow them.
    disallowed_fields: tuple[str, ...] = ()
    #: Encryption settings that `document` does not show: in the manager's environment, in a newer version
    #: that is not valid, or in fields that the API server has pruned.
    stray_encryption: tuple[Problem, ...] = ()
    status: BackupStatus = BackupStatus()
    lock: OperationLock | None = None
    #: The cluster's restores whose status is not final, except those that were deleted before they had a run.
    #: None if the restore CRD is not installed.
    restores: tuple[UnfinishedRestore, ...] | None = None
    #: Backup runs of any manager, until they are deleted.
    runs: tuple[Run, ...] = ()
    #: Restore runs of any manager, until they are deleted. Their documents may no longer exist.
    restore_runs: tuple[Run, ...] = ()
    #: Check and maintenance runs (`core.catalog.names.Task`), until they are deleted. They block nothing.
    task_runs: tuple[Run, ...] = ()
    #: The value of a request for a manual run; empty when there is none.
    trigger: str = ""
    gate: Gate = Gate.WAITS
    #: Whether the runtime cannot clear `trigger`. It then counts once; a new run needs a new value.
    trigger_is_read_only: bool = False
    #: The request in another annotation. It counts even while `trigger` cannot be cleared.
    second_trigger: str = ""
    #: The request that a deployment tool owns. It is never cleared, and runs when its value changes.
    applied_trigger: str = ""
    #: Whether the runtime can probe the server. `health` is None until it has.
    can_probe_health: bool = False
    health: Health | None = None
    #: Whether the concurrency limit allows a run of this cluster.
    has_capacity: bool = True
    #: Whether maintenance may start. A single machine runs one maintenance task at a time.
    has_maintenance_capacity: bool = True
    #: Whether the manager is shutting down. It then records finished runs, but starts none.
    stopping: bool = False
    #: Whether the namespace is being deleted, so that nothing can be created in it.
    terminating: bool = False
    #: Why the last start of the current attempt's run failed. It is retried.
    start_error: Blocked | None = None

    def unmet_encryption(self, target_name: str = PRIMARY) -> tuple[Problem, ...]:
        """Return the requests for encryption that a target would ignore.

        They stop the backups and copies to that target, and nothing else.
        """
        document = self.document
        if document is None or document.spec.backup is None:
            return ()
        target = document.spec.backup.for_target(target_name).target
        return unmet_requests(target, (*document.warnings, *self.stray_encryption), target_name)

    @property
    def restore(self) -> str:
        """The name of the oldest unfinished restore; empty when there is none."""
        oldest = min(self.restores or (), key=lambda restore: (restore.created, restore.name), default=None)
        return oldest.name if oldest is not None else ""

    @property
    def unfinished_restore_run(self) -> str:
        """The name of an unfinished restore run; empty if there is none."""
        return next((run.name for run in self.restore_runs if run.state is RunState.UNFINISHED), "")


class StartTask(Value, frozen=True, kw_only=True, tag=True):
    """Start the named check or maintenance run, unless it already exists."""

    name: str
    #: The key of an earlier backup that the run expects to find in the target, as in `StartRun`.
    earlier: str = ""
    #: One of `secondaryTargets`; empty for the primary target, and for `spec.backup.copy`.
    target: str = ""
    #: For a copy while the primary target fails: the fallback target that it reads from.
    source: str = ""
    #: The cluster ID in the manager's last backup, which tells retention whose backups to delete. Empty:
    #: unknown.
    cluster_id: str = ""


class DeleteRun(Value, frozen=True, kw_only=True, tag=True):
    """Move a run whose result is in the status to the history, from which it is eventually deleted."""

    name: str


class ClearTrigger(Value, frozen=True, kw_only=True, tag=True):
    """Clear the request for a manual run, if it still has this value."""

    value: str


class ProbeHealth(Value, frozen=True, kw_only=True, tag=True):
    """Probe the server, and decide again with the result."""


class RecordEvent(Value, frozen=True, kw_only=True, tag=True):
    """Record an event for users."""

    reason: str
    message: str
    warning: bool = False


Action = StartRun | StartTask | DeleteRun | ClearTrigger | ProbeHealth | RecordEvent


class Decision[S, A](Value, frozen=True, kw_only=True):
    """The status to write, and then the actions to take, in order.

    A crash between the two is harmless: the next decision finds the status without its effect, and
    contains the same actions again.
    """

    status: S
    #: The desired operation lock of the cluster; unchanged if another holder has it.
    lock: OperationLock | None
    #: Recorded once the status is written, even if the lock cannot be written.
    events: tuple[RecordEvent, ...] = ()
    actions: tuple[A, ...] = ()
    #: When to reconcile again if nothing changes. None means only after a change.
    requeue_at: datetime | None = None
    #: For a cluster: whether maintenance is due, but must wait for other maintenance.
    maintenance_waits: bool = False


#: The return type of `decide`.
BackupDecision = Decision[BackupStatus, Action]
