"""The report for an auditor: which backups were taken and proven, and the measured RPO and RTO."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime
from itertools import pairwise

from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.catalog.evidence import DrilledBackup
from bao_backup.core.catalog.holds import Hold, Release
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

    @property
    def unknown(self) -> bool:
        """Whether it is unknown if the backup is good."""
        return self.why == RECEIPT_ARCHIVED


class RejectedStatement(Value, frozen=True, kw_only=True):
    """An object beside a backup that claims something, and does not count."""

    key: str
    why: str


class RecoveryPoint(Value, frozen=True, kw_only=True):
    """The measured RPO: the longest time without a new good backup."""

    seconds: float
    start: Moment
    #: The next good backup, or the time of the report.
    end: Moment
    since_last_seconds: float
    #: Where the measurement begins: at the report's beginning, or later, at the oldest good backup.
    covered_since: Moment
    #: The part of the report's time before that. No backup in the store restores to it.
    uncovered_seconds: float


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
    #: The newest first.
    backups: tuple[ReportedBackup, ...]
    rejected: tuple[RejectedStatement, ...]
    #: How many backups are not listed: they were taken, and last checked, before the report's time.
    older: int = 0
    #: What holds retention back now, whatever the backup's age.
    holds: tuple[Hold, ...] = ()
    #: What people accepted and unpinned in the report's time, also of backups that are deleted since.
    releases: tuple[Release, ...] = ()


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


def recovery_point(good: Sequence[datetime], since: datetime, now: datetime) -> RecoveryPoint | None:
    """Measure the RPO from the times of the good backups, in any order.

    The last backup before `since` counts as the start of the first gap. The time since the last backup is a
    gap, too. The time before the oldest backup is none, but uncovered: retention may have deleted its
    backups. None without a good backup.
    """
    times = sorted(time for time in good if time <= now)
    if not times:
        return None
    begun = max((index for index, time in enumerate(times) if time < since), default=0)
    start, end = max(pairwise([*times[begun:], now]), key=lambda gap: gap[1] - gap[0])
    return RecoveryPoint(
        seconds=(end - start).total_seconds(),
        start=start,
        end=end,
        since_last_seconds=(now - times[-1]).total_seconds(),
        covered_since=max(since, times[0]),
        uncovered_seconds=max((times[0] - since).total_seconds(), 0.0),
    )


def recovery_time(backups: Iterable[ReportedBackup]) -> RecoveryTime | None:
    """Measure the RTO: the longest recovery of the drills that came furthest. None if no drill passed."""
    drills = [
        RecoveryTime(seconds=drill.seconds, key=backup.key, time=drill.time, level=drill.level)
        for backup in backups
        for drill in (finding.drill for finding in backup.findings)
        if drill is not None and drill.passed
    ]
    return max(drills, key=lambda drill: (drill.level != "Loaded", drill.seconds), default=None)
