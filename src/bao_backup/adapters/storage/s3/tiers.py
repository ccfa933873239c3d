"""Finds the archived objects of an S3 bucket, and exempts objects from its lifecycle rules.

Sources: Amazon S3 API Reference, "ListObjectsV2", "HeadObject", "RestoreObject" and "PutObjectTagging".
"""

import base64
import hashlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from xml.etree import ElementTree as ET

from msgspec.structs import replace

from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.object_store.pages import (
    ListingPage,
    list_pages,
    page_query,
    parse_listing_page,
)
from bao_backup.adapters.storage.object_store.tiers import parse_tags, update_expiry_tag
from bao_backup.adapters.storage.s3.client import XML_NAMESPACE, S3Requests
from bao_backup.core.catalog.names import BACKUP_SUFFIXES
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers.s3 import S3

_INTELLIGENT_TIERING = "INTELLIGENT_TIERING"
#: Intelligent-Tiering never archives objects younger than this.
_MIN_TIERING_AGE = timedelta(days=90)
#: How long a thawed object stays readable.
_THAWED_DAYS = 7
#: The number of concurrent requests.
_PROBE_CONCURRENCY = 8
_FIRST_BYTE = {"range": "bytes=0-0"}


class S3Tiers:
    """Handles the archive tiers and lifecycle exemptions of one bucket. No endpoint means Amazon S3."""

    def __init__(self, requests: S3Requests, target: Target, region: str) -> None:
        self._requests = requests
        self._target = target
        self._region = region

    def list(self, prefix: str) -> Iterator[Stored]:
        """List the objects whose keys start with `prefix`, with their `archived` flag.

        If the listing does not show whether a snapshot is archived, that snapshot takes an extra request.
        """
        return list_pages(
            partial(self._fetch_page, prefix), self._requests.format_action("list", prefix.rstrip("/"))
        )

    def thaw_command(self, key: str) -> Sequence[str]:
        """Return the AWS CLI command that thaws an object, or () if it is already thawing."""
        headers = self._head(key)
        if 'ongoing-request="true"' in headers.get("x-amz-restore", ""):
            return ()
        # Intelligent-Tiering rejects a number of days, because it restores the object permanently.
        request = (
            "{}" if headers.get("x-amz-storage-class") == _INTELLIGENT_TIERING else f"Days={_THAWED_DAYS}"
        )
        endpoint = ("--endpoint-url", self._target.endpoint) if self._target.endpoint else ()
        return (
            "aws",
            "s3api",
            "restore-object",
            "--region",
            self._region,
            *endpoint,
            "--bucket",
            self._target.bucket,
            "--key",
            key,
            "--restore-request",
            request,
        )

    def read_tags(self, key: str) -> dict[str, str]:
        """Fetch an object's tags."""
        return parse_tags(self._fetch_tags(key))

    def exempt(self, key: str, until: datetime | None) -> bool:
        """Exempt an object from lifecycle rules, or remove the exemption if `until` is None.

        This changes the value of the object's `EXPIRY_TAG`, on which a rule may filter. Returns False, and
        changes nothing, if the object does not have that tag.
        """
        tags = self._fetch_tags(key)
        return update_expiry_tag(tags, until, partial(self._put_tags, key, tags))

    def _fetch_tags(self, key: str) -> ET.Element:
        return self._request_with_retries("tag", "GET", key, {"tagging": ""})

    def _put_tags(self, key: str, tags: ET.Element) -> None:
        tags.set("xmlns", XML_NAMESPACE)
        body = ET.tostring(tags)
        digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        headers = {"content-md5": digest, "content-type": "application/xml"}
        self._request_with_retries("tag", "PUT", key, {"tagging": ""}, headers, body)

    def _fetch_page(self, prefix: str, token: str) -> ListingPage:
        """Fetch one page of a listing, and set each object's `archived` flag.

        The listing is inconclusive in two cases: an archive class on a store other than Amazon S3, and an
        Intelligent-Tiering object that is old enough to have been archived. Such snapshots are probed with
        concurrent requests.
        """
        query = page_query("", token)
        if prefix:
            query["prefix"] = prefix
        headers = {} if self._target.endpoint else {"x-amz-optional-object-attributes": "RestoreStatus"}
        root = self._request_with_retries("list", "GET", "", query, headers)
        page = parse_listing_page(root)
        objects = list(page.objects)
        probe_indexes = []
        for index, entry in enumerate(root.iter("Contents")):
            stored = objects[index]
            storage_class = entry.findtext("StorageClass")
            if storage_class in S3.archive_classes:
                thawed = entry.findtext("RestoreStatus/IsRestoreInProgress") == "false"
                objects[index] = replace(stored, archived=not thawed)
                needs_probe = bool(self._target.endpoint)  # only Amazon lists the restore status
            else:
                needs_probe = (
                    storage_class == _INTELLIGENT_TIERING
                    and datetime.now(UTC) - stored.modified >= _MIN_TIERING_AGE
                )
            if needs_probe and stored.key.endswith(BACKUP_SUFFIXES):
                probe_indexes.append(index)
        if probe_indexes:
            from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415 - most runs start without it

            with ThreadPoolExecutor(_PROBE_CONCURRENCY) as pool:
                probed = pool.map(self._probe_archive_state, [objects[index] for index in probe_indexes])
                for index, stored in zip(probe_indexes, probed, strict=True):
                    objects[index] = stored
        return page._replace(objects=objects)

    def _probe_archive_state(self, stored: Stored) -> Stored:
        """Return `stored` with its `archived` flag corrected by a request for the object itself.

        An object that is listed as archived is tested by reading it. Any other object is in
        Intelligent-Tiering, whose headers report the archive state.
        """
        if stored.archived:
            return replace(stored, archived=not self._is_readable(stored.key))
        with suppress(ObjectNotFoundError, StorageDeniedError):  # keep the state from the listing
            headers = self._head(stored.key)
            thawed = 'ongoing-request="false"' in headers.get("x-amz-restore", "")
            return replace(stored, archived="x-amz-archive-status" in headers and not thawed)
        return stored

    def _is_readable(self, key: str) -> bool:
        """Return whether the object can be read without thawing it, by requesting its first byte.

        The storage class does not settle this: some stores serve objects of a class named GLACIER
        immediately.
        """
        timeout = self._target.request_timeout_seconds

        def attempt() -> bool:
            response = self._requests.send("read", "GET", key, {}, timeout=timeout, headers=_FIRST_BYTE)
            if response.status == 429 or response.status >= 500:
                self._requests.parse_response(response, "read", key)  # raises
            return response.status < 300

        return call_with_retries(attempt, self._target)

    def _head(self, key: str) -> Mapping[str, str]:
        def attempt() -> Mapping[str, str]:
            response = self._requests.send(
                "inspect", "HEAD", key, {}, timeout=self._target.request_timeout_seconds
            )
            self._requests.parse_response(response, "inspect", key)
            return response.headers

        return call_with_retries(attempt, self._target)

    def _request_with_retries(
        self,
        verb: str,
        method: str,
        key: str,
        query: Mapping[str, str],
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> ET.Element:
        timeout = self._target.request_timeout_seconds
        return call_with_retries(
            lambda: self._requests.request_xml(
                verb, method, key, query, timeout=timeout, body=body, headers=headers
            ),
            self._target,
        )
