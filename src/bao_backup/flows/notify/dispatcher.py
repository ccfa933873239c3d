"""Sends a manager's notifications in rounds: collect the findings, save the ledger, send."""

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
from bao_backup.core.health.finding import (
    ONE_TIME_CODES,
    Code,
    Finding,
    Severity,
    build_finding,
    with_completed_commands,
    worst_first,
)
from bao_backup.core.health.fleet import (
    ClusterHealth,
    Delivery,
    Fleet,
    Roster,
    removal_findings,
    update_roster,
)
from bao_backup.core.health.one_time_findings import saved_warnings_finding
from bao_backup.core.health.resolution import classify_absence
from bao_backup.core.notify.ledger import (
    END_STATE_BY_ABSENCE,
    FindingKey,
    OpenFinding,
    SentMessage,
    build_message,
    build_notice,
    mark_delivered,
    may_send_now,
    outage_finding,
    pending_notices,
    record_sent,
    retry_delay,
    undeliverable_notices,
    update_ledger,
    update_outages,
)
from bao_backup.core.notify.message import Message, MessageKind, Notice, NoticeState
from bao_backup.core.notify.receivers import select_receivers, unknown_receivers
from bao_backup.core.notify.summary import build_summary, period_start
from bao_backup.flows.notify.saved_ledger import SavedLedger
from bao_backup.ports import Clock
from bao_backup.ports.notifier import LedgerStore, Notifier, Notifiers, without_pings

#: Seconds between pings. It leaves a margin below Uptime Kuma's default heartbeat interval of 60.
PING_INTERVAL = 50.0
#: Seconds between retries of a failing ledger store.
STORE_RETRY_INTERVAL = 30.0
#: A restarted manager needs this long to detect the findings below again. Until then, they stay open.
SETTLE_SECONDS = 60.0
_IN_MEMORY_CODES = (Code.WRITES_REFUSED, Code.RECEIVER_FAILING)
#: A single failed request is not a finding.
_FAILURES_FOR_FINDING = 2
#: The maximum number of manager findings shown per code, and of deliveries.
_MAX_SHOWN = 20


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
    history: tuple[SentMessage, ...] = ()
    last_kind: MessageKind | None = None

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
        always_save: bool = False,
    ) -> None:
        self._always_save = always_save
        self._unsettled_codes = set(_IN_MEMORY_CODES)
        self._deliveries: deque[Delivery] = deque(maxlen=_MAX_SHOWN)
        self._source = source
        self._clock = clock
        self._log = log
        self._ledger = SavedLedger(store, lambda error: log(error.message, error))
        self._channels: dict[str, _Channel] = {}
        self._started_at = self._synced_at = clock.monotonic()

    @property
    def deliveries(self) -> tuple[Delivery, ...]:
        """The recent attempts to deliver findings, oldest first. Consecutive failures appear once."""
        return tuple(self._deliveries)

    def step(self, fleet: Fleet, notifiers: Notifiers, *, alive: bool = True) -> list[Finding]:
        """Start sending the due messages. Returns the findings about receivers and removed clusters.

        Pings and summaries are only sent while the manager's loop is `alive`.
        """
        self._update_channels(notifiers)
        idle = {name: channel for name, channel in self._channels.items() if not channel.busy}
        for name, channel in idle.items():
            self._record_outcome(name, channel)
        receivers = without_pings(notifiers)
        current = self._update_ledger(fleet, receivers, persist=self._always_save or bool(notifiers))
        pending = {
            name: pending_notices(self._ledger.entries, name, current, receivers.keys(), fleet.at)
            for name in receivers
        }
        failing = [name for name, notices in pending.items() if notices and self._is_failing(name)]
        self._ledger.outages = update_outages(self._ledger.outages, failing, fleet.at)
        for name, channel in idle.items():
            if self._clock.monotonic() < channel.not_before:
                continue
            if channel.notifier.role.watches == "backup" and alive:
                self._send_ping_if_due(channel, fleet, self._ping_failure_notices(current, pending, fleet.at))
            elif name in receivers:
                notices = pending[name]
                if may_send_now(channel.history, notices, self._clock.monotonic()):
                    self._send_in_background(
                        channel, build_message(self._ledger.entries, name, notices, self._source, fleet.at)
                    )
                elif not notices and (probe := self._build_recovery_probe(name, channel, fleet.at)):
                    self._send_in_background(channel, probe)
                elif channel.notifier.role.summary and alive and fleet.clusters:
                    self._send_summary_if_due(name, channel, fleet, current, receivers)
        removed = worst_first(
            replace(finding, subject=cluster_name)
            for cluster_name, finding in removal_findings(self._ledger.roster, fleet.at)
        )
        return [
            *removed[:_MAX_SHOWN],
            *self._failing_receiver_findings(fleet, notifiers),
            *_unknown_receiver_findings(fleet, receivers),
        ]

    def wait(self, seconds: float) -> None:
        """Wait up to `seconds` for each message in flight."""
        for channel in self._channels.values():
            if channel.thread is not None:
                channel.thread.join(seconds)

    def _update_channels(self, notifiers: Notifiers) -> None:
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

    def _update_ledger(
        self, fleet: Fleet, receivers: Notifiers, *, persist: bool
    ) -> dict[FindingKey, OpenFinding]:
        """Update the roster and the ledger from the fleet. Returns the current findings."""
        ledger = self._ledger
        if persist and not ledger.loaded:
            self._sync_ledger()
        ledger.roster = update_roster(ledger.roster, fleet)
        current = _collect_findings(fleet, ledger.roster)
        self._unsettled_codes -= {finding.code for finding in fleet.findings}
        clusters_by_name = cache(lambda: {cluster.full_name: cluster for cluster in fleet.clusters})
        ledger.entries = update_ledger(
            ledger.entries,
            current,
            receivers.keys(),
            end_state=lambda key, since: self._end_state(
                key, since, clusters_by_name().get(key.cluster), fleet.at
            ),
            unsettled_codes=self._unsettled_codes
            if self._clock.monotonic() - self._started_at < SETTLE_SECONDS
            else (),
        )
        if persist:
            self._sync_ledger()
        return current

    def _end_state(
        self, key: FindingKey, since: datetime, cluster: ClusterHealth | None, now: datetime
    ) -> NoticeState | None:
        """Return how a vanished finding ended, or None if there is no evidence that it has."""
        if cluster is not None:
            return END_STATE_BY_ABSENCE[classify_absence(key.code, since, cluster, now, key.subject)]
        if key.cluster:
            roster_entry = self._ledger.roster.get(key.cluster)
            return None if roster_entry is not None and not roster_entry.announced else NoticeState.REMOVED
        channel = self._channels.get(key.subject) if key.code == Code.RECEIVER_FAILING else None
        # After a restart, or with a new URL, failures count from zero: only an accepted message is evidence.
        is_resolved = (
            channel is None or channel.history or channel.notifier.role.watches not in {"", "backup"}
        )
        return NoticeState.RESOLVED if is_resolved else None

    def _build_recovery_probe(self, name: str, channel: _Channel, now: datetime) -> Message | None:
        """Build a message that tests whether the failing receiver `name` works again.

        The message says that the receiver's `ReceiverFailing` finding is resolved, which is true if it
        arrives. Returns None if the ledger has no such open finding, or if the receiver has accepted its last
        message.
        """
        key = FindingKey("", Code.RECEIVER_FAILING, name)
        reports = (entries[key] for entries in self._ledger.entries.values() if key in entries)
        entry = next((report for report in reports if not report.ended), None)
        if entry is None or (channel.history and not channel.failures):
            return None
        notice = Notice(
            state=NoticeState.RESOLVED, severity=entry.severity, since=entry.since, **key._asdict()
        )
        receiver_entries = self._ledger.entries.get(name, {}) | {key: replace(entry, ended=notice.state)}
        return build_message({name: receiver_entries}, name, (notice,), self._source, now)

    def _sync_ledger(self) -> None:
        """Sync the ledger with its store. A failing store is only retried at intervals."""
        if (
            self._ledger.store_error is None
            or self._clock.monotonic() - self._synced_at >= STORE_RETRY_INTERVAL
        ):
            self._ledger.sync()
            self._synced_at = self._clock.monotonic()

    def _is_failing(self, name: str) -> bool:
        """Whether the receiver is unusable, or its last delivery failed.

        After a restart, a receiver with a saved outage counts as failing until it accepts a message.
        """
        channel = self._channels.get(name)
        return (
            channel is None or channel.failures > 0 or (name in self._ledger.outages and not channel.history)
        )

    def _ping_failure_notices(
        self,
        current: Mapping[FindingKey, OpenFinding],
        pending: Mapping[str, Sequence[Notice]],
        now: datetime,
    ) -> tuple[Notice, ...]:
        """Return the notices to send with a failure ping, or () if the ping should report success.

        The ping reports failure for ongoing critical findings, and for findings that cannot be delivered to
        any receiver.
        """
        critical = [
            build_notice(key.cluster, finding)
            for key, (finding, _) in current.items()
            if finding.critical and key.code not in ONE_TIME_CODES
        ]
        outages = self._ledger.outages
        if undelivered := undeliverable_notices(self._ledger.entries, pending, outages, now):
            remaining_undelivered = (
                notice
                for notice in undelivered
                if notice.severity != Severity.CRITICAL or notice.code in ONE_TIME_CODES
            )
            return (*critical, build_notice("", outage_finding(undelivered, outages)), *remaining_undelivered)
        return tuple(critical)

    def _send_ping_if_due(self, channel: _Channel, fleet: Fleet, notices: tuple[Notice, ...]) -> None:
        """Send the dead man's ping if `PING_INTERVAL` has passed, or if its result has changed.

        The first ping reports the start. Later pings report failure if there are `notices`, and success
        otherwise. While it is unknown whether a cluster has a recent backup, no success is reported.
        """
        kind = MessageKind.FAILURE if notices else MessageKind.SUCCESS
        if channel.last_kind is None and not channel.failures:
            kind = MessageKind.START
        if kind is MessageKind.SUCCESS and any(cluster.unknown_because for cluster in fleet.clusters):
            return
        if kind is channel.last_kind and self._clock.monotonic() - channel.history[-1].at < PING_INTERVAL:
            return
        message = Message(id=uuid4().hex, kind=kind, time=fleet.at, source=self._source, notices=notices)
        self._send_in_background(channel, message)

    def _send_summary_if_due(
        self,
        name: str,
        channel: _Channel,
        fleet: Fleet,
        current: Mapping[FindingKey, OpenFinding],
        receivers: Notifiers,
    ) -> None:
        """Send the receiver `name` its daily or weekly summary, unless it already has this period's.

        A newly configured receiver gets its first summary when the next period begins.
        """
        period = channel.notifier.role.summary
        ledger = self._ledger
        start = period_start(period, fleet.at)
        if name not in ledger.summaries or ledger.summaries[name] > start:  # the clock may have been set back
            ledger.summaries = ledger.summaries | {name: start}
        if ledger.summaries[name] == start:
            return
        subscribed = [
            cluster
            for cluster in fleet.clusters
            if name in select_receivers(cluster.notify, receivers.keys())
        ]
        keys = (key for key in current if not subscribed or key in ledger.entries.get(name, {}))
        notices = [
            build_notice(key.cluster, current[key].finding, NoticeState.REMINDER)
            for key in keys
            if key.code not in ONE_TIME_CODES
        ]
        message = Message(
            id=f"msg_{uuid5(NAMESPACE_URL, f'{name} {self._source} {start}').hex}",
            kind=MessageKind.SUMMARY,
            time=fleet.at,
            source=self._source,
            notices=tuple(sorted(notices, key=lambda notice: notice.severity != Severity.CRITICAL)),
            open_count=len(notices),
            summary=build_summary(subscribed or fleet.clusters, period, fleet.at),
        )
        self._send_in_background(channel, message)

    def _send_in_background(self, channel: _Channel, message: Message) -> None:
        def send() -> None:
            try:
                channel.notifier.send(message)
            except BaoBackupError as error:
                if channel.error is None or channel.error.why != error.why:
                    self._log(error.message, error)
                channel.error = error
                channel.failures += 1
                channel.not_before = self._clock.monotonic() + retry_delay(channel.failures)
            else:
                channel.error = None
                channel.failures = 0
            channel.sent = message

        channel.thread = threading.Thread(target=send, name="notify", daemon=True)
        channel.thread.start()

    def _record_outcome(self, name: str, channel: _Channel) -> None:
        """Record the channel's finished attempt, if any, in the deliveries, its history and the ledger."""
        message = channel.sent
        channel.sent = None
        if message is not None and message.kind is MessageKind.FINDINGS:
            self._record_delivery(name, message, channel.error)
        if message is None or channel.error is not None:
            return
        if message.kind is MessageKind.SUMMARY:
            start = period_start(channel.notifier.role.summary, message.time)
            self._ledger.summaries = self._ledger.summaries | {name: start}
            self._log(f"sent the summary to {name}", None)
            return
        channel.history = record_sent(channel.history, message.notices, self._clock.monotonic())
        channel.last_kind = message.kind
        if message.kind is MessageKind.FINDINGS:
            entries = self._ledger.entries.get(name, {})
            tracked = [
                notice
                for notice in message.notices
                if (notice.cluster, notice.code, notice.subject) in entries
            ]
            if tracked:
                self._ledger.entries = mark_delivered(self._ledger.entries, name, tracked, message.time)
            self._log(f"notified {name}: {message.title.removeprefix('bao-backup: ')}", None)

    def _record_delivery(self, name: str, message: Message, error: BaoBackupError | None) -> None:
        """Add an attempt to `deliveries`. Of a receiver's consecutive failures, only the last is kept."""
        last = next((delivery for delivery in reversed(self._deliveries) if delivery.receiver == name), None)
        if error is not None and last is not None and last.error:
            self._deliveries.remove(last)
        notices = tuple((notice.cluster, notice.heading) for notice in message.notices)
        self._deliveries.append(Delivery(message.time, name, notices, error.why if error else ""))

    def _failing_receiver_findings(self, fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
        """Yield a finding for each unusable or failing receiver, and for a failing ledger store."""
        errors = {name: error for name, error in notifiers.items() if isinstance(error, BaoBackupError)}
        for name, channel in self._channels.items():
            if (error := channel.error) is not None and channel.failures >= _FAILURES_FOR_FINDING:
                errors[name] = error
        for name, error in errors.items():
            yield build_finding(Code.RECEIVER_FAILING, fleet.at, str(error), remedy=error.hint, subject=name)
        # An installation with only a ping may have no storage for a ledger.
        if (store_error := self._ledger.store_error) and without_pings(notifiers):
            message = f"a restart may repeat or lose notifications: {store_error}"
            yield build_finding(
                Code.RECEIVER_FAILING, fleet.at, message, remedy=store_error.hint, subject="(ledger)"
            )


def _collect_findings(fleet: Fleet, roster: Roster) -> dict[FindingKey, OpenFinding]:
    """Return all findings to notify, with their chosen receivers. Failures awaiting a retry are omitted."""
    # A removal is shown among the manager's findings, but sent to the cluster's receivers.
    manager_findings = (finding for finding in fleet.findings if finding.code is not Code.DOCUMENT_REMOVED)
    current = {
        FindingKey("", finding.code, finding.subject): OpenFinding(finding) for finding in manager_findings
    }
    for cluster_name, finding in removal_findings(roster, fleet.at):
        current[FindingKey(cluster_name, finding.code, "")] = OpenFinding(
            finding, roster[cluster_name].notify
        )
    for cluster in fleet.clusters:
        for finding in cluster.findings:
            if not awaits_retry(finding, cluster.status, fleet.at):
                chosen = roster.get(cluster.full_name, cluster).notify
                current[FindingKey(cluster.full_name, finding.code, finding.subject)] = OpenFinding(
                    finding, chosen
                )
        for run in cluster.status.run_warnings:
            warning = saved_warnings_finding(run)
            current[FindingKey(cluster.full_name, warning.code, warning.subject)] = OpenFinding(
                with_completed_commands(warning, cluster.full_name, fleet.complete), cluster.notify
            )
    receivers = (
        {cluster.full_name: cluster.notify for cluster in fleet.clusters} if fleet.one_time_findings else {}
    )
    for cluster_name, finding in fleet.one_time_findings:
        current[FindingKey(cluster_name, finding.code, finding.subject)] = OpenFinding(
            finding, receivers.get(cluster_name, ())
        )
    return current


def _unknown_receiver_findings(fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
    clusters_by_receiver: dict[str, list[str]] = {}
    for cluster in fleet.clusters:
        for name in unknown_receivers(cluster.notify, notifiers.keys()):
            clusters_by_receiver.setdefault(name, []).append(cluster.full_name)
    for name, clusters in sorted(clusters_by_receiver.items())[:_MAX_SHOWN]:
        message = f"the manager has no receiver {name}; spec.backup.notify names it in {', '.join(clusters)}"
        yield build_finding(Code.RECEIVER_UNKNOWN, fleet.at, message, subject=name)
