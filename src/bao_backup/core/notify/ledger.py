"""What each receiver is owed, from the current findings and from what it was told.

The ledger is saved before a message is sent, and again after it was accepted. So a crash repeats a message at
worst. A finding that ends before anybody heard of it stays in the ledger until its end is told.

When a receiver gets its next message: a flood of one kind of finding is gathered into summaries.

Findings that reach nobody. Only the dead man's ping is left to tell of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Literal, NamedTuple
from zlib import crc32

import msgspec
from msgspec.structs import replace

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import TOLD_ONCE, Code, Finding, Severity, found
from bao_backup.core.health.fleet import Roster
from bao_backup.core.health.resolution import Absence
from bao_backup.core.notify.message import Kind, Message, Notice, State
from bao_backup.core.notify.receivers import receivers_for
from bao_backup.core.targets.emptied import KnownHoldings
from bao_backup.core.text import count_in_words
from bao_backup.core.values import Moment, Value

REMIND_EVERY = {Severity.CRITICAL: timedelta(hours=4), Severity.WARNING: timedelta(hours=24)}
#: What receivers are told of a finding that is gone.
ENDINGS = {Absence.REPAIRED: State.RESOLVED, Absence.UNWATCHED: State.REMOVED, Absence.UNKNOWN: None}
#: So many causes of one finding are remembered. It is more than a finding has at once.
_MOST_CAUSES = 40
#: The causes of these findings are made from the text of messages.
_WORDED = frozenset({"RunWarning", "DocumentsUnreadable"})
#: Increase this in a release that rewords warnings or errors, so that an upgrade repeats no notification.
WORDING = 1

#: After so many notices of one kind within `WINDOW`, the next ones wait for so many seconds.
PAUSES = ((50, 600.0), (5, 60.0))
WINDOW = 3600.0
FIRST_RETRY, LONGEST_RETRY = 2.0, 300.0

#: The ping fails when a finding has been undeliverable for so long. A receiver's restart is shorter.
UNDELIVERABLE_AFTER = timedelta(minutes=15)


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
    #: Checksums of the causes that it was told. None: an earlier release told it, and kept none.
    causes: tuple[int, ...] | None = None
    #: The `WORDING` of those causes, for the findings that depend on it.
    wording: int = 0
    #: While the wording is outdated: the time of the finding when that was noticed.
    outdated_at: Moment | None = None


#: Receiver -> its entries.
Ledger = dict[str, dict[Key, Entry]]
#: Receiver -> the beginning of the period in which it got its last summary.
Summaries = dict[str, Moment]
#: Receiver -> since when it has refused all that it is owed.
Outages = dict[str, Moment]


class JobNotes(Value, frozen=True, kw_only=True):
    """What a job from cron remembers of its targets."""

    #: A short checksum of the options that name its receivers.
    receivers: int | None = None
    holdings: tuple[KnownHoldings, ...] = ()
    #: The failing targets in which it found damage -> whether the store has a record of that.
    damage: dict[str, bool] = msgspec.field(default_factory=dict)
    #: Why its last drill failed. Empty if it passed.
    drill_failure: str = ""


class Notes(Value, frozen=True, kw_only=True):
    """What is stored with the ledger."""

    clusters: Roster = msgspec.field(default_factory=dict)
    summaries: Summaries = msgspec.field(default_factory=dict)
    outages: Outages = msgspec.field(default_factory=dict)
    job: JobNotes | None = None


class _Stored(Notes, frozen=True, kw_only=True):
    notifications: Literal[1]
    entries: tuple[tuple[Key, str, Entry], ...] = ()


def encode_ledger(ledger: Ledger, notes: Notes) -> bytes:
    """All that is remembered, as JSON. It has no URL, and no finding's message."""
    entries = ((key, name, entry) for name, own in ledger.items() for key, entry in own.items())
    in_order = tuple(sorted(entries, key=lambda each: each[:2]))
    stored = _Stored(notifications=1, entries=in_order, **msgspec.structs.asdict(notes))
    return msgspec.json.encode(stored, order="deterministic")


def decode_ledger(content: bytes) -> Ledger:
    """Read what `encode_ledger` wrote; no bytes are an empty ledger. Raises ConfigurationError."""
    ledger: Ledger = {}
    for key, name, entry in _decode(content).entries:
        ledger.setdefault(name, {})[key] = entry
    return ledger


def decode_notes(content: bytes) -> Notes:
    """As `decode_ledger`, for the notes."""
    stored = _decode(content)
    return Notes(**{field: getattr(stored, field) for field in Notes.__struct_fields__})


def _decode(content: bytes) -> _Stored:
    try:
        return msgspec.json.decode(content, type=_Stored) if content else _Stored(notifications=1)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        why, hint = "the record is damaged or from a newer release", "open findings will be sent again"
        raise ConfigurationError("read which notifications were sent", why, hint=hint) from error


def observe(
    ledger: Ledger,
    current: Mapping[Key, Open],
    names: Collection[str],
    *,
    ending: Callable[[Key, datetime], State | None] = lambda *_: State.RESOLVED,
    unsure: Collection[str] = (),
) -> Ledger:
    """The ledger with new findings added, and missing ones ended.

    Args:
        ledger: the one so far.
        current: all findings.
        names: all receivers. The entries of others are kept: their file may be unreadable for a moment.
        ending: how a missing finding has ended, given its beginning. None: nothing shows that it has.
        unsure: the codes whose absence says nothing yet.
    """
    after = {
        name: {key: entry for key, entry in own.items() if key in current or key.code not in TOLD_ONCE}
        for name, own in ledger.items()
    }
    for own in after.values():
        for key, entry in own.items():
            if key in current and entry.ended:
                own[key] = replace(entry, told=None, ended=None)  # it may have been told the end
            elif key not in current and not entry.ended and key.code not in unsure:
                own[key] = replace(entry, ended=ending(key, entry.since))
    for key, (finding, chosen) in current.items():
        for name in _audience(key, chosen, names):
            own = after.setdefault(name, {})
            known = own.get(key)
            if (
                known is None
                or known.told is None
                or (finding.critical and known.severity != finding.severity)
            ):
                wording = WORDING if key.code in _WORDED else 0
                own[key] = Entry(severity=finding.severity, since=finding.since, wording=wording)
            elif known.severity != finding.severity or known.causes is None:
                own[key] = replace(known, severity=finding.severity, causes=known.causes or _causes(finding))
            if key.code in _WORDED and own[key].wording != WORDING:
                own[key] = _reworded(own[key], finding)
    return after


def _reworded(known: Entry, finding: Finding) -> Entry:
    """The entry of another release, with the causes in this release's words. More causes are still news."""
    causes, told = _causes(finding), known.causes or ()
    first_seen = known.outdated_at or finding.since
    if {*causes} <= {*told} and finding.since == first_seen:
        # A status has the old words until the next run.
        return replace(known, outdated_at=first_seen)
    same = causes if len(causes) <= len(told) else ()
    return replace(known, causes=tuple(dict.fromkeys((*same, *told))), wording=WORDING, outdated_at=None)


def _causes(of: Finding | Notice) -> tuple[int, ...]:
    return tuple(crc32(each.encode()) for each in of.causes or (of.reason,))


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
            if entry.told is None or not {*_causes(current[key].finding)} <= {*(entry.causes or ())}:
                notices.append(notice_of(key.cluster, current[key].finding, State.FIRING))
            # The clock may have been set back.
            elif abs(now - entry.told) >= REMIND_EVERY[entry.severity] and key.code not in TOLD_ONCE:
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
        open=sum(not entry.ended and key.code not in TOLD_ONCE for key, entry in own.items()),
    )


def delivered(ledger: Ledger, name: str, notices: Iterable[Notice], now: datetime) -> Ledger:
    """The ledger after the receiver accepted these notices. It may have changed while they were sent."""
    own = dict(ledger[name])
    for notice in notices:
        key = _key(notice)
        if notice.over and own[key].ended:
            del own[key]
        elif not notice.over and key in own and own[key].severity == notice.severity:
            causes = tuple(dict.fromkeys((*_causes(notice), *(own[key].causes or ()))))[:_MOST_CAUSES]
            own[key] = replace(own[key], told=now.replace(microsecond=0), causes=causes)
    return ledger | {name: own}


def _key(notice: Notice) -> Key:
    return Key(notice.cluster, notice.code, notice.subject)


class Sent(NamedTuple):
    """An accepted message: its monotonic time, and how many notices of each kind it had."""

    at: float
    kinds: Counter[tuple[str, str]]


def with_sent(history: Sequence[Sent], notices: Iterable[Notice], now: float) -> tuple[Sent, ...]:
    """The history with one more message, and without those that no longer count."""
    return (*(each for each in history if now - each.at < WINDOW), Sent(now, Counter(map(_kind, notices))))


def is_due(history: Sequence[Sent], notices: Iterable[Notice], now: float) -> bool:
    """Whether any of the notices may go now. A kind that is new never waits."""
    for kind in set(map(_kind, notices)):
        recent = [each for each in history if kind in each.kinds and now - each.at < WINDOW]
        count = sum(each.kinds[kind] for each in recent)
        pause = next((seconds for least, seconds in PAUSES if count >= least), None)
        if pause is None or now - recent[-1].at >= pause:
            return True
    return False


def retry_after(failures: int) -> float:
    """Seconds until the next attempt, after so many failures in a row."""
    return min(FIRST_RETRY * 2.0 ** min(failures - 1, 20), LONGEST_RETRY)


def _kind(notice: Notice) -> tuple[str, str]:
    return notice.label, notice.code


def follow_outages(outages: Outages, refusing: Collection[str], now: datetime) -> Outages:
    """The outages of the receivers that are owed a message, and have not accepted it."""
    now = now.replace(microsecond=0)
    return {name: min(outages.get(name, now), now) for name in refusing}  # the clock may have been set back


def undeliverable(
    ledger: Ledger,
    due: Mapping[str, Sequence[Notice]],
    outages: Outages,
    now: datetime,
    patience: timedelta = UNDELIVERABLE_AFTER,
) -> list[Notice]:
    """The open findings that none of their receivers has accepted for `patience`.

    `due` has what each configured receiver is owed.
    """
    dead = {name for name, since in outages.items() if now - since >= patience}
    reachable = {key for name in due.keys() - dead for key in ledger.get(name, {})}
    stuck = {
        Key(notice.cluster, notice.code, notice.subject): notice
        for name in sorted(dead & due.keys())
        for notice in due[name]
        if not notice.over
    }
    return [notice for key, notice in stuck.items() if key not in reachable]


def outage_finding(stuck: Sequence[Notice], outages: Outages) -> Finding:
    """Why the ping fails, for its body."""
    message = f"{count_in_words(len(stuck), 'finding')} cannot be delivered to {', '.join(sorted(outages))}"
    return found(Code.RECEIVER_FAILING, min(outages.values()), message, critical=True)
