"""Storage errors.

Catching a base class (StorageLoginError) also catches its subclasses (StorageExpiredError). The reason is
always that of the subclass.
"""

from datetime import datetime
from typing import ClassVar

from bao_backup.core.errors.base import BaoBackupError, PartialSuccessError


class StorageError(BaoBackupError):
    """The object store failed."""

    exit_code = 5
    reason = "StorageFailed"
    default_hint = "check spec.backup.target or --target, and the store's logs"

    #: How often the request was retried.
    retries = 0
    #: An upload hit a transient failure, and the store no longer had the data to retry. A new upload may
    #: succeed.
    restartable = False


class StorageDeniedError(StorageError):
    """The store accepts our identity, but denies the request."""

    reason = "StorageDenied"
    default_hint = "grant the credentials the permissions that bao-backup policy store prints"


class ObjectLockedError(StorageDeniedError):
    """An object lock, a hold or a retention policy protects the object from changes."""

    reason = "ObjectLocked"
    default_hint = "wait until the object's retention period ends, or until its legal hold is lifted"

    #: When the lock expires, if the store reported it.
    until: datetime | None = None


class StorageLoginError(StorageError):
    """The store does not accept the credentials."""

    reason = "StorageLoginFailed"
    default_hint = "check the credentials: they may be wrong, expired, or for another account"


class StorageExpiredError(StorageLoginError):
    """The credentials have expired: a session, a token or a signature."""

    reason = "StorageLoginExpired"
    default_hint = "provide new credentials, or find out why they are not renewed; check this machine's clock"


class StorageClockError(StorageLoginError):
    """The clocks of this machine and of the store differ too much."""

    reason = "StorageClockSkewed"
    default_hint = "synchronize this machine's clock (NTP)"


class StorageRegionError(StorageError):
    """The bucket is in another region, or at another endpoint."""

    reason = "StorageWrongRegion"
    default_hint = "correct the region and endpoint in spec.backup.target, or in the --target URL"


class BucketNotFoundError(StorageError):
    """The bucket, container or folder does not exist."""

    reason = "BucketNotFound"
    default_hint = (
        "check the bucket's name and endpoint, or that the folder's disk is mounted; if the target is new, "
        "create it yourself"
    )


class CopiesMissingError(StorageError):
    """The second target does not have all good backups yet."""

    reason = "CopiesMissing"
    default_hint = "run the command again to copy the remaining backups"


class BackupsMissingError(StorageError):
    """The folder had backups, and is empty now: its disk is probably not mounted."""

    reason = "BackupsMissing"
    default_hint = (
        "mount the disk; if the backups were removed on purpose, start a backup manually: bao-backup trigger"
    )


class ObjectNotFoundError(StorageError):
    """No object has this key."""

    reason = "ObjectNotFound"
    default_hint = "run bao-backup list to see the available backups"


class ObjectExistsError(StorageError):
    """A create-only write found an existing object with this key."""

    reason = "ObjectExists"
    default_hint = "nothing was overwritten"


class ObjectChangedError(StorageError):
    """The object has changed since it was read."""

    reason = "ObjectChanged"
    default_hint = "another process is writing to this prefix; try again"


class ReadingsDifferError(StorageError):
    """One read of an object failed verification, and a second read returned different bytes."""

    reason = "ReadingsDiffer"
    default_hint = "try again; if the error repeats, check for a proxy, network or disk that corrupts data"
    transient = True


class StorageUnreachableError(StorageError):
    """No connection to the store: DNS, a route or the port failed."""

    reason = "StorageUnreachable"
    default_hint = "check the target's endpoint, DNS, firewalls and network policies"
    transient = True


class StorageUntrustedError(StorageError):
    """The store's certificate does not verify."""

    reason = "StorageUntrusted"
    default_hint = (
        "add the store's CA certificate, or its own if it is self-signed, to the credentials as caCert; "
        "without a document, set AWS_CA_BUNDLE (S3) or SSL_CERT_FILE (any store) to that file"
    )


class StorageUnavailableError(StorageError):
    """The store is temporarily unavailable: 5xx, a timeout, or too many requests."""

    reason = "StorageUnavailable"
    default_hint = (
        "try again later; if requests keep timing out, check firewalls and network policies; if other errors "
        "persist, contact the store's administrator"
    )
    transient = True


class StorageThrottledError(StorageUnavailableError):
    """The store is rate-limiting requests."""

    reason = "StorageThrottled"
    default_hint = (
        "try again later; if the error persists, spread out the schedules (jitterSeconds) or raise the "
        "store's rate limits"
    )
    transient = True


#: A store does not know which of a cluster's targets it is. `core.run.full_target` has the hint for each.
_LOWER_RETENTION = (
    "lower the full target's own retention (for a secondary target, in spec.backup.secondaryTargets) "
    "and run bao-backup prune"
)


class StorageFullError(StorageError):
    """No space is left, or a quota is reached."""

    reason = "StorageFull"
    #: The part of the hint that applies to every target.
    relief: ClassVar[str] = "free up or add space"
    default_hint = f"{relief}, or {_LOWER_RETENTION}"


class StorageQuotaError(StorageFullError):
    """A quota is reached. The store itself may have space."""

    reason = "StorageQuotaReached"
    relief = "raise the quota"
    default_hint = f"{relief}, or {_LOWER_RETENTION}"


class StorageKeyError(StorageError):
    """The key that encrypts the objects is missing or disabled, or access to it is denied."""

    reason = "StorageKeyUnusable"
    default_hint = "check the key's state and permissions in the key management service"


class ObjectArchivedError(StorageError):
    """The object is in an archive tier, and must be restored from there first."""

    reason = "ObjectArchived"
    default_hint = (
        "restore the object from the archive tier first, and exclude backups from lifecycle rules that "
        "archive objects"
    )


class PinNotExemptError(PartialSuccessError):
    """The pin is stored, but the store's lifecycle rule deletes the backup before the pin ends."""

    reason = "PinNotExempt"
    default_hint = "fix the cause, and pin the backup again"
