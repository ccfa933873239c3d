"""The notifications of one run without a manager: pings at its start and end, and its findings."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime, timedelta
from functools import partial
from typing import NamedTuple
from uuid import uuid4

from msgspec.structs import replace

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.cluster import loss_findings
from bao_backup.core.health.finding import Code, CompleteCommands, as_written, with_commands
from bao_backup.core.notify.ledger import (
    ENDINGS,
    UNDELIVERABLE_AFTER,
    Entry,
    JobNotes,
    Key,
    Open,
    delivered,
    follow_outages,
    message_of,
    notice_of,
    observe,
    outage_finding,
    owed,
    undeliverable,
)
from bao_backup.core.notify.message import Kind, Message, Notice, State
from bao_backup.core.notify.run_findings import FAILURES, RunReport, run_findings
from bao_backup.core.notify.run_resolution import absence_after, backup_disproves, notes_after
from bao_backup.core.targets.emptied import is_primary_emptied
from bao_backup.flows.notify.saved_ledger import SavedLedger
from bao_backup.ports import Clock
from bao_backup.ports.notifier import LedgerStore, Notifiers, without_pings

_ATTEMPTS = 2


class Job(NamedTuple):
    """One line of a crontab."""

    #: Distinguishes its findings from those of other jobs while the cluster is unknown.
    name: str
    store: LedgerStore
    #: Distinguishes them once the cluster is known, if the target has no name: the location of `copy --into
    #: URL`.
    subject: str = ""
    #: A checksum of the options that name its receivers, as in `JobNotes`.
    receivers: int = 0


class RunNotifications:
    """Sends the notifications for one run of `command`. Delivery errors only go to `warn`."""

    def __init__(
        self,
        command: str,
        notifiers: Notifiers,
        job: Job,
        source: str,
        clock: Clock,
        warn: Callable[[BaoBackupError], None],
    ) -> None:
        self._command = command
        self._job = job
        self._source = source
        self._clock = clock
        self._warn = warn
        self._usable = {
            name: notifier for name, notifier in notifiers.items() if not isinstance(notifier, BaoBackupError)
        }
        # Unusable receivers only get pending messages if there is no usable one.
        self._names = list(without_pings(self._usable) or without_pings(notifiers))
        self._ledger = SavedLedger(job.store, warn)
        self._start = threading.Thread(target=self._send_ping, args=(Kind.START,), daemon=True)

    def begin(self) -> None:
        """Send the start ping in the background."""
        self._start.start()

    def failed_copies(self) -> set[str]:
        """Return the targets that have an open `CopyFailed` finding in the ledger."""
        if self._names:
            self._ledger.sync()
        return self._subjects_of(Code.COPY_FAILED)

    def _subjects_of(self, *codes: Code) -> set[str]:
        return {
            self._target_of(key)
            for entries in self._ledger.entries.values()
            for key, entry in entries.items()
            if key.code in codes and not entry.ended
        }

    def _target_of(self, key: Key) -> str:
        """Return the target that a finding is about, or "" if its subject only identifies this job."""
        return "" if key.subject in {self._job.name, self._job.subject} else key.subject

    def end(
        self, run: RunReport, cluster: str, chosen: tuple[str, ...], complete: CompleteCommands = as_written
    ) -> None:
        """Send the final ping, and notify new, resolved and previously undelivered findings."""
        subject = self._job.subject if cluster else self._job.name
        primary_label = "the copy target" if self._command == "copy" else "the primary target"
        raised = (*run_findings(run), *loss_findings(self._take_notes(run).holdings, primary_label))
        completed = (with_commands(finding, cluster, complete) for finding in raised)
        findings = (replace(finding, subject=finding.subject or subject) for finding in completed)
        current = {Key(cluster, finding.code, finding.subject): Open(finding, chosen) for finding in findings}
        if self._names:
            self._observe(run, cluster, current)
        notices = tuple(notice_of(key.cluster, finding) for key, (finding, _) in current.items())

        def ping(alarms: tuple[Notice, ...] = ()) -> None:
            self._start.join()
            self._send_ping(
                Kind.FAILURE if run.result.exit_code or alarms else Kind.SUCCESS, alarms + notices
            )

        if run.result.succeeded and (self._ledger.outages or self._ledger.trouble):
            ping(self._tell(current))
        else:  # delivery cannot affect this ping, so it need not wait
            _at_once((ping, partial(self._tell, current)))

    def end_for_others(self, run: RunReport, cluster: str, others: Iterable[LedgerStore]) -> None:
        """After a backup's `end`, resolve the failures of other jobs, which may run only weekly."""
        if not self._names or self._ledger.job is None or not run.result.succeeded:
            return
        emptied = {entry.target for entry in self._ledger.job.holdings if entry.lost_at}
        run = run._replace(primary_emptied="" in emptied)
        for store in others:
            ledger = SavedLedger(store, lambda _error: None)  # the job that owns it reports its errors
            ledger.sync()
            if ledger.job is not None and ledger.job.receivers == self._job.receivers:
                self._end_failures(ledger, ledger.job, run, cluster, emptied)

    def _end_failures(
        self, ledger: SavedLedger, notes: JobNotes, run: RunReport, cluster: str, emptied: set[str]
    ) -> None:
        """End the failures in another job's ledger that this backup resolves, and notify the receivers."""

        def is_resolved(key: Key, entry: Entry) -> bool:
            comparable = key.cluster == cluster and key.subject not in emptied
            return comparable and backup_disproves(run, key.code, key.subject, entry.since, notes)

        ledger.entries = {
            name: {
                key: replace(entry, ended=entry.ended or State.RESOLVED) if is_resolved(key, entry) else entry
                for key, entry in entries.items()
            }
            for name, entries in ledger.entries.items()
        }
        ledger.sync()
        # A receiver that has just failed would only delay the command again.
        names = [name for name in self._names if name not in self._ledger.outages]
        now = self._clock.now()
        self._deliver(ledger, {name: owed(ledger.entries, name, {}, names, now) for name in names}, now)
        ledger.sync()

    def _take_notes(self, run: RunReport) -> JobNotes:
        """Update the job's notes from this run, and return them. Without receivers, none are kept."""
        if not self._names:
            return JobNotes()
        ledger = self._ledger
        ledger.sync()
        failing = self._subjects_of(Code.BACKUP_FAILING, Code.PRIMARY_TARGET_FAILING, Code.COPY_FAILED)
        ledger.job = replace(
            notes_after(ledger.job or JobNotes(), run, failing), receivers=self._job.receivers
        )
        return ledger.job

    def _observe(self, run: RunReport, cluster: str, current: Mapping[Key, Open]) -> None:
        ledger = self._ledger
        # Drop the entries of repeated failures, so that each failed run is notified.
        failures = {key for key in current if key.code == FAILURES[self._command]}
        without_failures = {
            name: {key: entry for key, entry in entries.items() if key not in failures}
            for name, entries in ledger.entries.items()
        }
        ledger.entries = observe(
            without_failures, current, self._names, ending=lambda key, _since: self._ending(key, run, cluster)
        )
        ledger.sync()

    def _ending(self, key: Key, run: RunReport, cluster: str) -> State | None:
        """Return how a vanished finding ended, or None if this run does not show that it has."""
        if cluster and key.cluster not in {"", cluster}:  # the cluster was renamed
            return State.REMOVED if run.result.succeeded else None
        return ENDINGS[absence_after(run, key.code, self._target_of(key), self._ledger.job or JobNotes())]

    def _tell(self, current: Mapping[Key, Open]) -> tuple[Notice, ...]:
        """Send the pending notices. Returns a notice that fails the ping if findings are undeliverable."""
        ledger = self._ledger
        now = self._clock.now()
        if not self._names:
            return ()
        pending = {name: owed(ledger.entries, name, current, self._names, now) for name in self._names}
        accepted = self._deliver(ledger, pending, now)
        failing = [name for name in pending if pending[name] and name not in accepted]
        ledger.outages = follow_outages(ledger.outages, failing, now)
        ledger.sync()
        # Without a ledger, no later run would know how long the outage has lasted.
        timeout = timedelta() if ledger.trouble else UNDELIVERABLE_AFTER
        undelivered = undeliverable(ledger.entries, pending, ledger.outages, now, timeout)
        return (notice_of("", outage_finding(undelivered, ledger.outages)),) if undelivered else ()

    def _deliver(
        self, ledger: SavedLedger, due: Mapping[str, tuple[Notice, ...]], now: datetime
    ) -> list[str]:
        """Send all messages concurrently, and record them. Returns the receivers that accepted theirs."""
        accepted: list[str] = []

        def send_to(name: str) -> None:
            if self._send(name, message_of(ledger.entries, name, due[name], self._source, now)):
                accepted.append(name)

        _at_once(partial(send_to, name) for name in due if due[name] and name in self._usable)
        for name in accepted:
            ledger.entries = delivered(ledger.entries, name, due[name], now)
        return accepted

    def _send_ping(self, kind: Kind, notices: tuple[Notice, ...] = ()) -> None:
        # Each command has its own ping: a scrub that passes must not hide missing backups.
        for name, notifier in self._usable.items():
            if notifier.role.watches != self._command:
                continue
            now = self._clock.now()
            message = Message(id=uuid4().hex, kind=kind, time=now, source=self._source, notices=notices)
            self._send(name, message, 1 if kind is Kind.START else _ATTEMPTS)

    def _send(self, name: str, message: Message, attempts: int = _ATTEMPTS) -> bool:
        """Send a message, with retries. Returns whether it was accepted, and warns if it was not."""
        for retries_left in reversed(range(attempts)):
            try:
                self._usable[name].send(message)
            except BaoBackupError as error:
                if not retries_left:
                    self._warn(error)
            else:
                return True
        return False


def found_primary_emptied(backup: Job) -> bool:
    """Whether this backup job has found that the primary target lost its earlier backups."""
    ledger = SavedLedger(backup.store, lambda _error: None)  # the job that owns it reports its errors
    ledger.sync()
    return ledger.job is not None and is_primary_emptied(ledger.job.holdings)


def _at_once(calls: Iterable[Callable[[], object]]) -> None:
    threads = [threading.Thread(target=call, daemon=True) for call in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
