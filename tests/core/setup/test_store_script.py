"""The script for a store's administrator sets up the backup and prune users, and contains no secrets."""

import json
import subprocess

import pytest
from tests.fakes.cloud_tools import SHELLS, Cloud
from tests.project.tree import ROOT

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.policies.bundle import ACCESS_TABLE
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup.document import new_document
from bao_backup.core.setup.store_script import store_script

AMAZON = {"bucket": "backups", "region": "eu-west-1"}
MINIO = {"bucket": "backups", "endpoint": "https://s3.example"}
GOOGLE = {"provider": "gcs", "bucket": "backups"}
AZURE = {"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "account"}}


def keys(user):
    """Return this user's credentials for every provider."""
    google = {"client_email": f"{user}@project.iam.gserviceaccount.com", "private_key": "hush"}
    secrets = {"secretAccessKey": "hush", "clientSecret": "hush", "credentials.json": json.dumps(google)}
    return secrets | {"accessKeyId": user, "clientId": user}


def script_for(target, *, with_keys=True):
    """Return the script for this target, and assert that sh can parse it and that it contains no secret."""
    backup = {"schedule": "@daily", "target": target, "retention": {"keepDaily": 7}}
    users = {Purpose.BACKUP: {}}
    if with_keys:
        backup["target"] = target | {"credentialsSecretRef": {"name": "store"}}
        backup["prune"] = {"schedule": "@daily", "credentialsSecretRef": {"name": "store-prune"}}
        users = {Purpose.BACKUP: keys("maker"), Purpose.PRUNE: keys("pruner")}
    document = parse_cluster(new_document({"name": "vault"}, {"backup": backup}), strict=True)
    script = store_script(document, users)
    subprocess.run(["sh", "-n"], input=script.text, text=True, check=True)
    assert "hush" not in script.text
    return script


@pytest.mark.parametrize(("target", "variables"), [(AMAZON, []), (MINIO, ["MC_ALIAS"]), (GOOGLE, [])])
def test_with_known_keys_s3_and_gcs_scripts_have_no_placeholders_and_a_section_per_user(target, variables):
    """The script is for a store's administrator, and sets up the backup user first, then the prune user."""
    script = script_for(target)
    assert (list(script.variables), script.placeholders) == (variables, ())
    assert script.text.rindex("maker") < script.text.index("for prune") < script.text.index("pruner")


@pytest.mark.parametrize("target", [AMAZON, MINIO, GOOGLE, AZURE])
def test_the_store_setup_script_refers_to_a_heading_that_exists_in_the_manual(target):
    heading = ACCESS_TABLE.split('"')[1]
    assert heading in script_for(target).text
    assert f"\n## {heading}\n" in (ROOT / "docs/how-to/policies.md").read_text(encoding="utf-8")


def test_the_azure_script_has_separate_placeholders_for_backup_and_prune_principals():
    """With a shared placeholder, the backup identity would get permission to delete."""
    assert {"<PRINCIPAL>", "<PRUNE-PRINCIPAL>"} <= set(script_for(AZURE).placeholders)


@pytest.mark.parametrize("target", [AMAZON, GOOGLE, AZURE])
def test_without_keys_the_store_script_has_no_kubernetes_workload_identity_commands(target):
    """`policy store` assumes Kubernetes whenever there are no keys, but this script is for a machine."""
    text = script_for(target, with_keys=False).text
    assert [word for word in ("aws eks", "svc.id.goog", "federated-credential") if word in text] == []


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("with_keys", [True, False])
@pytest.mark.parametrize("target", [AMAZON, MINIO, GOOGLE, AZURE])
def test_the_store_script_succeeds_twice_in_a_row_without_warnings(tmp_path, shell, target, with_keys):
    """The script grants access to the store. It runs against fakes of the providers' command-line tools."""
    cloud = Cloud(tmp_path, shell)
    cloud.roles["machine"] = {}
    text = "MC_ALIAS=store IAM_ROLE=machine\n" + script_for(target, with_keys=with_keys).text
    assert [cloud.run(text), cloud.run(text)] == [(0, "")] * 2
    assert cloud.grants() or cloud.inline


@pytest.mark.parametrize("shell", SHELLS)
def test_the_store_script_exits_1_at_once_if_the_user_lookup_fails(tmp_path, shell):
    """Otherwise later commands would get an empty user name."""
    cloud = Cloud(tmp_path, shell)
    code, err = cloud.run(script_for(AMAZON).text, failing_call=1)
    assert (code, "503" in err, cloud.calls) == (1, True, 1)


def test_the_minio_script_fails_naming_mc_alias_if_that_variable_is_unset():
    text = script_for(MINIO).text
    done = subprocess.run(
        ["/bin/sh"], input=text, env={"PATH": ""}, capture_output=True, text=True, check=False
    )
    assert (bool(done.returncode), "MC_ALIAS" in done.stderr) == (True, True)
