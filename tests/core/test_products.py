"""Detecting whether a server is OpenBao or Vault, and which of them made a backup."""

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
def test_a_server_is_identified_as_vault_or_openbao_by_version_and_response_fields(version, fields, product):
    """Both products have a version 2, so only the fields of the response distinguish them there."""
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
def test_a_backup_is_identified_as_vault_or_openbao_by_its_records_or_else_its_version(
    keys, version, product
):
    """If the records do not tell, a 1.x or +ent version means Vault, since OpenBao never had one.

    Otherwise the product is unknown.
    """
    reader = InventoryReader()
    reader.feed(state_of([(f"core/{key}".encode(), b"value") for key in keys]))
    assert backup_product(reader.finish(), version) == product
