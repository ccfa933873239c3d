"""Distinguishes Vault from OpenBao. Both have versions 2.x, so a version alone is often not enough.

A product is one of the two names below, or empty if it is unknown.
"""

from collections.abc import Container

OPENBAO = "OpenBao"
VAULT = "Vault"


def product_from_version(version: str) -> str:
    """Return Vault for a version that OpenBao never had (it began with 2.0.0), else ""."""
    number = version.removeprefix("v")
    return VAULT if number.startswith(("0.", "1.")) or "+ent" in number else ""


def detect_server_product(version: str, health_fields: Container[str]) -> str:
    """Detect the product from a `sys/health` response. Only Vault reports its edition there."""
    if "enterprise" in health_fields:
        return VAULT
    return product_from_version(version) or (OPENBAO if version else "")
