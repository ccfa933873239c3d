"""Finds the unfinished multipart uploads of an S3 bucket, and aborts abandoned ones.

A killed program leaves an invisible upload behind, which costs money. The library cannot list uploads, so
this module sends its own requests.
"""

import time
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from xml.etree import ElementTree as ET

from msgspec.structs import replace

from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.s3.client import S3Requests
from bao_backup.core.bounds import assume_utc, bounded_time
from bao_backup.core.catalog.names import backup_key_of_receipt, parse_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError

#: Seconds for a request, and for its retries. Kept short so that a sweep does not delay a backup for long.
SWEEP_TIMEOUT = 10
#: Seconds between two checks of an upload that seems abandoned.
RECHECK_DELAY = 1.0
#: An upload begins after its backup's slot. If it is earlier by more than this, the store's times are wrong.
MAX_START_BEFORE_SLOT = timedelta(days=1)


#: Parameters of a listing's next page, and the elements with their values.
_UPLOAD_MARKERS = {"key-marker": "NextKeyMarker", "upload-id-marker": "NextUploadIdMarker"}
_PART_MARKERS = {"part-number-marker": "NextPartNumberMarker"}


class _Upload(NamedTuple):
    key: str
    id: str
    #: None if the store reports no valid time.
    initiated: datetime | None


#: The parts of an upload: number, ETag, size and time of each, as the store gives them.
_Parts = tuple[tuple[str, ...], ...]


class UnfinishedUploads:
    """The unfinished uploads of one bucket."""

    def __init__(
        self, requests: S3Requests, target: Target, wait: Callable[[float], None] = time.sleep
    ) -> None:
        self._target = replace(target, retry_timeout_seconds=min(target.retry_timeout_seconds, SWEEP_TIMEOUT))
        self._requests = requests
        self._wait = wait

    def sweep(self, prefix: str, abandoned_after: float) -> int:
        """Abort abandoned uploads of backups and receipts directly in `prefix`, and return their number.

        An upload is abandoned if it has made no progress for `abandoned_after` seconds, and its parts are
        unchanged at a second check. Uploads with other keys belong to other programs, and are left alone.

        Age is measured by the local clock. It must be within 15 minutes of the store's, or the store would
        reject our signatures.

        Raises StorageError if the listing fails, after aborting the abandoned uploads found until then.
        """
        uploads, listing_error = self._list_uploads()
        cutoff = datetime.now(UTC) - timedelta(seconds=abandoned_after)
        candidates = [
            (upload, self._list_parts(upload))
            for upload in uploads
            if _may_be_abandoned(upload, prefix, cutoff)
        ]
        abandoned = [(upload, parts) for upload, parts in candidates if _last_part_time(parts) < cutoff]
        if abandoned:
            self._wait(RECHECK_DELAY)
        swept = 0
        for upload, parts in abandoned:
            if self._list_parts(upload) == parts and self._abort(upload):
                swept += 1
        if listing_error is not None:
            raise listing_error
        return swept

    def _list_uploads(self) -> tuple[list[_Upload], StorageError | None]:
        """Return the bucket's unfinished uploads, and the error that cut the listing short, if any.

        The whole bucket is listed, because MinIO returns no uploads for a folder.
        """
        uploads: list[_Upload] = []
        try:
            for page in self._paginate("", {"uploads": ""}, _UPLOAD_MARKERS):
                for element in page.iter("Upload"):
                    initiated = _parse_time(element.findtext("Initiated", ""))
                    uploads.append(
                        _Upload(element.findtext("Key", ""), element.findtext("UploadId", ""), initiated)
                    )
        except StorageError as error:
            if not uploads:
                raise
            return uploads, error
        return uploads, None

    def _list_parts(self, upload: _Upload) -> _Parts:
        """List the current parts of an upload. Empty if the upload no longer exists."""
        names = ("PartNumber", "ETag", "Size", "LastModified")
        pages = self._paginate(upload.key, {"uploadId": upload.id}, _PART_MARKERS)
        return tuple(
            tuple(part.findtext(name, "") for name in names) for page in pages for part in page.iter("Part")
        )

    def _abort(self, upload: _Upload) -> bool:
        """Abort an upload. Return False if it no longer exists."""
        return self._request("DELETE", upload.key, {"uploadId": upload.id}) is not None

    def _paginate(
        self, key: str, query: Mapping[str, str], markers: Mapping[str, str]
    ) -> Iterator[ET.Element]:
        """Yield the pages of a listing of uploads or parts.

        `markers` maps each pagination parameter to the XML element that has its value for the next page, such
        as "key-marker" to "NextKeyMarker". Raises StorageError if a page repeats, since the listing would
        never end.
        """
        seen_positions: set[tuple[str, ...]] = set()
        position: tuple[str, ...] = ()
        while True:
            page = self._request("GET", key, {**query, **dict(zip(markers, position, strict=False))})
            if page is None:
                return
            yield page
            if page.findtext("IsTruncated", "").lower() != "true":
                return
            position = tuple(page.findtext(name, "") for name in markers.values())
            if position in seen_positions or not any(position):
                why = "the store keeps returning the same page of unfinished uploads"
                hint = "add a lifecycle rule that removes unfinished uploads from the bucket"
                raise StorageError(self._requests.format_action("clean up", key), why, hint=hint)
            seen_positions.add(position)

    def _request(self, method: str, key: str, query: Mapping[str, str]) -> ET.Element | None:
        """Send a request. Returns None if the upload `key` does not exist any more.

        Some stores also return NoSuchUpload for a bucket without uploads.
        """

        def attempt() -> ET.Element | None:
            response = self._requests.send("clean up", method, key, query, timeout=SWEEP_TIMEOUT)
            if response.status == 404 and (key or "<Code>NoSuchUpload</Code>" in response.text):
                return None
            return self._requests.parse_response(response, "clean up", key)

        return call_with_retries(attempt, self._target)


def _may_be_abandoned(upload: _Upload, prefix: str, cutoff: datetime) -> bool:
    """Return whether an upload is for a backup or receipt in `prefix`, and started before `cutoff`.

    Returns False if it supposedly started more than a day before the time in the backup's name, because the
    store's timestamps are then unreliable.
    """
    name = parse_key(backup_key_of_receipt(upload.key) or upload.key, prefix)
    if name is None or upload.initiated is None or upload.initiated >= cutoff:
        return False
    return upload.initiated > name.taken - MAX_START_BEFORE_SLOT


def _last_part_time(parts: _Parts) -> datetime:
    """Return when the newest part was uploaded. An invalid time counts as newer than any other."""
    times = [_parse_time(part[-1]) or datetime.max.replace(tzinfo=UTC) for part in parts]
    return max(times, default=datetime.min.replace(tzinfo=UTC))


def _parse_time(text: str) -> datetime | None:
    try:
        moment = datetime.fromisoformat(text)
        return bounded_time(assume_utc(moment))
    except ValueError:
        return None
