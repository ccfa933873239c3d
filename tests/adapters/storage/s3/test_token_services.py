"""Requests to the services that issue keys, and the meaning of their answers."""

from __future__ import annotations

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
    """The trusted CAs."""
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture
def request_context(trusted: Authority) -> RequestContext:
    """For a bucket."""
    return RequestContext(
        "log in to s3://bucket", trusted.client_context, ErrorTranslator("s3://bucket"), wait=lambda _: None
    )


@pytest.fixture
def token_file(tmp_path: Path) -> Path:
    """A file with a token, which ends with a line end as many do."""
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
    """EKS's agent."""
    with PodIdentityAgent(lambda: GIVEN, token_file) as service:
        yield service


@pytest.fixture
def metadata() -> Iterator[InstanceMetadata]:
    """EC2's metadata service."""
    with InstanceMetadata(lambda: GIVEN) as service:
        yield service


def web(url: str, token_file: Path) -> WebIdentity:
    """A role of this token service."""
    return WebIdentity(ROLE, str(token_file), s3_addresses.TokenService(f"{url}/", True), "bao-backup")


def pod(agent: PodIdentityAgent, token_file: Path) -> ContainerIdentity:
    """The identity from the agent."""
    return ContainerIdentity(agent.url + agent.PATH, str(token_file), "")


def in_an_hour(issued: IssuedKeys) -> bool:
    """Whether they last an hour, within some seconds."""
    return issued.expires is not None and abs(issued.expires.timestamp() - time.time() - 3600) < 60


def failure(act: Callable[[], object], type_: type[StorageError]) -> StorageError:
    """The error. It has exactly this type, one line, and no secret."""
    with pytest.raises(StorageError) as raised:
        act()
    error = raised.value
    assert type(error) is type_, error.message
    assert "\n" not in error.message
    assert error.doing.startswith("log in to s3://bucket")
    assert "hush" not in f"{error!r} {error.message} {error.details} {error.__cause__!r}"
    return error


# --- web identity ------------------------------------------------------------------------------


def test_exchange(sts: TokenService, request_context: RequestContext, token_file: Path) -> None:
    """One request, with the token in its body and not in its URL."""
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


def test_a_token_is_read_each_time(
    sts: TokenService, request_context: RequestContext, token_file: Path
) -> None:
    """Kubernetes renews the file, so it is read again each time."""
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
def test_other_answers(
    sts: TokenService,
    request_context: RequestContext,
    token_file: Path,
    response: HttpResponse,
    type_: type[StorageError],
) -> None:
    """Unknown codes and invalid answers are errors."""
    sts.override = response
    failure(lambda: fetch_web_identity_keys(web(sts.url, token_file), request_context), type_)


@pytest.mark.parametrize("code", ["InvalidParameterValue", "AccessDenied"])
def test_a_token_that_has_expired(
    sts: TokenService, request_context: RequestContext, token_file: Path, code: str
) -> None:
    """The error says so, even if the service has no code for it."""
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
def test_no_token(request_context: RequestContext, tmp_path: Path, content: bytes | None) -> None:
    """Without a token, no request is sent, and the error names the file."""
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


def test_a_token_service_that_is_not_there(request_context: RequestContext, token_file: Path) -> None:
    """The error names its address and where that is configured."""
    identity = web("https://127.0.0.1:9", token_file)
    error = failure(lambda: fetch_web_identity_keys(identity, request_context), StorageUnreachableError)
    assert "https://127.0.0.1:9/" in error.doing
    assert "stsEndpoint" in error.hint


def test_a_token_service_that_is_not_trusted(
    sts: TokenService, request_context: RequestContext, token_file: Path, tmp_path: Path
) -> None:
    """The token is not sent to whom the CA does not vouch for."""
    other = request_context._replace(tls_context=Authority(tmp_path / "other").client_context)
    failure(lambda: fetch_web_identity_keys(web(sts.url, token_file), other), StorageUntrustedError)
    assert sts.requests == []


@pytest.mark.parametrize("status", [302, 307])
def test_no_redirect_is_followed(
    request_context: RequestContext, token_file: Path, trusted: Authority, status: int
) -> None:
    """A token is only sent to the configured service."""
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


def test_pod_identity(agent: PodIdentityAgent, request_context: RequestContext, token_file: Path) -> None:
    """Each request has the present token from the file."""
    issued = fetch_container_keys(pod(agent, token_file), request_context)
    assert issued.keys == OURS
    assert in_an_hour(issued)
    token_file.write_text("hush-rotated")
    fetch_container_keys(pod(agent, token_file), request_context)
    assert agent.paths == ["GET /v1/credentials"] * 2
    assert [request.headers["authorization"] for request in agent.requests] == [TOKEN, "hush-rotated"]


def test_a_container_without_a_token(request_context: RequestContext) -> None:
    """ECS requires no token, so no header is sent."""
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
def test_an_agent_that_refuses(
    agent: PodIdentityAgent,
    request_context: RequestContext,
    token_file: Path,
    response: HttpResponse,
    type_: type[StorageError],
) -> None:
    """The error explains the refusal, without quoting the answer."""
    agent.override = response
    failure(lambda: fetch_container_keys(pod(agent, token_file), request_context), type_)


def test_an_agent_that_is_not_there(request_context: RequestContext) -> None:
    """The error names the agent, without the query of its URL."""
    identity = ContainerIdentity(f"{NOWHERE}/v1/credentials?hush", "", "")
    error = failure(lambda: fetch_container_keys(identity, request_context), StorageUnreachableError)
    assert f"{NOWHERE}/v1/credentials" in error.doing
    assert "eks-pod-identity-agent" in error.hint


# --- the machine -------------------------------------------------------------------------------


def test_instance(metadata: InstanceMetadata, request_context: RequestContext) -> None:
    """A metadata token first, then the role's name, then its keys."""
    issued = fetch_instance_keys(InstanceIdentity(metadata.url), request_context)
    assert issued.keys == OURS
    assert in_an_hour(issued)
    folder = "/latest/meta-data/iam/security-credentials/"
    assert metadata.paths == ["PUT /latest/api/token", f"GET {folder}", f"GET {folder}bao-backup-role"]
    tokens = {request.headers.get("x-aws-ec2-metadata-token") for request in metadata.requests[1:]}
    assert len(tokens) == 1
    assert None not in tokens


def test_no_proxy_for_services_of_the_machine(
    metadata: InstanceMetadata,
    agent: PodIdentityAgent,
    request_context: RequestContext,
    token_file: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """They answer here alone; a proxy would hand its own machine's keys to us, or ours to it."""
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:9")
    monkeypatch.delenv("no_proxy", raising=False)
    assert fetch_instance_keys(InstanceIdentity(metadata.url), request_context).keys == OURS
    assert fetch_container_keys(pod(agent, token_file), request_context).keys == OURS


def test_no_role(request_context: RequestContext) -> None:
    """A machine without a role has no keys."""
    with InstanceMetadata(lambda: GIVEN, role="") as service:
        error = failure(
            lambda: fetch_instance_keys(InstanceIdentity(service.url), request_context), StorageLoginError
        )
    assert "no role is attached" in error.why


@pytest.mark.parametrize("status", [400, 401, 403, 404, 405])
def test_a_machine_that_refuses(
    metadata: InstanceMetadata, request_context: RequestContext, status: int
) -> None:
    """If the metadata service is switched off or foreign, the error has the request and the answer."""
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


def test_a_machine_that_cannot_now(metadata: InstanceMetadata, request_context: RequestContext) -> None:
    """The failure is temporary."""
    metadata.override = HttpResponse(503)
    failure(
        lambda: fetch_instance_keys(InstanceIdentity(metadata.url), request_context), StorageUnavailableError
    )


def test_a_role_without_keys(request_context: RequestContext) -> None:
    """The error quotes the metadata service."""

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


def test_nobody_answers(request_context: RequestContext) -> None:
    """Outside of EC2, the error reports missing credentials, not a broken network."""
    waited: list[float] = []
    counting = request_context._replace(wait=waited.append)
    error = failure(lambda: fetch_instance_keys(InstanceIdentity(NOWHERE), counting), StorageLoginError)
    assert sum(waited) < 1
    assert "no credentials were found" in error.why
    with ScriptedServer({"/latest/api/token": Script((), End.HOLD)}) as silent:
        hasty = request_context._replace(timeout=0.1)
        failure(lambda: fetch_instance_keys(InstanceIdentity(silent.url), hasty), StorageLoginError)


def test_a_machine_that_answers_the_second_time(
    metadata: InstanceMetadata, request_context: RequestContext
) -> None:
    """A request without an answer is repeated."""
    metadata.override = HANG_UP

    def recover(_seconds: float) -> None:
        metadata.override = None

    assert (
        fetch_instance_keys(InstanceIdentity(metadata.url), request_context._replace(wait=recover)).keys
        == OURS
    )


def test_keys_of_a_machine_that_expire_soon(request_context: RequestContext) -> None:
    """They are not used for longer, although botocore would by default."""
    with InstanceMetadata(lambda: replace(GIVEN, seconds=400)) as service:
        issued = fetch_instance_keys(InstanceIdentity(service.url), request_context)
    assert issued.expires.timestamp() <= time.time() + 400


def test_a_profile_changes_nothing(
    sts: TokenService, request_context: RequestContext, token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A run with a role ignores what the environment says to AWS's tools."""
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


def test_a_token_service_is_asked_through_the_targets_proxy(
    request_context: RequestContext, sts: TokenService, token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is outside of the machine, so the proxy is used."""
    monkeypatch.setenv("no_proxy", "")
    with ForwardProxy(sts.url) as proxy:
        issued = fetch_web_identity_keys(web(sts.url, token_file), request_context._replace(proxy=proxy.url))
        assert issued.keys == OURS
        assert proxy.destinations == [("CONNECT", sts.url.removeprefix("https://"))]


def test_the_machines_own_services_are_asked_directly(
    request_context: RequestContext, agent: PodIdentityAgent, metadata: InstanceMetadata, token_file: Path
) -> None:
    """A proxy could not reach them."""
    nowhere = request_context._replace(proxy=NOWHERE)
    assert fetch_container_keys(pod(agent, token_file), nowhere).keys == OURS
    assert fetch_instance_keys(InstanceIdentity(metadata.url), nowhere).keys == OURS
