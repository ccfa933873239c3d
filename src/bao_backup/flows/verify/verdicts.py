"""The verdict on one backup that was verified or copied."""

from enum import StrEnum

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.values import Value
from bao_backup.core.verify.levels import Level


class VerifyVerdict(StrEnum):
    """The result of verifying or copying a backup."""

    PROVEN = "Proven"
    ADOPTED = "Adopted"
    #: Verified in this target, and stored intact in another one.
    COPIED = "Copied"
    FAILED = "Failed"

    @property
    def label(self) -> str:
        """The verdict as tables show it. JSON uses the enum's value."""
        return Level.VERIFIED.capitalize() if self is VerifyVerdict.PROVEN else self.value


class VerifiedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The verification result for one backup."""

    key: str
    verdict: VerifyVerdict
    size: int = 0
    sha256: str = ""
    reason: str = ""
    #: The reason of a failure. For a good backup, why the result could not be written.
    message: str = ""
    exit_code: int = 0
    #: Whether an encrypted backup was decrypted, and not only compared with its receipt. None: it is plain.
    decrypted: bool | None = None


def failed_verdict(key: str, error: BaoBackupError) -> VerifiedBackup:
    """Build the failed verdict for a backup from this error."""
    return VerifiedBackup(
        key=key,
        verdict=VerifyVerdict.FAILED,
        reason=error.reason,
        message=error.message,
        exit_code=error.exit_code,
    )
