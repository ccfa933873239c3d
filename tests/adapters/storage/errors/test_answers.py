"""Each documented refusal of a store gives the right error in the real adapter."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

import pytest
from tests.adapters.scripted import ScriptedServer
from tests.adapters.storage.errors.answering import (
    ACTS,
    ECHO,
    SECRET,
    SECRETS,
    SESSION,
    SIGNATURE,
    Answering,
    open_vendor,
)
from tests.adapters.storage.errors.documented import STORES, Documented
from tests.contracts.storage.operations import KEY
from tests.core.policies.cases import cluster, policy_request, script
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse

from bao_backup.adapters.storage.azure import codes as azure_codes
from bao_backup.adapters.storage.errors.codes import StoreErrors, find_row
from bao_backup.adapters.storage.gcs import codes as gcs_codes
from bao_backup.adapters.storage.s3 import codes as s3_codes
from bao_backup.core.errors import storage as storage_errors
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.storage.providers import Provider

TABLES: Mapping[str, StoreErrors] = {
    "s3": s3_codes.STORE_ERRORS,
    "gs": gcs_codes.STORE_ERRORS,
    "azure": azure_codes.STORE_ERRORS,
}
VENDORS = tuple(TABLES)
#: Those which put in XML what Google's JSON API says as a `reason`.
JSON_CODE = re.compile(r"[a-z][A-Za-z]+")
#: In an answer's body: its moment, so many seconds after the test's.
MOMENT = re.compile(r"@(-?\d+)@")


@pytest.fixture(scope="module")
def server() -> Iterator[Answering]:
    """One server for all of them."""
    with Answering() as started:
        yield started


def acts_of(vendor: str) -> list[str]:
    """The operations of this vendor's store. Only S3 has a sweep."""
    return [name for name in ACTS if name != "sweep" or vendor == "s3"]


def failure(vendor: str, act: str, server: Answering) -> BaoBackupError | None:
    """The error of the adapter. None if there is none."""
    try:
        ACTS[act][1](open_vendor(vendor, server.url))
    except BaoBackupError as error:
        return error
    return None


def check_form(error: BaoBackupError, vendor: str, act: str) -> None:
    """Check the error: one line with action, object, reason and hint, without library text and secrets."""
    verb, place = ACTS[act][0], {"azure": "azure://account"}.get(vendor, f"{vendor}:/")
    # Where a store takes no condition, a create looks first whether there is such an object.
    tried = {"create": {"create", "upload", "inspect"}}.get(act, {verb})
    assert any(error.doing.startswith(f"{each} {place}/bucket") for each in tried), error.doing
    assert KEY in error.doing or act in ("list", "sweep")
    assert error.exit_code == 5
    assert error.reason
    assert error.hint
    assert error.message == f"cannot {error.doing}: {error.why}; {error.hint}"
    assert len(error.message.splitlines()) == 1
    assert len(error.message) < 500
    for word in ("Debug source", "Error performing", "RetryError", "http://", "?", "<"):
        assert word not in error.message
    error_text = f"{error!r} {error.message} {error.details} {error.__cause__!r}"
    for secret in (SECRET, SESSION, SIGNATURE, "BEGIN PRIVATE KEY", "eyJ"):
        assert secret not in error_text


# --- each answer that the vendors document ------------------------------------------------------------


def reply_of(each: Documented) -> HttpResponse:
    """The answer in the vendor's format. It contains secrets where a server may repeat them."""
    message = f"Words. {each.message} {SECRETS[each.service]} {ECHO}"
    if each.service == "gs" and JSON_CODE.fullmatch(each.code):
        reasons = f'[{{"message": "{message}", "domain": "global", "reason": "{each.code}"}}]'
        error = f'{{"code": {each.status}, "message": "{message}", "errors": {reasons}}}'
        return HttpResponse(each.status, f'{{"error": {error}}}')
    body = f"<Error><Code>{each.code}</Code><Message>{message}</Message></Error>"
    return HttpResponse(each.status, f'<?xml version="1.0" encoding="UTF-8"?>\n{body}')


def acts_that_get(each: Documented) -> list[str]:
    """The requests that can get such an answer. Google's JSON API is only used for uploads."""
    if each.service == "gs" and JSON_CODE.fullmatch(each.code):
        return ["put", "put in parts", "create"]
    return acts_of(each.service)


def cases() -> list[tuple[Documented, str]]:
    """Every code at an upload. At the other requests, one code for each meaning, status and format."""
    chosen: dict[tuple[object, ...], tuple[Documented, str]] = {}
    for each in STORES:
        in_json = JSON_CODE.fullmatch(each.code) is not None
        meaning = (each.service, in_json, each.status, each.reason, each.remedy)
        for act in acts_that_get(each):
            chosen.setdefault((act, each if act == "put" else meaning), (each, act))
    return list(chosen.values())


CASES = cases()


@pytest.mark.parametrize(("each", "act"), CASES, ids=[f"{each}-{act}" for each, act in CASES])
def test_each_code(server: Answering, each: Documented, act: str) -> None:
    """A documented code has the reason and the remedy that it calls for."""
    server.reply = reply_of(each)
    error = failure(each.service, act, server)
    if act == "delete" and each.reason == "ObjectNotFound":
        assert error is None  # that there is nothing to delete is no failure
        return
    if act == "sweep" and each.code == "NoSuchUpload":
        assert error is None  # some stores say so of a bucket without unfinished uploads
        return
    assert error is not None
    check_form(error, each.service, act)
    if act == "head" or "inspect" in error.doing:
        return  # it has no body, see below
    if act == "create" and each.status == 412 and each.reason == "ObjectChanged":
        assert error.reason == "ObjectExists"
        return
    assert error.reason == each.reason
    is_denied_deletion = act == "delete" and each.remedy == "grant these credentials"
    assert ("prune Secret" if is_denied_deletion else each.remedy) in error.message
    if each.status >= 400 or act == "sweep":  # the library keeps no code of a redirect
        assert error.why.endswith(f"({each.status} {each.code})")


def documented_for(vendor: str) -> list[Documented]:
    """The answers of this vendor's store. Google's also uses codes of Amazon."""
    return [each for each in STORES if each.service in {vendor, "s3" if vendor == "gs" else vendor}]


@pytest.mark.parametrize("vendor", VENDORS)
def test_each_row_has_a_documented_answer(vendor: str) -> None:
    """Every row of the tables is reachable, unique and tested."""
    table = TABLES[vendor].codes
    found = [find_row(table, each.code, f"Words. {each.message}") for each in documented_for(vendor)]
    assert None not in found
    assert set(found) == set(table)


@pytest.mark.parametrize("vendor", VENDORS)
def test_a_code_of_another_vendor(vendor: str) -> None:
    """Codes only count for their own vendor."""
    own = {each.code for each in documented_for(vendor)}
    for each in STORES:
        assert (find_row(TABLES[vendor].codes, each.code, each.message) is None) == (each.code not in own)


# --- what has to be told apart, as the vendors say it ------------------------------------------------


class ErrorCase(NamedTuple):
    """An answer of a vendor, and the expected parts of the error."""

    vendor: str
    reply: HttpResponse
    reason: str
    words: tuple[str, ...]
    act: str = "put"


def s3(status: int, code: str, message: str = "", more: str = "", **headers: str) -> HttpResponse:
    """As Amazon's S3."""
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    text = (
        f"<Error><Code>{code}</Code><Message>{message}</Message>{more}<RequestId>4442587FB7D0A2F9</RequestId>"
    )
    return HttpResponse(status, f'<?xml version="1.0" encoding="UTF-8"?>\n{text}</Error>', sent)


def gs(status: int, reason: str, message: str) -> HttpResponse:
    """As Google's JSON API."""
    error = f'{{"message": "{message}", "domain": "global", "reason": "{reason}"}}'
    return HttpResponse(
        status, f'{{"error": {{"code": {status}, "message": "{message}", "errors": [{error}]}}}}'
    )


def azure(
    status: int, code: str, message: str, detail: str = "", after: timedelta = timedelta()
) -> HttpResponse:
    """An answer of Azure Blob Storage, whose clock is `after` ours."""
    full_message = f"{message}\nRequestId:6a8fbfd4-501e-0012\nTime:@{after.total_seconds():.0f}@"
    more = f"<AuthenticationErrorDetail>{detail}</AuthenticationErrorDetail>" if detail else ""
    head = f'<?xml version="1.0" encoding="utf-8"?><Error><Code>{code}</Code>'
    text = f"{head}<Message>{full_message}</Message>{more}</Error>"
    return HttpResponse(status, text, {"x-ms-error-code": code})


def moment(match: re.Match[str]) -> str:
    """As Azure writes it."""
    return f"{datetime.now(UTC) + timedelta(seconds=int(match[1])):%Y-%m-%dT%H:%M:%S.%f}8Z"


FAILED = "Server failed to authenticate the request. Make sure the value of Authorization header is formed"
NO_IDENTITY = (
    "arn:aws:iam::123456789012:user/backup is not authorized to perform: s3:PutObject on resource: x"
)
ERROR_CASES = [
    # No such bucket.
    ErrorCase(
        "s3",
        s3(404, "NoSuchBucket", "The specified bucket does not exist"),
        "BucketNotFound",
        ("the bucket does not exist", "create it"),
    ),
    ErrorCase(
        "gs",
        gs(404, "notFound", "The specified bucket does not exist."),
        "BucketNotFound",
        ("the bucket does not exist",),
    ),
    ErrorCase("gs", s3(404, "NoSuchBucket"), "BucketNotFound", ("the bucket does not exist",), "list"),
    ErrorCase(
        "azure",
        azure(404, "ContainerNotFound", "The specified container does not exist."),
        "BucketNotFound",
        ("the bucket does not exist",),
    ),
    # Wrong keys.
    ErrorCase(
        "s3", s3(403, "InvalidAccessKeyId"), "StorageLoginFailed", ("does not recognize the access key",)
    ),
    ErrorCase(
        "s3",
        s3(403, "SignatureDoesNotMatch"),
        "StorageLoginFailed",
        ("the secret key does not match the access key",),
    ),
    ErrorCase(
        "gs",
        gs(401, "authError", "Invalid Credentials"),
        "StorageLoginFailed",
        ("rejected the credentials",),
    ),
    ErrorCase(
        "azure",
        azure(
            403,
            "AuthenticationFailed",
            FAILED,
            "The MAC signature found in the HTTP request 'c2lnbmF0dXJl' is not",
        ),
        "StorageLoginFailed",
        ("rejected the credentials",),
    ),
    # Expired token.
    ErrorCase(
        "s3",
        s3(400, "ExpiredToken", "The provided token has expired."),
        "StorageLoginExpired",
        ("have expired", "provide new credentials"),
    ),
    ErrorCase(
        "gs",
        gs(401, "authError", "Invalid Credentials: token expired"),
        "StorageLoginExpired",
        ("have expired",),
    ),
    ErrorCase(
        "azure",
        azure(
            403,
            "AuthenticationFailed",
            FAILED,
            "Signature not valid in the specified time frame: Start [x] - Expiry [y]",
        ),
        "StorageLoginExpired",
        ("have expired",),
    ),
    ErrorCase(
        "azure",
        azure(401, "InvalidAuthenticationInfo", FAILED, "Lifetime validation failed. The token is expired."),
        "StorageLoginExpired",
        ("have expired",),
    ),
    # Denied action: which one.
    ErrorCase(
        "s3",
        s3(403, "AccessDenied", f"User: {NO_IDENTITY}"),
        "StorageDenied",
        ("grant these credentials s3:PutObject",),
    ),
    ErrorCase("s3", s3(403, "AccessDenied", "Access Denied"), "StorageDenied", ("s3:GetObject",), "get"),
    ErrorCase("s3", s3(403, "AccessDenied", "Access Denied"), "StorageDenied", ("s3:ListBucket",), "list"),
    ErrorCase(
        "s3", s3(403, "AccessDenied", "Access Denied"), "StorageDenied", ("s3:DeleteObject",), "delete"
    ),
    ErrorCase(
        "s3", s3(403, "AccessDenied", "Access Denied"), "StorageDenied", ("s3:AbortMultipartUpload",), "sweep"
    ),
    ErrorCase(
        "s3",
        s3(403, "AccessDenied", "User: x is not authorized to perform: s3:PutObjectTagging on resource: y"),
        "StorageDenied",
        ("s3:PutObjectTagging",),
    ),
    ErrorCase(
        "gs",
        gs(
            403,
            "forbidden",
            "a@b.iam.gserviceaccount.com does not have storage.objects.create access to the object.",
        ),
        "StorageDenied",
        ("grant these credentials storage.objects.create",),
    ),
    ErrorCase(
        "gs",
        s3(403, "AccessDenied", "Access denied."),
        "StorageDenied",
        ("storage.objects.delete",),
        "delete",
    ),
    ErrorCase(
        "gs",
        gs(403, "forbidden", "Caller does not have storage.objects.delete access to the object."),
        "StorageDenied",
        ("this needs storage.objects.delete; if there is a prune Secret",),
        "put",
    ),
    ErrorCase(
        "gs",
        gs(403, "forbidden", "Caller does not have storage.objects.delete access to the object."),
        "ObjectExists",
        ("already exists",),
        "create",
    ),
    ErrorCase(
        "azure",
        azure(
            403,
            "AuthorizationPermissionMismatch",
            "This request is not authorized to perform this operation.",
        ),
        "StorageDenied",
        ("blobs/delete", "SAS permissions: d"),
        "delete",
    ),
    ErrorCase(
        "azure",
        azure(403, "AuthorizationFailure", "This request is not authorized"),
        "StorageDenied",
        ("network", "firewall"),
    ),
    # Wrong region.
    ErrorCase(
        "s3",
        s3(
            400,
            "AuthorizationHeaderMalformed",
            "The authorization header is malformed; the region 'us-east-1' is wrong; expecting 'eu-west-1'",
            "<Region>eu-west-1</Region>",
        ),
        "StorageWrongRegion",
        ("region", "eu-west-1"),
    ),
    ErrorCase(
        "s3",
        s3(
            400,
            "IllegalLocationConstraintException",
            "The eu-central-1 location constraint is incompatible for the",
        ),
        "StorageWrongRegion",
        ("eu-central-1",),
    ),
    ErrorCase(
        "s3",
        s3(301, "PermanentRedirect", "", x_amz_bucket_region="eu-west-3"),
        "StorageWrongRegion",
        ("eu-west-3",),
        "sweep",
    ),
    ErrorCase(
        "s3",
        s3(301, "PermanentRedirect", "", "<Endpoint>bucket.s3.eu-west-3.amazonaws.com</Endpoint>"),
        "StorageWrongRegion",
        ("bucket.s3.eu-west-3.amazonaws.com",),
        "sweep",
    ),
    # Clock skew.
    ErrorCase(
        "s3",
        s3(
            403,
            "RequestTimeTooSkewed",
            "The difference between the request time and the current time is too large.",
            "<RequestTime>20261126T020000Z</RequestTime><ServerTime>2026-11-26T02:20:00Z</ServerTime>",
        ),
        "StorageClockSkewed",
        ("20 min behind the store's", "NTP"),
    ),
    ErrorCase("s3", s3(403, "RequestTimeTooSkewed"), "StorageClockSkewed", ("clock is wrong",)),
    ErrorCase(
        "azure",
        azure(
            403,
            "AuthenticationFailed",
            FAILED,
            "Request date header too old: 'x'",
            timedelta(minutes=31),
        ),
        "StorageClockSkewed",
        ("31 min behind the store's",),
    ),
    ErrorCase(
        "azure",
        azure(403, "AuthenticationFailed", FAILED, "", timedelta(hours=-3)),
        "StorageClockSkewed",
        ("3.0 h ahead of the store's",),
        "get",
    ),
    ErrorCase(
        "s3",
        s3(403, "InvalidAccessKeyId", date="Tue, 02 Jan 2001 00:00:00 GMT"),
        "StorageClockSkewed",
        ("days ahead of the store's",),
        "sweep",
    ),
    ErrorCase(
        "gs",
        replace(gs(401, "authError", "Invalid JWT"), headers={"Date": "Tue, 02 Jan 2001 00:00:00 GMT"}),
        "StorageClockSkewed",
        ("days ahead of the store's",),
    ),
    # Throttled.
    ErrorCase(
        "s3",
        s3(503, "SlowDown", "Please reduce your request rate."),
        "StorageThrottled",
        ("is throttling requests", "later"),
    ),
    ErrorCase("s3", HttpResponse(429), "StorageThrottled", ("is throttling requests",)),
    ErrorCase(
        "gs",
        gs(429, "rateLimitExceeded", "The rate limit is exceeded"),
        "StorageThrottled",
        ("is throttling requests",),
    ),
    ErrorCase(
        "azure",
        azure(503, "ServerBusy", "Operations per second is over the account limit."),
        "StorageThrottled",
        ("is throttling requests",),
    ),
    # Quota.
    ErrorCase("s3", s3(400, "XMinioAdminBucketQuotaExceeded"), "StorageQuotaReached", ("quota",)),
    ErrorCase("s3", s3(507, "XMinioStorageFull"), "StorageFull", ("no space left",)),
    ErrorCase("gs", gs(403, "quotaExceeded", "The quota is exceeded"), "StorageQuotaReached", ("quota",)),
    # Precondition.
    ErrorCase(
        "s3",
        s3(412, "PreconditionFailed"),
        "ObjectExists",
        ("already exists", "nothing was overwritten"),
        "create",
    ),
    ErrorCase(
        "gs",
        gs(412, "conditionNotMet", "Precondition Failed"),
        "ObjectExists",
        ("already exists",),
        "create",
    ),
    ErrorCase(
        "azure",
        azure(409, "BlobAlreadyExists", "The specified blob already exists."),
        "ObjectExists",
        ("already",),
        "create",
    ),
    ErrorCase("s3", s3(412, "PreconditionFailed"), "ObjectChanged", ("the object was replaced",), "get"),
    ErrorCase("gs", s3(412, "PreconditionFailed"), "ObjectChanged", ("the object was replaced",), "get"),
    ErrorCase(
        "azure",
        azure(412, "ConditionNotMet", "The condition"),
        "ObjectChanged",
        ("the object was replaced",),
        "get",
    ),
    # A conflict that is none of names, though the library takes it for one.
    ErrorCase("s3", s3(409, "OperationAborted"), "StorageUnavailable", ("is unavailable",)),
    ErrorCase(
        "azure",
        azure(409, "ContainerBeingDeleted", "The container is being deleted."),
        "BucketNotFound",
        ("bucket",),
        "create",
    ),
    # Locked, archived, and keys that are gone.
    ErrorCase(
        "s3",
        s3(403, "AccessDenied", "Access Denied because object protected by object lock."),
        "ObjectLocked",
        ("lock",),
        "delete",
    ),
    ErrorCase(
        "s3",
        s3(400, "InvalidRequest", "Object is WORM protected and cannot be overwritten"),
        "ObjectLocked",
        ("lock",),
        "delete",
    ),
    ErrorCase(
        "gs",
        s3(403, "AccessDenied", "Object is subject to bucket's retention policy"),
        "ObjectLocked",
        ("retention",),
        "delete",
    ),
    ErrorCase(
        "azure", azure(409, "BlobImmutableDueToPolicy", "immutable"), "ObjectLocked", ("retention",), "delete"
    ),
    ErrorCase(
        "s3",
        s3(403, "InvalidObjectState", "not valid for the object's storage class"),
        "ObjectArchived",
        ("archive tier",),
        "get",
    ),
    ErrorCase("azure", azure(409, "BlobArchived", "archived"), "ObjectArchived", ("archive tier",), "get"),
    ErrorCase(
        "s3",
        s3(400, "KMS.DisabledException", "arn:aws:kms:x is disabled."),
        "StorageKeyUnusable",
        ("disabled",),
    ),
    ErrorCase(
        "s3",
        s3(403, "AccessDenied", "User: x is not authorized to perform: kms:GenerateDataKey on resource: y"),
        "StorageKeyUnusable",
        ("grant kms:GenerateDataKey and kms:Decrypt on the key",),
    ),
    ErrorCase(
        "gs",
        gs(403, "forbidden", "Permission denied on Cloud KMS key. Please ensure"),
        "StorageKeyUnusable",
        ("key",),
    ),
    # Billing.
    ErrorCase(
        "gs",
        gs(403, "forbidden", "The billing account for the owning project is disabled"),
        "StorageDenied",
        ("billing",),
    ),
    ErrorCase(
        "gs",
        gs(400, "UserProjectMissing", "Bucket is a requester pays bucket"),
        "StorageDenied",
        ("Requester Pays",),
    ),
    ErrorCase(
        "gs",
        gs(400, "required", "Bucket is a requester pays bucket but no user project provided."),
        "StorageDenied",
        ("the bucket uses Requester Pays", "check the project's billing"),
    ),
    ErrorCase(
        "azure",
        azure(403, "AccountIsDisabled", "The account is disabled."),
        "StorageDenied",
        ("account", "billing"),
    ),
]


@pytest.mark.parametrize(
    "case",
    ERROR_CASES,
    ids=[f"{case.vendor}-{case.reason}-{case.act}-{number}" for number, case in enumerate(ERROR_CASES)],
)
def test_told_apart(server: Answering, case: ErrorCase) -> None:
    """Different answers have different reasons, with the details that a person needs."""
    server.reply = replace(case.reply, body=MOMENT.sub(moment, str(case.reply.body)))
    error = failure(case.vendor, case.act, server)
    assert error is not None
    check_form(error, case.vendor, case.act)
    assert error.reason == case.reason
    for words in case.words:
        assert words in error.message
    assert "c2lnbmF0dXJl" not in error.details


def test_nothing_of_the_issue_is_left_out() -> None:
    """There is a case for each type of failure of each vendor."""
    covered = {(each.vendor, each.reason) for each in ERROR_CASES}
    of_all = [
        "BucketNotFound",
        "StorageLoginFailed",
        "StorageLoginExpired",
        "StorageDenied",
        "StorageThrottled",
    ]
    of_all += ["StorageClockSkewed", "ObjectExists", "ObjectChanged", "ObjectLocked"]
    assert {(vendor, reason) for vendor in VENDORS for reason in of_all} <= covered
    # Google and Azure have no regions in their addresses; no code of Azure's for a quota is known.
    assert {
        ("s3", "StorageWrongRegion"),
        ("s3", "StorageQuotaReached"),
        ("gs", "StorageQuotaReached"),
    } <= covered


@pytest.mark.parametrize(("vendor", "act"), [(vendor, act) for vendor in VENDORS for act in acts_of(vendor)])
def test_denied_names_the_permission(server: Answering, vendor: str, act: str) -> None:
    """The error names the missing permission, even if the store does not."""
    server.reply = HttpResponse(403)
    error = failure(vendor, act, server)
    assert type(error) is storage_errors.StorageDeniedError
    check_form(error, vendor, act)
    verb = error.doing.partition(f" {vendor}")[0]
    assert TABLES[vendor].permissions[verb] in error.hint
    assert error.hint.startswith("grant these credentials") == (verb != "delete")


#: As the providers write permissions.
PERMISSION = re.compile(r"s3:\w+|storage\.\w+\.\w+|Microsoft\.Storage[\w/]+")


@pytest.mark.parametrize("provider", [Provider.S3, Provider.GCS, Provider.AZURE])
def test_hints_name_what_a_policy_grants(provider: Provider) -> None:
    """Who follows a hint ends with the rights that `policy` prints, and no others."""
    account = {"azure": {"storageAccount": "acme"}} if provider is Provider.AZURE else {}
    lock = {"objectLock": {"mode": "GOVERNANCE", "days": 3}}
    tags = {} if provider is Provider.GCS else {"tags": {"team": "blue"}}
    target = {"provider": provider.value, "bucket": "b", **lock, **account, **tags}
    granted = PERMISSION.findall(script(policy_request(cluster(target, retention={"maxAge": "72h"}))))
    hints = TABLES[provider.facts.scheme].permissions.values()
    named = {each for hint in hints for each in PERMISSION.findall(hint)}
    assert named
    assert named <= set(granted)


# --- answers without a body --------------------------------------------------------------------------


@pytest.mark.parametrize("vendor", VENDORS)
@pytest.mark.parametrize(
    ("status", "type_", "words"),
    [
        (400, StorageError, "check the region, this machine's clock"),
        (403, storage_errors.StorageDeniedError, "invalid credentials or clock skew"),
        (404, ObjectNotFoundError, "the object or the bucket does not exist"),
        (401, storage_errors.StorageLoginError, "rejected the credentials"),
        (409, StorageError, "the state of the bucket or object"),
        (429, storage_errors.StorageThrottledError, "is throttling requests"),
        (503, storage_errors.StorageUnavailableError, "is unavailable"),
    ],
)
def test_head(server: Answering, vendor: str, status: int, type_: type[StorageError], words: str) -> None:
    """An answer to HEAD has no reason, so the error lists the possible ones."""
    server.reply = HttpResponse(status, "<Error><Code>NoSuchBucket</Code></Error>")
    error = failure(vendor, "head", server)
    assert type(error) is type_
    check_form(error, vendor, "head")
    assert words in error.message


# --- where an upload fails ---------------------------------------------------------------------------

BEGUN = HttpResponse(
    200,
    '<?xml version="1.0"?><InitiateMultipartUploadResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">'
    "<Bucket>bucket</Bucket><Key>key</Key><UploadId>upload-1</UploadId></InitiateMultipartUploadResult>",
)


@pytest.mark.parametrize("stage", ["part", "complete"])
@pytest.mark.parametrize(
    ("reply", "reason"),
    [
        (s3(403, "AccessDenied", "Access Denied"), "StorageDenied"),
        (s3(400, "ExpiredToken"), "StorageLoginExpired"),
        (s3(503, "SlowDown"), "StorageThrottled"),
        (s3(507, "XMinioStorageFull"), "StorageFull"),
        (s3(400, "KMS.DisabledException"), "StorageKeyUnusable"),
        (
            s3(200, "InternalError", "We encountered an internal error. Please try again."),
            "StorageUnavailable",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else f"{value.status}",
)
def test_in_an_upload(server: Answering, stage: str, reply: HttpResponse, reason: str) -> None:
    """Errors during an upload have the same text, and the upload is aborted."""
    if (stage, reply.status) == ("part", 200):
        return  # only the last request is answered before it is done

    def first(method: str, path: str) -> HttpResponse | None:
        if method == "POST" and "uploads" in path:
            return BEGUN
        if method == "DELETE":
            return HttpResponse(204)
        is_part = method == "PUT" and "partNumber=" in path
        return HttpResponse(200, "", {"ETag": '"part"'}) if is_part and stage == "complete" else None

    server.reply, server.first = reply, first
    server.requests.clear()
    try:
        error = failure("s3", "put in parts", server)
    finally:
        server.first = lambda _method, _path: None
    assert error is not None
    check_form(error, "s3", "put in parts")
    assert error.reason == reason
    assert any(line.startswith("DELETE ") and "uploadId=upload-1" in line for line in server.request_lines)


# --- no answer at all --------------------------------------------------------------------------------


@pytest.mark.parametrize(("vendor", "act"), [(vendor, act) for vendor in VENDORS for act in acts_of(vendor)])
def test_unreachable(vendor: str, act: str) -> None:
    """Nothing listens on the port."""
    with pytest.raises(storage_errors.StorageUnreachableError) as raised:
        ACTS[act][1](open_vendor(vendor, "http://127.0.0.1:9"))
    check_form(raised.value, vendor, act)
    assert raised.value.transient


@pytest.mark.parametrize(("vendor", "act"), [(vendor, act) for vendor in VENDORS for act in acts_of(vendor)])
def test_untrusted(authority: Authority, vendor: str, act: str) -> None:
    """The certificate is from an unknown CA."""
    with ScriptedServer({}, authority.server_context(f"store-{vendor}")) as server:
        with pytest.raises(storage_errors.StorageUntrustedError) as raised:
            ACTS[act][1](open_vendor(vendor, server.url))
        assert server.seen == []
    check_form(raised.value, vendor, act)
    assert "caCert" in raised.value.hint


@pytest.mark.parametrize(
    ("vendor", "status", "code", "name", "reason"),
    [
        ("gs", 403, "AccessDenied", "acme-holdings", "StorageDenied"),
        ("gs", 403, "AccessDenied", "hold", "StorageDenied"),
        ("s3", 400, "AuthorizationHeaderMalformed", "multi-region", "StorageLoginFailed"),
        ("azure", 401, "InvalidAuthenticationInfo", "never-expired", "StorageLoginFailed"),
    ],
)
def test_a_name_does_not_decide_the_reason(server, vendor, status, code, name, reason):
    """The library's error quotes the URL, and the store's message may name the account."""
    server.reply = reply_of(Documented(vendor, status, code, f"{name}@example.com is refused.", reason, ""))
    with pytest.raises(StorageError) as raised:
        next(open_vendor(vendor, server.url).get(f"{name}/{KEY}"))
    assert raised.value.reason == reason


@pytest.mark.parametrize("vendor", VENDORS)
@pytest.mark.parametrize("act", ["get", "put"])
@pytest.mark.parametrize("is_proxy", [False, True])
def test_a_timeout_names_the_network(vendor, act, is_proxy):
    """Dropped packets look like a store, or a proxy, that never responds."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        endpoint, proxy = ("https://store.invalid", url) if is_proxy else (url, "")
        timeouts = {"connect_timeout_seconds": 0.05, "request_timeout_seconds": 0.05}
        with pytest.raises(StorageError) as raised:
            ACTS[act][1](open_vendor(vendor, endpoint, proxy=proxy, **timeouts))
    assert raised.value.reason == "StorageUnavailable"
    assert "firewalls and network policies" in raised.value.hint
