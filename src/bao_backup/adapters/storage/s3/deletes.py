"""Bulk and conditional deletes for S3, with an error for each object that remains.

obstore does not report which deletes were rejected. On compatible stores without bulk deletes, each object is
deleted with its own request. Source: Amazon S3 API Reference, "DeleteObjects".
"""

import base64
import hashlib
from collections.abc import Callable, Sequence
from functools import partial
from itertools import batched
from xml.etree import ElementTree as ET
from xml.sax.saxutils import escape

from bao_backup.adapters.storage.errors.codes import find_row
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.object_store.delete_many import delete_concurrently
from bao_backup.adapters.storage.s3.client import XML_NAMESPACE, S3Requests
from bao_backup.adapters.storage.s3.codes import STORE_ERRORS
from bao_backup.adapters.storage.s3.locks import ObjectLocks, raise_if_locked
from bao_backup.core.catalog.names import BACKUP_SUFFIXES
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError, StorageError
from bao_backup.core.storage.objects import Stored

#: S3's limit for one DeleteObjects request.
MAX_KEYS_PER_REQUEST = 1000
#: Codes for objects that were missing already, which is not an error.
_NOT_FOUND_CODES = ("NoSuchKey", "NoSuchVersion")
#: If the bulk request as a whole fails with one of these, the objects are deleted one by one.
_BULK_REJECTED_ERRORS = (StorageDeniedError, ObjectNotFoundError)


class S3Deleter:
    """Deletes objects of one bucket."""

    def __init__(
        self, requests: S3Requests, target: Target, translator: ErrorTranslator, locks: ObjectLocks
    ) -> None:
        self._locks = locks
        self._requests = requests
        self._target = target
        self._translator = translator

    def delete(self, keys: Sequence[str], delete_one: Callable[[str], None]) -> dict[str, StorageError]:
        """Delete objects in bulk, skipping locked ones. Return an error for each key that may remain.

        `delete_one` deletes a single object. It is used where a bulk request is rejected or unnecessary.
        """
        errors: dict[str, StorageError] = {}
        try:
            if keys and self._locks.may_be_locked(keys[0]):
                # This deletes nothing: the helper only calls `check_unlocked` for each key, and collects the
                # errors.
                errors = delete_concurrently(self._locks.check_unlocked, keys)
        except StorageError as error:
            return dict.fromkeys(keys, error)
        unlocked_keys = [key for key in keys if key not in errors]
        for batch in batched(unlocked_keys, MAX_KEYS_PER_REQUEST, strict=False):
            errors |= self._delete_batch(batch, delete_one)
        return errors

    def delete_if_unchanged(self, stored: Stored) -> None:
        """Delete an object if it still has the ETag of `stored`. A locked snapshot is not deleted.

        Source: Amazon S3 User Guide, "How to perform conditional deletes".
        """
        key = stored.key
        timeout = self._target.request_timeout_seconds
        if key.endswith(BACKUP_SUFFIXES) and (stored.version or self._locks.expected):
            raise_if_locked(self._requests.format_action("delete", key), stored.locked_until)
            self._locks.check_unlocked(key)
        send = partial(self._requests.send, "delete", "DELETE", key, {}, timeout=timeout)

        def attempt() -> None:
            response = send(headers={"if-match": stored.etag} if stored.etag else {})
            if response.status == 501:
                # The store does not support the condition. The caller has just checked the ETag.
                response = send()
            self._requests.parse_response(response, "delete", key)

        call_with_retries(attempt, self._target)

    def _delete_batch(
        self, keys: Sequence[str], delete_one: Callable[[str], None]
    ) -> dict[str, StorageError]:
        """Delete up to 1,000 objects with one bulk request, and return the errors by key.

        If the store rejects or does not support the bulk request, each object is deleted with `delete_one`.
        So is each object for which the response reports a transient error.
        """
        if len(keys) == 1:
            return delete_concurrently(delete_one, keys)
        try:
            result = call_with_retries(lambda: self._send_bulk_delete(keys), self._target)
        except StorageError as error:
            is_unclassified = type(error) is StorageError  # such as "not implemented"
            if not is_unclassified and not isinstance(error, _BULK_REJECTED_ERRORS):
                return dict.fromkeys(keys, error)
            return delete_concurrently(delete_one, keys)
        if result.tag == "Error":  # Amazon may fail after it has sent the status 200
            return delete_concurrently(delete_one, keys)
        errors = self._parse_errors(result, keys)
        retry_keys = {key for key, error in errors.items() if error.transient and self._target.max_retries}
        final_errors = {key: error for key, error in errors.items() if key not in retry_keys}
        return final_errors | delete_concurrently(delete_one, sorted(retry_keys))

    def _send_bulk_delete(self, keys: Sequence[str]) -> ET.Element:
        objects = "".join(f"<Object><Key>{escape(key)}</Key></Object>" for key in keys)
        body = f'<Delete xmlns="{XML_NAMESPACE}"><Quiet>true</Quiet>{objects}</Delete>'.encode()
        digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        headers = {"content-md5": digest, "content-type": "application/xml"}
        timeout = self._target.request_timeout_seconds
        return self._requests.request_xml(
            "delete from", "POST", "", {"delete": ""}, timeout=timeout, body=body, headers=headers
        )

    def _parse_errors(self, result: ET.Element, keys: Sequence[str]) -> dict[str, StorageError]:
        """Return the errors in a DeleteObjects response, by key. An invalid response fails all keys."""
        if result.tag != "DeleteResult":
            error = StorageError(
                self._translator.format_action("delete from"), "the response has an unexpected format"
            )
            return dict.fromkeys(keys, error)
        errors: dict[str, StorageError] = {}
        for element in result.iter("Error"):
            fields = {part.tag: part.text or "" for part in element}
            if fields.get("Code") in _NOT_FOUND_CODES:
                continue
            key = fields.get("Key", "")
            text = f"<Code>{fields.get('Code', '')}</Code>{fields.get('Message', '')}"
            row = find_row(STORE_ERRORS.codes, fields.get("Code", ""), text)
            errors[key] = self._translator.response_error(row.status if row else 0, text, "delete", key)
        if not errors.keys() <= set(keys):
            error = StorageError(
                self._translator.format_action("delete from"),
                "the response lists objects that were not requested",
            )
            return dict.fromkeys(keys, error)
        return errors
