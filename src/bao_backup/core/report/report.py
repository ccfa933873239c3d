"""The report for an auditor: which backups were taken and proven, and the measured RPO and RTO."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from datetime import datetime
from itertools import groupby, pairwise
from math import inf

from msgspec.structs import replace

from bao_backup.core.attestations.predicates import DrilledBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import KINDS_BY_NAME, parse_key
from bao_backup.core.retention.holds import Hold, Release
from bao_backup.core.values import Moment, Value

#: The kinds of statements that a report lists for each backup.
REPORTED_KINDS = (AttestationKind.VERIFIED, AttestationKind.OPENED, AttestationKind.DRILLED)
#: Why a backup is neither good nor bad.
RECEIPT_ARCHIVED = "not checked: its receipt or signature is archived"


class Finding(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One check of a backup: it was verified, opened or drilled."""

    kind: AttestationKind
    time: Moment
    passed: bool = True
    #: The id of the trusted key that signed the statement. Empty without trusted keys.
    signed_by: str = ""
    #: Why it failed.
    message: str = ""
    #: The statement of a drill, with its level and its time.
    drill: DrilledBackup | None = None
    #: Whether the backup is encrypted, and an identity decrypted it for this check.
    decrypted: bool = False


class ReportedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One backup, and what was found out about it in the time of the report."""

    key: str
    #: The time of the data.
    taken: Moment
    size: int
    #: Empty if the receipt cannot be read.
    sha256: str = ""
    #: Whether it counts as good; else `why` not.
    good: bool
    why: str = ""
    #: The id of the trusted key that signed the receipt. Empty without trusted keys.
    signed_by: str = ""
    #: The oldest first.
    findings: tuple[Finding, ...] = ()
    #: The id of the server's cluster, from the receipt.
    cluster_id: str = ""
    #: The end of its object lock.
    locked_until: Moment | None = None
    #: It, or its receipt, is in an archive tier.
    archived: bool = False
    #: As in its receipt.
    previous: str | None = None
    #: When it was deleted. None: it is stored.
    deleted: Moment | None = None

    @property
    def unknown(self) -> bool:
        """Whether it is unknown if the backup is good."""
        return self.why == RECEIPT_ARCHIVED


class RejectedStatement(Value, frozen=True, kw_only=True):
    """An object beside a backup that claims something, and does not count."""

    key: str
    why: str


class UnknownPeriod(Value, frozen=True, kw_only=True):
    """A time in which backups may have been deleted without a record, with their checks."""

    start: Moment
    end: Moment
    #: The longest time between two good backups that are known in it.
    at_most_seconds: float


class RecoveryPoint(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The measured RPO: the longest time without a new good backup, outside the `unknown` periods.

    If no time between two backups is on record, it is the upper limit that the known backups set.
    """

    seconds: float
    start: Moment
    #: The next good backup, or the time of the report.
    end: Moment
    #: Since the last good backup that is stored.
    since_last_seconds: float
    #: Where the measurement begins: at the report's beginning, or later, at the oldest good backup.
    covered_since: Moment
    #: The part of the report's time before that. Nothing is known about it.
    uncovered_seconds: float
    unknown: tuple[UnknownPeriod, ...] = ()

    @property
    def measured(self) -> bool:
        """Whether the longest gap is on record, and not only an upper limit."""
        return not any(each.start <= self.start < each.end for each in self.unknown)


class RecoveryTime(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The measured RTO: the longest recovery among the drills that passed."""

    seconds: float
    key: str
    time: Moment
    level: str


class Totals(Value, frozen=True, kw_only=True, omit_defaults=False):
    """How many backups were taken in the time of the report, and how many were checked in it."""

    taken: int
    good: int
    verified: int
    opened: int
    drilled: int
    #: Checks that failed.
    failed: int


class Report(Value, frozen=True, kw_only=True, omit_defaults=False):
    """What the store proves about one cluster's backups."""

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
    #: Those that are stored, the newest first.
    backups: tuple[ReportedBackup, ...]
    rejected: tuple[RejectedStatement, ...]
    #: How many backups are not listed: they were taken, and last checked, before the report's time.
    older: int = 0
    #: What holds retention back now, whatever the backup's age.
    holds: tuple[Hold, ...] = ()
    #: What people accepted, unpinned and discarded in the report's time, also of deleted backups.
    releases: tuple[Release, ...] = ()
    #: The backups that only the history knows, the newest first.
    deleted: tuple[ReportedBackup, ...] = ()

    @property
    def checks(self) -> list[tuple[ReportedBackup, Finding]]:
        """All checks, of stored and of deleted backups."""
        return [(backup, each) for backup in (*self.backups, *self.deleted) for each in backup.findings]


def merged(one: ReportedBackup, other: ReportedBackup) -> ReportedBackup:
    """`one`, with the checks of another record of the same backup."""
    findings = {(each.time, each.kind): each for each in (*other.findings, *one.findings)}
    return replace(one, findings=tuple(findings[key] for key in sorted(findings)))


def totals(backups: Iterable[ReportedBackup], since: datetime) -> Totals:
    """Count the backups. An older backup counts only for what was found out about it since then."""
    backups = tuple(backups)
    taken = [backup for backup in backups if backup.taken >= since]
    findings = [finding for backup in backups for finding in backup.findings]

    def passed(kind: AttestationKind) -> int:
        return sum(any(f.kind is kind and f.passed for f in backup.findings) for backup in backups)

    return Totals(
        taken=len(taken),
        good=sum(backup.good for backup in taken),
        verified=passed(AttestationKind.VERIFIED),
        opened=passed(AttestationKind.OPENED),
        drilled=passed(AttestationKind.DRILLED),
        failed=sum(not finding.passed for finding in findings),
    )


def measure_recovery_point(
    known: Sequence[ReportedBackup], since: datetime, now: datetime
) -> RecoveryPoint | None:
    """Measure the RPO from stored and deleted backups. None if no good one is stored."""
    good = [each for each in known if each.good and each.taken <= now]
    good = sorted((each for each in good if _name(each.key)[0] not in KINDS_BY_NAME), key=lambda b: b.taken)
    stored = [each.taken for each in good if each.deleted is None]
    previous = {each.key: each.previous for each in known}

    def on_record(earlier: str, later: str) -> bool:
        """Whether the receipts lead from the later backup back to the earlier one, or beyond it."""
        seen = set()
        while (before := previous.get(later)) and before not in seen:
            if before == earlier or _name(before)[1] <= _name(earlier)[1]:
                return True
            seen.add(later := before)
        return False

    unrecorded = {b.taken for a, b in pairwise(good) if not on_record(a.key, b.key)}
    point = recovery_point([each.taken for each in good], since, now, unrecorded)
    return replace(point, since_last_seconds=(now - stored[-1]).total_seconds()) if point and stored else None


def _name(key: str) -> tuple[str, float]:
    """The class and the slot in a backup's key. Any other text is later than all backups."""
    name = parse_key(key, key.rpartition("/")[0])
    return (name.kind, name.taken.timestamp()) if name else ("", inf)


def recovery_point(
    good: Sequence[datetime], since: datetime, now: datetime, unrecorded: Container[datetime] = ()
) -> RecoveryPoint | None:
    """Measure the RPO from the times of the good backups, in any order. None without one.

    The last backup before `since` counts as the start of the first gap. The time since the last backup is a
    gap, too. The time before the oldest backup is none, but uncovered. The gaps that end at the times in
    `unrecorded` may have had backups.
    """
    times = sorted(time for time in good if time <= now)
    if not times:
        return None
    begun = max((index for index, time in enumerate(times) if time < since), default=0)
    gaps = list(pairwise(times[begun:]))
    recorded = [gap for gap in gaps if gap[1] not in unrecorded]
    start, end = max([*(recorded or gaps), (times[-1], now)], key=lambda gap: gap[1] - gap[0])
    return RecoveryPoint(
        seconds=(end - start).total_seconds(),
        start=start,
        end=end,
        since_last_seconds=(now - times[-1]).total_seconds(),
        covered_since=max(since, times[0]),
        uncovered_seconds=max((times[0] - since).total_seconds(), 0.0),
        unknown=tuple(_unknown_periods(gaps, unrecorded)),
    )


def _unknown_periods(
    gaps: Iterable[tuple[datetime, datetime]], unrecorded: Container[datetime]
) -> Iterator[UnknownPeriod]:
    for unknown, in_a_row in groupby(gaps, key=lambda gap: gap[1] in unrecorded):
        if unknown:
            run = list(in_a_row)
            longest = max(end - start for start, end in run)
            yield UnknownPeriod(start=run[0][0], end=run[-1][1], at_most_seconds=longest.total_seconds())


def recovery_time(backups: Iterable[ReportedBackup]) -> RecoveryTime | None:
    """Measure the RTO: the longest recovery of the drills that came furthest. None if no drill passed."""
    drills = [
        RecoveryTime(seconds=drill.seconds, key=backup.key, time=drill.time, level=drill.level)
        for backup in backups
        for drill in (finding.drill for finding in backup.findings)
        if drill is not None and drill.passed
    ]
    return max(drills, key=lambda drill: (drill.level != "Loaded", drill.seconds), default=None)
