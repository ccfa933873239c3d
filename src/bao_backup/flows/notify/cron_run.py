"""The notifications of one run without a manager: pings at its start and end, and its findings."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from functools import partial
from typing import NamedTuple
from uuid import uuid4

from msgspec.structs import replace

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.cluster import loss_findings
from bao_backup.core.health.finding import (
    ONE_TIME_CODES,
    Code,
    CompleteCommands,
    leave_commands_unchanged,
    with_completed_commands,
)
from bao_backup.core.notify.ledger import (
    END_STATE_BY_ABSENCE,
    UNDELIVERABLE_AFTER,
    FindingKey,
    JobNotes,
    LedgerEntry,
    OpenFinding,
    build_message,
    build_notice,
    mark_delivered,
    outage_finding,
    pending_notices,
    undeliverable_notices,
    undelivered_by_job,
    update_ledger,
    update_outages,
)
from bao_backup.core.notify.message import Message, MessageKind, Notice, NoticeState
from bao_backup.core.notify.run_findings import FAILURE_CODE_BY_COMMAND, RunReport, run_findings
from bao_backup.core.notify.run_resolution import (
    backup_resolves_failure,
    classify_absence_after_run,
    update_job_notes,
)
from bao_backup.core.run.partial_success import failed_guarantees
from bao_backup.core.run.settings import Audience
from bao_backup.core.targets.emptied import is_primary_emptied
from bao_backup.flows.notify.saved_ledger import SavedLedger
from bao_backup.ports import Clock
from bao_backup.ports.notifier import LedgerStore, Notifiers, without_pings

_MAX_ATTEMPTS = 2
#: Fetching a safe takes days, and a message every night would teach people to ignore the backups' messages.
_SENT_ONCE = ONE_TIME_CODES | {Code.SAFE_OUTDATED}


class Job(NamedTuple):
    """One line of a crontab."""

    #: The subject of the job's findings while the cluster is unknown. It keeps them apart from the findings
    #: of other jobs.
    name: str
    store: LedgerStore
    #: The subject of the job's findings if the cluster is known, but the target has no name. It is the
    #: location given to `copy --into URL`.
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
        self._notifiers = {
            name: notifier for name, notifier in notifiers.items() if not isinstance(notifier, BaoBackupError)
        }
        # Unusable receivers only get pending messages if there is no usable one.
        self._receiver_names = list(without_pings(self._notifiers) or without_pings(notifiers))
        self._ledger = SavedLedger(job.store, warn)
        self._start_ping = threading.Thread(target=self._send_ping, args=(MessageKind.START,), daemon=True)

    @property
    def has_receivers(self) -> bool:
        """Whether anybody gets the findings. A ping tells only of a failure."""
        return bool(self._receiver_names)

    def begin(self) -> None:
        """Send the start ping in the background."""
        self._start_ping.start()

    def failed_copies(self) -> set[str]:
        """Return the targets that have an open `CopyFailed` finding in the ledger."""
        if self._receiver_names:
            self._ledger.sync()
        return self._targets_with_open_findings(Code.COPY_FAILED)

    def audience(self) -> Audience:
        """Return who learns of this run's warnings."""
        if not self._receiver_names:
            return Audience.TERMINAL
        self._ledger.sync()
        undelivered = {key.code for key in (self._ledger.job or JobNotes()).undelivered}
        return Audience.UNREACHED_RECEIVERS if Code.CLUSTER_RESTORED in undelivered else Audience.RECEIVERS

    def _targets_with_open_findings(self, *codes: Code) -> set[str]:
        return {
            self._target_name(key)
            for entries in self._ledger.entries.values()
            for key, entry in entries.items()
            if key.code in codes and not entry.ended
        }

    def _target_name(self, key: FindingKey) -> str:
        """Return the target that a finding is about, or "" if its subject only identifies this job."""
        return "" if key.subject in {self._job.name, self._job.subject} else key.subject

    def end(
        self,
        run: RunReport,
        cluster: str,
        chosen: tuple[str, ...],
        complete: CompleteCommands = leave_commands_unchanged,
        other_stores: Iterable[LedgerStore] = (),
    ) -> None:
        """Send the final ping, and notify receivers of new, resolved and previously undelivered findings.

        `cluster` is NAMESPACE/NAME, or empty if it is unknown. `chosen` holds the receivers that its document
        names. `complete` adds options to the commands that the findings suggest. `other_stores` holds the
        ledgers of the jobs whose undeliverable findings fail this job's ping, too.
        """
        subject = self._job.subject if cluster else self._job.name
        primary_label = "the copy target" if self._command == "copy" else "the primary target"
        raised = (*run_findings(run), *loss_findings(self._update_notes(run).holdings, primary_label))
        completed = (with_completed_commands(finding, cluster, complete) for finding in raised)
        findings = (replace(finding, subject=finding.subject or subject) for finding in completed)
        current = {
            FindingKey(cluster, finding.code, finding.subject): OpenFinding(finding, chosen)
            for finding in findings
        }
        if self._receiver_names:
            self._update_ledger(run, cluster, current)
        notices = tuple(build_notice(key.cluster, finding) for key, (finding, _) in current.items())
        # If no other receiver can be told what failed after the backup, the ping has to tell.
        is_partial = bool(failed_guarantees(run.result))
        is_unreported = not without_pings(self._notifiers) and is_partial
        has_failed = not run.result.succeeded or is_unreported

        def ping(alarms: tuple[Notice, ...] = ()) -> None:
            self._start_ping.join()
            if not self._ledger.store_error:  # a disk that hangs would delay the ping for each ledger
                alarms += tuple(self._other_outage_notices(other_stores))
            self._send_ping(
                MessageKind.FAILURE if has_failed or alarms else MessageKind.SUCCESS, alarms + notices
            )

        if run.result.succeeded and (is_partial or self._ledger.outages or self._ledger.store_error):
            outage_notices = self._send_pending(current, urgent=is_partial)
            ping(outage_notices)
        else:  # delivery cannot affect this ping, so it need not wait
            _run_concurrently((ping, partial(self._send_pending, current)))

    def _other_outage_notices(self, other_stores: Iterable[LedgerStore]) -> Iterator[Notice]:
        """Yield a notice for each other job with findings that have been undeliverable for too long."""
        for ledger in map(_load_other_ledger, other_stores):
            job = ledger.job or JobNotes()
            if undelivered := undelivered_by_job(ledger.entries, job, ledger.outages, self._clock.now()):
                outage = outage_finding(undelivered, ledger.outages)
                codes = ", ".join(sorted({key.code for key in undelivered}))
                yield build_notice("", replace(outage, message=f"{outage.message}; another job has {codes}"))

    def resolve_other_jobs(self, run: RunReport, cluster: str, other_stores: Iterable[LedgerStore]) -> None:
        """Resolve the failures of other cron jobs that this backup run shows to be fixed.

        Those jobs may run only weekly, so they would report the fix late. `other_stores` holds their ledgers,
        and only jobs with the same receivers are considered. Call this after `end`.
        """
        if not self._receiver_names or self._ledger.job is None or not run.result.succeeded:
            return
        emptied = {entry.target for entry in self._ledger.job.holdings if entry.lost_at}
        run = run._replace(primary_emptied="" in emptied)
        for ledger in map(_load_other_ledger, other_stores):
            if ledger.job is not None and ledger.job.receivers == self._job.receivers:
                self._resolve_failures(ledger, ledger.job, run, cluster, emptied)

    def _resolve_failures(
        self, ledger: SavedLedger, notes: JobNotes, run: RunReport, cluster: str, emptied: set[str]
    ) -> None:
        """End the failures in another job's ledger that this backup resolves, and notify the receivers.

        `notes` is that job's saved state. `emptied` names the targets that have lost their backups, whose
        failures stay open.
        """

        def is_resolved(key: FindingKey, entry: LedgerEntry) -> bool:
            comparable = key.cluster == cluster and key.subject not in emptied
            return comparable and backup_resolves_failure(run, key.code, key.subject, entry.since, notes)

        ledger.entries = {
            name: {
                key: replace(entry, ended=entry.ended or NoticeState.RESOLVED)
                if is_resolved(key, entry)
                else entry
                for key, entry in entries.items()
            }
            for name, entries in ledger.entries.items()
        }
        ledger.sync()
        # A receiver that has just failed would only delay the command again.
        names = [name for name in self._receiver_names if name not in self._ledger.outages]
        now = self._clock.now()
        self._deliver(
            ledger, {name: pending_notices(ledger.entries, name, {}, names, now) for name in names}, now
        )
        ledger.sync()

    def _update_notes(self, run: RunReport) -> JobNotes:
        """Update the job's notes from this run, and return them. Without receivers, none are kept."""
        if not self._receiver_names:
            return JobNotes()
        ledger = self._ledger
        ledger.sync()
        failing = self._targets_with_open_findings(
            Code.BACKUP_FAILING, Code.PRIMARY_TARGET_FAILING, Code.COPY_FAILED
        )
        ledger.job = replace(
            update_job_notes(ledger.job or JobNotes(), run, failing), receivers=self._job.receivers
        )
        return ledger.job

    def _update_ledger(self, run: RunReport, cluster: str, current: Mapping[FindingKey, OpenFinding]) -> None:
        ledger = self._ledger
        # Drop the entries of repeated failures, so that each failed run is notified.
        failures = {key for key in current if key.code == FAILURE_CODE_BY_COMMAND[self._command]}
        without_failures = {
            name: {key: entry for key, entry in entries.items() if key not in failures}
            for name, entries in ledger.entries.items()
        }
        ledger.entries = update_ledger(
            without_failures,
            current,
            self._receiver_names,
            end_state=lambda key, _since: self._end_state(key, run, cluster),
        )
        ledger.sync()

    def _end_state(self, key: FindingKey, run: RunReport, cluster: str) -> NoticeState | None:
        """Return how a vanished finding ended, or None if this run does not show that it has."""
        if cluster and key.cluster not in {"", cluster}:  # the cluster was renamed
            return NoticeState.REMOVED if run.result.succeeded else None
        return END_STATE_BY_ABSENCE[
            classify_absence_after_run(run, key.code, self._target_name(key), self._ledger.job or JobNotes())
        ]

    def _send_pending(
        self, current: Mapping[FindingKey, OpenFinding], *, urgent: bool = False
    ) -> tuple[Notice, ...]:
        """Send each receiver its pending notices, and record which receivers are failing.

        If some findings have been undeliverable for too long, returns one notice about that outage, which the
        caller sends with a failure ping. Otherwise returns (). If `urgent`, any outage is too long.
        """
        ledger = self._ledger
        now = self._clock.now()
        if not self._receiver_names:
            return ()
        pending = {
            name: pending_notices(ledger.entries, name, current, self._receiver_names, now, _SENT_ONCE)
            for name in self._receiver_names
        }
        accepted = self._deliver(ledger, pending, now)
        failing = [name for name in pending if pending[name] and name not in accepted]
        ledger.outages = update_outages(ledger.outages, failing, now)
        missed = undeliverable_notices(ledger.entries, pending, ledger.outages, now, timedelta())
        ledger.job = replace(
            ledger.job or JobNotes(),
            undelivered=tuple(FindingKey(notice.cluster, notice.code, notice.subject) for notice in missed),
            undelivered_at=now if missed else None,
        )
        ledger.sync()
        # Without a ledger, no later run would know how long the outage has lasted.
        timeout = timedelta() if urgent or ledger.store_error else UNDELIVERABLE_AFTER
        undelivered = undeliverable_notices(ledger.entries, pending, ledger.outages, now, timeout)
        return (build_notice("", outage_finding(undelivered, ledger.outages)),) if undelivered else ()

    def _deliver(
        self, ledger: SavedLedger, pending: Mapping[str, tuple[Notice, ...]], now: datetime
    ) -> list[str]:
        """Send each receiver its `pending` notices concurrently, and record the deliveries in `ledger`.

        Returns the names of the receivers that accepted their message.
        """
        accepted: list[str] = []

        def send_to(name: str) -> None:
            if self._send(name, build_message(ledger.entries, name, pending[name], self._source, now)):
                accepted.append(name)

        _run_concurrently(
            partial(send_to, name) for name in pending if pending[name] and name in self._notifiers
        )
        for name in accepted:
            ledger.entries = mark_delivered(ledger.entries, name, pending[name], now)
        return accepted

    def _send_ping(self, kind: MessageKind, notices: tuple[Notice, ...] = ()) -> None:
        # Each command has its own ping: a scrub that passes must not hide missing backups.
        for name, notifier in self._notifiers.items():
            if notifier.role.watches != self._command:
                continue
            now = self._clock.now()
            message = Message(id=uuid4().hex, kind=kind, time=now, source=self._source, notices=notices)
            self._send(name, message, 1 if kind is MessageKind.START else _MAX_ATTEMPTS)

    def _send(self, name: str, message: Message, attempts: int = _MAX_ATTEMPTS) -> bool:
        """Send a message, with retries. Returns whether it was accepted, and warns if it was not."""
        for retries_left in reversed(range(attempts)):
            try:
                self._notifiers[name].send(message)
            except BaoBackupError as error:
                if not retries_left:
                    self._warn(error)
            else:
                return True
        return False


def job_found_primary_emptied(backup_job: Job) -> bool:
    """Whether this backup job has found that the primary target lost its earlier backups."""
    ledger = _load_other_ledger(backup_job.store)
    return ledger.job is not None and is_primary_emptied(ledger.job.holdings)


def _load_other_ledger(store: LedgerStore) -> SavedLedger:
    ledger = SavedLedger(store, lambda _error: None)  # the job that owns it reports its errors
    ledger.sync()
    return ledger


def _run_concurrently(calls: Iterable[Callable[[], object]]) -> None:
    threads = [threading.Thread(target=call, daemon=True) for call in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
