"""Errors of stores.

Code that catches an upper type (StorageLoginError) also catches the types below it (StorageExpiredError).
The reason is always that of the finer type.
"""

from __future__ import annotations

from datetime import datetime

from bao_backup.core.errors.base import BaoBackupError


class StorageError(BaoBackupError):
    """The object store failed."""

    exit_code = 5
    reason = "StorageFailed"
    default_hint = "check spec.backup.target or --target, and the store's own log"

    #: How often the request was retried.
    retries = 0
    #: An upload failed by chance, and the store could not retry without its data. A new upload may succeed.
    restartable = False


class StorageDeniedError(StorageError):
    """The store accepts our identity, but denies the request."""

    reason = "StorageDenied"
    default_hint = "the credentials need to put, get, list and delete objects below the prefix"


class ObjectLockedError(StorageDeniedError):
    """An object lock, a hold or a retention policy protects the object from changes."""

    reason = "ObjectLocked"
    default_hint = "this is no fault: wait until the object's retention ends, or remove the hold"

    #: The end of the lock, if the store told it.
    until: datetime | None = None


class StorageLoginError(StorageError):
    """The store does not accept the credentials."""

    reason = "StorageLoginFailed"
    default_hint = "check the credentials: they may be wrong, expired, or for another account"


class StorageExpiredError(StorageLoginError):
    """The credentials have expired: a session, a token or a signature."""

    reason = "StorageLoginExpired"
    default_hint = (
        "provide fresh credentials, or find out why they are not renewed; check this machine's clock"
    )


class StorageClockError(StorageLoginError):
    """The clocks of this machine and of the store differ too much."""

    reason = "StorageClockSkewed"
    default_hint = "synchronize this machine's clock (NTP)"


class StorageRegionError(StorageError):
    """The bucket is in another region, or at another endpoint."""

    reason = "StorageWrongRegion"
    default_hint = "correct spec.backup.target: region and endpoint; or the same in the URL of --target"


class BucketNotFoundError(StorageError):
    """The bucket, container or folder does not exist."""

    reason = "BucketNotFound"
    default_hint = (
        "if it held backups, check first that its disk is mounted and its name is right: a new one would be"
        " empty; otherwise create it, since bao-backup never does"
    )


class CopiesMissingError(StorageError):
    """The second target does not have all good backups yet."""

    reason = "CopiesMissing"
    default_hint = "run it again: it goes on with the next backup"


class BackupsMissingError(StorageError):
    """The folder had backups, and is empty now: its disk is probably not mounted."""

    reason = "BackupsMissing"
    default_hint = (
        "mount the disk; if the backups were removed on purpose, start a backup by hand: bao-backup trigger"
    )


class ObjectNotFoundError(StorageError):
    """No object has this key."""

    reason = "ObjectNotFound"
    default_hint = "bao-backup list shows the backups"


class ObjectExistsError(StorageError):
    """A create-only write found an existing object with this key."""

    reason = "ObjectExists"
    default_hint = "nothing was overwritten"


class ObjectChangedError(StorageError):
    """The object has changed since it was read."""

    reason = "ObjectChanged"
    default_hint = "somebody else writes to this prefix; run it again"


class ReadingsDifferError(StorageError):
    """One reading of an object failed its checks, and a second one returned other bytes."""

    reason = "ReadingsDiffer"
    default_hint = "run it again; if it repeats, look for a proxy, a network or a disk that changes data"
    transient = True


class StorageUnreachableError(StorageError):
    """No connection to the store: DNS, a route or the port failed."""

    reason = "StorageUnreachable"
    default_hint = "check the target's endpoint, DNS and network policies"
    transient = True


class StorageUntrustedError(StorageError):
    """The store's certificate does not verify."""

    reason = "StorageUntrusted"
    default_hint = "add its CA as caCert to the credentials"


class StorageUnavailableError(StorageError):
    """The store cannot answer now: 5xx, a timeout, or too many requests."""

    reason = "StorageUnavailable"
    default_hint = "try again later; if it lasts, ask the store's operator"
    transient = True


class StorageThrottledError(StorageUnavailableError):
    """The store asks for fewer requests."""

    reason = "StorageThrottled"
    default_hint = "try again later; if it lasts, spread the schedules (jitterSeconds) or raise the limits"
    transient = True


class StorageFullError(StorageError):
    """No space is left, or a quota is reached."""

    reason = "StorageFull"
    default_hint = "free or add space, or lower spec.backup.retention and run bao-backup prune"


class StorageQuotaError(StorageFullError):
    """A quota is reached. The store itself may have space."""

    reason = "StorageQuotaReached"
    default_hint = "raise the quota, or lower spec.backup.retention and run bao-backup prune"


class StorageKeyError(StorageError):
    """The key that encrypts the objects is missing, disabled, or not allowed for us."""

    reason = "StorageKeyUnusable"
    default_hint = "check the key in the key management service: its state, and who may use it"


class ObjectArchivedError(StorageError):
    """The object is in an archive tier, and must be restored from there first."""

    reason = "ObjectArchived"
    default_hint = "restore it from the archive tier first, and let no bucket rule archive backups"
