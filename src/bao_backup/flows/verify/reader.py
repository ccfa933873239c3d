"""Reads and downloads stored backups: every chunk is verified, and damage is confirmed and recorded.

This is the only way to read a backup. A failure is blamed on the backup only if a second read returns the
same bytes. Otherwise the backup counts as not checked. An encrypted backup is decrypted here, with the
identities of the context.
"""

import hashlib
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from itertools import chain

from bao_backup.core.catalog.receipt import Fingerprint
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import NotASnapshotError, SnapshotPackedError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectChangedError,
    ReadingsDifferError,
    StorageError,
)
from bao_backup.core.errors.verification import (
    ArchiveError,
    ArchiveTruncatedError,
    DecryptedDiffersError,
    StoredDiffersError,
)
from bao_backup.core.formatting import shorten_recipient
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.inventory import OnKey
from bao_backup.core.snapshot.reader import GZIP_MAGIC, ArchiveReader
from bao_backup.core.snapshot.wrapping import HEAD_SIZE, find_wrapping, unpack_command, unpacked_name
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import (
    Readable,
    check_against_receipt,
    feed_chunks,
    needs_identity,
    read_receipt,
    read_small,
    stored_chunks,
)
from bao_backup.flows.transfer.age import AGE_MAGIC, StreamMeter, decrypt, no_matching_identity_error
from bao_backup.flows.transfer.chunk_queue import threaded_reader
from bao_backup.flows.verify.damage import record_damage
from bao_backup.flows.verify.source import DamageRecorder, SnapshotSource, find_object, find_receipt
from bao_backup.ports import Store

_DAMAGED_BACKUP_HINT = "do not restore this backup; take a new one, and find out who else writes to the store"
_DAMAGED_FILE_HINT = "do not restore this file; get a complete one from the download command or the server"
_ENCRYPTED_AGAIN = (
    "holds the snapshot that its receipt describes, but was encrypted again, probably by a copy that was "
    "killed; a check without an identity will mark it as damaged, and the next copy will then replace it"
)


def read_chunks(
    source: SnapshotSource, reader: ArchiveReader | None = None, *, max_chunk_bytes: int = 0
) -> Generator[bytes]:
    """Yield the chunks of a snapshot. It is verified only once the generator ends without an error.

    Args:
        source: the snapshot.
        reader: verifies the chunks. Pass one to get the records, or the contents from its `finish`.
        max_chunk_bytes: the largest chunk to yield. 0: as the store returns them.

    Raises:
        ArchiveError, StoredDiffersError: the snapshot is bad. A backup with a receipt is recorded as damaged.
        StorageError, NotASnapshotError, IdentityError: it was not checked.
    """
    reader = reader or ArchiveReader(with_inventory=False)
    try:
        if needs_identity(source.store, source.stored.key, source.context.identities):
            yield from _read_decrypted(source, reader, max_chunk_bytes)
        else:
            yield from _read_plain(source, reader, max_chunk_bytes)
    except (ArchiveError, StoredDiffersError, StorageError, IdentityError) as error:
        if source.failures is not None:
            source.failures.append(error)
        raise


def _read_plain(source: SnapshotSource, reader: ArchiveReader, max_chunk_bytes: int) -> Iterator[bytes]:
    try:
        chunks = stored_chunks(source.store, source.stored, source.context, source.prefetched)
        yield from feed_chunks(chunks, reader, max_chunk_bytes)
        contents = reader.finish()
        if source.receipt is not None:
            check_against_receipt(source.receipt, contents)
    except (ArchiveError, StoredDiffersError) as error:
        raise _diagnose_failure(source, reader, error) from error


def read_contents(
    source: SnapshotSource,
    write: Callable[[bytes], object] = lambda _chunk: None,
    *,
    on_key: OnKey | None = None,
    with_inventory: bool = True,
) -> Contents:
    """Read and verify a whole snapshot, pass each chunk to `write`, and return the contents.

    The written data is only complete after a normal return. Raises like `read_chunks` otherwise. The options
    are those of `ArchiveReader`.
    """
    with threaded_reader(on_key=on_key, with_inventory=with_inventory) as reader:
        for chunk in read_chunks(source, reader):
            write(chunk)
        return reader.finish()


def read_ciphertext(source: SnapshotSource) -> Generator[bytes]:
    """Yield an encrypted backup as it is stored, and compare it with its receipt at the end.

    It needs no key. Raises like `read_chunks`.
    """
    if source.receipt is None:
        raise _identity_error(source, "the backup is encrypted, and has no receipt to compare it with")
    meter = StreamMeter()
    yield from meter.count(stored_chunks(source.store, source.stored, source.context))
    try:
        check_against_receipt(source.receipt, meter.fingerprint)
    except StoredDiffersError as error:
        raise _diagnose_encrypted_failure(source, meter, error) from error


def check_backup(source: SnapshotSource) -> Contents | None:
    """Verify a backup, and return its contents. Raises like `read_chunks`.

    If it is encrypted and there is no identity, only the ciphertext is verified, and the result is None.
    """
    if source.context.identities or not needs_identity(source.store, source.stored.key, ()):
        return read_contents(source)
    deque(read_ciphertext(source), maxlen=0)
    return None


def verify_whole_snapshot(source: SnapshotSource) -> None:
    """Read and verify the whole snapshot, for a caller whose own work reads only a part of it.

    A partial read never reaches the checksums. In a list of secrets, for example, a flipped bit in a path
    would silently hide its record. Raises like `read_chunks`.
    """
    read_contents(source, with_inventory=False)


@contextmanager
def verify_on_error(source: SnapshotSource, *errors: type[BaoBackupError]) -> Iterator[None]:
    """If the block raises one of `errors`, verify the whole snapshot, and raise any damage instead.

    This is for work that reads only a part, where a flipped bit looks like a wrong key or a missing secret.
    """
    try:
        yield
    except errors:
        source.context.reporter.report(f"reading all of {source.name}, to rule out damage")
        try:
            verify_whole_snapshot(source)
        except ReadingsDifferError:
            raise  # the first error may come from changed bytes, too
        except StorageError as failure:
            source.context.reporter.report(f"warning: damage is not ruled out: {failure.why}")
        raise


def unknown_format_error(source: SnapshotSource, error: BaoBackupError) -> NotASnapshotError:
    """Build the error for an intact snapshot that cannot be parsed."""
    why = f"the checksums match, but the format is unknown: {error.why}"
    return NotASnapshotError(f"read {source.name}", why, hint="a newer bao-backup may support the format")


def _read_decrypted(source: SnapshotSource, reader: ArchiveReader, max_chunk_bytes: int) -> Iterator[bytes]:
    if not source.context.identities:
        raise _identity_error(source, "the backup is encrypted, and no identity was given")
    meter = StreamMeter()
    receipt = source.receipt
    ciphertext = meter.count(stored_chunks(source.store, source.stored, source.context, source.prefetched))
    try:
        with closing(decrypt(ciphertext, source.context.identities, source.name)) as chunks:
            yield from feed_chunks(chunks, reader, max_chunk_bytes)
        contents = reader.finish()
        if receipt is not None:
            # The snapshot's digest decides, and a signature covers it. The file may be another encryption of
            # it: a copy cannot replace a file and its receipt in one step.
            check_against_receipt(receipt.before_encryption(), contents)
            if meter.fingerprint != receipt.stored:
                source.context.reporter.report(f"warning: {source.name} {_ENCRYPTED_AGAIN}")
    except (ArchiveError, StoredDiffersError, IdentityError) as error:
        if isinstance(error, IdentityError) and receipt and source.prefetched:  # known to be intact
            raise _classify_encrypted_failure(source, error, receipt.stored, None) from error
        raise _diagnose_encrypted_failure(source, meter, error) from error


def _identity_error(source: SnapshotSource, why: str) -> IdentityError:
    recipients = source.receipt.recipients if source.receipt else ()
    names = ", ".join(map(shorten_recipient, recipients))
    suffix = f"; its recipients are {names}" if names else ""
    return no_matching_identity_error(
        f"read {source.name}", f"not checked: {why}{suffix}", source.context.identities
    )


def _diagnose_encrypted_failure(
    source: SnapshotSource, first_read: StreamMeter, error: BaoBackupError
) -> BaoBackupError:
    """Reread an encrypted object after a failure, record confirmed damage, and return the error to raise.

    The object is reread even after an IdentityError: a flipped bit in the header looks like a wrong identity.
    """
    doing = f"read {source.name}"
    receipt = source.receipt
    context = source.context
    ciphertext = StreamMeter()
    plaintext = StreamMeter()
    prefix_check = _PrefixCheck(first_read)
    chunks = prefix_check.watch(ciphertext.count(stored_chunks(source.store, source.stored, context)))
    try:
        context.reporter.report(f"{error.why}: reading it again to confirm")
        if context.identities:
            with suppress(ArchiveError, IdentityError):
                # A failed decryption closes its input, but the rest must be read. `chain` cannot be closed.
                deque(plaintext.count(decrypt(chain(chunks), context.identities, source.name)), maxlen=0)
        deque(chunks, maxlen=0)
        if receipt is not None and read_receipt(source.store, source.stored.key) != receipt:
            return ObjectChangedError(doing, "the receipt was replaced during the read")
    except StorageError as failure:
        return _unconfirmed_error(doing, error, failure)
    if (
        ciphertext.size != source.stored.size
        or not prefix_check.matches
        or (first_read.ended and first_read.size != ciphertext.size)
    ):
        return _unconfirmed_error(doing, error)
    return _classify_encrypted_failure(
        source, error, ciphertext.fingerprint, plaintext.fingerprint if plaintext.ended else None
    )


def _classify_encrypted_failure(
    source: SnapshotSource, error: BaoBackupError, stored: Fingerprint, plain: Fingerprint | None
) -> BaoBackupError:
    """Return the error for an encrypted object whose two reads agree, and record any damage.

    `plain` is the fingerprint of the plaintext, or None if it could not be decrypted.
    """
    receipt = source.receipt
    if receipt is not None:
        if plain == receipt.plain:
            return unknown_format_error(source, error)
        try:
            check_against_receipt(receipt, stored)
        except StoredDiffersError as mismatch:
            return record_damage(
                source, StoredDiffersError(mismatch.doing, mismatch.why, hint=_DAMAGED_BACKUP_HINT)
            )
    if isinstance(error, IdentityError):
        return _identity_error(source, "none of the given identities can decrypt it")
    if receipt is None:
        return ArchiveError(
            f"verify {source.name}", error.why, hint=_DAMAGED_FILE_HINT, details=error.details
        )
    why = f"the decrypted snapshot does not match the receipt: {error.why}"
    return record_damage(
        source, DecryptedDiffersError(f"verify {source.name}", why, hint=_DAMAGED_BACKUP_HINT)
    )


class _PrefixCheck:
    """Checks whether a second read starts with the bytes of the first."""

    def __init__(self, first_read: ArchiveReader | StreamMeter) -> None:
        self._first_read = first_read
        self._digest = hashlib.sha256()

    def watch(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Pass the chunks through, hashing as many bytes as the first read returned."""
        remaining = self._first_read.size
        for chunk in chunks:
            self._digest.update(chunk[: max(remaining, 0)])
            remaining -= len(chunk)
            yield chunk

    @property
    def matches(self) -> bool:
        return self._digest.hexdigest() == self._first_read.sha256


def _unconfirmed_error(
    doing: str, error: BaoBackupError, failure: StorageError | None = None
) -> StorageError:
    """Build the "not checked" error for when the second read differed, or failed with `failure`."""
    why = f"not checked: the first read failed ({error.why}), and"
    if failure is None:
        return ReadingsDifferError(doing, f"{why} a second read did not confirm the failure")
    why = f"{why} a second read was not possible: {failure.why}"
    return type(failure)(doing, why, hint=failure.hint, details=failure.details)


def _diagnose_failure(
    source: SnapshotSource, first_read: ArchiveReader, error: ArchiveError | StoredDiffersError
) -> BaoBackupError:
    """Reread a plain object after a failure, record confirmed damage, and return the error to raise."""
    doing = f"read {source.name}"
    try:
        if source.receipt is None and (format_error := _foreign_format_error(source, error)):
            return format_error
        source.context.reporter.report(f"{error.why}: reading it again to confirm")
        reads_agree, is_intact = _reread(source, first_read)
        if source.receipt is not None and read_receipt(source.store, source.stored.key) != source.receipt:
            return ObjectChangedError(doing, "the receipt was replaced during the read")
    except StorageError as failure:
        return _unconfirmed_error(doing, error, failure)
    # A first read that was merely cut short is also a prefix of an intact second read.
    if not reads_agree or (is_intact and isinstance(error, ArchiveTruncatedError | StoredDiffersError)):
        return _unconfirmed_error(doing, error)
    if is_intact:
        return unknown_format_error(source, error)
    hint = _DAMAGED_BACKUP_HINT if source.store.location else _DAMAGED_FILE_HINT
    doing = f"verify {source.name}" if isinstance(error, ArchiveError) else error.doing
    return record_damage(source, type(error)(doing, error.why, hint=hint, details=error.details))


def _foreign_format_error(source: SnapshotSource, error: BaoBackupError) -> BaoBackupError | None:
    """Return an error if the data is not a plain OpenBao or Vault snapshot. None if it starts like one."""
    doing = f"read {source.name}"
    head = read_small(source.store, source.stored.key, HEAD_SIZE)[:HEAD_SIZE]
    if head.startswith(AGE_MAGIC) and source.stored.key.endswith(".snap.age"):
        return _identity_error(source, "the backup is encrypted, and no identity was given")
    layers, is_consul, is_unrelated = find_wrapping(head)
    if is_consul:
        hint = "restore it with consul snapshot restore; bao-backup reads Raft snapshots of OpenBao and Vault"
        return NotASnapshotError(doing, "this is a Consul snapshot", hint=hint)
    if layers and not is_unrelated:
        file = source.stored.key
        fetch = ""
        if source.store.location:
            file = file.rpartition("/")[2]
            fetch = f"{source.command('download', '--unverified', source.stored.key, f'./{file}')} && "
        why = f"not checked: another program packed it ({', then '.join(layer.name for layer in layers)})"
        if head.startswith(AGE_MAGIC):
            why += ", and no --identity is given"
        hint = f"unpack it, then use {unpacked_name(file)}: {fetch}{unpack_command(layers, file)}"
        return SnapshotPackedError(doing, why, hint=hint)
    if is_unrelated or not GZIP_MAGIC.startswith(head[: len(GZIP_MAGIC)]):
        hint = "this is not a snapshot, or is packed in an unknown format; the `file` command may identify it"
        return ArchiveError(f"verify {source.name}", error.why, hint=hint)
    return None


def _reread(source: SnapshotSource, first_read: ArchiveReader) -> tuple[bool, bool]:
    """Read the object again, and return (whether the reads agree, whether the snapshot is intact).

    They agree if the whole object arrives, and starts with the bytes of `first_read`.
    """
    reader = ArchiveReader(with_inventory=False)
    meter = StreamMeter()
    prefix_check = _PrefixCheck(first_read)
    for chunk in prefix_check.watch(meter.count(stored_chunks(source.store, source.stored, source.context))):
        if source.receipt is None:
            with suppress(ArchiveError):  # `finish` raises it again
                reader.feed(chunk)
    reads_agree = meter.size == source.stored.size and prefix_check.matches
    if source.receipt is not None:  # a newer version may have verified a format that this one refuses
        return reads_agree, meter.fingerprint == source.receipt.stored
    try:
        reader.finish()
    except ArchiveError:
        return reads_agree, False
    return reads_agree, True


def open_download(
    store: Readable, key: str, context: RunContext, recorder: DamageRecorder | None = None
) -> SnapshotSource:
    """Open a backup for download. Without a readable receipt, only its own checksums are verified."""
    stored = find_object(store, key, recorder or DamageRecorder())
    notice = f"{key} has no receipt"
    try:
        receipt = find_receipt(store, key)
    except ObjectArchivedError:
        receipt = None
        notice = f"warning: the receipt of {key} is archived"
    if receipt is None:
        context.reporter.report(f"{notice}: verified against its internal checksums only")
    return SnapshotSource(store, stored, context, receipt, recorder)


def download(source: SnapshotSource, write: Callable[[bytes], object]) -> Contents:
    """Report the start of a download, and read it like `read_contents`."""
    source.context.reporter.report(f"reading {source.name}")
    return read_contents(source, write)


def download_unverified(store: Store, key: str, write: Callable[[bytes], object], context: RunContext) -> int:
    """Pass each chunk of any object to `write`, and return its size. For packed and damaged snapshots."""
    size = 0
    for chunk in stored_chunks(store, store.head(key), context):
        write(chunk)
        size += len(chunk)
    return size
