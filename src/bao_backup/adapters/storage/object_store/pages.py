"""Lists a bucket page by page with direct requests, where obstore cannot.

obstore rejects a whole page because of one unsupported key, such as "a//b". Anyone with write access can add
such an object, and it must not hide the backups. obstore also mistakes any XML, even a web page, for an empty
listing.
"""

from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from typing import NamedTuple
from urllib.parse import unquote_plus
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.object_store.conditional_writes import normalize_etag
from bao_backup.core.bounds import bounded_time, parse_bounded_size
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import check_key

_INVALID_LISTING_HINT = "upgrade the store: its list responses are invalid"
#: The size of the first page after a given key. It is large enough for one batch of deletions.
SHORT_PAGE_SIZE = 200


class ListingPage(NamedTuple):
    """One page of a listing."""

    objects: Sequence[Stored]
    #: The token of the next page. Empty: this is the last page.
    next_token: str


def list_pages(fetch_page: Callable[[str], ListingPage], doing: str) -> Iterator[Stored]:
    """Yield the objects of all pages of a listing, skipping invalid keys such as "a//b".

    Args:
        fetch_page: returns the page for a token, which is empty for the first page. Raises ValueError for
            an invalid response, and StorageError.
        doing: the action, for errors.

    Raises StorageError.
    """
    token = ""
    while True:
        try:
            page = fetch_page(token)
        except ValueError as error:
            raise StorageError(
                doing, f"the store returned an invalid listing: {error}", hint=_INVALID_LISTING_HINT
            ) from error
        yield from (stored for stored in page.objects if _is_valid_key(stored.key))
        if not page.next_token:
            return
        if page.next_token == token:
            raise StorageError(doing, "the store keeps returning the same page", hint=_INVALID_LISTING_HINT)
        token = page.next_token


def list_after(
    after: str, short_page: Callable[[str], ListingPage], list_all: Callable[[str], Iterator[Stored]]
) -> Iterator[Stored]:
    """Yield the objects whose keys sort after the key `after`.

    Most callers need only the first few, so `short_page` fetches one small page, and `list_all` continues
    from there on demand. Both take the key to start after.

    If the small page fails, or is empty, unsorted or has unexpected keys, `list_all` does the whole listing
    and raises any errors.
    """
    try:
        page = short_page(after)
    except StorageError, ValueError:
        page = ListingPage((), "")
    keys = [stored.key for stored in page.objects]
    # Some stores return an empty page for a start key that they do not expect.
    if not keys or keys != sorted(keys) or not all(key > after and _is_valid_key(key) for key in keys):
        yield from list_all(after)
        return
    yield from page.objects
    if page.next_token or len(keys) >= SHORT_PAGE_SIZE:
        yield from list_all(keys[-1])


def page_query(folder: str, token: str) -> dict[str, str]:
    """Return the query parameters for one page of an S3 or GCS listing.

    If `folder` is "", the whole bucket is listed. `token` is the previous page's continuation token, or ""
    for the first page.
    """
    query = {"list-type": "2", "encoding-type": "url"}
    if folder:
        query["prefix"] = f"{folder}/"
    if token:
        query["continuation-token"] = token
    return query


def parse_listing_page(root: ET.Element) -> ListingPage:
    """Parse a page of an S3 or GCS listing. Raises ValueError.

    Source: Amazon S3 API Reference, "ListObjectsV2". Google's XML API has the same one.
    """
    if root.tag != "ListBucketResult":
        raise ValueError(f"unexpected XML element {root.tag[:40]}")
    decode = unquote_plus if root.findtext("EncodingType") == "url" else str
    objects = [
        Stored(
            key=decode(element.findtext("Key", "")),
            size=parse_bounded_size(element.findtext("Size", "")),
            modified=clamp_listed_time(datetime.fromisoformat(element.findtext("LastModified", ""))),
            etag=normalize_etag(element.findtext("ETag")),
        )
        for element in root.iter("Contents")
    ]
    token = root.findtext("NextContinuationToken", "")
    if root.findtext("IsTruncated", "").lower() != "true":
        return ListingPage(objects, "")
    if not token:
        raise ValueError("the continuation token is missing")
    return ListingPage(objects, token)


def clamp_listed_time(moment: datetime) -> datetime:
    """Return a listed object's modification time in UTC, clamped to the years 1970 to 2200.

    Otherwise, one object with an absurd time would make the whole listing fail.
    """
    try:
        return bounded_time(moment)
    except ValueError:
        return datetime(1970 if moment.year < 1970 else 2200, 1, 1, tzinfo=UTC)


def _is_valid_key(key: str) -> bool:
    try:
        check_key(key)
    except ConfigurationError:
        return False
    return True
