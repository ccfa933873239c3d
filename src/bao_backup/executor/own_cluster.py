"""Finds the ID of the cluster that a document describes, without a login."""

from collections.abc import Callable

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.run.settings import RunSettings
from bao_backup.host.blocking import call_with_timeout
from bao_backup.wiring import connect_for_run

#: Seconds to wait for the servers. They may be gone, and the work goes on without them.
SERVER_TIMEOUT = 3.0


def find_own_cluster_id(
    settings: RunSettings | None, report: Callable[[str], None], timeout: float = SERVER_TIMEOUT
) -> str:
    """Return the ID that the manager knows, or else the one that the leader reports. Empty if neither tells.

    Without `settings` there is no document, and no server is asked. `report` gets the cause of a failure.
    """
    if settings is None:
        return ""
    if settings.cluster_id:
        return settings.cluster_id
    try:
        return call_with_timeout(timeout, lambda: connect_for_run(settings).find_leader()).cluster_id
    except (BaoBackupError, TimeoutError) as error:
        why = error.why if isinstance(error, BaoBackupError) else error.strerror
        report(f"cannot ask the document's server for its cluster ID: {why}")
        return ""
