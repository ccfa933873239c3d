"""Locks the objects of an S3 bucket after their uploads, and finds out whether the bucket locks them itself.

The library cannot send a lock with a multipart upload. So a new object has no lock for a moment. The receipt,
which makes the backup count, is written afterwards. Source: Amazon S3 API Reference, "PutObjectRetention",
"GetObjectRetention", "GetObjectLegalHold" and "GetObjectLockConfiguration".
"""

from __future__ import annotations

import base64
import hashlib
import re
import threading
from datetime import UTC, datetime
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.s3.requests import NAMESPACE, S3Requests
from bao_backup.core.bounds import bounded_time
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    ObjectLockedError,
    StorageDeniedError,
    StorageError,
    StorageLoginError,
)
from bao_backup.core.storage.objects import Stored

_HINT = (
    "objectLock requires a bucket created with object lock, and the s3:PutObjectRetention permission; "
    "without objectLock, the bucket's default retention applies"
)
_NEEDS = "; retention requires the s3:GetObjectRetention permission"
#: The answers about an object that has no lock or is missing, and about a bucket without locks.
_NO_LOCK = re.compile(r"NoSuchObjectLockConfiguration|NoSuchKey")
_NO_LOCKS = re.compile(r"ObjectLockConfigurationNotFound|missing Object ?Lock")
#: The key has a delete marker, or the store has no such locks.
_UNSUPPORTED = (405, 501)


def expects_locks(target: Target) -> bool:
    """Whether the bucket's objects have locks: those of the target, or the bucket's own default."""
    return bool(target.object_lock or (target.s3 and target.s3.object_lock))


def refuse_locked(doing: str, until: datetime | None) -> None:
    """Raise ObjectLockedError if the lock has not ended."""
    if until is not None and until > datetime.now(UTC):
        error = ObjectLockedError(doing, f"the object is locked until {until:%Y-%m-%d %H:%M:%S} UTC")
        error.until = until
        raise error


class Locks:
    """Sets and reads the locks of one bucket, and remembers what the answers show. Any thread may use it."""

    def __init__(self, requests: S3Requests, target: Target) -> None:
        self._requests = requests
        self._target = target
        self._mode = target.object_lock.mode if target.object_lock else ""
        #: Whether the bucket is known to lock: by the target, or by an answer.
        self.expected = expects_locks(target)
        #: Whether the store denied reading an object's lock.
        self.unreadable = False
        #: Only a bucket with versions can lock. None: nothing was written yet.
        self._versioned: bool | None = None
        self._lockable, self._asked = True, False
        self._asking = threading.Lock()

    def after_upload(self, stored: Stored, until: datetime) -> datetime | None:
        """Lock a new object, or find the lock that it has by default. Returns its end, if that is known."""
        if self._target.object_lock:
            return self._lock(stored, until)
        self._versioned = self._versioned or stored.version is not None
        if not self.expected and (not self._versioned or not self._lockable or self.unreadable):
            return None
        query = {"retention": ""} | ({"versionId": stored.version} if stored.version else {})
        return self._locked_until(stored.key, query)

    def _lock(self, stored: Stored, until: datetime) -> datetime:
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

    def check_free(self, key: str) -> None:
        """Raise StorageError for a lock or a legal hold, and for an unknown lock in a bucket that locks.

        S3 accepts the deletion of a locked object, and hides the object behind a delete marker.
        """
        if not self.may_lock(key):
            return
        doing = self._requests.named("delete", key)
        try:
            until = _end_of(self._read(key, {"retention": ""}))
        except ValueError as error:
            raise StorageError(
                doing,
                "the object is kept because its lock status is unknown: the retain-until date is invalid",
            ) from error
        except StorageError as error:
            if not self.expected and not _may_pass(error):
                return  # nothing is known, and nothing may be read: `check` warns
            denied = isinstance(error, StorageDeniedError)
            if not (denied and self._target.object_lock):  # the receipt has the end of the target's own lock
                why = (
                    "the object is kept because its lock status is unknown: "
                    f"{error.why}{_NEEDS if denied else ''}"
                )
                hint = "run bao-backup policy store to see all required permissions" if denied else error.hint
                raise type(error)(doing, why, hint=hint, details=error.details) from error
            until = None
        refuse_locked(doing, until)
        # No run sets a legal hold, so retention must work without the right to read one.
        try:
            hold = self._read(key, {"legal-hold": ""}) if self.may_lock(key) else None
        except StorageError as error:
            if isinstance(error, StorageDeniedError) or not (self.expected or _may_pass(error)):
                return
            raise
        if hold is not None and hold.findtext("Status") == "ON":
            raise ObjectLockedError(doing, "the object is under a legal hold")

    def may_lock(self, key: str) -> bool:
        """Whether it is worth reading an object's lock. Asks the bucket once. Raises StorageError."""
        with self._asking:
            if not (self.expected or self._versioned is False or self._asked):
                self._ask_bucket(key)
                self._asked = True
        return self.expected or (self._versioned is not False and self._lockable and not self.unreadable)

    def _ask_bucket(self, key: str) -> None:
        try:
            found = self._read("", {"object-lock": ""})
        except StorageDeniedError:
            return  # the objects may tell
        except StorageError as error:
            if error.doing != self._requests.named("inspect", ""):
                raise  # the login failed before the request
            if _may_pass(error):
                doing = self._requests.named("delete", key)
                raise type(error)(doing, error.why, hint=error.hint, details=error.details) from error
            found = ET.Element("Nothing")  # the store does not know the request
        self._lockable = found.findtext("ObjectLockEnabled") == "Enabled"
        self.expected |= found.find("Rule/DefaultRetention") is not None

    def _locked_until(self, key: str, query: dict[str, str]) -> datetime | None:
        """The end of the object's lock. None if there is none, or if it cannot be read."""
        try:
            found = self._read(key, query)
            weaker = self._mode == "COMPLIANCE" and found.findtext("Mode") != "COMPLIANCE"
            return None if weaker else _end_of(found)
        except (StorageError, ValueError):
            return None

    def _read(self, key: str, query: dict[str, str]) -> ET.Element:
        """A lock, a legal hold, or the bucket's setting. An empty element for none. Raises StorageError."""

        def attempt() -> ET.Element:
            timeout = self._target.request_timeout_seconds
            answer = self._requests.send("inspect", "GET", key, query, timeout=timeout)
            if answer.status >= 300 and _NO_LOCKS.search(answer.text):
                self._lockable = False
                return ET.Element("Nothing")
            if answer.status in _UNSUPPORTED or (answer.status >= 300 and _NO_LOCK.search(answer.text)):
                return ET.Element("Nothing")
            return self._requests.parsed(answer, "inspect", key)

        try:
            found = call_with_retries(attempt, self._target)
        except StorageDeniedError:
            self.unreadable |= "retention" in query
            raise
        self.expected |= bool(found.findtext("RetainUntilDate"))
        return found


def _may_pass(error: StorageError) -> bool:
    """Whether a later request may be answered, and so the deletion that follows it."""
    return error.transient or isinstance(error, StorageLoginError)


def _end_of(retention: ET.Element) -> datetime | None:
    """The end of a lock, or None. Raises ValueError."""
    text = retention.findtext("RetainUntilDate")
    return bounded_time(datetime.fromisoformat(text)) if text else None
