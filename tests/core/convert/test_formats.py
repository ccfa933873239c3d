"""Converting other tools' configurations into documents, without silently omitting a setting."""

from typing import Any

import pytest

from bao_backup.core.convert.conversion import FILL_IN, Conversion, SecretValue
from bao_backup.core.convert.formats import convert
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError
from bao_backup.core.resolve.local import settings_from_document

SERVER = "https://vault-0.example:8200"


def converted(content: dict[str, Any], *addresses: str) -> Conversion:
    """Convert `content`, and assert that the documents are valid and that no secret leaks into the output."""
    conversion = convert(content, "vault", addresses)
    for document in conversion.documents:
        settings_from_document(parse_cluster(document, strict=True), "/secrets")
    assert "PRIVATE" not in repr(conversion.documents)
    assert "PRIVATE" not in repr(conversion.notes)
    return conversion


def backup_of(conversion: Conversion) -> dict[str, Any]:
    """Return `spec.backup` of the conversion's only document."""
    (document,) = conversion.documents
    backup: dict[str, Any] = document["spec"]["backup"]
    return backup


VAULT = {"interval": 86400, "retain": 7, "path_prefix": "snapshots/", "file_prefix": "vault-snapshot"}


@pytest.mark.parametrize(
    ("settings", "target", "secrets"),
    [
        (
            {"storage_type": "local", "path_prefix": "/opt/vault/", "local_max_space": 10000000},
            {"provider": "file", "path": "/opt/vault"},
            {},
        ),
        (
            {
                "storage_type": "aws-s3",
                "aws_s3_bucket": "backups",
                "aws_s3_region": "eu-central-1",
                "aws_access_key_id": "AKIA",
                "aws_secret_access_key": "PRIVATE",
                "aws_s3_endpoint": "minio.example:9000",
                "aws_s3_disable_tls": True,
                "aws_s3_force_path_style": True,
                "aws_s3_enable_kms": True,
                "aws_s3_kms_key": "alias/backups",
            },
            {
                "provider": "s3",
                "bucket": "backups",
                "region": "eu-central-1",
                "endpoint": "http://minio.example:9000",
                "allowInsecure": True,
                "usePathStyle": True,
                "pathPrefix": "snapshots",
                "credentialsSecretRef": {"name": "vault-store"},
                "s3": {"sse": "aws:kms", "kmsKeyId": "alias/backups"},
            },
            {"accessKeyId": SecretValue("AKIA"), "secretAccessKey": SecretValue("PRIVATE")},
        ),
        (
            {"storage_type": "google-gcs", "google_gcs_bucket": "b", "google_service_account_key": "PRIVATE"},
            {
                "provider": "gcs",
                "bucket": "b",
                "pathPrefix": "snapshots",
                "credentialsSecretRef": {"name": "vault-store"},
            },
            {"credentials.json": SecretValue("PRIVATE")},
        ),
        (
            {
                "storage_type": "azure-blob",
                "azure_container_name": "backups",
                "azure_account_name": "team",
                "azure_account_key": "PRIVATE",
            },
            {
                "provider": "azure",
                "bucket": "backups",
                "azure": {"storageAccount": "team"},
                "pathPrefix": "snapshots",
                "credentialsSecretRef": {"name": "vault-store"},
            },
            {"accountKey": SecretValue("PRIVATE")},
        ),
    ],
    ids=["local", "aws-s3", "google-gcs", "azure-blob"],
)
def test_vault_automated_snapshot_configs_convert_to_target_schedule_and_retention(
    settings: dict[str, Any], target: dict[str, Any], secrets: dict[str, SecretValue]
) -> None:
    """The configuration is accepted both as the API's response and as the request body that created it."""
    conversion = converted({"data": {**VAULT, **settings}}, SERVER)
    backup = backup_of(conversion)
    assert backup["target"] == target
    assert backup["schedule"] == "@every 24h"
    assert backup["retention"] == {"maxCount": 7}
    assert conversion.secrets.get("vault-store", {}) == secrets
    assert any(note.startswith("file_prefix: not carried over") for note in conversion.notes)
    assert converted({**VAULT, **settings}, SERVER).documents == conversion.documents


AGENT = {"vault": {"url": SERVER}, "snapshots": {"storages": {"local": {"path": "/snapshots"}}}}


@pytest.mark.parametrize(
    ("auth", "fields", "secrets"),
    [
        (
            {"token": "PRIVATE"},
            {"tokenSecretRef": {"name": "vault-login"}},
            {"token": SecretValue("PRIVATE")},
        ),
        (
            {"approle": {"role": "env://ROLE", "secret": "file://secret", "path": "team"}},
            {"auth": {"method": "approle", "mountPath": "team", "secretRef": {"name": "vault-login"}}},
            {"role_id": SecretValue(variable="ROLE"), "secret_id": SecretValue(file="secret")},
        ),
        (
            {"userpass": {"username": "backup", "password": "PRIVATE"}},
            {"auth": {"method": "userpass", "secretRef": {"name": "vault-login"}}},
            {"username": SecretValue("backup"), "password": SecretValue("PRIVATE")},
        ),
        (
            {"ldap": {"username": "backup", "password": "PRIVATE"}},
            {"auth": {"method": "ldap", "secretRef": {"name": "vault-login"}}},
            {"username": SecretValue("backup"), "password": SecretValue("PRIVATE")},
        ),
        (
            {"kubernetes": {"role": "backup", "jwtToken": "file:///run/jwt"}},
            {"auth": {"method": "kubernetes", "role": "backup", "file": "/run/jwt"}},
            {},
        ),
        (
            {"aws": {"role": "backup", "iamServerIdHeader": "vault", "region": "eu-west-1", "path": "a"}},
            {
                "auth": {
                    "method": "aws",
                    "mountPath": "a",
                    "role": "backup",
                    "audience": "vault",
                    "region": "eu-west-1",
                }
            },
            {},
        ),
        (
            {"aws": {"role": "backup", "ec2Nonce": "PRIVATE", "region": "env://REGION"}},
            {"auth": {"method": "aws", "role": "backup"}},
            {},
        ),
        (
            {"azure": {"role": "backup"}},
            {"auth": {"method": "azure", "role": "backup", "audience": "https://management.azure.com/"}},
            {},
        ),
        (
            {"gcp": {"role": "backup", "serviceAccountEmail": "x@y.iam.gserviceaccount.com"}},
            {"auth": {"method": "gcp", "role": "backup"}},
            {},
        ),
    ],
    ids=["token", "approle", "userpass", "ldap", "kubernetes", "aws", "aws-ec2", "azure", "gcp"],
)
def test_the_snapshot_agents_auth_converts_to_auth_fields_and_any_credentials_to_a_secret(
    auth: dict[str, Any], fields: dict[str, Any], secrets: dict[str, SecretValue]
) -> None:
    """References to variables and files stay unresolved, since they are read when the Secrets are written."""
    conversion = converted({**AGENT, "vault": {"url": SERVER, "auth": auth}})
    backup = backup_of(conversion)
    assert {name: backup[name] for name in fields} == fields
    assert conversion.secrets.get("vault-login", {}) == secrets
    assert "retention" not in backup


def test_the_agents_most_frequent_storage_becomes_primary_and_the_others_fallbacks() -> None:
    """Converting a snapshot agent's configuration carries over each storage's retention.

    Settings that cannot be converted get notes.
    """
    storages = {
        "local": {"path": "/snapshots"},
        "aws": {
            "bucket": "b",
            "region": "env://REGION",
            "keyPrefix": "env://PREFIX",
            "frequency": "24h",
            "retain": 365,
        },
        "s3": {"bucket": "c", "endpoint": "s3.example", "skipSSLVerify": True},
        "azure": {"container": "d", "accountName": "e", "cloudDomain": "blob.core.chinacloudapi.cn"},
        "gcp": {"bucket": "f", "retain": 0},
        "swift": {"container": "g", "apiKey": "PRIVATE"},
    }
    snapshots = {"frequency": "4h", "retain": 10, "nameSuffix": ".x", "storages": storages}
    vault = {"nodes": {"urls": [SERVER], "autoDetectLeader": True}, "insecure": True, "auth": {"token": "t"}}
    conversion = converted({"vault": vault, "snapshots": snapshots})
    backup = backup_of(conversion)
    found = {each["name"]: each for each in backup["secondaryTargets"]}
    assert (backup["schedule"], backup["retention"]) == ("@every 4h", {"maxCount": 10})
    assert {name: (each.get("schedule"), each.get("retention")) for name, each in found.items()} == {
        "gcp": (None, None),
        "local": (None, {"maxCount": 10}),
        "s3": (None, {"maxCount": 10}),
        "aws": ("@every 24h", {"maxAge": "8760h"}),
    }
    assert all(each["fallback"] for each in found.values())
    assert backup["target"]["endpoint"] == "https://e.blob.core.chinacloudapi.cn"
    assert found["s3"]["target"]["insecureSkipVerify"] is True
    notes = "\n".join(conversion.notes)
    assert "storages.aws.region" in notes
    assert "storages.aws.keyPrefix" in notes
    for setting in ("storages.swift", "nameSuffix", "vault.insecure", "skipSSLVerify"):
        assert setting in notes


@pytest.mark.parametrize(
    ("login", "auth"),
    [
        (
            {"role_id": "PRIVATE", "secret_id": "PRIVATE", "approle": "team"},
            {"method": "approle", "secretRef": {"name": "vault-login"}, "mountPath": "team"},
        ),
        (
            {"vault_auth_method": "k8s", "k8s_auth_role": "backup", "k8s_auth_path": "cluster"},
            {"method": "kubernetes", "role": "backup", "mountPath": "cluster"},
        ),
    ],
    ids=["approle", "kubernetes"],
)
def test_the_older_agents_config_converts_with_a_note_about_tls_verification(
    login: dict[str, str], auth: dict[str, Any]
) -> None:
    """vault_raft_snapshot_agent never verified the server's certificate, but bao-backup does."""
    storage = {
        "s3_bucket": "b",
        "s3_region": "r",
        "access_key_id": "A",
        "secret_access_key": "PRIVATE",
        "s3_static_snapshot_name": "latest",
    }
    content = {"addr": SERVER, "retain": 72, "frequency": "3600s", **login, "aws_storage": storage}
    conversion = converted(content)
    backup = backup_of(conversion)
    assert backup["auth"] == auth
    assert backup["schedule"] == "@every 1h"
    assert backup["retention"] == {"maxCount": 72}
    assert backup["target"]["credentialsSecretRef"] == {"name": "vault-store"}
    notes = "\n".join(conversion.notes)
    assert "did not verify" in notes
    assert "s3_static_snapshot_name: not carried over" in notes


@pytest.mark.parametrize(
    "content",
    [
        {**VAULT, "storage_type": "local", "path_prefix": "/a", "new_setting": "PRIVATE"},
        {**AGENT, "metrics": {"new_setting": "PRIVATE"}},
        {"addr": SERVER, "local_storage": {"path": "/a", "new_setting": "PRIVATE"}},
    ],
    ids=["vault", "agent", "older agent"],
)
def test_converting_an_unknown_setting_gives_a_note_that_omits_its_value(content: dict[str, Any]) -> None:
    """The note names the setting, or its section if that is unknown too. The value may be a secret."""
    notes = converted(content, SERVER).notes
    assert any(
        "not carried over: bao-backup has no such setting" in note
        and ("new_setting" in note or "metrics" in note)
        for note in notes
    )


LOCAL = {**VAULT, "storage_type": "local", "path_prefix": "/a"}


def agent_with(**storages: Any) -> dict[str, Any]:
    """Return the agent's configuration with these storages."""
    return {"vault": {"url": SERVER}, "snapshots": {"storages": storages}}


@pytest.mark.parametrize(
    ("content", "field", "expected"),
    [
        ({**VAULT, "storage_type": "tape"}, "bucket", "expected one of local, aws-s3"),
        ({**VAULT, "storage_type": "aws-s3"}, "bucket", "aws_s3_bucket: the setting is missing"),
        ({**LOCAL, "path_prefix": "here"}, "path", "the path is not absolute"),
        (agent_with(swift={"a": 1}), "bucket", "no storage that bao-backup supports"),
        ({"vault": {"url": SERVER}}, "bucket", "no storage"),
        ({"addr": SERVER}, "bucket", "names no storage"),
        (agent_with(aws={"bucket": "env://BUCKET"}), "bucket", "came from env://BUCKET"),
        (agent_with(aws={"bucket": "b", "endpoint": "env://URL"}), "endpoint", "came from env://URL"),
        (agent_with(aws={"bucket": "b", "endpoint": "${URL}"}), "endpoint", "came from a template"),
        (agent_with(aws={"bucket": "b", "endpoint": "https://a:PRIVATE@b"}), "endpoint", "without user name"),
        (agent_with(s3={"bucket": "b"}), "endpoint", "endpoint: the setting is missing"),
        (agent_with(azure={"container": "b", "cloudDomain": "example"}), "endpoint", "ACCOUNT.example"),
    ],
)
def test_an_undeterminable_bucket_path_or_endpoint_is_marked_to_be_filled_in(
    content: dict[str, Any], field: str, expected: str
) -> None:
    """`convert` completes, but the document with the marked field is refused as invalid."""
    conversion = convert(content, "vault", (SERVER,))
    path = f"spec.backup.target.{field}"
    (mark,) = (each for each in conversion.field_notes if each.field == path)
    assert expected in mark.message
    assert (backup_of(conversion)["target"][field], conversion.incomplete) == (FILL_IN, True)
    assert "PRIVATE" not in repr((conversion.documents, conversion.notes))
    with pytest.raises(DocumentError, match=path):
        parse_cluster(conversion.documents[0], strict=True)


def test_invalid_interval_and_retain_values_get_notes_and_no_retention_is_set() -> None:
    """The conversion does not fall back on Vault's default, since that would keep only one backup."""
    conversion = converted({**LOCAL, "interval": "1y", "retain": "${KEEP}"}, SERVER)
    assert "retention" not in backup_of(conversion)
    assert {"interval", "retain"} <= {note.partition(":")[0] for note in conversion.notes}


def test_notes_name_the_aws_variables_that_the_agent_read_for_unset_settings() -> None:
    """The converted snapshot agent's configuration names only a bucket. Its environment set the rest."""
    notes = "\n".join(converted(agent_with(aws={"bucket": "b"})).notes)
    for variable in ("AWS_ENDPOINT_URL", "AWS_DEFAULT_REGION", "AWS_ACCESS_KEY_ID"):
        assert variable in notes


SHELL, GIVEN = "https://shell.example:8200", "https://given.example:8200"


@pytest.mark.parametrize(
    ("content", "given", "shell", "expected", "note"),
    [
        (AGENT, (), (SHELL,), SERVER, None),
        ({"addr": SERVER}, (), (SHELL,), SERVER, None),
        (AGENT, (GIVEN,), (SHELL,), GIVEN, "--address replaces"),
        ({**AGENT, "vault": {}}, (), (SHELL,), SHELL, "from this shell"),
        ({**AGENT, "vault": {}}, (), (), "https://127.0.0.1:8200", "the tool's default"),
        ({**AGENT, "vault": {"url": "${ADDR}"}}, (), (SHELL,), FILL_IN, "fill in"),
        (LOCAL, (), (SHELL,), SHELL, "from this shell"),
        (LOCAL, (), (), FILL_IN, "names no server"),
    ],
)
def test_the_server_address_comes_from_the_option_then_the_file_then_the_shell(
    content, given, shell, expected, note
) -> None:
    """`convert` prefers --address to the converted file, and the file to the shell's environment.

    The address gets a note unless it is taken from the file as written.
    """
    conversion = convert(content, "vault", given, shell)
    assert conversion.documents[0]["spec"]["connection"]["addresses"] == [expected]
    marks = [each.message for each in conversion.field_notes if each.field == "spec.connection.addresses"]
    assert [note in each for each in marks] == ([True] if note else [])


def test_converting_an_unknown_format_raises_an_error_that_names_the_known_formats() -> None:
    with pytest.raises(ConfigurationError, match="expected a configuration of") as raised:
        convert({"kind": "Deployment"}, "vault")
    for known in ("automated snapshots", "vault-raft-snapshot-agent", "vault_raft_snapshot_agent", "Helm"):
        assert known in raised.value.message


def test_the_older_agents_second_storage_becomes_a_secondary_target_with_a_note():
    """The configuration of vault_raft_snapshot_agent is converted.

    The note explains that copies keep their keys, since a copy cannot have a prefix of its own.
    """
    stores = {"aws_storage": {"s3_bucket": "b", "s3_key_prefix": "vault"}, "local_storage": {"path": "/a"}}
    conversion = converted({"addr": SERVER, "retain": 3, **stores})
    (local,) = backup_of(conversion)["secondaryTargets"]
    assert (local["name"], local["target"]["path"], local["retention"]) == ("local", "/a", {"maxCount": 3})
    assert any("secondaryTargets[0].target: copies keep their keys" in each for each in conversion.notes)
