"""The script for a store's administrator names both users, and holds none of their secrets."""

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
    """Credentials for every provider."""
    google = {"client_email": f"{user}@project.iam.gserviceaccount.com", "private_key": "hush"}
    secrets = {"secretAccessKey": "hush", "clientSecret": "hush", "credentials.json": json.dumps(google)}
    return secrets | {"accessKeyId": user, "clientId": user}


def script_for(target, *, with_keys=True):
    """The script, which a shell can parse."""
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
def test_nothing_is_left_to_edit(target, variables):
    """Each user stands only in its own half."""
    script = script_for(target)
    assert (list(script.variables), script.placeholders) == (variables, ())
    assert script.text.rindex("maker") < script.text.index("for prune") < script.text.index("pruner")


@pytest.mark.parametrize("target", [AMAZON, MINIO, GOOGLE, AZURE])
def test_it_leads_to_a_section_of_the_manual(target):
    """Messages name the section by its heading."""
    heading = ACCESS_TABLE.split('"')[1]
    assert heading in script_for(target).text
    assert f"\n## {heading}\n" in (ROOT / "docs/how-to/policies.md").read_text(encoding="utf-8")


def test_azures_users_have_a_placeholder_each():
    """With one for both, the backups' identity would get the permission to delete."""
    assert {"<PRINCIPAL>", "<PRUNE-PRINCIPAL>"} <= set(script_for(AZURE).placeholders)


@pytest.mark.parametrize("target", [AMAZON, GOOGLE, AZURE])
def test_a_machines_identity_is_bound_to_no_pod(target):
    """`policy store` assumes Kubernetes wherever there are no keys."""
    text = script_for(target, with_keys=False).text
    assert [word for word in ("aws eks", "svc.id.goog", "federated-credential") if word in text] == []


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("with_keys", [True, False])
@pytest.mark.parametrize("target", [AMAZON, MINIO, GOOGLE, AZURE])
def test_it_runs_twice(tmp_path, shell, target, with_keys):
    """It warns of nothing."""
    cloud = Cloud(tmp_path, shell)
    cloud.roles["machine"] = {}
    text = "MC_ALIAS=store IAM_ROLE=machine\n" + script_for(target, with_keys=with_keys).text
    assert [cloud.run(text), cloud.run(text)] == [(0, "")] * 2
    assert cloud.grants() or cloud.inline


@pytest.mark.parametrize("shell", SHELLS)
def test_a_failed_lookup_of_the_user_stops_it(tmp_path, shell):
    """No command gets an empty name."""
    cloud = Cloud(tmp_path, shell)
    code, err = cloud.run(script_for(AMAZON).text, failing_call=1)
    assert (code, "503" in err, cloud.calls) == (1, True, 1)


def test_a_missing_variable_stops_it_at_once():
    """The error names the variable."""
    text = script_for(MINIO).text
    done = subprocess.run(
        ["/bin/sh"], input=text, env={"PATH": ""}, capture_output=True, text=True, check=False
    )
    assert (bool(done.returncode), "MC_ALIAS" in done.stderr) == (True, True)
