"""The thread in which a manager sends notifications, independently of its reconcile loop."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from bao_backup.adapters.notify.receivers import Receivers
from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.health.manager import manager_down_finding
from bao_backup.flows.notify.dispatcher import Dispatcher
from bao_backup.flows.notify.saved_ledger import MemoryLedgerStore
from bao_backup.managers.health_board import HealthBoard
from bao_backup.managers.logs import LineLog
from bao_backup.ports.notifier import LedgerStore, Notifiers, without_pings

#: The limits of the delay between rounds, in seconds. It grows with the fleet, to keep CPU usage low.
MIN_ROUND_DELAY = 0.5
MAX_ROUND_DELAY = 15.0
_DELAY_PER_CPU_SECOND = 200


class Notifications:
    """Sends the leader's findings. A manager that is not the leader only reports what keeps it from leading.

    Args:
        receivers: the receivers, which are reloaded in each round.
        source: the sender's name in messages.
        health: supplies the findings, and receives those about receivers.
        alive: whether the manager's loop is responsive.
        log: receives deliveries and errors.
    """

    def __init__(
        self, receivers: Receivers, source: str, health: HealthBoard, alive: Callable[[], bool], log: LineLog
    ) -> None:
        self._receivers = receivers
        self._source = source
        self._health = health
        self._alive = alive
        self._log = log
        self._leader_dispatcher: Dispatcher | None = None
        self._standby_dispatcher = Dispatcher(MemoryLedgerStore(), source, SystemClock(), self._write_log)
        self._standby_finding_keys: set[tuple[str, str]] = set()
        self._logged_receivers = ""
        self._hung_rounds = 0

    @contextmanager
    def sending(self, store: LedgerStore, *, always_save: bool = False) -> Iterator[None]:
        """Send notifications in a background thread for the duration of the block.

        Leaving the block does not wait for unsent messages, because the ledger in `store` records them. With
        `always_save`, the roster of backed-up clusters is saved even if there are no receivers.
        """
        stop = threading.Event()
        create_dispatcher = partial(
            Dispatcher, store, self._source, SystemClock(), self._write_log, always_save=always_save
        )
        threading.Thread(
            target=self._run, args=(create_dispatcher, stop), name="notifications", daemon=True
        ).start()
        try:
            yield
        finally:
            stop.set()

    def _run(self, create_dispatcher: Callable[[], Dispatcher], stop: threading.Event) -> None:
        """Send the due notifications periodically until `stop` is set. A repeated error is logged once."""
        delay = MIN_ROUND_DELAY
        last_error_message = ""
        while not stop.wait(min(max(delay, MIN_ROUND_DELAY), MAX_ROUND_DELAY)):
            try:
                notifiers = self._read_receivers()
                cpu_start = time.thread_time()
                self._step(create_dispatcher, notifiers)
                delay = (time.thread_time() - cpu_start) * _DELAY_PER_CPU_SECOND
                last_error_message = ""
            except Exception as error:  # noqa: BLE001 - the next round may succeed; meanwhile no ping is sent
                failure = (
                    error
                    if isinstance(error, BaoBackupError)
                    else InternalError.from_exception("notify", error)
                )
                if failure.message != last_error_message:
                    last_error_message = failure.message
                    self._write_log(failure.message, failure)

    def _step(self, create_dispatcher: Callable[[], Dispatcher], notifiers: Notifiers) -> None:
        """Start sending the notifications that are currently due.

        While this manager is the leader, the leader dispatcher sends all findings. The standby dispatcher
        only sends findings about the manager that arose while it was not the leader, such as a denied Lease.
        """
        fleet = self._health.fleet()
        if fleet.is_leader:
            # Each leadership term reloads the ledger, because another replica may have led meanwhile.
            self._leader_dispatcher = self._leader_dispatcher or create_dispatcher()
            alive = self._alive()
            self._health.report("notify", self._leader_dispatcher.step(fleet, notifiers, alive=alive))
            self._health.deliveries = self._leader_dispatcher.deliveries
            # After the process was suspended, this thread may wake before the loop, so require two rounds.
            self._hung_rounds = 0 if alive else self._hung_rounds + 1
            loop_findings = (
                [manager_down_finding(fleet.at, "the manager's loop is stuck")]
                if self._hung_rounds > 1
                else []
            )
            self._health.report("loop", loop_findings)
        elif self._leader_dispatcher is not None:
            self._leader_dispatcher = None
            self._health.report("notify", ())
            self._health.report("loop", ())
            return
        # A standby's findings are sent once they have lasted for two rounds. They are tracked until they
        # end, even if it becomes the leader.
        persistent = tuple(
            finding
            for finding in fleet.findings
            if (finding.code, finding.subject) in self._standby_finding_keys
        )
        tracked = persistent if fleet.is_leader else fleet.findings
        self._standby_finding_keys = {(finding.code, finding.subject) for finding in tracked}
        self._standby_dispatcher.step(Fleet(at=fleet.at, findings=persistent), without_pings(notifiers))

    def _read_receivers(self) -> Notifiers:
        """Reload the receivers, and log them if they have changed."""
        notifiers = self._receivers.read()
        names = ", ".join(
            f"{name} (unusable: {notifier.message})" if isinstance(notifier, BaoBackupError) else name
            for name, notifier in notifiers.items()
        )
        if names != self._logged_receivers:
            self._logged_receivers = names
            self._log.write(f"receivers of notifications: {names or 'none'}")
        return notifiers

    def _write_log(self, message: str, error: BaoBackupError | None) -> None:
        self._log.write(
            message, reason=error.reason if error else "Notified", warning=bool(error), error=error
        )
