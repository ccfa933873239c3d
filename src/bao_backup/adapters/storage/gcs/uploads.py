"""Uploads to Google Cloud Storage with the JSON API: resumable for backups, one request for small objects.

A resumable upload becomes an object only after its last part. After a broken connection, the service reports
how many bytes it has received. Source: Cloud Storage documentation, "Resumable uploads", "Perform resumable
uploads" and "Upload objects".
"""

import base64
import hashlib
import re
import secrets
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from datetime import UTC, datetime
from typing import NamedTuple
from urllib.parse import parse_qs, quote, urlsplit

import msgspec

from bao_backup.adapters.storage.errors.patterns import parse_missing_permission
from bao_backup.adapters.storage.gcs.client import GcsClient
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.http.request import HttpResponse
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectExistsError, StorageError, StorageUnavailableError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import LockMode
from bao_backup.net.client import Client

#: Google's size limit for one object.
MAX_OBJECT_BYTES = 5 * 1024**4

#: Google's names for the modes.
LOCK_MODES = {LockMode.GOVERNANCE: "Unlocked", LockMode.COMPLIANCE: "Locked"}
_LOCK_HINT = (
    "objectLock requires a bucket with object retention enabled, and the storage.objects.setRetention "
    "permission"
)

_RANGE_PATTERN = re.compile(r"bytes=0-(\d+)")

#: All parts but the last are multiples of this many bytes.
PART_ALIGNMENT_BYTES = 256 * 1024


class ObjectRetention(msgspec.Struct, rename="camel"):
    """How an object is locked."""

    mode: str = ""
    retain_until_time: datetime | None = None


class CreatedObject(msgspec.Struct, rename="camel"):
    """The relevant fields of the response to a completed upload."""

    generation: str = ""
    size: str = ""
    #: In base64.
    md5_hash: str = ""
    retention: ObjectRetention | None = None


class _Session(NamedTuple):
    key: str
    path: str
    #: Reused for all parts.
    connection: Client


class GcsUploads:
    """Writes objects into one bucket."""

    def __init__(self, client: GcsClient) -> None:
        self._client = client
        self._translator = client.translator
        self._target = client.target

    def put(self, key: str, chunks: Iterator[bytes]) -> CreatedObject:
        """Stream chunks as a resumable upload, with one part in memory. A failure leaves no object."""
        metadata = self._build_metadata(key, datetime.now(UTC))
        digest = hashlib.md5(usedforsecurity=False)
        part_size = max(self._target.part_size // PART_ALIGNMENT_BYTES, 1) * PART_ALIGNMENT_BYTES
        created = None
        with closing(self._client.persistent_connection()) as connection:
            session = call_with_retries(lambda: self._start_session(key, metadata, connection), self._target)
            try:
                for part in _split_into_parts(chunks, part_size):
                    digest.update(part.body)
                    created = self._upload_part(session, part)
                    del part  # free its memory before the next part is collected
            except BaseException:
                # Cancel the upload, and report the original error. If this fails, Google removes the upload
                # after a week.
                with suppress(StorageError):
                    self._client.send(self._format_action(key), "DELETE", session.path, connection=connection)
                raise
        if created is None:
            raise StorageUnavailableError(
                self._format_action(key), "the store did not confirm that the upload is complete"
            )
        self._verify_created(created, key, digest.digest())
        return created

    def create(self, key: str, body: bytes) -> CreatedObject:
        """Upload in one request. Raises ObjectExistsError if the object exists."""
        return self._upload_conditionally(key, body, "0")

    def replace(self, key: str, body: bytes, generation: str) -> CreatedObject:
        """Upload in one request. Raises ObjectChangedError if the object has another generation."""
        return self._upload_conditionally(key, body, generation)

    def delete(self, stored: Stored) -> None:
        """Delete the object. Raises ObjectChangedError if it has another generation."""
        key = stored.key
        condition = f"?ifGenerationMatch={stored.version}" if stored.version else ""
        path = self._client.object_path(key) + condition

        def attempt() -> None:
            response = self._client.send(self._format_action(key), "DELETE", path)
            if response.status >= 300:
                raise self._translator.response_error(
                    response.status, response.text, "delete", key, response.headers
                )

        call_with_retries(attempt, self._target)

    def _upload_conditionally(self, key: str, body: bytes, generation: str) -> CreatedObject:
        """Upload `body` in one request, if the existing object has this generation (GCS's version number).

        The generation "0" requires that the object does not exist.
        """
        path = self._upload_path(
            f"uploadType=multipart&ifGenerationMatch={generation}&name={quote(key, safe='')}"
        )
        digest = hashlib.md5(body, usedforsecurity=False).digest()
        metadata = {**self._build_metadata(key, datetime.now(UTC)), "md5Hash": _base64(digest)}
        boundary = secrets.token_hex(16)
        headers = {"Content-Type": f"multipart/related; boundary={boundary}"}
        request_body = _encode_multipart(boundary, msgspec.json.encode(metadata), body)

        def attempt() -> CreatedObject:
            response = self._client.send(self._format_action(key), "POST", path, request_body, headers)
            creating = generation == "0"
            # Only overwriting needs the permission to delete, which backups lack beside a prune Secret.
            if creating and parse_missing_permission(response.text) == "storage.objects.delete":
                raise ObjectExistsError(self._format_action(key), "the object already exists")
            if response.status == 412:
                raise self._translator.response_error(
                    response.status, response.text, "upload", key, response.headers, creating=creating
                )
            return self._parse_created(response, key)

        created = call_with_retries(attempt, self._target)
        self._verify_created(created, key, digest)
        return created

    def _build_metadata(self, key: str, now: datetime) -> dict[str, object]:
        """Build a new object's metadata. Source: Cloud Storage documentation, "Objects: insert"."""
        target = self._target
        metadata: dict[str, object] = {}
        if target.storage_class:
            metadata["storageClass"] = target.storage_class
        if target.metadata:
            metadata["metadata"] = target.metadata
        if lock := target.lock_for(key):
            metadata["retention"] = {
                "mode": LOCK_MODES[lock.mode],
                "retainUntilTime": f"{target.locked_until(now):%Y-%m-%dT%H:%M:%SZ}",
            }
        return metadata

    def _verify_created(self, created: CreatedObject, key: str, digest: bytes) -> None:
        """Check the checksum and the lock of a new object. If one is wrong, delete the object.

        Raises StoredDiffersError, or StorageError if it is not locked.
        """
        error: BaoBackupError | None = None
        if created.md5_hash and created.md5_hash != _base64(digest):
            error = StoredDiffersError(
                self._format_action(key), "the store's MD5 does not match the uploaded data"
            )
        elif self._target.lock_for(key) and (
            created.retention is None or not created.retention.retain_until_time
        ):
            error = StorageError(
                self._format_action(key), "the store did not lock the object", hint=_LOCK_HINT
            )
        if error is None:
            return
        with suppress(StorageError):
            query = f"?generation={created.generation}" if created.generation else ""
            self._client.send(self._format_action(key), "DELETE", self._client.object_path(key) + query)
        raise error

    def _start_session(self, key: str, metadata: Mapping[str, object], connection: Client) -> _Session:
        """Start a resumable upload, and return the session to which its parts are sent."""
        path = self._upload_path(f"uploadType=resumable&name={quote(key, safe='')}")
        headers = {
            "Content-Type": "application/json",
            "X-Upload-Content-Type": "application/octet-stream",
        }
        response = self._client.send(
            self._format_action(key), "POST", path, msgspec.json.encode(metadata), headers, connection
        )
        location = response.headers.get("location", "")
        if response.status not in (200, 201):
            raise self._translator.response_error(
                response.status, response.text, "upload", key, response.headers
            )
        if not location:
            raise StorageError(self._format_action(key), "the store returned no upload URL")
        # The URL itself grants write access, so it is a secret. Its host is replaced by the configured one.
        session_url = urlsplit(location)
        self._translator.add_secrets(session_url.query, *parse_qs(session_url.query).get("upload_id", []))
        return _Session(key, f"{session_url.path}?{session_url.query}", connection)

    def _upload_part(self, session: _Session, part: UploadPart) -> CreatedObject | None:
        """Upload one part. After a failure, resume at the offset that the service reports.

        Returns the created object if this part completed the upload, and None otherwise.
        """
        offset = part.offset
        is_offset_confirmed = True

        def attempt() -> CreatedObject | None:
            nonlocal offset, is_offset_confirmed
            while True:
                sends_data = is_offset_confirmed
                is_offset_confirmed = False  # until the service responds
                if sends_data:
                    response = self._send_from_offset(session, part, offset)
                else:
                    # The last request failed. Query how many bytes the service has received.
                    response = self._send_range(session, "*/*")
                if response.status in (200, 201):
                    return self._parse_created(response, session.key, part.end if part.last else None)
                previous_offset = offset
                offset = self._parse_resume_offset(response, session, part)
                is_offset_confirmed = True
                if offset == part.end and not part.last:
                    return None
                if sends_data and offset == previous_offset:
                    raise StorageUnavailableError(
                        self._format_action(session.key), "the store stopped accepting data"
                    )

        return call_with_retries(attempt, self._target)

    def _send_from_offset(self, session: _Session, part: UploadPart, offset: int) -> HttpResponse:
        """Send the rest of a part, starting at `offset` within the object."""
        total = str(part.end) if part.last else "*"
        byte_range = f"{offset}-{part.end - 1}" if offset < part.end else "*"
        body = part.body[offset - part.offset :] if offset > part.offset else part.body
        return self._send_range(session, f"{byte_range}/{total}", body)

    def _send_range(self, session: _Session, content_range: str, body: bytes = b"") -> HttpResponse:
        headers = {"Content-Type": "application/octet-stream", "Content-Range": f"bytes {content_range}"}
        return self._client.send(
            self._format_action(session.key), "PUT", session.path, body, headers, session.connection
        )

    def _parse_resume_offset(self, response: HttpResponse, session: _Session, part: UploadPart) -> int:
        """Return the offset at which to resume the upload. Raises StorageError if it cannot be resumed."""
        doing = self._format_action(session.key)
        if response.status in (404, 410):
            error = StorageUnavailableError(doing, f"the store discarded the upload ({response.status})")
            error.restartable = self._target.max_retries > 0
            raise error
        if response.status != 308:
            raise self._translator.response_error(
                response.status, response.text, "upload", session.key, response.headers
            )
        match = _RANGE_PATTERN.fullmatch(response.headers.get("range", ""))
        received = int(match.group(1)) + 1 if match else 0
        if not part.offset <= received <= part.end:
            raise StorageError(doing, f"the store reports {received} bytes received, expected {part.end}")
        return received

    def _parse_created(self, response: HttpResponse, key: str, size: int | None = None) -> CreatedObject:
        """Parse the response to a completed upload, checking the size if given. Raises StorageError."""
        if response.status not in (200, 201):
            raise self._translator.response_error(
                response.status, response.text, "upload", key, response.headers
            )
        try:
            created = msgspec.json.decode(response.body, type=CreatedObject)
        except msgspec.MsgspecError as error:
            raise StorageError(
                self._format_action(key), "the response is not valid object metadata"
            ) from error
        if size is not None and created.size != str(size):
            why = f"the object has {created.size[:20] or 'no'} bytes, but {size} were sent"
            raise StorageError(self._format_action(key), why)
        return created

    def _upload_path(self, query: str) -> str:
        kms_key = self._target.kms_key
        kms_parameter = f"&kmsKeyName={quote(kms_key, safe='')}" if kms_key else ""
        return f"/upload/storage/v1/b/{self._client.quoted_bucket}/o?{query}{kms_parameter}"

    def _format_action(self, key: str) -> str:
        return self._translator.format_action("upload", key)


def _base64(digest: bytes) -> str:
    return base64.b64encode(digest).decode()


class UploadPart(NamedTuple):
    """A part of an object, with its offset. `last` marks the last part."""

    body: bytes
    offset: int
    last: bool

    @property
    def end(self) -> int:
        """The offset after its last byte."""
        return self.offset + len(self.body)


def _split_into_parts(chunks: Iterator[bytes], size: int) -> Iterator[UploadPart]:
    """Split chunks into parts of `size` bytes. The last part has the rest, and may be empty."""
    pending: list[bytes] = []
    offset = pending_size = 0
    for chunk in chunks:
        rest = chunk
        # A part is only complete if more data follows: otherwise it is the last one.
        while pending_size + len(rest) > size:
            room = size - pending_size
            pending.append(rest[:room])
            rest = rest[room:]
            yield UploadPart(_join_and_clear(pending), offset, last=False)
            offset += size
            pending_size = 0
        pending.append(rest)
        pending_size += len(rest)
    yield UploadPart(_join_and_clear(pending), offset, last=True)


def _join_and_clear(chunks: list[bytes]) -> bytes:
    """Join the chunks and clear the list, so that a large part does not stay in memory twice."""
    body = b"".join(chunks)
    chunks.clear()
    return body


def _encode_multipart(boundary: str, metadata: bytes, body: bytes) -> bytes:
    """Encode metadata and object in one body (Cloud Storage documentation, "Upload objects")."""
    return b"".join(
        (
            f"--{boundary}\r\nContent-Type: application/json\r\n\r\n".encode(),
            metadata,
            f"\r\n--{boundary}\r\nContent-Type: application/octet-stream\r\n\r\n".encode(),
            body,
            f"\r\n--{boundary}--\r\n".encode(),
        )
    )
