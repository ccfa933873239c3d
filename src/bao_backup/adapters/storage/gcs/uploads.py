"""Uploads to Google Cloud Storage by its JSON API: resumable for backups, in one request for small objects.

A resumable upload becomes an object only after its last part. After a broken connection, the service reports
how many bytes it has. Source: Cloud Storage documentation, "Resumable uploads" and "Perform resumable
uploads".

Splits and formats the bytes of objects for uploads to Google Cloud Storage.

Source: Cloud Storage documentation, "Perform resumable uploads" and "Upload objects".
"""

from __future__ import annotations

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

from bao_backup.adapters.storage.gcs.client import GcsClient
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageError, StorageUnavailableError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import LockMode
from bao_backup.core.values import prepare_for_threads
from bao_backup.net.client import Client

#: The largest object.
LARGEST = 5 * 1024**4

#: Google's names for the modes.
LOCK_MODES = {LockMode.GOVERNANCE: "Unlocked", LockMode.COMPLIANCE: "Locked"}
_LOCK_HINT = (
    "objectLock requires a bucket with object retention enabled, and the storage.objects.setRetention "
    "permission"
)

_RANGE = re.compile(r"bytes=0-(\d+)")

#: All parts but the last are multiples of this many bytes.
QUANTUM = 256 * 1024


class ObjectRetention(msgspec.Struct, rename="camel"):
    """How an object is locked."""

    mode: str = ""
    retain_until_time: datetime | None = None


class CreatedObject(msgspec.Struct, rename="camel"):
    """A new object, with the fields of the service's answer that are needed here."""

    generation: str = ""
    size: str = ""
    #: In base64.
    md5_hash: str = ""
    retention: ObjectRetention | None = None


prepare_for_threads(CreatedObject)


class _Session(NamedTuple):
    key: str
    path: str
    #: It keeps one connection for all parts.
    link: Client


class GcsUploads:
    """Writes objects into one bucket."""

    def __init__(self, client: GcsClient) -> None:
        self._client = client
        self._translator = client.translator
        self._target = client.target

    def put(self, key: str, chunks: Iterator[bytes]) -> CreatedObject:
        """Upload in parts, with one of them in memory. After an error, nothing becomes visible."""
        about, digest, made = self._about(datetime.now(UTC)), hashlib.md5(usedforsecurity=False), None
        with closing(self._client.persistent_connection()) as link:
            session = call_with_retries(lambda: self._begin(key, about, link), self._target)
            try:
                for part in parts(chunks, max(self._target.part_size // QUANTUM, 1) * QUANTUM):
                    digest.update(part.body)
                    made = self._send(session, part)
                    del part  # free its memory before the next part is collected
            except BaseException:
                # Google removes the upload after a week. Report the first error.
                with suppress(StorageError):
                    self._client.send(self._doing(key), "DELETE", session.path, connection=link)
                raise
        if made is None:
            raise StorageUnavailableError(
                self._doing(key), "the store did not confirm that the upload is complete"
            )
        self._check(made, key, digest.digest())
        return made

    def create(self, key: str, body: bytes) -> CreatedObject:
        """Upload in one request. Raises ObjectExistsError if the object exists."""
        return self._upload(key, body, "0")

    def replace(self, key: str, body: bytes, generation: str) -> CreatedObject:
        """Upload in one request. Raises ObjectChangedError if the object has another generation."""
        return self._upload(key, body, generation)

    def delete(self, stored: Stored) -> None:
        """Delete the object. Raises ObjectChangedError if it has another generation."""
        key = stored.key
        condition = f"?ifGenerationMatch={stored.version}" if stored.version else ""
        path = self._client.object_path(key) + condition

        def attempt() -> None:
            answer = self._client.send(self._doing(key), "DELETE", path)
            if answer.status >= 300:
                raise self._translator.answered(answer.status, answer.text, "delete", key, answer.headers)

        call_with_retries(attempt, self._target)

    def _upload(self, key: str, body: bytes, generation: str) -> CreatedObject:
        path = self._upload_path(
            f"uploadType=multipart&ifGenerationMatch={generation}&name={quote(key, safe='')}"
        )
        digest = hashlib.md5(body, usedforsecurity=False).digest()
        about = {**self._about(datetime.now(UTC)), "md5Hash": _base64(digest)}
        boundary = secrets.token_hex(16)
        headers = {"Content-Type": f"multipart/related; boundary={boundary}"}
        sent = multipart(boundary, msgspec.json.encode(about), body)

        def attempt() -> CreatedObject:
            answer = self._client.send(self._doing(key), "POST", path, sent, headers)
            if answer.status == 412:
                creating = generation == "0"
                raise self._translator.answered(
                    answer.status, answer.text, "upload", key, answer.headers, creating=creating
                )
            return self._made(answer, key)

        made = call_with_retries(attempt, self._target)
        self._check(made, key, digest)
        return made

    def _about(self, moment: datetime) -> dict[str, object]:
        """The metadata of a new object: Cloud Storage documentation, "Objects: insert"."""
        target = self._target
        about: dict[str, object] = {}
        if target.storage_class:
            about["storageClass"] = target.storage_class
        if target.metadata:
            about["metadata"] = target.metadata
        if target.object_lock:
            about["retention"] = {
                "mode": LOCK_MODES[target.object_lock.mode],
                "retainUntilTime": f"{target.locked_until(moment):%Y-%m-%dT%H:%M:%SZ}",
            }
        return about

    def _check(self, made: CreatedObject, key: str, digest: bytes) -> None:
        """Check the checksum and the lock of a new object. If one is wrong, delete the object.

        Raises StoredDiffersError, or StorageError if it is not locked.
        """
        error: BaoBackupError | None = None
        if made.md5_hash and made.md5_hash != _base64(digest):
            error = StoredDiffersError(self._doing(key), "the store's MD5 does not match the uploaded data")
        elif self._target.object_lock and (made.retention is None or not made.retention.retain_until_time):
            error = StorageError(self._doing(key), "the store did not lock the object", hint=_LOCK_HINT)
        if error is None:
            return
        with suppress(StorageError):
            query = f"?generation={made.generation}" if made.generation else ""
            self._client.send(self._doing(key), "DELETE", self._client.object_path(key) + query)
        raise error

    def _begin(self, key: str, about: Mapping[str, object], link: Client) -> _Session:
        path = self._upload_path(f"uploadType=resumable&name={quote(key, safe='')}")
        headers = {
            "Content-Type": "application/json",
            "X-Upload-Content-Type": "application/octet-stream",
        }
        answer = self._client.send(self._doing(key), "POST", path, msgspec.json.encode(about), headers, link)
        location = answer.headers.get("location", "")
        if answer.status not in (200, 201):
            raise self._translator.answered(answer.status, answer.text, "upload", key, answer.headers)
        if not location:
            raise StorageError(self._doing(key), "the store returned no upload URL")
        # The URL itself grants write access, so it is a secret. Its host is replaced by the configured one.
        address = urlsplit(location)
        self._translator.hide(address.query, *parse_qs(address.query).get("upload_id", []))
        return _Session(key, f"{address.path}?{address.query}", link)

    def _send(self, session: _Session, part: UploadPart) -> CreatedObject | None:
        """Send a part until the service has received all of it. Returns the object after the last part."""
        at, confirmed = part.offset, True

        def attempt() -> CreatedObject | None:
            nonlocal at, confirmed
            while True:
                asked, confirmed = confirmed, False  # unknown until the service answers
                answer = self._piece(session, part, at) if asked else self._send_range(session, "*/*")
                if answer.status in (200, 201):
                    return self._made(answer, session.key, part.end if part.last else None)
                before, at = at, self._reached(answer, session, part)
                confirmed = True
                if at == part.end and not part.last:
                    return None
                if asked and at == before:
                    raise StorageUnavailableError(
                        self._doing(session.key), "the store stopped accepting data"
                    )

        return call_with_retries(attempt, self._target)

    def _piece(self, session: _Session, part: UploadPart, at: int) -> HttpAnswer:
        total = str(part.end) if part.last else "*"
        extent = f"{at}-{part.end - 1}" if at < part.end else "*"
        body = part.body[at - part.offset :] if at > part.offset else part.body
        return self._send_range(session, f"{extent}/{total}", body)

    def _send_range(self, session: _Session, extent: str, body: bytes = b"") -> HttpAnswer:
        headers = {"Content-Type": "application/octet-stream", "Content-Range": f"bytes {extent}"}
        return self._client.send(self._doing(session.key), "PUT", session.path, body, headers, session.link)

    def _reached(self, answer: HttpAnswer, session: _Session, part: UploadPart) -> int:
        """The offset at which the upload continues. Raises StorageError if it cannot continue."""
        doing = self._doing(session.key)
        if answer.status in (404, 410):
            error = StorageUnavailableError(doing, f"the store discarded the upload ({answer.status})")
            error.restartable = self._target.max_retries > 0
            raise error
        if answer.status != 308:
            raise self._translator.answered(answer.status, answer.text, "upload", session.key, answer.headers)
        match = _RANGE.fullmatch(answer.headers.get("range", ""))
        reached = int(match.group(1)) + 1 if match else 0
        if not part.offset <= reached <= part.end:
            raise StorageError(doing, f"the store reports {reached} bytes received, expected {part.end}")
        return reached

    def _made(self, answer: HttpAnswer, key: str, size: int | None = None) -> CreatedObject:
        if answer.status not in (200, 201):
            raise self._translator.answered(answer.status, answer.text, "upload", key, answer.headers)
        try:
            made = msgspec.json.decode(answer.body, type=CreatedObject)
        except msgspec.MsgspecError as error:
            raise StorageError(self._doing(key), "the response is not valid object metadata") from error
        if size is not None and made.size != str(size):
            why = f"the object has {made.size[:20] or 'no'} bytes, but {size} were sent"
            raise StorageError(self._doing(key), why)
        return made

    def _upload_path(self, query: str) -> str:
        key = self._target.kms_key
        encrypted = f"&kmsKeyName={quote(key, safe='')}" if key else ""
        return f"/upload/storage/v1/b/{self._client.quoted_bucket}/o?{query}{encrypted}"

    def _doing(self, key: str) -> str:
        return self._translator.named("upload", key)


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


def parts(chunks: Iterator[bytes], size: int) -> Iterator[UploadPart]:
    """Split chunks into parts of `size` bytes. The last part has the rest, and may be empty."""
    waiting: list[bytes] = []
    offset = length = 0
    for chunk in chunks:
        rest = chunk
        # A part is only complete if more data follows: otherwise it is the last one.
        while length + len(rest) > size:
            room = size - length
            waiting.append(rest[:room])
            rest = rest[room:]
            yield UploadPart(_joined(waiting), offset, last=False)
            offset, length = offset + size, 0
        waiting.append(rest)
        length += len(rest)
    yield UploadPart(_joined(waiting), offset, last=True)


def _joined(waiting: list[bytes]) -> bytes:
    """Join the pieces, and release them while copying, since a part is large."""
    body = b"".join(waiting)
    waiting.clear()
    return body


def multipart(boundary: str, about: bytes, body: bytes) -> bytes:
    """Encode metadata and object in one body (Cloud Storage documentation, "Upload objects")."""
    return b"".join(
        (
            f"--{boundary}\r\nContent-Type: application/json\r\n\r\n".encode(),
            about,
            f"\r\n--{boundary}\r\nContent-Type: application/octet-stream\r\n\r\n".encode(),
            body,
            f"\r\n--{boundary}--\r\n".encode(),
        )
    )
