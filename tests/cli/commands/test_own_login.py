"""Commands run by a user who has an AWS profile in their home folder."""

import pytest
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.storage.tiered_s3 import BUCKET, TieredS3

KEYS = "aws_access_key_id = of-a-person\naws_secret_access_key = PRIVATE\n"
SWITCH = "BAO_BACKUP_CLOUD_LOGIN=false"


@pytest.fixture
def profile(world, monkeypatch):
    """A function that writes the default AWS profile."""
    monkeypatch.setenv("HOME", str(world.folder))
    (world.folder / ".aws").mkdir()
    return lambda text: (world.folder / ".aws" / "config").write_text(f"[default]\n{text}")


def verify(command, server, *more):
    """Run `verify latest` on the bucket of this server."""
    url = f"s3://{BUCKET}?endpoint={server.url}&pathStyle=true"
    return command("verify", "latest", "--target", url, *more, config=None)


@pytest.mark.parametrize("region", ["eu-central-1", "us-east-1"])
def test_verify_succeeds_whether_or_not_the_profiles_region_matches_the_buckets(
    world, command, profile, region
):
    """The profile says eu-central-1, and the bucket is either there or in the default region."""
    world.add(0)
    profile(f"region = eu-central-1\n{KEYS}")
    with TieredS3(world.target) as bucket:
        bucket.region = region
        answer = verify(command, bucket)
    assert answer.code == 0, answer.err


def test_the_aws_profile_is_announced_once_and_only_if_it_is_used(world, command, profile, monkeypatch):
    """`verify` names the profile on stderr, but not with --quiet or with access keys in the environment."""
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
def test_a_failed_profile_login_says_how_to_turn_cloud_logins_off_even_with_quiet(
    command, profile, login, code
):
    """`verify` uses an AWS profile whose keys the store refuses, or whose credential process fails."""
    profile(login)
    with HttpServer(lambda _: HttpResponse(403, f"<Error><Code>{code}</Code></Error>")) as server:
        assert verify(command, server, "--quiet").error_line.count(SWITCH) == 1
