"""Which product a server is, and which one made a backup."""

import pytest
from tests.core.snapshot.archives import state_of

from bao_backup.core.products import OPENBAO, VAULT, detect_server_product
from bao_backup.core.restore.compatibility import backup_product
from bao_backup.core.snapshot.inventory import InventoryReader


@pytest.mark.parametrize(
    ("version", "fields", "product"),
    [
        ("2.0.1", {"enterprise"}, VAULT),
        ("2.0.1", set(), OPENBAO),
        ("2.7.2", set(), OPENBAO),
        ("1.14.8", set(), VAULT),
        ("", set(), ""),
    ],
)
def test_the_product_of_a_server(version, fields, product):
    """Vault 2 and OpenBao 2 differ in the fields of their answer."""
    assert detect_server_product(version, {"version", *fields}) == product


@pytest.mark.parametrize(
    ("keys", "version", "product"),
    [
        (["cluster/local/name", "master", "mounts", "versions/2.0.1"], "", VAULT),
        (["master", "mounts", "versions/1.14.8"], "", VAULT),
        (["mounts/5fadeb16", "root-key", "versions/2.7.2"], "", OPENBAO),
        (["cluster/local/name", "master", "mounts/5fadeb16", "versions/1.21.2"], "", OPENBAO),  # migrated
        (["mounts", "versions/1.14.8"], "2.0.3", ""),
        (["versions/2.0.1"], "2.0.1+ent", VAULT),
        ([], "", ""),
    ],
)
def test_the_product_of_a_backup(keys, version, product):
    """The records decide, then a version that only Vault has."""
    reader = InventoryReader()
    reader.feed(state_of([(f"core/{key}".encode(), b"value") for key in keys]))
    assert backup_product(reader.finish(), version) == product
