"""The `discard` command that `copy` prints in a pod also works for a user outside the pod."""

import re
import shlex

import pytest
from pyrage import x25519
from tests.cli.conftest import command, world
from tests.cli.world import NO_METADATA_SERVICES
from tests.harness.storage.minio import ROOT

__all__ = ["command", "world"]
pytestmark = pytest.mark.servers

BUCKET = "copies-by-a-role"


def test_a_discard_command_printed_in_a_pod_with_a_role_succeeds_with_access_keys(
    command, world, minio_roles, issuer, monkeypatch
):
    """`copy` runs in a pod with a web identity role, and prints a `discard` command for a damaged copy.

    Run outside the pod with access keys, that command removes the damaged plain copy and keeps the encrypted
    one.
    """
    store, token = minio_roles.root, world.folder / "token"
    minio_roles.add_policy(minio_roles.openid.policy, ["s3:*"], [BUCKET])
    store.make_bucket(BUCKET)
    token.write_text(issuer.tokens.issue(audience=minio_roles.openid.audience, seconds=3600))
    for name, value in {**NO_METADATA_SERVICES, "AWS_CA_BUNDLE": str(minio_roles.ca_file)}.items():
        monkeypatch.setenv(name, value)
    target = {"endpoint": minio_roles.url, "bucket": BUCKET, "roleArn": minio_roles.openid.role}

    def copy(**options):
        world.configure(world.document(secondaryTargets=[{"name": "far", "target": target | options}]))
        answer = command("copy", "--into", "far")
        assert answer.code == 0, answer.err
        return answer.err

    key = world.add(0)
    with monkeypatch.context() as pod:
        pod.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        pod.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(token))
        copy()
        store.put(BUCKET, key, b"damaged")
        assert command("verify", key, "--target-name", "far").code == 6
        printed = copy(encryption={"recipients": [str(x25519.Identity.generate().to_public())]})

    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ROOT.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", ROOT.secret_key)
    (discard,) = re.findall(r"bao-backup (discard --target .*)", printed)
    answer = command(*shlex.split(discard), "--yes", config=None)
    assert answer.code == 0, answer.err
    assert {key, f"{key}.age"} & {*store.keys_in(BUCKET)} == {f"{key}.age"}
