"""Finds out whether a bucket lacks the default lock that its target's `s3.objectLock` declares."""

from collections.abc import Callable

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import PartialSuccessError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.facts import NO_DEFAULT_LOCK, NO_DEFAULT_LOCK_HINT
from bao_backup.ports import Store


def find_missing_lock(
    store: Store, target: Target, warn: Callable[[str], None]
) -> PartialSuccessError | None:
    """Warn and return an error if the target relies on a default lock, and the bucket reports none.

    Settings that the identity may not read prove nothing. Any other failure to read them is a warning.
    """
    if not target.relies_on_default_lock:
        return None
    try:
        facts = store.describe()
    except StorageError as error:
        warn(f"cannot check whether {store.location} locks new objects: {error.why}")
        return None
    if not facts.lacks_default_lock:
        return None
    missing = PartialSuccessError(
        f"lock the backups in {store.location}", NO_DEFAULT_LOCK, hint=NO_DEFAULT_LOCK_HINT
    )
    warn(missing.message)
    return missing
