"""Restore records: who restored which backup into which servers, and which OpenBaoRestore was attempted.

The report lists them, and the next backup announces them. They also let `repetition` recognise a document
that left no safety backup. `docs/reference/formats.md` has the format.
"""

from collections.abc import Collection, Iterable
from datetime import datetime, timedelta
from typing import Literal, NamedTuple

import msgspec

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    PRE_RESTORE_KIND,
    RestoreEvent,
    parse_restore_record_keys,
    restore_record_key,
)
from bao_backup.core.catalog.unmanaged import is_own_folder
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.values import Value

#: Readers read no more than this of a record.
MAX_RECORD_BYTES = 64 * 1024
#: Retention keeps this many records of each event, whatever their age: a document may stay in Git for years.
KEPT_RECORDS = 200
#: After this time a restore is no news, whoever has heard of it. A weekly copy must fit in.
ANNOUNCED_WITHIN = timedelta(days=14)


class RestoreRecord(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The body of a record. The key has its event and time."""

    restore: Literal[1] = 1
    #: The OpenBaoRestore's name. None for a restore by command.
    document: str | None = None
    #: The Raft addresses of the overwritten servers, if they are known.
    servers: tuple[str, ...] = ()
    #: The restored backup's key, or the name of its file. These four are None in an attempt's record, and in
    #: those of releases up to 0.11.0.
    backup: str | None = None
    #: The safety backup's key. Also None if there is none.
    safety_backup: str | None = None
    by: str | None = None
    #: The `reason` of the restore's result.
    outcome: str | None = None
    tool: str


class RecordedRestore(NamedTuple):
    """A restore that the servers have or may have applied. Its record is not authenticated."""

    time: datetime
    #: None if it cannot be read. Its key still shows that there was a restore.
    record: RestoreRecord | None

    @property
    def servers(self) -> tuple[str, ...]:
        """See `RestoreRecord.servers`."""
        return self.record.servers if self.record else ()


class FirstAttempt(NamedTuple):
    """What one target knows of an OpenBaoRestore that was attempted before."""

    #: When the document of that attempt was created.
    time: datetime
    #: The restores that have succeeded since, oldest first.
    later: tuple[RecordedRestore, ...]


def decode_restore_record(body: bytes, key: str) -> RestoreRecord:
    """Decode the record at `key`. Raises VerificationError, also for an unknown version."""
    try:
        return decode_json(body, RestoreRecord)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise VerificationError(f"read {key}", f"not a restore record: {error}") from None


def may_hold_records(backups: Iterable[StoredBackup]) -> bool:
    """Whether a folder with these backups may get records. The OpenBao operator would count them as backups.

    Safety backups prove nothing either way: after a disaster, they may be all that a new target has.
    """
    return is_own_folder([backup for backup in backups if backup.kind != PRE_RESTORE_KIND])


def surplus_records(keys: Collection[str], folder: str, before: datetime) -> list[str]:
    """Return the keys of the records in `folder` that retention deletes: the oldest ones of each event.

    Only records from `before` that time go, so that nightly rehearsals push no restore out of the report.
    """
    return [
        restore_record_key(name)
        for event in RestoreEvent
        for name in parse_restore_record_keys(keys, folder, event)[:-KEPT_RECORDS]
        if name.moment < before
    ]
