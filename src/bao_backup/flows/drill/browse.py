"""Loads a backup into an isolated server, for people and programs to read. It reaches no verdict."""

from __future__ import annotations

from typing import IO

from bao_backup.core.errors.drill import DrillFailedError, DrillInconclusiveError
from bao_backup.flows.drill.copy import PreparedCopy, SnapshotCopy
from bao_backup.flows.drill.server import RestoredServer
from bao_backup.flows.run_context import RunContext


def load_for_browsing(
    server: RestoredServer, prepared: PreparedCopy, scratch: IO[bytes], context: RunContext
) -> None:
    """Start the server with the backup's data, and log in. `scratch` is an empty temporary file.

    Raises DrillInconclusiveError, also if the server refuses the backup: only a drill finds out why.
    """

    def step(name: str) -> None:
        context.reporter.report(name)
        context.reporter.waiting("the throwaway server")

    try:
        step("start an empty, network-isolated server")
        server.start_empty()
        step("load the backup")
        copy = SnapshotCopy(scratch, prepared.archive.chunks, context.cancellation)
        server.load(copy.chunks(), copy.size)
        step("start again, unseal, and wait for a leader")
        server.unseal(prepared.key)
    except DrillFailedError as error:
        hint = "to find out whether the backup is the cause, run bao-backup drill"
        raise DrillInconclusiveError(error.doing, error.why, hint=hint, details=error.details) from error
    server.log_in(prepared)
    context.cancellation.raise_if_cancelled()
