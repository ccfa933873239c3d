"""The one way to read a stored backup: every chunk is verified, and damage is confirmed and recorded.

A failure is the backup's fault only if a second reading returns the same bytes. Otherwise nothing is known.
"""

from __future__ import annotations

import hashlib
from collections import deque
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import NotASnapshotError, SnapshotPackedError
from bao_backup.core.errors.storage import ObjectChangedError, ReadingsDifferError, StorageError
from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError, StoredDiffersError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import GZIP_MAGIC, ArchiveReader
from bao_backup.core.snapshot.wrapping import HEAD_SIZE, find_wrapping, unpack_command, unpacked_name
from bao_backup.flows.catalog.damage import record_damage
from bao_backup.flows.catalog.read import compare, fed_chunks, read_receipt, read_small
from bao_backup.flows.catalog.source import SnapshotSource

_OF_STORES = "do not restore from it; take another backup, and find out who else writes to the store"
_OF_FILES = "do not restore from it; use a complete file from bao-backup download or from the server"


def read_chunks(
    source: SnapshotSource, reader: ArchiveReader | None = None, *, piece: int = 0
) -> Generator[bytes, None, None]:
    """Yield the chunks of a snapshot. Only a normal end means that it is whole, and equals its receipt.

    Args:
        source: the snapshot.
        reader: verifies the chunks. Pass one to get the records, or the contents from its `finish`.
        piece: the largest chunk to yield, in bytes. 0: as the store returns them.

    Raises:
        ArchiveError, StoredDiffersError: the snapshot is bad. A backup with a receipt is recorded as damaged.
        StorageError, NotASnapshotError: it was not checked.
    """
    reader = reader or ArchiveReader(counted=False)
    try:
        yield from fed_chunks(source.store, source.stored, source.context, reader, piece)
        contents = reader.finish()
        if source.receipt is not None:
            compare(source.receipt, contents)
    except (ArchiveError, StoredDiffersError) as error:
        raise _verdict(source, reader, error) from error


def read_contents(source: SnapshotSource, reader: ArchiveReader | None = None) -> Contents:
    """Read and verify a whole snapshot, and return its contents. Raises as `read_chunks`."""
    reader = reader or ArchiveReader()
    deque(read_chunks(source, reader), maxlen=0)
    return reader.finish()


def verify_listed(source: SnapshotSource) -> None:
    """Verify the whole snapshot after a listing of a part: a wrong bit in a path hides its record."""
    read_contents(source, ArchiveReader(counted=False))


@contextmanager
def unless_damaged(source: SnapshotSource, *errors: type[BaoBackupError]) -> Iterator[None]:
    """Verify the whole snapshot before one of these errors is raised, and raise its damage instead.

    For work that reads only a part: there, a wrong bit looks like a wrong key or a missing secret.
    """
    try:
        yield
    except errors:
        source.context.reporter.report(f"reading all of {source.name}, to rule out damage")
        try:
            read_contents(source, ArchiveReader(counted=False))
        except ReadingsDifferError:
            raise  # the first error may come from changed bytes, too
        except StorageError as failure:
            source.context.reporter.report(f"warning: damage is not ruled out: {failure.why}")
        raise


def unknown_format(source: SnapshotSource, error: BaoBackupError) -> NotASnapshotError:
    """The error for a whole snapshot that cannot be parsed."""
    why = f"its checksums are right, but its format is unknown: {error.why}"
    return NotASnapshotError(f"read {source.name}", why, hint="a newer bao-backup may know the format")


def _verdict(
    source: SnapshotSource, first: ArchiveReader, error: ArchiveError | StoredDiffersError
) -> BaoBackupError:
    """The error to raise after a failed reading. Reads the object again, and records confirmed damage."""
    doing = f"read {source.name}"
    try:
        if source.receipt is None and (other := _other_format(source, error)):
            return other
        source.context.reporter.report(f"{error.why}: reading it a second time, to confirm that")
        same, whole = _read_again(source, first)
        if source.receipt is not None and read_receipt(source.store, source.stored.key) != source.receipt:
            return ObjectChangedError(doing, "its receipt was replaced meanwhile")
    except StorageError as failure:
        why = f"not checked: one reading failed ({error.why}), and the second was impossible: {failure.why}"
        return type(failure)(doing, why, hint=failure.hint, details=failure.details)
    # A first reading that only ended early has the same beginning as a whole second one.
    if not same or (whole and isinstance(error, ArchiveTruncatedError | StoredDiffersError)):
        why = f"not checked: one reading failed ({error.why}), and a second one did not confirm that"
        return ReadingsDifferError(doing, why)
    if whole:
        return unknown_format(source, error)
    hint = _OF_STORES if source.store.location else _OF_FILES
    doing = f"prove {source.name}" if isinstance(error, ArchiveError) else error.doing
    return record_damage(source, type(error)(doing, error.why, hint=hint, details=error.details))


def _other_format(source: SnapshotSource, error: BaoBackupError) -> BaoBackupError | None:
    """The error for data that is no plain snapshot of OpenBao or Vault. None if it begins as one."""
    doing = f"read {source.name}"
    head = read_small(source.store, source.stored.key, HEAD_SIZE)[:HEAD_SIZE]
    layers, consul, unrelated = find_wrapping(head)
    if consul:
        hint = "restore it with consul snapshot restore; bao-backup reads Raft snapshots of OpenBao and Vault"
        return NotASnapshotError(doing, "it is a snapshot of Consul", hint=hint)
    if layers and not unrelated:
        file, fetch = source.stored.key, ""
        if source.store.location:
            file = file.rpartition("/")[2]
            fetch = f"{source.command('download', '--unverified', source.stored.key, f'./{file}')} && "
        why = f"not checked: another program packed it ({', then '.join(each.name for each in layers)})"
        hint = f"unpack it, then use {unpacked_name(file)}: {fetch}{unpack_command(layers, file)}"
        return SnapshotPackedError(doing, why, hint=hint)
    if unrelated or not GZIP_MAGIC.startswith(head[: len(GZIP_MAGIC)]):
        hint = "it is no snapshot, or is packed in an unknown way; the command `file` may name its format"
        return ArchiveError(f"prove {source.name}", error.why, hint=hint)
    return None


def _read_again(source: SnapshotSource, first: ArchiveReader) -> tuple[bool, bool]:
    """Whether the whole object arrives and begins with the bytes of `first`, and whether it is whole."""
    stored, context = source.stored, source.context
    reader, digest, size = ArchiveReader(counted=False), hashlib.sha256(), 0
    of_all = hashlib.sha256()
    for chunk in source.store.get(stored.key, etag=stored.etag):
        context.cancellation.raise_if_cancelled()
        digest.update(chunk[: max(first.size - size, 0)])
        of_all.update(chunk)
        size += len(chunk)
        if source.receipt is None:
            with suppress(ArchiveError):  # `finish` raises it again
                reader.feed(chunk)
        context.reporter.progress(size, stored.size)
    same = size == stored.size and digest.hexdigest() == first.sha256
    if source.receipt is not None:  # a newer version may have verified a format that this one refuses
        return same, (size, of_all.hexdigest()) == (source.receipt.size, source.receipt.sha256)
    try:
        reader.finish()
    except ArchiveError:
        return same, False
    return same, True
