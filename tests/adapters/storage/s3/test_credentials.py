"""Keys are fetched once, and renewed before they expire. Failures are handled."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

import pytest
from obstore import exceptions

from bao_backup.adapters.storage.credentials.cache import (
    FIRST_RETRY_DELAY,
    MAX_ATTEMPTS,
    RENEWAL_BACKOFF,
    RENEWAL_MARGIN,
)
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.s3.identity import IssuedKeys, Keys
from bao_backup.adapters.storage.s3.open import S3CredentialProvider
from bao_backup.core.errors.storage import StorageError, StorageLoginError, StorageUnavailableError

BEGIN = datetime(2026, 11, 22, 2, tzinfo=UTC)
REFUSED = StorageLoginError("log in", "the role was denied")
BUSY = StorageUnavailableError("log in", "not now")


class Source:
    """Returns keys or raises errors, in order, the last one for ever. It also has the time."""

    def __init__(self, *answers: float | StorageError | None) -> None:
        """Seconds that keys last, None for ever, or an error."""
        self.answers = list(answers)
        self.fetches = 0
        self.now = BEGIN
        self.translator = ErrorTranslator("s3://bucket")
        self.waited: list[float] = []
        self.login = S3CredentialProvider(self.fetch, self.translator, lambda: self.now, self.waited.append)

    def fetch(self) -> IssuedKeys:
        """The next answer."""
        answer = self.answers[min(self.fetches, len(self.answers) - 1)]
        self.fetches += 1
        if isinstance(answer, StorageError):
            raise answer
        expires = None if answer is None else self.now + timedelta(seconds=answer)
        return IssuedKeys(Keys(f"key-{self.fetches}", f"hush-{self.fetches}", "token"), expires)

    def after(self, seconds: float) -> str:
        """The key that is used after this time."""
        self.now = BEGIN + timedelta(seconds=seconds)
        return self.login()["access_key_id"]


def keys_at(source: Source, moments: Sequence[float]) -> list[str]:
    """Which keys are used at these moments."""
    return [source.after(moment) for moment in moments]


def test_nothing_is_asked_before_it_is_needed() -> None:
    """Creating the provider sends no request."""
    assert Source(3600).fetches == 0


def test_keys_that_do_not_end() -> None:
    """Keys without an expiry are fetched once."""
    source = Source(None)
    assert keys_at(source, [0, 1e6]) == ["key-1", "key-1"]
    assert source.login()["expires_at"] is None


@pytest.mark.parametrize("lasting", [3600, 1200, 900, 60, 1])
def test_renewal(lasting: float) -> None:
    """Keys are renewed five minutes before they expire, or when a quarter of their lifetime is left."""
    source = Source(lasting)
    early = min(RENEWAL_MARGIN.total_seconds(), lasting / 4)
    moments = [0, lasting - early - 0.01, lasting - early, 2 * lasting]
    assert keys_at(source, moments) == ["key-1", "key-1", "key-2", "key-3"]


def test_what_the_library_gets() -> None:
    """Key, secret, session token and end, and the sweep signs with the same."""
    source = Source(900)
    assert source.login() == {
        "access_key_id": "key-1",
        "secret_access_key": "hush-1",
        "token": "token",
        "expires_at": BEGIN + timedelta(seconds=900),
    }
    assert source.login.keys() == Keys("key-1", "hush-1", "token")


def test_a_renewal_that_fails() -> None:
    """While the old keys last they are used, and the service is left alone for a while."""
    source = Source(900, REFUSED, REFUSED, 900)
    pause = RENEWAL_BACKOFF.total_seconds()
    assert keys_at(source, [0, 700, 701, 700 + pause - 1]) == ["key-1"] * 4
    assert source.fetches == 2
    assert keys_at(source, [700 + pause, 700 + 2 * pause]) == ["key-1", "key-4"]


def test_a_renewal_that_fails_at_the_last_moment() -> None:
    """The service is not left alone for longer than the keys last."""
    source = Source(900, REFUSED, 900)
    assert keys_at(source, [0, 899, 900]) == ["key-1", "key-1", "key-3"]


def test_keys_that_ended() -> None:
    """Without new keys, each request fails with the reason."""
    source = Source(900, REFUSED, 900)
    source.after(0)
    with pytest.raises(StorageLoginError):
        source.after(900)
    failed = exceptions.UnauthenticatedError("a dump of the library")
    assert source.translator.translate(failed, "upload", "key") is REFUSED
    assert source.after(901) == "key-3"
    assert source.translator.translate(failed, "upload", "key") is not REFUSED


def test_a_service_that_is_busy() -> None:
    """A busy service is asked several times. A refusal is not retried."""
    source = Source(BUSY, BUSY, 900)
    assert source.after(0) == "key-3"
    source = Source(BUSY)
    with pytest.raises(StorageUnavailableError):
        source.after(0)
    assert source.fetches == MAX_ATTEMPTS
    assert source.waited == [FIRST_RETRY_DELAY, 2 * FIRST_RETRY_DELAY]
    source = Source(REFUSED)
    with pytest.raises(StorageLoginError):
        source.after(0)
    assert source.fetches == 1


def test_secrets_stay_unsaid() -> None:
    """The keys of the moment and those before are in no details."""
    source = Source(1)
    keys_at(source, [0, 2])
    redacted = source.translator.redact("key-1 hush-1 key-2 hush-2 token")
    assert redacted == "REDACTED REDACTED REDACTED REDACTED REDACTED"
