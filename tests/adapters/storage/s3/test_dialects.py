"""The adapter copes with unusual responses of S3-compatible stores, imitated by a scripted server."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest
from tests.adapters.storage.errors.answering import Answering, open_vendor
from tests.contracts.storage.operations import KEY, blocks, keys
from tests.harness.http_server import HttpResponse

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import Encryption, S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageError,
    StorageRegionError,
)
from bao_backup.core.storage.facts import UnknownFact
from bao_backup.core.storage.objects import Stored

FOLDER = KEY.rpartition("/")[0]
AMAZON = ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
PAGE = "<!DOCTYPE html><html><head><title>Welcome</title></head><body><p>It works</p></body></html>"


@pytest.fixture
def server() -> Iterator[Answering]:
    """A server whose responses the test sets."""
    with Answering() as started:
        yield started


# --- entity tags -------------------------------------------------------------------------------


def in_parts(etag: str) -> Callable[[str, str], HttpResponse | None]:
    """Return a responder that completes a multipart upload with this ETag. HEAD gets a quoted ETag."""

    def first(method: str, path: str) -> HttpResponse | None:
        if method == "POST" and "uploads" in path:
            name = "InitiateMultipartUploadResult"
            return HttpResponse(200, f"<{name}{AMAZON}><UploadId>1</UploadId></{name}>")
        if method == "POST":
            body = (
                f"<CompleteMultipartUploadResult{AMAZON}><ETag>{etag}</ETag></CompleteMultipartUploadResult>"
            )
            return HttpResponse(200, body)
        if method == "HEAD":
            return HttpResponse(
                200, "", {"ETag": '"abc-2"', "Last-Modified": "Sun, 22 Nov 2026 02:00:00 GMT"}
            )
        return HttpResponse(200, "", {"ETag": '"part"'})

    return first


@pytest.mark.parametrize(
    ("etag", "expected"),
    [
        ("&quot;abc-2&quot;", '"abc-2"'),
        ("abc-2", '"abc-2"'),  # Ceph RGW
        ('W/"abc-2"', '"abc-2"'),
        ("", None),
        ("&quot;&quot;", None),
    ],
)
def test_an_unquoted_or_weak_etag_is_normalized_and_an_empty_one_becomes_none(
    server: Answering, etag: str, expected: str | None
) -> None:
    """The ETag is the one with which an S3-compatible store completes a multipart upload."""
    server.first = in_parts(etag)
    store = open_vendor("s3", server.url)
    assert store.put(KEY, blocks(12)).etag == expected
    assert store.head(KEY).etag == '"abc-2"'


def test_a_conditional_replace_that_gets_404_raises_object_changed(server: Answering) -> None:
    """An object that was deleted since it was read counts as changed."""
    server.reply = HttpResponse(404, "<Error><Code>NoSuchKey</Code></Error>")
    seen = Stored(key=KEY, size=5, modified=datetime.now(UTC), etag='"abc"')
    with pytest.raises(ObjectChangedError):
        open_vendor("s3", server.url).replace(seen, b"second")


# --- unfinished uploads ------------------------------------------------------------------------


def moment(ago: timedelta) -> str:
    """Return the time that long ago, in S3's format."""
    return f"{datetime.now(UTC) - ago:%Y-%m-%dT%H:%M:%S.000Z}"


def uploads(
    *initiated: str, space: str = AMAZON, more: str = "<IsTruncated>false</IsTruncated>"
) -> HttpResponse:
    """Return a listing with one unfinished upload of the key for each of these `Initiated` elements."""
    each = "".join(
        f"<Upload><Key>{KEY}</Key><UploadId>{n}</UploadId>{t}</Upload>" for n, t in enumerate(initiated)
    )
    return HttpResponse(200, f"<ListMultipartUploadsResult{space}>{more}{each}</ListMultipartUploadsResult>")


def parts(count: int, age: timedelta) -> HttpResponse:
    """Return a listing of `count` parts of this age."""
    each = "".join(
        f'<Part><PartNumber>{number}</PartNumber><ETag>"{number}"</ETag><Size>1</Size>'
        f"<LastModified>{moment(age)}</LastModified></Part>"
        for number in range(count)
    )
    return HttpResponse(200, f"<ListPartsResult>{each}</ListPartsResult>")


LONG_AGO = timedelta(days=3)
DEAD = f"<Initiated>{moment(LONG_AGO)}</Initiated>"


def with_uploads(listed: HttpResponse, *looks: HttpResponse) -> Callable[[str, str], HttpResponse | None]:
    """Return a responder for a bucket with these uploads. Each request for parts gets the next of `looks`."""
    remaining = list(looks)

    def first(method: str, path: str) -> HttpResponse | None:
        if method == "DELETE":
            return HttpResponse(204)
        if "uploadId=" in path:
            return remaining.pop(0) if len(remaining) > 1 else remaining[0]
        return listed

    return first


def aborted(server: Answering) -> int:
    """Return the number of abort requests that the server has received."""
    return sum(line.startswith("DELETE ") for line in server.request_lines)


@pytest.mark.parametrize("space", [AMAZON, "", ' xmlns="urn:another"'])
def test_a_sweep_aborts_a_stale_upload_whatever_the_xml_namespace_of_the_listing(
    server: Answering, space: str
) -> None:
    server.first = with_uploads(uploads(DEAD, space=space), parts(2, LONG_AGO))
    assert open_vendor("s3", server.url).sweep(FOLDER) == 1
    assert aborted(server) == 1


@pytest.mark.parametrize(
    "marker", ["", "<NextKeyMarker>k</NextKeyMarker><NextUploadIdMarker>u</NextUploadIdMarker>"]
)
def test_a_sweep_aborts_stale_uploads_and_then_fails_if_the_listing_does_not_advance(
    server: Answering, marker: str
) -> None:
    listed = uploads(DEAD, more=f"<IsTruncated>true</IsTruncated>{marker}")
    server.first = with_uploads(listed, parts(0, LONG_AGO))
    with pytest.raises(StorageError, match="same page of unfinished uploads"):
        open_vendor("s3", server.url).sweep(FOLDER)
    assert aborted(server) >= 1
    assert len(server.request_lines) < 10


@pytest.mark.parametrize(
    "initiated",
    [
        "",
        "<Initiated/>",
        "<Initiated>yesterday</Initiated>",
        f"<Initiated>{moment(timedelta(hours=1))}</Initiated>",
        # Earlier than the slot in the key's name, so this store's times are wrong.
        "<Initiated>2010-01-01T00:00:00.000Z</Initiated>",
    ],
    ids=["no time", "empty", "no date", "an hour ago", "before its slot"],
)
def test_a_sweep_keeps_an_upload_whose_start_time_is_missing_implausible_or_recent(
    server: Answering, initiated: str
) -> None:
    server.first = with_uploads(uploads(initiated), parts(1, LONG_AGO))
    assert open_vendor("s3", server.url).sweep(FOLDER) == 0
    assert aborted(server) == 0


def test_a_sweep_aborts_only_the_folders_own_backup_and_receipt_uploads_on_all_pages(
    server: Answering,
) -> None:
    first_page = {
        "ours": KEY,
        "of-another-cluster": KEY.replace(FOLDER, f"{FOLDER}-2"),
        "below": KEY.replace(FOLDER, f"{FOLDER}/old"),
        "notes": f"{FOLDER}/notes.txt",
    }
    second_page = {"receipt": f"{KEY}.json", "above": KEY.rpartition("/")[2]}
    unchanged = parts(1, LONG_AGO)

    def listed(found: dict[str, str], more: str) -> HttpResponse:
        each = "".join(
            f"<Upload><Key>{key}</Key><UploadId>{name}</UploadId>{DEAD}</Upload>"
            for name, key in found.items()
        )
        return HttpResponse(200, f"<ListMultipartUploadsResult>{more}{each}</ListMultipartUploadsResult>")

    def first(method: str, path: str) -> HttpResponse | None:
        if method == "DELETE":
            return HttpResponse(204)
        if "uploadId=" in path:
            return unchanged
        if "key-marker=k" in path and "upload-id-marker=u" in path:
            return listed(second_page, "<IsTruncated>false</IsTruncated>")
        marker = "<NextKeyMarker>k</NextKeyMarker><NextUploadIdMarker>u</NextUploadIdMarker>"
        return listed(first_page, f"<IsTruncated>true</IsTruncated>{marker}")

    server.first = first
    assert open_vendor("s3", server.url).sweep(FOLDER) == 2
    ended = {line.rpartition("uploadId=")[2] for line in server.request_lines if line.startswith("DELETE ")}
    assert ended == {"ours", "receipt"}


def test_a_sweep_keeps_an_upload_whose_recent_part_is_on_the_second_page_of_parts(server: Answering) -> None:
    """A large upload's newest part is on the last page. The upload is active even if it is pausing."""
    more = "<IsTruncated>true</IsTruncated><NextPartNumberMarker>1000</NextPartNumberMarker>"
    page = str(parts(1000, LONG_AGO).body).replace("<ListPartsResult>", f"<ListPartsResult>{more}")
    newest = parts(1, timedelta())

    def first(method: str, path: str) -> HttpResponse | None:
        if "part-number-marker=1000" in path:
            return newest
        if "uploadId=" in path and method == "GET":
            return HttpResponse(200, page)
        return uploads(DEAD) if method == "GET" else HttpResponse(204)

    server.first = first
    assert open_vendor("s3", server.url).sweep(FOLDER) == 0
    assert aborted(server) == 0


def test_a_sweep_keeps_an_old_upload_that_gains_a_part_between_two_checks(server: Answering) -> None:
    server.first = with_uploads(uploads(DEAD), parts(1, LONG_AGO), parts(2, LONG_AGO))
    assert open_vendor("s3", server.url).sweep(FOLDER) == 0
    assert aborted(server) == 0


@pytest.mark.parametrize("step", ["list", "parts", "abort"])
@pytest.mark.parametrize(
    "reply",
    [
        *(HttpResponse(status) for status in (301, 400, 403, 404, 405, 409, 429, 500, 501, 503)),
        HttpResponse(200),
        HttpResponse(200, PAGE),
        HttpResponse(200, "no XML"),
        HttpResponse(200, "<Error><Code>InternalError</Code></Error>"),
        HttpResponse(200, f"<ListPartsResult>{'<Part/>' * 3}</ListPartsResult>"),
        HttpResponse(200, f"<ListMultipartUploadsResult>{'<Upload/>' * 3}</ListMultipartUploadsResult>"),
    ],
    ids=lambda reply: f"{reply.status} {reply.body[:30]}",
)
def test_a_bad_response_at_any_step_of_a_sweep_raises_at_most_a_storage_error(
    server: Answering, step: str, reply: HttpResponse
) -> None:
    """Whether an S3 sweep lists uploads, lists parts or aborts, no other kind of exception escapes.

    This matters because a backup run treats a StorageError of its sweep as a warning.
    """
    usual = with_uploads(uploads(DEAD), parts(0, LONG_AGO))

    def first(method: str, path: str) -> HttpResponse | None:
        now = "abort" if method == "DELETE" else "parts" if "uploadId=" in path else "list"
        return reply if now == step else usual(method, path)

    server.first = first
    with suppress(StorageError):
        assert open_vendor("s3", server.url).sweep(FOLDER) in (0, 1)


# --- listing -----------------------------------------------------------------------------------


def test_a_listing_that_repeats_a_page_raises_instead_of_looping_forever(server: Answering) -> None:
    item = (
        f"<Contents><Key>{KEY}</Key><Size>1</Size><LastModified>{moment(LONG_AGO)}</LastModified></Contents>"
    )
    more = "<IsTruncated>true</IsTruncated><NextContinuationToken>same</NextContinuationToken>"
    server.reply = HttpResponse(200, f"<ListBucketResult{AMAZON}>{more}{item * 1000}</ListBucketResult>")
    with pytest.raises(StorageError, match="keeps returning the same page"):
        keys(open_vendor("s3", server.url))
    assert len(server.request_lines) < 10


# --- refusals ----------------------------------------------------------------------------------

GARAGE = "<Resource>/bucket/key</Resource><Region>garage</Region>"
UNKNOWN_404 = [
    HttpResponse(404),
    HttpResponse(404, PAGE),
    HttpResponse(404, "<Error><Code>Unheard</Code></Error>"),
]


@pytest.mark.parametrize("reply", UNKNOWN_404, ids=["empty", "web page", "unknown code"])
def test_an_unrecognized_404_means_a_missing_object_only_for_reads_without_a_code(
    server: Answering, reply: HttpResponse
) -> None:
    """On S3, `head` always reports a missing object, and `get` does unless the 404 has an unknown code.

    For uploads, listings and sweeps it is a region error, whose hint points to the endpoint.
    """
    server.reply = reply
    store = open_vendor("s3", server.url)
    with pytest.raises(ObjectNotFoundError):
        store.head(KEY)
    with pytest.raises(StorageError) as read:
        next(store.get(KEY))
    assert type(read.value) is (StorageError if "Unheard" in str(reply.body) else ObjectNotFoundError)
    writes: list[Callable[[], object]] = [
        lambda: store.put(KEY, iter([b"body"])),
        lambda: store.put(KEY, blocks(12)),
        lambda: store.create(KEY, b"body"),
        lambda: keys(store),
        lambda: store.sweep(FOLDER),
    ]
    for write in writes:
        with pytest.raises(StorageRegionError) as raised:
            write()
        assert "endpoint" in raised.value.hint


@pytest.mark.parametrize(
    ("status", "code", "message", "reason", "words"),
    [
        (
            400,
            "AuthorizationHeaderMalformed",
            "Authorization header malformed, unexpected scope: 20261218/us-east-1/s3/aws4_request",
            "StorageWrongRegion",
            "another region or at another endpoint: garage",
        ),
        (
            403,
            "AccessDenied",
            "Forbidden: No such key: GK1",
            "StorageLoginFailed",
            "not recognize the access key",
        ),
        (403, "AccessDenied", "Forbidden: Invalid signature", "StorageLoginFailed", "the secret key"),
    ],
)
def test_garages_refusals_map_to_a_wrong_region_or_a_failed_login_with_the_cause(
    server: Answering, status: int, code: str, message: str, reason: str, words: str
) -> None:
    """Garage is an S3-compatible store.

    It refuses a wrong region, an unknown access key or a bad signature.
    """
    server.reply = HttpResponse(
        status, f"<Error><Code>{code}</Code><Message>{message}</Message>{GARAGE}</Error>"
    )
    with pytest.raises(BaoBackupError) as raised:
        open_vendor("s3", server.url).create(KEY, b"body")
    assert raised.value.reason == reason
    assert words in raised.value.message


def test_a_501_response_to_head_is_a_permanent_error(server: Answering) -> None:
    server.reply = HttpResponse(501)
    with pytest.raises(StorageError) as raised:
        open_vendor("s3", server.url).head(KEY)
    assert not raised.value.transient
    assert "later" not in raised.value.message


# --- bucket facts ------------------------------------------------------------------------------


@pytest.mark.parametrize("status", [400, 404, 405, 501])
@pytest.mark.parametrize("body", ["", PAGE, "<Error><Code>InvalidArgument</Code></Error>"])
def test_describe_reports_facts_as_not_offered_if_the_store_rejects_the_requests(
    server: Answering, status: int, body: str
) -> None:
    """The facts are an S3 bucket's versioning, object lock and lifecycle rules.

    The store responds with 400, 404, 405 or 501.
    """
    server.reply = HttpResponse(status, body)
    facts = open_vendor("s3", server.url).describe()
    assert facts.versioning is facts.lock is facts.lifecycle is UnknownFact.NOT_OFFERED


@pytest.mark.parametrize(
    ("status", "code", "reason"),
    [(404, "NoSuchBucket", "BucketNotFound"), (400, "ExpiredToken", "StorageLoginExpired")],
)
def test_describe_fails_for_a_missing_bucket_or_expired_credentials(
    server: Answering, status: int, code: str, reason: str
) -> None:
    server.reply = HttpResponse(status, f"<Error><Code>{code}</Code></Error>")
    with pytest.raises(StorageError) as raised:
        open_vendor("s3", server.url).describe()
    assert raised.value.reason == reason


# --- conditional writes ------------------------------------------------------------------------


def conflict(code: str) -> str:
    """Return an error body with this code."""
    return f"<Error><Code>{code}</Code></Error>"


@pytest.mark.parametrize(
    "refusal",
    [
        HttpResponse(501, conflict("NotImplemented")),
        HttpResponse(501),
        HttpResponse(400, "<Message>If-None-Match: no</Message>"),
    ],
    ids=["code", "status", "message"],
)
def test_create_falls_back_to_checking_first_if_the_store_refuses_if_none_match(
    server: Answering, refusal: HttpResponse
) -> None:
    """A second create of the key is still refused, and the store reports that it is not conditional."""
    there: list[str] = []

    def first(method: str, path: str) -> HttpResponse | None:
        if method == "HEAD":
            known = {"ETag": '"1"', "Last-Modified": "Sun, 22 Nov 2026 02:00:00 GMT"}
            return HttpResponse(200, "", known) if there else HttpResponse(404)
        if server.requests[-1].headers.get("if-none-match"):
            return refusal
        there.append(path)
        return HttpResponse(200, "", {"ETag": '"1"'})

    server.first = first
    store = open_vendor("s3", server.url)
    before = store.conditional
    assert store.create(KEY, b"body").etag == '"1"'
    assert (before, store.conditional) == (True, False)
    with pytest.raises(ObjectExistsError):
        store.create(KEY, b"body")
    assert len(there) == 1


def test_a_conditional_delete_refused_with_501_is_repeated_without_if_match(server: Answering) -> None:
    """Backblaze B2 refuses If-Match in this way.

    The adapter checks the ETag with a HEAD request beforehand.
    """
    there = HttpResponse(200, "x", {"ETag": '"1"', "Last-Modified": "Wed, 25 Nov 2026 02:00:00 GMT"})
    replies = [there, there, HttpResponse(501, conflict("NotImplemented")), HttpResponse(204)]
    server.first = lambda _method, _path: replies.pop(0)
    store = open_vendor("s3", server.url)
    store.delete_if_unchanged(store.head(KEY))
    assert ["if-match" in request.headers for request in server.requests[2:]] == [True, False]


def test_a_create_is_retried_after_a_conditional_request_conflict(server: Answering) -> None:
    replies = [
        HttpResponse(409, conflict("ConditionalRequestConflict")),
        HttpResponse(200, "", {"ETag": '"1"'}),
    ]
    server.first = lambda _method, _path: replies.pop(0)
    assert open_vendor("s3", server.url, max_retries=1).create(KEY, b"body").etag == '"1"'
    assert replies == []


# --- encryption --------------------------------------------------------------------------------


@pytest.mark.parametrize(("found", "works"), [("AES256", True), ("", False), ("aws:kms", False)])
def test_a_create_fails_and_deletes_the_object_unless_it_has_the_requested_encryption(
    server: Answering, found: str, works: bool
) -> None:
    """S3's response names the server-side encryption that it applied. Here AES256 is requested."""
    headers = {"ETag": '"1"', **({"x-amz-server-side-encryption": found} if found else {})}
    server.first = lambda method, _path: (
        HttpResponse(204) if method == "DELETE" else HttpResponse(200, "", headers)
    )
    store = open_vendor("s3", server.url, s3=S3Options(sse=Encryption.AES256))
    if works:
        store.create(KEY, b"body")
    else:
        with pytest.raises(StorageError, match="AES256 encryption was requested"):
            store.create(KEY, b"body")
    assert any(line.startswith("DELETE ") for line in server.request_lines) is not works


# --- the address -------------------------------------------------------------------------------


def test_aws_endpoint_url_is_not_used_if_aws_ignore_configured_endpoint_urls_is_set(
    server: Answering, monkeypatch: pytest.MonkeyPatch
) -> None:
    """AWS's own tools obey the same variable. The request for Amazon goes to a dead proxy here."""
    monkeypatch.setenv("AWS_ENDPOINT_URL", server.url)
    monkeypatch.setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true")
    target = Target(bucket="bucket", max_retries=0, proxy="http://127.0.0.1:9")
    store = open_store(target, {"accessKeyId": "id-of-tests", "secretAccessKey": "secret"})
    with pytest.raises(StorageError):
        store.head(KEY)
    assert not server.request_lines


@pytest.mark.parametrize("name", ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"])
def test_a_plain_http_endpoint_in_aws_variables_is_used_by_library_and_own_requests(
    server: Answering, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setenv(name, server.url)
    server.reply = HttpResponse(404, "<Error><Code>NoSuchKey</Code></Error>")
    target = Target(bucket="bucket", max_retries=0)
    store = open_store(target, {"accessKeyId": "id-of-tests", "secretAccessKey": "secret"})
    with pytest.raises(ObjectNotFoundError):
        store.head(KEY)
    with suppress(StorageError):
        store.sweep(FOLDER)
    assert [line.partition(" ")[0] for line in server.request_lines] == ["HEAD", "GET"]


def test_the_region_of_an_unreachable_endpoint_is_probed_only_once(server, monkeypatch):
    """With two candidate regions, an S3 store sends a probe to find the right one.

    A proxy answers it with 502.

    A second probe would be wasted, since it would go to the same host and wait through all its retries.
    """
    monkeypatch.setenv("AWS_REGION", "eu-west-1")
    server.reply = HttpResponse(502)
    with pytest.raises(StorageError):
        open_vendor("s3", "https://store.invalid", proxy=server.url).head(KEY)
    assert len(server.request_lines) == 2  # the probe, and the request itself
