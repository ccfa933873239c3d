"""The notification ledger: what each receiver has been sent, and what is still pending.

The ledger is saved before a message is sent, and again after it is accepted. So at worst a crash repeats a
message. A finding that ends before it was sent stays in the ledger until its end has been sent.

This module also throttles messages, so that a flood of one kind of finding is batched, and tracks receiver
outages. Findings that reach no receiver are reported through the dead man's ping.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Literal, NamedTuple
from zlib import crc32

import msgspec
from msgspec.structs import replace

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_count
from bao_backup.core.health.finding import ONE_TIME_CODES, Code, Finding, Severity, build_finding
from bao_backup.core.health.fleet import Roster
from bao_backup.core.health.resolution import Absence
from bao_backup.core.notify.message import Message, MessageKind, Notice, NoticeState
from bao_backup.core.notify.receivers import select_receivers
from bao_backup.core.targets.emptied import KnownHoldings
from bao_backup.core.values import Moment, Value

REMINDER_INTERVALS = {Severity.CRITICAL: timedelta(hours=4), Severity.WARNING: timedelta(hours=24)}
#: The state to send for a finding that is gone. None: it stays open.
END_STATE_BY_ABSENCE = {
    Absence.REPAIRED: NoticeState.RESOLVED,
    Absence.UNWATCHED: NoticeState.REMOVED,
    Absence.UNKNOWN: None,
}
#: The number of causes kept per finding. It is more than a finding can have at one time.
_MAX_CAUSES = 40

#: (count, delay): after `count` notices of one kind within the window, the next ones wait `delay` seconds.
THROTTLE_DELAYS = ((50, 600.0), (5, 60.0))
THROTTLE_WINDOW_SECONDS = 3600.0
INITIAL_RETRY_SECONDS = 2.0
MAX_RETRY_SECONDS = 300.0

#: The ping fails once a finding has been undeliverable for this long, which allows for a receiver's restart.
UNDELIVERABLE_AFTER = timedelta(minutes=15)
#: A cron job that has not run for this long may have left the crontab, and would fail the ping for ever.
JOB_COUNTS_FOR = timedelta(days=2)


class FindingKey(NamedTuple):
    """Identifies a finding. `cluster` is NAMESPACE/NAME, or empty for the manager."""

    cluster: str
    code: str
    subject: str


class OpenFinding(NamedTuple):
    """A current finding, with the receivers that its document chose."""

    finding: Finding
    chosen: tuple[str, ...] = ()


class LedgerEntry(Value, frozen=True, kw_only=True):
    """The delivery state of one finding for one receiver."""

    severity: Severity
    since: Moment
    #: When the receiver last accepted a message about the finding. None: one is pending.
    told: Moment | None = None
    #: How the finding ended. If set, a message about that is pending.
    ended: NoticeState | None = None
    #: Checksums of the causes that were sent. None: an earlier release sent the finding, and kept none.
    causes: tuple[int, ...] | None = None


#: Receiver -> its entries.
Ledger = dict[str, dict[FindingKey, LedgerEntry]]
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
    #: The open findings that its last run could deliver to nobody, and when that run tried.
    undelivered: tuple[FindingKey, ...] = ()
    undelivered_at: Moment | None = None


class Notes(Value, frozen=True, kw_only=True):
    """The state that is saved together with the ledger."""

    clusters: Roster = msgspec.field(default_factory=dict)
    summaries: Summaries = msgspec.field(default_factory=dict)
    outages: Outages = msgspec.field(default_factory=dict)
    job: JobNotes | None = None


class _StoredLedger(Notes, frozen=True, kw_only=True):
    notifications: Literal[1]
    entries: tuple[tuple[FindingKey, str, LedgerEntry], ...] = ()


def encode_ledger(ledger: Ledger, notes: Notes) -> bytes:
    """Encode the ledger and its notes as JSON. It contains no URLs and no finding messages."""
    rows = [(key, receiver, entry) for receiver, entries in ledger.items() for key, entry in entries.items()]
    rows.sort(key=lambda row: row[:2])
    stored = _StoredLedger(notifications=1, entries=tuple(rows), **msgspec.structs.asdict(notes))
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


def _decode(content: bytes) -> _StoredLedger:
    try:
        return msgspec.json.decode(content, type=_StoredLedger) if content else _StoredLedger(notifications=1)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        why = "the record is damaged or from a newer release"
        hint = "open findings will be sent again"
        raise ConfigurationError("read which notifications were sent", why, hint=hint) from error


def update_ledger(
    ledger: Ledger,
    current: Mapping[FindingKey, OpenFinding],
    receivers: Collection[str],
    *,
    end_state: Callable[[FindingKey, datetime], NoticeState | None] = lambda *_: NoticeState.RESOLVED,
    unsettled_codes: Collection[str] = (),
) -> Ledger:
    """Return the ledger with new findings added, and vanished ones marked as ended.

    Args:
        ledger: the previous ledger.
        current: all current findings.
        receivers: the names of the configured receivers. A receiver that is not listed keeps its ledger
            entries, because the file that configures it may be unreadable only briefly.
        end_state: given a vanished finding's key and start, returns how it ended, or None to keep it open.
        unsettled_codes: findings with these codes stay open even if they are not in `current`, because a
            restarted manager needs time to detect them again.
    """
    updated = {
        receiver: {
            key: entry for key, entry in entries.items() if key in current or key.code not in ONE_TIME_CODES
        }
        for receiver, entries in ledger.items()
    }
    for entries in updated.values():
        for key, entry in entries.items():
            if key in current and entry.ended:
                # The finding is back. Send it again, because its end may have been sent.
                entries[key] = replace(entry, told=None, ended=None)
            elif key not in current and not entry.ended and key.code not in unsettled_codes:
                entries[key] = replace(entry, ended=end_state(key, entry.since))
    for key, (finding, chosen) in current.items():
        for receiver in _receivers_for_finding(key, chosen, receivers):
            entries = updated.setdefault(receiver, {})
            entries[key] = _update_entry(entries.get(key), finding)
    return updated


def _update_entry(entry: LedgerEntry | None, finding: Finding) -> LedgerEntry:
    """Return a receiver's ledger entry for a current finding, creating it if `entry` is None.

    If the finding has become critical, the entry is reset, so that the receiver is notified again.
    """
    if entry is None or entry.told is None or (finding.critical and entry.severity != finding.severity):
        return LedgerEntry(severity=finding.severity, since=finding.since)
    if entry.severity != finding.severity or entry.causes is None:
        return replace(entry, severity=finding.severity, causes=entry.causes or _cause_checksums(finding))
    return entry


def _cause_checksums(finding: Finding | Notice) -> tuple[int, ...]:
    """Return a checksum for each cause, or for the reason if there are no causes."""
    return tuple(crc32(cause.encode()) for cause in finding.causes or (finding.reason,))


def _receivers_for_finding(key: FindingKey, chosen: Collection[str], receivers: Collection[str]) -> list[str]:
    """Return the receivers to notify of a finding, given the ones `chosen` by the cluster's document.

    A `ReceiverFailing` finding is never sent to the receiver that is failing.
    """
    failing = key.subject if key.code == "ReceiverFailing" else None
    return select_receivers(chosen, [name for name in receivers if name != failing])


def pending_notices(
    ledger: Ledger,
    receiver: str,
    current: Mapping[FindingKey, OpenFinding],
    receivers: Collection[str],
    now: datetime,
    sent_once: Collection[str] = ONE_TIME_CODES,
) -> tuple[Notice, ...]:
    """Return a receiver's pending notices, the most urgent first. The codes `sent_once` get no reminder."""
    notices = []
    for key, entry in ledger.get(receiver, {}).items():
        if entry.ended:
            notices.append(
                Notice(state=entry.ended, severity=entry.severity, since=entry.since, **key._asdict())
            )
        elif key in current and receiver in _receivers_for_finding(key, current[key].chosen, receivers):
            finding = current[key].finding
            if entry.told is None or not set(_cause_checksums(finding)).issubset(entry.causes or ()):
                notices.append(build_notice(key.cluster, finding, NoticeState.FIRING))
            # abs(), because the clock may have been set back.
            elif abs(now - entry.told) >= REMINDER_INTERVALS[entry.severity] and key.code not in sent_once:
                notices.append(build_notice(key.cluster, finding, NoticeState.REMINDER))
    return tuple(sorted(notices, key=_urgency_order))


def _urgency_order(notice: Notice) -> tuple[bool, bool, NoticeState, FindingKey]:
    """Return a sort key that puts open findings before ended ones, and critical ones before warnings."""
    return notice.has_ended, notice.severity != Severity.CRITICAL, notice.state, _finding_key(notice)


def build_notice(cluster: str, finding: Finding, state: NoticeState = NoticeState.FIRING) -> Notice:
    """Build the notice for a current finding."""
    return Notice(state=state, cluster=cluster, **msgspec.structs.asdict(finding))


def build_message(
    ledger: Ledger, receiver: str, notices: tuple[Notice, ...], source: str, now: datetime
) -> Message:
    """Build one message for a receiver, containing all the notices. `source` names the sender.

    A retry of the message has the same id. Different notices, or a later reminder, get a new id.
    """
    entries = ledger[receiver]
    content = msgspec.json.encode(
        [receiver, [(notice, entries[_finding_key(notice)].told) for notice in notices]]
    )
    return Message(
        id=f"msg_{sha256(content).hexdigest()[:32]}",
        kind=MessageKind.FINDINGS,
        time=now,
        source=source,
        notices=notices,
        open_count=sum(not entry.ended and key.code not in ONE_TIME_CODES for key, entry in entries.items()),
    )


def mark_delivered(ledger: Ledger, receiver: str, notices: Iterable[Notice], now: datetime) -> Ledger:
    """Return the ledger with these notices recorded as accepted by the receiver.

    The ledger may have changed while they were being sent.
    """
    entries = dict(ledger[receiver])
    for notice in notices:
        key = _finding_key(notice)
        if notice.has_ended and entries[key].ended:
            del entries[key]
        elif not notice.has_ended and key in entries and entries[key].severity == notice.severity:
            earlier_causes = entries[key].causes or ()
            causes = tuple(dict.fromkeys((*_cause_checksums(notice), *earlier_causes)))[:_MAX_CAUSES]
            entries[key] = replace(entries[key], told=now.replace(microsecond=0), causes=causes)
    return ledger | {receiver: entries}


def _finding_key(notice: Notice) -> FindingKey:
    return FindingKey(notice.cluster, notice.code, notice.subject)


class SentMessage(NamedTuple):
    """An accepted message: its monotonic time, and how many notices of each kind it had."""

    at: float
    kinds: Counter[tuple[str, str]]


def record_sent(
    history: Sequence[SentMessage], notices: Iterable[Notice], now: float
) -> tuple[SentMessage, ...]:
    """Return the history with this message added, and those outside the throttle window dropped."""
    recent = [sent for sent in history if now - sent.at < THROTTLE_WINDOW_SECONDS]
    return (*recent, SentMessage(now, Counter(map(_throttle_key, notices))))


def may_send_now(history: Sequence[SentMessage], notices: Iterable[Notice], now: float) -> bool:
    """Whether the throttle lets any of the notices through. A new kind of notice never waits."""
    for kind in set(map(_throttle_key, notices)):
        recent = [sent for sent in history if kind in sent.kinds and now - sent.at < THROTTLE_WINDOW_SECONDS]
        count = sum(sent.kinds[kind] for sent in recent)
        delay = next((seconds for threshold, seconds in THROTTLE_DELAYS if count >= threshold), None)
        if delay is None or now - recent[-1].at >= delay:
            return True
    return False


def retry_delay(failures: int) -> float:
    """Return the exponential backoff, in seconds, after this many consecutive failures."""
    return min(INITIAL_RETRY_SECONDS * 2.0 ** min(failures - 1, 20), MAX_RETRY_SECONDS)


def _throttle_key(notice: Notice) -> tuple[str, str]:
    return notice.label, notice.code


def update_outages(outages: Outages, failing: Collection[str], now: datetime) -> Outages:
    """Return the start of each failing receiver's outage. Receivers that have recovered are dropped."""
    now = now.replace(microsecond=0)
    return {name: min(outages.get(name, now), now) for name in failing}  # the clock may have been set back


def undeliverable_notices(
    ledger: Ledger,
    pending: Mapping[str, Sequence[Notice]],
    outages: Outages,
    now: datetime,
    timeout: timedelta = UNDELIVERABLE_AFTER,
) -> list[Notice]:
    """Return the notices of open findings whose receivers have all been failing for `timeout`.

    `pending` maps each configured receiver to its pending notices.
    """
    down_receivers = {name for name, since in outages.items() if now - since >= timeout}
    deliverable_keys = {key for name in pending.keys() - down_receivers for key in ledger.get(name, {})}
    stuck = {
        FindingKey(notice.cluster, notice.code, notice.subject): notice
        for name in sorted(down_receivers & pending.keys())
        for notice in pending[name]
        if not notice.has_ended
    }
    return [notice for key, notice in stuck.items() if key not in deliverable_keys]


def undelivered_by_job(ledger: Ledger, job: JobNotes, outages: Outages, now: datetime) -> list[FindingKey]:
    """Return the findings of a recently run cron job that have been undeliverable for too long."""
    # abs(), because the clock may have been set back.
    if job.undelivered_at is None or abs(now - job.undelivered_at) > JOB_COUNTS_FOR:
        return []
    if now - max(outages.values(), default=now) < UNDELIVERABLE_AFTER:
        return []
    # A backup may have resolved a finding since.
    open_keys = {key for entries in ledger.values() for key, entry in entries.items() if not entry.ended}
    return [key for key in job.undelivered if key in open_keys]


def outage_finding(undelivered: Sequence[Notice | FindingKey], outages: Outages) -> Finding:
    """Build the finding that explains, in the body of a failure ping, that findings cannot be delivered."""
    message = (
        f"{format_count(len(undelivered), 'finding')} cannot be delivered to {', '.join(sorted(outages))}"
    )
    return build_finding(Code.RECEIVER_FAILING, min(outages.values()), message, critical=True)
