"""Locks S3 objects after their upload, and checks their locks before they are deleted.

The library cannot send a lock with a multipart upload. So a new object has no lock for a moment. The receipt,
which makes the backup count, is written afterwards. Source: Amazon S3 API Reference, "PutObjectRetention",
"GetObjectRetention", "GetObjectLegalHold" and "GetObjectLockConfiguration".
"""

import base64
import hashlib
import re
import threading
from datetime import UTC, datetime
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.s3.client import XML_NAMESPACE, S3Requests
from bao_backup.core.bounds import bounded_time
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    ObjectLockedError,
    StorageDeniedError,
    StorageError,
    StorageLoginError,
)
from bao_backup.core.storage.objects import Stored

_LOCK_HINT = (
    "objectLock requires a bucket created with object lock, and the s3:PutObjectRetention permission; "
    "without objectLock, the bucket's default retention applies"
)
_PERMISSION_NOTE = "; retention requires the s3:GetObjectRetention permission"
#: Match the errors for an object that has no lock or is missing, and for a bucket without object lock.
_OBJECT_UNLOCKED_PATTERN = re.compile(r"NoSuchObjectLockConfiguration|NoSuchKey")
_LOCKING_DISABLED_PATTERN = re.compile(r"ObjectLockConfigurationNotFound|missing Object ?Lock")
#: The key has a delete marker, or the store has no such locks.
_UNSUPPORTED_STATUSES = (405, 501)


def expects_locks(target: Target) -> bool:
    """Return whether the target locks objects, or declares that the bucket locks them by default."""
    return bool(target.object_lock or (target.s3 and target.s3.object_lock))


def raise_if_locked(doing: str, until: datetime | None) -> None:
    """Raise ObjectLockedError if `until` is in the future."""
    if until is not None and until > datetime.now(UTC):
        error = ObjectLockedError(doing, f"the object is locked until {until:%Y-%m-%d %H:%M:%S} UTC")
        error.until = until
        raise error


class ObjectLocks:
    """Sets and reads the object locks of one bucket, and caches what responses reveal. Thread-safe."""

    def __init__(self, requests: S3Requests, target: Target) -> None:
        self._requests = requests
        self._target = target
        self._mode = target.object_lock.mode if target.object_lock else ""
        #: Whether the bucket is known to lock objects, from the target or from a response.
        self.expected = expects_locks(target)
        #: Whether the store denied reading an object's lock.
        self.unreadable = False
        #: Only a bucket with versions can lock. None: nothing was written yet.
        self._versioned: bool | None = None
        self._lockable = True
        self._config_fetched = False
        self._config_mutex = threading.Lock()

    def after_upload(self, stored: Stored, until: datetime) -> datetime | None:
        """Lock a newly uploaded object, and return when its lock expires, or None if no lock is known.

        The object is locked until `until` only if the target sets `objectLock`. Otherwise, this reads the
        lock that the bucket may have applied by default. That request is skipped if no lock is expected, and
        the bucket cannot lock or has denied reading locks.
        """
        if self._target.object_lock:
            return self._set_retention(stored, until)
        self._versioned = self._versioned or stored.version is not None
        if not self.expected and (not self._versioned or not self._lockable or self.unreadable):
            return None
        return self._fetch_lock_expiry(stored.key, _retention_query(stored))

    def _set_retention(self, stored: Stored, until: datetime) -> datetime:
        """Lock this object version until `until`, and return when the lock expires.

        If the store rejects the request, but the bucket's default lock lasts at least as long, that lock's
        expiry is returned. Any other failure raises StorageError.
        """
        query = _retention_query(stored)
        body = (
            f'<Retention xmlns="{XML_NAMESPACE}">'
            f"<Mode>{self._mode}</Mode>"
            f"<RetainUntilDate>{until:%Y-%m-%dT%H:%M:%SZ}</RetainUntilDate></Retention>"
        ).encode()
        digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        headers = {"content-md5": digest, "content-type": "application/xml"}

        def attempt() -> None:
            self._requests.request_xml(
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
            existing_expiry = self._fetch_lock_expiry(stored.key, query)
            if existing_expiry is not None and existing_expiry >= until:
                return existing_expiry  # the bucket's default lock is longer, and cannot be shortened
            raise type(error)(error.doing, error.why, hint=_LOCK_HINT, details=error.details) from error
        return until

    def check_unlocked(self, key: str) -> None:
        """Raise ObjectLockedError if an object is locked or under a legal hold.

        Call this before a delete: S3 accepts the deletion of a locked object, and hides the object behind a
        delete marker.

        If the lock cannot be read, StorageError is raised when the bucket is known to lock objects or the
        failure may be temporary. Otherwise the object counts as unlocked.
        """
        if not self.may_be_locked(key):
            return
        doing = self._requests.format_action("delete", key)
        try:
            until = _parse_retain_until(self._fetch_setting(key, {"retention": ""}))
        except ValueError as error:
            raise StorageError(
                doing,
                "the object is kept because its lock status is unknown: the retain-until date is invalid",
            ) from error
        except StorageError as error:
            if not self.expected and not _may_be_temporary(error):
                return  # no locks are expected, and none can be read; `bao-backup check` warns about this
            denied = isinstance(error, StorageDeniedError)
            # A denied read is tolerated if the target sets the locks itself, because each backup's receipt
            # then records when its lock expires.
            if not (denied and self._target.object_lock):
                why = (
                    "the object is kept because its lock status is unknown: "
                    f"{error.why}{_PERMISSION_NOTE if denied else ''}"
                )
                hint = "run bao-backup policy store to see all required permissions" if denied else error.hint
                raise type(error)(doing, why, hint=hint, details=error.details) from error
            until = None
        raise_if_locked(doing, until)
        # No run sets a legal hold, so retention must work without permission to read one.
        try:
            hold = self._fetch_setting(key, {"legal-hold": ""}) if self.may_be_locked(key) else None
        except StorageError as error:
            if isinstance(error, StorageDeniedError) or not (self.expected or _may_be_temporary(error)):
                return
            raise
        if hold is not None and hold.findtext("Status") == "ON":
            raise ObjectLockedError(doing, "the object is under a legal hold")

    def may_be_locked(self, key: str) -> bool:
        """Return whether an object's lock should be read before the object is deleted.

        That is the case if the bucket is known to lock objects. It is also the case until a response shows
        that the bucket cannot lock, or that its locks are unreadable.

        The result applies to the whole bucket, whose configuration is fetched at most once. `key` is only
        used in errors. Raises StorageError.
        """
        with self._config_mutex:
            if not (self.expected or self._versioned is False or self._config_fetched):
                self._fetch_bucket_config(key)
                self._config_fetched = True
        return self.expected or (self._versioned is not False and self._lockable and not self.unreadable)

    def _fetch_bucket_config(self, key: str) -> None:
        """Fetch the bucket's object lock configuration, and record it in `_lockable` and `expected`.

        `key` is the object that is about to be deleted, and is only used in errors.
        """
        try:
            config = self._fetch_setting("", {"object-lock": ""})
        except StorageDeniedError:
            return  # the locks of the objects may still be readable
        except StorageError as error:
            if error.doing != self._requests.format_action("inspect", ""):
                raise  # the login failed before the request
            if _may_be_temporary(error):
                doing = self._requests.format_action("delete", key)
                raise type(error)(doing, error.why, hint=error.hint, details=error.details) from error
            config = ET.Element("Nothing")  # the store does not support the request
        self._lockable = config.findtext("ObjectLockEnabled") == "Enabled"
        self.expected |= config.find("Rule/DefaultRetention") is not None

    def _fetch_lock_expiry(self, key: str, query: dict[str, str]) -> datetime | None:
        """Return when an object's lock expires, or None if it has no lock or the lock is unreadable.

        If the target requires COMPLIANCE mode, a lock in another mode counts as no lock.
        """
        try:
            retention = self._fetch_setting(key, query)
            is_weaker = self._mode == "COMPLIANCE" and retention.findtext("Mode") != "COMPLIANCE"
            return None if is_weaker else _parse_retain_until(retention)
        except StorageError, ValueError:
            return None

    def _fetch_setting(self, key: str, query: dict[str, str]) -> ET.Element:
        """Fetch the lock setting that `query` selects: "retention", "legal-hold" or "object-lock".

        `key` is the object, or "" for the bucket. Returns an empty element if the setting is absent or
        unsupported. What the response reveals about the bucket is recorded in `expected`, `unreadable` and
        `_lockable`. Raises StorageError.
        """

        def attempt() -> ET.Element:
            timeout = self._target.request_timeout_seconds
            response = self._requests.send("inspect", "GET", key, query, timeout=timeout)
            if response.status >= 300 and _LOCKING_DISABLED_PATTERN.search(response.text):
                self._lockable = False
                return ET.Element("Nothing")
            if response.status in _UNSUPPORTED_STATUSES or (
                response.status >= 300 and _OBJECT_UNLOCKED_PATTERN.search(response.text)
            ):
                return ET.Element("Nothing")
            return self._requests.parse_response(response, "inspect", key)

        try:
            setting = call_with_retries(attempt, self._target)
        except StorageDeniedError:
            self.unreadable |= "retention" in query
            raise
        self.expected |= bool(setting.findtext("RetainUntilDate"))
        return setting


def _retention_query(stored: Stored) -> dict[str, str]:
    query = {"retention": ""}
    if stored.version:
        query["versionId"] = stored.version
    return query


def _may_be_temporary(error: StorageError) -> bool:
    """Return whether a failure to read a lock may be temporary.

    Such a failure must not be ignored: the delete that follows could succeed, and hide a locked object.
    """
    return error.transient or isinstance(error, StorageLoginError)


def _parse_retain_until(retention: ET.Element) -> datetime | None:
    """Return a retention's RetainUntilDate, or None. Raises ValueError."""
    text = retention.findtext("RetainUntilDate")
    return bounded_time(datetime.fromisoformat(text)) if text else None
