"""A manager's notifications, one round at a time: observe the findings, save the ledger, send."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from uuid import NAMESPACE_URL, uuid4, uuid5

from msgspec.structs import replace

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.cluster import awaits_retry
from bao_backup.core.health.finding import TOLD_ONCE, Code, Finding, Severity, found, worst_first
from bao_backup.core.health.fleet import ClusterHealth, Delivery, Fleet, Roster, follow, removals
from bao_backup.core.health.resolution import absence_of
from bao_backup.core.health.run_warnings import run_warning
from bao_backup.core.notify.ledger import (
    ENDINGS,
    Key,
    Open,
    Sent,
    delivered,
    follow_outages,
    is_due,
    message_of,
    notice_of,
    observe,
    outage_finding,
    owed,
    retry_after,
    undeliverable,
    with_sent,
)
from bao_backup.core.notify.message import Kind, Message, Notice, State
from bao_backup.core.notify.receivers import receivers_for, unknown_receivers
from bao_backup.core.notify.summary import period_start, summary_of
from bao_backup.flows.notify.saved_ledger import SavedLedger
from bao_backup.ports import Clock
from bao_backup.ports.notifier import LedgerStore, Notifier, Notifiers, without_pings

#: Seconds between pings, and between attempts at a store that failed.
PING_EVERY, RETRY_STORE = 60.0, 30.0
#: A new manager needs so many seconds to see these findings again. Until then their absence says nothing.
SETTLE = 60.0
_FORGOTTEN_BY_RESTART = (Code.WRITES_REFUSED, Code.RECEIVER_FAILING)
#: One lost request is no finding.
_FAILURES_FOR_FINDING = 2
#: The most findings of one code that are shown as the manager's own, and the most deliveries.
_MOST_SHOWN = 20


@dataclass
class _Channel:
    """The state of one receiver. While a message is under way, only its thread writes here."""

    notifier: Notifier
    thread: threading.Thread | None = None
    #: The last attempt, until it is recorded. `error` tells how it went.
    sent: Message | None = None
    error: BaoBackupError | None = None
    failures: int = 0
    not_before: float = 0.0
    history: tuple[Sent, ...] = ()
    last_kind: Kind | None = None

    @property
    def busy(self) -> bool:
        return self.thread is not None and self.thread.is_alive()


class Dispatcher:
    """Tells each receiver what it is owed. Each has its own thread, so a slow one delays no other.

    Args:
        store: keeps the ledger, and the roster of clusters.
        source: the sender, for people.
        clock: the time.
        log: gets a line, and the error if it is about one.
        always: use the store also without any receiver.
    """

    def __init__(
        self,
        store: LedgerStore,
        source: str,
        clock: Clock,
        log: Callable[[str, BaoBackupError | None], None],
        *,
        always: bool = False,
    ) -> None:
        self._always = always
        self._unseen = set(_FORGOTTEN_BY_RESTART)
        self._deliveries: deque[Delivery] = deque(maxlen=_MOST_SHOWN)
        self._source, self._clock, self._log = source, clock, log
        self._ledger = SavedLedger(store, lambda error: log(error.message, error))
        self._channels: dict[str, _Channel] = {}
        self._began = self._synced = clock.monotonic()

    @property
    def deliveries(self) -> tuple[Delivery, ...]:
        """The last attempts to tell findings, oldest first. Of a row of failures, only the last one."""
        return tuple(self._deliveries)

    def step(self, fleet: Fleet, notifiers: Notifiers, *, alive: bool = True) -> list[Finding]:
        """Start the messages that are due, and return the findings about notifications and removed clusters.

        Unless the manager's loop is `alive`, the ping stays out.
        """
        self._take(notifiers)
        idle = {name: channel for name, channel in self._channels.items() if not channel.busy}
        for name, channel in idle.items():
            self._record(name, channel)
        told = without_pings(notifiers)
        current = self._observe(fleet, told, stored=self._always or bool(notifiers))
        due = {name: owed(self._ledger.entries, name, current, told.keys(), fleet.at) for name in told}
        refusing = [name for name, notices in due.items() if notices and self._refuses(name)]
        self._ledger.outages = follow_outages(self._ledger.outages, refusing, fleet.at)
        for name, channel in idle.items():
            if self._clock.monotonic() < channel.not_before:
                continue
            if channel.notifier.role.watches == "backup" and alive:
                self._ping(channel, fleet, self._alarms(current, due, fleet.at))
            elif name in told:
                notices = due[name]
                if is_due(channel.history, notices, self._clock.monotonic()):
                    self._start(
                        channel, message_of(self._ledger.entries, name, notices, self._source, fleet.at)
                    )
                elif not notices and (trial := self._trial(name, channel, fleet.at)):
                    self._start(channel, trial)
                elif channel.notifier.role.summary and alive and fleet.clusters:
                    self._sum_up(name, channel, fleet, current, told)
        removed = worst_first(
            replace(each, subject=place) for place, each in removals(self._ledger.roster, fleet.at)
        )
        return [*removed[:_MOST_SHOWN], *self._failing(fleet, notifiers), *_unknown(fleet, told)]

    def wait(self, seconds: float) -> None:
        """Wait for each message that is under way, at most so long."""
        for channel in self._channels.values():
            if channel.thread is not None:
                channel.thread.join(seconds)

    def _take(self, notifiers: Notifiers) -> None:
        """Follow the receivers. One whose URL has changed is tried at once."""
        known = self._channels
        self._channels = {
            name: known[name] if name in known and known[name].notifier is notifier else _Channel(notifier)
            for name, notifier in notifiers.items()
            if not isinstance(notifier, BaoBackupError)
        }

    def _observe(self, fleet: Fleet, told: Notifiers, *, stored: bool) -> dict[Key, Open]:
        """Bring the roster and the ledger up to date. Returns the findings to tell."""
        ledger = self._ledger
        if stored and not ledger.loaded:
            self._sync()
        ledger.roster = follow(ledger.roster, fleet)
        current = _findings_of(fleet, ledger.roster)
        self._unseen -= {each.code for each in fleet.findings}
        clusters = cache(lambda: {each.place: each for each in fleet.clusters})
        ledger.entries = observe(
            ledger.entries,
            current,
            told.keys(),
            ending=lambda key, since: self._ending(key, since, clusters().get(key.cluster), fleet.at),
            unsure=self._unseen if self._clock.monotonic() - self._began < SETTLE else (),
        )
        if stored:
            self._sync()
        return current

    def _ending(
        self, key: Key, since: datetime, cluster: ClusterHealth | None, now: datetime
    ) -> State | None:
        if cluster is not None:
            return ENDINGS[absence_of(key.code, since, cluster, now, key.subject)]
        if key.cluster:
            member = self._ledger.roster.get(key.cluster)
            return None if member is not None and not member.announced else State.REMOVED
        channel = self._channels.get(key.subject) if key.code == Code.RECEIVER_FAILING else None
        # After a restart, or with a new URL, failures count from zero: only an accepted message is evidence.
        tried = channel is None or channel.history or channel.notifier.role.watches not in {"", "backup"}
        return State.RESOLVED if tried else None

    def _trial(self, name: str, channel: _Channel, now: datetime) -> Message | None:
        """For a receiver that others believe to fail, the end of that finding: it is true if it arrives."""
        key = Key("", Code.RECEIVER_FAILING, name)
        entries = (own[key] for own in self._ledger.entries.values() if key in own)
        entry = next((each for each in entries if not each.ended), None)
        if entry is None or (channel.history and not channel.failures):
            return None
        notice = Notice(state=State.RESOLVED, severity=entry.severity, since=entry.since, **key._asdict())
        own = self._ledger.entries.get(name, {}) | {key: replace(entry, ended=notice.state)}
        return message_of({name: own}, name, (notice,), self._source, now)

    def _sync(self) -> None:
        if self._ledger.trouble is None or self._clock.monotonic() - self._synced >= RETRY_STORE:
            self._ledger.sync()
            self._synced = self._clock.monotonic()

    def _refuses(self, name: str) -> bool:
        """Whether the receiver cannot be used, or has failed. A restart does not end its outage."""
        channel = self._channels.get(name)
        return (
            channel is None or channel.failures > 0 or (name in self._ledger.outages and not channel.history)
        )

    def _alarms(
        self, current: Mapping[Key, Open], due: Mapping[str, Sequence[Notice]], now: datetime
    ) -> tuple[Notice, ...]:
        """Why the ping fails: critical findings that last, and findings that reach nobody."""
        critical = [
            notice_of(key.cluster, finding)
            for key, (finding, _) in current.items()
            if finding.critical and key.code not in TOLD_ONCE
        ]
        outages = self._ledger.outages
        if stuck := undeliverable(self._ledger.entries, due, outages, now):
            others = (
                notice for notice in stuck if notice.severity != Severity.CRITICAL or notice.code in TOLD_ONCE
            )
            return (*critical, notice_of("", outage_finding(stuck, outages)), *others)
        return tuple(critical)

    def _ping(self, channel: _Channel, fleet: Fleet, notices: tuple[Notice, ...]) -> None:
        kind = Kind.FAILURE if notices else Kind.SUCCESS
        if channel.last_kind is None and not channel.failures:
            kind = Kind.START
        if kind is channel.last_kind and self._clock.monotonic() - channel.history[-1].at < PING_EVERY:
            return
        message = Message(id=uuid4().hex, kind=kind, time=fleet.at, source=self._source, notices=notices)
        self._start(channel, message)

    def _sum_up(
        self, name: str, channel: _Channel, fleet: Fleet, current: Mapping[Key, Open], told: Notifiers
    ) -> None:
        """Send a summary in each period but the one in which it was asked for."""
        period, ledger = channel.notifier.role.summary, self._ledger
        start = period_start(period, fleet.at)
        if name not in ledger.summaries or ledger.summaries[name] > start:  # the clock may have been set back
            ledger.summaries = ledger.summaries | {name: start}
        if ledger.summaries[name] == start:
            return
        own = [each for each in fleet.clusters if name in receivers_for(each.notify, told.keys())]
        keys = (key for key in current if not own or key in ledger.entries.get(name, {}))
        notices = [
            notice_of(key.cluster, current[key].finding, State.REMINDER)
            for key in keys
            if key.code not in TOLD_ONCE
        ]
        message = Message(
            id=f"msg_{uuid5(NAMESPACE_URL, f'{name} {self._source} {start}').hex}",
            kind=Kind.SUMMARY,
            time=fleet.at,
            source=self._source,
            notices=tuple(sorted(notices, key=lambda each: each.severity != Severity.CRITICAL)),
            open=len(notices),
            summary=summary_of(own or fleet.clusters, period, fleet.at),
        )
        self._start(channel, message)

    def _start(self, channel: _Channel, message: Message) -> None:
        def send() -> None:
            try:
                channel.notifier.send(message)
            except BaoBackupError as error:
                if channel.error is None or channel.error.why != error.why:
                    self._log(error.message, error)
                channel.error, channel.failures = error, channel.failures + 1
                channel.not_before = self._clock.monotonic() + retry_after(channel.failures)
            else:
                channel.error, channel.failures = None, 0
            channel.sent = message

        channel.thread = threading.Thread(target=send, name="notify", daemon=True)
        channel.thread.start()

    def _record(self, name: str, channel: _Channel) -> None:
        message, channel.sent = channel.sent, None
        if message is not None and message.kind is Kind.FINDINGS:
            self._note(name, message, channel.error)
        if message is None or channel.error is not None:
            return
        if message.kind is Kind.SUMMARY:
            start = period_start(channel.notifier.role.summary, message.time)
            self._ledger.summaries = self._ledger.summaries | {name: start}
            self._log(f"sent the summary to {name}", None)
            return
        channel.history = with_sent(channel.history, message.notices, self._clock.monotonic())
        channel.last_kind = message.kind
        if message.kind is Kind.FINDINGS:
            own = self._ledger.entries.get(name, {})
            listed = [each for each in message.notices if (each.cluster, each.code, each.subject) in own]
            if listed:
                self._ledger.entries = delivered(self._ledger.entries, name, listed, message.time)
            self._log(f"notified {name}: {message.title.removeprefix('bao-backup: ')}", None)

    def _note(self, name: str, message: Message, error: BaoBackupError | None) -> None:
        last = next((each for each in reversed(self._deliveries) if each.receiver == name), None)
        if error is not None and last is not None and last.error:
            self._deliveries.remove(last)
        notices = tuple((each.cluster, each.heading) for each in message.notices)
        self._deliveries.append(Delivery(message.time, name, notices, error.why if error else ""))

    def _failing(self, fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
        errors = {name: each for name, each in notifiers.items() if isinstance(each, BaoBackupError)}
        for name, channel in self._channels.items():
            if (error := channel.error) is not None and channel.failures >= _FAILURES_FOR_FINDING:
                errors[name] = error
        for name, error in errors.items():
            yield found(Code.RECEIVER_FAILING, fleet.at, str(error), remedy=error.hint, subject=name)
        # An installation with only a ping may have no place for a ledger.
        if (trouble := self._ledger.trouble) and without_pings(notifiers):
            message = f"a restart may repeat or lose notifications: {trouble}"
            yield found(Code.RECEIVER_FAILING, fleet.at, message, remedy=trouble.hint, subject="(ledger)")


def _findings_of(fleet: Fleet, roster: Roster) -> dict[Key, Open]:
    # A removal is shown among the manager's findings, but told to the cluster's receivers.
    own = (each for each in fleet.findings if each.code is not Code.DOCUMENT_REMOVED)
    current = {Key("", each.code, each.subject): Open(each) for each in own}
    for place, each in removals(roster, fleet.at):
        current[Key(place, each.code, "")] = Open(each, roster[place].notify)
    for cluster in fleet.clusters:
        for each in cluster.findings:
            if not awaits_retry(each, cluster.status, fleet.at):
                chosen = roster.get(cluster.place, cluster).notify
                current[Key(cluster.place, each.code, each.subject)] = Open(each, chosen)
        for run in cluster.status.run_warnings:
            warning = run_warning(run.work, run.time, run.warnings)
            current[Key(cluster.place, warning.code, warning.subject)] = Open(warning, cluster.notify)
    receivers = {cluster.place: cluster.notify for cluster in fleet.clusters} if fleet.told_once else {}
    for place, each in fleet.told_once:
        current[Key(place, each.code, each.subject)] = Open(each, receivers.get(place, ()))
    return current


def _unknown(fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
    choosers: dict[str, list[str]] = {}
    for cluster in fleet.clusters:
        for name in unknown_receivers(cluster.notify, notifiers.keys()):
            choosers.setdefault(name, []).append(cluster.place)
    for name, clusters in sorted(choosers.items())[:_MOST_SHOWN]:
        message = f"the manager has no receiver {name}; spec.backup.notify names it in {', '.join(clusters)}"
        yield found(Code.RECEIVER_UNKNOWN, fleet.at, message, subject=name)
