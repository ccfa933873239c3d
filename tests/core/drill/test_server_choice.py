"""Which server releases may drill which backups, and when a failed drill counts against the backup."""

import pytest

from bao_backup.core.drill.server_choice import Release, can_drill, detect_release, is_same_series
from bao_backup.core.snapshot.contents import Inventory


def release(text: str) -> Release:
    """Parse "PRODUCT VERSION" into a release."""
    product, _, version = text.partition(" ")
    return Release(product=product, version=version)


@pytest.mark.parametrize(
    ("server", "backup", "found", "named", "peer"),
    [
        ("OpenBao 2.7.2", "OpenBao 2.7.2", True, True, True),
        ("OpenBao 2.7.0", "OpenBao 2.7.2", True, True, True),
        ("OpenBao 2.7.2", "OpenBao 2.4.4", True, True, False),
        ("OpenBao 2.6.2", "OpenBao 2.7.0", False, False, False),
        ("Vault 2.0.1", "Vault 1.21.2", True, True, False),
        ("Vault 1.21.2", "Vault 2.0.1", False, False, False),
        ("Vault 1.21.2+ent", "Vault 1.21.0+ent", True, True, True),
        ("Vault 1.21.2", "Vault 1.21.2+ent", True, True, False),
        ("OpenBao 2.7.2", "Vault 2.0.1", False, True, False),
        ("OpenBao 2.7.2", "Vault 1.14.0", False, True, False),
        ("Vault 2.0.1", "OpenBao 2.0.0", False, True, False),
        ("OpenBao 2.7.2", " 2.7.2", True, True, False),
        ("OpenBao 2.7.2", "OpenBao ", True, True, False),
    ],
)
def test_a_drill_refuses_an_older_server_series_and_uses_another_product_only_if_named(
    server: str, backup: str, *, found: bool, named: bool, peer: bool
) -> None:
    """Series are compared within one product. Another product is never picked from the PATH.

    The last three columns say whether the server may be picked from the PATH, whether it may be named, and
    whether it has the backup's product, edition and series.
    """
    pair = release(server), release(backup)
    assert (can_drill(*pair, explicit=False), can_drill(*pair, explicit=True), is_same_series(*pair)) == (
        found,
        named,
        peer,
    )


@pytest.mark.parametrize(
    ("in_data", "in_receipt", "expected"),
    [("2.0.0", "2.4.4", "2.4.4"), ("2.7.2", "", "2.7.2"), ("1.21.2", "1.21.2+ent", "1.21.2+ent")],
)
def test_a_backups_version_comes_from_its_receipt_if_its_data_has_no_later_one(
    in_data: str, in_receipt: str, expected: str
) -> None:
    """The receipt is needed, since older releases of OpenBao write "2.0.0" into their data."""
    assert (
        detect_release(Inventory(entries=0, size=0, server_version=in_data), in_receipt).version == expected
    )
