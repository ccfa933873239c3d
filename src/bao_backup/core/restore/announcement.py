"""Decides which restores a backup announces, and words the warning.

A restore itself notifies nobody, since a rehearsal is the same command. A backup knows its own servers.
"""

from collections.abc import Sequence
from datetime import datetime

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    RestoreEvent,
    RestoreRecordName,
    display_id,
    parse_restore_record_keys,
    restore_record_key,
)
from bao_backup.core.formatting import format_time
from bao_backup.core.restore.records import ANNOUNCED_WITHIN, RecordedRestore
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.storage.objects import Stored

_MAX_WORD_LENGTH = 100


def recent_records(
    objects: Sequence[Stored], prefix: str, previous: StoredBackup | None
) -> dict[RestoreRecordName, datetime]:
    """Return the restore records that may be news, oldest first, with the times at which they were stored.

    Those times are by the store's clock, like the backups'. The machine that restored may have a wrong one.
    """
    stored_at = {stored.key: stored.modified for stored in objects}
    names = parse_restore_record_keys(stored_at, prefix, RestoreEvent.SUCCEEDED)
    return {
        name: stored_at[restore_record_key(name)]
        for name in names
        if previous is None or name.moment >= previous.taken - ANNOUNCED_WITHIN
    }


def describe_own_restores(restores: Sequence[RecordedRestore], servers: Sequence[Server]) -> tuple[str, ...]:
    """Return a warning for each restore into one of these servers, newest first."""
    addresses = {server.address for server in servers}
    warnings = []
    for time, record in reversed(restores):
        # The records of earlier releases say too little, and an upgrade must raise no alert.
        if record is None or record.outcome is None or addresses.isdisjoint(record.servers):
            continue
        by = " as ".join(map(_as_word, (record.by or "").split(" as ", 1)))
        document = f" for the OpenBaoRestore {_as_word(record.document)}" if record.document else ""
        backup = _as_word(display_id(record.backup or ""))
        safety = _as_word(display_id(record.safety_backup or "none"))
        warnings.append(
            f"the cluster was restored at {format_time(time)} by {by}{document} from the backup {backup}"
            f" (outcome {_as_word(record.outcome)}, safety backup {safety})"
        )
    return tuple(warnings)


def _as_word(text: str) -> str:
    """Return a record's text as one quoted word, so that it cannot pose as a sentence or a command."""
    return shell.quote("_".join(text.split())[:_MAX_WORD_LENGTH])
