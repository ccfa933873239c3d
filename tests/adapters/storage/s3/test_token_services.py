"""Requests to the AWS services that issue keys, and how their responses are interpreted."""

import json
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from urllib.parse import parse_qs

import pytest
from tests.adapters.scripted import End, Script, ScriptedServer, reply
from tests.harness.certificates import Authority
from tests.harness.http_server import HANG_UP, HttpRequest, HttpResponse
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.proxies.forward_proxy import ForwardProxy
from tests.harness.storage.identities import (
    InstanceMetadata,
    PodIdentityAgent,
    Service,
    Temporary,
    TokenService,
    refused,
)
from tests.harness.storage.s3 import Keys as Pair

from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.s3 import endpoints as s3_addresses
from bao_backup.adapters.storage.s3 import token_services
from bao_backup.adapters.storage.s3.identity import (
    ContainerIdentity,
    InstanceIdentity,
    IssuedKeys,
    Keys,
    WebIdentity,
)
from bao_backup.adapters.storage.s3.token_services import (
    fetch_container_keys,
    fetch_instance_keys,
    fetch_web_identity_keys,
)
from bao_backup.core.errors.storage import (
    StorageError,
    StorageExpiredError,
    StorageLoginError,
    StorageThrottledError,
    StorageUnavailableError,
    StorageUnreachableError,
    StorageUntrustedError,
)

ROLE = "arn:aws:iam::123456789012:role/bao-backup"
GIVEN = Temporary(Pair("ASIAGIVEN", "hush-secret"), "hush-session")
OURS = Keys("ASIAGIVEN", "hush-secret", "hush-session")
TOKEN = "hush-of-the-pod"
NOWHERE = "http://127.0.0.1:9"


@pytest.fixture(scope="module")
def trusted(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    """The CA that the client trusts."""
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture
def request_context(trusted: Authority) -> RequestContext:
    """A request context for logging in to a bucket, with no wait between retries."""
    return RequestContext(
        "log in to s3://bucket", trusted.client_context, ErrorTranslator("s3://bucket"), wait=lambda _: None
    )


@pytest.fixture
def token_file(tmp_path: Path) -> Path:
    """A token file that ends with a newline, as many do."""
    file = tmp_path / "token"
    file.write_text(TOKEN + "\n")
    return file


@pytest.fixture
def sts(trusted: Authority) -> Iterator[TokenService]:
    """A token service with TLS that trusts one token."""
    context = trusted.server_context("sts")
    with TokenService(lambda: GIVEN, lambda token: token == TOKEN, context) as service:
        yield service


@pytest.fixture
def agent(token_file: Path) -> Iterator[PodIdentityAgent]:
    """A stand-in for the EKS Pod Identity agent."""
    with PodIdentityAgent(lambda: GIVEN, token_file) as service:
        yield service


@pytest.fixture
def metadata() -> Iterator[InstanceMetadata]:
    """A stand-in for EC2's instance metadata service."""
    with InstanceMetadata(lambda: GIVEN) as service:
        yield service


def web(url: str, token_file: Path) -> WebIdentity:
    """Return a web identity that assumes the role at this token service."""
    return WebIdentity(ROLE, str(token_file), s3_addresses.TokenService(f"{url}/", True), "bao-backup")


def pod(agent: PodIdentityAgent, token_file: Path) -> ContainerIdentity:
    """Return a container identity that gets its keys from the agent."""
    return ContainerIdentity(agent.url + agent.PATH, str(token_file), "")


def in_an_hour(issued: IssuedKeys) -> bool:
    """Return whether the keys expire in an hour, give or take a minute."""
    return issued.expires is not None and abs(issued.expires.timestamp() - time.time() - 3600) < 60


def failure(act: Callable[[], object], type_: type[StorageError]) -> StorageError:
    """Return the error of `act`, asserting that it has exactly this type, one line and no secret."""
    with pytest.raises(StorageError) as raised:
        act()
    error = raised.value
    assert type(error) is type_, error.message
    assert "\n" not in error.message
    assert error.doing.startswith("log in to s3://bucket")
    assert "hush" not in f"{error!r} {error.message} {error.details} {error.__cause__!r}"
    return error


# --- web identity ------------------------------------------------------------------------------


def test_a_web_identity_token_is_exchanged_for_keys_in_the_body_of_one_post(
    sts: TokenService, request_context: RequestContext, token_file: Path
) -> None:
    """The token must not be in the URL."""
    issued = fetch_web_identity_keys(web(sts.url, token_file), request_context)
    assert issued.keys == OURS
    assert in_an_hour(issued)
    (request,) = sts.requests
    assert (request.method, request.target) == ("POST", "/")
    assert request.headers["content-type"] == "application/x-www-form-urlencoded; charset=utf-8"
    assert parse_qs(request.text) == {
        "Action": ["AssumeRoleWithWebIdentity"],
        "Version": ["2011-06-15"],
        "RoleArn": [ROLE],
        "RoleSessionName": ["bao-backup"],
        "WebIdentityToken": [TOKEN],
    }


def test_the_web_identity_token_file_is_reread_for_each_exchange(
    sts: TokenService, request_context: RequestContext, token_file: Path
) -> None:
    """Kubernetes renews the file."""
    token_file.write_text("hush, an old one")
    failure(lambda: fetch_web_identity_keys(web(sts.url, token_file), request_context), StorageLoginError)
    token_file.write_text(TOKEN)
    assert fetch_web_identity_keys(web(sts.url, token_file), request_context).keys == OURS


@pytest.mark.parametrize(
    ("response", "type_"),
    [
        (refused("SomethingNew", 403), StorageLoginError),
        (HttpResponse(403, f"no XML, {TOKEN}"), StorageLoginError),
        (HttpResponse(307), StorageLoginError),
        (HttpResponse(429), StorageThrottledError),
        (HttpResponse(503, "<html>"), StorageUnavailableError),
        (HttpResponse(200), StorageLoginError),
        (HttpResponse(200, "<Answer/>"), StorageLoginError),
    ],
)
def test_an_unknown_or_invalid_sts_response_raises_the_error_type_of_its_status(
    sts: TokenService,
    request_context: RequestContext,
    token_file: Path,
    response: HttpResponse,
    type_: type[StorageError],
) -> None:
    """429 means throttled and 503 unavailable. The others are login errors."""
    sts.override = response
    failure(lambda: fetch_web_identity_keys(web(sts.url, token_file), request_context), type_)


@pytest.mark.parametrize("code", ["InvalidParameterValue", "AccessDenied"])
def test_a_generic_sts_refusal_is_reported_as_expired_only_if_the_tokens_expiry_has_passed(
    sts: TokenService, request_context: RequestContext, token_file: Path, code: str
) -> None:
    """The service's error code does not say so, so the web identity token itself is inspected."""
    sts.override = refused(code, 400)
    issuer = TokenIssuer()
    token_file.write_text(issuer.issue(seconds=-60))
    error = failure(
        lambda: fetch_web_identity_keys(web(sts.url, token_file), request_context), StorageExpiredError
    )
    assert error.why == f"the token has expired (400 {code})"
    token_file.write_text(issuer.issue())
    error = failure(
        lambda: fetch_web_identity_keys(web(sts.url, token_file), request_context), StorageLoginError
    )
    assert "expired" not in error.why


@pytest.mark.parametrize("content", [b"", b" \n", b"two\nlines", b"\xff\xfe", None])
def test_a_missing_empty_or_malformed_token_file_raises_a_login_error_naming_it(
    request_context: RequestContext, tmp_path: Path, content: bytes | None
) -> None:
    """The file holds the token of an AWS web identity or container identity."""
    file = tmp_path / "token-file"
    if content is not None:
        file.write_bytes(content)
    for act in (
        lambda: fetch_web_identity_keys(web("https://127.0.0.1:9", file), request_context),
        lambda: fetch_container_keys(ContainerIdentity(NOWHERE, str(file), ""), request_context),
    ):
        error = failure(act, StorageLoginError)
        assert str(file) in error.doing
        assert "the token file" in error.why


def test_an_unreachable_sts_error_names_its_url_and_the_sts_endpoint_setting(
    request_context: RequestContext, token_file: Path
) -> None:
    identity = web("https://127.0.0.1:9", token_file)
    error = failure(lambda: fetch_web_identity_keys(identity, request_context), StorageUnreachableError)
    assert "https://127.0.0.1:9/" in error.doing
    assert "stsEndpoint" in error.hint


def test_an_sts_with_an_unknown_ca_raises_untrusted_and_gets_no_token(
    sts: TokenService, request_context: RequestContext, token_file: Path, tmp_path: Path
) -> None:
    other = request_context._replace(tls_context=Authority(tmp_path / "other").client_context)
    failure(lambda: fetch_web_identity_keys(web(sts.url, token_file), other), StorageUntrustedError)
    assert sts.requests == []


@pytest.mark.parametrize("status", [302, 307])
def test_a_redirect_from_sts_or_the_container_agent_fails_and_is_not_followed(
    request_context: RequestContext, token_file: Path, trusted: Authority, status: int
) -> None:
    """The token must only be sent to the configured service."""
    context = trusted.server_context("redirecting")
    with ScriptedServer({}) as elsewhere:
        away = reply(status, b"", f"Location: {elsewhere.url}/")
        with ScriptedServer({"/": away}, context) as server:
            container = ContainerIdentity(f"{server.url}/", str(token_file), "")
            failure(
                lambda: fetch_web_identity_keys(web(server.url, token_file), request_context),
                StorageLoginError,
            )
            failure(lambda: fetch_container_keys(container, request_context), StorageLoginError)
            assert {seen.method for seen in server.seen} == {"POST", "GET"}
        assert elsewhere.seen == []


# --- containers --------------------------------------------------------------------------------


def test_each_pod_identity_request_sends_the_current_content_of_the_token_file(
    agent: PodIdentityAgent, request_context: RequestContext, token_file: Path
) -> None:
    issued = fetch_container_keys(pod(agent, token_file), request_context)
    assert issued.keys == OURS
    assert in_an_hour(issued)
    token_file.write_text("hush-rotated")
    fetch_container_keys(pod(agent, token_file), request_context)
    assert agent.paths == ["GET /v1/credentials"] * 2
    assert [request.headers["authorization"] for request in agent.requests] == [TOKEN, "hush-rotated"]


def test_a_container_request_has_an_authorization_header_only_if_a_token_is_given(
    request_context: RequestContext,
) -> None:
    """ECS requires no token."""
    with ScriptedServer({"/v2/x": reply(200, _json(GIVEN))}) as server:
        assert (
            fetch_container_keys(ContainerIdentity(f"{server.url}/v2/x", "", ""), request_context).keys
            == OURS
        )
        assert "authorization" not in server.seen[0].headers
        fetch_container_keys(ContainerIdentity(f"{server.url}/v2/x", "", "hush-direct"), request_context)
        assert server.seen[1].headers["authorization"] == "hush-direct"


@pytest.mark.parametrize(
    ("response", "type_"),
    [
        (HttpResponse(401, "hush"), StorageLoginError),
        (HttpResponse(404), StorageLoginError),
        (HttpResponse(429), StorageThrottledError),
        (HttpResponse(500), StorageUnavailableError),
        (HttpResponse(200, "no JSON, hush"), StorageLoginError),
        (HttpResponse(200, "{}"), StorageLoginError),
        (HttpResponse(200, '{"AccessKeyId": "hush"}'), StorageLoginError),
        (
            HttpResponse(200, '{"AccessKeyId": "hush", "SecretAccessKey": "hush", "Expiration": "hush"}'),
            StorageLoginError,
        ),
    ],
)
def test_a_bad_response_of_the_pod_identity_agent_raises_the_error_type_of_its_status(
    agent: PodIdentityAgent,
    request_context: RequestContext,
    token_file: Path,
    response: HttpResponse,
    type_: type[StorageError],
) -> None:
    """429 means throttled and 500 unavailable; the rest are login errors. The response is not quoted."""
    agent.override = response
    failure(lambda: fetch_container_keys(pod(agent, token_file), request_context), type_)


def test_an_unreachable_agent_error_names_its_url_without_the_query(request_context: RequestContext) -> None:
    """The agent is that of EKS Pod Identity, and the hint names it."""
    identity = ContainerIdentity(f"{NOWHERE}/v1/credentials?hush", "", "")
    error = failure(lambda: fetch_container_keys(identity, request_context), StorageUnreachableError)
    assert f"{NOWHERE}/v1/credentials" in error.doing
    assert "eks-pod-identity-agent" in error.hint


# --- instance metadata -------------------------------------------------------------------------


def test_instance_keys_are_fetched_by_imdsv2_token_then_role_name_then_keys(
    metadata: InstanceMetadata, request_context: RequestContext
) -> None:
    issued = fetch_instance_keys(InstanceIdentity(metadata.url), request_context)
    assert issued.keys == OURS
    assert in_an_hour(issued)
    folder = "/latest/meta-data/iam/security-credentials/"
    assert metadata.paths == ["PUT /latest/api/token", f"GET {folder}", f"GET {folder}bao-backup-role"]
    tokens = {request.headers.get("x-aws-ec2-metadata-token") for request in metadata.requests[1:]}
    assert len(tokens) == 1
    assert None not in tokens


def test_http_proxy_variable_is_ignored_for_instance_metadata_and_the_pod_agent(
    metadata: InstanceMetadata,
    agent: PodIdentityAgent,
    request_context: RequestContext,
    token_file: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Both are local to this machine. A proxy would hand us its own machine's keys, or see ours."""
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    monkeypatch.delenv("no_proxy", raising=False)
    assert fetch_instance_keys(InstanceIdentity(metadata.url), request_context).keys == OURS
    assert fetch_container_keys(pod(agent, token_file), request_context).keys == OURS


def test_an_instance_without_a_role_raises_a_login_error_saying_no_role_is_attached(
    request_context: RequestContext,
) -> None:
    with InstanceMetadata(lambda: GIVEN, role="") as service:
        error = failure(
            lambda: fetch_instance_keys(InstanceIdentity(service.url), request_context), StorageLoginError
        )
    assert "no role is attached" in error.why


@pytest.mark.parametrize("status", [400, 401, 403, 404, 405])
def test_a_refusal_by_the_metadata_service_means_no_credentials_and_is_not_retried(
    metadata: InstanceMetadata, request_context: RequestContext, status: int
) -> None:
    """EC2's metadata service responds with 400, 401, 403, 404 or 405.

    It may be switched off, or belong to another cloud. The hint lists the remedies.
    """
    metadata.override = HttpResponse(status, "hush")
    error = failure(
        lambda: fetch_instance_keys(InstanceIdentity(metadata.url), request_context), StorageLoginError
    )
    assert metadata.url in error.doing
    assert error.why.startswith(
        "no credentials were found: none are configured, and the instance metadata service provided none: "
    )
    for remedy in ("accessKeyId", "AWS_ACCESS_KEY_ID", "roleArn", "hop limit"):
        assert remedy in error.hint
    assert len(metadata.requests) == 1


def test_a_503_from_the_metadata_service_raises_storage_unavailable(
    metadata: InstanceMetadata, request_context: RequestContext
) -> None:
    """The service is EC2's, and is asked for the instance's keys."""
    metadata.override = HttpResponse(503)
    failure(
        lambda: fetch_instance_keys(InstanceIdentity(metadata.url), request_context), StorageUnavailableError
    )


def test_an_instance_role_without_keys_raises_a_login_error_with_the_services_code(
    request_context: RequestContext,
) -> None:
    class Refusing(Service):
        def answer(self, request: HttpRequest) -> HttpResponse:
            if not request.target.endswith("/role"):
                return HttpResponse(200, "role")
            return HttpResponse(200, '{"Code": "AssumeRoleUnauthorizedAccess", "Message": "hush"}')

    with Refusing() as service:
        error = failure(
            lambda: fetch_instance_keys(InstanceIdentity(service.url), request_context), StorageLoginError
        )
    assert "(AssumeRoleUnauthorizedAccess)" in error.why


def test_an_absent_or_silent_metadata_service_raises_a_login_error_not_unreachable(
    request_context: RequestContext,
) -> None:
    """Outside EC2, the problem is missing credentials and not a broken network.

    For a closed port, the waits between retries add up to less than a second.
    """
    waited: list[float] = []
    counting = request_context._replace(wait=waited.append)
    error = failure(lambda: fetch_instance_keys(InstanceIdentity(NOWHERE), counting), StorageLoginError)
    assert sum(waited) < 1
    assert "no credentials were found" in error.why
    with ScriptedServer({"/latest/api/token": Script((), End.HOLD)}) as silent:
        hasty = request_context._replace(timeout=0.1)
        failure(lambda: fetch_instance_keys(InstanceIdentity(silent.url), hasty), StorageLoginError)


def test_a_metadata_request_is_retried_after_the_service_hangs_up(
    metadata: InstanceMetadata, request_context: RequestContext
) -> None:
    """The service is EC2's. It recovers before the retry, which returns the instance's keys."""
    metadata.override = HANG_UP

    def recover(_seconds: float) -> None:
        metadata.override = None

    assert (
        fetch_instance_keys(InstanceIdentity(metadata.url), request_context._replace(wait=recover)).keys
        == OURS
    )


def test_instance_keys_that_expire_soon_keep_their_real_expiry(request_context: RequestContext) -> None:
    """By default, botocore would extend it."""
    with InstanceMetadata(lambda: replace(GIVEN, seconds=400)) as service:
        issued = fetch_instance_keys(InstanceIdentity(service.url), request_context)
    assert issued.expires.timestamp() <= time.time() + 400


def test_a_web_identity_exchange_ignores_aws_profile_endpoint_and_fips_variables(
    sts: TokenService, request_context: RequestContext, token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The variables are AWS_PROFILE, AWS_ENDPOINT_URL and AWS_USE_FIPS_ENDPOINT.

    The exchange still succeeds.
    """
    variables = {"AWS_PROFILE": "nobody", "AWS_ENDPOINT_URL": NOWHERE, "AWS_USE_FIPS_ENDPOINT": "true"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    token_services._isolated_session.cache_clear()
    assert fetch_web_identity_keys(web(sts.url, token_file), request_context).keys == OURS


def _json(given: Temporary) -> bytes:
    return json.dumps(
        {
            "AccessKeyId": given.keys.access_key,
            "SecretAccessKey": given.keys.secret_key,
            "Token": given.token,
            "Expiration": given.expiration,
        }
    ).encode()


def test_sts_is_reached_through_the_targets_proxy(
    request_context: RequestContext, sts: TokenService, token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("no_proxy", "")
    with ForwardProxy(sts.url) as proxy:
        issued = fetch_web_identity_keys(web(sts.url, token_file), request_context._replace(proxy=proxy.url))
        assert issued.keys == OURS
        assert proxy.destinations == [("CONNECT", sts.url.removeprefix("https://"))]


def test_the_targets_proxy_is_bypassed_for_the_pod_agent_and_instance_metadata(
    request_context: RequestContext, agent: PodIdentityAgent, metadata: InstanceMetadata, token_file: Path
) -> None:
    """A proxy could not reach these services, which are local to this machine."""
    nowhere = request_context._replace(proxy=NOWHERE)
    assert fetch_container_keys(pod(agent, token_file), nowhere).keys == OURS
    assert fetch_instance_keys(InstanceIdentity(metadata.url), nowhere).keys == OURS
