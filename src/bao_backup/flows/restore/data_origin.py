"""Collects evidence of the origin of a settled leader's data: by comparing records, and by a marker."""

from __future__ import annotations

from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.server import LoginError, SnapshotDeniedError
from bao_backup.core.restore.data_origin import (
    Basis,
    Evidence,
    combine,
    describe_likeness,
    evidence_of_identity,
    evidence_of_marker,
    needs_neighbours,
)
from bao_backup.core.restore.preconditions import MARKER_PATH
from bao_backup.core.restore.settling import (
    HealthSample,
    Submitted,
    cannot_be_applied_yet,
    leadership_changed,
)
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison
from bao_backup.flows.restore.compare import StoredSnapshot, compare_with_server
from bao_backup.flows.restore.neighbours import Neighbours
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Detail

#: Samples between two comparisons of records, at first and at most: each comparison reads a whole snapshot.
FIRST_PAUSE, LONGEST_PAUSE = 3, 60
#: After so many failed comparisons the records count as unreadable.
FAILURES = 3
#: A leader serves no request while it applies a snapshot. One that has sent so many has applied what it will.
COMPARISONS = 3
#: How often a login is tried under one leadership: a server may lock out an account that fails too often.
LOGIN_ATTEMPTS = 3
_NOT_ASKED = Evidence(origin=DataOrigin.UNKNOWN, text="has not been checked yet")
#: Not "the backup": only the records show which snapshot was applied.
_SERVES = "serves restored data now; comparing it with the backup to confirm the restore"
#: From this size on, the comparison takes long, and people want to know that the outage is over.
_LARGE_BACKUP_BYTES = 100 * 1024**2
_NO_MARKER = f"no marker was written: the token lacks permission to update {MARKER_PATH}"


class EvidenceGatherer:
    """Collects evidence from leaders that settle after a snapshot was sent.

    Args:
        submitted: what was sent.
        backup: the same snapshot.
        before: the data from before the restore, where that was backed up.
        neighbours: the other backups of the backup's cluster.
        server: the cluster.
        context: of the run.
    """

    def __init__(
        self,
        submitted: Submitted,
        backup: StoredSnapshot,
        before: StoredSnapshot | None,
        *,
        neighbours: Neighbours,
        server: RestoreServer,
        context: RunContext,
    ) -> None:
        self._submitted = submitted
        self._backup = backup
        self._before = before
        self._neighbours = neighbours
        self._server = server
        self._context = context
        self._last: HealthSample | None = None
        self._why_not_compared = ""
        self._announced = False
        self._start_again()

    def _start_again(self) -> None:
        """Discard the evidence of an earlier leader: this one may have other data."""
        self._evidence = _NOT_ASKED
        #: Samples until records are compared again.
        self._due, self._pause = 0, FIRST_PAUSE
        self._logins = self._failures = self._comparisons = 0

    @property
    def missing(self) -> tuple[str, ...]:
        """The reasons why evidence is missing, for people."""
        if not self._why_not_compared:
            return ()
        no_marker = () if self._submitted.marker_until else (_NO_MARKER,)
        return (self._why_not_compared, *no_marker)

    def glance(self, sample: HealthSample) -> None:
        """Announce restored data at a leader that has not settled yet. No verdict rests on this look."""
        # A server that is about to seal itself may still look like a leader.
        if sample.leader is not None and not self._announced and not self._submitted.seals:
            self._announce(sample.leader, self._ask_for_marker(sample, sample.leader))

    def _announce(self, leader: Leader, evidence: Evidence) -> None:
        """Report once that a leader, which has just answered a request, has applied a snapshot."""
        if evidence.origin is DataOrigin.BACKUP and not self._announced:
            self._announced = True
            self._due = 0  # comparisons that failed while it applied the snapshot are no reason to wait
            message = f"{leader.address} {_SERVES}"
            is_large = self._backup.size >= _LARGE_BACKUP_BYTES
            self._context.reporter.report(message if is_large else Detail(message))

    def gather(self, sample: HealthSample) -> Evidence:
        """The evidence of a settled leader. Asks again only if it may have changed."""
        leader = sample.leader or sample.elsewhere
        assert leader is not None  # noqa: S101 - a settled one
        last, self._last = self._last, sample
        if last is None or leadership_changed(last, sample) or not _same_leader(last, sample):
            self._start_again()
        if self._evidence.origin is not DataOrigin.BACKUP:
            self._evidence = self._ask(sample, leader)
        return self._evidence

    def _ask(self, sample: HealthSample, leader: Leader) -> Evidence:
        other = evidence_of_identity(self._submitted, leader) or self._ask_for_marker(sample, leader)
        if other.origin is DataOrigin.BEFORE:
            return other
        if other.basis is Basis.MARKER:
            self._announce(leader, other)
        if cannot_be_applied_yet(self._submitted, sample):
            return Evidence(origin=DataOrigin.UNKNOWN, text="has not applied the snapshot yet")
        if self._due:
            self._due -= 1
            return self._evidence
        self._due = self._pause
        self._pause = min(2 * self._pause, LONGEST_PAUSE)
        try:
            evidence = self._ask_records(sample, leader, other)
        except InterruptedRunError:
            raise
        except BaoBackupError as error:
            return self._without_records(sample, other, error)
        self._why_not_compared = ""
        return evidence

    def _ask_records(self, sample: HealthSample, leader: Leader, other: Evidence) -> Evidence:
        """Compare the leader's records with the backup's. Raises if they cannot be read now."""

        def compare(neighbour: StoredSnapshot) -> RecordComparison:
            self._log_in(leader)
            return compare_with_server(self._server.bao, leader, self._backup, neighbour, self._context)

        self._log_in(leader)
        if other.origin is DataOrigin.UNKNOWN:
            # The login may have waited until the leader had applied the snapshot.
            other = self._ask_for_marker(sample, leader)
            if other.origin is DataOrigin.BEFORE:
                return other
        self._announce(leader, other)
        self._context.reporter.report(Detail(f"comparing the records of {leader.address} with the backup's"))
        records = compare_with_server(self._server.bao, leader, self._backup, self._before, self._context)
        self._comparisons += 1
        answers = self._submitted.accepted and self._comparisons >= COMPARISONS
        settled = sample.leader is not None and (
            answers or leadership_changed(self._submitted.before, sample)
        )
        evidence = combine(records, other, settled=settled)
        if evidence.origin is DataOrigin.BACKUP and needs_neighbours(records):
            rival = self._neighbours.find_rival(compare)
            # A few records that clients deleted may fit a neighbour by chance.
            if rival is not None and (rival.comparison.before_witnesses_held or records.much_changed):
                text = f"{evidence.text}: {describe_likeness(*rival)}"
                return Evidence(origin=DataOrigin.UNKNOWN, basis=Basis.RECORDS, text=text, final=True)
        return evidence

    def _without_records(self, sample: HealthSample, other: Evidence, error: BaoBackupError) -> Evidence:
        """The evidence after a failed comparison. The other evidence counts only if the failure lasts."""
        self._failures += 1
        self._why_not_compared = f"its records could not be compared: {error.summary}"
        refused, repeated = isinstance(error, LoginError | SnapshotDeniedError), self._failures >= FAILURES
        if other.origin is DataOrigin.BACKUP and (refused or repeated):
            return other
        # A store may recover, and a leader may still answer for the marker. A refusal stays.
        final = repeated and (sample.leader is None or (refused and not self._submitted.marker_until))
        return Evidence(origin=DataOrigin.UNKNOWN, text=self._why_not_compared, final=final)

    def _ask_for_marker(self, sample: HealthSample, leader: Leader) -> Evidence:
        """Evidence from the marker, until the marker expires."""
        found = None
        if self._context.clock.monotonic() < self._submitted.marker_until:
            try:
                found = self._server.bao.has_marker(leader)
            except BaoBackupError as error:
                return Evidence(origin=DataOrigin.UNKNOWN, text=f"does not respond ({error.why})")
        return evidence_of_marker(sample, found=found)

    def _log_in(self, leader: Leader) -> None:
        """Log in again if necessary, unless that has failed too often."""
        if self._logins < LOGIN_ATTEMPTS:
            self._logins += 1
            self._server.login.ensure(leader)
            self._logins = 0
        elif self._server.bao.login_facts(leader).known is False:
            raise LoginError(f"log in to {leader.address}", f"it was refused {self._logins} times")


def _same_leader(one: HealthSample, other: HealthSample) -> bool:
    if one.leader is None or other.leader is None:
        return one.leader_address == other.leader_address
    return one.led_by(other.leader)
