"""`check` also tests the credentials that backups do not use, without letting them affect its exit code."""

import base64

import pytest
import yaml
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.seals import static_seal
from tests.harness.openbao.server_program import OPENBAO, program
from tests.servers.commands.test_check import TO_CHECK, USER_SECRET, WITHOUT_DELETE, lines
from tests.servers.policies.site import CLUSTER, Printed, tokens

pytestmark = pytest.mark.servers

DRILLS = {"schedule": "@daily", "server": {}, "unseal": {"secretRef": {"name": "unseal"}}}


def check(site):
    """Run `check`, assert that it exits 0, and return its lines."""
    ended = site.run("check", CLUSTER, "--output", "json")
    assert ended.code == 0, ended.out + ended.err
    return lines(ended)


def test_check_skips_missing_drill_keys_warns_of_wrong_ones_and_passes_right_ones(site, openbao, in_folder):
    """The unseal keys are tested although there is no backup yet."""
    site.describe(CLUSTER, openbao, in_folder.target(site), restoreTest=DRILLS)
    states = [check(site)["drill keys"]["state"]]
    for key in ("mistyped-key", base64.b64encode(bytes(range(32))).decode(), openbao.unseal_key):
        site.secret("unseal", **{"unseal-keys": key})
        states.append(check(site)["drill keys"]["state"])
    assert states == ["Skipped", "Warning", "Warning", "Passed"]


def test_check_warns_if_the_drill_binary_is_missing_or_older_than_the_cluster(
    site, openbao, in_folder, tmp_path
):
    older = tmp_path / "older"
    older.write_text("#!/bin/sh\necho OpenBao v2.0.0\n")
    older.chmod(0o755)
    states = []
    for binary in (tmp_path / "missing", older, openbao.binary):
        drills = {"schedule": "@daily", "server": {"binary": str(binary)}}
        site.describe(CLUSTER, openbao, in_folder.target(site), restoreTest=drills)
        states.append(check(site)["drills"]["state"])
    assert states == ["Warning", "Warning", "Passed"]


def test_check_warns_of_a_wrong_static_seal_key_and_passes_the_right_one(
    site, in_folder, authority, tmp_path
):
    seal = static_seal(tmp_path, "key")
    with RaftCluster(tmp_path / "static", program(OPENBAO), authority=authority, seal=seal) as cluster:
        site.describe(CLUSTER, cluster, in_folder.target(site), restoreTest=DRILLS)
        for key, state in ((bytes(range(32)), "Warning"), ((tmp_path / "key").read_bytes(), "Passed")):
            site.secret("unseal", **{"static-key": key.hex()})
            assert check(site)["drill keys"]["state"] == state


@pytest.mark.parametrize(
    ("backups", "prunes", "state", "blames_prune"),
    [
        (TO_CHECK, None, "Warning", False),
        (TO_CHECK, TO_CHECK, "Warning", False),
        (TO_CHECK, WITHOUT_DELETE, "Warning", True),
        (WITHOUT_DELETE, set(TO_CHECK) - {"s3:PutObject"}, "Warning", True),
        (WITHOUT_DELETE, TO_CHECK, "Passed", False),
    ],
)
def test_check_warns_if_backup_keys_can_delete_or_the_prune_secret_lacks_a_permission(
    site, openbao, in_bucket, backups, prunes, state, blames_prune
):
    """The prune Secret needs to write and delete, and is tested even if the backup's keys can delete.

    No probe object remains.
    """

    def user(name, actions):
        return in_bucket.minio.add_user(name, USER_SECRET, tuple(actions), [in_bucket.bucket]).keys

    target = in_bucket.target(site, keys=user("checked-backups", backups))
    prune = {"schedule": "@daily", "credentialsSecretRef": {"name": "pruner"}}
    site.describe(CLUSTER, openbao, target, retention={"maxCount": 1}, prune=prune)
    if prunes:
        keys = user("checked-prunes", prunes)
        site.secret("pruner", accessKeyId=keys.access_key, secretAccessKey=keys.secret_key)
    found = check(site)
    assert (found["delete"]["state"], "--for prune" in found["delete"]["remedy"]) == (state, blames_prune)
    assert found.get("prune", {}).get("state") == (None if prunes else "Skipped")
    assert not in_bucket.visible()


def test_check_passes_the_restore_login_only_with_a_role_that_may_restore(
    site, openbao, in_folder, issuer, authority, tmp_path
):
    """The role from `policy server --for restore` passes, and its login leaves no token behind.

    A missing role warns. The line is skipped if the role is bound to another identity, or if backups log in
    by token.
    """
    printed = Printed(site, in_folder, openbao, "checked-restores")
    file = site.secrets / site.secret("jwt", token=issuer.tokens.issue("host", "openbao-internal")) / "token"
    printed.describe({"method": "jwt", "mountPath": printed.mount, "role": "backups", "file": str(file)})
    options = ("--issuer", issuer.url, "--issuer-ca", str(authority.ca_file), "--subject", "host")
    printed.paste(printed.script(*options), tmp_path / "backups")
    before = tokens(openbao)

    def state_with(role):
        path = site.documents / f"{CLUSTER}.yaml"
        document = yaml.safe_load(path.read_text())
        document["spec"]["restore"] = {"jwtAuthRole": role}
        path.write_text(yaml.safe_dump(document))
        return check(site)["restore login"]["state"]

    assert state_with("backups") != "Passed"
    assert state_with("restores") == "Warning"
    printed.paste(printed.script("--for", "restore", *options), tmp_path / "restores")
    assert (state_with("restores"), tokens(openbao)) == ("Passed", before)
    printed.paste(printed.script("--for", "restore", *options[:-1], "admin"), tmp_path / "apart")
    assert state_with("restores") == "Skipped"
    site.describe(CLUSTER, openbao, in_folder.target(site))
    assert state_with("restores") == "Skipped"
