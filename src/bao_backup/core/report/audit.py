"""Combines the reports on a cluster's targets with what `health` says about them."""

from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.report.report import Report
from bao_backup.core.report.restores import ReportedRestore, list_restores
from bao_backup.core.report.slots import MissedSlots, find_breaches, find_gaps, find_missed_slots
from bao_backup.core.report.verdict import Verdict, assess_present, decide_verdict
from bao_backup.core.restore.records import RecordedRestore


class Audit(NamedTuple):
    """The whole audit report on one cluster."""

    #: The report on each target, or why there is none. The primary or the selected target comes first.
    targets: Mapping[str, Report | BaoBackupError]
    #: The first of them that could be read.
    main: Report
    #: None without a document.
    spec: BackupSpec | None
    verdict: Verdict
    #: Oldest first. None: there is no schedule or no backup, or the report lacks a target that takes backups.
    missed_slots: list[MissedSlots] | None
    restores: list[ReportedRestore]
    #: How many restores went into other servers.
    other_restores: int


def build_audit(
    reports: Mapping[str, Report | BaoBackupError],
    listings: Mapping[str, ObservedTarget | BaoBackupError],
    records: Iterable[RecordedRestore],
    spec: BackupSpec | None,
    now: datetime,
    *,
    is_partial: bool = False,
) -> Audit:
    """Build the audit report. Raises the first target's error if none could be read.

    Args:
        reports: the report on each target, or its error.
        listings: the same targets, as `health` observes them.
        records: the restore records of all targets.
        spec: the document's `spec.backup`, if there is a document.
        now: the time of the report.
        is_partial: whether the user has left out a target that takes backups.
    """
    readable = {name: report for name, report in reports.items() if isinstance(report, Report)}
    errors = {name: error for name, error in reports.items() if isinstance(error, BaoBackupError)}
    if not readable:
        raise errors[PRIMARY]
    main = next(iter(readable.values()))
    present = assess_present({**listings, **errors}, spec, now)

    missed_slots = None
    breaches = []
    trusted_names = (PRIMARY, *(spec.fallback_names if spec else ()))
    if spec and not is_partial and errors.keys().isdisjoint(trusted_names):
        # The primary target comes last, so that its receipts' links prevail.
        backups = [backup for name in reversed(trusted_names) for backup in readable[name].known_backups]
        gaps = find_gaps(backups, present.cluster_id, now)
        missed_slots = list(find_missed_slots(gaps, spec, main.since, now)) if gaps else None
        breaches = find_breaches(gaps, spec, main.since)

    all_backups = [backup for report in readable.values() for backup in report.known_backups]
    restores, other_restores = list_restores(records, all_backups, main.since)
    verdict = decide_verdict(present, readable, spec, breaches)
    return Audit(reports, main, spec, verdict, missed_slots, restores, other_restores)
