"""Parsing a target: aliases, defaults, object lock, endpoints and Secret references."""

from datetime import timedelta
from typing import Any

import pytest
from tests.core.documents.samples import document, problems_of

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.target import Target

T = "spec.backup.target"


def backup_of(changes: dict[str, Any]) -> BackupSpec:
    """Return the parsed `spec.backup` of the document with these changes."""
    backup = parse_cluster(document(changes), strict=True).spec.backup
    assert backup is not None
    return backup


@pytest.mark.parametrize(
    ("changes", "field", "value"),
    [
        ({f"{T}.storageClass": "STANDARD_IA"}, "storage_class", "STANDARD_IA"),
        ({f"{T}.s3": {"storageClass": "STANDARD_IA"}}, "storage_class", "STANDARD_IA"),
        ({f"{T}.tags": {"a": "b"}}, "tags", {"a": "b"}),
        ({f"{T}.s3": {"tags": {"a": "b"}}}, "tags", {"a": "b"}),
        ({f"{T}.s3": {"sse": "aws:kms", "kmsKeyId": "k"}}, "kms_key", "k"),
        ({f"{T}.provider": "gcs", f"{T}.gcs": {"kmsKeyName": "k"}}, "kms_key", "k"),
        ({f"{T}.provider": "azure", f"{T}.azure": {"storageAccount": "acme"}}, "account", "acme"),
        (
            {f"{T}.provider": "azure", f"{T}.azure": {"storageAccount": "acme", "container": "c"}},
            "bucket",
            "c",
        ),
    ],
    ids=str,
)
def test_a_target_option_and_its_aliases_are_parsed_into_one_canonical_field(
    changes: dict[str, Any], field: str, value: object
) -> None:
    """Code that uses a target then need not know the aliases."""
    target = backup_of(changes).target
    assert getattr(target, field) == value
    assert target == target.canonical()


def test_a_minimal_parsed_target_has_the_same_defaults_as_the_target_struct() -> None:
    """A target that is created elsewhere, for example from a URL, must have the same defaults."""
    assert backup_of({}).target == Target(bucket="backups")


@pytest.mark.parametrize("days", [None, 30])
def test_the_retention_policy_gets_its_lock_period_from_the_targets_object_lock(days: int | None) -> None:
    """The retention plan needs the period to keep locked backups."""
    lock = {} if days is None else {f"{T}.objectLock": {"mode": "GOVERNANCE", "days": days}}
    policy = backup_of({"spec.backup.retention": {"maxCount": 3}, **lock}).policy
    assert policy is not None
    assert policy.locked_for == (None if days is None else timedelta(days=days))


@pytest.mark.parametrize(
    ("endpoint", "refused"),
    [
        ("https://s3.example/backups", True),
        ("https://s3.example/backups/", True),
        ("https://s3.example/proxy/backups", True),
        ("https://backups", False),
        ("https://s3.example/backups-proxy", False),
    ],
)
def test_an_endpoint_whose_path_ends_with_the_bucket_name_is_refused(endpoint: str, refused: bool) -> None:
    """Backups would be stored under `backups/backups`, where no command finds them."""
    changes = {f"{T}.endpoint": endpoint}
    if refused:
        assert problems_of(document(changes)) == {
            f"{T}.endpoint": "expected the service URL without the bucket name at the end (/backups)"
        }
    else:
        assert backup_of(changes).target.endpoint == endpoint


@pytest.mark.parametrize(
    ("field", "changes"),
    [
        (f"{T}.endpoint", {f"{T}.endpoint": "http://minio.storage.svc:9000"}),
        ("spec.connection.addresses", {"spec.connection.addresses": ["https://a:8200", "HTTP://b:8200"]}),
    ],
)
def test_plain_http_to_a_remote_host_is_refused_unless_allow_insecure_is_set(
    field: str, changes: dict[str, Any]
) -> None:
    """Older releases accepted such documents, so the message says which field to add."""
    problem = problems_of(document(changes))[field]
    assert problem.startswith("expected https")
    assert "allowInsecure: true" in problem
    allowed = f"{field.rpartition('.')[0]}.allowInsecure"
    assert not problems_of(document(changes | {allowed: True}))


@pytest.mark.parametrize("field", [f"{T}.credentialsSecretRef", "spec.backup.tokenSecretRef"])
def test_a_secret_reference_may_name_only_the_documents_own_namespace(field: str) -> None:
    """The OpenBao operator's samples repeat the namespace.

    Ignoring a different namespace would silently select the wrong Secret.
    """

    def naming(namespace: object) -> dict[str, Any]:
        secret = {"name": "keys", "namespace": namespace}
        return document({"metadata.namespace": "own", field: secret})

    without = document({"metadata.namespace": "own", field: {"name": "keys"}})
    assert parse_cluster(naming("own"), strict=True) == parse_cluster(without, strict=True)
    for other in ("default", ["own"]):
        assert problems_of(naming(other))[f"{field}.namespace"].startswith("expected the document's own")
