"""Deletes statements without a backup: a lock kept them longer, or somebody pinned it too late."""

from __future__ import annotations

from collections.abc import Set as AbstractSet
from contextlib import suppress
from datetime import datetime

from bao_backup.core.catalog.holds import RELEASE_LASTS, RELEASES
from bao_backup.core.catalog.names import AttestationName, parse_attestation_key
from bao_backup.core.errors.storage import StorageError
from bao_backup.flows.backup.changes import list_between
from bao_backup.ports import Store


def delete_orphaned_statements(
    store: Store, folder: str, now: datetime | None, listed: AbstractSet[str] | None
) -> AbstractSet[str]:
    """Delete them, but the trace of `accept` and `unpin` only when its time is over.

    `listed` are the keys of an earlier listing. What they show is looked at again: a backup may have arrived.
    Returns the keys that were listed, here or earlier.
    """
    with suppress(StorageError):  # the next prune tries again
        if listed is None:
            listed = {stored.key for stored in store.list(folder)}
            store.delete_many(list(_orphans(listed, now)))
        elif before := _orphans(listed, now):
            near = list_between(store, min(before.values()), max(before.values()))
            store.delete_many([key for key in _orphans({each.key for each in near}, now) if key in before])
    return listed or set()


def _orphans(keys: AbstractSet[str], now: datetime | None) -> dict[str, str]:
    """The key of each statement to delete, with that of its missing backup."""

    def has_ended(name: AttestationName) -> bool:
        return name.what not in RELEASES or (now is not None and now - name.moment > RELEASE_LASTS)

    named = ((key, parse_attestation_key(key)) for key in keys)
    return {key: name.backup for key, name in named if name and name.backup not in keys and has_ended(name)}
