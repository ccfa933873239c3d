"""The safe's documents for restores, and the retention of a new host."""

from datetime import UTC, datetime

import pytest
from tests.harness.age import key_pair

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.setup.document import (
    backup_spec,
    new_document,
    restore_documents,
    sparing_earlier_backups,
)

NOW = datetime(2027, 1, 9, 12, tzinfo=UTC)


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
    content = restore_documents(new_document({"name": "vault"}, spec), recipient, NOW)["restore.yaml"]
    for_restores = parse_cluster(content, strict=True).spec.backup
    assert list(for_restores.target_names) == ["primary", "spare"]
    target = for_restores.for_target("spare").target
    assert (target.credentials_secret, list(target.recipients)) == (in_the_safe, [recipient])


def test_each_secondary_target_gets_a_document_with_the_shared_prefix_and_no_secret_or_retention(tmp_path):
    """Its schedule is the rarer one of backups and copies, so that an ordinary copy does not look old."""
    keys = {"credentialsSecretRef": {"name": "keys"}}
    weekly = {"name": "weekly", "schedule": "@weekly", "retention": {"maxCount": 1}}
    backup = {
        "schedule": "@daily",
        "target": {"bucket": "backups", "pathPrefix": "team"},
        "secondaryTargets": [weekly | {"target": {"bucket": "far", **keys}}],
        "copy": {"schedule": "@hourly", "target": {"bucket": "near", **keys}},
    }
    spec = {"connection": {"addresses": ["https://vault:8200"]}, "backup": backup}
    recipient = key_pair(tmp_path / "identity.txt").recipient
    documents = restore_documents(new_document({"name": "vault"}, spec), recipient, NOW)
    parsed = {name: backup_spec(content) for name, content in documents.items()}
    assert {name: (each.target.bucket, each.schedule) for name, each in parsed.items()} == {
        "restore.yaml": ("backups", "@daily"),
        "restore-weekly.yaml": ("far", "@weekly"),
        "restore-copy.yaml": ("near", "@daily"),
    }
    for each in parsed.values():
        assert (each.target.path_prefix, each.target.recipients) == ("team", (recipient,))
        assert (each.target.credentials_secret, each.policy, each.secondaries) == ("", None, ())


@pytest.mark.parametrize("field", ["retention", "retentionPolicy"])
@pytest.mark.parametrize(
    ("saved", "expected"),
    [
        (None, "2027-01-09T12:00:00Z"),
        ("2026-01-01T00:00:00Z", "2027-01-09T12:00:00Z"),
        ("2030-01-01T01:00:00+01:00", "2030-01-01T00:00:00Z"),
    ],
)
def test_every_retention_spares_the_earlier_backups_and_no_limit_moves_back(field, saved, expected):
    retention = {"maxCount": 1, "keepBefore": saved}
    secondaries = [{"name": "pruned", "retention": retention}, {"name": "kept"}]
    spared = sparing_earlier_backups({field: retention, "secondaryTargets": secondaries}, NOW)
    wanted = {"maxCount": 1, "keepBefore": expected}
    assert spared == {
        field: wanted,
        "secondaryTargets": [{"name": "pruned", "retention": wanted}, {"name": "kept"}],
    }
