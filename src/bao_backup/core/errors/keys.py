"""Errors when a backup is opened with its keys. No error here holds a key, a share or a value."""

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.verification import VerificationError

_FULL_IMAGE_HINT = "a container needs the full image, not the slim one"
#: Belongs beside any advice to grant a cloud's permission to decrypt: the backups' identity takes snapshots.
SHARED_IDENTITY_WARNING = (
    "drills share their cloud identity with backups: once that identity may decrypt, it can read every secret"
)


class ExtraMissingError(ConfigurationError):
    """A library that only some commands need is not installed."""

    reason = "ExtraMissing"
    default_hint = f"{_FULL_IMAGE_HINT}; elsewhere, install the extra that provides the missing library"


def missing_extra_hint(extra: str) -> str:
    """Return the hint of an ExtraMissingError, which ends with the command that installs `extra`."""
    return f"{_FULL_IMAGE_HINT}; elsewhere, install the extra: pip install '/path/to/bao-backup[{extra}]'"


class KeysUnusableError(ConfigurationError):
    """The input is not a key, has too few shares, or is for another kind of seal."""

    reason = "KeysUnusable"
    default_hint = "use the unseal keys of the cluster that made the backup"


class SealUnsupportedError(ConfigurationError):
    """The seal needs a vendor's library or device, or the records have a form that cannot be opened here."""

    reason = "SealUnsupported"
    default_hint = "to read the backup, restore it into a server with that seal"


class KeyServiceError(ConfigurationError):
    """A transit server or a cloud's key service did not decrypt the encrypted root key."""

    reason = "KeyServiceFailed"
    default_hint = (
        "check the key service's address, and that the identity has permission to decrypt with the key"
    )


class SecretNotInBackupError(ConfigurationError):
    """The backup has no such namespace, mount, secret, version or field."""

    reason = "SecretNotInBackup"
    default_hint = "run bao-backup secrets list to see what the backup contains"


class SecretNotWrittenError(ConfigurationError):
    """A running server did not accept the secret, or its current version could not be read."""

    reason = "SecretNotWritten"
    default_hint = (
        "check the address and the secrets engine, and that the token has permission to read and write the "
        "secret"
    )
    #: The hint if the token lacks a permission. It may be the document's, which must not get any more.
    denied_hint = (
        "use another login, from bao login or --token-file; bao-backup secrets restore"
        " --help lists all required permissions"
    )


class KeysRefusedError(VerificationError):
    """The keys are well formed, but do not open this backup."""

    reason = "KeysRefused"
    default_hint = "use the keys that this cluster had when the backup was taken: a rekey changes them"
    #: Never advises the key that the backup names, because a forged archive names its own.
    automatic_seal_hint = (
        "use the key of your own servers' seal, as it was when the backup was taken; the key may be "
        "mistyped, replaced or deleted, its alias may have moved, or a transit key's min_decryption_version "
        "may have been raised"
    )


class ArchiveForgedError(VerificationError):
    """The checksums agree, but the cluster did not seal them: somebody else made or changed the archive."""

    reason = "ArchiveForged"
    default_hint = (
        "do not restore this backup; find out who has write access to the store, and take another backup"
    )


class RecordsUnreadableError(VerificationError):
    """The keys open the backup, but some of its records fail their authentication."""

    reason = "RecordsUnreadable"
    default_hint = (
        "take another backup and open it with bao-backup prove; if that fails too, the server's data is "
        "damaged"
    )


class IdentityError(ConfigurationError):
    """None of the identities decrypts an encrypted backup. This does not imply damage."""

    reason = "IdentityMissing"
    default_hint = (
        "pass a recipient's private key with --identity FILE, or with identitySecretRef for a manager's "
        "restore"
    )


#: Drills get an identity of their own. Any other recipient's private key may belong in a safe.
DRILL_IDENTITY_HINT = (
    "give drills their own identity in spec.backup.restoreTest.identitySecretRef, add its public key to the "
    "target's recipients, and take a new backup"
)
