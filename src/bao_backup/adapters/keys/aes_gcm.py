"""AES-GCM from the `cryptography` library."""

from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.errors.keys import ExtraMissingError


def load_aes_gcm() -> AesGcm:
    """Import and return the library's AES-GCM. Raises ExtraMissingError if it is not installed."""
    try:
        from cryptography.exceptions import InvalidTag  # noqa: PLC0415
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: PLC0415
    except ImportError:
        why = "the cryptography library is not installed"
        hint = "reinstall bao-backup with its dependencies"
        raise ExtraMissingError("open a backup with its keys", why, hint=hint) from None
    return AesGcm(cipher=AESGCM, tag_error=InvalidTag)
