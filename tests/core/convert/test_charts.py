"""Converting the Helm values of snapshot agents into documents, using the charts' defaults."""

import pytest
from tests.core.convert.test_formats import SERVER, SHELL, backup_of, converted

from bao_backup.core.convert.conversion import FILL_IN, SecretValue
from bao_backup.core.convert.formats import convert


def openbao(config, **agent):
    """Return values for the OpenBao chart with its snapshot agent enabled."""
    return {"snapshotAgent": {"enabled": True, "config": {"s3Uri": "s3://vaults", **config}, **agent}}


def test_openbao_chart_values_convert_to_a_document_with_their_service_and_secret():
    """The result is the same if the values are nested in a parent chart or in a HelmRelease."""
    config = {"s3Host": "store.example", "s3Uri": "s3://vaults/eu/", "s3ExpireDays": 9, "baoAuthPath": "k8s"}
    values = openbao(config, schedule="7 1 * * *", s3CredentialsSecret="access") | {
        "global": {"tlsDisable": False, "namespace": "security"},
        "fullnameOverride": "bao",
        "server": {"ha": {"enabled": True}},
    }
    (document,) = converted(values).documents
    assert document["metadata"]["namespace"] == "security"
    assert document["spec"] == {
        "connection": {"addresses": ["https://bao-active.security.svc:8200"]},
        "backup": {
            "schedule": "7 1 * * *",
            "auth": {"method": "kubernetes", "role": "bao-backup", "mountPath": "k8s"},
            "target": {
                "provider": "s3",
                "bucket": "vaults",
                "pathPrefix": "eu",
                "endpoint": "https://store.example",
                "usePathStyle": True,
                "credentialsSecretRef": {"name": "access"},
            },
            "retention": {"maxAge": "9d"},
        },
    }
    for wrapped in ({"openbao": values}, {"kind": "HelmRelease", "spec": {"values": values}}):
        assert convert(wrapped, "vault", (), (SHELL,)).documents == [document]


@pytest.mark.parametrize(
    ("config", "fields"),
    [
        ({"s3Host": "s3.eu-north-1.amazonaws.com"}, {"region": "eu-north-1"}),
        (
            {"s3Host": "store.example", "s3Bucket": "%(bucket)s.store.example"},
            {"endpoint": "https://store.example", "usePathStyle": False},
        ),
        (
            {"s3Host": "minio:9000", "s3cmdExtraFlag": "-v --no-ssl --region lab --secret_key=PRIVATE"},
            {"endpoint": "http://minio:9000", "usePathStyle": True, "region": "lab", "allowInsecure": True},
        ),
    ],
)
def test_s3cmd_host_bucket_and_flags_map_to_the_targets_endpoint_and_region(config, fields):
    """The settings come from the snapshot agent's values in the OpenBao Helm chart, which `convert` reads."""
    assert backup_of(converted(openbao(config)))["target"] == {"provider": "s3", "bucket": "vaults", **fields}


def test_unset_openbao_chart_values_convert_to_the_charts_schedule_and_retention():
    """An unset s3Host gets a note, since it decides where backups go. An empty age means no retention."""
    conversion = converted(openbao({}))
    assert (backup_of(conversion)["schedule"], backup_of(conversion)["retention"]) == (
        "*/15 * * * *",
        {"maxAge": "14d"},
    )
    assert any("s3Host: not set" in note for note in conversion.notes)
    assert "retention" not in backup_of(converted(openbao({"s3ExpireDays": ""})))


def test_environment_variables_in_the_openbao_chart_override_its_config():
    """`convert` cannot know a value from a Secret, so it marks it to be filled in, or names its source."""
    names = ("S3_HOST", "AWS_ACCESS_KEY_ID")
    values = openbao(
        {"s3Host": "unused.example"},
        extraEnvironmentVars={"S3_URI": "s3://other", "BAO_ADDR": SERVER, "NEW": "PRIVATE"},
        extraSecretEnvironmentVars=[{"envName": name, "secretName": "s", "secretKey": "k"} for name in names],
    )
    conversion = convert(values, "vault")
    target = backup_of(conversion)["target"]
    assert (target["bucket"], target["endpoint"]) == ("other", FILL_IN)
    assert conversion.documents[0]["spec"]["connection"]["addresses"] == [SERVER]
    assert conversion.secrets["vault-store"]["AWS_ACCESS_KEY_ID"].source == "the key k of the Secret s"
    assert any("extraEnvironmentVars.NEW: not carried over" in note for note in conversion.notes)


def agent(storages, *variables):
    """Return values for the chart of vault-raft-snapshot-agent."""
    return {
        "config": {"vault": {"nodes": {"urls": [SERVER]}}, "snapshots": {"storages": storages}},
        "deployment": {"spec": {"extraEnv": list(variables)}},
    }


def test_agent_chart_values_convert_with_the_charts_defaults_and_the_pods_variables():
    conversion = converted(
        agent(
            {"aws": {"bucket": "vaults"}},
            {"name": "AWS_ENDPOINT_URL", "value": "https://store.example"},
            {"name": "AWS_ACCESS_KEY_ID", "value": "PRIVATE"},
            {"name": "AWS_SECRET_ACCESS_KEY", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}},
            {"name": "VRSA_SNAPSHOTS_STORAGES_AWS_KEYPREFIX", "value": "eu"},
        )
    )
    assert backup_of(conversion) == {
        "schedule": "@every 1h",
        "auth": {"method": "kubernetes", "role": "bao-backup"},
        "target": {
            "provider": "s3",
            "bucket": "vaults",
            "endpoint": "https://store.example",
            "pathPrefix": "eu",
            "credentialsSecretRef": {"name": "vault-store"},
        },
        "retention": {"maxCount": 72},
    }
    assert conversion.secrets["vault-store"] == {
        "accessKeyId": SecretValue("PRIVATE"),
        "secretAccessKey": SecretValue(source="the key k of the Secret s"),
    }
    assert any("storages.local: not carried over: its emptyDir" in note for note in conversion.notes)


@pytest.mark.parametrize(
    ("local", "names"),
    [
        ({"enabled": False}, []),
        ({"volume": {"persistentVolumeClaim": {"create": True}}}, ["local"]),
    ],
)
def test_the_agent_charts_persistent_volume_becomes_a_secondary_target_with_a_note(local, names):
    """This is `convert` on the Helm values of vault-raft-snapshot-agent.

    If the agent's local storage is disabled, there is neither a secondary target nor a note about the volume.
    """
    conversion = converted(agent({"gcp": {"bucket": "vaults"}, "local": local}))
    (document,) = conversion.documents
    assert [each["name"] for each in document["spec"]["backup"].get("secondaryTargets", ())] == names
    marked = [each.field for each in conversion.field_notes if "local.volume" in each.message]
    assert marked == ["spec.backup.secondaryTargets[0].target.path"] * len(names)
