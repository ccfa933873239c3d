"""Collects evidence of the origin of a settled leader's data: by comparing records, and by a marker."""

from msgspec.structs import replace

from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.server import LoginError, SnapshotDeniedError
from bao_backup.core.restore.data_origin import (
    NOT_COMPARED_PREFIX,
    Basis,
    Evidence,
    combine_evidence,
    describe_similarity,
    evidence_from_cluster_id,
    evidence_from_marker,
    needs_neighbour_check,
)
from bao_backup.core.restore.preconditions import MARKER_PATH
from bao_backup.core.restore.settling import (
    HealthSample,
    SubmittedSnapshot,
    index_rules_out_restore,
    leadership_changed,
)
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison
from bao_backup.flows.restore.compare import StoredSnapshot, compare_with_server
from bao_backup.flows.restore.neighbours import Neighbours
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Detail

#: The backoff between two comparisons of records, in health samples. Each comparison reads a whole snapshot.
INITIAL_BACKOFF_SAMPLES = 3
MAX_BACKOFF_SAMPLES = 60
#: After this many failed comparisons the records count as unreadable.
MAX_FAILED_COMPARISONS = 3
#: A leader serves no requests while it applies a snapshot, so after this many comparisons none is pending.
COMPARISONS_UNTIL_SETTLED = 3
#: How often a login is tried under one leadership: a server may lock out an account that fails too often.
MAX_LOGIN_ATTEMPTS = 3
_NOT_CHECKED = Evidence(origin=DataOrigin.UNKNOWN, text="has not been checked yet")
#: Says "restored data", not "the backup": only the records show which snapshot was applied.
_SERVING_MESSAGE = "serves restored data now; comparing it with the backup to confirm the restore"
#: From this size on, the comparison is slow, so the end of the outage is reported before it.
_LARGE_BACKUP_BYTES = 100 * 1024**2
_NO_MARKER_MESSAGE = f"no marker was written: the token lacks permission to update {MARKER_PATH}"


class EvidenceGatherer:
    """Collects evidence from leaders that settle after a snapshot was sent.

    Args:
        submitted: the submission of the snapshot.
        backup: the snapshot that was sent.
        before: the data from before the restore, if it was backed up.
        neighbours: the other backups of the backup's cluster.
        server: the cluster being restored.
        context: the run's context.
    """

    def __init__(
        self,
        submitted: SubmittedSnapshot,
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
        self._last_sample: HealthSample | None = None
        self._why_not_compared = ""
        self._announced = False
        self._reset()

    def _reset(self) -> None:
        """Discard the evidence and counters of the previous leader, whose data may differ."""
        self._evidence = _NOT_CHECKED
        #: Samples until records are compared again.
        self._samples_to_skip = 0
        self._backoff_samples = INITIAL_BACKOFF_SAMPLES
        self._failed_logins = 0
        self._failed_comparisons = 0
        self._comparisons = 0

    @property
    def missing_reasons(self) -> tuple[str, ...]:
        """Messages that explain why evidence is missing."""
        if not self._why_not_compared:
            return ()
        no_marker = () if self._submitted.marker_expiry else (_NO_MARKER_MESSAGE,)
        return (self._why_not_compared, *no_marker)

    def announce_early(self, sample: HealthSample) -> None:
        """Tell the user as soon as the marker shows restored data, even before the cluster has settled.

        This is only a progress message. It does not affect the verdict.
        """
        # A server that is about to seal itself may still look like a leader.
        if sample.leader is not None and not self._announced and not self._submitted.may_seal:
            self._announce(sample.leader, self._check_marker(sample, sample.leader))

    def _announce(self, leader: Leader, evidence: Evidence) -> None:
        """Report, at most once, that the leader serves restored data, if `evidence` shows that."""
        if evidence.origin is DataOrigin.BACKUP and not self._announced:
            self._announced = True
            # Comparisons that failed while the leader applied the snapshot are no reason to back off.
            self._samples_to_skip = 0
            message = f"{leader.address} {_SERVING_MESSAGE}"
            is_large = self._backup.size >= _LARGE_BACKUP_BYTES
            self._context.reporter.report(message if is_large else Detail(message))

    def gather(self, sample: HealthSample) -> Evidence:
        """Return the evidence for a settled leader. Queries it only if the evidence may have changed."""
        leader = sample.leader or sample.forwarding_standby
        assert leader is not None  # noqa: S101 - the cluster has settled
        previous = self._last_sample
        self._last_sample = sample
        if previous is None or leadership_changed(previous, sample) or not _same_leader(previous, sample):
            self._reset()
        if self._evidence.origin is not DataOrigin.BACKUP:
            self._evidence = self._query_leader(sample, leader)
        return self._evidence

    def _query_leader(self, sample: HealthSample, leader: Leader) -> Evidence:
        """Query the leader for evidence of whether it has the backup's data or its old data.

        The cheap checks come first: the cluster id, the marker and the Raft index. Comparing records reads a
        whole snapshot, so it is repeated with exponential backoff. In between, the previous evidence is
        returned.
        """
        indirect = evidence_from_cluster_id(self._submitted, leader) or self._check_marker(sample, leader)
        if indirect.origin is DataOrigin.BEFORE:
            return indirect
        if indirect.basis is Basis.MARKER:
            self._announce(leader, indirect)
        if index_rules_out_restore(self._submitted, sample):
            return Evidence(origin=DataOrigin.UNKNOWN, text="has not applied the snapshot yet")
        if self._samples_to_skip:
            self._samples_to_skip -= 1
            return self._evidence
        self._samples_to_skip = self._backoff_samples
        self._backoff_samples = min(2 * self._backoff_samples, MAX_BACKOFF_SAMPLES)
        try:
            evidence = self._server.login.read_with_any(
                lambda: self._compare_records(sample, leader, indirect)
            )
        except InterruptedRunError:
            raise
        except BaoBackupError as error:
            return self._handle_failed_comparison(sample, indirect, error)
        self._why_not_compared = ""
        return evidence

    def _compare_records(self, sample: HealthSample, leader: Leader, indirect: Evidence) -> Evidence:
        """Compare the leader's records with the backup's. Raises if they cannot be read now.

        `indirect` is the evidence from the cluster id or the marker.
        """

        def compare(neighbour: StoredSnapshot) -> RecordComparison:
            self._log_in(leader)
            return compare_with_server(self._server.bao, leader, self._backup, neighbour, self._context)

        self._log_in(leader)
        if indirect.origin is DataOrigin.UNKNOWN:
            # The login may have waited until the leader had applied the snapshot.
            indirect = self._check_marker(sample, leader)
            if indirect.origin is DataOrigin.BEFORE:
                return indirect
        self._announce(leader, indirect)
        self._context.reporter.report(Detail(f"comparing the records of {leader.address} with the backup's"))
        records = compare_with_server(self._server.bao, leader, self._backup, self._before, self._context)
        self._comparisons += 1
        is_responsive = self._submitted.accepted and self._comparisons >= COMPARISONS_UNTIL_SETTLED
        settled = sample.leader is not None and (
            is_responsive or leadership_changed(self._submitted.before, sample)
        )
        evidence = combine_evidence(records, indirect, settled=settled)
        if evidence.origin is DataOrigin.BACKUP and needs_neighbour_check(records):
            better_match = self._neighbours.find_better_match(compare)
            # A few records that clients deleted may fit a neighbour by chance.
            if better_match is not None and (
                better_match.comparison.before_witnesses_held or records.has_many_changes
            ):
                text = f"{evidence.text}: {describe_similarity(*better_match)}"
                return Evidence(origin=DataOrigin.UNKNOWN, basis=Basis.RECORDS, text=text, final=True)
        return evidence

    def _handle_failed_comparison(
        self, sample: HealthSample, indirect: Evidence, error: BaoBackupError
    ) -> Evidence:
        """Count a failed comparison of records, and return the evidence that is available without it.

        `indirect` is the evidence from the cluster id or the marker. It suffices to confirm the restore only
        if access to the records is denied, or comparisons keep failing. Otherwise the origin of the data is
        unknown.
        """
        self._failed_comparisons += 1
        self._why_not_compared = f"its records could not be compared: {error.summary}"
        denied = isinstance(error, LoginError | SnapshotDeniedError)
        repeated = self._failed_comparisons >= MAX_FAILED_COMPARISONS
        if indirect.origin is DataOrigin.BACKUP and (denied or repeated):
            return indirect if denied else replace(indirect, doubt=NOT_COMPARED_PREFIX + error.summary)
        # A store may recover, and a leader may still respond about the marker. A denial is permanent.
        final = repeated and (sample.leader is None or (denied and not self._submitted.marker_expiry))
        return Evidence(origin=DataOrigin.UNKNOWN, text=self._why_not_compared, final=final)

    def _check_marker(self, sample: HealthSample, leader: Leader) -> Evidence:
        """Look up the marker on the leader. An expired marker gives no evidence."""
        has_marker = None
        if self._context.clock.monotonic() < self._submitted.marker_expiry:
            try:
                has_marker = self._server.bao.has_marker(leader)
            except BaoBackupError as error:
                return Evidence(origin=DataOrigin.UNKNOWN, text=f"does not respond ({error.why})")
        return evidence_from_marker(sample, found=has_marker)

    def _log_in(self, leader: Leader) -> None:
        """Log in again if the token is no longer valid.

        After MAX_LOGIN_ATTEMPTS refusals in a row, no further login is tried, and an invalid token raises
        LoginError. A timeout is no refusal: a leader answers no login while it loads the snapshot.
        """
        if self._failed_logins < MAX_LOGIN_ATTEMPTS:
            try:
                self._server.login.ensure(leader)
            except LoginError:
                self._failed_logins += 1
                raise
            self._failed_logins = 0
        elif not self._server.login.is_usable(leader):
            raise LoginError(f"log in to {leader.address}", f"it was refused {self._failed_logins} times")


def _same_leader(previous: HealthSample, current: HealthSample) -> bool:
    if previous.leader is None or current.leader is None:
        return previous.leader_address == current.leader_address
    return previous.is_led_by(current.leader)
