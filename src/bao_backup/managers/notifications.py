"""The thread in which a manager sends notifications, apart from its loop."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from bao_backup.adapters.notify.receivers import Receivers
from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.health.manager import manager_down
from bao_backup.flows.notify.dispatcher import Dispatcher
from bao_backup.flows.notify.saved_ledger import MemoryStore
from bao_backup.managers.health import HealthBoard
from bao_backup.managers.logs import LineLog
from bao_backup.ports.notifier import LedgerStore, Notifiers, without_pings

#: The pause between rounds, in seconds. It grows with the fleet, so that rounds take little CPU time.
SHORTEST_PAUSE, LONGEST_PAUSE = 0.5, 15.0
_PAUSE_PER_CPU_SECOND = 200


class Notifications:
    """Sends the findings of a manager that leads. One that cannot lead tells only why.

    Args:
        receivers: who is told. They are read again in each round.
        source: the sender, for people.
        health: has the findings, and gets those about receivers.
        alive: whether the manager's loop runs.
        log: gets what was sent, and errors.
    """

    def __init__(
        self, receivers: Receivers, source: str, health: HealthBoard, alive: Callable[[], bool], log: LineLog
    ) -> None:
        self._receivers, self._source, self._health = receivers, source, health
        self._alive, self._log = alive, log
        self._leader: Dispatcher | None = None
        self._standby = Dispatcher(MemoryStore(), source, SystemClock(), self._write)
        self._obstacles: set[tuple[str, str]] = set()
        self._described = ""
        self._hung = 0

    @contextmanager
    def sending(self, store: LedgerStore, *, always: bool = False) -> Iterator[None]:
        """Send while the block runs. Its end waits for nothing: the ledger has what is owed.

        With `always`, the store remembers the clusters also while there is no receiver.
        """
        stop = threading.Event()
        new_term = partial(Dispatcher, store, self._source, SystemClock(), self._write, always=always)
        threading.Thread(target=self._run, args=(new_term, stop), name="notifications", daemon=True).start()
        try:
            yield
        finally:
            stop.set()

    def _run(self, new_term: Callable[[], Dispatcher], stop: threading.Event) -> None:
        pause, failure = SHORTEST_PAUSE, ""
        while not stop.wait(min(max(pause, SHORTEST_PAUSE), LONGEST_PAUSE)):
            try:
                notifiers = self._read_receivers()
                began = time.thread_time()
                self._step(new_term, notifiers)
                pause, failure = (time.thread_time() - began) * _PAUSE_PER_CPU_SECOND, ""
            except Exception as error:  # noqa: BLE001 - the next round may succeed; meanwhile no ping is sent
                known = (
                    error if isinstance(error, BaoBackupError) else InternalError.unforeseen("notify", error)
                )
                if known.message != failure:
                    self._write(failure := known.message, known)

    def _step(self, new_term: Callable[[], Dispatcher], notifiers: Notifiers) -> None:
        fleet = self._health.fleet()
        if fleet.leads:
            # Each term reads the ledger again: another replica may have led meanwhile.
            self._leader = self._leader or new_term()
            alive = self._alive()
            self._health.report("notify", self._leader.step(fleet, notifiers, alive=alive))
            self._health.deliveries = self._leader.deliveries
            # After the whole process was stopped, this thread may wake before the loop: ask twice.
            self._hung = 0 if alive else self._hung + 1
            self._health.report(
                "loop", [manager_down(fleet.at, "the manager's loop is stuck")] * (self._hung > 1)
            )
        elif self._leader is not None:
            self._leader = None
            self._health.report("notify", ())
            self._health.report("loop", ())
            return
        # Obstacles to leading are told once they have lasted for two rounds, and until they end.
        lasting = tuple(each for each in fleet.findings if (each.code, each.subject) in self._obstacles)
        self._obstacles = {(each.code, each.subject) for each in (lasting if fleet.leads else fleet.findings)}
        self._standby.step(Fleet(at=fleet.at, findings=lasting), without_pings(notifiers))

    def _read_receivers(self) -> Notifiers:
        notifiers = self._receivers.read()
        names = ", ".join(
            f"{name} (unusable: {each.message})" if isinstance(each, BaoBackupError) else name
            for name, each in notifiers.items()
        )
        if names != self._described:
            self._described = names
            self._log.write(f"receivers of notifications: {names or 'none'}")
        return notifiers

    def _write(self, words: str, error: BaoBackupError | None) -> None:
        self._log.write(words, reason=error.reason if error else "Notified", warning=bool(error), error=error)
