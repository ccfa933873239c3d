"""Each documented error response of an identity service becomes the expected error."""

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path

import pytest
from tests.adapters.storage.errors.answering import Answering
from tests.adapters.storage.errors.documented import IDENTITIES, Documented
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse
from tests.harness.storage.azure_identities import CLIENT, SECRET, TENANT
from tests.harness.storage.gcs_identities import external_account

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.azure import codes as azure_codes
from bao_backup.adapters.storage.azure import token_services as azure_services
from bao_backup.adapters.storage.azure.identity import ClientSecret
from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.errors.codes import CodeRow, find_row
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.gcs import codes as gcs_codes
from bao_backup.adapters.storage.gcs import identity as gcs_identity
from bao_backup.adapters.storage.gcs import token_services as gcs_services
from bao_backup.adapters.storage.s3 import codes as s3_codes
from bao_backup.adapters.storage.s3 import token_services as s3_services
from bao_backup.adapters.storage.s3.endpoints import TokenService
from bao_backup.adapters.storage.s3.identity import ContainerIdentity, WebIdentity
from bao_backup.core.documents.provider_options import S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.storage import StorageError, StorageLoginError, StorageUnavailableError

ROLE = "arn:aws:iam::123456789012:role/bao-backup"
TOKEN = "hush.of.the.pod"
STS, POD, ENTRA, GOOGLE = SERVICES = ("sts", "pod", "entra", "google")
TABLES: Mapping[str, tuple[CodeRow, ...]] = {
    STS: s3_codes.TOKEN_SERVICE_CODES,
    POD: s3_codes.POD_IDENTITY_CODES,
    ENTRA: azure_codes.ENTRA_CODES,
    GOOGLE: gcs_codes.TOKEN_SERVICE_CODES,
}
LONG_AGO = {"Date": "Tue, 02 Jan 2001 00:00:00 GMT"}


@pytest.fixture(scope="module")
def trusted(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    """The CA that the client trusts."""
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def server(trusted: Authority) -> Iterator[Answering]:
    """One server that stands in for each identity service in turn."""
    with Answering(trusted.server_context("identities")) as started:
        yield started


@pytest.fixture
def fail_login(server: Answering, trusted: Authority, tmp_path: Path) -> Callable[[str], StorageError]:
    """A function that logs in at the named service, checks the form of the error, and returns it."""
    (tmp_path / "token").write_text(TOKEN)
    file = str(tmp_path / "token")

    def log_in(service: str) -> StorageError:
        context = RequestContext(
            "log in to it", trusted.client_context, ErrorTranslator("s3://bucket"), wait=lambda _: None
        )
        acts: dict[str, Callable[[], object]] = {
            STS: lambda: s3_services.fetch_keys(
                WebIdentity(ROLE, file, TokenService(f"{server.url}/", False), "tests"), context
            ),
            POD: lambda: s3_services.fetch_keys(
                ContainerIdentity(f"{server.url}/v1/credentials", file, ""), context
            ),
            ENTRA: lambda: azure_services.fetch_token(
                ClientSecret(server.url, TENANT, CLIENT, SECRET), context
            ),
            GOOGLE: lambda: gcs_services.fetch_token(
                gcs_identity.choose_identity(
                    {"credentials.json": external_account(server.url, file)}, {}, "open it"
                ),
                context,
            ),
        }
        with pytest.raises(StorageError) as raised:
            acts[service]()
        error = raised.value
        assert error.exit_code == 5
        assert error.doing.startswith("log in to it")
        assert error.hint
        assert len(error.message.splitlines()) == 1
        assert "?" not in error.message
        error_text = f"{error!r} {error.message} {error.details} {error.__cause__!r}"
        assert not [secret for secret in (TOKEN, SECRET) if secret in error_text]
        return error

    return log_in


def reply_of(service: str, code: str, says: str = "", status: int = 400) -> HttpResponse:
    """Return a refusal in the service's format that echoes the credentials."""
    words = f"Words. {says} {TOKEN} {SECRET}"
    match service:
        case "sts":
            message = f"<Message>{words.replace(SECRET, '')}</Message>"
            element = f"<Error><Type>Sender</Type><Code>{code}</Code>{message}</Error>"
            return HttpResponse(status, f"<ErrorResponse>{element}<RequestId>1</RequestId></ErrorResponse>")
        case "pod":
            line = f"operation error EKS Auth: AssumeRoleForPodIdentity, StatusCode: 400, {code}: {words}"
            return HttpResponse(status, f"[1a2b]: (error fetching credentials): {line}")
        case "entra" if code.startswith("AADSTS"):
            description = f"{code}: {says} {SECRET} Trace ID: 1"
            return HttpResponse(
                status, json.dumps({"error": "invalid_client", "error_description": description})
            )
        case "entra":
            return HttpResponse(status, json.dumps({"error": code, "error_description": f"{says} {SECRET}"}))
    if code.isupper():
        error = {"code": status, "message": f"{says} {TOKEN}", "status": code}
        return HttpResponse(status, json.dumps({"error": error}))
    return HttpResponse(status, json.dumps({"error": code, "error_description": f"{says} {TOKEN}"}))


@pytest.mark.parametrize("each", IDENTITIES, ids=str)
def test_each_documented_identity_service_code_maps_to_its_reason_and_remedy(
    fail_login: Callable[[str], StorageError], server: Answering, each: Documented
) -> None:
    server.reply = reply_of(each.service, each.code, each.message, each.status)
    error = fail_login(each.service)
    assert error.reason == each.reason
    assert each.remedy in error.message
    assert error.why.endswith(f"({each.status} {each.code})")


def test_the_rows_of_each_identity_error_table_match_its_documented_responses() -> None:
    """Each row is found by a documented response, so none is unreachable or untested."""
    for service, table in TABLES.items():
        documented = [each for each in IDENTITIES if each.service == service]
        assert {find_row(table, each.code, each.message) for each in documented} == set(table)


@pytest.mark.parametrize("service", SERVICES)
@pytest.mark.parametrize(
    ("status", "type_"),
    [
        (400, StorageLoginError),
        (401, StorageLoginError),
        (403, StorageLoginError),
        (429, storage_errors.StorageThrottledError),
        (500, StorageUnavailableError),
        (503, StorageUnavailableError),
    ],
)
def test_an_identity_response_without_a_code_maps_its_status_to_an_error_type(
    fail_login: Callable[[str], StorageError],
    server: Answering,
    service: str,
    status: int,
    type_: type[StorageError],
) -> None:
    """400, 401 and 403 are login errors, 429 is throttling, and 500 and 503 mean unavailable."""
    server.reply = HttpResponse(status, "<html>no</html>")
    error = fail_login(service)
    assert type(error) is type_
    assert f"({status})" in error.why


@pytest.mark.parametrize(
    ("service", "code"),
    [
        (STS, "InvalidIdentityToken"),
        (POD, "InvalidTokenException"),
        (ENTRA, "AADSTS700024"),
        (GOOGLE, "invalid_grant"),
    ],
)
def test_a_refused_login_with_a_date_header_far_off_is_reported_as_clock_skew(
    fail_login: Callable[[str], StorageError], server: Answering, service: str, code: str
) -> None:
    """The Date header comes from AWS STS, the EKS Pod Identity agent, Entra ID or Google's STS."""
    server.reply = replace(reply_of(service, code), headers=LONG_AGO)
    error = fail_login(service)
    assert type(error) is storage_errors.StorageClockError
    assert "days ahead of the store's" in error.message


@pytest.mark.parametrize(
    ("service", "reply", "reason", "words"),
    [
        (
            STS,
            reply_of(STS, "AccessDenied", "not authorized to perform: sts:AssumeRoleWithWebIdentity"),
            "StorageLoginFailed",
            "trust policy",
        ),
        (
            STS,
            reply_of(STS, "InvalidIdentityToken", "Token is expired"),
            "StorageLoginExpired",
            "has expired",
        ),
        (STS, reply_of(STS, "ExpiredTokenException"), "StorageLoginExpired", "not renewed"),
        (STS, reply_of(STS, "Throttling"), "StorageThrottled", "is throttling requests"),
        (POD, reply_of(POD, "ResourceNotFoundException"), "StorageLoginFailed", "pod identity association"),
        (POD, reply_of(POD, "ExpiredTokenException"), "StorageLoginExpired", "has expired"),
        (ENTRA, reply_of(ENTRA, "AADSTS7000222"), "StorageLoginExpired", "the client secret has expired"),
        (ENTRA, reply_of(ENTRA, "AADSTS7000215"), "StorageLoginFailed", "value, not its ID"),
        (ENTRA, reply_of(ENTRA, "AADSTS90002"), "StorageLoginFailed", "check tenantId"),
        (ENTRA, reply_of(ENTRA, "AADSTS700213"), "StorageLoginFailed", "federated credential"),
        (GOOGLE, reply_of(GOOGLE, "invalid_target"), "StorageLoginFailed", "audience"),
        (
            GOOGLE,
            reply_of(GOOGLE, "invalid_grant", "The ID Token is stale to sign-in"),
            "StorageLoginExpired",
            "has expired",
        ),
        (
            GOOGLE,
            reply_of(GOOGLE, "PERMISSION_DENIED", status=403),
            "StorageLoginFailed",
            "roles/iam.workloadIdentityUser",
        ),
    ],
)
def test_common_login_refusals_map_to_a_reason_and_a_message_with_cause_or_remedy(
    fail_login: Callable[[str], StorageError],
    server: Answering,
    service: str,
    reply: HttpResponse,
    reason: str,
    words: str,
) -> None:
    """The refusals come from AWS STS, the EKS Pod Identity agent, Entra ID and Google's STS."""
    server.reply = reply
    error = fail_login(service)
    assert error.reason == reason
    assert words in error.message


def test_store_operations_fail_as_login_expired_when_sts_rejects_an_expired_token(
    server: Answering, trusted: Authority, tmp_path: Path
) -> None:
    """The error's details do not contain the token."""
    (tmp_path / "token").write_text(TOKEN)
    server.reply = reply_of(STS, "ExpiredTokenException")
    server.requests.clear()
    settings = Target(
        bucket="bucket",
        endpoint="http://127.0.0.1:9",
        role_arn=ROLE,
        max_retries=0,
        s3=S3Options(sts_endpoint=server.url),
    )
    store = open_store(
        settings,
        {"caCert": trusted.ca_file.read_text(), "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token")},
    )
    for act in (
        lambda: store.head("key"),
        lambda: list(store.list("")),
        lambda: store.put("key", iter([b"x"])),
    ):
        with pytest.raises(storage_errors.StorageExpiredError) as raised:
            act()
        assert raised.value.reason == "StorageLoginExpired"
        assert TOKEN not in raised.value.details
    assert set(server.request_lines) == {"POST /"}
