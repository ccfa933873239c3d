"""The real adapters turn each documented error response of a store into the expected error."""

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
from bao_backup.core.restore.rewording import options_to_fields
from bao_backup.core.storage.providers import Provider

TABLES: Mapping[str, StoreErrors] = {
    "s3": s3_codes.STORE_ERRORS,
    "gs": gcs_codes.STORE_ERRORS,
    "azure": azure_codes.STORE_ERRORS,
}
VENDORS = tuple(TABLES)
#: Matches the `reason` codes of Google's JSON API, which start in lower case, unlike the XML codes.
JSON_CODE = re.compile(r"[a-z][A-Za-z]+")
#: In a response body, a placeholder for the time that many seconds from now.
MOMENT = re.compile(r"@(-?\d+)@")


@pytest.fixture(scope="module")
def server() -> Iterator[Answering]:
    """One server that all tests of this module share."""
    with Answering() as started:
        yield started


def acts_of(vendor: str) -> list[str]:
    """Return the names of the operations of this vendor's store. Only S3 has a sweep."""
    return [name for name in ACTS if name != "sweep" or vendor == "s3"]


def failure(vendor: str, act: str, server: Answering) -> BaoBackupError | None:
    """Run the operation against the server, and return the adapter's error, or None if it succeeds."""
    try:
        ACTS[act][1](open_vendor(vendor, server.url))
    except BaoBackupError as error:
        return error
    return None


def check_form(error: BaoBackupError, vendor: str, act: str) -> None:
    """Assert that the error is one line with action, object, reason and hint.

    It must contain neither the library's raw text nor a secret.
    """
    verb, place = ACTS[act][0], {"azure": "azure://account"}.get(vendor, f"{vendor}:/")
    # On a store without conditional writes, a create first checks whether the object exists.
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


# --- each response that the vendors document ----------------------------------------------------------


def reply_of(each: Documented) -> HttpResponse:
    """Return the response in the vendor's format, with secrets wherever a server might echo them."""
    message = f"Words. {each.message} {SECRETS[each.service]} {ECHO}"
    if each.service == "gs" and JSON_CODE.fullmatch(each.code):
        reasons = f'[{{"message": "{message}", "domain": "global", "reason": "{each.code}"}}]'
        error = f'{{"code": {each.status}, "message": "{message}", "errors": {reasons}}}'
        return HttpResponse(each.status, f'{{"error": {error}}}')
    body = f"<Error><Code>{each.code}</Code><Message>{message}</Message></Error>"
    return HttpResponse(each.status, f'<?xml version="1.0" encoding="UTF-8"?>\n{body}')


def acts_that_get(each: Documented) -> list[str]:
    """Return the operations that can get this response. Google's JSON API is only used for uploads."""
    if each.service == "gs" and JSON_CODE.fullmatch(each.code):
        return ["put", "put in parts", "create"]
    return acts_of(each.service)


def cases() -> list[tuple[Documented, str]]:
    """Return every code for an upload, and for other operations one per meaning, status and format."""
    chosen: dict[tuple[object, ...], tuple[Documented, str]] = {}
    for each in STORES:
        in_json = JSON_CODE.fullmatch(each.code) is not None
        meaning = (each.service, in_json, each.status, each.reason, each.remedy)
        for act in acts_that_get(each):
            chosen.setdefault((act, each if act == "put" else meaning), (each, act))
    return list(chosen.values())


CASES = cases()


@pytest.mark.parametrize(("each", "act"), CASES, ids=[f"{each}-{act}" for each, act in CASES])
def test_each_documented_store_error_code_maps_to_its_reason_and_remedy(
    server: Answering, each: Documented, act: str
) -> None:
    """Every code is tried for an upload; other operations get one code for each meaning and status.

    A response to HEAD has no code, so where a HEAD fails, only the form of the error is checked.

    There are three exceptions: deleting a missing object succeeds, so does a sweep that gets NoSuchUpload,
    and a failed precondition of a create means that the object exists. A denied delete has its own hint,
    about the prune Secret.
    """
    server.reply = reply_of(each)
    error = failure(each.service, act, server)
    if act == "delete" and each.reason == "ObjectNotFound":
        assert error is None  # deleting a missing object is not a failure
        return
    if act == "sweep" and each.code == "NoSuchUpload":
        assert error is None  # some stores respond so for a bucket without unfinished uploads
        return
    assert error is not None
    check_form(error, each.service, act)
    if act == "head" or "inspect" in error.doing:
        return  # a response to HEAD has no body, and is tested below
    if act == "create" and each.status == 412 and each.reason == "ObjectChanged":
        assert error.reason == "ObjectExists"
        return
    assert error.reason == each.reason
    is_denied_deletion = act == "delete" and each.remedy == "grant these credentials"
    assert ("prune Secret" if is_denied_deletion else each.remedy) in error.message
    if each.status >= 400 or act == "sweep":  # the library drops the code of a redirect
        assert error.why.endswith(f"({each.status} {each.code})")


def documented_for(vendor: str) -> list[Documented]:
    """Return the documented responses of this vendor's store. Google's also uses Amazon's codes."""
    return [each for each in STORES if each.service in {vendor, "s3" if vendor == "gs" else vendor}]


@pytest.mark.parametrize("vendor", VENDORS)
def test_the_rows_of_a_vendors_error_table_match_its_documented_responses(vendor: str) -> None:
    """Each documented response finds a row, and each row is found by a response, so none is untested."""
    table = TABLES[vendor].codes
    found = [find_row(table, each.code, f"Words. {each.message}") for each in documented_for(vendor)]
    assert None not in found
    assert set(found) == set(table)


@pytest.mark.parametrize("vendor", VENDORS)
def test_an_error_code_matches_a_vendors_table_only_if_that_vendor_documents_it(vendor: str) -> None:
    """Google's table is also expected to match the codes that Amazon documents."""
    own = {each.code for each in documented_for(vendor)}
    for each in STORES:
        assert (find_row(TABLES[vendor].codes, each.code, each.message) is None) == (each.code not in own)


# --- failures that must be distinguished, in the vendors' own words ----------------------------------


class ErrorCase(NamedTuple):
    """A vendor's response, with the expected reason and parts of the error message."""

    vendor: str
    reply: HttpResponse
    reason: str
    words: tuple[str, ...]
    act: str = "put"


def s3(status: int, code: str, message: str = "", more: str = "", **headers: str) -> HttpResponse:
    """Return an XML error response as Amazon S3 sends it."""
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    text = (
        f"<Error><Code>{code}</Code><Message>{message}</Message>{more}<RequestId>4442587FB7D0A2F9</RequestId>"
    )
    return HttpResponse(status, f'<?xml version="1.0" encoding="UTF-8"?>\n{text}</Error>', sent)


def gs(status: int, reason: str, message: str) -> HttpResponse:
    """Return an error response as Google's JSON API sends it."""
    error = f'{{"message": "{message}", "domain": "global", "reason": "{reason}"}}'
    return HttpResponse(
        status, f'{{"error": {{"code": {status}, "message": "{message}", "errors": [{error}]}}}}'
    )


def azure(
    status: int, code: str, message: str, detail: str = "", after: timedelta = timedelta()
) -> HttpResponse:
    """Return an error response of Azure Blob Storage, whose clock is ahead of ours by `after`."""
    full_message = f"{message}\nRequestId:6a8fbfd4-501e-0012\nTime:@{after.total_seconds():.0f}@"
    more = f"<AuthenticationErrorDetail>{detail}</AuthenticationErrorDetail>" if detail else ""
    head = f'<?xml version="1.0" encoding="utf-8"?><Error><Code>{code}</Code>'
    text = f"{head}<Message>{full_message}</Message>{more}</Error>"
    return HttpResponse(status, text, {"x-ms-error-code": code})


def moment(match: re.Match[str]) -> str:
    """Return the time of a `MOMENT` placeholder in Azure's format."""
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
    # Denied: the error names the missing permission.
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
    # A 409 that does not mean "already exists", although the library treats it so.
    ErrorCase("s3", s3(409, "OperationAborted"), "StorageUnavailable", ("is unavailable",)),
    ErrorCase(
        "azure",
        azure(409, "ContainerBeingDeleted", "The container is being deleted."),
        "BucketNotFound",
        ("bucket",),
        "create",
    ),
    # Locked objects, archived objects and unusable KMS keys.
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
def test_realistic_vendor_errors_map_to_a_reason_and_a_message_that_names_the_cause(
    server: Answering, case: ErrorCase
) -> None:
    """Where a store's response allows, the message names the missing permission, region or clock skew."""
    server.reply = replace(case.reply, body=MOMENT.sub(moment, str(case.reply.body)))
    error = failure(case.vendor, case.act, server)
    assert error is not None
    check_form(error, case.vendor, case.act)
    assert error.reason == case.reason
    for words in case.words:
        assert words in error.message
    assert "c2lnbmF0dXJl" not in error.details


def test_the_table_of_error_cases_covers_each_main_failure_reason_for_each_vendor() -> None:
    """This checks the test table ERROR_CASES: nine reasons must occur for S3, Google and Azure alike.

    A wrong region is required only for S3, and a reached quota for S3 and Google.
    """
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
    # Google and Azure have no regions in their addresses, and Azure has no known code for a quota.
    assert {
        ("s3", "StorageWrongRegion"),
        ("s3", "StorageQuotaReached"),
        ("gs", "StorageQuotaReached"),
    } <= covered


@pytest.mark.parametrize(("vendor", "act"), [(vendor, act) for vendor in VENDORS for act in acts_of(vendor)])
def test_a_bare_403_raises_denied_with_a_hint_that_names_the_needed_permission(
    server: Answering, vendor: str, act: str
) -> None:
    """Uploads, reads, listings and deletes on S3, Google and Azure, and S3 sweeps, get a bodiless 403."""
    server.reply = HttpResponse(403)
    error = failure(vendor, act, server)
    assert type(error) is storage_errors.StorageDeniedError
    check_form(error, vendor, act)
    verb = error.doing.partition(f" {vendor}")[0]
    assert TABLES[vendor].permissions[verb] in error.hint
    assert error.hint.startswith("grant these credentials") == (verb != "delete")
    assert options_to_fields(error.hint) == error.hint, (
        "its options are those of policy store, not of restore"
    )


#: Matches a permission as the three providers spell them.
PERMISSION = re.compile(r"s3:\w+|storage\.\w+\.\w+|Microsoft\.Storage[\w/]+")


@pytest.mark.parametrize("provider", [Provider.S3, Provider.GCS, Provider.AZURE])
def test_each_permission_that_a_hint_names_appears_in_the_generated_policy_script(provider: Provider) -> None:
    """The hints are those for a denied operation, and the script is the one that `policy` prints.

    This matters because a user who follows a hint should not end up with more permissions than the script
    grants.
    """
    account = {"azure": {"storageAccount": "acme"}} if provider is Provider.AZURE else {}
    lock = {"objectLock": {"mode": "GOVERNANCE", "days": 3}}
    tags = {} if provider is Provider.GCS else {"tags": {"team": "blue"}}
    target = {"provider": provider.value, "bucket": "b", **lock, **account, **tags}
    granted = PERMISSION.findall(script(policy_request(cluster(target, retention={"maxAge": "72h"}))))
    hints = TABLES[provider.facts.scheme].permissions.values()
    named = {each for hint in hints for each in PERMISSION.findall(hint)}
    assert named
    assert named <= set(granted)


# --- responses without a body ------------------------------------------------------------------------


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
def test_a_failed_head_maps_its_status_to_an_error_type_and_the_possible_causes(
    server: Answering, vendor: str, status: int, type_: type[StorageError], words: str
) -> None:
    """A response to HEAD has no body, and therefore no error code."""
    server.reply = HttpResponse(status, "<Error><Code>NoSuchBucket</Code></Error>")
    error = failure(vendor, "head", server)
    assert type(error) is type_
    check_form(error, vendor, "head")
    assert words in error.message


# --- failures during a multipart upload --------------------------------------------------------------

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
def test_an_error_in_a_part_or_at_completion_keeps_its_reason_and_aborts_the_upload(
    server: Answering, stage: str, reply: HttpResponse, reason: str
) -> None:
    """The upload is a multipart upload to S3. A 200 that carries an error is tried only at completion."""
    if (stage, reply.status) == ("part", 200):
        return  # only the completion request can get a 200 that carries an error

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


# --- no response at all ------------------------------------------------------------------------------


@pytest.mark.parametrize(("vendor", "act"), [(vendor, act) for vendor in VENDORS for act in acts_of(vendor)])
def test_a_closed_port_raises_a_transient_unreachable_error(vendor: str, act: str) -> None:
    """This holds for uploads, reads, listings and deletes on S3, Google and Azure, and for sweeps on S3."""
    with pytest.raises(storage_errors.StorageUnreachableError) as raised:
        ACTS[act][1](open_vendor(vendor, "http://127.0.0.1:9"))
    check_form(raised.value, vendor, act)
    assert raised.value.transient


@pytest.mark.parametrize(("vendor", "act"), [(vendor, act) for vendor in VENDORS for act in acts_of(vendor)])
def test_a_certificate_from_an_unknown_ca_raises_untrusted_before_any_request(
    authority: Authority, vendor: str, act: str
) -> None:
    """The certificate is that of an S3, Google or Azure store. The hint mentions caCert."""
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
def test_a_keyword_in_an_object_or_account_name_does_not_change_the_error_reason(
    server, vendor, status, code, name, reason
):
    """The library's error quotes the URL, and the store's message may name the account.

    Either can contain a word such as "hold", "region" or "expired".
    """
    server.reply = reply_of(Documented(vendor, status, code, f"{name}@example.com is refused.", reason, ""))
    with pytest.raises(StorageError) as raised:
        next(open_vendor(vendor, server.url).get(f"{name}/{KEY}"))
    assert raised.value.reason == reason


@pytest.mark.parametrize("vendor", VENDORS)
@pytest.mark.parametrize("act", ["get", "put"])
@pytest.mark.parametrize("is_proxy", [False, True])
def test_a_timeout_raises_unavailable_with_a_hint_about_firewalls(vendor, act, is_proxy):
    """Dropped packets look like a store, or a proxy, that never responds."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        endpoint, proxy = ("https://store.invalid", url) if is_proxy else (url, "")
        timeouts = {"connect_timeout_seconds": 0.05, "request_timeout_seconds": 0.05}
        with pytest.raises(StorageError) as raised:
            ACTS[act][1](open_vendor(vendor, endpoint, proxy=proxy, **timeouts))
    assert raised.value.reason == "StorageUnavailable"
    assert "firewalls and network policies" in raised.value.hint
