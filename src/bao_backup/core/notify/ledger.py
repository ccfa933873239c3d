"""The notification ledger: what each receiver has been sent, and what is still pending.

The ledger is saved before a message is sent, and again after it is accepted. So at worst a crash repeats a
message. A finding that ends before it was sent stays in the ledger until its end has been sent.

This module also throttles messages, so that a flood of one kind of finding is batched, and tracks receiver
outages. Findings that reach no receiver are reported through the dead man's ping.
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
#: The state to send for a finding that is gone. None: it stays open.
ENDINGS = {Absence.REPAIRED: State.RESOLVED, Absence.UNWATCHED: State.REMOVED, Absence.UNKNOWN: None}
#: The number of causes kept per finding. It is more than a finding can have at one time.
_MOST_CAUSES = 40
#: The causes of these findings are derived from message texts.
_WORDED = frozenset({"RunWarning", "DocumentsUnreadable"})
#: Increase this in a release that rewords warnings or errors, so that an upgrade repeats no notification.
WORDING = 1

#: (count, delay): after `count` notices of one kind within the window, the next ones wait `delay` seconds.
PAUSES = ((50, 600.0), (5, 60.0))
WINDOW = 3600.0
FIRST_RETRY = 2.0
LONGEST_RETRY = 300.0

#: The ping fails once a finding has been undeliverable for this long, which allows for a receiver's restart.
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
    """The delivery state of one finding for one receiver."""

    severity: Severity
    since: Moment
    #: When the receiver last accepted a message about the finding. None: one is pending.
    told: Moment | None = None
    #: How the finding ended. If set, a message about that is pending.
    ended: State | None = None
    #: Checksums of the causes that were sent. None: an earlier release sent the finding, and kept none.
    causes: tuple[int, ...] | None = None
    #: The `WORDING_VERSION` of those causes, for the findings that depend on it.
    wording: int = 0
    #: While the wording is outdated: the finding's `since` at the time when that was detected.
    outdated_at: Moment | None = None


#: Receiver -> its entries.
Ledger = dict[str, dict[Key, Entry]]
#: Receiver -> the beginning of the period in which it got its last summary.
Summaries = dict[str, Moment]
#: Receiver -> since when all deliveries to it have failed.
Outages = dict[str, Moment]


class JobNotes(Value, frozen=True, kw_only=True):
    """The state that a cron job saves about its targets."""

    #: A short checksum of the options that name its receivers.
    receivers: int | None = None
    holdings: tuple[KnownHoldings, ...] = ()
    #: The failing targets in which it found damage -> whether the store has a record of that.
    damage: dict[str, bool] = msgspec.field(default_factory=dict)
    #: Why its last drill failed. Empty if it passed.
    drill_failure: str = ""


class Notes(Value, frozen=True, kw_only=True):
    """The state that is saved together with the ledger."""

    clusters: Roster = msgspec.field(default_factory=dict)
    summaries: Summaries = msgspec.field(default_factory=dict)
    outages: Outages = msgspec.field(default_factory=dict)
    job: JobNotes | None = None


class _Stored(Notes, frozen=True, kw_only=True):
    notifications: Literal[1]
    entries: tuple[tuple[Key, str, Entry], ...] = ()


def encode_ledger(ledger: Ledger, notes: Notes) -> bytes:
    """Encode the ledger and its notes as JSON. It contains no URLs and no finding messages."""
    rows = [(key, receiver, entry) for receiver, entries in ledger.items() for key, entry in entries.items()]
    rows.sort(key=lambda row: row[:2])
    stored = _Stored(notifications=1, entries=tuple(rows), **msgspec.structs.asdict(notes))
    return msgspec.json.encode(stored, order="deterministic")


def decode_ledger(content: bytes) -> Ledger:
    """Decode the ledger from the output of `encode_ledger`, or from b"". Raises ConfigurationError."""
    ledger: Ledger = {}
    for key, receiver, entry in _decode(content).entries:
        ledger.setdefault(receiver, {})[key] = entry
    return ledger


def decode_notes(content: bytes) -> Notes:
    """Decode the notes from the output of `encode_ledger`, or from b"". Raises ConfigurationError."""
    stored = _decode(content)
    return Notes(**{field: getattr(stored, field) for field in Notes.__struct_fields__})


def _decode(content: bytes) -> _Stored:
    try:
        return msgspec.json.decode(content, type=_Stored) if content else _Stored(notifications=1)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        why = "the record is damaged or from a newer release"
        hint = "open findings will be sent again"
        raise ConfigurationError("read which notifications were sent", why, hint=hint) from error


def observe(
    ledger: Ledger,
    current: Mapping[Key, Open],
    names: Collection[str],
    *,
    ending: Callable[[Key, datetime], State | None] = lambda *_: State.RESOLVED,
    unsure: Collection[str] = (),
) -> Ledger:
    """Return the ledger with new findings added, and vanished ones marked as ended.

    Args:
        ledger: the previous ledger.
        current: all current findings.
        receivers: all receivers' names. Entries of others are kept: their file may be briefly unreadable.
        end_state: given a vanished finding's key and start, returns how it ended, or None to keep it open.
        unsettled_codes: the codes whose absence means nothing yet.
    """
    updated = {
        receiver: {
            key: entry for key, entry in entries.items() if key in current or key.code not in TOLD_ONCE
        }
        for receiver, entries in ledger.items()
    }
    for entries in updated.values():
        for key, entry in entries.items():
            if key in current and entry.ended:
                # The finding is back. Send it again, because its end may have been sent.
                entries[key] = replace(entry, told=None, ended=None)
            elif key not in current and not entry.ended and key.code not in unsure:
                entries[key] = replace(entry, ended=ending(key, entry.since))
    for key, (finding, chosen) in current.items():
        for receiver in _audience(key, chosen, names):
            entries = updated.setdefault(receiver, {})
            entries[key] = _update_entry(entries.get(key), key, finding)
    return updated


def _update_entry(entry: Entry | None, key: Key, finding: Finding) -> Entry:
    """Return the entry for a current finding. One that has become critical is pending again."""
    if entry is None or entry.told is None or (finding.critical and entry.severity != finding.severity):
        wording = WORDING if key.code in _WORDED else 0
        entry = Entry(severity=finding.severity, since=finding.since, wording=wording)
    elif entry.severity != finding.severity or entry.causes is None:
        entry = replace(entry, severity=finding.severity, causes=entry.causes or _causes(finding))
    if key.code in _WORDED and entry.wording != WORDING:
        entry = _reworded(entry, finding)
    return entry


def _reworded(known: Entry, finding: Finding) -> Entry:
    """Adapt an entry of another release to this release's wording.

    The reworded causes count as already sent, unless there are more of them than were sent.
    """
    causes = _causes(finding)
    sent_causes = known.causes or ()
    first_seen = known.outdated_at or finding.since
    if set(causes) <= set(sent_causes) and finding.since == first_seen:
        # A status keeps the old wording until the next run.
        return replace(known, outdated_at=first_seen)
    reworded_causes = causes if len(causes) <= len(sent_causes) else ()
    merged = tuple(dict.fromkeys((*reworded_causes, *sent_causes)))
    return replace(known, causes=merged, wording=WORDING, outdated_at=None)


def _causes(of: Finding | Notice) -> tuple[int, ...]:
    """Return a checksum for each cause, or for the reason if there are no causes."""
    return tuple(crc32(cause.encode()) for cause in of.causes or (of.reason,))


def _audience(key: Key, chosen: Collection[str], names: Collection[str]) -> list[str]:
    """Return the receivers to notify. A receiver's own failure goes to the others instead."""
    failing = key.subject if key.code == "ReceiverFailing" else None
    return receivers_for(chosen, [name for name in names if name != failing])


def owed(
    ledger: Ledger, name: str, current: Mapping[Key, Open], names: Collection[str], now: datetime
) -> tuple[Notice, ...]:
    """Return the notices that are pending for a receiver, the most urgent first."""
    notices = []
    for key, entry in ledger.get(name, {}).items():
        if entry.ended:
            notices.append(
                Notice(state=entry.ended, severity=entry.severity, since=entry.since, **key._asdict())
            )
        elif key in current and name in _audience(key, current[key].chosen, names):
            finding = current[key].finding
            if entry.told is None or not set(_causes(finding)).issubset(entry.causes or ()):
                notices.append(notice_of(key.cluster, finding, State.FIRING))
            # abs(), because the clock may have been set back.
            elif abs(now - entry.told) >= REMIND_EVERY[entry.severity] and key.code not in TOLD_ONCE:
                notices.append(notice_of(key.cluster, finding, State.REMINDER))
    return tuple(sorted(notices, key=_urgency_order))


def _urgency_order(notice: Notice) -> tuple[bool, bool, State, Key]:
    """Return a sort key that puts open findings before ended ones, and critical ones before warnings."""
    return notice.over, notice.severity != Severity.CRITICAL, notice.state, _key(notice)


def notice_of(cluster: str, finding: Finding, state: State = State.FIRING) -> Notice:
    """Build the notice for a current finding."""
    return Notice(state=state, cluster=cluster, **msgspec.structs.asdict(finding))


def message_of(ledger: Ledger, name: str, notices: tuple[Notice, ...], source: str, now: datetime) -> Message:
    """Build one message with all notices. Its id changes only with its content, and for each reminder."""
    entries = ledger[name]
    content = msgspec.json.encode([name, [(notice, entries[_key(notice)].told) for notice in notices]])
    return Message(
        id=f"msg_{sha256(content).hexdigest()[:32]}",
        kind=Kind.FINDINGS,
        time=now,
        source=source,
        notices=notices,
        open=sum(not entry.ended and key.code not in TOLD_ONCE for key, entry in entries.items()),
    )


def delivered(ledger: Ledger, name: str, notices: Iterable[Notice], now: datetime) -> Ledger:
    """Return the ledger with these notices recorded as accepted by the receiver.

    The ledger may have changed while they were being sent.
    """
    entries = dict(ledger[name])
    for notice in notices:
        key = _key(notice)
        if notice.over and entries[key].ended:
            del entries[key]
        elif not notice.over and key in entries and entries[key].severity == notice.severity:
            earlier_causes = entries[key].causes or ()
            causes = tuple(dict.fromkeys((*_causes(notice), *earlier_causes)))[:_MOST_CAUSES]
            entries[key] = replace(entries[key], told=now.replace(microsecond=0), causes=causes)
    return ledger | {name: entries}


def _key(notice: Notice) -> Key:
    return Key(notice.cluster, notice.code, notice.subject)


class Sent(NamedTuple):
    """An accepted message: its monotonic time, and how many notices of each kind it had."""

    at: float
    kinds: Counter[tuple[str, str]]


def with_sent(history: Sequence[Sent], notices: Iterable[Notice], now: float) -> tuple[Sent, ...]:
    """Return the history with this message added, and those outside the throttle window dropped."""
    recent = [sent for sent in history if now - sent.at < WINDOW]
    return (*recent, Sent(now, Counter(map(_kind, notices))))


def is_due(history: Sequence[Sent], notices: Iterable[Notice], now: float) -> bool:
    """Whether the throttle lets any of the notices through. A new kind of notice never waits."""
    for kind in set(map(_kind, notices)):
        recent = [sent for sent in history if kind in sent.kinds and now - sent.at < WINDOW]
        count = sum(sent.kinds[kind] for sent in recent)
        delay = next((seconds for threshold, seconds in PAUSES if count >= threshold), None)
        if delay is None or now - recent[-1].at >= delay:
            return True
    return False


def retry_after(failures: int) -> float:
    """Return the exponential backoff, in seconds, after this many consecutive failures."""
    return min(FIRST_RETRY * 2.0 ** min(failures - 1, 20), LONGEST_RETRY)


def _kind(notice: Notice) -> tuple[str, str]:
    return notice.label, notice.code


def follow_outages(outages: Outages, refusing: Collection[str], now: datetime) -> Outages:
    """Return the start of each failing receiver's outage. Receivers that have recovered are dropped."""
    now = now.replace(microsecond=0)
    return {name: min(outages.get(name, now), now) for name in refusing}  # the clock may have been set back


def undeliverable(
    ledger: Ledger,
    due: Mapping[str, Sequence[Notice]],
    outages: Outages,
    now: datetime,
    patience: timedelta = UNDELIVERABLE_AFTER,
) -> list[Notice]:
    """Return the notices of open findings whose receivers have all been failing for `timeout`.

    `pending` maps each configured receiver to its pending notices.
    """
    down_receivers = {name for name, since in outages.items() if now - since >= patience}
    deliverable_keys = {key for name in due.keys() - down_receivers for key in ledger.get(name, {})}
    stuck = {
        Key(notice.cluster, notice.code, notice.subject): notice
        for name in sorted(down_receivers & due.keys())
        for notice in due[name]
        if not notice.over
    }
    return [notice for key, notice in stuck.items() if key not in deliverable_keys]


def outage_finding(stuck: Sequence[Notice], outages: Outages) -> Finding:
    """Build the finding that explains, in the body of a failure ping, that findings cannot be delivered."""
    message = f"{count_in_words(len(stuck), 'finding')} cannot be delivered to {', '.join(sorted(outages))}"
    return found(Code.RECEIVER_FAILING, min(outages.values()), message, critical=True)
