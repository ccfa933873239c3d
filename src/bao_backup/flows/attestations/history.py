"""Saves receipts and attestations in the history before their deletion, and reads them back."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime

from bao_backup import __version__
from bao_backup.core.attestations.history import (
    MAX_HISTORY_RECORD_BYTES,
    HistoryEntry,
    HistoryRecord,
    decode_record,
    encode_records,
)
from bao_backup.core.attestations.statement import MAX_ATTESTATION_BYTES, AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import is_broken
from bao_backup.core.catalog.names import (
    HistoryName,
    attestation_key,
    history_key,
    parse_attestation_keys,
    parse_history_key,
    receipt_key,
)
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES
from bao_backup.core.errors.storage import ObjectExistsError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.policy import EVIDENCE_DAYS
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.storage.read import Readable, read_small
from bao_backup.ports import Store

#: The kinds of attestations that the history keeps, with their size limits. Only `taken` holds a receipt.
_MAX_BYTES_BY_KIND: dict[str, int] = dict.fromkeys(
    (
        AttestationKind.VERIFIED,
        AttestationKind.OPENED,
        AttestationKind.DRILLED,
        AttestationKind.DAMAGED,
        AttestationKind.DISCARDED,
    ),
    256 * 1024,
)
_MAX_BYTES_BY_KIND[AttestationKind.TAKEN] = MAX_ATTESTATION_BYTES


def collect_history_entry(
    store: Readable, backup: StoredBackup, receipt: bytes | None = None
) -> tuple[HistoryEntry, list[StorageError]]:
    """Read a backup's receipt and attestations into a history entry. Also returns the read errors.

    Pass `receipt` if it has been read already.
    """
    size_limits = {
        attestation_key(*name): _MAX_BYTES_BY_KIND[name.kind]
        for name in parse_attestation_keys(backup.attestations, _MAX_BYTES_BY_KIND)
    }
    bodies = {} if receipt is None else {receipt_key(backup.key): receipt}
    if receipt is None and (backup.proven or is_broken(backup)):
        size_limits[receipt_key(backup.key)] = MAX_RECEIPT_BYTES
    errors = []
    for key, max_bytes in size_limits.items():
        try:
            body = read_small(store, key, max_bytes)
            if len(body) <= max_bytes:
                bodies[key] = body
        except ObjectNotFoundError:
            continue
        except StorageError as error:
            errors.append(error)
            if error.transient:
                break
    objects = _texts_by_suffix(backup.key, bodies)
    entry = HistoryEntry(
        key=backup.key, size=backup.size, modified=backup.modified, lost=backup.lost, objects=objects
    )
    return entry, errors


def _texts_by_suffix(backup_key: str, bodies: Mapping[str, bytes]) -> dict[str, str]:
    """Convert objects to the form in a history entry: as text, keyed by what follows the backup's key.

    Bytes that are not UTF-8 are replaced. Such an object was invalid anyway.
    """
    return {
        key.removeprefix(backup_key): body.decode(errors="replace") for key, body in sorted(bodies.items())
    }


def write_history_entries(store: Store, entries: Iterable[HistoryEntry], now: datetime, days: int) -> None:
    """Write the entries of one folder into its history, to be kept for `days`. Raises StorageError."""
    for key, body in encode_records(entries, now, days, f"bao-backup {__version__}").items():
        with suppress(ObjectExistsError):  # the key has the digest of the body
            store.create(key, body)


def save_attestation_to_history(store: Store, backup: Stored, key: str, now: datetime) -> None:
    """Save an attestation that is about to be deleted while its backup stays. Raises StorageError."""
    objects = _texts_by_suffix(backup.key, {key: read_small(store, key, MAX_ATTESTATION_BYTES)})
    entry = HistoryEntry(
        key=backup.key, size=backup.size, modified=backup.modified, deleted=False, objects=objects
    )
    write_history_entries(store, [entry], now, EVIDENCE_DAYS)


def read_history_record(store: Readable, name: HistoryName) -> HistoryRecord:
    """Read one record. Raises VerificationError and StorageError."""
    body = read_small(store, history_key(name), MAX_HISTORY_RECORD_BYTES)
    return decode_record(body, name)


def find_emptying_discard(
    store: Readable, prefix: str, listed: Iterable[Stored] | None = None
) -> datetime | None:
    """Return when `discard` deleted the folder's last backup, if the newest history record says so.

    `listed` is the folder's listing, if the caller has one. An unreadable history gives None, so that the
    empty folder is reported as a loss.
    """
    with suppress(StorageError, VerificationError):
        objects = listed or store.list(f"{prefix}/history")
        records = {
            name: stored.modified for stored in objects if (name := parse_history_key(stored.key, prefix))
        }
        newest = max(records.values(), default=None)
        # A store's times may be whole seconds, which several records share.
        for name, modified in records.items():
            if modified == newest and any(entry.last for entry in read_history_record(store, name).backups):
                return modified
    return None


class HistoryEntryStore:
    """A `Readable` view of a history entry, so that the same code evaluates stored and deleted backups."""

    location = ""

    def __init__(self, entry: HistoryEntry) -> None:
        self._entry = entry
        self._bodies = {entry.key + suffix: text.encode() for suffix, text in entry.objects.items()}

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:  # noqa: ARG002 - it never changes
        """See `Store.get`."""
        return iter([self._body(key)])

    def head(self, key: str) -> Stored:
        """See `Store.head`."""
        return Stored(key=key, size=len(self._body(key)), modified=self._entry.modified)

    def list(self, prefix: str) -> Iterator[Stored]:
        """See `Store.list`. The snapshot itself is listed, though it cannot be read."""
        entry = self._entry
        if entry.key.startswith(f"{prefix}/"):
            if not entry.lost:
                yield Stored(key=entry.key, size=entry.size, modified=entry.modified)
            yield from map(self.head, sorted(self._bodies))

    def _body(self, key: str) -> bytes:
        if key not in self._bodies:
            raise ObjectNotFoundError(f"read {key}", "not found in the history")
        return self._bodies[key]
