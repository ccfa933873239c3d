"""Logging in with an AWS identity: the proof is a complete, signed request for the token service (STS)."""

import json
from base64 import b64decode
from collections.abc import Mapping

import pytest

from bao_backup.cloud_auth import prove_identity
from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.server.auth_methods import AuthMethod

KEYS = {
    "AWS_ACCESS_KEY_ID": "AKIAEXAMPLE",
    "AWS_SECRET_ACCESS_KEY": "PRIVATE",
    "AWS_SESSION_TOKEN": "SESSION",
}


@pytest.fixture(autouse=True)
def variables(monkeypatch: pytest.MonkeyPatch) -> None:
    """Put AWS access keys into the environment."""
    for name, value in KEYS.items():
        monkeypatch.setenv(name, value)


def decoded(proof: Mapping[str, str]) -> tuple[str, str, dict[str, str]]:
    """Return the URL, body and headers of the signed request in a proof."""
    url, body, headers = (
        b64decode(proof[f"iam_request_{name}"]).decode() for name in ("url", "body", "headers")
    )
    return url, body, json.loads(headers)


@pytest.mark.parametrize(
    ("region", "host", "scope"),
    [
        ("", "sts.amazonaws.com", "us-east-1"),
        ("eu-central-1", "sts.eu-central-1.amazonaws.com", "eu-central-1"),
        ("cn-north-1", "sts.cn-north-1.amazonaws.com.cn", "cn-north-1"),
    ],
)
def test_an_aws_login_proves_its_identity_with_an_sts_request_signed_for_the_region(
    region: str, host: str, scope: str
) -> None:
    """The server forwards this GetCallerIdentity request to STS.

    Its headers do not contain the secret key.
    """
    proof = prove_identity(Auth(method=AuthMethod.AWS, role="backup", region=region))
    url, body, headers = decoded(proof)
    assert (proof["iam_http_request_method"], url) == ("POST", f"https://{host}/")
    assert body == "Action=GetCallerIdentity&Version=2011-06-15"
    assert headers["host"] == host
    assert headers["x-amz-security-token"] == "SESSION"
    assert f"/{scope}/sts/aws4_request, SignedHeaders=content-type;host;" in headers["authorization"]
    assert "PRIVATE" not in json.dumps(headers)


def test_an_aws_login_sends_the_audience_as_a_signed_server_id_header() -> None:
    """The signature covers the header, so that no other server can replay the request."""
    _, _, headers = decoded(prove_identity(Auth(method=AuthMethod.AWS, role="r", audience="bao.example")))
    assert headers["x-vault-aws-iam-server-id"] == "bao.example"
    signed = headers["authorization"].partition("SignedHeaders=")[2].partition(",")[0]
    assert "x-vault-aws-iam-server-id" in signed.split(";")


def test_missing_aws_credentials_get_a_hint_about_an_identity_not_about_a_store(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The metadata service is first disabled, and then unreachable."""
    for name in KEYS:
        monkeypatch.delenv(name)
    with pytest.raises(ConfigurationError, match="turns off the instance metadata service") as disabled:
        prove_identity(Auth(method=AuthMethod.AWS, role="backup"))
    monkeypatch.delenv("AWS_EC2_METADATA_DISABLED")
    monkeypatch.setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:9")
    with pytest.raises(LoginError, match="no credentials were found") as caught:
        prove_identity(Auth(method=AuthMethod.AWS, role="backup"))
    assert caught.value.doing.startswith("log in to the server with aws auth")
    for hint in (disabled.value.hint, caught.value.hint):
        assert "give the machine or the pod an identity" in hint
        assert "secretAccessKey" not in hint


def test_an_invalid_region_name_for_an_aws_login_is_a_configuration_error() -> None:
    """The region becomes part of a host name."""
    with pytest.raises(ConfigurationError, match="not a valid region name"):
        prove_identity(Auth(method=AuthMethod.AWS, role="backup", region="x.example/"))
