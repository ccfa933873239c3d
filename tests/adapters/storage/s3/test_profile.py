"""Whoever uses the keys of an AWS profile uses the rest of it, as botocore does."""

import os

import pytest
from botocore.session import Session
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.proxies.forward_proxy import ForwardProxy

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE

KEYS = "aws_access_key_id = of-the-profile\naws_secret_access_key = hush\n"
OTHER_KEYS = {"accessKeyId": "other", "secretAccessKey": "hush"}
ASSUMED = (
    "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>of-the-role</AccessKeyId>"
    "<SecretAccessKey>hush</SecretAccessKey><SessionToken>hush</SessionToken>"
    "<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>"
)


@pytest.fixture
def profile(tmp_path, monkeypatch):
    """Writes the profile that AWS_PROFILE names."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    variables = {"HOME": str(tmp_path), USER_LOGIN_VARIABLE: "true", "AWS_PROFILE": "team", "no_proxy": ""}
    for name, value in (variables | {"AWS_EC2_METADATA_DISABLED": "true"}).items():
        monkeypatch.setenv(name, value)
    (tmp_path / ".aws").mkdir()
    return lambda text: (tmp_path / ".aws/config").write_text(f"[profile team]\nregion = us-east-2\n{text}\n")


def bucket_url(target, credentials):
    """Where the requests for a bucket would go. Nothing is sent."""
    config = open_store(target, credentials)._client.config
    return config["endpoint"] + (
        "" if str(config["virtual_hosted_style_request"]).lower() == "true" else "/snaps"
    )


@pytest.mark.parametrize(
    "settings",
    [
        "",
        "endpoint_url = https://store.invalid:9000",
        "endpoint_url = https://store.invalid\ns3 =\n  addressing_style = virtual",
        "endpoint_url = https://store.invalid\nignore_configured_endpoint_urls = true",
        "endpoint_url = https://all.invalid\nservices = own\n[services own]\ns3 =\n  endpoint_url = https://s3.invalid",
        "s3 =\n  addressing_style = path",
        "s3 =\n  use_dualstack_endpoint = true",
        "use_dualstack_endpoint = true",
        "use_fips_endpoint = true",
    ],
)
def test_the_address_is_the_one_that_botocore_uses(profile, settings):
    """Its own request is stopped before it is sent."""
    profile(KEYS + settings)

    def stop(request, **_):
        raise InterruptedError(request.url)

    client = Session().create_client("s3")
    client.meta.events.register("before-send", stop)
    with pytest.raises(InterruptedError) as theirs:
        client.head_bucket(Bucket="snaps")
    assert bucket_url(Target(bucket="snaps", region=""), {}) == str(theirs.value).rstrip("/")


def test_what_comes_before_the_profile(profile, monkeypatch):
    """Other keys never go to its endpoint. The target and the variables win."""
    profile(f"{KEYS}endpoint_url = https://profile.invalid")
    assert (
        bucket_url(Target(bucket="snaps", region=""), OTHER_KEYS)
        == "https://snaps.s3.us-east-2.amazonaws.com"
    )
    assert "//snaps.target." in bucket_url(
        Target(bucket="snaps", region="", endpoint="https://target.invalid"), {}
    )
    monkeypatch.setenv("AWS_ENDPOINT_URL", "https://variable.invalid")
    assert "variable.invalid" in bucket_url(Target(bucket="snaps", region=""), {})


@pytest.mark.parametrize(
    ("of_target", "variable", "of_bucket"),
    [
        ("us-east-1", "", "us-east-2"),
        ("us-east-1", "", "us-east-1"),
        ("", "eu-west-1", "eu-west-1"),
        ("", "eu-west-1", "us-east-2"),
    ],
)
def test_its_region(profile, monkeypatch, of_target, variable, of_bucket):
    """It comes after AWS_REGION, and before the region that the CRD fills in. The store has the last word."""

    def answer(request):
        if f"/{of_bucket}/" in request.headers["authorization"]:
            return HttpResponse(200, "<ListBucketResult/>")
        return HttpResponse(400, "<Error><Code>AuthorizationHeaderMalformed</Code></Error>")

    monkeypatch.setenv("AWS_REGION", variable)
    with HttpServer(answer) as server:
        profile(f"{KEYS}endpoint_url = {server.url}")
        assert list(open_store(Target(bucket="snaps", region=of_target), {}).list("")) == []
    assert f"/{variable or 'us-east-2'}/" in server.requests[0].headers["authorization"]


def test_plain_http_needs_the_targets_permission(profile):
    """A profile cannot give it."""
    profile(f"{KEYS}endpoint_url = http://store.invalid")
    with pytest.raises(ConfigurationError, match="plain HTTP"):
        open_store(Target(bucket="snaps", region=""), {})


def test_its_ca_and_the_targets_proxy_hold_for_the_store_and_the_token_service(profile, tmp_path):
    """Only the proxy knows the name."""
    authority = Authority(tmp_path / "ca")

    def answer(request):
        return HttpResponse(200, ASSUMED if request.method == "POST" else "<ListBucketResult/>")

    with (
        HttpServer(answer, context=authority.server_context("all", ("all.test",))) as server,
        ForwardProxy(server.url) as proxy,
    ):
        profile(
            f"endpoint_url = https://all.test\nca_bundle = {authority.ca_file}\nsource_profile = base\n"
            f"role_arn = arn:aws:iam::123456789012:role/backups\n[profile base]\n{KEYS}"
        )
        assert list(open_store(Target(bucket="snaps", proxy=proxy.url), {}).list("")) == []
    signers = [each.headers["authorization"].partition("=")[2].partition("/")[0] for each in server.requests]
    assert list(dict.fromkeys(signers)) == ["of-the-profile", "of-the-role"]


def test_a_profile_of_aws_login_names_its_library(profile):
    """The tests run without it."""
    profile("login_session = arn:aws:iam::123456789012:user/me")
    store = open_store(Target(bucket="snaps", endpoint="http://127.0.0.1:9"), {})
    with pytest.raises(StorageLoginError, match=r"botocore\[crt\]"):
        list(store.list(""))
