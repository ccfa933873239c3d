"""Caches credentials: fetches them when they are first needed, and again before they expire."""

import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from threading import Lock
from typing import Protocol

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageError

#: A credential is renewed this long before it expires, or when a quarter of its lifetime is left. In its last
#: five minutes, the library requests it again for each request.
RENEWAL_MARGIN = timedelta(minutes=5)
#: The number of attempts to reach an unavailable service, and the seconds before the first retry.
MAX_ATTEMPTS = 3
FIRST_RETRY_DELAY = 0.5
#: After a failed renewal, the service is not contacted for this long while the cached credential is valid.
RENEWAL_BACKOFF = timedelta(seconds=15)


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


class CredentialCache[T: ExpiringCredential]:
    """A thread-safe cache for the credential of one identity."""

    def __init__(
        self,
        fetch: Callable[[], T],
        translator: ErrorTranslator,
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
        wait: Callable[[float], None] = time.sleep,
    ) -> None:
        """Create an empty cache.

        `fetch` returns a new credential or raises a BaoBackupError. `translator` receives the secrets to
        redact, and the error of a failed login.
        """
        self._fetch = fetch
        self._translator = translator
        self._now = now
        self._wait = wait
        self._lock = Lock()
        self._credential: T | None = None
        self._renew_at: datetime | None = None

    def current(self) -> T:
        """Return a valid credential, renewing it if that is due.

        If the renewal fails, the cached credential is used until it expires. If no valid credential is
        cached, the renewal's error is raised.
        """
        with self._lock:
            credential = self._credential
            if credential is not None and (self._renew_at is None or self._now() < self._renew_at):
                return credential
            try:
                credential = self._fetch_with_retries()
            except BaoBackupError as error:
                if credential is None or credential.expires is None or credential.expires <= self._now():
                    # obstore keeps only the message of this exception, so save it for the translator.
                    self._translator.login_error = error
                    raise
                self._renew_at = min(self._now() + RENEWAL_BACKOFF, credential.expires)
                return credential
            self._translator.login_error = None
            self._translator.add_secrets(*credential.secrets)
            self._renew_at = _renewal_time(credential, self._now())
            self._credential = credential
            return credential

    def _fetch_with_retries(self) -> T:
        for attempt in range(1, MAX_ATTEMPTS):
            try:
                return self._fetch()
            except StorageError as error:
                if not error.transient:
                    raise
                self._wait(FIRST_RETRY_DELAY * 2 ** (attempt - 1))
        return self._fetch()


def _renewal_time(credential: ExpiringCredential, now: datetime) -> datetime | None:
    if credential.expires is None:
        return None
    quarter_of_lifetime = max((credential.expires - now) / 4, timedelta())
    return credential.expires - min(RENEWAL_MARGIN, quarter_of_lifetime)
