"""Computes a stream's SHA-256 in a thread of its own, beside the thread that reads and verifies."""

from __future__ import annotations

import hashlib
import threading

from bao_backup.core.errors.base import InternalError
from bao_backup.flows.transfer.handover import Handover


class BackgroundDigest:
    """A SHA-256 whose `update` only waits while the thread is several chunks behind. It must be closed."""

    def __init__(self) -> None:
        self._handover = Handover()
        self._result = ""
        self._error: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="digest", daemon=True)
        self._thread.start()

    def update(self, chunk: bytes, /) -> None:
        """Add the next bytes. Raises InternalError if the thread has ended."""
        if not self._handover.put(chunk):
            raise InternalError("hash the snapshot", "its thread has ended") from self._error

    def hexdigest(self) -> str:
        """End the stream, and return its digest. Raises InternalError if the thread has failed."""
        self.close()
        if not self._result:
            raise InternalError("hash the snapshot", "its thread has failed") from self._error
        return self._result

    def close(self) -> None:
        """End the thread. It only has to hash the few chunks that wait."""
        self._handover.end()
        self._thread.join()

    def _run(self) -> None:
        try:
            digest = hashlib.sha256()
            for chunk in self._handover.chunks():
                digest.update(chunk)
            self._result = digest.hexdigest()
        except BaseException as error:  # noqa: BLE001 - raised in the thread that uses the digest
            self._error = error
        finally:
            self._handover.refuse()
