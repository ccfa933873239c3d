"""The notifications of one run without a manager: the ping around it, and its findings afterwards."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping
from uuid import uuid4

from msgspec.structs import replace

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.finding import Code
from bao_backup.core.notify.ledger import Key, Open, delivered, message_of, notice_of, observe, owed
from bao_backup.core.notify.message import Kind, Message, State
from bao_backup.core.notify.runs import FAILURES, run_findings
from bao_backup.core.run.outcome import Result
from bao_backup.flows.notify.saved_ledger import SavedLedger
from bao_backup.ports import Clock
from bao_backup.ports.notifier import LedgerStore, Notifier, without_pings

_ATTEMPTS = 2


class RunNotifications:
    """Tells of one run of `command`. A receiver that fails goes to `warn`, and changes no outcome."""

    def __init__(
        self,
        command: str,
        notifiers: Mapping[str, Notifier],
        source: str,
        clock: Clock,
        warn: Callable[[BaoBackupError], None],
    ) -> None:
        self._command, self._notifiers, self._source = command, notifiers, source
        self._clock, self._warn = clock, warn
        self._start = threading.Thread(target=self._send_ping, args=(Kind.START,), daemon=True)

    def begin(self) -> None:
        """Ping the start, without waiting for it."""
        self._start.start()

    def end(
        self, result: Result, cluster: str, chosen: tuple[str, ...], store: LedgerStore, job: str
    ) -> None:
        """Tell each failure, the end of earlier findings, and what an earlier run could not deliver.

        If the cluster is not known, `job` tells its findings from those of other jobs.
        """
        subject = "" if cluster else job
        now, names = self._clock.now(), list(without_pings(self._notifiers))
        current = {
            Key(cluster, each.code, each.subject or subject): Open(
                replace(each, subject=each.subject or subject), chosen
            )
            for each in run_findings(self._command, result)
        }
        ledger, messages = SavedLedger(store, self._warn), {}
        if names:
            ledger.sync()
            failure = Key(cluster, FAILURES[self._command], subject)
            # Each failure is news. And a failed run says nothing about retention or credentials.
            for name, own in ledger.entries.items() if result.exit_code else ():
                ledger.entries = ledger.entries | {name: {k: v for k, v in own.items() if k != failure}}
            ledger.entries = observe(
                ledger.entries,
                current,
                names,
                ending=lambda key, _since: _ending(key, cluster),
                unsure=_unsure(result),
            )
            ledger.sync()
        for name in names:
            if notices := owed(ledger.entries, name, current, names, now):
                messages[name] = message_of(ledger.entries, name, notices, self._source, now)
        accepted: list[str] = []

        def tell(name: str) -> None:
            if self._send(name, messages[name]):
                accepted.append(name)

        def ping() -> None:
            self._start.join()
            self._send_ping(Kind.FAILURE if result.exit_code else Kind.SUCCESS, current.items())

        threads = [threading.Thread(target=tell, args=(name,), daemon=True) for name in messages]
        threads.append(threading.Thread(target=ping, daemon=True))
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        for name in accepted:
            ledger.entries = delivered(ledger.entries, name, messages[name].notices, now)
            ledger.sync()

    def _send_ping(self, kind: Kind, findings: Iterable[tuple[Key, Open]] = ()) -> None:
        # Each command has its own ping: a scrub that passes must not hide missing backups.
        for name in (name for name, each in self._notifiers.items() if each.role.watches == self._command):
            notices = tuple(notice_of(key.cluster, each.finding) for key, each in findings)
            now = self._clock.now()
            message = Message(id=uuid4().hex, kind=kind, time=now, source=self._source, notices=notices)
            self._send(name, message, 1 if kind is Kind.START else _ATTEMPTS)

    def _send(self, name: str, message: Message, attempts: int = _ATTEMPTS) -> bool:
        for left in reversed(range(attempts)):
            try:
                self._notifiers[name].send(message)
            except BaoBackupError as error:
                if not left:
                    self._warn(error)
            else:
                return True
        return False


def _unsure(result: Result) -> tuple[Code, ...]:
    """The findings of which this run shows nothing. A target that failed may still have a hold."""
    if result.exit_code:
        return tuple(Code)
    return (Code.CLUSTER_FORKED, Code.INVENTORY_DROPPED) if result.failed_targets else ()


def _ending(key: Key, cluster: str) -> State:
    """How a run for `cluster` ends an earlier finding. After a rename, it shows nothing of the old name."""
    return State.REMOVED if cluster and key.cluster not in {"", cluster} else State.RESOLVED
