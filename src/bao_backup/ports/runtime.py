"""The manager's ports for reading documents, saving status and starting runs."""

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:  # executors load this package, but must not load the manager's modules
    from bao_backup.core.documents.restore import RestoreStatus
    from bao_backup.core.documents.status import BackupStatus, OperationLock, StartRun
    from bao_backup.core.reconcile.backup.observed import (
        ClearTrigger,
        DeleteRun,
        Health,
        Observed,
        RecordEvent,
        StartTask,
    )
    from bao_backup.core.reconcile.restore.observed import (
        DiscardRun,
        ObservedRestore,
        ReleaseRun,
        RestoreVersions,
        StartRestore,
    )


class Runtime(Protocol):
    """Stores documents and status, and starts runs: the Kubernetes API, or the local machine.

    A cluster is identified by its `uid`. Every method is idempotent: it is not an error if its effect already
    exists.
    """

    async def observe(self, uid: str) -> tuple[Observed, str]:
        """Return the cluster's current state, and the version to pass to `save`."""
        ...

    async def probe_health(self, uid: str) -> Health:
        """Probe the server. Only called if `Observed.can_probe_health` is true."""
        ...

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        """Write status and lock atomically. Return False, and write nothing, if `version` is stale."""
        ...

    async def start(self, uid: str, run: StartRun) -> None:
        """Start the run, unless one with this name exists, finished or not."""
        ...

    async def start_task(self, uid: str, run: StartTask) -> None:
        """Start the task's run (such as a check), unless one with this name exists.

        It runs with the identity of a backup, but takes no lock. A run that can never start is observed as
        finished, with the reason.
        """
        ...

    def queue_maintenance(self, uid: str, *, waiting: bool) -> None:
        """Note whether the cluster has maintenance that waits for `Observed.has_maintenance_capacity`."""
        ...

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        """Move a finished run or task to the history, once its result is in the status.

        A held (suspended) restore run is deleted instead.
        """
        ...

    async def clear_trigger(self, uid: str, request: ClearTrigger) -> None:
        """Clear the request for a manual run, if its value is still `request.value`."""
        ...

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        """Record an event for the cluster."""
        ...


class RestoreRuntime(Protocol):
    """Stores the documents and status of restores, and starts their runs. Paired with a `Runtime`.

    A restore is identified by its document's `uid`. Every method is idempotent. A run belongs to the
    restore's cluster, and continues if the document is deleted: the cluster's `Runtime` lists it in
    `Observed.restore_runs`, and eventually deletes it.
    """

    async def observe(self, uid: str) -> tuple[ObservedRestore, RestoreVersions]:
        """Return the current state of the restore and its cluster, and the versions for later writes.

        If a started run ended without a result, the outcome is unknown: its exit code is that of
        `RestoreUnknownError` (9).
        """
        ...

    async def save(self, uid: str, versions: RestoreVersions, status: RestoreStatus) -> bool:
        """Write the restore's status. Return False, and write nothing, if the version is stale."""
        ...

    async def save_lock(self, uid: str, versions: RestoreVersions, lock: OperationLock | None) -> bool:
        """Write the cluster's lock. Return False, and write nothing, if the version is stale."""
        ...

    async def start(self, uid: str, run: StartRestore) -> None:
        """Create the run, suspended, unless one with this name exists, finished or not.

        A run that can never start (no login, no source, denied) is observed as finished, with the reason.
        """
        ...

    async def release(self, uid: str, run: ReleaseRun) -> None:
        """Resume the suspended run that has `run.uid`. Do nothing if there is none.

        A released run is never suspended or started again, even if somebody stops it.
        """
        ...

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        """Move a run to the history, once its result is in the status. Its name cannot be reused."""
        ...

    async def discard(self, uid: str, run: DiscardRun) -> None:
        """Delete the named run if it is suspended, or if it is finished and belongs to another document.

        A run that has been released is kept.
        """
        ...

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        """Record an event for the restore."""
        ...
