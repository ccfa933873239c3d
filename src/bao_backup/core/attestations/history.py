"""The history: copies of deleted receipts and attestations, so that `report` can cover pruned backups.

A record makes no claim of its own. It holds the objects byte for byte, with their signatures, so pruning
needs no signing key. `docs/reference/formats.md` has the format.
"""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from hashlib import sha256

import msgspec
from msgspec.structs import replace

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.names import HistoryName, history_key, parse_history_key, relocate_key
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.storage.settings import MIB
from bao_backup.core.values import Moment, Value

HISTORY_VERSION = 1
#: Once a record reaches this size, the next backup starts a new one.
_TARGET_RECORD_BYTES = 2 * MIB
#: Readers reject a larger record.
MAX_HISTORY_RECORD_BYTES = 32 * MIB
#: One prune deletes at most this many records, oldest first.
_MAX_EXPIRED_PER_PRUNE = 200


class HistoryEntry(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One backup as it was listed, with the contents of its receipt and attestations."""

    key: str
    size: int
    modified: Moment
    #: Only its receipt was left.
    lost: bool = False
    #: False: the backup stayed, and only these objects were deleted.
    deleted: bool = True
    #: Whether `discard` left the folder without any backup.
    last: bool = False
    #: The objects' contents, by the suffix after the backup's key: ".json" is the receipt.
    objects: dict[str, str]


class HistoryRecord(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The backups of one deletion."""

    history: int = HISTORY_VERSION
    time: Moment
    tool: str
    backups: tuple[HistoryEntry, ...]


class _RecordVersion(msgspec.Struct):
    history: int


def encode_records(entries: Iterable[HistoryEntry], now: datetime, days: int, tool: str) -> dict[str, bytes]:
    """Encode the entries of one folder as history records, and return each record's body by its key.

    `days` is how long the records must be kept, and becomes part of their keys. `tool` is this program's name
    and version.
    """
    records = {}
    for batch in _batch_by_size(entries):
        record = HistoryRecord(time=now, tool=tool, backups=batch)
        body = msgspec.json.format(msgspec.json.encode(record)) + b"\n"
        folder = batch[0].key.rpartition("/")[0]
        records[history_key(HistoryName(folder, now, days, _digest(body)))] = body
    return records


def _batch_by_size(entries: Iterable[HistoryEntry]) -> Iterator[tuple[HistoryEntry, ...]]:
    batch: list[HistoryEntry] = []
    size = 0
    for entry in entries:
        batch.append(entry)
        size += sum(map(len, entry.objects.values()))
        if size >= _TARGET_RECORD_BYTES:
            yield tuple(batch)
            batch = []
            size = 0
    if batch:
        yield tuple(batch)


def decode_record(body: bytes, name: HistoryName) -> HistoryRecord:
    """Decode a record, and check its digest and time against its name. Raises VerificationError."""
    doing = f"read {history_key(name)}"
    if len(body) > MAX_HISTORY_RECORD_BYTES or _digest(body) != name.digest:
        raise VerificationError(doing, "the record's digest does not match its name")
    try:
        if (version := msgspec.json.decode(body, type=_RecordVersion).history) != HISTORY_VERSION:
            raise VerificationError(doing, f"unsupported version {version}, expected {HISTORY_VERSION}")
        record = decode_json(body, HistoryRecord)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise VerificationError(doing, f"not a history record: {error}") from None
    if record.time.replace(microsecond=0) != name.moment:
        raise VerificationError(doing, "the record's time does not match its name")
    entries = (replace(entry, key=relocate_key(name.prefix, entry.key)) for entry in record.backups)
    return replace(record, backups=tuple(entries))


def expired_records(keys: Iterable[str], folder: str, now: datetime, days: int) -> list[str]:
    """Return the keys of the expired history records in `folder`, oldest first, up to a limit per prune.

    A record's key contains the retention period with which it was written. The record expires once it is
    older than both that period and `days`. So a prune that runs without the cluster's document deletes
    nothing that the document meant to keep.
    """
    names = (name for key in keys if (name := parse_history_key(key, folder)))
    expired = (name for name in names if now - name.moment > timedelta(days=max(days, name.days)))
    return sorted(map(history_key, expired))[:_MAX_EXPIRED_PER_PRUNE]


def _digest(body: bytes) -> str:
    return sha256(body).hexdigest()[:16]
