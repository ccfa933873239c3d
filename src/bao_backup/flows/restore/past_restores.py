"""Recognises a cluster's past restores by their safety backups."""

from collections.abc import Callable, Iterable, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import PRE_RESTORE_KIND
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.compatibility import is_from_other_servers
from bao_backup.core.secrets.revoked import BackupLogins, backups_between, describe_restore_between
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.verify.source import find_receipt


def find_safety_backup(
    store: Readable, backups: Iterable[StoredBackup], members: Sequence[str] | None
) -> StoredBackup | None:
    """Return the first safety backup among `backups` that may be from the Raft `members`, or None."""
    for backup in backups:
        if backup.kind == PRE_RESTORE_KIND and not _was_taken_from_other_servers(store, backup.key, members):
            return backup
    return None


def check_restores_between(
    store: Readable, list_backups: Callable[[], Sequence[StoredBackup]], old: BackupLogins, new: BackupLogins
) -> str | None:
    """Return a warning if the cluster was restored between two backups, or if the store fails."""
    try:
        between = backups_between(list_backups(), old, new)
        oldest = find_safety_backup(store, between, (*old.servers, *new.servers))
    except (StorageError, VerificationError) as error:
        return f"not checked: whether another restore lies between OLD and NEW: {error.summary}"
    return describe_restore_between(oldest) if oldest else None


def _was_taken_from_other_servers(store: Readable, key: str, members: Sequence[str] | None) -> bool:
    """Whether the receipt of the backup `key` names only servers outside the Raft `members`.

    A restore with --to leaves the safety backup of those other servers in the cluster's folder.
    """
    receipt = find_receipt(store, key)
    return receipt is not None and is_from_other_servers(receipt.snapshot.servers, members)
