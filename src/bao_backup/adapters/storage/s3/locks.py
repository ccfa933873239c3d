"""Locks the objects of an S3 bucket, with separate requests after the uploads.

The library cannot send a lock with a multipart upload. So a new object has no lock for a moment. The receipt,
which makes the backup count, is written afterwards. Source: Amazon S3 API Reference, "PutObjectRetention",
"GetObjectRetention" and "GetObjectLegalHold".
"""

from __future__ import annotations

import base64
import hashlib
import re
from datetime import UTC, datetime
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.http.retry import call_with_retries
from bao_backup.adapters.storage.object_store.store import Lock
from bao_backup.adapters.storage.s3.requests import NAMESPACE, S3Requests
from bao_backup.core.bounds import bounded_time
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectLockedError, StorageDeniedError, StorageError
from bao_backup.core.storage.objects import Stored

_HINT = (
    "objectLock needs a bucket that was made with object lock, and the right s3:PutObjectRetention; "
    "without objectLock the bucket's own default retention counts"
)
_NEEDS = "; retention needs the right s3:GetObjectRetention"
#: The answers about an object without a lock, a missing object, and a bucket without locks.
_NO_LOCK = re.compile(
    r"NoSuchObjectLockConfiguration|ObjectLockConfigurationNotFound|NoSuchKey|missing Object ?Lock"
)
#: The key has a delete marker, or the store has no such locks.
_UNSUPPORTED = (405, 501)


def expects_locks(target: Target) -> bool:
    """Whether the bucket's objects have locks: those of the target, or the bucket's own default."""
    return bool(target.object_lock or (target.s3 and target.s3.object_lock))


class Locks:
    """Locks the objects of one bucket as the target says."""

    def __init__(self, requests: S3Requests, target: Target) -> None:
        self._requests = requests
        self._target = target
        self._mode = target.object_lock.mode if target.object_lock else ""

    @property
    def after_upload(self) -> Lock | None:
        """Locks new objects, or finds the locks that they have. None: the target says nothing of locks."""
        if self._target.object_lock:
            return self.lock
        return self.find if expects_locks(self._target) else None

    def lock(self, stored: Stored, until: datetime) -> datetime:
        """Lock this version of the object. Returns the lock's end, which the bucket's default may extend.

        Raises StorageError if the lock is too short.
        """
        query = {"retention": ""} | ({"versionId": stored.version} if stored.version else {})
        body = (
            f'<Retention xmlns="{NAMESPACE}">'
            f"<Mode>{self._mode}</Mode>"
            f"<RetainUntilDate>{until:%Y-%m-%dT%H:%M:%SZ}</RetainUntilDate></Retention>"
        ).encode()
        digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        headers = {"content-md5": digest, "content-type": "application/xml"}

        def attempt() -> None:
            self._requests.ask(
                "lock",
                "PUT",
                stored.key,
                query,
                timeout=self._target.request_timeout_seconds,
                body=body,
                headers=headers,
            )

        try:
            call_with_retries(attempt, self._target)
        except StorageError as error:
            longer = self._locked_until(stored.key, query)
            if longer is not None and longer >= until:
                return longer  # the bucket's default lock is longer, and cannot be shortened
            raise type(error)(error.doing, error.why, hint=_HINT, details=error.details) from error
        return until

    def find(self, stored: Stored, _until: datetime) -> datetime | None:
        """The end of the lock by the bucket's default. None if there is none, or if it cannot be read."""
        query = {"retention": ""} | ({"versionId": stored.version} if stored.version else {})
        return self._locked_until(stored.key, query)

    def check_free(self, key: str) -> None:
        """Raise StorageError unless the object is known to have no lock and no legal hold.

        S3 accepts the deletion of a locked object, and hides the object behind a delete marker.
        """
        doing = self._requests.named("delete", key)
        try:
            until = _end_of(self._read(key, {"retention": ""}))
        except ValueError as error:
            raise StorageError(doing, "its lock is unknown, so it is kept: the end is no date") from error
        except StorageError as error:
            denied = isinstance(error, StorageDeniedError)
            if not (denied and self._target.object_lock):  # the receipt has the end of the target's own lock
                why = f"its lock is unknown, so it is kept: {error.why}{_NEEDS if denied else ''}"
                hint = "bao-backup policy store prints all permissions" if denied else error.hint
                raise type(error)(doing, why, hint=hint, details=error.details) from error
            until = None
        if until is not None and until > datetime.now(UTC):
            raise ObjectLockedError(doing, f"it is locked until {until:%Y-%m-%d %H:%M:%S} UTC")
        # No run sets a legal hold, so retention must work without the right to read one.
        try:
            hold = self._read(key, {"legal-hold": ""})
        except StorageDeniedError:
            return
        if hold.findtext("Status") == "ON":
            raise ObjectLockedError(doing, "it is under a legal hold")

    def _locked_until(self, key: str, query: dict[str, str]) -> datetime | None:
        """The end of the object's lock. None if there is none, or if it cannot be read."""
        try:
            found = self._read(key, query)
            weaker = self._mode == "COMPLIANCE" and found.findtext("Mode") != "COMPLIANCE"
            return None if weaker else _end_of(found)
        except (StorageError, ValueError):
            return None

    def _read(self, key: str, query: dict[str, str]) -> ET.Element:
        """The object's retention or legal hold. An empty element if it has none. Raises StorageError."""

        def attempt() -> ET.Element:
            timeout = self._target.request_timeout_seconds
            answer = self._requests.send("look at", "GET", key, query, timeout=timeout)
            if answer.status in _UNSUPPORTED or (answer.status >= 300 and _NO_LOCK.search(answer.text)):
                return ET.Element("Nothing")
            return self._requests.parsed(answer, "look at", key)

        return call_with_retries(attempt, self._target)


def _end_of(retention: ET.Element) -> datetime | None:
    """The end of a lock, or None. Raises ValueError."""
    text = retention.findtext("RetainUntilDate")
    return bounded_time(datetime.fromisoformat(text)) if text else None
