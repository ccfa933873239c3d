"""The data of the audit report: which backups were taken and checked, and the measured RPO and RTO."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from itertools import groupby, pairwise
from math import inf

from msgspec.structs import replace

from bao_backup.core.attestations.predicates import DrilledBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, parse_key
from bao_backup.core.retention.holds import Hold, Release
from bao_backup.core.values import Moment, Value

#: The kinds of attestations that a report lists for each backup.
REPORTED_KINDS = (AttestationKind.VERIFIED, AttestationKind.OPENED, AttestationKind.DRILLED)
#: Why a backup is neither good nor bad.
RECEIPT_ARCHIVED = "not checked: its receipt or signature is archived"
#: Why a lost backup is not good.
ONLY_RECEIPT_LEFT = "it was deleted, and only its receipt remains"


class ReportedCheck(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One check of a backup: it was verified, opened or drilled."""

    kind: AttestationKind
    time: Moment
    passed: bool = True
    #: The id of the trusted key that signed the attestation. Empty without trusted keys.
    signed_by: str = ""
    #: Why it failed.
    message: str = ""
    #: The predicate of a drill, with its level and duration.
    drill: DrilledBackup | None = None
    #: Whether the backup is encrypted, and an identity decrypted it for this check.
    decrypted: bool = False


class ReportedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One backup, with its checks during the report period."""

    key: str
    #: The time of the data.
    taken: Moment
    size: int
    #: Empty if the receipt cannot be read.
    sha256: str = ""
    #: Whether it counts as good. If not, `why` has the reason.
    good: bool
    why: str = ""
    #: The id of the trusted key that signed the receipt. Empty without trusted keys.
    signed_by: str = ""
    #: The oldest first.
    findings: tuple[ReportedCheck, ...] = ()
    #: The id of the server's cluster, from the receipt.
    cluster_id: str = ""
    #: The Raft addresses of its servers, from the receipt.
    servers: tuple[str, ...] = ()
    #: When its object lock expires.
    locked_until: Moment | None = None
    #: It, or its receipt, is in an archive tier.
    archived: bool = False
    #: The key of the previous good backup, from the receipt.
    previous: str | None = None
    #: When it was deleted. None: it is stored.
    deleted: Moment | None = None

    @property
    def unknown(self) -> bool:
        """Whether the backup's state is unknown, because its receipt or signature is archived."""
        return self.why == RECEIPT_ARCHIVED

    @property
    def valid_checks(self) -> list[ReportedCheck]:
        """The checks that the backup passed after its last failed check of any kind."""
        failures = [check.time for check in self.findings if not check.passed]
        return [check for check in self.findings if all(check.time > failure for failure in failures)]


class RejectedAttestation(Value, frozen=True, kw_only=True):
    """An attestation that is invalid or untrusted, and does not count."""

    key: str
    why: str


class UnknownPeriod(Value, frozen=True, kw_only=True):
    """A period in which backups and their checks may have been deleted without a record."""

    start: Moment
    end: Moment
    #: The longest gap between two known good backups in the period.
    at_most_seconds: float


class RecoveryPoint(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The measured RPO: the longest time without a new good backup, outside the `unknown` periods.

    If no gap between two backups is on record, it is the upper bound that the known backups give.
    """

    seconds: float
    start: Moment
    #: The next good backup, or the time of the report.
    end: Moment
    #: The age of the newest good backup that is still stored.
    since_last_seconds: float
    #: The start of the measurement: that of the report period, or the oldest good backup if that is later.
    covered_since: Moment
    #: The good backup that the first gap starts with. It is the last one before the period, if there is one.
    first_backup: Moment
    #: The part of the report period before `covered_since`. Nothing is known about it.
    uncovered_seconds: float
    unknown: tuple[UnknownPeriod, ...] = ()

    @property
    def measured(self) -> bool:
        """Whether the longest gap is on record, and not only an upper limit."""
        return not any(period.start <= self.start < period.end for period in self.unknown)


class RecoveryTime(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The measured RTO: the longest recovery among the drills that passed."""

    seconds: float
    key: str
    time: Moment
    level: str


class Totals(Value, frozen=True, kw_only=True, omit_defaults=False):
    """How many backups were taken and checked during the report period."""

    taken: int
    good: int
    verified: int
    opened: int
    drilled: int
    #: Checks that failed.
    failed: int


class Report(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The audit report on one cluster's backups in one store."""

    location: str
    prefix: str
    since: Moment
    #: The time of the report.
    until: Moment
    #: The ids of the keys that the signatures were checked with. Empty: no signature was checked.
    trusted_keys: tuple[str, ...]
    totals: Totals
    #: None without a good backup.
    recovery_point: RecoveryPoint | None
    #: None if no drill passed.
    recovery_time: RecoveryTime | None
    #: The stored backups, newest first.
    backups: tuple[ReportedBackup, ...]
    rejected: tuple[RejectedAttestation, ...]
    #: How many backups are not listed, because they were taken and last checked before the report period.
    older: int = 0
    #: The current retention holds, whatever the backup's age.
    holds: tuple[Hold, ...] = ()
    #: What users accepted, unpinned and discarded during the report period, including deleted backups.
    releases: tuple[Release, ...] = ()
    #: The backups that exist only in the history, newest first.
    deleted: tuple[ReportedBackup, ...] = ()
    #: The last good backup before the report period, whether it is stored or deleted.
    last_before: ReportedBackup | None = None

    @property
    def known_backups(self) -> list[ReportedBackup]:
        """The stored and the deleted backups, and the last one before the period."""
        return [*self.backups, *self.deleted, *filter(None, [self.last_before])]

    @property
    def checks(self) -> list[tuple[ReportedBackup, ReportedCheck]]:
        """All checks, of stored and of deleted backups."""
        return [(backup, check) for backup in (*self.backups, *self.deleted) for check in backup.findings]


def merge_checks(backup: ReportedBackup, other: ReportedBackup) -> ReportedBackup:
    """Return `backup` with the checks from another record of the same backup added."""
    checks = {(check.time, check.kind, check.passed): check for check in (*other.findings, *backup.findings)}
    return replace(backup, findings=tuple(checks[key] for key in sorted(checks)))


def count_totals(backups: Iterable[ReportedBackup], since: datetime) -> Totals:
    """Count the backups and their checks. Of a backup taken before `since`, only the checks count."""
    backups = tuple(backups)
    taken = [backup for backup in backups if backup.taken >= since]
    checks = [check for backup in backups for check in backup.findings]

    def count_passed(kind: AttestationKind) -> int:
        return sum(
            any(check.kind is kind and check.passed for check in backup.findings) for backup in backups
        )

    return Totals(
        taken=len(taken),
        good=sum(backup.good for backup in taken),
        verified=count_passed(AttestationKind.VERIFIED),
        opened=count_passed(AttestationKind.OPENED),
        drilled=count_passed(AttestationKind.DRILLED),
        failed=sum(not check.passed for check in checks),
    )


def measure_recovery_point(
    backups: Sequence[ReportedBackup], since: datetime, now: datetime
) -> RecoveryPoint | None:
    """Measure the RPO, the longest gap between good backups, from both stored and deleted backups.

    Each receipt names the previous good backup. If these links do not connect two neighbours, backups in
    between may have been deleted without a record, so that gap counts as unknown. Returns None if no good
    backup is still stored.
    """
    good = _recovery_points(backups, now)
    stored_times = [backup.taken for backup in good if backup.deleted is None]
    previous_keys = {backup.key: backup.previous for backup in backups}
    unrecorded = {
        later.taken
        for earlier, later in pairwise(good)
        if not are_linked(previous_keys, earlier.key, later.key)
    }
    point = recovery_point_from_times([backup.taken for backup in good], since, now, unrecorded)
    if point is None or not stored_times:
        return None
    return replace(point, since_last_seconds=(now - stored_times[-1]).total_seconds())


def are_linked(previous_keys: Mapping[str, str | None], earlier: str, later: str) -> bool:
    """Whether the receipts' `previous` links lead from the later backup to the earlier, or past it."""
    seen = set()
    key = previous_keys.get(later)
    while key and key not in seen:
        if key == earlier or _parse_class_and_slot(key)[1] <= _parse_class_and_slot(earlier)[1]:
            return True
        seen.add(key)
        key = previous_keys.get(key)
    return False


def find_last_before(backups: Iterable[ReportedBackup], since: datetime) -> ReportedBackup | None:
    """Return the last good backup before the report period, or None."""
    return next(reversed(_recovery_points(backups, since)), None)


def _recovery_points(backups: Iterable[ReportedBackup], now: datetime) -> list[ReportedBackup]:
    """Return the good backups that count for the RPO, oldest first."""
    good = [backup for backup in backups if backup.good and backup.taken <= now]
    good = [backup for backup in good if _parse_class_and_slot(backup.key)[0] not in EXPLICIT_ONLY_KINDS]
    return sorted(good, key=lambda backup: backup.taken)


def _parse_class_and_slot(key: str) -> tuple[str, float]:
    """Return the class and the slot's timestamp from a backup's key. An invalid key sorts last."""
    name = parse_key(key, key.rpartition("/")[0])
    return (name.kind, name.taken.timestamp()) if name else ("", inf)


def recovery_point_from_times(
    good_times: Sequence[datetime], since: datetime, now: datetime, unrecorded: Container[datetime] = ()
) -> RecoveryPoint | None:
    """Measure the RPO from the times of the good backups, in any order. None if there are none.

    The last backup before `since` starts the first gap. The time since the last backup is a gap, too. The
    time before the oldest backup is not a gap, but uncovered. A gap that ends at a time in `unrecorded` may
    have contained backups that left no record.
    """
    times = sorted(time for time in good_times if time <= now)
    if not times:
        return None
    first_index = max((index for index, time in enumerate(times) if time < since), default=0)
    gaps = list(pairwise(times[first_index:]))
    recorded = [gap for gap in gaps if gap[1] not in unrecorded]
    current_gap = (times[-1], now)
    start, end = max([*(recorded or gaps), current_gap], key=lambda gap: gap[1] - gap[0])
    return RecoveryPoint(
        seconds=(end - start).total_seconds(),
        start=start,
        end=end,
        since_last_seconds=(now - times[-1]).total_seconds(),
        covered_since=max(since, times[0]),
        first_backup=times[first_index],
        uncovered_seconds=max((times[0] - since).total_seconds(), 0.0),
        unknown=tuple(_unknown_periods(gaps, unrecorded)),
    )


def _unknown_periods(
    gaps: Iterable[tuple[datetime, datetime]], unrecorded: Container[datetime]
) -> Iterator[UnknownPeriod]:
    """Merge consecutive gaps in which backups may have vanished without a record into periods.

    Each gap is the (start, end) between two good backups. `unrecorded` has the ends of the gaps in question.
    """
    for is_unrecorded, group in groupby(gaps, key=lambda gap: gap[1] in unrecorded):
        if is_unrecorded:
            consecutive = list(group)
            longest = max(end - start for start, end in consecutive)
            yield UnknownPeriod(
                start=consecutive[0][0], end=consecutive[-1][1], at_most_seconds=longest.total_seconds()
            )


def measure_recovery_time(backups: Iterable[ReportedBackup]) -> RecoveryTime | None:
    """Measure the RTO: the duration of the slowest drill that passed. Returns None if none passed.

    A drill that only reached the level `Loaded` counts only if no drill got further.
    """
    drills = [
        RecoveryTime(seconds=drill.seconds, key=backup.key, time=drill.time, level=drill.level)
        for backup in backups
        for drill in (check.drill for check in backup.findings)
        if drill is not None and drill.passed
    ]
    return max(drills, key=lambda drill: (drill.level != "Loaded", drill.seconds), default=None)
