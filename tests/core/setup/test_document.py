"""The safe's document for restores."""

import pytest
from tests.harness.age import key_pair

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.setup.document import new_document, restore_document


@pytest.mark.parametrize(("on_the_host", "in_the_safe"), [("store", ""), ("spare-keys", "spare-keys")])
def test_a_fallback_needs_its_secret_only_if_the_primary_target_has_another(
    tmp_path, on_the_host, in_the_safe
):
    """The shell has the primary target's keys. A target that only gets copies is left out."""
    spare = {"bucket": "spare", "credentialsSecretRef": {"name": on_the_host}}
    backup = {
        "schedule": "@daily",
        "target": {"bucket": "backups", "credentialsSecretRef": {"name": "store"}},
        "secondaryTargets": [
            {"name": "copies", "target": {"bucket": "copies"}},
            {"name": "spare", "fallback": True, "target": spare},
        ],
    }
    spec = {"connection": {"addresses": ["https://vault:8200"]}, "backup": backup}
    recipient = key_pair(tmp_path / "identity.txt").recipient
    content = restore_document(new_document({"name": "vault"}, spec), recipient)
    for_restores = parse_cluster(content, strict=True).spec.backup
    assert list(for_restores.target_names) == ["primary", "spare"]
    target = for_restores.for_target("spare").target
    assert (target.credentials_secret, list(target.recipients)) == (in_the_safe, [recipient])
