"""Reads a page of a container's blobs. Source: Azure Storage REST API Reference, "List Blobs"."""

from __future__ import annotations

from email.utils import parsedate_to_datetime
from urllib.parse import unquote
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.object_store.pages import ListingPage, listed_time
from bao_backup.adapters.storage.object_store.small_objects import read_etag
from bao_backup.core.bounds import bounded_size
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers.azure import AZURE


def blobs_query(folder: str, token: str) -> dict[str, str]:
    """The parameters that ask for a page. An empty folder means the whole container."""
    query = {"restype": "container", "comp": "list", "maxresults": "1000"}
    if folder:
        query["prefix"] = f"{folder}/"
    if token:
        query["marker"] = token
    return query


def read_blobs(answer: ET.Element) -> ListingPage:
    """Read a page. Raises ValueError."""
    if answer.tag != "EnumerationResults":
        raise ValueError(f"unexpected XML element {answer.tag[:40]}")
    blobs = [blob for blob in answer.iter("Blob") if _property(blob, "ResourceType") != "directory"]
    return ListingPage([_stored(blob) for blob in blobs], answer.findtext("NextMarker") or "")


def _stored(blob: ET.Element) -> Stored:
    name = blob.find("Name")
    key = "" if name is None else name.text or ""
    # Only names with characters that XML does not allow are encoded.
    encoded = name is not None and name.get("Encoded") == "true"
    return Stored(
        key=unquote(key) if encoded else key,
        size=bounded_size(_property(blob, "Content-Length")),
        modified=listed_time(parsedate_to_datetime(_property(blob, "Last-Modified"))),
        etag=read_etag(_property(blob, "Etag")),
        archived=_property(blob, "AccessTier") in AZURE.archive_classes,
    )


def _property(blob: ET.Element, name: str) -> str:
    return blob.findtext(f"Properties/{name}") or ""
