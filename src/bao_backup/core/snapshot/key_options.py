"""Names the options that open a backup, for hints. Backups print them too, and load no decrypting code."""

_KEY_OPTIONS = {
    "shamir": "--unseal-keys -",
    "static": "--static-key FILE",
    "transit": "--transit URL --transit-token FILE",
}


def key_options(seal_type: str) -> str:
    """Return the options that open a backup with this type of seal, for hints."""
    return _KEY_OPTIONS.get(seal_type, "--kms KEY")
