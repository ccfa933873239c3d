"""Reads the seal's type from a server's `sys/seal-status`."""

from collections.abc import Mapping

from bao_backup.core.snapshot.contents import UNKNOWN_SEAL


def read_seal_type(status: Mapping[str, object]) -> str:
    """Return the seal's type, or `UNKNOWN_SEAL` for an automatic seal that the server does not name.

    Once initialised, OpenBao before 2.4 and Vault before 1.15 report the type of an automatic seal's recovery
    keys, which is "shamir".
    """
    seal_type = str(status.get("type") or "")
    return UNKNOWN_SEAL if seal_type == "shamir" and status.get("recovery_seal") else seal_type
