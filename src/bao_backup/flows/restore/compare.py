"""Reads a server's snapshot to compare its records with a backup's, or to identify its keys. Read-only."""

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import NamedTuple

from bao_backup.core.errors.server import SnapshotDeniedError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.restore.standby_check import RestoreChanges, find_restore_changes
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import SMALL_STEP_BYTES, ArchiveReader
from bao_backup.core.snapshot.record_comparison import RecordComparison, compare_records
from bao_backup.core.snapshot.records import read_records
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable, snapshot_chunks
from bao_backup.flows.transfer.chunk_queue import read_ahead
from bao_backup.ports import Bao

#: How many bytes to read to find the seal blob, which follows the records of logins and audit devices.
MAX_KEY_SEARCH_BYTES = 256 << 20


class StoredSnapshot:
    """A snapshot in a store or a file, which can be read several times.

    Args:
        store: the store that holds it.
        stored: the object. Reading fails if it was replaced.
        identities: the private keys that decrypt it, if it is encrypted.
    """

    def __init__(self, store: Readable, stored: Stored, identities: Sequence[object] = ()) -> None:
        self._store = store
        self._identities = identities
        self._stored = stored
        self.size = stored.size

    def chunks(self) -> Iterator[bytes]:
        """Stream the snapshot's bytes. Raises StorageError, and the errors of `decrypt`."""
        return snapshot_chunks(self._store, self._stored, self._identities)


def compare_with_server(
    bao: Bao,
    leader: Leader,
    backup: StoredSnapshot,
    before: StoredSnapshot | None,
    context: RunContext,
) -> RecordComparison:
    """Compare the leader's records with those of `backup` and `before`, streaming all three in one pass.

    Args:
        bao: the cluster's client, logged in.
        leader: the node to take a snapshot of.
        backup: the snapshot that was, or should have been, restored.
        before: the server's data from before the restore, if it was backed up.
        context: the run's context. Its reporter receives the number of bytes read from the server.

    Raises SnapshotError or a subclass, StorageError, ArchiveError, InterruptedRunError.
    """
    cancellation = context.cancellation
    cancellation.raise_if_cancelled()

    def server_chunks(stream: Iterable[bytes]) -> Generator[bytes]:
        size = 0
        for chunk in stream:
            cancellation.raise_if_cancelled()
            size += len(chunk)
            context.reporter.progress(size)
            yield chunk

    with (
        _open_snapshot(bao, leader, cancellation) as stream,
        closing(_prefetch(backup.chunks, cancellation)) as backup_chunks,
        closing(_prefetch(before.chunks if before else _no_chunks, cancellation)) as before_chunks,
    ):
        return compare_records(
            read_records(server_chunks(stream)),
            read_records(backup_chunks),
            read_records(before_chunks) if before else None,
        )


def diff_stored_snapshots(
    before: StoredSnapshot, backup: StoredSnapshot, cancellation: Cancellation
) -> RestoreChanges:
    """Return what restoring `backup` over the data in `before` changed.

    Raises StorageError, ArchiveError, InterruptedRunError.
    """
    with (
        closing(_prefetch(before.chunks, cancellation)) as before_chunks,
        closing(_prefetch(backup.chunks, cancellation)) as backup_chunks,
    ):
        return find_restore_changes(read_records(before_chunks), read_records(backup_chunks))


class ServerKeys(NamedTuple):
    """The key generation and the seal keys in a server's snapshot. Empty if unknown."""

    generation: str = ""
    #: The names of an automatic seal's keys.
    seal_keys: tuple[str, ...] = ()
    #: The Raft addresses of the cluster's members, from the snapshot's metadata.
    members: tuple[str, ...] = ()


def read_server_keys(bao: Bao, leader: Leader, cancellation: Cancellation) -> ServerKeys:
    """Read the leader's key generation and seal keys from the first bytes of a snapshot.

    Reads only as much as is needed. The result is empty if the token may not read snapshots.
    """
    try:
        reader = ArchiveReader()
        with _open_snapshot(bao, leader, cancellation) as stream:
            for chunk in stream:
                cancellation.raise_if_cancelled()
                for start in range(0, min(len(chunk), MAX_KEY_SEARCH_BYTES - reader.size), SMALL_STEP_BYTES):
                    reader.feed(chunk[start : start + SMALL_STEP_BYTES])
                    if reader.key_generation:
                        servers = reader.meta.servers if reader.meta else ()
                        members = tuple(server.address for server in servers)
                        return ServerKeys(reader.key_generation, reader.seal_keys, members)
                if reader.size >= MAX_KEY_SEARCH_BYTES:
                    break
    except SnapshotDeniedError, ArchiveError:
        return ServerKeys()
    return ServerKeys()


def read_server_contents(bao: Bao, leader: Leader, cancellation: Cancellation) -> Contents:
    """Read a whole snapshot of the leader. Raises SnapshotError, ArchiveError, InterruptedRunError."""
    reader = ArchiveReader()
    with _open_snapshot(bao, leader, cancellation) as stream:
        for chunk in stream:
            cancellation.raise_if_cancelled()
            reader.feed(chunk)
    return reader.finish()


@contextmanager
def _open_snapshot(bao: Bao, leader: Leader, cancellation: Cancellation) -> Iterator[Iterable[bytes]]:
    """Request the leader's snapshot. A cancellation ends the request, and any read that blocks."""
    with cancellation.close_on_cancel(bao.interrupt):
        stream = bao.snapshot(leader)
    with closing(stream), cancellation.close_on_cancel(stream.close):
        yield stream


def _prefetch(chunks: Callable[[], Iterator[bytes]], cancellation: Cancellation) -> Generator[bytes]:
    """Read a store's chunks ahead in a thread, so that a slow store cannot block the run."""

    def source() -> Generator[bytes]:
        yield from chunks()

    return read_ahead(source(), cancellation)


def _no_chunks() -> Iterator[bytes]:
    return iter(())
