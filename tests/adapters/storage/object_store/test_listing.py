"""Every store lists thousands of objects in pages: each once, in order, and completely."""

import json
from collections.abc import Callable
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from urllib.parse import parse_qs, quote, urlsplit

import pytest
from tests.adapters.storage.errors.answering import Answering, open_vendor
from tests.contracts.storage.stores import s3_credentials
from tests.harness.http_server import HttpResponse
from tests.harness.proxies.calls import Call
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.azurite import ACCOUNT, KEY, Azurite
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.object_store.pages import SHORT_PAGE_SIZE, ListingPage, list_after
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError, StorageUnavailableError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

#: Generated out of key order, in three folders, with characters that need escaping.
NAMES = [f"many/{('a b', 'ä+ö', 'z')[number % 3]}/{number:05}" for number in range(10_050)]
#: Neighbouring keys that a listing of `many` must not return.
BESIDE = ["many-more/1", "mane/1", "manz"]


def check(store: Store, requests: Callable[[], int], pages: int, names: list[str] = NAMES) -> None:
    """Assert that each object is listed once, in order, and that `pages` pages are fetched lazily."""
    before = requests()
    listed = store.list("many")
    first = next(listed)
    assert requests() - before <= 2  # the library may prefetch one page
    found = [first.key, *(stored.key for stored in listed)]
    assert len(found) == len(set(found)) == len(names)
    assert found == sorted(names)
    assert requests() - before == pages


@pytest.mark.servers
def test_s3_lists_10050_objects_in_order_in_11_pages_and_can_start_after_a_key(
    minio: Minio, bucket: str, proxy: FaultyProxy
) -> None:
    """MinIO returns 1,000 objects on each page, like Amazon.

    A listing after a key fetches one short page first, and more only on demand.
    """
    minio.root.call_api("PUT", f"/{bucket}/manz", body=b"")
    minio.copy_on_disk(bucket, "manz", [*NAMES, *BESIDE[:2]])
    settings = Target(bucket=bucket, endpoint=proxy.url)
    store = open_store(settings, s3_credentials(minio))
    check(store, lambda: proxy.count(Call.LIST), pages=11)
    after, *rest = sorted(NAMES)[-3000:-2700]  # in "ä+ö"
    listed = (stored.key for stored in store.list("many", after=after))
    assert list(islice(listed, SHORT_PAGE_SIZE)) == rest[:SHORT_PAGE_SIZE]
    assert proxy.count(Call.LIST) == 12
    assert list(islice(listed, len(rest) - SHORT_PAGE_SIZE)) == rest[SHORT_PAGE_SIZE:]
    assert proxy.count(Call.LIST) > 12
    minio.remove_on_disk(bucket, "many")


@pytest.mark.parametrize(
    ("page", "token", "expected_starts"),
    [
        (slice(10, None), "", []),
        (slice(10, 20), "more", ["k/019"]),
        (slice(0), "", ["k/009"]),
        (slice(10, 10 + SHORT_PAGE_SIZE), "", [f"k/{9 + SHORT_PAGE_SIZE}"]),
        (slice(0, 20), "", ["k/009"]),
        (slice(20, 9, -1), "", ["k/009"]),
        (StorageError("list", "501"), "", ["k/009"]),
        (ValueError("a web page"), "", ["k/009"]),
    ],
    ids=["all", "cut", "empty", "cut silently", "from the start", "unsorted", "refused", "invalid"],
)
def test_listing_after_a_key_is_complete_even_if_its_first_page_is_cut_or_invalid(
    page, token, expected_starts
):
    """Such a listing fetches one short page first, and the full listing takes over where needed.

    If a pin were missed, its backup would be deleted.
    """
    count = 20 if not expected_starts else 2 * SHORT_PAGE_SIZE
    objects = [Stored(key=f"k/{number:03}", size=1, modified=datetime.now(UTC)) for number in range(count)]
    begun = []

    def short_page(_after):
        if isinstance(page, Exception):
            raise page
        return ListingPage(objects[page], token)

    def list_all(after):
        begun.append(after)
        return (stored for stored in objects if stored.key > after)

    assert list(list_after("k/009", short_page, list_all)) == objects[10:]
    assert begun == expected_starts


@pytest.mark.servers
@pytest.mark.repeat
def test_azure_lists_5050_objects_in_order_in_two_pages(azurite: Azurite, container: str) -> None:
    """Azure returns 5,000 objects on each page.

    The test uses fewer objects than the others, because Azurite's writes slow down as it fills.
    """
    names = NAMES[:5_050]
    azurite.root.put_empty(container, [*names, *BESIDE])
    with FaultyProxy(azurite.url.removesuffix(f"/{ACCOUNT}")) as proxy:
        settings = Target(
            provider=Provider.AZURE,
            bucket=container,
            endpoint=f"{proxy.url}/{ACCOUNT}",
            azure=AzureOptions(storage_account=ACCOUNT),
        )
        check(open_store(settings, {"accountKey": KEY}), lambda: len(proxy.seen), pages=2, names=names)


def google_page(method: str, path: str) -> HttpResponse | None:
    """Return a page of 1,000 objects of Google's XML API ("List objects" in its documentation)."""
    query = parse_qs(urlsplit(path).query)
    if method != "GET" or query.get("list-type") != ["2"]:
        return None
    names = sorted(name for name in [*NAMES, *BESIDE] if name.startswith(query["prefix"][0]))
    start = int(query.get("continuation-token", ["0"])[0])
    page, end = names[start : start + 1000], start + 1000
    contents = "".join(
        f"<Contents><Key>{name}</Key><Generation>1</Generation><LastModified>2026-11-22T02:00:00.000Z"
        f'</LastModified><ETag>"etag"</ETag><Size>7</Size></Contents>'
        for name in page
    )
    more = f"<NextContinuationToken>{end}</NextContinuationToken>" if end < len(names) else ""
    cut = json.dumps(end < len(names))
    head = '<?xml version="1.0" encoding="UTF-8"?><ListBucketResult xmlns="http://doc.s3.amazonaws.com/2006-03-01">'
    return HttpResponse(
        200, f"{head}<Name>bucket</Name><IsTruncated>{cut}</IsTruncated>{more}{contents}</ListBucketResult>"
    )


def test_gcs_lists_10050_objects_in_order_in_11_pages() -> None:
    """Google returns 1,000 objects on each page.

    A stand-in is used, since fake-gcs-server does not paginate.
    """
    with Answering() as server:
        server.first = google_page
        check(open_vendor("gs", server.url), lambda: len(server.request_lines), pages=11)


def test_a_failing_page_raises_an_error_instead_of_ending_the_listing_early() -> None:
    """The third page of a listing from Google Cloud Storage gets a 503."""

    def third_fails(method: str, path: str) -> HttpResponse | None:
        return google_page(method, path) if "continuation-token=2000" not in path else HttpResponse(503)

    with Answering() as server:
        server.first = third_fails
        listed = open_vendor("gs", server.url).list("many")
        with pytest.raises(StorageUnavailableError):
            list(listed)
        assert len(server.request_lines) == 3


#: Keys that the library cannot represent as paths, left among the backups by an S3 tool, a typo or an attack.
FOREIGN = ["many/a//b", "many/a/./b", "many/a/../b", "many/m/t\tb", "many/z/"]
GOOD = [f"many/{letter}/{number:04}" for letter in "amz" for number in range(700)]
FIRST_PAGE = 1000


def one_of_each(vendor: str) -> Callable[[str, str], HttpResponse | None]:
    """Return a responder for a two-page listing in the vendor's format, with foreign keys on both pages."""
    names = sorted([*GOOD, *FOREIGN])

    def answer(method: str, path: str) -> HttpResponse | None:
        query = parse_qs(urlsplit(path).query)
        if method != "GET" or query.get("prefix") != ["many/"]:
            return None
        token = query.get("marker" if vendor == "azure" else "continuation-token")
        page = names[FIRST_PAGE:] if token else names[:FIRST_PAGE]
        if vendor == "azure":
            blobs = "".join(
                f"<Blob><Name>{name}</Name><Properties><Last-Modified>Sun, 22 Nov 2026 02:00:00 GMT"
                f"</Last-Modified><Etag>0x1</Etag><Content-Length>7</Content-Length><Content-Type>a/b</Content-Type>"
                f"</Properties></Blob>"
                for name in page
            )
            end = "<NextMarker/>" if token else "<NextMarker>more</NextMarker>"
            return HttpResponse(200, f"<EnumerationResults><Blobs>{blobs}</Blobs>{end}</EnumerationResults>")
        encoded = "encoding-type" in query
        contents = "".join(
            f"<Contents><Key>{quote(name) if encoded else name}</Key><LastModified>2026-11-22T02:00:00.000Z"
            f'</LastModified><ETag>"0x1"</ETag><Size>7</Size></Contents>'
            for name in page
        )
        kind = "<EncodingType>url</EncodingType>" if encoded else ""
        end = "" if token else "<NextContinuationToken>more</NextContinuationToken>"
        cut = json.dumps(not token)
        return HttpResponse(
            200, f"<ListBucketResult><IsTruncated>{cut}</IsTruncated>{kind}{end}{contents}</ListBucketResult>"
        )

    return answer


@pytest.mark.parametrize("vendor", ["s3", "gs", "azure"])
def test_keys_that_are_invalid_paths_are_skipped_and_all_others_are_listed_once(vendor: str) -> None:
    """An S3, GCS or Azure listing has keys such as a//b or a/../b, which the library cannot represent."""
    with Answering() as server:
        server.first = one_of_each(vendor)
        listed = list(open_vendor(vendor, server.url).list("many"))
    assert [stored.key for stored in listed] == GOOD
    assert {(stored.size, stored.etag, stored.modified.isoformat()) for stored in listed} == {
        (7, '"0x1"', "2026-11-22T02:00:00+00:00")
    }


@pytest.mark.parametrize(
    ("page", "why"),
    [
        ("<IsTruncated>true</IsTruncated>", "the continuation token is missing"),
        (
            "<IsTruncated>true</IsTruncated><NextContinuationToken>a</NextContinuationToken>",
            "keeps returning the same page",
        ),
        ("<Contents><Key>many/1</Key></Contents>", "invalid listing"),
    ],
)
def test_a_page_that_is_invalid_or_does_not_lead_to_the_next_fails_the_listing(page: str, why: str) -> None:
    """The adapter lists an S3 bucket with its own requests, since the library failed at a key with "//"."""
    facts = "<Size>7</Size><LastModified>2026-11-22T02:00:00Z</LastModified>"
    foreign = f"<Contents><Key>many//1</Key>{facts}</Contents>"

    def answer(_method: str, path: str) -> HttpResponse:
        ours = "encoding-type" in path
        return HttpResponse(200, f"<ListBucketResult>{page if ours else foreign}</ListBucketResult>")

    with Answering() as server:
        server.first = answer
        with pytest.raises(StorageError, match=why):
            list(open_vendor("s3", server.url).list("many"))


@pytest.mark.parametrize("vendor", ["s3", "gs", "azure"])
@pytest.mark.parametrize("page", ["<!DOCTYPE html><html><body/></html>", "<Welcome/>", "hello"])
def test_a_web_page_in_place_of_a_listing_raises_instead_of_showing_an_empty_bucket(
    vendor: str, page: str
) -> None:
    """This happens if the endpoint is the store's web console.

    It must not look as if there were no backups.
    """
    with Answering() as server:
        server.reply = HttpResponse(200, page)
        with pytest.raises(StorageError):
            list(open_vendor(vendor, server.url).list("many"))


@pytest.mark.servers
def test_an_azurite_listing_skips_a_key_with_a_double_slash_and_returns_the_rest(
    azurite: Azurite, container: str
) -> None:
    """Such a key makes the adapter send its own listing request, here to a real server."""
    azurite.root.put_empty(container, ["many/1", "many/a//b", "many/ä b+%2F", "many/z", "manz"])
    settings = Target(
        provider=Provider.AZURE,
        bucket=container,
        endpoint=azurite.url,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    store = open_store(settings, {"accountKey": KEY})
    assert [stored.key for stored in store.list("many")] == ["many/1", "many/z", "many/ä b+%2F"]
    assert len(list(store.list(""))) == 4


def test_a_folder_store_lists_10050_files_once_each_in_order(tmp_path: Path) -> None:
    for name in [*NAMES, *BESIDE]:
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    store = open_store(Target(provider=Provider.FILE, path=str(tmp_path)), {})
    check(store, lambda: 0, pages=0)
