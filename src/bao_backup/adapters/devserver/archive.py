"""Converts the development cluster's state to and from a snapshot archive."""

import functools
import heapq
import random
from collections.abc import Iterator
from typing import IO, NamedTuple
from urllib.parse import urlsplit

from bao_backup.adapters.devserver.records import HEADER_SIZE, MOUNT, Barrier, BarrierError, open_records
from bao_backup.adapters.devserver.state import VERSION, DevelopmentCluster
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.entries import EntryReader
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.writer import Record, build_archive

PAD_SIZE = 64 << 10
_READ_SIZE = 1 << 20


class ParsedSnapshot(NamedTuple):
    """A snapshot that was read, and is not applied yet."""

    records: dict[bytes, bytes]
    raft_index: int
    #: Whether it was sealed with another cluster's keys.
    is_foreign: bool


class ForeignSnapshotError(Exception):
    """The archive is valid, but was sealed with another cluster's keys."""


def take_snapshot(cluster: DevelopmentCluster) -> Iterator[bytes]:
    """Stream a snapshot of the cluster's current state."""
    with cluster.lock:
        records = functools.partial(
            _records_with_padding,
            cluster.content.records(cluster.barrier, VERSION),
            cluster.barrier,
            cluster.padding,
        )
        index = cluster.index
        term = cluster.term
        servers = [Server(id=node.name, address=raft_address(node.address)) for node in cluster.nodes]
        sealed = cluster.barrier.seal(cluster.id.encode())
    return build_archive(records, index=index, term=term, servers=servers, sealed=sealed, level=cluster.level)


def parse_snapshot(cluster: DevelopmentCluster, file: IO[bytes], *, force: bool) -> ParsedSnapshot:
    """Verify a snapshot, and read its records.

    Raises ArchiveError for an incomplete or invalid snapshot. Without `force`, raises ForeignSnapshotError
    for a snapshot that other keys sealed.
    """
    records: dict[bytes, bytes] = {}
    entries = EntryReader()

    def keep_records(piece: bytes) -> None:
        records.update((key, value) for key, value in entries.feed(piece) if _is_data_key(key))

    reader = ArchiveReader(on_state=keep_records)
    while chunk := file.read(_READ_SIZE):
        reader.feed(chunk)
    contents = reader.finish()
    entries.finish()
    try:
        cluster.barrier.open(reader.sealed_sums)
        is_foreign = False
    except BarrierError as error:
        if not force:
            raise ForeignSnapshotError from error
        is_foreign = True
    return ParsedSnapshot(records, contents.meta.index, is_foreign)


def apply_snapshot(cluster: DevelopmentCluster, snapshot: ParsedSnapshot) -> None:
    """Replace the state by that of the snapshot. Seal the cluster if the snapshot has other keys."""
    with cluster.lock:
        # As in Raft: the snapshot gets the index after the newest, and writes follow it.
        cluster.index = max(cluster.index, snapshot.raft_index) + 2
        if snapshot.is_foreign:
            cluster.load_foreign_records(snapshot.records)
        else:
            cluster.replace(open_records(cluster.barrier, snapshot.records))


def raft_address(address: str) -> str:
    """Return the Raft address of a node: by convention, its API port plus one."""
    parts = urlsplit(address)
    return f"{parts.hostname}:{(parts.port or 0) + 1}"


def _is_data_key(key: bytes) -> bool:
    """Whether the record holds real data, rather than padding that only enlarges the snapshot."""
    return not key.startswith(f"{MOUNT}/padding/".encode())


def _records_with_padding(state: dict[bytes, bytes], barrier: Barrier, padding: int) -> Iterator[Record]:
    """Yield the state and the padding, sorted by key like a real server's storage."""
    yield from heapq.merge(state.items(), _padding_records(barrier, padding))


def _padding_records(barrier: Barrier, padding: int) -> Iterator[Record]:
    """Yield filler records that look encrypted, and enlarge the snapshot by about `padding` bytes."""
    header = barrier.seal(b"")[:HEADER_SIZE]
    # Random slices of one random block: they do not compress, and are cheap to make.
    block = random.Random(padding).randbytes(2 * PAD_SIZE + 1)  # noqa: S311 - filling, not a secret
    for number in range(-(-padding // PAD_SIZE)):
        size = min(PAD_SIZE, padding - number * PAD_SIZE)
        start = number * 4099 % PAD_SIZE
        yield f"{MOUNT}/padding/{number:08}".encode(), header + block[start : start + size]
