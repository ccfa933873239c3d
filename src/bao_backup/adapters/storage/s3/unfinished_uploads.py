"""Finds the unfinished multipart uploads of an S3 bucket, and aborts abandoned ones.

A killed program leaves an invisible upload behind, which costs money. The library cannot list uploads, so
this module sends its own requests.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from xml.etree import ElementTree as ET

from msgspec.structs import replace

from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.s3.requests import S3Requests
from bao_backup.core.bounds import bounded_time
from bao_backup.core.catalog.names import backup_key_of_receipt, parse_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError

#: Seconds for a request, and for its retries. They are few, so that a sweep does not delay a backup for long.
TIMEOUT = 10
#: Seconds between two checks of an upload that seems abandoned.
SECOND_LOOK = 1.0
#: An upload begins after its backup's slot. If it is earlier by more than this, the store's times are wrong.
WRONG_TIME = timedelta(days=1)


#: Parameters of a listing's next page, and the elements with their values.
_MARKERS = {"key-marker": "NextKeyMarker", "upload-id-marker": "NextUploadIdMarker"}
_PART_MARKERS = {"part-number-marker": "NextPartNumberMarker"}


class _Upload(NamedTuple):
    key: str
    id: str
    #: None: the store gives no time.
    begun: datetime | None


#: The parts of an upload: number, ETag, size and time of each, as the store gives them.
_Parts = tuple[tuple[str, ...], ...]


class UnfinishedUploads:
    """The unfinished uploads of one bucket."""

    def __init__(
        self, requests: S3Requests, target: Target, wait: Callable[[float], None] = time.sleep
    ) -> None:
        self._target = replace(target, retry_timeout_seconds=min(target.retry_timeout_seconds, TIMEOUT))
        self._requests = requests
        self._wait = wait

    def sweep(self, prefix: str, dead_after: float) -> int:
        """Abort abandoned uploads of backups and receipts directly in `prefix`, and return their number.

        Other uploads belong to other programs, and stay. The age is measured with this machine's clock. It is
        right within 15 minutes, because the store refuses other signatures. An upload that changes between
        two checks is never aborted.

        Raises StorageError. Abandoned uploads that were found before are still aborted.
        """
        uploads, error = self._list()
        limit = datetime.now(UTC) - timedelta(seconds=dead_after)
        seen = [(upload, self._parts(upload)) for upload in uploads if _may_be_dead(upload, prefix, limit)]
        dead = [(upload, parts) for upload, parts in seen if _latest(parts) < limit]
        if dead:
            self._wait(SECOND_LOOK)
        swept = sum(self._abort(upload) for upload, parts in dead if self._parts(upload) == parts)
        if error is not None:
            raise error
        return swept

    def _list(self) -> tuple[list[_Upload], StorageError | None]:
        """All uploads of the bucket, and the error that ended the listing early.

        The whole bucket is listed, because MinIO returns no uploads for a folder.
        """
        found: list[_Upload] = []
        try:
            for page in self._pages("", {"uploads": ""}, _MARKERS):
                for each in page.iter("Upload"):
                    begun = _time(each.findtext("Initiated", ""))
                    found.append(_Upload(each.findtext("Key", ""), each.findtext("UploadId", ""), begun))
        except StorageError as error:
            if not found:
                raise
            return found, error
        return found, None

    def _parts(self, upload: _Upload) -> _Parts:
        """The present parts of an upload. Empty if the upload does not exist any more."""
        names = ("PartNumber", "ETag", "Size", "LastModified")
        pages = self._pages(upload.key, {"uploadId": upload.id}, _PART_MARKERS)
        return tuple(
            tuple(part.findtext(name, "") for name in names) for page in pages for part in page.iter("Part")
        )

    def _abort(self, upload: _Upload) -> bool:
        return self._request("DELETE", upload.key, {"uploadId": upload.id}) is not None

    def _pages(self, key: str, query: Mapping[str, str], markers: Mapping[str, str]) -> Iterator[ET.Element]:
        """The pages of a listing. `markers` maps each parameter to the element with its next value.

        Raises StorageError if a page repeats, so that the listing would never end.
        """
        seen: set[tuple[str, ...]] = set()
        place: tuple[str, ...] = ()
        while True:
            page = self._request("GET", key, {**query, **dict(zip(markers, place, strict=False))})
            if page is None:
                return
            yield page
            if page.findtext("IsTruncated", "").lower() != "true":
                return
            place = tuple(page.findtext(name, "") for name in markers.values())
            if place in seen or not any(place):
                why = "the store keeps returning the same page of unfinished uploads"
                hint = "add a lifecycle rule that removes unfinished uploads from the bucket"
                raise StorageError(self._requests.named("clean up", key), why, hint=hint)
            seen.add(place)

    def _request(self, method: str, key: str, query: Mapping[str, str]) -> ET.Element | None:
        """Send a request. Returns None if the upload `key` does not exist any more.

        Some stores also give this answer for a bucket without uploads.
        """

        def attempt() -> ET.Element | None:
            answer = self._requests.send("clean up", method, key, query, timeout=TIMEOUT)
            if answer.status == 404 and (key or "<Code>NoSuchUpload</Code>" in answer.text):
                return None
            return self._requests.parsed(answer, "clean up", key)

        return call_with_retries(attempt, self._target)


def _may_be_dead(upload: _Upload, prefix: str, limit: datetime) -> bool:
    """Whether it is ours and began before `limit`, by the store's time and by its name."""
    name = parse_key(backup_key_of_receipt(upload.key) or upload.key, prefix)
    if name is None or upload.begun is None or upload.begun >= limit:
        return False
    return upload.begun > name.taken - WRONG_TIME


def _latest(parts: _Parts) -> datetime:
    """The time of the last part. An unreadable time counts as now."""
    times = [_time(part[-1]) or datetime.max.replace(tzinfo=UTC) for part in parts]
    return max(times, default=datetime.min.replace(tzinfo=UTC))


def _time(text: str) -> datetime | None:
    try:
        moment = datetime.fromisoformat(text)
        return bounded_time(moment if moment.tzinfo else moment.replace(tzinfo=UTC))
    except ValueError:
        return None
