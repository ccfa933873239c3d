"""The flow of `prove`: verifies that the provided keys open a backup, and that its cluster created it."""

import hashlib

from bao_backup.core.attestations.opened import OpenedRecords
from bao_backup.core.barrier.proof import RecordOpener
from bao_backup.core.errors.keys import ArchiveForgedError, KeysUnusableError, RecordsUnreadableError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.formatting import format_count
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.members import META, STATE, parse_sums
from bao_backup.core.snapshot.seal_blob import read_seal_blobs
from bao_backup.core.values import Value
from bao_backup.flows.barrier.entries import RecordStream
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.verify.damage import clear_damage, record_damage
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports import Detail


class ProvenBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The result of opening a whole backup."""

    contents: Contents
    #: The key generation: SHA-256 of the stored seal blob.
    key_generation: str
    records: OpenedRecords


def prove(source: SnapshotSource, unsealed: Unsealed, *, with_inventory: bool = False) -> ProvenBackup:
    """Decrypt every record, and verify the sealed checksums.

    `with_inventory` adds an inventory to the contents. Records that cannot be decrypted are only counted: see
    `raise_if_unreadable`. Raises the errors of `check_origin` and of `read_chunks`.
    """
    source.context.reporter.report(Detail("the keys open the root key and the keyring; opening every record"))
    opener = RecordOpener(unsealed.keyrings)
    stream = RecordStream(source, with_inventory=with_inventory)
    for batch in stream:
        opener.feed(batch)
    check_origin(source, stream, unsealed)
    records = opener.finish()
    _clear_damage(source, records)
    return ProvenBackup(
        contents=stream.contents,
        key_generation=hashlib.sha256(unsealed.barrier.seal_blob).hexdigest(),
        records=records,
    )


def raise_if_unreadable(source: SnapshotSource, records: OpenedRecords) -> None:
    """If records failed their authentication, record the damage and raise RecordsUnreadableError."""
    if records.unreadable:
        why = f"authentication failed for {format_count(records.unreadable, 'record')}"
        raise record_damage(source, RecordsUnreadableError(f"open every record of {source.name}", why))


def check_origin(source: SnapshotSource, stream: RecordStream, unsealed: Unsealed) -> None:
    """Verify that the cluster created the archive, by comparing its checksums with the sealed ones.

    Anyone can forge the plain checksums, but sealing them needs the seal key. `stream` must have been read to
    its end.

    Marks the backup as damaged and raises ArchiveForgedError if the checksums differ. Raises
    KeysUnusableError if the checksums and the root key were sealed with different keys, and the key for the
    checksums was not provided.
    """
    doing = f"verify {source.stored.key} against its sealed checksums"
    blobs = read_seal_blobs(stream.sealed_sums)
    plaintext = unsealed.seal_key.decrypt(blobs)
    sums_key_ids = {blob.key_id for blob in blobs if blob.key_id}
    other_key_ids = sums_key_ids - {blob.key_id for blob in unsealed.barrier.blobs}
    if plaintext is None and other_key_ids:
        key_names = ", ".join(sorted(other_key_ids))
        why = f"not checked: the checksums are sealed with the key {key_names}, which was not provided"
        hint = (
            "repeat the option with that key; if the cluster never had that key, somebody else made the "
            "archive"
        )
        raise KeysUnusableError(doing, why, hint=hint)
    why = (
        "the cluster's keys do not decrypt the checksums"
        if plaintext is None
        else _describe_sums_mismatch(plaintext, stream.contents)
    )
    if why:
        raise record_damage(source, ArchiveForgedError(doing, why))


def _describe_sums_mismatch(plaintext: bytes, contents: Contents) -> str:
    """Return why the decrypted checksums are not the archive's, or "" if they are."""
    try:
        sums = parse_sums(plaintext)
    except ArchiveError:
        return "the sealed data is not a list of checksums"
    matches = sums == {name: contents.members[name] for name in (META, STATE)}
    return "" if matches else "the checksums belong to another archive"


def _clear_damage(source: SnapshotSource, records: OpenedRecords) -> None:
    """Remove the backup's "damaged" mark if decrypting its records has disproved the damage.

    A mark for unreadable records stays if the keys of a sealed namespace were not provided, since the damage
    may be in that namespace.
    """
    if records.unreadable:
        return
    ruled_out = (ArchiveForgedError,) if records.closed else (ArchiveForgedError, RecordsUnreadableError)
    try:
        remaining = clear_damage(source, *ruled_out)
    except StorageError as error:
        source.context.reporter.report(
            f"warning: the backup may still be recorded as damaged: {error.message}"
        )
        return
    if remaining is not None:
        source.context.reporter.report(
            f"warning: the backup is still recorded as damaged: {remaining.message}"
        )
