"""What each receiver is owed, from the current findings and from what it was told.

The ledger is saved before a message is sent, and again after it was accepted. So a crash repeats a message at
worst. A finding that ends before anybody heard of it stays in the ledger until its end is told.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Finding, Severity
from bao_backup.core.notify.message import Kind, Message, Notice, State
from bao_backup.core.notify.receivers import receivers_for
from bao_backup.core.values import Moment, Value

REMIND_EVERY = {Severity.CRITICAL: timedelta(hours=4), Severity.WARNING: timedelta(hours=24)}


class Key(NamedTuple):
    """Identifies a finding. `cluster` is NAMESPACE/NAME, or empty for the manager."""

    cluster: str
    code: str
    subject: str


class Open(NamedTuple):
    """A current finding, with the receivers that its document chose."""

    finding: Finding
    chosen: tuple[str, ...] = ()


class Entry(Value, frozen=True, kw_only=True):
    """What one receiver knows of one finding."""

    severity: Severity
    since: Moment
    #: When it last accepted a message about the finding. None: it is owed one.
    told: Moment | None = None
    #: How the finding ended. The receiver is owed that.
    ended: State | None = None


#: Receiver -> its entries.
Ledger = dict[str, dict[Key, Entry]]


class _Stored(Value, frozen=True, kw_only=True):
    notifications: Literal[1]
    entries: tuple[tuple[Key, str, Entry], ...] = ()


def encode_ledger(ledger: Ledger) -> bytes:
    """The ledger as JSON. It has no URL, and no finding's message."""
    entries = ((key, name, entry) for name, own in ledger.items() for key, entry in own.items())
    return msgspec.json.encode(_Stored(notifications=1, entries=tuple(sorted(entries, key=lambda e: e[:2]))))


def decode_ledger(content: bytes) -> Ledger:
    """Read what `encode_ledger` wrote; no bytes are an empty ledger. Raises ConfigurationError."""
    try:
        entries = msgspec.json.decode(content, type=_Stored).entries if content else ()
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        why, hint = "it is damaged, or of a later release", "current findings are sent again"
        raise ConfigurationError("read which notifications were sent", why, hint=hint) from error
    ledger: Ledger = {}
    for key, name, entry in entries:
        ledger.setdefault(name, {})[key] = entry
    return ledger


def observe(
    ledger: Ledger,
    current: Mapping[Key, Open],
    names: Collection[str],
    *,
    clusters: Collection[str] | None = None,
    unsure: Collection[str] = (),
) -> Ledger:
    """The ledger with new findings added, and missing ones ended.

    Args:
        ledger: the one so far.
        current: all findings.
        names: all receivers. The entries of others are kept: their file may be unreadable for a moment.
        clusters: the clusters that have a document. None: not known.
        unsure: the codes whose absence says nothing yet.
    """
    after = {name: dict(own) for name, own in ledger.items()}
    for own in after.values():
        for key, entry in own.items():
            if key in current and entry.ended:
                own[key] = replace(entry, told=None, ended=None)  # it may have been told the end
            elif key not in current and not entry.ended and key.code not in unsure:
                gone = key.cluster and clusters is not None and key.cluster not in clusters
                own[key] = replace(entry, ended=State.REMOVED if gone else State.RESOLVED)
    for key, (finding, chosen) in current.items():
        for name in _audience(key, chosen, names):
            own = after.setdefault(name, {})
            known = own.get(key)
            if (
                known is None
                or known.told is None
                or (finding.critical and known.severity != finding.severity)
            ):
                own[key] = Entry(severity=finding.severity, since=finding.since)
            elif known.severity != finding.severity:
                own[key] = replace(known, severity=finding.severity)
    return after


def _audience(key: Key, chosen: Collection[str], names: Collection[str]) -> list[str]:
    """Who is told. A failing receiver cannot be told so, and the others stand in for it."""
    failing = key.subject if key.code == "ReceiverFailing" else None
    return receivers_for(chosen, [name for name in names if name != failing])


def owed(
    ledger: Ledger, name: str, current: Mapping[Key, Open], names: Collection[str], now: datetime
) -> tuple[Notice, ...]:
    """What this receiver must be told now, the most urgent first."""
    notices = []
    for key, entry in ledger.get(name, {}).items():
        if entry.ended:
            notices.append(
                Notice(state=entry.ended, severity=entry.severity, since=entry.since, **key._asdict())
            )
        elif key in current and name in _audience(key, current[key].chosen, names):
            if entry.told is None:
                notices.append(notice_of(key.cluster, current[key].finding, State.FIRING))
            elif abs(now - entry.told) >= REMIND_EVERY[entry.severity]:  # the clock may have been set back
                notices.append(notice_of(key.cluster, current[key].finding, State.REMINDER))
    return tuple(sorted(notices, key=lambda n: (n.over, n.severity != Severity.CRITICAL, n.state, _key(n))))


def notice_of(cluster: str, finding: Finding, state: State = State.FIRING) -> Notice:
    """A current finding, for a message."""
    return Notice(state=state, cluster=cluster, **msgspec.structs.asdict(finding))


def message_of(ledger: Ledger, name: str, notices: tuple[Notice, ...], source: str, now: datetime) -> Message:
    """One message with all these notices. Its id changes only with its content, and for each reminder."""
    own = ledger[name]
    content = msgspec.json.encode([name, [(each, own[_key(each)].told) for each in notices]])
    return Message(
        id=f"msg_{sha256(content).hexdigest()[:32]}",
        kind=Kind.FINDINGS,
        time=now,
        source=source,
        notices=notices,
        open=sum(not entry.ended for entry in own.values()),
    )


def delivered(ledger: Ledger, name: str, notices: Iterable[Notice], now: datetime) -> Ledger:
    """The ledger after the receiver accepted these notices. It may have changed while they were sent."""
    own = dict(ledger[name])
    for notice in notices:
        key = _key(notice)
        if notice.over and own[key].ended:
            del own[key]
        elif not notice.over and own[key].severity == notice.severity:
            own[key] = replace(own[key], told=now.replace(microsecond=0))
    return ledger | {name: own}


def _key(notice: Notice) -> Key:
    return Key(notice.cluster, notice.code, notice.subject)
