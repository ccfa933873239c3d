"""Tracks when the credentials of a run expire, and decides when to warn about it."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from enum import StrEnum
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from bao_backup.core.bounds import is_bounded
from bao_backup.core.formatting import format_time
from bao_backup.core.values import Moment, Value

if TYPE_CHECKING:
    # Every run loads this module, and none needs a schedule.
    from bao_backup.core.schedule.cron import Schedule

#: The minimum warning period. A schedule with long gaps is warned two slots ahead instead.
MIN_EXPIRY_NOTICE = timedelta(days=14)
#: Each renewal of a token that has reached its maximum TTL moves its expiry by a rounding error.
_ROUNDING = timedelta(seconds=2)


class Credential(StrEnum):
    """A kind of credential that can expire. Excludes a run's own logins, and pod and cloud tokens."""

    TOKEN = "Token"  # noqa: S105 - a name
    SERVER_CERTIFICATE = "ServerCertificate"
    CA = "CA"
    CLIENT_CERTIFICATE = "ClientCertificate"
    STORE_CA = "StoreCA"
    SAS = "SAS"
    SIGNING_KEY = "SigningKey"


#: The display name and the remedy of each credential.
_NAMES_AND_REMEDIES: dict[str, tuple[str, str]] = {
    Credential.TOKEN: (
        "the token",
        (
            "replace it, use a periodic token that outlasts the gap between backups (the server's "
            "max_lease_ttl caps its period), or log in by AppRole or JWT"
        ),
    ),
    Credential.SERVER_CERTIFICATE: ("the server's certificate", "renew it, and reload the server"),
    Credential.CA: (
        "the CA of the server's certificate",
        "renew the CA, and add it to caFile or caSecretRef before the server uses it",
    ),
    Credential.CLIENT_CERTIFICATE: ("the client certificate", "renew it, and replace its file or Secret"),
    Credential.STORE_CA: ("the store's CA", "renew the CA, and replace caCert in the store's credentials"),
    Credential.SAS: (
        "the shared access signature",
        "create a new one, and replace it in the store's credentials",
    ),
    Credential.SIGNING_KEY: (
        "the signing key's trustedKeys entry",
        "sign with a new key, or extend notAfter in spec.backup.trustedKeys",
    ),
}

#: Credentials that no agent rotates between runs.
_LONG_LIVED_CREDENTIALS = frozenset({Credential.CA, Credential.STORE_CA, Credential.SIGNING_KEY})


class Expiry(Value, frozen=True, kw_only=True):
    """The end of one credential."""

    #: A `Credential`. It is a plain string, so that a manager can read the results of newer runs.
    subject: str
    time: Moment
    #: The beginning of its lifetime, if a program may renew it: a certificate, or the token of a login.
    issued: Moment | None = None
    #: For a credential that is renewed regularly: when a run last saw it. It must only last to the next slot.
    renewed: Moment | None = None
    #: Whether a program, such as an agent, was seen to renew or replace it between runs.
    rotated: bool = False
    #: In a status: when a run first reported this expiry. Its finding cannot begin earlier.
    seen: Moment | None = None
    #: For a token: when the server created it. It tells a new token from a renewed one.
    created: Moment | None = None
    #: For a token: whether it looks like an agent's.
    agent: bool = False
    #: In a status: whether the token replaced another one, which a person may have done.
    replaced: bool = False

    @property
    def name(self) -> str:
        """The display name, such as "the token"."""
        return _NAMES_AND_REMEDIES.get(self.subject, (f"the credential {self.subject}", ""))[0]

    @property
    def remedy(self) -> str:
        """What to do before the credential expires."""
        return _NAMES_AND_REMEDIES.get(self.subject, ("", "replace it"))[1]

    def describe(self, now: datetime) -> str:
        """Return a message such as "the token expires at 2026-11-22 02:00:00Z"."""
        return f"{self.name} {'expires' if now < self.time else 'expired'} at {format_time(self.time)}"


class TokenWarning(NamedTuple):
    """Why a configured token's expiry is unknown or was not extended, and what to do."""

    message: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.message}; {self.remedy}"


class Lifetimes(Value, frozen=True, kw_only=True):
    """What a client has learned about the expiry of its credentials."""

    expiries: tuple[Expiry, ...] = ()
    warnings: tuple[TokenWarning, ...] = ()


def build_expiry(
    subject: Credential, time: datetime | None, issued: datetime | None = None
) -> tuple[Expiry, ...]:
    """Return a credential's expiry as a one-item tuple, or () if the credential never expires.

    It never expires if `time` is None or out of range: certificates use the year 9999 for "never". `issued`
    is the start of its lifetime, if known.
    """
    if time is None or not is_bounded((time, issued)):
        return ()
    return (Expiry(subject=subject.value, time=time.replace(microsecond=0), issued=issued),)


def sort_expiries(expiries: Iterable[Expiry]) -> tuple[Expiry, ...]:
    """Return the expiries, earliest first."""
    return tuple(sorted(expiries, key=lambda expiry: (expiry.time, expiry.subject)))


def warning_start(expiry: Expiry, schedule: Schedule | None) -> datetime | None:
    """Return when to start warning: 14 days before the expiry, or two slots before if that is earlier.

    Returns None for a credential that is rotated for each run. One that is renewed regularly only has to last
    until the next slot.
    """
    if expiry.rotated:
        return None
    if expiry.renewed is not None:
        expires_before_next_slot = schedule is not None and schedule.next_start(expiry.renewed) >= expiry.time
        return expiry.renewed if expires_before_next_slot else expiry.time
    start = expiry.time - MIN_EXPIRY_NOTICE
    if schedule is None or schedule.count_between(start, expiry.time, 2) >= 2:
        return start
    slot: datetime | None = expiry.time
    for _ in range(2):
        # A leap day may be eight years after the one before it.
        if slot is not None:
            slot = schedule.latest_between(slot - timedelta(days=8 * 366), slot - timedelta(seconds=1))
    return min(start, slot or start)


def is_warning_due(expiry: Expiry, schedule: Schedule | None, now: datetime) -> bool:
    """Whether it is time to warn about this expiry."""
    start = warning_start(expiry, schedule)
    # A run renews its token after the time at which its backup finished.
    return start is not None and start <= max(now, expiry.renewed or now)


def merge_expiries(
    previous: Iterable[Expiry], reported: Iterable[Expiry], finished: datetime
) -> tuple[Expiry, ...]:
    """Return the expiries that a run reported, marking the credentials that are replaced automatically.

    `previous` holds the expiries saved in the status, and `finished` is when the run ended.
    """
    # A periodic token may have two expiries: the end of its period, and its `explicit_max_ttl`.
    known = {(expiry.subject, _is_periodic(expiry)): expiry for expiry in previous}

    def merge(new: Expiry) -> Expiry:
        old = known.get((new.subject, _is_periodic(new)))
        new = replace(new, seen=old.seen if old is not None and old.time == new.time else finished)
        if old is None:
            return new
        if new.renewed is not None:
            return _merge_periodic_token(old, new, new.renewed)
        return _merge_fixed_expiry(old, new, finished)

    return tuple(map(merge, reported))


def _is_periodic(expiry: Expiry) -> bool:
    return expiry.renewed is not None and expiry.issued is None


def _is_another_token(old: Expiry, new: Expiry) -> bool:
    return old.created not in (None, new.created)


def _merge_replaced_token(old: Expiry, new: Expiry) -> Expiry:
    """Mark a new token `rotated` if it is an agent's, or if the previous one was a replacement too."""
    return replace(new, rotated=new.agent or old.replaced, replaced=not new.agent)


def _merge_periodic_token(old: Expiry, new: Expiry, renewed: datetime) -> Expiry:
    """Mark a periodic token `rotated` once it has outlived its period without a run, or is rotated."""
    if _is_another_token(old, new):
        is_older_than_period = renewed - (new.created or renewed) > new.time - renewed
        return replace(new, rotated=True) if is_older_than_period else _merge_replaced_token(old, new)
    # Without `created`, a person may have replaced the token after it expired.
    has_outlived_period = old.created is not None and old.time < renewed
    was_kept_alive = old.rotated and not old.replaced
    return replace(new, rotated=has_outlived_period or was_kept_alive)


def _merge_fixed_expiry(old: Expiry, new: Expiry, finished: datetime) -> Expiry:
    """Mark a credential that runs cannot extend.

    A short-lived credential is always within the warning period, so it needs different rules. If it expires
    later than it did before, it is marked `rotated` and causes no warning. If a later run still uses the same
    credential, the mark is dropped, unless an agent still has time to act. The credential is then marked
    `renewed` if it has an `issued` time, and only has to last until the next slot.
    """
    lifetime = new.time - (new.issued or finished)
    # Each node has its own certificate, so a later expiry alone does not indicate a rotation.
    is_long_lived = new.subject in _LONG_LIVED_CREDENTIALS or lifetime > MIN_EXPIRY_NOTICE
    if is_long_lived and not new.agent:
        return new
    if _is_another_token(old, new):
        return _merge_replaced_token(old, new)
    # An agent renews its token, or logs in again, before the last tenth of the TTL.
    is_agent_on_time = new.agent and new.time - finished > lifetime / 10
    if new.time > old.time + _ROUNDING or (old.rotated and is_agent_on_time):
        return replace(new, rotated=True)
    if new.issued is None:
        return new
    was_rotated = new.time == old.time and (old.rotated or old.renewed is not None)
    return replace(new, renewed=finished if was_rotated else None, replaced=old.replaced)
