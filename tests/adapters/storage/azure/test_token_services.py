"""Requests to Azure's token services, and how their responses are interpreted."""

import json
import os
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import jwt
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import pkcs12
from tests.harness.certificates import Authority
from tests.harness.http_server import HANG_UP, HttpResponse
from tests.harness.storage.azure_identities import (
    ASSERTION,
    CLIENT,
    RESOURCE,
    SECRET,
    TENANT,
    Entra,
    Machine,
    token,
)

from bao_backup.adapters.storage.azure.credentials import Bearer, GrantedAccess
from bao_backup.adapters.storage.azure.identity import (
    ClientSecret,
    FederatedToken,
    ManagedIdentity,
    ambient_identity,
)
from bao_backup.adapters.storage.azure.token_services import fetch_token
from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.credentials.user_login import listen_for_logins
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.core.errors.storage import (
    StorageError,
    StorageLoginError,
    StorageThrottledError,
    StorageUnavailableError,
    StorageUnreachableError,
    StorageUntrustedError,
)
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE

Fetched = ClientSecret | FederatedToken | ManagedIdentity
GIVEN = token()


@pytest.fixture(scope="module")
def trusted(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    """The CA that the client trusts."""
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture
def request_context(trusted: Authority) -> RequestContext:
    """A request context for logging in to a container, with no wait between retries."""
    return RequestContext(
        "log in to azure://a/b", trusted.client_context, ErrorTranslator("azure://a/b"), wait=lambda _: None
    )


@pytest.fixture
def entra(trusted: Authority) -> Iterator[Entra]:
    """An Entra ID stand-in that accepts one pod token as a client assertion."""
    context = trusted.server_context("entra")
    with Entra(context, lambda assertion: assertion == "hush.of.pod", lambda: GIVEN) as service:
        yield service


@pytest.fixture
def token_file(tmp_path: Path) -> Path:
    """The mounted token of the pod."""
    (tmp_path / "token").write_text("hush.of.pod\n")
    return tmp_path / "token"


@pytest.fixture
def machine_of(monkeypatch: pytest.MonkeyPatch) -> Callable[..., ManagedIdentity]:
    """A function that returns the managed identity served by a metadata stand-in.

    It sets variables, because the library reads the service's address from the environment.
    """

    def choose(service: Machine, client: str = "", header: str = "") -> ManagedIdentity:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", service.url)
        if header:
            monkeypatch.setenv("IDENTITY_ENDPOINT", f"{service.url}/token")
            monkeypatch.setenv("IDENTITY_HEADER", header)
        return ambient_identity({"clientId": client}, os.environ, "open it")

    return choose


def in_an_hour(granted: GrantedAccess) -> bool:
    """Return whether the access expires in an hour, give or take a minute."""
    return granted.expires is not None and abs(granted.expires.timestamp() - time.time() - 3600) < 60


def failure(identity: Fetched, request_context: RequestContext, type_: type[StorageError]) -> StorageError:
    """Return the error of `fetch_token`, asserting that it has exactly this type, one line and no secret."""
    with pytest.raises(StorageError) as raised:
        fetch_token(identity, request_context)
    error = raised.value
    assert type(error) is type_, error.message
    assert "\n" not in error.message
    error_text = f"{error!r} {error.message} {error.details} {error.__cause__!r}"
    assert not [secret for secret in ("hush", SECRET) if secret in error_text]
    return error


def test_a_client_secret_is_exchanged_for_a_token_in_the_body_of_one_post(
    entra: Entra, request_context: RequestContext
) -> None:
    """The first request to Entra ID looks up the token endpoint. The secret must not be in the URL."""
    granted = fetch_token(ClientSecret(entra.url, TENANT, CLIENT, SECRET), request_context)
    assert granted.access == Bearer(GIVEN)
    assert in_an_hour(granted)
    _, request = entra.requests
    assert (request.method, request.target) == ("POST", Entra.PATH)
    assert request.headers["content-type"] == "application/x-www-form-urlencoded"
    assert parse_qs(request.text) == {
        "grant_type": ["client_credentials"],
        "client_id": [CLIENT],
        "client_info": ["1"],
        "client_secret": [SECRET],
        "scope": [f"{RESOURCE}.default"],
    }


def test_the_federated_token_file_is_reread_and_sent_as_assertion_for_each_login(
    entra: Entra, request_context: RequestContext, token_file: Path
) -> None:
    """The login is at Entra ID. An untrusted token or a missing file raises a login error."""
    identity = FederatedToken(entra.url, TENANT, CLIENT, str(token_file))
    assert fetch_token(identity, request_context).access == Bearer(GIVEN)
    assert parse_qs(entra.requests[0].text) == {
        "grant_type": ["client_credentials"],
        "client_id": [CLIENT],
        "client_assertion_type": [ASSERTION],
        "client_assertion": ["hush.of.pod"],
        "scope": [f"{RESOURCE}.default"],
    }
    token_file.write_text("hush.of.another")
    failure(identity, request_context, StorageLoginError)
    token_file.unlink()
    assert "token file" in failure(identity, request_context, StorageLoginError).why


def test_a_managed_identity_request_names_the_resource_and_client_id_and_gets_a_token(
    request_context: RequestContext, machine_of
) -> None:
    """An unknown client ID raises a login error."""
    with Machine(issue=lambda _seconds: GIVEN, client=CLIENT) as machine:
        granted = fetch_token(machine_of(machine, CLIENT), request_context)
        assert granted.access == Bearer(GIVEN)
        assert in_an_hour(granted)
        (request,) = machine.requests
        assert request.headers["metadata"] == "true"
        query = {"api-version": ["2018-02-01"], "resource": [RESOURCE], "client_id": [CLIENT]}
        assert parse_qs(urlsplit(request.target).query) == query
        failure(machine_of(machine, "unknown"), request_context, StorageLoginError)


def test_an_app_service_login_sends_the_identity_header_and_errors_hide_its_value(
    request_context: RequestContext, machine_of
) -> None:
    with Machine("hush-header", lambda _seconds: GIVEN) as service:
        assert fetch_token(machine_of(service, header="hush-header"), request_context).access == Bearer(GIVEN)
        assert service.requests[0].headers["x-identity-header"] == "hush-header"
        failure(machine_of(service, header="hush-wrong"), request_context, StorageLoginError)


@pytest.mark.parametrize(
    ("response", "type_"),
    [
        (HttpResponse(429, "{}"), StorageThrottledError),
        (HttpResponse(503, "busy"), StorageUnavailableError),
        (HttpResponse(401, '{"error": "unheard_of"}'), StorageLoginError),
        (HttpResponse(401, "<html>"), StorageLoginError),
        (HttpResponse(200, "<html>"), StorageLoginError),
        (HttpResponse(200, '{"token_type": "Bearer"}'), StorageLoginError),
        (HttpResponse(200, '{"access_token": "two\\nlines"}'), StorageLoginError),
    ],
    ids=str,
)
def test_an_entra_response_without_a_usable_token_raises_the_matching_error_type(
    entra: Entra, request_context: RequestContext, response: HttpResponse, type_: type[StorageError]
) -> None:
    """429 means throttled and 503 unavailable. The others are login errors."""
    entra.override = response
    failure(ClientSecret(entra.url, TENANT, CLIENT, SECRET), request_context, type_)


@pytest.mark.parametrize(
    "response", [HANG_UP, *(HttpResponse(status, "{}") for status in (404, 410, 429, 500))], ids=str
)
def test_an_unready_azure_metadata_service_fails_the_login_unless_it_recovers_in_time(
    request_context: RequestContext, machine_of, response: HttpResponse
) -> None:
    """The service hangs up, or responds with a status that Azure documents as temporary.

    If it keeps doing so, the error is transient for 410, 429 and 500. If it recovers before a retry, the
    login yields a token.
    """
    with Machine(issue=lambda _seconds: GIVEN) as machine:
        machine.override = response
        with pytest.raises(StorageError) as raised:
            fetch_token(machine_of(machine), request_context)
        assert raised.value.transient == (response.status in (410, 429, 500))

        def recover(_seconds: float) -> None:
            machine.override = None

        assert fetch_token(machine_of(machine), request_context._replace(wait=recover)).access == Bearer(
            GIVEN
        )


def test_an_unreachable_or_untrusted_token_service_raises_the_matching_error(
    request_context: RequestContext, tmp_path: Path
) -> None:
    """An Entra ID that is down is unreachable, and one with an unknown CA is untrusted and gets no request.

    A missing metadata service means that no credentials were found.
    """
    failure(
        ClientSecret("https://127.0.0.1:9", TENANT, CLIENT, SECRET), request_context, StorageUnreachableError
    )
    error = failure(ManagedIdentity("http://127.0.0.1:9/x", "", ""), request_context, StorageLoginError)
    assert error.why.startswith("no credentials were found")
    assert "accountKey" in error.hint
    stranger = Authority(tmp_path / "stranger")
    with Entra(stranger.server_context("entra")) as service:
        failure(ClientSecret(service.url, TENANT, CLIENT, SECRET), request_context, StorageUntrustedError)
        assert service.requests == []


@pytest.mark.parametrize("form", ["pem", "pkcs12"])
def test_a_client_certificate_in_pem_or_pkcs12_signs_the_token_request(
    form, trusted, request_context, tmp_path
):
    """The request goes to Entra ID, whose host is given without a scheme.

    A wrong password or a missing file is a login error.
    """
    key, name = rsa.generate_private_key(65537, 2048), x509.Name.from_rfc4514_string("CN=app")
    period = datetime(2026, 1, 1, tzinfo=UTC), datetime(2099, 1, 1, tzinfo=UTC)
    certificate = x509.CertificateBuilder(name, name, key.public_key(), 1, *period).sign(key, hashes.SHA256())
    locked, pem, file = (
        serialization.BestAvailableEncryption(b"hush"),
        serialization.Encoding.PEM,
        tmp_path / "app",
    )
    if form == "pem":
        file.write_bytes(
            key.private_bytes(pem, serialization.PrivateFormat.PKCS8, locked) + certificate.public_bytes(pem)
        )
    else:
        file.write_bytes(pkcs12.serialize_key_and_certificates(None, key, certificate, None, locked))

    def trusts(assertion):
        checks = {"verify_aud": False, "verify_iat": False}
        return jwt.decode(assertion, key.public_key(), ["RS256", "PS256"], checks)["sub"] == CLIENT

    with Entra(trusted.server_context("entra"), trusts, lambda: GIVEN) as entra:
        variables = {
            "AZURE_AUTHORITY_HOST": entra.url.removeprefix("https://"),
            "AZURE_CLIENT_CERTIFICATE_PATH": str(file),
            "AZURE_CLIENT_CERTIFICATE_PASSWORD": "hush",
        }
        identity = ambient_identity({"clientId": CLIENT, "tenantId": TENANT}, variables, "open it")
        assert fetch_token(identity, request_context).access == Bearer(GIVEN)
        assert (
            "AZURE_CLIENT_CERTIFICATE_PASSWORD"
            in failure(identity._replace(password="hush2"), request_context, StorageLoginError).hint
        )
        file.unlink()
        assert str(file) in failure(identity, request_context, StorageLoginError).doing


@pytest.mark.parametrize(
    ("az", "named", "of_machine", "used", "expected_notices"),
    [
        ("valid", "", "", "az", ["the Azure CLI login"]),
        ("valid", CLIENT, CLIENT, "machine", []),
        ("valid", CLIENT, "another", "az", ["the Azure CLI login"]),
        ("expired", CLIENT, CLIENT, "machine", []),
        ("expired", "", "", "machine", ["the Azure CLI login", "the managed identity"]),
        ("expired", "", "another", None, ["the Azure CLI login"]),
        ("logged out", "", "", "machine", []),
    ],
)
def test_az_login_and_managed_identity_fall_back_to_each_other(
    az, named, of_machine, used, expected_notices, request_context, tmp_path, monkeypatch
):
    """A managed identity named by client ID is tried first; otherwise the Azure CLI login is.

    The library runs the program `az`, so the test puts a script of that name on the PATH.
    """
    given = json.dumps({"accessToken": "az", "expires_on": 4102444800, "expiresOn": "2100-01-01 00:00:00"})
    script = f"echo '{given}'" if az == "valid" else "echo 'AADSTS700082: hush has expired' >&2; exit 1"
    (tmp_path / "az").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "az").chmod(0o755)
    accounts = [] if az == "logged out" else [{"id": "1"}]
    (tmp_path / "azureProfile.json").write_text(json.dumps({"subscriptions": accounts}), "utf-8-sig")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    notices = []
    with Machine(issue=lambda _: "machine", client=of_machine) as machine, listen_for_logins(notices.append):
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        variables = {**os.environ, "AZURE_CONFIG_DIR": str(tmp_path), USER_LOGIN_VARIABLE: "true"}
        identity = ambient_identity({"clientId": named}, variables, "open it")
        if used:
            granted = fetch_token(identity, request_context)
            assert (granted.access.token, bool(granted.metadata_url)) == (used, used == "machine")
        else:
            assert "az login" in failure(identity, request_context, StorageLoginError).hint
    assert [each.partition(",")[0] for each in notices] == expected_notices
