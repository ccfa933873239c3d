"""Caches credentials: fetches them when they are first needed, and again before they expire."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from threading import Lock
from typing import Generic, Protocol, TypeVar

from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageError

#: A credential is renewed this long before it expires, or when a quarter of its lifetime is left. In its last
#: five minutes, the library requests it again for each request.
EARLY = timedelta(minutes=5)
#: Attempts to reach a service that is unavailable, and seconds before the second one.
TRIES = 3
WAIT = 0.5
#: After these attempts, the service is not asked for this time, as long as the present credential is valid.
PAUSE = timedelta(seconds=15)


class ExpiringCredential(Protocol):
    """A credential that may expire."""

    @property
    def expires(self) -> datetime | None:
        """When it expires. None: never."""
        ...

    @property
    def secrets(self) -> tuple[str | None, ...]:
        """The parts that must not appear in logs and errors."""
        ...


T = TypeVar("T", bound=ExpiringCredential)


class CredentialCache(Generic[T]):
    """The credentials of one identity. Any thread may use it."""

    def __init__(
        self,
        fetch: Callable[[], T],
        translator: Translator,
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
        wait: Callable[[float], None] = time.sleep,
    ) -> None:
        """`fetch` returns a credential, or raises one of our errors, which `translator` then knows."""
        self._fetch = fetch
        self._translator = translator
        self._now = now
        self._wait = wait
        self._lock = Lock()
        self._issued: T | None = None
        self._renew_at: datetime | None = None

    def current(self) -> T:
        """The valid credentials. Raises the error of `fetch` if there are none."""
        with self._lock:
            issued = self._issued
            if issued is not None and (self._renew_at is None or self._now() < self._renew_at):
                return issued
            try:
                issued = self._fetch_with_retries()
            except BaoBackupError as error:
                if issued is None or issued.expires is None or issued.expires <= self._now():
                    # The library only keeps the text of this exception.
                    self._translator.no_keys = error
                    raise
                self._renew_at = min(self._now() + PAUSE, issued.expires)
                return issued
            self._translator.no_keys = None
            self._translator.hide(*issued.secrets)
            self._issued, self._renew_at = issued, _renewal(issued, self._now())
            return issued

    def _fetch_with_retries(self) -> T:
        for attempt in range(1, TRIES):
            try:
                return self._fetch()
            except StorageError as error:
                if not error.transient:
                    raise
                self._wait(WAIT * 2 ** (attempt - 1))
        return self._fetch()


def _renewal(issued: ExpiringCredential, now: datetime) -> datetime | None:
    if issued.expires is None:
        return None
    return issued.expires - min(EARLY, max((issued.expires - now) / 4, timedelta()))
