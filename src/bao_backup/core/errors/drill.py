"""Errors of a restore drill. A drill never touches the backup's source cluster."""

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.verification import (
    ArchiveError,
    ArchiveTruncatedError,
    DecryptedDiffersError,
    StoredDiffersError,
    VerificationError,
)


class DrillServerMissingError(ConfigurationError):
    """No available server binary can load the backup."""

    reason = "DrillServerMissing"
    default_hint = "set --server-binary to the same product as the backup, in the same or a newer version"


class NotIsolatedError(ConfigurationError):
    """The drill's server is not isolated, or its isolation cannot be verified. Nothing was loaded."""

    reason = "NotIsolated"
    default_hint = (
        "allow unprivileged user namespaces (on Ubuntu, with an AppArmor profile; a sysctl, seccomp or "
        "RestrictNamespaces may also block them), or run the drill on another machine"
    )


class DrillInconclusiveError(ConfigurationError):
    """The drill could not evaluate the backup: its server or this machine failed, or may have."""

    reason = "DrillInconclusive"
    default_hint = (
        "this does not mean that the backup is damaged; --verbose prints the end of the server's log"
    )


class MountsNotServedError(ConfigurationError):
    """The restored server is active, but does not serve some secret engines or auth methods."""

    reason = "MountsNotServed"
    default_hint = (
        "the backup is intact, but this server needs plugins for these mounts; --verbose prints its responses"
    )


class CanaryError(ConfigurationError):
    """A canary secret is missing from the backup, or has an unexpected value."""

    reason = "CanaryDiffers"
    default_hint = (
        "check the secret with bao-backup secrets get; correct the canary, or restore another backup"
    )


class DrillFailedError(VerificationError):
    """An otherwise working server rejects the backup, or does not become active after loading it."""

    reason = "DrillFailed"
    default_hint = "do not rely on this backup; --verbose prints the end of the server's log"


#: The reasons that show a stored backup to be damaged.
DAMAGE_REASONS = frozenset(
    error_type.reason
    for error_type in (
        ArchiveError,
        ArchiveTruncatedError,
        StoredDiffersError,
        DecryptedDiffersError,
        DrillFailedError,
    )
)
