"""Errors for a backup that fails verification."""

from bao_backup.core.errors.base import BaoBackupError


class VerificationError(BaoBackupError):
    """A backup or its data is not as expected."""

    exit_code = 6
    reason = "VerificationFailed"
    default_hint = "this does not show whether the stored data is intact; check that with bao-backup verify"


class ArchiveError(VerificationError):
    """The bytes are not one whole, consistent snapshot archive."""

    reason = "ArchiveCorrupt"
    default_hint = (
        "the snapshot was not stored; check whether the server restarted, or whether a proxy closes "
        "connections"
    )
    transient = True


class ArchiveTruncatedError(ArchiveError):
    """The archive is incomplete. The part that arrived is correct."""

    reason = "ArchiveTruncated"


class StoredDiffersError(VerificationError):
    """The stored object differs from the data that was sent, or from its receipt."""

    reason = "StoredDiffers"
    default_hint = (
        "do not restore this backup; find out who else writes to the bucket, and take another backup"
    )


class DecryptedDiffersError(StoredDiffersError):
    """An encrypted object matches its receipt, but does not decrypt to the receipt's snapshot."""

    reason = "DecryptedDiffers"


class UntrustedBackupError(VerificationError):
    """No trusted key signed the backup's receipt, so the backup does not count as a good one."""

    reason = "BackupNotTrusted"
    default_hint = (
        "check that the trusted keys include your signing key from the time of the backup, and never take a "
        "key from the store; if they do, choose another backup, and find out who else writes to the store"
    )


class ReceiptVersionError(VerificationError):
    """The receipt has a version that this program does not know. The receipt is not changed."""

    reason = "ReceiptTooNew"
    default_hint = "use the version of bao-backup that wrote the receipt, or a newer one"
