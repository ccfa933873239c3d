"""Reloads credentials during a run, since their Secret may change."""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import find_credentials

#: Rereads the credentials from their source. Raises ConfigurationError.
CredentialReloader = Callable[[], Mapping[str, str]]
#: How long credentials are cached. The time is short, since old keys are often revoked soon after a rotation,
#: and reading three small files is cheap.
RELOAD_INTERVAL = timedelta(seconds=10)

#: Entries among the credentials that do not select an identity.
_NON_IDENTITY_NAMES = frozenset({"region", "caCert"})


class ReloadedCredentials[T]:
    """A callable that reloads the credentials and returns the identity that they select.

    Credentials that are missing, incomplete or of another type than before are ignored until the next read.
    Without this rule, missing files would select the environment's identity, which may be another one.
    """

    def __init__(
        self,
        initial: T,
        choose: Callable[[Mapping[str, str]], T],
        reload: CredentialReloader | None,
        credentials: Mapping[str, str],
    ) -> None:
        """Start with the identity `initial`, which was chosen for `credentials`.

        `choose` maps credentials to an identity. `reload` rereads the credentials, and is None if they cannot
        change.
        """
        self._identity = initial
        self._had_identity = _has_identity(credentials)
        self._choose = choose
        self._reload = reload

    def __call__(self) -> T:
        """Reload the credentials if possible, and return the current identity.

        The previous identity is kept if the new credentials are unreadable or incomplete, or select a
        different type of identity.
        """
        if self._reload is None:
            return self._identity
        try:
            files = self._reload()
            credentials = find_credentials(files)
            is_complete = _has_identity(credentials) or not self._had_identity
            # Read twice and compare: if the Secret was updated during the first read, `files` may mix old and
            # new values.
            if is_complete and files == self._reload():
                identity = self._choose(credentials)
                if type(identity) is type(self._identity):
                    self._identity = identity
        except ConfigurationError:
            pass
        return self._identity

    def next_reload_time(self) -> datetime | None:
        """Return when to reload the credentials next, or None if they cannot be reloaded."""
        return None if self._reload is None else datetime.now(UTC) + RELOAD_INTERVAL


def _has_identity(credentials: Mapping[str, str]) -> bool:
    """Return whether the credentials select an identity, for example with a key."""
    return bool(credentials.keys() - _NON_IDENTITY_NAMES)
