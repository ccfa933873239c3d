"""Reads a snapshot of the server to find out the origin of its data, and its keys. Changes nothing."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from typing import NamedTuple

from bao_backup.core.errors.server import SnapshotDeniedError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.restore.standby_check import Undone, find_undone
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.reader import INPUT_SIZE, ArchiveReader
from bao_backup.core.snapshot.record_comparison import RecordComparison, compare_records
from bao_backup.core.snapshot.records import read_records
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable, snapshot_chunks
from bao_backup.flows.transfer.handoff import ahead
from bao_backup.ports import Bao

#: How many bytes to read to find the seal blob, which follows the records of logins and audit devices.
KEYS_WITHIN = 256 << 20


class StoredSnapshot:
    """A snapshot in a store or a file, which can be read several times.

    Args:
        store: where it is.
        stored: the object. Reading fails if it was replaced.
        identities: decrypt it, if it is encrypted.
    """

    def __init__(self, store: Readable, stored: Stored, identities: Sequence[object] = ()) -> None:
        self._store = store
        self._identities = identities
        self._stored = stored
        self.size = stored.size

    def chunks(self) -> Iterator[bytes]:
        """Its bytes. Raises StorageError, and as `decrypt`."""
        return snapshot_chunks(self._store, self._stored, self._identities)


def compare_with_server(
    bao: Bao,
    leader: Leader,
    backup: StoredSnapshot,
    before: StoredSnapshot | None,
    context: RunContext,
) -> RecordComparison:
    """Read a snapshot of the leader, the backup, and the data from before, side by side.

    Args:
        bao: the cluster, logged in.
        leader: the node to ask.
        backup: what was, or should have been, restored.
        before: what the server held before the restore, where that was backed up.
        context: of the run; its reporter gets the number of bytes read from the server.

    Raises SnapshotError and its kinds, StorageError, ArchiveError, InterruptedRunError.
    """
    cancellation = context.cancellation
    cancellation.raise_if_cancelled()
    with cancellation.closing(bao.interrupt):
        stream = bao.snapshot(leader)

    def server() -> Generator[bytes, None, None]:
        size = 0
        for chunk in stream:
            cancellation.raise_if_cancelled()
            size += len(chunk)
            context.reporter.progress(size)
            yield chunk

    with (
        closing(stream),
        cancellation.closing(stream.close),
        closing(_ahead(backup.chunks, cancellation)) as ours,
        closing(_ahead(before.chunks if before else _nothing, cancellation)) as former,
    ):
        return compare_records(
            read_records(server()), read_records(ours), read_records(former) if before else None
        )


def compare_stored(before: StoredSnapshot, backup: StoredSnapshot, cancellation: Cancellation) -> Undone:
    """What a restore of the backup changed. Raises StorageError, ArchiveError, InterruptedRunError."""
    with (
        closing(_ahead(before.chunks, cancellation)) as former,
        closing(_ahead(backup.chunks, cancellation)) as ours,
    ):
        return find_undone(read_records(former), read_records(ours))


class ServerKeys(NamedTuple):
    """The keys generation and the seal keys in a server's snapshot. Empty if unknown."""

    generation: str = ""
    #: The names of an automatic seal's keys.
    seal_keys: tuple[str, ...] = ()
    #: The Raft addresses of its members, which the same bytes name.
    members: tuple[str, ...] = ()


def read_server_keys(bao: Bao, leader: Leader, cancellation: Cancellation) -> ServerKeys:
    """Read the leader's key generation and seal keys from the first bytes of a snapshot.

    Reads only as much as is needed. A login that may not read snapshots is not an error here.
    """
    try:
        with cancellation.closing(bao.interrupt):
            stream = bao.snapshot(leader)
        reader = ArchiveReader()
        with closing(stream), cancellation.closing(stream.close):
            for chunk in stream:
                cancellation.raise_if_cancelled()
                for start in range(0, min(len(chunk), KEYS_WITHIN - reader.size), INPUT_SIZE):
                    reader.feed(chunk[start : start + INPUT_SIZE])
                    if reader.key_generation:
                        servers = reader.meta.servers if reader.meta else ()
                        members = tuple(server.address for server in servers)
                        return ServerKeys(reader.key_generation, reader.seal_keys, members)
                if reader.size >= KEYS_WITHIN:
                    break
    except (SnapshotDeniedError, ArchiveError):
        return ServerKeys()
    return ServerKeys()


def _ahead(chunks: Callable[[], Iterator[bytes]], cancellation: Cancellation) -> Generator[bytes, None, None]:
    """Read a store's chunks ahead in a thread, so that a slow store cannot block the run."""

    def source() -> Generator[bytes, None, None]:
        yield from chunks()

    return ahead(source(), cancellation)


def _nothing() -> Iterator[bytes]:
    return iter(())
