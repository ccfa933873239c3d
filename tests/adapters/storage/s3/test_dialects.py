"""Unusual answers of S3-compatible stores are imitated, and handled by the adapter."""

from __future__ import annotations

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
    """A server whose answers a test chooses."""
    with Answering() as started:
        yield started


# --- entity tags -------------------------------------------------------------------------------


def in_parts(etag: str) -> Callable[[str, str], HttpResponse | None]:
    """Complete a multipart upload with this ETag, while HEAD returns the ETag in quotes."""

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
def test_etags(server: Answering, etag: str, expected: str | None) -> None:
    """Quotes around an ETag do not matter. An empty one counts as none."""
    server.first = in_parts(etag)
    store = open_vendor("s3", server.url)
    assert store.put(KEY, blocks(12)).etag == expected
    assert store.head(KEY).etag == '"abc-2"'


def test_a_missing_key_in_place_of_a_failed_precondition(server: Answering) -> None:
    """An object that was deleted since it was read counts as changed, also if the store answers 404."""
    server.reply = HttpResponse(404, "<Error><Code>NoSuchKey</Code></Error>")
    seen = Stored(key=KEY, size=5, modified=datetime.now(UTC), etag='"abc"')
    with pytest.raises(ObjectChangedError):
        open_vendor("s3", server.url).replace(seen, b"second")


# --- unfinished uploads ------------------------------------------------------------------------


def moment(ago: timedelta) -> str:
    """As S3 writes times."""
    return f"{datetime.now(UTC) - ago:%Y-%m-%dT%H:%M:%S.000Z}"


def uploads(
    *initiated: str, space: str = AMAZON, more: str = "<IsTruncated>false</IsTruncated>"
) -> HttpResponse:
    """A list with an upload of the key for each of these times."""
    each = "".join(
        f"<Upload><Key>{KEY}</Key><UploadId>{n}</UploadId>{t}</Upload>" for n, t in enumerate(initiated)
    )
    return HttpResponse(200, f"<ListMultipartUploadsResult{space}>{more}{each}</ListMultipartUploadsResult>")


def parts(count: int, age: timedelta) -> HttpResponse:
    """A list of parts with this age."""
    each = "".join(
        f'<Part><PartNumber>{number}</PartNumber><ETag>"{number}"</ETag><Size>1</Size>'
        f"<LastModified>{moment(age)}</LastModified></Part>"
        for number in range(count)
    )
    return HttpResponse(200, f"<ListPartsResult>{each}</ListPartsResult>")


LONG_AGO = timedelta(days=3)
DEAD = f"<Initiated>{moment(LONG_AGO)}</Initiated>"


def with_uploads(listed: HttpResponse, *looks: HttpResponse) -> Callable[[str, str], HttpResponse | None]:
    """A bucket with these uploads. Each request for parts gets the next answer."""
    remaining = list(looks)

    def first(method: str, path: str) -> HttpResponse | None:
        if method == "DELETE":
            return HttpResponse(204)
        if "uploadId=" in path:
            return remaining.pop(0) if len(remaining) > 1 else remaining[0]
        return listed

    return first


def aborted(server: Answering) -> int:
    """How many uploads were aborted."""
    return sum(line.startswith("DELETE ") for line in server.request_lines)


@pytest.mark.parametrize("space", [AMAZON, "", ' xmlns="urn:another"'])
def test_sweep_in_any_namespace(server: Answering, space: str) -> None:
    """A dead upload is found whatever the namespace of the answer is."""
    server.first = with_uploads(uploads(DEAD, space=space), parts(2, LONG_AGO))
    assert open_vendor("s3", server.url).sweep(FOLDER) == 1
    assert aborted(server) == 1


@pytest.mark.parametrize(
    "marker", ["", "<NextKeyMarker>k</NextKeyMarker><NextUploadIdMarker>u</NextUploadIdMarker>"]
)
def test_sweep_of_an_endless_list(server: Answering, marker: str) -> None:
    """If a listing does not advance, it ends, and the uploads so far are swept."""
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
        # Before the slot that it is named after: the times of this store are wrong.
        "<Initiated>2010-01-01T00:00:00.000Z</Initiated>",
    ],
    ids=["no time", "empty", "no date", "an hour ago", "before its slot"],
)
def test_sweep_without_a_time(server: Answering, initiated: str) -> None:
    """Uploads without a time, and new ones, stay."""
    server.first = with_uploads(uploads(initiated), parts(1, LONG_AGO))
    assert open_vendor("s3", server.url).sweep(FOLDER) == 0
    assert aborted(server) == 0


def test_sweep_of_ours_alone_on_every_page(server: Answering) -> None:
    """Only uploads of backups and receipts in the folder are swept, on all pages."""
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


def test_sweep_looks_at_every_page_of_parts(server: Answering) -> None:
    """The newest part of a large upload is on the last page: it is alive, even if it pauses."""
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


def test_sweep_of_a_living_upload(server: Answering) -> None:
    """An upload that gets a part between two checks stays, whatever its times are."""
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
def test_sweep_fails(server: Answering, step: str, reply: HttpResponse) -> None:
    """Whatever the store answers to any step of a sweep, the worst is a StorageError: a run only warns."""
    usual = with_uploads(uploads(DEAD), parts(0, LONG_AGO))

    def first(method: str, path: str) -> HttpResponse | None:
        now = "abort" if method == "DELETE" else "parts" if "uploadId=" in path else "list"
        return reply if now == step else usual(method, path)

    server.first = first
    with suppress(StorageError):
        assert open_vendor("s3", server.url).sweep(FOLDER) in (0, 1)


# --- listing -----------------------------------------------------------------------------------


def test_endless_list(server: Answering) -> None:
    """A listing that repeats a page is an error, not an endless loop."""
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
def test_unknown_404(server: Answering, reply: HttpResponse) -> None:
    """An unknown 404 means a missing object only to a request for one object, and only without a code."""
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
def test_garage(server: Answering, status: int, code: str, message: str, reason: str, words: str) -> None:
    """Garage's refusals: the wrong region names the right one, and wrong keys are called that."""
    server.reply = HttpResponse(
        status, f"<Error><Code>{code}</Code><Message>{message}</Message>{GARAGE}</Error>"
    )
    with pytest.raises(BaoBackupError) as raised:
        open_vendor("s3", server.url).create(KEY, b"body")
    assert raised.value.reason == reason
    assert words in raised.value.message


def test_head_that_is_not_there(server: Answering) -> None:
    """501 for HEAD is permanent, and is not retried."""
    server.reply = HttpResponse(501)
    with pytest.raises(StorageError) as raised:
        open_vendor("s3", server.url).head(KEY)
    assert not raised.value.transient
    assert "later" not in raised.value.message


# --- what a store tells of itself --------------------------------------------------------------


@pytest.mark.parametrize("status", [400, 404, 405, 501])
@pytest.mark.parametrize("body", ["", PAGE, "<Error><Code>InvalidArgument</Code></Error>"])
def test_facts_that_nobody_needs(server: Answering, status: int, body: str) -> None:
    """If a store does not support a request for facts, this is not a failure."""
    server.reply = HttpResponse(status, body)
    facts = open_vendor("s3", server.url).describe()
    assert facts.versioning is facts.lock is facts.lifecycle is UnknownFact.NOT_OFFERED


@pytest.mark.parametrize(
    ("status", "code", "reason"),
    [(404, "NoSuchBucket", "BucketNotFound"), (400, "ExpiredToken", "StorageLoginExpired")],
)
def test_facts_of_no_bucket(server: Answering, status: int, code: str, reason: str) -> None:
    """A missing bucket or wrong credentials are still errors."""
    server.reply = HttpResponse(status, f"<Error><Code>{code}</Code></Error>")
    with pytest.raises(StorageError) as raised:
        open_vendor("s3", server.url).describe()
    assert raised.value.reason == reason


# --- conditional writes ------------------------------------------------------------------------


def conflict(code: str) -> str:
    """An error with this code."""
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
def test_conditions_are_refused(server: Answering, refusal: HttpResponse) -> None:
    """If a store refuses `If-None-Match`, the object is checked first, and the store reports this limit."""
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


def test_a_store_without_conditional_deletes(server: Answering) -> None:
    """Such as Backblaze B2. The object was looked at just before."""
    there = HttpResponse(200, "x", {"ETag": '"1"', "Last-Modified": "Wed, 25 Nov 2026 02:00:00 GMT"})
    replies = [there, there, HttpResponse(501, conflict("NotImplemented")), HttpResponse(204)]
    server.first = lambda _method, _path: replies.pop(0)
    store = open_vendor("s3", server.url)
    store.delete_if_unchanged(store.head(KEY))
    assert ["if-match" in request.headers for request in server.requests[2:]] == [True, False]


def test_a_conflict_passes(server: Answering) -> None:
    """After a conflict with another write to the same key, the create is retried."""
    replies = [
        HttpResponse(409, conflict("ConditionalRequestConflict")),
        HttpResponse(200, "", {"ETag": '"1"'}),
    ]
    server.first = lambda _method, _path: replies.pop(0)
    assert open_vendor("s3", server.url, max_retries=1).create(KEY, b"body").etag == '"1"'
    assert replies == []


# --- encryption --------------------------------------------------------------------------------


@pytest.mark.parametrize(("found", "works"), [("AES256", True), ("", False), ("aws:kms", False)])
def test_encryption_that_is_ignored(server: Answering, found: str, works: bool) -> None:
    """An object without the requested encryption is deleted."""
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


def test_the_environments_endpoint_can_be_ignored(server: Answering, monkeypatch: pytest.MonkeyPatch) -> None:
    """By the variable that AWS's tools have for it: then requests go to Amazon, here through a dead proxy."""
    monkeypatch.setenv("AWS_ENDPOINT_URL", server.url)
    monkeypatch.setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true")
    target = Target(bucket="bucket", max_retries=0, proxy="http://127.0.0.1:9")
    store = open_store(target, {"accessKeyId": "id-of-tests", "secretAccessKey": "secret"})
    with pytest.raises(StorageError):
        store.head(KEY)
    assert not server.request_lines


@pytest.mark.parametrize("name", ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"])
def test_the_environments_endpoint(server: Answering, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """All requests use the URL in AWS's variables, even with plain HTTP."""
    monkeypatch.setenv(name, server.url)
    server.reply = HttpResponse(404, "<Error><Code>NoSuchKey</Code></Error>")
    target = Target(bucket="bucket", max_retries=0)
    store = open_store(target, {"accessKeyId": "id-of-tests", "secretAccessKey": "secret"})
    with pytest.raises(ObjectNotFoundError):
        store.head(KEY)
    with suppress(StorageError):
        store.sweep(FOLDER)
    assert [line.partition(" ")[0] for line in server.request_lines] == ["HEAD", "GET"]


def test_an_unreachable_endpoint_is_probed_for_one_region(server, monkeypatch):
    """Each probe waits through all its retries, and the second would go to the same host."""
    monkeypatch.setenv("AWS_REGION", "eu-west-1")
    server.reply = HttpResponse(502)
    with pytest.raises(StorageError):
        open_vendor("s3", "https://store.invalid", proxy=server.url).head(KEY)
    assert len(server.request_lines) == 2  # the probe, and the request itself
