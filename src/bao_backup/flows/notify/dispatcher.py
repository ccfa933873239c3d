"""Sends a manager's notifications in rounds: collect the findings, save the ledger, send."""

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

#: Seconds between pings.
PING_EVERY = 60.0
#: Seconds between retries of a failing ledger store.
RETRY_STORE = 30.0
#: A restarted manager needs this long to detect the findings below again. Until then, they stay open.
SETTLE = 60.0
_FORGOTTEN_BY_RESTART = (Code.WRITES_REFUSED, Code.RECEIVER_FAILING)
#: A single failed request is not a finding.
_FAILURES_FOR_FINDING = 2
#: The maximum number of manager findings shown per code, and of deliveries.
_MOST_SHOWN = 20


@dataclass
class _Channel:
    """The state of one receiver. While a message is in flight, only the sending thread writes to it."""

    notifier: Notifier
    thread: threading.Thread | None = None
    #: The message of the last attempt, until it is recorded. `error` has the outcome.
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
    """Sends each receiver its pending notifications. Each has its own thread, so none delays another.

    Args:
        store: persists the ledger and the roster of clusters.
        source: the sender's name in messages.
        clock: the time source.
        log: called with a line, and with the error if the line is about one.
        always_save: use the store even if there are no receivers.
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
        self._source = source
        self._clock = clock
        self._log = log
        self._ledger = SavedLedger(store, lambda error: log(error.message, error))
        self._channels: dict[str, _Channel] = {}
        self._began = self._synced = clock.monotonic()

    @property
    def deliveries(self) -> tuple[Delivery, ...]:
        """The recent attempts to deliver findings, oldest first. Consecutive failures appear once."""
        return tuple(self._deliveries)

    def step(self, fleet: Fleet, notifiers: Notifiers, *, alive: bool = True) -> list[Finding]:
        """Start sending the due messages. Returns the findings about receivers and removed clusters.

        Pings and summaries are only sent while the manager's loop is `alive`.
        """
        self._take(notifiers)
        idle = {name: channel for name, channel in self._channels.items() if not channel.busy}
        for name, channel in idle.items():
            self._record(name, channel)
        receivers = without_pings(notifiers)
        current = self._observe(fleet, receivers, stored=self._always or bool(notifiers))
        pending = {
            name: owed(self._ledger.entries, name, current, receivers.keys(), fleet.at) for name in receivers
        }
        failing = [name for name, notices in pending.items() if notices and self._refuses(name)]
        self._ledger.outages = follow_outages(self._ledger.outages, failing, fleet.at)
        for name, channel in idle.items():
            if self._clock.monotonic() < channel.not_before:
                continue
            if channel.notifier.role.watches == "backup" and alive:
                self._ping(channel, fleet, self._alarms(current, pending, fleet.at))
            elif name in receivers:
                notices = pending[name]
                if is_due(channel.history, notices, self._clock.monotonic()):
                    self._start(
                        channel, message_of(self._ledger.entries, name, notices, self._source, fleet.at)
                    )
                elif not notices and (probe := self._trial(name, channel, fleet.at)):
                    self._start(channel, probe)
                elif channel.notifier.role.summary and alive and fleet.clusters:
                    self._sum_up(name, channel, fleet, current, receivers)
        removed = worst_first(
            replace(finding, subject=cluster_name)
            for cluster_name, finding in removals(self._ledger.roster, fleet.at)
        )
        return [*removed[:_MOST_SHOWN], *self._failing(fleet, notifiers), *_unknown(fleet, receivers)]

    def wait(self, seconds: float) -> None:
        """Wait up to `seconds` for each message in flight."""
        for channel in self._channels.values():
            if channel.thread is not None:
                channel.thread.join(seconds)

    def _take(self, notifiers: Notifiers) -> None:
        """Keep one channel per usable receiver. A changed URL gets a new channel, without any backoff."""
        channels: dict[str, _Channel] = {}
        for name, notifier in notifiers.items():
            if isinstance(notifier, BaoBackupError):
                continue
            channel = self._channels.get(name)
            if channel is None or channel.notifier is not notifier:
                channel = _Channel(notifier)
            channels[name] = channel
        self._channels = channels

    def _observe(self, fleet: Fleet, told: Notifiers, *, stored: bool) -> dict[Key, Open]:
        """Update the roster and the ledger from the fleet. Returns the current findings."""
        ledger = self._ledger
        if stored and not ledger.loaded:
            self._sync()
        ledger.roster = follow(ledger.roster, fleet)
        current = _findings_of(fleet, ledger.roster)
        self._unseen -= {finding.code for finding in fleet.findings}
        clusters_by_name = cache(lambda: {cluster.place: cluster for cluster in fleet.clusters})
        ledger.entries = observe(
            ledger.entries,
            current,
            told.keys(),
            ending=lambda key, since: self._ending(key, since, clusters_by_name().get(key.cluster), fleet.at),
            unsure=self._unseen if self._clock.monotonic() - self._began < SETTLE else (),
        )
        if stored:
            self._sync()
        return current

    def _ending(
        self, key: Key, since: datetime, cluster: ClusterHealth | None, now: datetime
    ) -> State | None:
        """Return how a vanished finding ended, or None if there is no evidence that it has."""
        if cluster is not None:
            return ENDINGS[absence_of(key.code, since, cluster, now, key.subject)]
        if key.cluster:
            roster_entry = self._ledger.roster.get(key.cluster)
            return None if roster_entry is not None and not roster_entry.announced else State.REMOVED
        channel = self._channels.get(key.subject) if key.code == Code.RECEIVER_FAILING else None
        # After a restart, or with a new URL, failures count from zero: only an accepted message is evidence.
        is_resolved = (
            channel is None or channel.history or channel.notifier.role.watches not in {"", "backup"}
        )
        return State.RESOLVED if is_resolved else None

    def _trial(self, name: str, channel: _Channel, now: datetime) -> Message | None:
        """Build a probe for a receiver that was reported as failing to others, or return None.

        The probe says that its `ReceiverFailing` finding is resolved, which is true if it arrives.
        """
        key = Key("", Code.RECEIVER_FAILING, name)
        reports = (entries[key] for entries in self._ledger.entries.values() if key in entries)
        entry = next((report for report in reports if not report.ended), None)
        if entry is None or (channel.history and not channel.failures):
            return None
        notice = Notice(state=State.RESOLVED, severity=entry.severity, since=entry.since, **key._asdict())
        receiver_entries = self._ledger.entries.get(name, {}) | {key: replace(entry, ended=notice.state)}
        return message_of({name: receiver_entries}, name, (notice,), self._source, now)

    def _sync(self) -> None:
        """Sync the ledger with its store. A failing store is only retried at intervals."""
        if self._ledger.trouble is None or self._clock.monotonic() - self._synced >= RETRY_STORE:
            self._ledger.sync()
            self._synced = self._clock.monotonic()

    def _refuses(self, name: str) -> bool:
        """Whether the receiver is unusable, or its last delivery failed. An outage survives a restart."""
        channel = self._channels.get(name)
        return (
            channel is None or channel.failures > 0 or (name in self._ledger.outages and not channel.history)
        )

    def _alarms(
        self, current: Mapping[Key, Open], due: Mapping[str, Sequence[Notice]], now: datetime
    ) -> tuple[Notice, ...]:
        """Return the notices that fail the ping: ongoing critical findings, and undeliverable ones."""
        critical = [
            notice_of(key.cluster, finding)
            for key, (finding, _) in current.items()
            if finding.critical and key.code not in TOLD_ONCE
        ]
        outages = self._ledger.outages
        if undelivered := undeliverable(self._ledger.entries, due, outages, now):
            others = (
                notice
                for notice in undelivered
                if notice.severity != Severity.CRITICAL or notice.code in TOLD_ONCE
            )
            return (*critical, notice_of("", outage_finding(undelivered, outages)), *others)
        return tuple(critical)

    def _ping(self, channel: _Channel, fleet: Fleet, notices: tuple[Notice, ...]) -> None:
        """Send a start ping first, then success or failure at each interval, and whenever that changes."""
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
        """Send one summary per period, beginning with the period after it was configured."""
        period = channel.notifier.role.summary
        ledger = self._ledger
        start = period_start(period, fleet.at)
        if name not in ledger.summaries or ledger.summaries[name] > start:  # the clock may have been set back
            ledger.summaries = ledger.summaries | {name: start}
        if ledger.summaries[name] == start:
            return
        subscribed = [
            cluster for cluster in fleet.clusters if name in receivers_for(cluster.notify, told.keys())
        ]
        keys = (key for key in current if not subscribed or key in ledger.entries.get(name, {}))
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
            notices=tuple(sorted(notices, key=lambda notice: notice.severity != Severity.CRITICAL)),
            open=len(notices),
            summary=summary_of(subscribed or fleet.clusters, period, fleet.at),
        )
        self._start(channel, message)

    def _start(self, channel: _Channel, message: Message) -> None:
        def send() -> None:
            try:
                channel.notifier.send(message)
            except BaoBackupError as error:
                if channel.error is None or channel.error.why != error.why:
                    self._log(error.message, error)
                channel.error = error
                channel.failures += 1
                channel.not_before = self._clock.monotonic() + retry_after(channel.failures)
            else:
                channel.error = None
                channel.failures = 0
            channel.sent = message

        channel.thread = threading.Thread(target=send, name="notify", daemon=True)
        channel.thread.start()

    def _record(self, name: str, channel: _Channel) -> None:
        """Record the channel's finished attempt, if any, in the deliveries, its history and the ledger."""
        message = channel.sent
        channel.sent = None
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
            entries = self._ledger.entries.get(name, {})
            tracked = [
                notice
                for notice in message.notices
                if (notice.cluster, notice.code, notice.subject) in entries
            ]
            if tracked:
                self._ledger.entries = delivered(self._ledger.entries, name, tracked, message.time)
            self._log(f"notified {name}: {message.title.removeprefix('bao-backup: ')}", None)

    def _note(self, name: str, message: Message, error: BaoBackupError | None) -> None:
        """Add an attempt to `deliveries`. A failure replaces the receiver's preceding failure."""
        last = next((delivery for delivery in reversed(self._deliveries) if delivery.receiver == name), None)
        if error is not None and last is not None and last.error:
            self._deliveries.remove(last)
        notices = tuple((notice.cluster, notice.heading) for notice in message.notices)
        self._deliveries.append(Delivery(message.time, name, notices, error.why if error else ""))

    def _failing(self, fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
        """Yield a finding for each unusable or failing receiver, and for a failing ledger store."""
        errors = {name: error for name, error in notifiers.items() if isinstance(error, BaoBackupError)}
        for name, channel in self._channels.items():
            if (error := channel.error) is not None and channel.failures >= _FAILURES_FOR_FINDING:
                errors[name] = error
        for name, error in errors.items():
            yield found(Code.RECEIVER_FAILING, fleet.at, str(error), remedy=error.hint, subject=name)
        # An installation with only a ping may have no storage for a ledger.
        if (store_error := self._ledger.trouble) and without_pings(notifiers):
            message = f"a restart may repeat or lose notifications: {store_error}"
            yield found(Code.RECEIVER_FAILING, fleet.at, message, remedy=store_error.hint, subject="(ledger)")


def _findings_of(fleet: Fleet, roster: Roster) -> dict[Key, Open]:
    """Return all findings to notify, with their chosen receivers. Failures awaiting a retry are omitted."""
    # A removal is shown among the manager's findings, but sent to the cluster's receivers.
    manager_findings = (finding for finding in fleet.findings if finding.code is not Code.DOCUMENT_REMOVED)
    current = {Key("", finding.code, finding.subject): Open(finding) for finding in manager_findings}
    for cluster_name, finding in removals(roster, fleet.at):
        current[Key(cluster_name, finding.code, "")] = Open(finding, roster[cluster_name].notify)
    for cluster in fleet.clusters:
        for finding in cluster.findings:
            if not awaits_retry(finding, cluster.status, fleet.at):
                chosen = roster.get(cluster.place, cluster).notify
                current[Key(cluster.place, finding.code, finding.subject)] = Open(finding, chosen)
        for run in cluster.status.run_warnings:
            warning = run_warning(run.work, run.time, run.warnings)
            current[Key(cluster.place, warning.code, warning.subject)] = Open(warning, cluster.notify)
    receivers = {cluster.place: cluster.notify for cluster in fleet.clusters} if fleet.told_once else {}
    for cluster_name, finding in fleet.told_once:
        current[Key(cluster_name, finding.code, finding.subject)] = Open(
            finding, receivers.get(cluster_name, ())
        )
    return current


def _unknown(fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
    clusters_by_receiver: dict[str, list[str]] = {}
    for cluster in fleet.clusters:
        for name in unknown_receivers(cluster.notify, notifiers.keys()):
            clusters_by_receiver.setdefault(name, []).append(cluster.place)
    for name, clusters in sorted(clusters_by_receiver.items())[:_MOST_SHOWN]:
        message = f"the manager has no receiver {name}; spec.backup.notify names it in {', '.join(clusters)}"
        yield found(Code.RECEIVER_UNKNOWN, fleet.at, message, subject=name)
