"""Lists a container's blobs with their access tiers, and exempts blobs from lifecycle rules.

Source: Azure Storage REST API Reference, "List Blobs", "Get Blob Properties" and "Set Blob Tags".
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from email.utils import parsedate_to_datetime
from functools import partial
from typing import NamedTuple
from urllib.parse import unquote
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.request import HttpResponse, parse_xml
from bao_backup.adapters.storage.object_store.conditional_writes import normalize_etag
from bao_backup.adapters.storage.object_store.pages import ListingPage, clamp_listed_time, list_pages
from bao_backup.adapters.storage.object_store.tiers import parse_tags, update_expiry_tag
from bao_backup.core.bounds import parse_bounded_size
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers.azure import AZURE


def blobs_query(folder: str, token: str) -> dict[str, str]:
    """Return the query parameters for one page of a blob listing.

    If `folder` is "", the whole container is listed. `token` is the previous page's continuation marker, or
    "" for the first page.
    """
    query = {"restype": "container", "comp": "list", "maxresults": "1000"}
    if folder:
        query["prefix"] = f"{folder}/"
    if token:
        query["marker"] = token
    return query


def parse_blob_listing(root: ET.Element) -> ListingPage:
    """Parse a "List Blobs" response, skipping directories. Raises ValueError."""
    if root.tag != "EnumerationResults":
        raise ValueError(f"unexpected XML element {root.tag[:40]}")
    blobs = [blob for blob in root.iter("Blob") if _blob_property(blob, "ResourceType") != "directory"]
    return ListingPage([_parse_blob(blob) for blob in blobs], root.findtext("NextMarker") or "")


def _parse_blob(blob: ET.Element) -> Stored:
    name = blob.find("Name")
    key = "" if name is None else name.text or ""
    # Only names with characters that XML does not allow are encoded.
    is_encoded = name is not None and name.get("Encoded") == "true"
    return Stored(
        key=unquote(key) if is_encoded else key,
        size=parse_bounded_size(_blob_property(blob, "Content-Length")),
        modified=clamp_listed_time(parsedate_to_datetime(_blob_property(blob, "Last-Modified"))),
        etag=normalize_etag(_blob_property(blob, "Etag")),
        archived=_blob_property(blob, "AccessTier") in AZURE.archive_classes,
    )


def _blob_property(blob: ET.Element, name: str) -> str:
    return blob.findtext(f"Properties/{name}") or ""


class AzureTiers(NamedTuple):
    """Handles the archive tier and lifecycle exemptions of one container."""

    account: str
    container: str
    translator: ErrorTranslator
    #: Sends a request from verb, method, key (empty: the container), query and body. Raises StorageError.
    request: Callable[[str, str, str, Mapping[str, str], bytes], HttpResponse]

    def list(self, prefix: str) -> Iterator[Stored]:
        """List the blobs whose keys start with `prefix`, with their `archived` flag."""
        return list_pages(
            partial(self._fetch_page, prefix), self.translator.format_action("list", prefix.rstrip("/"))
        )

    def thaw_command(self, key: str) -> Sequence[str]:
        """Return the Azure CLI command that rehydrates a blob, or () if it is already being rehydrated."""
        if self.request("inspect", "HEAD", key, {}, b"").headers.get("x-ms-archive-status"):
            return ()
        return (
            "az",
            "storage",
            "blob",
            "set-tier",
            "--account-name",
            self.account,
            "--container-name",
            self.container,
            "--name",
            key,
            "--tier",
            "Hot",
        )

    def read_tags(self, key: str) -> dict[str, str]:
        """Fetch a blob's tags."""
        return parse_tags(self._fetch_tags(key))

    def exempt(self, key: str, until: datetime | None) -> bool:
        """Exempt a blob from lifecycle rules, or remove the exemption if `until` is None.

        This changes the value of the blob's `EXPIRY_TAG`, on which a rule may filter. Returns False, and
        changes nothing, if the blob does not have that tag.
        """
        tags = self._fetch_tags(key)
        return update_expiry_tag(tags, until, partial(self._put_tags, key, tags))

    def _fetch_tags(self, key: str) -> ET.Element:
        try:
            return parse_xml(self.request("tag", "GET", key, {"comp": "tags"}, b"").body)
        except ValueError as error:
            raise StorageError(self.translator.format_action("inspect", key), str(error)) from error

    def _put_tags(self, key: str, tags: ET.Element) -> None:
        self.request("tag", "PUT", key, {"comp": "tags"}, ET.tostring(tags, "utf-8", xml_declaration=True))

    def _fetch_page(self, prefix: str, token: str) -> ListingPage:
        query = blobs_query("", token)
        if prefix:
            query["prefix"] = prefix
        return parse_blob_listing(parse_xml(self.request("list", "GET", "", query, b"").body))
