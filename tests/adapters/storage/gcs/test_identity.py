"""The choice of an identity for Google Cloud Storage, and the requests to token services."""

import base64
import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from tests.harness.certificates import Authority
from tests.harness.http_server import HANG_UP, HttpResponse
from tests.harness.storage.gcs_identities import (
    AUDIENCE,
    EMAIL,
    IMPERSONATION,
    SUBJECT_TYPE,
    AccountKey,
    GoogleMetadata,
    TokenExchange,
    external_account,
)

from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.credentials.transport import METADATA_CONNECT_TIMEOUT
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.gcs.external_account import CredentialSource
from bao_backup.adapters.storage.gcs.identity import (
    ExternalAccount,
    Identity,
    MachineIdentity,
    ServiceAccount,
    choose_identity,
)
from bao_backup.adapters.storage.gcs.token_services import READ_WRITE_SCOPE, fetch_token
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    StorageError,
    StorageLoginError,
    StorageThrottledError,
    StorageUnavailableError,
    StorageUnreachableError,
)

KEY = AccountKey()
STS = "https://sts.example"


def chosen(credentials: str = "", environment: dict[str, str] | None = None) -> Identity:
    """Return the identity chosen for this credentials.json and environment."""
    given = {"credentials.json": credentials} if credentials else {}
    return choose_identity(given, environment or {}, "open gs://bucket")


def same_key(one: ServiceAccount, other: ServiceAccount) -> bool:
    """Return whether both have the same email and key ID, and produce the same signature."""
    return len({(each.email, each.signer.key_id, each.signer.sign(b"text")) for each in (one, other)}) == 1


def changed(**fields: Any) -> str:
    """Return an external account's configuration with these fields replaced."""
    return json.dumps({**json.loads(external_account(STS, "/token")), **fields})


def of_key(**fields: Any) -> str:
    """Return a service account's key file with these fields replaced."""
    return json.dumps({**json.loads(KEY.file), **fields})


@pytest.fixture
def trusted(tmp_path: Path) -> Authority:
    """The CA that the client trusts."""
    return Authority(tmp_path / "authority")


@pytest.fixture
def request_context(trusted: Authority) -> RequestContext:
    """A request context for logging in to a bucket, with no wait between retries."""
    return RequestContext(
        "log in to gs://bucket", trusted.client_context, ErrorTranslator("gs://bucket"), wait=lambda _: None
    )


@pytest.fixture
def exchange(trusted: Authority) -> Iterator[TokenExchange]:
    """Google's STS and IAM, which trust one token."""
    context = trusted.server_context("sts")
    with TokenExchange(context, lambda token: token == "hush.of.pod") as service:
        yield service


@pytest.fixture
def token_file(tmp_path: Path) -> Path:
    """The mounted token of the pod."""
    (tmp_path / "token").write_text("hush.of.pod\n")
    return tmp_path / "token"


def failure(identity: Identity, request_context: RequestContext, type_: type[StorageError]) -> StorageError:
    """Return the error of `fetch_token`, asserting that it has exactly this type, one line and no secret."""
    with pytest.raises(StorageError) as raised:
        fetch_token(identity, request_context)
    error = raised.value
    assert type(error) is type_, error.message
    assert "\n" not in error.message
    assert "hush" not in f"{error!r} {error.message} {error.details} {error.__cause__!r}"
    return error


# --- choosing the identity -----------------------------------------------------------------------


def test_a_service_account_key_comes_from_the_secret_or_else_from_googles_variable(tmp_path: Path) -> None:
    of_secret = chosen(KEY.file, {"GOOGLE_APPLICATION_CREDENTIALS": "/nowhere"})
    assert isinstance(of_secret, ServiceAccount)
    assert (of_secret.email, of_secret.signer.key_id) == (EMAIL, KEY.id)
    (tmp_path / "key.json").write_text(KEY.file)
    of_file = chosen("", {"GOOGLE_APPLICATION_CREDENTIALS": str(tmp_path / "key.json")})
    assert isinstance(of_file, ServiceAccount)
    assert same_key(of_file, of_secret)


@pytest.mark.parametrize(
    "text",
    [
        base64.b64encode(KEY.file.encode()).decode(),
        base64.encodebytes(KEY.file.encode()).decode(),
        KEY.file.replace("\\n", "\n"),
        KEY.file.replace("\\n", "\\\\n"),
        KEY.file.replace("\\n", " "),
        KEY.file.replace("@", "\n@").replace(KEY.id, f"{KEY.id[:5]}\r\n{KEY.id[5:]}"),
    ],
    ids=["base64", "base64 in lines", "broken lines", "escaped twice", "one line", "wrapped"],
)
def test_a_key_file_that_is_base64_encoded_or_has_mangled_line_breaks_is_accepted(text: str) -> None:
    """Pasting a Google service account key often changes it in these ways."""
    found, whole = chosen(text), chosen(KEY.file)
    assert isinstance(found, ServiceAccount)
    assert isinstance(whole, ServiceAccount)
    assert same_key(found, whole)


@pytest.mark.parametrize(
    "text",
    [KEY.pem, base64.b64encode(KEY.pem.encode()).decode(), KEY.file[:-30], of_key(private_key="hush")],
    ids=["PEM alone", "PEM as base64", "cut", "no key"],
)
def test_an_incomplete_key_file_is_refused_with_a_hint_to_use_the_whole_json_file(text: str) -> None:
    """The file is a Google service account key: only the PEM, cut short, or without a valid private key."""
    with pytest.raises(ConfigurationError) as raised:
        chosen(text)
    assert raised.value.hint == (
        "use the complete, unmodified JSON file from Google, not just the private key"
    )


@pytest.mark.parametrize("account", [False, True])
def test_an_external_account_file_is_parsed_with_or_without_impersonation(account: bool) -> None:
    """Such a file configures Google's workload identity federation."""
    info = {"token_url": f"{STS}/v1/token", "audience": AUDIENCE, "subject_token_type": SUBJECT_TYPE}
    if account:
        info["service_account_impersonation_url"] = STS + IMPERSONATION
    found = chosen(external_account(STS, "/token", account=account))
    assert found == ExternalAccount(info, CredentialSource(file="/token"))


@pytest.mark.parametrize(
    ("environment", "host"),
    [({}, "metadata.google.internal"), ({"GCE_METADATA_HOST": "127.0.0.1:9"}, "127.0.0.1:9")],
)
def test_without_credentials_the_machine_identity_at_the_metadata_host_is_chosen(
    environment: dict[str, str], host: str
) -> None:
    """For Google, the host is metadata.google.internal unless GCE_METADATA_HOST names another."""
    assert chosen("", environment) == MachineIdentity(f"http://{host}")


def pem(key: Any) -> str:
    """Return the private key as PEM."""
    form = serialization.PrivateFormat.PKCS8
    text: bytes = key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())
    return text.decode()


@pytest.mark.parametrize(
    ("credentials", "environment"),
    [
        ("hush", {}),
        ('{"type": "hush"}', {}),
        ('{"type": ["hush"]}', {}),
        ('{"type": "authorized_user", "refresh_token": "hush"}', {}),
        (of_key(client_email=""), {}),
        (of_key(private_key="hush"), {}),
        (of_key(private_key=KEY.pem[:400] + KEY.pem[-60:]), {}),
        (
            json.dumps({**json.loads(KEY.file), "private_key": pem(ec.generate_private_key(ec.SECP256R1()))}),
            {},
        ),
        (of_key(private_key=pem(rsa.generate_private_key(65537, 1024))), {}),
        (changed(audience=""), {}),
        (changed(token_url=""), {}),
        (changed(token_url="http://sts.example"), {}),
        (changed(service_account_impersonation_url="http://iam.example"), {}),
        ("", {"GOOGLE_APPLICATION_CREDENTIALS": "/nowhere/key.json"}),
        ("", {"GCE_METADATA_HOST": "host/path?x"}),
    ],
    ids=range(15),
)
def test_incomplete_unknown_or_insecure_google_credentials_are_refused_without_a_leak(
    credentials: str, environment: dict[str, str]
) -> None:
    with pytest.raises(ConfigurationError) as raised:
        chosen(credentials, environment)
    assert "hush" not in f"{raised.value!r} {raised.value.message} {raised.value.__cause__!r}"
    assert "BEGIN" not in raised.value.message


@pytest.mark.parametrize("cut", range(0, 1600, 97))
def test_a_truncated_private_key_is_refused_as_a_configuration_error(cut: int) -> None:
    """The key is in a Google service account's key file."""
    head, _, rest = KEY.pem.partition("\n")
    body = rest.partition("\n-----END")[0].replace("\n", "")[: cut // 4 * 4]
    with pytest.raises(ConfigurationError, match="private key"):
        chosen(of_key(private_key=f"{head}\n{body}\n-----END PRIVATE KEY-----\n"))


# --- tokens --------------------------------------------------------------------------------------


def test_a_service_account_key_signs_its_own_one_hour_token_scoped_to_storage(
    request_context: RequestContext,
) -> None:
    """For Google Cloud Storage, no token service is involved."""
    token = fetch_token(chosen(KEY.file), request_context)
    begin = KEY.claims(token.token)["iat"]
    assert abs(begin - time.time()) < 60
    assert KEY.claims(token.token) == {
        "iss": EMAIL,
        "sub": EMAIL,
        "scope": READ_WRITE_SCOPE,
        "iat": begin,
        "exp": begin + 3600,
    }
    assert int(token.expires.timestamp()) == begin + 3600


def test_a_machine_identity_gets_a_storage_scoped_token_from_the_metadata_service(
    request_context: RequestContext,
) -> None:
    """The service is Google's. At a wrong URL, the login fails."""
    with GoogleMetadata() as metadata:
        token = fetch_token(MachineIdentity(metadata.url), request_context)
        assert token.token == "ya29.hush-1"
        assert abs(token.expires.timestamp() - time.time() - 3599) < 60
        (request,) = metadata.issued
        assert parse_qs(urlsplit(request.target).query) == {"scopes": [READ_WRITE_SCOPE]}
        failure(MachineIdentity(f"{metadata.url}/elsewhere"), request_context, StorageLoginError)


def test_a_metadata_service_that_hangs_up_for_ten_seconds_is_retried_until_it_responds(
    request_context: RequestContext,
) -> None:
    """GKE's metadata service is not ready for a new pod at first."""
    waited: list[float] = []
    with GoogleMetadata() as metadata:
        metadata.override = HANG_UP

        def wait(seconds: float) -> None:
            waited.append(seconds)
            if sum(waited) > 10:
                metadata.override = None

        assert (
            fetch_token(MachineIdentity(metadata.url), request_context._replace(wait=wait)).token
            == "ya29.hush-1"
        )


def test_a_metadata_response_slower_than_the_connect_timeout_is_still_accepted(
    request_context: RequestContext,
) -> None:
    """Google's metadata service accepts the connection at once, but is slow to issue the token."""

    class Slow(GoogleMetadata):
        def answer(self, request):
            time.sleep(METADATA_CONNECT_TIMEOUT + 0.5 if request.path.endswith("/token") else 0)
            return super().answer(request)

    with Slow() as metadata:
        assert fetch_token(MachineIdentity(metadata.url), request_context).token == "ya29.hush-1"


def test_the_token_file_is_reread_and_exchanged_in_one_sts_request_for_each_login(
    exchange: TokenExchange, request_context: RequestContext, token_file: Path
) -> None:
    """The file is that of a Google external account. An untrusted or missing token raises a login error."""
    identity = chosen(external_account(exchange.url, str(token_file)))
    assert fetch_token(identity, request_context).token == "ya29.hush-federated"
    (request,) = exchange.requests
    assert parse_qs(request.text) == {
        "grant_type": ["urn:ietf:params:oauth:grant-type:token-exchange"],
        "audience": [AUDIENCE],
        "scope": [READ_WRITE_SCOPE],
        "requested_token_type": ["urn:ietf:params:oauth:token-type:access_token"],
        "subject_token_type": [SUBJECT_TYPE],
        "subject_token": ["hush.of.pod"],
    }
    token_file.write_text("hush.of.another")
    failure(identity, request_context, StorageLoginError)
    token_file.unlink()
    assert "token file" in failure(identity, request_context, StorageLoginError).why


def test_impersonation_trades_the_federated_token_for_a_storage_scoped_account_token(
    exchange: TokenExchange, request_context: RequestContext, token_file: Path
) -> None:
    """A Google external account logs in with two requests: one to STS, and one to impersonate."""
    token = fetch_token(
        chosen(external_account(exchange.url, str(token_file), account=True)), request_context
    )
    assert token.token == "ya29.hush-account"
    assert token.expires is not None
    assert abs(token.expires.timestamp() - time.time() - 3600) < 60
    first, second = exchange.requests
    assert parse_qs(first.text)["scope"] == ["https://www.googleapis.com/auth/iam"]
    assert json.loads(second.body) == {"delegates": None, "scope": [READ_WRITE_SCOPE], "lifetime": "3600s"}


@pytest.mark.parametrize(
    ("response", "type_"),
    [
        (HttpResponse(429, "{}"), StorageThrottledError),
        (HttpResponse(503, "busy"), StorageUnavailableError),
        (HttpResponse(403, '{"error": "access_denied"}'), StorageLoginError),
        (HttpResponse(200, "<html>"), StorageLoginError),
        (HttpResponse(200, '{"expires_in": 5}'), StorageLoginError),
        (HttpResponse(200, '{"access_token": "hush", "expires_in": 1e300}'), StorageLoginError),
        (HttpResponse(200, '{"access_token": "two\\nlines", "expires_in": 5}'), StorageLoginError),
    ],
    ids=str,
)
def test_an_sts_response_without_a_usable_token_raises_the_matching_error_type(
    exchange: TokenExchange,
    request_context: RequestContext,
    token_file: Path,
    response: HttpResponse,
    type_: type[StorageError],
) -> None:
    """The STS is Google's. 429 means throttled and 503 unavailable; the others are login errors."""
    exchange.override = response
    failure(chosen(external_account(exchange.url, str(token_file))), request_context, type_)


def test_a_closed_port_means_unreachable_for_sts_and_no_credentials_for_metadata(
    request_context: RequestContext, token_file: Path
) -> None:
    """The services are Google's STS and metadata service. The hint for the latter names credentials.json."""
    failure(
        chosen(external_account("https://127.0.0.1:9", str(token_file))),
        request_context,
        StorageUnreachableError,
    )
    error = failure(MachineIdentity("http://127.0.0.1:9/x"), request_context, StorageLoginError)
    assert error.why.startswith("no credentials were found")
    assert "credentials.json" in error.hint
