"""Finds out whether a bucket lacks the default lock that its target's `s3.objectLock` declares."""

from typing import NamedTuple

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import PartialSuccessError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.facts import NO_DEFAULT_LOCK, NO_DEFAULT_LOCK_HINT
from bao_backup.ports import Store


class LockCheck(NamedTuple):
    """What a run found out about its bucket's default lock."""

    warnings: tuple[str, ...] = ()
    #: Set if the lock is missing. `warnings` has its message.
    error: PartialSuccessError | None = None
    #: Whether the bucket's settings were unavailable.
    is_unchecked: bool = False

    @property
    def repetitions(self) -> tuple[str, ...]:
        """The warnings that repeat the finding `LockMissing`."""
        return self.warnings if self.error else ()


def check_default_lock(store: Store, target: Target) -> LockCheck:
    """Return a warning and an error if the target relies on a default lock, and the bucket reports none.

    Settings that the identity may not read prove nothing. Any other failure to read them is a warning.
    """
    if not target.relies_on_default_lock:
        return LockCheck()
    try:
        facts = store.describe()
    except StorageError as error:
        warning = f"cannot check whether {store.location} locks new objects: {error.why}"
        return LockCheck((warning,), is_unchecked=True)
    if not facts.lacks_default_lock:
        return LockCheck()
    missing = PartialSuccessError(
        f"lock the backups in {store.location}", NO_DEFAULT_LOCK, hint=NO_DEFAULT_LOCK_HINT
    )
    return LockCheck((missing.message,), missing)
