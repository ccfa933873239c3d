"""Deletes up to 1,000 objects of an S3 bucket with one request, and reports why some of them remain.

The library does not report which deletes were refused. Some compatible stores do not support this request.
There each object is deleted with a request of its own. Source: Amazon S3 API Reference, "DeleteObjects".
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Sequence
from functools import partial
from xml.etree import ElementTree as ET
from xml.sax.saxutils import escape

from bao_backup.adapters.storage.errors.codes import find_row
from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.object_store.delete_many import delete_each
from bao_backup.adapters.storage.s3.codes import STORE
from bao_backup.adapters.storage.s3.locks import Locks, refuse_locked
from bao_backup.adapters.storage.s3.requests import NAMESPACE, S3Requests
from bao_backup.core.catalog.names import BACKUP_SUFFIXES
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError, StorageError
from bao_backup.core.storage.objects import Stored

#: The largest number of keys in one request.
MOST = 1000
#: Codes for objects that were missing already, which is not an error.
_GONE = ("NoSuchKey", "NoSuchVersion")
#: Codes of answers that do not concern a single object.
_NOT_TAKEN = (StorageDeniedError, ObjectNotFoundError)


class Deletes:
    """Deletes objects of one bucket."""

    def __init__(self, requests: S3Requests, target: Target, translator: Translator, locks: Locks) -> None:
        self._locks = locks
        self._requests = requests
        self._target = target
        self._translator = translator

    def delete(self, keys: Sequence[str], one: Callable[[str], None]) -> dict[str, StorageError]:
        """Delete the objects, by `one` where bulk deletes fail. Return those that may remain, and why."""
        try:
            failed = (
                delete_each(self._locks.check_free, keys) if keys and self._locks.may_lock(keys[0]) else {}
            )
        except StorageError as error:
            return dict.fromkeys(keys, error)
        free = [key for key in keys if key not in failed]
        for start in range(0, len(free), MOST):
            failed |= self._delete_page(free[start : start + MOST], one)
        return failed

    def delete_exactly(self, stored: Stored) -> None:
        """Source: Amazon S3 User Guide, "How to perform conditional deletes"."""
        key, timeout = stored.key, self._target.request_timeout_seconds
        if key.endswith(BACKUP_SUFFIXES) and (stored.version or self._locks.expected):
            refuse_locked(self._requests.named("delete", key), stored.locked_until)
            self._locks.check_free(key)
        send = partial(self._requests.send, "delete", "DELETE", key, {}, timeout=timeout)

        def attempt() -> None:
            answer = send(headers={"if-match": stored.etag} if stored.etag else {})
            # Some stores do not support the condition. The caller has just looked at the object.
            self._requests.parsed(send() if answer.status == 501 else answer, "delete", key)

        call_with_retries(attempt, self._target)

    def _delete_page(self, keys: Sequence[str], one: Callable[[str], None]) -> dict[str, StorageError]:
        if len(keys) == 1:
            return delete_each(one, keys)
        try:
            answer = call_with_retries(lambda: self._ask(keys), self._target)
        except StorageError as error:
            if type(error) is not StorageError and not isinstance(error, _NOT_TAKEN):
                return dict.fromkeys(keys, error)
            return delete_each(one, keys)
        if answer.tag == "Error":  # Amazon may fail after it has sent the status 200
            return delete_each(one, keys)
        failed = self._refused(answer, keys)
        again = {key for key, error in failed.items() if error.transient and self._target.max_retries}
        return {key: failed[key] for key in failed if key not in again} | delete_each(one, sorted(again))

    def _ask(self, keys: Sequence[str]) -> ET.Element:
        objects = "".join(f"<Object><Key>{escape(key)}</Key></Object>" for key in keys)
        body = f'<Delete xmlns="{NAMESPACE}"><Quiet>true</Quiet>{objects}</Delete>'.encode()
        digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        headers = {"content-md5": digest, "content-type": "application/xml"}
        timeout = self._target.request_timeout_seconds
        return self._requests.ask(
            "delete from", "POST", "", {"delete": ""}, timeout=timeout, body=body, headers=headers
        )

    def _refused(self, answer: ET.Element, keys: Sequence[str]) -> dict[str, StorageError]:
        """The objects that the answer says were not deleted, each with the reason."""
        if answer.tag != "DeleteResult":
            error = StorageError(
                self._translator.named("delete from"), "the response has an unexpected format"
            )
            return dict.fromkeys(keys, error)
        failed: dict[str, StorageError] = {}
        for each in answer.iter("Error"):
            fields = {part.tag: part.text or "" for part in each}
            if fields.get("Code") in _GONE:
                continue
            key, text = (
                fields.get("Key", ""),
                f"<Code>{fields.get('Code', '')}</Code>{fields.get('Message', '')}",
            )
            row = find_row(STORE.codes, fields.get("Code", ""), text)
            failed[key] = self._translator.answered(row.status if row else 0, text, "delete", key)
        if not failed.keys() <= set(keys):
            error = StorageError(
                self._translator.named("delete from"), "the response lists objects that were not requested"
            )
            return dict.fromkeys(keys, error)
        return failed
