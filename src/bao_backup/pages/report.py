"""Renders the audit report as one self-contained HTML page without scripts."""

import re
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.formatting import format_time
from bao_backup.core.report.audit import Audit
from bao_backup.core.report.formatting import (
    LIMITS,
    MISSED_SLOT_COLUMNS,
    RESTORE_COLUMNS,
    backup_row,
    describe_missed_slots,
    describe_restores,
    extra_tables,
    format_check_result,
    missed_slot_rows,
    restore_rows,
    summary_rows,
)
from bao_backup.core.report.report import REPORTED_KINDS, Report, ReportedBackup
from bao_backup.pages.charts import percent_elapsed
from bao_backup.pages.rendering import render

_BACKUP_COLUMNS = (
    "Taken",
    "Size",
    "Good",
    "Signed by",
    "Verified",
    "Opened",
    "Drilled",
    "Key",
    "SHA-256",
    "Why",
)
_CHECK_COLUMNS = ("Time", "Check", "Result", "Server", "Signed by", "Backup", "Message")
#: In percent of the timeline. It makes a single missed slot as wide as a dot.
_SHADE_MARGIN = 0.5


class _TimelineMark(NamedTuple):
    time: datetime
    passed: bool
    #: In percent of the report's period.
    position: float


def format_page(audit: Audit) -> str:
    """Render the report as HTML. The timeline is that of the first target that could be read."""
    report = audit.main
    checks = report.checks
    backups = [backup for backup in (*report.backups, *report.deleted) if not backup.unknown]
    lanes = {"Taken": _timeline_marks(report, ((backup.taken, backup.good) for backup in backups))}
    for kind in REPORTED_KINDS:
        results = ((check.time, check.passed) for _, check in checks if check.kind is kind)
        lanes[kind.capitalize()] = _timeline_marks(report, results)
    return render(
        "report.html",
        report=report,
        main_target=next(name for name, other in audit.targets.items() if other is report),
        verdict=audit.verdict,
        spec=audit.spec,
        lanes=lanes,
        shaded=_shaded_periods(audit),
        cluster_tables=[
            (
                "Missed slots",
                describe_missed_slots(audit),
                MISSED_SLOT_COLUMNS,
                len(MISSED_SLOT_COLUMNS),
                missed_slot_rows(audit),
            ),
            (
                "Restores",
                describe_restores(audit),
                RESTORE_COLUMNS,
                RESTORE_COLUMNS.index("Backup"),
                restore_rows(audit),
            ),
        ],
        targets=[
            (name, "", summary_rows(other), _build_tables(other))
            if isinstance(other, Report)
            else (name, other.message, (), ())
            for name, other in audit.targets.items()
        ],
        is_bad=_is_failure_cell,
        limits=LIMITS,
    )


def _shaded_periods(audit: Audit) -> list[tuple[float, float]]:
    """Return the start and the width of each run of missed slots on the timeline, in percent."""
    since, until = audit.main.since, audit.main.until
    periods = []
    for slots in audit.missed_slots or ():
        if slots.recorded:
            start, end = (percent_elapsed(since, time, until) for time in (slots.first, slots.last))
            periods.append((round(start - _SHADE_MARGIN, 2), round(end - start + 2 * _SHADE_MARGIN, 2)))
    return periods


def _build_tables(report: Report) -> list[tuple[str, Sequence[str], int, Sequence[Sequence[str]]]]:
    """Return the report's tables, each as (title, columns, number of short columns, rows).

    The short columns come first, and are shown side by side. Each remaining column holds a long text, and
    gets its own line below the row.
    """
    checks = report.checks
    short_columns = _BACKUP_COLUMNS.index("Key")
    good_deleted = [backup for backup in report.deleted if backup.good]
    check_rows = [
        (
            format_time(check.time),
            check.kind,
            format_check_result(check),
            check.drill.server_version if check.drill else "-",
            check.signed_by or "-",
            backup.key,
            check.message,
        )
        for backup, check in checks
        if not (backup.deleted and check.kind is AttestationKind.VERIFIED and check.passed)
    ]
    return [
        ("Backups", _BACKUP_COLUMNS, short_columns, _backup_rows(report.backups)),
        ("Checks", _CHECK_COLUMNS, _CHECK_COLUMNS.index("Backup"), check_rows),
        ("Deleted backups that were good", _BACKUP_COLUMNS, short_columns, _backup_rows(good_deleted)),
        *((title, columns, len(columns), rows) for title, columns, rows in extra_tables(report)),
    ]


def _backup_rows(backups: Iterable[ReportedBackup]) -> list[tuple[str, ...]]:
    rows = []
    for backup in backups:
        *leading_cells, why = backup_row(backup)
        rows.append((*leading_cells, backup.sha256, why))
    return rows


def _timeline_marks(report: Report, results: Iterable[tuple[datetime, bool]]) -> list[_TimelineMark]:
    """Return the marks of one timeline lane. Failures come last, so that nothing is drawn over them."""
    marks = (
        _TimelineMark(time, passed, percent_elapsed(report.since, time, report.until))
        for time, passed in sorted(results, key=lambda result: not result[1])
        if time >= report.since
    )
    # A year may have 100,000 backups, so successes at the same position share one dot.
    unique = {(mark.position if mark.passed else mark.time): mark for mark in marks}
    return list(unique.values())


def _is_failure_cell(cell: str) -> bool:
    return cell == "no" or re.fullmatch(r"([\d-]+ )?failed", cell) is not None
