"""Proves that the keys at hand open a backup, and that its cluster made it."""

from __future__ import annotations

import hashlib

from bao_backup.core.attestations.opened import OpenedRecords
from bao_backup.core.barrier.proof import RecordOpener
from bao_backup.core.errors.keys import ArchiveForgedError, KeysUnusableError, RecordsUnreadableError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.members import META, STATE, read_sums
from bao_backup.core.snapshot.seal_blob import read_seal_blobs
from bao_backup.core.text import count_in_words
from bao_backup.core.values import Value
from bao_backup.flows.barrier.entries import SnapshotReading
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.verify.damage import clear_damage, record_damage
from bao_backup.flows.verify.source import SnapshotSource


class ProvenBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The result of opening a whole backup."""

    contents: Contents
    #: The key generation: SHA-256 of the stored seal blob.
    key_generation: str
    records: OpenedRecords


def prove(source: SnapshotSource, unsealed: Unsealed, *, counted: bool = False) -> ProvenBackup:
    """Open every record, and the sealed checksums.

    With `counted`, the contents have an inventory. Records that cannot be decrypted are only counted: see
    `raise_if_unreadable`. Raises the errors of `check_origin` and of `read_chunks`.
    """
    source.context.reporter.report("the keys open the root key and the keyring; opening every record")
    opener = RecordOpener(unsealed.keyrings)
    reading = SnapshotReading(source, counted=counted)
    for batch in reading:
        opener.take(batch)
    check_origin(source, reading, unsealed)
    records = opener.finish()
    _clear_damage(source, records)
    return ProvenBackup(
        contents=reading.contents,
        key_generation=hashlib.sha256(unsealed.barrier.seal_blob).hexdigest(),
        records=records,
    )


def raise_if_unreadable(source: SnapshotSource, records: OpenedRecords) -> None:
    """If records failed their authentication, record the damage and raise RecordsUnreadableError."""
    if records.unreadable:
        why = f"authentication failed for {count_in_words(records.unreadable, 'record')}"
        raise record_damage(source, RecordsUnreadableError(f"open every record of {source.name}", why))


def check_origin(source: SnapshotSource, reading: SnapshotReading, unsealed: Unsealed) -> None:
    """Compare the checksums with those that the cluster sealed. Anybody can make the plain ones.

    Records the backup as damaged and raises ArchiveForgedError if they differ. Raises KeysUnusableError if
    they need another key than the root key did.
    """
    doing = f"verify {source.stored.key} against its sealed checksums"
    blobs = read_seal_blobs(reading.sealed_sums)
    text = unsealed.seal_key.decrypt(blobs)
    others = {blob.key_id for blob in blobs if blob.key_id} - {blob.key_id for blob in unsealed.barrier.blobs}
    if text is None and others:
        why = (
            f"not checked: the checksums are sealed with the key {', '.join(sorted(others))}, which was not "
            "provided"
        )
        hint = (
            "repeat the option with that key; if the cluster never had that key, somebody else made the "
            "archive"
        )
        raise KeysUnusableError(doing, why, hint=hint)
    why = (
        "the cluster's keys do not decrypt the checksums"
        if text is None
        else _compare_sums(text, reading.contents)
    )
    if why:
        raise record_damage(source, ArchiveForgedError(doing, why))


def _compare_sums(text: bytes, contents: Contents) -> str:
    """Why these are not the archive's checksums. Empty if they are."""
    try:
        sums = read_sums(text)
    except ArchiveError:
        return "the sealed data is not a list of checksums"
    same = sums == {name: contents.members[name] for name in (META, STATE)}
    return "" if same else "the checksums belong to another archive"


def _clear_damage(source: SnapshotSource, records: OpenedRecords) -> None:
    """Delete a record of damage that this proof rules out. A closed namespace may still hold that damage."""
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
