"""The input and output of the manager's decision about one cluster."""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import Generic, TypeVar

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus, OperationLock, StartRun
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.run.outcome import Result
from bao_backup.core.values import Value

#: The type of the status, and of the actions.
S = TypeVar("S")
A = TypeVar("A")


class RunState(StrEnum):
    """Whether a run has ended."""

    UNFINISHED = "Unfinished"
    FINISHED = "Finished"


class Gate(StrEnum):
    """What is known of the gate of a request (`core.run.request`)."""

    #: It waits right now, or the request has no gate.
    WAITS = "Waits"
    #: It gave no sign of life since the last decision.
    SILENT = "Silent"
    ENDED = "Ended"


class Blocked(Value, frozen=True, kw_only=True):
    """Why no run starts now."""

    reason: str
    message: str


class Run(Value, frozen=True, kw_only=True):
    """One attempt to fill a slot, as its Job or child process shows it."""

    name: str
    state: RunState
    #: Whether this program started it; False for the existing operator's.
    ours: bool = True
    #: The result of its executor, or the runtime's own where there is none (`NoResult`).
    result: Result | None = None
    #: A Job's uid, which tells it from a later one of this name; empty elsewhere.
    uid: str = ""
    #: Whether it was created suspended, and has not begun. Only runs of restores are held.
    held: bool = False
    #: Whether somebody suspended a released restore. It does not end by itself.
    suspended: bool = False
    #: Why the pod of an unfinished run does not start, if Kubernetes knows. That may still change.
    cannot_start: Blocked | None = None


class Health(Value, frozen=True, kw_only=True):
    """The answer to a probe of the server."""

    ready: bool
    #: A reason for machines, and the words for people, when not ready.
    reason: str = ""
    message: str = ""


class UnfinishedRestore(Value, frozen=True, kw_only=True):
    """An OpenBaoRestore of the cluster that may still write to it."""

    name: str
    created: datetime


class Observed(Value, frozen=True, kw_only=True):
    """All that `decide` needs, besides the time."""

    namespace: str
    name: str
    uid: str
    #: A random text for keys, if the uid is only a public name.
    secret: str = ""
    generation: int = 0
    #: None when the document is not valid; `problems` has the reasons.
    document: OpenBaoCluster | None = None
    problems: tuple[Problem, ...] = ()
    #: Fields of a valid document that have no effect, since the installer does not allow them.
    not_allowed: tuple[str, ...] = ()
    status: BackupStatus = BackupStatus()
    lock: OperationLock | None = None
    #: The restores of this cluster without an end in their status, except those that were deleted before
    #: they had a run. None where the CRD of restores is not installed.
    restores: tuple[UnfinishedRestore, ...] | None = None
    #: Backups of any manager, until they are deleted.
    runs: tuple[Run, ...] = ()
    #: Restores' runs of any manager, until they are deleted; their documents may not exist any more.
    restore_runs: tuple[Run, ...] = ()
    #: Runs beside backups and restores (`core.catalog.names.Task`), until they are deleted. None blocks.
    task_runs: tuple[Run, ...] = ()
    #: The value of a request for a manual run; empty when there is none.
    trigger: str = ""
    gate: Gate = Gate.WAITS
    #: Whether the runtime cannot clear that request. It counts once, and only a new value asks again.
    trigger_stays: bool = False
    #: The request in the other group's annotation. It counts even while `trigger` stays.
    second_trigger: str = ""
    #: Whether the runtime can probe the server; `health` is None until it did.
    can_probe_health: bool = False
    health: Health | None = None
    #: Whether the limit on runs at once admits a run of this cluster.
    room: bool = True
    #: Whether scheduled work beside the backups may start: a single machine does one at a time.
    upkeep_room: bool = True
    #: Whether the manager is about to end: then it records the ends of runs, and starts none.
    stopping: bool = False
    #: Whether the namespace is being deleted: then nothing can be created in it.
    terminating: bool = False
    #: Why the last start of the current attempt's run failed. It is retried.
    start_error: Blocked | None = None

    @property
    def restore(self) -> str:
        """The name of the oldest unfinished restore; empty when there is none."""
        first = min(self.restores or (), key=lambda restore: (restore.created, restore.name), default=None)
        return first.name if first is not None else ""

    @property
    def unfinished_restore_run(self) -> str:
        """The name of an unfinished run of a restore. Empty if there is none."""
        return next((run.name for run in self.restore_runs if run.state is RunState.UNFINISHED), "")


class StartTask(Value, frozen=True, kw_only=True, tag=True):
    """Start the task's run of that name, unless it exists already."""

    name: str
    #: As in `StartRun`.
    earlier: str = ""
    #: One of `secondaryTargets`; empty for the primary target, and for `spec.backup.copy`.
    target: str = ""
    #: For a copy while the primary target fails: the fallback target that it reads from.
    source: str = ""


class DeleteRun(Value, frozen=True, kw_only=True, tag=True):
    """Delete a run whose result is in the status, as soon as the history drops it."""

    name: str


class ClearTrigger(Value, frozen=True, kw_only=True, tag=True):
    """Clear the request for a manual run, if it still has this value."""

    value: str


class ProbeHealth(Value, frozen=True, kw_only=True, tag=True):
    """Probe the server, and decide again with the answer."""


class RecordEvent(Value, frozen=True, kw_only=True, tag=True):
    """Record an event for people."""

    reason: str
    message: str
    warning: bool = False


Action = StartRun | StartTask | DeleteRun | ClearTrigger | ProbeHealth | RecordEvent


class Decision(Value, Generic[S, A], frozen=True, kw_only=True):
    """The status to write, and then the actions to take, in order.

    A crash between the two is harmless: the next decision finds the status without its effect, and
    contains the same actions again.
    """

    status: S
    #: The cluster's operation lock as it shall be; unchanged where another holder has it.
    lock: OperationLock | None
    #: Reported once the status is written, also where the lock cannot be written.
    events: tuple[RecordEvent, ...] = ()
    actions: tuple[A, ...] = ()
    #: When to reconcile again without a change. None: only after a change.
    wake: datetime | None = None


#: What `decide` returns.
BackupDecision = Decision[BackupStatus, Action]
