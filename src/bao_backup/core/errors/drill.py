"""Errors of a restore drill. The cluster that the backup is of is never touched."""

from __future__ import annotations

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.verification import (
    ArchiveError,
    ArchiveTruncatedError,
    DecryptedDiffersError,
    StoredDiffersError,
    VerificationError,
)


class DrillServerMissingError(ConfigurationError):
    """There is no server program here that can load the backup."""

    reason = "DrillServerMissing"
    default_hint = "set --server-binary to the same product as the backup, in the same or a newer version"


class NotIsolatedError(ConfigurationError):
    """The drill's server could reach something, or it is not proven that it cannot. Nothing was loaded."""

    reason = "NotIsolated"
    default_hint = (
        "allow unprivileged user namespaces on this machine (sysctl, AppArmor, seccomp or "
        "RestrictNamespaces may block them), or run the drill on another machine"
    )


class DrillInconclusiveError(ConfigurationError):
    """The drill could not judge the backup: its server or this machine failed, or may have."""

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
    """The backup does not have a secret that the drill was told to expect, or has another value."""

    reason = "CanaryDiffers"
    default_hint = (
        "check the secret with bao-backup secrets get; correct the canary, or restore another backup"
    )


class DrillFailedError(VerificationError):
    """A server that works without the backup does not accept it, or does not become active with it."""

    reason = "DrillFailed"
    default_hint = "do not rely on this backup; --verbose prints the end of the server's log"


#: The reasons that are evidence against a stored backup.
DAMAGE = frozenset(
    each.reason
    for each in (
        ArchiveError,
        ArchiveTruncatedError,
        StoredDiffersError,
        DecryptedDiffersError,
        DrillFailedError,
    )
)
