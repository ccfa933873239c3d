"""When an AWS profile supplies the keys, its other settings apply too, as in botocore."""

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
    """A function that writes the profile that AWS_PROFILE names."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    variables = {"HOME": str(tmp_path), USER_LOGIN_VARIABLE: "true", "AWS_PROFILE": "team", "no_proxy": ""}
    for name, value in (variables | {"AWS_EC2_METADATA_DISABLED": "true"}).items():
        monkeypatch.setenv(name, value)
    (tmp_path / ".aws").mkdir()
    return lambda text: (tmp_path / ".aws/config").write_text(f"[profile team]\nregion = us-east-2\n{text}\n")


def bucket_url(target, credentials):
    """Return the URL that requests for the bucket would use, without sending any."""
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
def test_a_profiles_endpoint_settings_give_the_same_bucket_url_as_in_botocore(profile, settings):
    """The test intercepts botocore's request before it is sent."""
    profile(KEYS + settings)

    def stop(request, **_):
        raise InterruptedError(request.url)

    client = Session().create_client("s3")
    client.meta.events.register("before-send", stop)
    with pytest.raises(InterruptedError) as theirs:
        client.head_bucket(Bucket="snaps")
    assert bucket_url(Target(bucket="snaps", region=""), {}) == str(theirs.value).rstrip("/")


def test_a_profiles_endpoint_is_ignored_with_other_keys_or_an_explicit_endpoint(profile, monkeypatch):
    """The target's endpoint and AWS_ENDPOINT_URL both take precedence over the profile's."""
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
def test_a_profiles_region_is_tried_after_aws_region_and_before_the_crd_default(
    profile, monkeypatch, of_target, variable, of_bucket
):
    """The first request is signed for AWS_REGION if that is set, or else for the AWS profile's region.

    If the store refuses it, the listing succeeds with the next region: the profile's, or us-east-1, which the
    CRD fills in as the target's default.
    """

    def answer(request):
        if f"/{of_bucket}/" in request.headers["authorization"]:
            return HttpResponse(200, "<ListBucketResult/>")
        return HttpResponse(400, "<Error><Code>AuthorizationHeaderMalformed</Code></Error>")

    monkeypatch.setenv("AWS_REGION", variable)
    with HttpServer(answer) as server:
        profile(f"{KEYS}endpoint_url = {server.url}")
        assert list(open_store(Target(bucket="snaps", region=of_target), {}).list("")) == []
    assert f"/{variable or 'us-east-2'}/" in server.requests[0].headers["authorization"]


def test_a_remote_http_endpoint_in_a_profile_is_refused_without_allow_insecure(profile):
    """The profile is an AWS profile. Only the target can allow plain HTTP."""
    profile(f"{KEYS}endpoint_url = http://store.invalid")
    with pytest.raises(ConfigurationError, match="plain HTTP"):
        open_store(Target(bucket="snaps", region=""), {})


def test_a_profiles_ca_and_the_targets_proxy_apply_to_both_the_store_and_sts(profile, tmp_path):
    """The host name does not resolve, so only a request through the proxy can succeed."""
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


def test_an_aws_login_profile_fails_with_a_hint_to_install_botocore_crt(profile):
    """A profile written by `aws login` needs that library, which the test environment lacks."""
    profile("login_session = arn:aws:iam::123456789012:user/me")
    store = open_store(Target(bucket="snaps", endpoint="http://127.0.0.1:9"), {})
    with pytest.raises(StorageLoginError, match=r"botocore\[crt\]"):
        list(store.list(""))
