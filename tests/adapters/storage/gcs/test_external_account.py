"""The subject tokens of external accounts: files, services, and an AWS identity."""

import json
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

import pytest
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse
from tests.harness.proxies.forward_proxy import ForwardProxy
from tests.harness.storage.gcs_identities import (
    AMAZON_TYPE,
    AUDIENCE,
    Caller,
    TokenExchange,
    TokenGiver,
    external_account,
    signed_caller,
)
from tests.harness.storage.identities import InstanceMetadata, PodIdentityAgent, Temporary, TokenService
from tests.harness.storage.s3 import Keys

from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.gcs.identity import choose_identity
from bao_backup.adapters.storage.gcs.token_services import fetch_token
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    StorageError,
    StorageLoginError,
    StorageThrottledError,
    StorageUnavailableError,
    StorageUnreachableError,
    StorageUntrustedError,
)

JSON = {"type": "json", "subject_token_field_name": "access_token"}
OF_JSON = json.dumps({"access_token": "hush.of.pod", "other": "hush"})
AMAZON = {
    "environment_id": "aws1",
    "region_url": "http://169.254.169.254/latest/meta-data/placement/availability-zone",
    "url": "http://169.254.169.254/latest/meta-data/iam/security-credentials",
    "regional_cred_verification_url": (
        "https://sts.{region}.amazonaws.com?Action=GetCallerIdentity&Version=2011-06-15"
    ),
}
SECRETS = {"AKIDOFTESTS": "hush-secret"}
OF_ENVIRONMENT = {"AWS_ACCESS_KEY_ID": "AKIDOFTESTS", "AWS_SECRET_ACCESS_KEY": "hush-secret"}


class Google:
    """A stand-in for Google's STS that trusts one token or AWS signer, and a client for it."""

    def __init__(self, authority: Authority) -> None:
        self.callers: list[Caller | None] = []
        self.exchange = TokenExchange(authority.server_context("sts"), self._trusts)
        self._authority = authority

    def _trusts(self, token: str) -> bool:
        if not token.startswith("%7B"):
            return token == "hush.of.pod"
        self.callers.append(signed_caller(token, SECRETS))
        return self.callers[-1] is not None

    def log_in(
        self, source: Mapping[str, Any], environment: Mapping[str, str] | None = None, *, proxy: str = ""
    ) -> str:
        """Log in with this credential source, and return the access token."""
        given = {"credentials.json": external_account(self.exchange.url, "", source=source)}
        identity = choose_identity(given, environment or {}, "open gs://bucket")
        context = self._authority.client_context
        return fetch_token(
            identity,
            RequestContext(
                "log in to gs://bucket", context, ErrorTranslator("gs://bucket"), proxy, wait=lambda _: None
            ),
        ).token

    def refused(
        self,
        source: Mapping[str, Any],
        type_: type[StorageError],
        environment: Mapping[str, str] | None = None,
    ) -> StorageError:
        """Return the login's error, asserting that it has exactly this type, one line and no secret."""
        with pytest.raises(StorageError) as raised:
            self.log_in(source, environment)
        error = raised.value
        assert type(error) is type_, error.message
        assert "\n" not in error.message
        assert "hush" not in f"{error!r} {error.message} {error.details} {error.__cause__!r}"
        return error


@pytest.fixture
def trusted(tmp_path: Path) -> Authority:
    """The CA that the client trusts."""
    return Authority(tmp_path / "authority")


@pytest.fixture
def google(trusted: Authority) -> Iterator[Google]:
    """A running STS stand-in with its client."""
    google = Google(trusted)
    with google.exchange:
        yield google


# --- a subject token from a file or a URL --------------------------------------------------------


def test_a_subject_token_in_a_json_file_field_is_reread_for_each_login(
    google: Google, tmp_path: Path
) -> None:
    """The login is that of a Google external account.

    An untrusted token, a file without a usable field, or a missing file raises a login error.
    """
    file = tmp_path / "token.json"
    source = {"file": str(file), "format": JSON}
    file.write_text(OF_JSON)
    assert google.log_in(source) == "ya29.hush-federated"
    file.write_text('{"access_token": "hush.of.another"}')
    google.refused(source, StorageLoginError)
    for wrong in (
        "",
        "hush",
        "[]",
        '{"access_token": 7}',
        '{"access_token": "hush\\nhush"}',
        '{"hush": "x"}',
    ):
        file.write_text(wrong)
        assert "access_token" in google.refused(source, StorageLoginError).hint
    file.unlink()
    assert "is unreadable" in google.refused(source, StorageLoginError).why


@pytest.mark.parametrize(("body", "form"), [("hush.of.pod\n", {}), (OF_JSON, {"format": JSON})])
@pytest.mark.parametrize("tls", [False, True])
def test_a_subject_token_is_fetched_from_a_url_with_the_given_headers_for_each_login(
    google: Google, trusted: Authority, tls: bool, body: str, form: dict[str, Any]
) -> None:
    """The login is that of a Google external account.

    The URL may use HTTPS, or plain HTTP on this machine. The token may be plain text or a JSON field.
    """
    with TokenGiver(body, trusted.server_context("giver") if tls else None) as giver:
        source = {"url": f"{giver.url}/token?resource=hush", "headers": giver.HEADERS, **form}
        assert google.log_in(source) == "ya29.hush-federated"
        giver.body = "hush.of.another"
        google.refused(source, StorageLoginError)


@pytest.mark.parametrize(
    ("response", "type_"),
    [
        (HttpResponse(401, "hush.of.pod"), StorageLoginError),
        (HttpResponse(404, '{"access_token": "hush"}'), StorageLoginError),
        (HttpResponse(429, "hush"), StorageThrottledError),
        (HttpResponse(503, "hush"), StorageUnavailableError),
        (HttpResponse(200, ""), StorageLoginError),
        (HttpResponse(200, "two\nlines"), StorageLoginError),
        (HttpResponse(200, "hüsh"), StorageLoginError),
    ],
    ids=str,
)
def test_a_token_url_that_returns_no_usable_token_fails_before_google_is_contacted(
    google: Google, response: HttpResponse, type_: type[StorageError]
) -> None:
    """429 means throttled and 503 unavailable; the rest are login errors. The response is not quoted."""
    with TokenGiver("") as giver:
        giver.override = response
        error = google.refused({"url": f"{giver.url}/token?resource=hush"}, type_)
        assert f"the token from {giver.url}/token" in error.doing
    assert google.exchange.requests == []


def test_a_token_url_that_is_down_or_has_an_unknown_ca_raises_unreachable_or_untrusted(
    google: Google, tmp_path: Path
) -> None:
    """The URL is where a Google external account gets its subject token."""
    google.refused({"url": "http://127.0.0.1:9/token"}, StorageUnreachableError)
    stranger = Authority(tmp_path / "stranger")
    with TokenGiver("hush.of.pod", stranger.server_context("giver")) as giver:
        google.refused({"url": f"{giver.url}/token"}, StorageUntrustedError)
        assert giver.requests == []


def test_a_local_token_url_bypasses_the_proxy_that_the_exchange_with_google_uses(google: Google) -> None:
    with TokenGiver("hush.of.pod") as giver, ForwardProxy(google.exchange.url) as proxy:
        source = {"url": f"{giver.url}/token?resource=hush", "headers": giver.HEADERS}
        assert google.log_in(source, proxy=proxy.url) == "ya29.hush-federated"
        assert {method for method, _ in proxy.destinations} == {"CONNECT"}
        assert len(giver.requests) == 1


@pytest.mark.parametrize(
    ("source", "words"),
    [
        ({"executable": {"command": "/bin/hush", "timeout_millis": 5000}}, "which bao-backup does not run"),
        ({}, "has no file, url or environment_id"),
        ({"file": "/t", "format": {"type": "json"}}, "format"),
        ({"file": "/t", "format": {"type": "xml"}}, "format"),
        ({"url": "http://sts.example/hush"}, "neither https nor local to this machine"),
        ({"url": "http://10.0.0.1/hush"}, "neither https nor local to this machine"),
        ({"url": "https://hush:hush@sts.example/"}, "neither https nor local to this machine"),
        ({"url": "https://sts.example:hush/"}, "neither https nor local to this machine"),
        ({"url": "file:///hush"}, "neither https nor local to this machine"),
        ({"url": "https://sts.example", "headers": {"X-A": "hush\r\nX-B: hush"}}, "header"),
        ({"url": "https://sts.example", "headers": {"X A": "hush"}}, "header"),
        ({**AMAZON, "environment_id": "aws2"}, "aws1"),
        ({**AMAZON, "regional_cred_verification_url": "https://hush.example"}, "AWS STS URL"),
        ({**AMAZON, "regional_cred_verification_url": "http://sts.amazonaws.com"}, "AWS STS URL"),
        (AMAZON, "the AWS region is unknown"),
    ],
)
def test_an_executable_insecure_or_malformed_credential_source_is_refused(
    source: dict[str, Any], words: str
) -> None:
    """The source is that of a Google external account. The error says why, and quotes none of its secrets."""
    given = {"credentials.json": external_account("https://sts.example", "", source=source)}
    with pytest.raises(ConfigurationError) as raised:
        choose_identity(given, {"AWS_EC2_METADATA_DISABLED": "true"}, "open gs://bucket")
    assert words in raised.value.message
    assert "hush" not in f"{raised.value!r} {raised.value.message} {raised.value.__cause__!r}"


# --- AWS -----------------------------------------------------------------------------------------


def temporary() -> Temporary:
    """Return temporary AWS keys with a session token."""
    return Temporary(Keys("AKIDOFTESTS", "hush-secret"), "hush-session")


def by_keys(_trusted: Authority, _file: Path) -> tuple[Any, dict[str, str]]:
    """Return no service, and variables that hold the keys."""
    return None, {**OF_ENVIRONMENT, "AWS_REGION": "eu-north-1", "AWS_SESSION_TOKEN": "hush-session"}


def by_instance(_trusted: Authority, _file: Path) -> tuple[Any, dict[str, str]]:
    """Return an instance metadata service, which also reports the region, and its variables."""
    service = InstanceMetadata(temporary)
    return service, {"AWS_EC2_METADATA_SERVICE_ENDPOINT": service.url}


def by_pod(_trusted: Authority, file: Path) -> tuple[Any, dict[str, str]]:
    """Return an EKS Pod Identity agent and its variables."""
    service = PodIdentityAgent(temporary, file)
    return service, {**service.variables, "AWS_DEFAULT_REGION": "eu-north-1"}


def by_role(trusted: Authority, file: Path) -> tuple[Any, dict[str, str]]:
    """Return an STS for a web identity role (IRSA) and its variables."""
    service = TokenService(temporary, lambda token: token == "hush.of.aws", trusted.server_context("amazon"))
    variables = {"AWS_ROLE_ARN": "arn:role", "AWS_WEB_IDENTITY_TOKEN_FILE": str(file)}
    return service, {**variables, "AWS_REGION": "eu-north-1", "AWS_ENDPOINT_URL_STS": service.url}


@pytest.mark.parametrize("way", [by_keys, by_instance, by_pod, by_role])
def test_each_kind_of_aws_identity_is_exchanged_for_a_google_token_by_a_signed_request(
    google: Google,
    trusted: Authority,
    tmp_path: Path,
    way: Callable[[Authority, Path], tuple[Any, dict[str, str]]],
) -> None:
    """The signed request proves the AWS identity, and is only valid for this audience."""
    (tmp_path / "token").write_text("hush.of.aws")
    service, environment = way(trusted, tmp_path / "token")
    if service is not None:
        service.__enter__()
    try:
        assert google.log_in(AMAZON, environment) == "ya29.hush-federated"
    finally:
        if service is not None:
            service.__exit__(None, None, None)
    assert google.callers == [Caller("AKIDOFTESTS", "hush-session", "eu-north-1")]
    (request,) = google.exchange.requests
    form = parse_qs(request.text)
    assert form["subject_token_type"] == [AMAZON_TYPE]
    assert form["audience"] == [AUDIENCE]


def test_the_sts_stand_in_refuses_a_request_signed_with_the_wrong_aws_secret(google: Google) -> None:
    """AWS would refuse it too."""
    environment = {**OF_ENVIRONMENT, "AWS_REGION": "eu-north-1", "AWS_SECRET_ACCESS_KEY": "hush-other"}
    google.refused(AMAZON, StorageLoginError, environment)
    assert google.callers == [None]


def test_without_aws_keys_or_a_valid_region_the_login_fails_before_contacting_google(google: Google) -> None:
    environment = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:9", "AWS_REGION": "eu-north-1"}
    assert "no credentials were found" in google.refused(AMAZON, StorageLoginError, environment).why
    with InstanceMetadata(temporary, region="<html>") as metadata:
        environment = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": metadata.url}
        assert "not a region" in google.refused(AMAZON, StorageLoginError, environment).why
    assert google.exchange.requests == []
