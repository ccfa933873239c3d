"""Follows docs/how-to/cloud-identities.md, with a role that admits only the subjects of its trust policy."""

import json
import os
import re
import sys

import pytest
import yaml
from tests.cli.world import NO_METADATA_SERVICES
from tests.cluster.node.aws import RoleService, admitted_subjects, aws_account
from tests.cluster.node.production import BUCKET, ProductionSite
from tests.cluster.node.restores import OLD
from tests.cluster.node.test_disaster import (
    DISASTER,
    DOCUMENT,
    SECRET,
    SECRETS,
    VALUES,
    commands,
    confirmation,
    log_in,
)
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.page import Terminal, blocks_of, with_values
from tests.harness.process import wait_until
from tests.project.tree import ROOT
from tests.servers.manual.pages import YAML, steps_of

pytestmark = pytest.mark.servers

PAGE = "docs/how-to/cloud-identities.md"
TEXT = (ROOT / PAGE).read_text(encoding="utf-8")
GRANT, LIFECYCLE, OWN_MACHINE, REPLACE_TRUST, TRY_JOB, TRY_LOGIN = blocks_of(TEXT)
(_CHANGES,) = (yaml.safe_load(step.text) for step in steps_of(PAGE) if step.language == YAML)
TARGET = _CHANGES["spec"]["backup"]["target"]
ROLE = TARGET["roleArn"].rpartition("/")[2]


def with_role(text):
    """Return the production page's document, with the changes of step 1."""
    document = yaml.safe_load(text)
    backup = document["spec"]["backup"]
    backup["target"] = TARGET | {"bucket": BUCKET, "encryption": backup["target"]["encryption"]}
    del backup["prune"]
    del backup["restoreTest"]  # optional, and test_disaster covers it
    return document


def test_the_cloud_identity_guide_backs_up_restores_and_pins_without_access_keys(
    tmp_path, authority, image_archive
):
    """The Jobs assume a role. Only the step for the reader's own machine uses an AWS profile with keys.

    This is one long test, because each step depends on the previous one.
    """
    with (
        ProductionSite(tmp_path, authority, image_archive, program(OPENBAO)) as site,
        aws_account(tmp_path / "aws", tmp_path / "bin") as cloud,
        RoleService(site, cloud, TARGET["roleArn"], authority) as sts,
    ):
        endpoints = {"AWS_ENDPOINT_URL_S3": site.store.url, "AWS_ENDPOINT_URL_STS": sts.url}
        site.paste("\n".join(f"export {name}={url}" for name, url in endpoints.items()))
        site.pods.install(replicas=1)
        site.initialise()
        site.call_api("POST", "sys/mounts/secret", {"type": "kv"})
        site.call_api("PUT", SECRET, OLD)
        log_in(site)
        write_files(site, endpoints)
        (back_up,) = (command for command in commands("5") if "trigger" in command)
        for command in (GRANT.text, *commands("3", "4"), back_up):
            site.paste(command)
        try_the_restore_job(site)
        use_a_profile(site, tmp_path)

        assert "bao-backup pin" not in restore_into_an_empty_server(site)
        for unseal_key in site.unseal_keys:
            site.call_api("PUT", "sys/unseal", {"key": unseal_key})
        assert site.pods.until_answers(site.first_pod, SECRET, token=site.root_token)["data"] == OLD


def write_files(site, endpoints):
    """Write the pages' files for a target on AWS, so that the printed scripts are for AWS too.

    Environment variables point the Jobs at the stand-ins.
    """
    site.paste("\n".join(commands("1")))
    secrets = "---\n".join(each for each in SECRETS.split("---\n") if "-s3," not in each)
    site.save_files(secrets, VALUES, DOCUMENT)
    file = site.safe / "openbao.yaml"
    document = with_role(file.read_text())
    variables = endpoints | {"AWS_CA_BUNDLE": "/etc/bao/tls/ca.crt", "AWS_EC2_METADATA_DISABLED": "true"}
    environment = [{"name": name, "value": value} for name, value in variables.items()]
    document["spec"]["backup"]["jobTemplate"] = {"env": environment}
    file.write_text(yaml.safe_dump(document))


def try_the_restore_job(site):
    """Run the page's trial restore.

    It must fail and send an alert, but leave the data and the health intact.
    """
    site.call_api("PUT", "secret/newer", OLD)
    done = site.terminal.paste(TRY_JOB.text, [confirmation(site)], seconds=330)
    assert done.failed == "6:bao-backup", done.printed
    assert "expected 0.0.0" in done.printed
    assert site.call_api("GET", "secret/newer")["data"] == OLD
    assert TRY_LOGIN.prints in site.paste(TRY_LOGIN.text)
    requests = site.receiver.requests
    wait_until("the alert", lambda: any("RestoreFailed" in each.text for each in requests), seconds=120)
    site.paste("bao-backup health --kubernetes")


def use_a_profile(site, home):
    """Use an AWS profile of the reader's own, which may access the bucket but not assume the role."""
    keys = site.store.add_user("reader", "secret-of-the-reader", ["s3:*"], [BUCKET]).keys
    (home / ".aws").mkdir()
    (home / ".aws" / "credentials").write_text(
        f"[reader]\naws_access_key_id = {keys.access_key}\naws_secret_access_key = {keys.secret_key}\n"
    )
    site.paste(with_values(OWN_MACHINE.text, {"AWS_PROFILE": "reader"}))


def restore_into_an_empty_server(site):
    """Restore by the steps of the disaster page, and return the restore's output."""
    site.plane.kubectl("delete", "pod", site.first_pod, "-n", site.namespace)
    fill_in, prepare, restore = (
        next(block for block in DISASTER if words in block.text)
        for words in ("FIRST_POD=", "generic disaster-identity", "--latest --init")
    )
    site.paste(f"{fill_in.text}\n{prepare.text}")
    return site.paste(restore.text, [confirmation(site)], restore.prints)


def test_the_guides_aws_commands_set_the_trust_policy_and_the_lifecycle_rule(tmp_path):
    """These are the commands of the guide to cloud identities, run against a fake AWS account.

    Without an issuer, no role is created. Without retention, the role gets no permission to delete. A second
    issuer causes warnings, and is trusted after the command that replaces the trust policy.
    """
    document = with_role(DOCUMENT)
    backup = document["spec"]["backup"]
    del backup["target"]["encryption"]
    backup |= yaml.safe_load(re.search(r"`(retention: .*?)`", TEXT)[1])
    (tmp_path / "openbao.yaml").write_text(yaml.safe_dump(document))
    variables = {"PATH": f"{tmp_path}:{sys.prefix}/bin:{os.environ['PATH']}", "HOME": str(tmp_path)}
    with (
        aws_account(tmp_path / "account", tmp_path) as cloud,
        Terminal(tmp_path, variables | NO_METADATA_SERVICES) as terminal,
    ):

        def grant(**discovery):
            return terminal.paste(f"kubectl() {{ echo '{json.dumps(discovery)}'; }}\n{GRANT.text}").printed

        grant()
        assert cloud.roles == {}

        terminal.paste(LIFECYCLE.text)
        assert json.loads(cloud.documents[BUCKET])["Rules"][0]["Expiration"] == {"Days": 90}
        del backup["retention"]
        (tmp_path / "openbao.yaml").write_text(yaml.safe_dump(document))
        subjects = re.findall(r"`(system:serviceaccount:.*)`", TEXT)
        assert "warning" not in grant(issuer="https://old.example")
        assert "s3:Delete" not in json.dumps(cloud.inline[ROLE])

        assert grant(issuer="https://new.example").count("warning") == 2
        assert admitted_subjects(cloud.roles[ROLE], "https://old.example") == subjects
        terminal.paste(REPLACE_TRUST.text)
        assert admitted_subjects(cloud.roles[ROLE], "https://new.example") == subjects
