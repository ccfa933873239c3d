"""The names of the levels to which a backup can be checked. JSON has older names for some of them."""

from enum import StrEnum


class Level(StrEnum):
    """How far a backup has been checked, the lowest level first."""

    #: Its checksums matched during the upload, and it has a receipt. In JSON: `"proven": true`.
    STORED = "stored"
    #: Every stored byte was read back. In JSON: the verdict `Proven`.
    VERIFIED = "verified"
    #: The unseal keys decrypted its records. In a status: the condition `KeysProven`.
    OPENED = "opened"
    #: An isolated server restored it. In a status: the condition `RestoreProven`.
    DRILLED = "drilled"
