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
    default_hint = "name one with --server-binary: the backup's product, of its version or a newer one"


class NotIsolatedError(ConfigurationError):
    """The drill's server could reach something, or it is not proven that it cannot. Nothing was loaded."""

    reason = "NotIsolated"
    default_hint = (
        "allow user namespaces on this machine, or run the drill elsewhere: see docs/how-to/drills.md"
    )


class DrillInconclusiveError(ConfigurationError):
    """The drill could not judge the backup: its server or this machine failed, or may have."""

    reason = "DrillInconclusive"
    default_hint = "this says nothing about the backup; --verbose prints the end of the server's log"


class MountsNotServedError(ConfigurationError):
    """The restored server is active, but does not serve some secret engines or auth methods."""

    reason = "MountsNotServed"
    default_hint = "the backup is intact; this server needs plugins for them; --verbose prints its answers"


class CanaryError(ConfigurationError):
    """The backup does not have a secret that the drill was told to expect, or has another value."""

    reason = "CanaryDiffers"
    default_hint = (
        "look at it in the backup with bao-backup secrets get; correct the canary, or restore another backup"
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
