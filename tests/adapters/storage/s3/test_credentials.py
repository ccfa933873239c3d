"""Temporary S3 keys are cached and renewed before they expire, also when a renewal fails."""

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
    """A key service with its own clock. Returns keys or raises errors in order, repeating the last."""

    def __init__(self, *answers: float | StorageError | None) -> None:
        """Each answer is the keys' lifetime in seconds, None for keys that never expire, or an error."""
        self.answers = list(answers)
        self.fetches = 0
        self.now = BEGIN
        self.translator = ErrorTranslator("s3://bucket")
        self.waited: list[float] = []
        self.login = S3CredentialProvider(self.fetch, self.translator, lambda: self.now, self.waited.append)

    def fetch(self) -> IssuedKeys:
        """Return the next keys, or raise the next error."""
        answer = self.answers[min(self.fetches, len(self.answers) - 1)]
        self.fetches += 1
        if isinstance(answer, StorageError):
            raise answer
        expires = None if answer is None else self.now + timedelta(seconds=answer)
        return IssuedKeys(Keys(f"key-{self.fetches}", f"hush-{self.fetches}", "token"), expires)

    def after(self, seconds: float) -> str:
        """Move the clock to `seconds` after the start, and return the access key in use."""
        self.now = BEGIN + timedelta(seconds=seconds)
        return self.login()["access_key_id"]


def keys_at(source: Source, moments: Sequence[float]) -> list[str]:
    """Return the access key in use at each of these times."""
    return [source.after(moment) for moment in moments]


def test_creating_the_credential_provider_fetches_no_keys() -> None:
    """The provider is the object that supplies an S3 store with temporary keys."""
    assert Source(3600).fetches == 0


def test_keys_without_an_expiry_are_fetched_only_once() -> None:
    """The S3 credential provider caches them, and tells the library that they do not expire."""
    source = Source(None)
    assert keys_at(source, [0, 1e6]) == ["key-1", "key-1"]
    assert source.login()["expires_at"] is None


@pytest.mark.parametrize("lasting", [3600, 1200, 900, 60, 1])
def test_keys_are_renewed_shortly_before_they_expire(lasting: float) -> None:
    """For temporary S3 keys, the margin is five minutes or a quarter of their lifetime, if that is less."""
    source = Source(lasting)
    early = min(RENEWAL_MARGIN.total_seconds(), lasting / 4)
    moments = [0, lasting - early - 0.01, lasting - early, 2 * lasting]
    assert keys_at(source, moments) == ["key-1", "key-1", "key-2", "key-3"]


def test_the_provider_gives_the_library_and_our_own_signer_the_same_keys() -> None:
    """The S3 credential provider also gives the storage library their expiry."""
    source = Source(900)
    assert source.login() == {
        "access_key_id": "key-1",
        "secret_access_key": "hush-1",
        "token": "token",
        "expires_at": BEGIN + timedelta(seconds=900),
    }
    assert source.login.keys() == Keys("key-1", "hush-1", "token")


def test_after_a_failed_renewal_the_valid_old_keys_are_used_during_a_backoff() -> None:
    """The S3 credential provider does not ask for new keys again until RENEWAL_BACKOFF has passed."""
    source = Source(900, REFUSED, REFUSED, 900)
    pause = RENEWAL_BACKOFF.total_seconds()
    assert keys_at(source, [0, 700, 701, 700 + pause - 1]) == ["key-1"] * 4
    assert source.fetches == 2
    assert keys_at(source, [700 + pause, 700 + 2 * pause]) == ["key-1", "key-4"]


def test_the_backoff_after_a_failed_renewal_ends_when_the_old_keys_expire() -> None:
    """The S3 credential provider then asks for new keys at once."""
    source = Source(900, REFUSED, 900)
    assert keys_at(source, [0, 899, 900]) == ["key-1", "key-1", "key-3"]


def test_expired_s3_keys_raise_a_login_error_until_a_renewal_succeeds() -> None:
    """Until then, obstore's UnauthenticatedError is translated into that login error, too."""
    source = Source(900, REFUSED, 900)
    source.after(0)
    with pytest.raises(StorageLoginError):
        source.after(900)
    failed = exceptions.UnauthenticatedError("a dump of the library")
    assert source.translator.translate(failed, "upload", "key").message == REFUSED.message
    assert source.after(901) == "key-3"
    assert source.translator.translate(failed, "upload", "key").message != REFUSED.message


def test_a_busy_key_service_is_retried_with_backoff_but_a_refusal_is_not() -> None:
    """The service issues temporary S3 keys. The attempts end at MAX_ATTEMPTS."""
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


def test_current_and_previous_keys_and_the_session_token_are_redacted() -> None:
    """After a renewal of temporary S3 keys, the error translator hides both sets of keys in a text."""
    source = Source(1)
    keys_at(source, [0, 2])
    redacted = source.translator.redact("key-1 hush-1 key-2 hush-2 token")
    assert redacted == "REDACTED REDACTED REDACTED REDACTED REDACTED"
