"""A manager's notifications, one round at a time: observe the findings, save the ledger, send."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from uuid import uuid4

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.finding import Code, Finding, Severity, found
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.notify.ledger import Key, Open, delivered, message_of, notice_of, observe, owed
from bao_backup.core.notify.message import Kind, Message
from bao_backup.core.notify.pacing import Sent, is_due, retry_after, with_sent
from bao_backup.core.notify.receivers import unknown_receivers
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
_MOST_UNKNOWN = 20


@dataclass
class _Channel:
    """The state of one receiver. While a message is under way, only its thread writes here."""

    notifier: Notifier
    thread: threading.Thread | None = None
    accepted: Message | None = None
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
        store: keeps the ledger. It is not used while there is no receiver of messages.
        source: the sender, for people.
        clock: the time.
        log: gets a line, and the error if it is about one.
    """

    def __init__(
        self, store: LedgerStore, source: str, clock: Clock, log: Callable[[str, BaoBackupError | None], None]
    ) -> None:
        self._source, self._clock, self._log = source, clock, log
        self._ledger = SavedLedger(store, lambda error: log(error.message, error))
        self._channels: dict[str, _Channel] = {}
        self._began = self._synced = clock.monotonic()

    def step(self, fleet: Fleet, notifiers: Notifiers, *, alive: bool = True) -> list[Finding]:
        """Start the messages that are due, and return the findings about notifications themselves.

        Unless the manager's loop is `alive`, the ping stays out.
        """
        self._take(notifiers)
        idle = {name: channel for name, channel in self._channels.items() if not channel.busy}
        for name, channel in idle.items():
            self._record(name, channel)
        current, told = _findings_of(fleet), without_pings(notifiers)
        if told:
            self._observe(fleet, current, told)
        for name, channel in idle.items():
            if self._clock.monotonic() < channel.not_before:
                continue
            if channel.notifier.role.watches == "backup" and alive:
                self._ping(channel, fleet, current)
            elif name in told:
                notices = owed(self._ledger.entries, name, current, told.keys(), fleet.at)
                if is_due(channel.history, notices, self._clock.monotonic()):
                    self._start(
                        channel, message_of(self._ledger.entries, name, notices, self._source, fleet.at)
                    )
        return [*self._failing(fleet, notifiers), *_unknown(fleet, told)]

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

    def _observe(self, fleet: Fleet, current: Mapping[Key, Open], notifiers: Notifiers) -> None:
        ledger, now = self._ledger, self._clock.monotonic()
        if not ledger.loaded:
            self._sync()
        ledger.entries = observe(
            ledger.entries,
            current,
            notifiers.keys(),
            clusters={f"{each.namespace}/{each.name}" for each in fleet.clusters},
            unsure=_FORGOTTEN_BY_RESTART if now - self._began < SETTLE else (),
        )
        self._sync()

    def _sync(self) -> None:
        if self._ledger.trouble is None or self._clock.monotonic() - self._synced >= RETRY_STORE:
            self._ledger.sync()
            self._synced = self._clock.monotonic()

    def _ping(self, channel: _Channel, fleet: Fleet, current: Mapping[Key, Open]) -> None:
        kind = Kind.FAILURE if fleet.worst is Severity.CRITICAL else Kind.SUCCESS
        if channel.last_kind is None and not channel.failures:
            kind = Kind.START
        if kind is channel.last_kind and self._clock.monotonic() - channel.history[-1].at < PING_EVERY:
            return
        notices = tuple(notice_of(key.cluster, each) for key, (each, _) in current.items() if each.critical)
        message = Message(id=uuid4().hex, kind=kind, time=fleet.at, source=self._source, notices=notices)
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
                channel.accepted, channel.error, channel.failures = message, None, 0

        channel.thread = threading.Thread(target=send, name="notify", daemon=True)
        channel.thread.start()

    def _record(self, name: str, channel: _Channel) -> None:
        message, channel.accepted = channel.accepted, None
        if message is None:
            return
        channel.history = with_sent(channel.history, message.notices, self._clock.monotonic())
        channel.last_kind = message.kind
        if message.kind is Kind.FINDINGS:
            self._ledger.entries = delivered(self._ledger.entries, name, message.notices, message.time)
            self._log(f"told {name}: {message.title.removeprefix('bao-backup: ')}", None)

    def _failing(self, fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
        errors = {name: each for name, each in notifiers.items() if isinstance(each, BaoBackupError)}
        for name, channel in self._channels.items():
            if (error := channel.error) is not None and channel.failures >= _FAILURES_FOR_FINDING:
                errors[name] = error
        for name, error in errors.items():
            yield found(Code.RECEIVER_FAILING, fleet.at, str(error), remedy=error.hint, subject=name)
        if trouble := self._ledger.trouble:
            message = f"a restart may repeat or lose notifications: {trouble}"
            yield found(Code.RECEIVER_FAILING, fleet.at, message, remedy=trouble.hint, subject="(ledger)")


def _findings_of(fleet: Fleet) -> dict[Key, Open]:
    current = {Key("", each.code, each.subject): Open(each) for each in fleet.findings}
    for cluster in fleet.clusters:
        for each in cluster.findings:
            key = Key(f"{cluster.namespace}/{cluster.name}", each.code, each.subject)
            current[key] = Open(each, cluster.notify)
    return current


def _unknown(fleet: Fleet, notifiers: Notifiers) -> Iterator[Finding]:
    choosers: dict[str, list[str]] = {}
    for cluster in fleet.clusters:
        for name in unknown_receivers(cluster.notify, notifiers.keys()):
            choosers.setdefault(name, []).append(f"{cluster.namespace}/{cluster.name}")
    for name, clusters in sorted(choosers.items())[:_MOST_UNKNOWN]:
        message = f"the manager has no receiver {name}; spec.backup.notify names it in {', '.join(clusters)}"
        yield found(Code.RECEIVER_UNKNOWN, fleet.at, message, subject=name)
