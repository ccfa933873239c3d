"""Commands of a person whose home folder has files of AWS's tools."""

from __future__ import annotations

import pytest
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.storage.tiered_s3 import BUCKET, TieredS3

KEYS = "aws_access_key_id = of-a-person\naws_secret_access_key = PRIVATE\n"
SWITCH = "BAO_BACKUP_CLOUD_LOGIN=false"


@pytest.fixture
def profile(world, monkeypatch):
    """Writes the default profile."""
    monkeypatch.setenv("HOME", str(world.folder))
    (world.folder / ".aws").mkdir()
    return lambda text: (world.folder / ".aws" / "config").write_text(f"[default]\n{text}")


def verify(command, server, *more):
    """Verify the newest backup there."""
    url = f"s3://{BUCKET}?endpoint={server.url}&pathStyle=true"
    return command("verify", "latest", "--target", url, *more, config=None)


@pytest.mark.parametrize("region", ["eu-central-1", "us-east-1"])
def test_the_region_of_a_profile_gives_way(world, command, profile, region):
    """As AWS_REGION does, to a bucket in the default region."""
    world.add(0)
    profile(f"region = eu-central-1\n{KEYS}")
    with TieredS3(world.target) as bucket:
        bucket.region = region
        answer = verify(command, bucket)
    assert answer.code == 0, answer.err


def test_the_login_is_named(world, command, profile, monkeypatch):
    """Once, and only if it is used."""
    world.add(0)
    profile(KEYS)
    with TieredS3(world.target) as bucket:
        stderr = verify(command, bucket).err
        assert stderr.count(f"cloud login: the AWS profile default; {SWITCH} turns it off\n") == 1
        assert "PRIVATE" not in stderr
        assert verify(command, bucket, "--quiet").err == ""
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "given")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "given")
        assert "login" not in verify(command, bucket).err


@pytest.mark.parametrize(
    ("login", "code"),
    [(KEYS, "AccessDenied"), (KEYS, "InvalidAccessKeyId"), ("credential_process = false\n", "")],
    ids=["denied", "unknown key", "no keys"],
)
def test_a_refusal_names_the_switch(command, profile, login, code):
    """Also with --quiet."""
    profile(login)
    with HttpServer(lambda _: HttpResponse(403, f"<Error><Code>{code}</Code></Error>")) as server:
        assert verify(command, server, "--quiet").error_line.count(SWITCH) == 1
