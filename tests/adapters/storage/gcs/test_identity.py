"""The choice of an identity for Google Cloud Storage, and the requests to token services."""

from __future__ import annotations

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
    """The identity for these."""
    given = {"credentials.json": credentials} if credentials else {}
    return choose_identity(given, environment or {}, "open gs://bucket")


def same_key(one: ServiceAccount, other: ServiceAccount) -> bool:
    """Whether both are one account, and sign alike."""
    return len({(each.email, each.signer.key_id, each.signer.sign(b"text")) for each in (one, other)}) == 1


def changed(**fields: Any) -> str:
    """An external account's configuration with other fields."""
    return json.dumps({**json.loads(external_account(STS, "/token")), **fields})


def of_key(**fields: Any) -> str:
    """A service account's key with other fields."""
    return json.dumps({**json.loads(KEY.file), **fields})


@pytest.fixture
def trusted(tmp_path: Path) -> Authority:
    """The trusted CAs."""
    return Authority(tmp_path / "authority")


@pytest.fixture
def request_context(trusted: Authority) -> RequestContext:
    """For a bucket."""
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
    """The error. It has exactly this type, one line, and no secret."""
    with pytest.raises(StorageError) as raised:
        fetch_token(identity, request_context)
    error = raised.value
    assert type(error) is type_, error.message
    assert "\n" not in error.message
    assert "hush" not in f"{error!r} {error.message} {error.details} {error.__cause__!r}"
    return error


# --- who -----------------------------------------------------------------------------------------


def test_service_account(tmp_path: Path) -> None:
    """The key comes from the Secret, or else from the file in Google's variable."""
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
def test_a_key_that_was_pasted(text: str) -> None:
    """A key with changed line ends or encoding is accepted if its meaning is clear."""
    found, whole = chosen(text), chosen(KEY.file)
    assert isinstance(found, ServiceAccount)
    assert isinstance(whole, ServiceAccount)
    assert same_key(found, whole)


@pytest.mark.parametrize(
    "text",
    [KEY.pem, base64.b64encode(KEY.pem.encode()).decode(), KEY.file[:-30], of_key(private_key="hush")],
    ids=["PEM alone", "PEM as base64", "cut", "no key"],
)
def test_a_key_that_is_not_the_whole_file(text: str) -> None:
    """One remedy for all: the whole file."""
    with pytest.raises(ConfigurationError) as raised:
        chosen(text)
    assert raised.value.hint == (
        "use the complete, unmodified JSON file from Google, not just the private key"
    )


@pytest.mark.parametrize("account", [False, True])
def test_external_account(account: bool) -> None:
    """The configuration of workload identity federation, with and without a service account."""
    info = {"token_url": f"{STS}/v1/token", "audience": AUDIENCE, "subject_token_type": SUBJECT_TYPE}
    if account:
        info["service_account_impersonation_url"] = STS + IMPERSONATION
    found = chosen(external_account(STS, "/token", account=account))
    assert found == ExternalAccount(info, CredentialSource(file="/token"))


@pytest.mark.parametrize(
    ("environment", "host"),
    [({}, "metadata.google.internal"), ({"GCE_METADATA_HOST": "127.0.0.1:9"}, "127.0.0.1:9")],
)
def test_machine(environment: dict[str, str], host: str) -> None:
    """Without credentials, the identity of the machine is used."""
    assert chosen("", environment) == MachineIdentity(f"http://{host}")


def pem(key: Any) -> str:
    """A private key as PEM."""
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
def test_cannot_work(credentials: str, environment: dict[str, str]) -> None:
    """Incomplete or unknown credentials, and insecure URLs, are refused and not shown."""
    with pytest.raises(ConfigurationError) as raised:
        chosen(credentials, environment)
    assert "hush" not in f"{raised.value!r} {raised.value.message} {raised.value.__cause__!r}"
    assert "BEGIN" not in raised.value.message


@pytest.mark.parametrize("cut", range(0, 1600, 97))
def test_key_that_is_cut(cut: int) -> None:
    """A truncated key is an error, wherever it is cut."""
    head, _, rest = KEY.pem.partition("\n")
    body = rest.partition("\n-----END")[0].replace("\n", "")[: cut // 4 * 4]
    with pytest.raises(ConfigurationError, match="private key"):
        chosen(of_key(private_key=f"{head}\n{body}\n-----END PRIVATE KEY-----\n"))


# --- tokens --------------------------------------------------------------------------------------


def test_token_of_a_key(request_context: RequestContext) -> None:
    """The token is signed here, for one hour and only for storage, without a request."""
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


def test_token_of_a_machine(request_context: RequestContext) -> None:
    """The metadata service gets one scope, and the required header."""
    with GoogleMetadata() as metadata:
        token = fetch_token(MachineIdentity(metadata.url), request_context)
        assert token.token == "ya29.hush-1"
        assert abs(token.expires.timestamp() - time.time() - 3599) < 60
        (request,) = metadata.issued
        assert parse_qs(urlsplit(request.target).query) == {"scopes": [READ_WRITE_SCOPE]}
        failure(MachineIdentity(f"{metadata.url}/elsewhere"), request_context, StorageLoginError)


def test_a_new_pod(request_context: RequestContext) -> None:
    """The metadata service of GKE is not ready for it at first."""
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


def test_a_slow_machine(request_context: RequestContext) -> None:
    """The time limit for connecting is not that for the answer."""

    class Slow(GoogleMetadata):
        def answer(self, request):
            time.sleep(METADATA_CONNECT_TIMEOUT + 0.5 if request.path.endswith("/token") else 0)
            return super().answer(request)

    with Slow() as metadata:
        assert fetch_token(MachineIdentity(metadata.url), request_context).token == "ya29.hush-1"


def test_token_exchange(exchange: TokenExchange, request_context: RequestContext, token_file: Path) -> None:
    """The token is in the body of one request, and its file is read again each time."""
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


def test_impersonation(exchange: TokenExchange, request_context: RequestContext, token_file: Path) -> None:
    """The exchanged token is used to impersonate the service account, whose token is only for storage."""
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
def test_odd_answers(
    exchange: TokenExchange,
    request_context: RequestContext,
    token_file: Path,
    response: HttpResponse,
    type_: type[StorageError],
) -> None:
    """Answers without a token are errors, and a busy service can be asked again."""
    exchange.override = response
    failure(chosen(external_account(exchange.url, str(token_file))), request_context, type_)


def test_not_there(request_context: RequestContext, token_file: Path) -> None:
    """A missing token service is unreachable. A machine without a service has no identity."""
    failure(
        chosen(external_account("https://127.0.0.1:9", str(token_file))),
        request_context,
        StorageUnreachableError,
    )
    error = failure(MachineIdentity("http://127.0.0.1:9/x"), request_context, StorageLoginError)
    assert error.why.startswith("no credentials were found")
    assert "credentials.json" in error.hint
