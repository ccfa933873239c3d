"""Drives a throwaway server from its first start until it serves a backup's data.

Drills call the steps of `ScratchServer` one by one. `load_for_browsing` runs them for `browse`, without
reaching a verdict on the backup.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from typing import IO

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.drill.canary import LocatedCanary
from bao_backup.core.errors.drill import DrillFailedError, DrillInconclusiveError
from bao_backup.core.formatting import format_count, format_size
from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.record_comparison import RecordComparison, compare_records
from bao_backup.core.snapshot.records import read_records
from bao_backup.flows.drill.resealed_copy import DISK_SPACE_HINT, PreparedCopy, SnapshotCopy
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Detail
from bao_backup.ports.drill import IsolatedServer, ServerSetup

#: Seconds between two polls of the server.
POLL_INTERVAL = 0.2
#: Seconds to wait for each change of its state.
STATE_TIMEOUT = 600.0
#: The disk space that a server needs: a multiple of the snapshot's size, plus its own files.
_DISK_SPACE_FACTOR = 4
_DISK_OVERHEAD_BYTES = 64 << 20


class ScratchServer:
    """A throwaway server. Its methods are the steps of a drill, in order.

    Only `load` and `unseal` raise DrillFailedError, since a real restore needs no more than these. Every
    other failure is a DrillInconclusiveError.
    """

    def __init__(self, server: IsolatedServer, setup: ServerSetup, context: RunContext) -> None:
        self._server = server
        self._setup = setup
        self._context = context
        self._initial_key = b""
        self._snapshot_size = 0

    def start_empty(self) -> bytes:
        """Start the server with no data, and return its unseal key."""
        with self._supervise():
            self._server.start()
            self._initial_key = self._setup.initialise()
            self._wait_for("become active", NodeState.ACTIVE)
        return self._initial_key

    def load(self, chunks: Iterator[bytes], size: int) -> None:
        """Load a snapshot, and wait until the server has applied it."""
        self._snapshot_size = size
        with self._supervise(restoring=True):
            self._setup.load(chunks, size)
            # The snapshot has other keys than the server, which seals itself as soon as it has the data.
            self._wait_for("apply the backup", NodeState.SEALED)
            # It also seals itself if it fails to write the data. Then its initial key still unseals it.
            try:
                self._setup.unseal(self._initial_key)
            except DrillFailedError:
                return  # the initial key is rejected, so the backup was applied
            raise DrillFailedError(
                "load the backup into the drill's server", "the server did not apply the backup"
            )

    def unseal(self, key: bytes) -> None:
        """Restart the server with the backup's data, and unseal it."""
        with self._supervise(restoring=True):
            self._server.start()  # until restarted, it remembers its initial keys
            self._wait_for("start with the backup's data", NodeState.SEALED)
            self._setup.unseal(key)
            self._wait_for("become active with the backup's data", NodeState.ACTIVE)

    def log_in(self, copy: PreparedCopy) -> None:
        """Log in, and open the namespaces that are locked or sealed."""
        with self._supervise():
            self._setup.log_in(copy.key)
            for path in sorted({*copy.namespace_keys, *copy.survey.locked_namespaces}):  # parents first
                if path in copy.namespace_keys:
                    self._setup.unseal_namespace(path, copy.namespace_keys[path])
                if path in copy.survey.locked_namespaces:
                    self._setup.unlock_namespace(path)

    def snapshot(self) -> bytes:
        """Return a snapshot of the server in memory. Only for an empty server, whose snapshot is small."""
        with self._supervise(), closing(self._setup.snapshot()) as stream:
            return b"".join(stream)

    def compare(self, copy: SnapshotCopy) -> RecordComparison:
        """Compare the server's current records with those of `copy`, which it has loaded.

        Lasting records are those that only a user deletes. Raises DrillInconclusiveError if the server lost
        any of them, or changed more than half.
        """
        with self._supervise(), closing(self._setup.snapshot()) as stream:
            comparison = compare_records(read_records(stream), read_records(copy.chunks()))
        # A loss is only inconclusive: the backup has the records, and the server may drop them on purpose.
        doing = "compare the restored server with the backup"
        hint = "find out why the server dropped the records"
        if comparison.lasting_lost:
            lost = format_count(comparison.lasting_lost, "record")
            why = (
                f"the server lost {lost} of secret engines and auth methods; it holds {comparison.describe()}"
            )
            raise DrillInconclusiveError(doing, why, hint=hint, details=self._server.read_log())
        # A server rewrites only a few lasting records, such as keys that it rotates. Other records may have
        # expired.
        if 2 * comparison.lasting_held < comparison.lasting:
            raise DrillInconclusiveError(doing, f"the server holds only {comparison.describe()}", hint=hint)
        return comparison

    def probe_mounts(self, mounts: Iterable[Mount]) -> dict[Mount, str]:
        """Return the error message of each mount that the server does not serve."""
        with self._supervise():
            return {mount: message for mount in mounts if (message := self._setup.probe_mount(mount))}

    def check_canary(self, canary: LocatedCanary) -> None:
        """Read a secret. Raises CanaryError if it is missing or differs."""
        with self._supervise():
            canary.check(self._setup.read_secret(canary.mount, canary.name))

    @contextmanager
    def _supervise(self, *, restoring: bool = False) -> Iterator[None]:
        """Stop the server on cancellation, and re-raise a failure with its cause and the server's log.

        Only with `restoring` can a failure count against the backup, as a DrillFailedError.
        """
        cancellation = self._context.cancellation
        try:
            with cancellation.close_on_cancel(self._server.stop):
                cancellation.raise_if_cancelled()
                yield
        except (DrillFailedError, DrillInconclusiveError) as error:
            cancellation.raise_if_cancelled()
            problem = self._server.diagnose(request_failed=True)
            if problem:
                may_be_backup_fault = not problem.is_external
                why = problem.why
            else:
                may_be_backup_fault = isinstance(error, DrillFailedError)
                why = error.why
            log = self._server.read_log()
            # On a full disk, the server cannot even log the cause.
            free_bytes = self._server.free_bytes()
            if free_bytes < _DISK_SPACE_FACTOR * self._snapshot_size + _DISK_OVERHEAD_BYTES:
                why = f"{why}; its folder has only {format_size(free_bytes)} free"
                raise DrillInconclusiveError(error.doing, why, hint=DISK_SPACE_HINT, details=log) from error
            error_type = DrillFailedError if restoring and may_be_backup_fault else DrillInconclusiveError
            raise error_type(error.doing, why, details=log) from error

    def _wait_for(self, doing: str, state: NodeState) -> None:
        """Poll until the server is in `state`. Raises DrillInconclusiveError if it fails or times out.

        `doing` completes the error message, as in "wait for the drill's server to become active".
        """
        clock = self._context.clock
        deadline = clock.monotonic() + STATE_TIMEOUT
        while (current_state := self._setup.state()) is not state:
            if self._server.diagnose(request_failed=False) or clock.monotonic() > deadline:
                why = f"after {STATE_TIMEOUT:g} s, the server is still {current_state}"
                raise DrillInconclusiveError(f"wait for the drill's server to {doing}", why)
            self._context.cancellation.wait(POLL_INTERVAL)


def load_for_browsing(
    server: ScratchServer, prepared: PreparedCopy, scratch: IO[bytes], context: RunContext
) -> None:
    """Start the server with the backup's data, and log in. `scratch` is an empty temporary file.

    Raises DrillInconclusiveError, also if the server refuses the backup: only a drill finds out why.
    """

    def step(name: str) -> None:
        context.reporter.report(Detail(name))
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
