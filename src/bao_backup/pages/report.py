"""Renders the audit report as one self-contained HTML page without scripts."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.health.objectives import verdict_of
from bao_backup.core.report.formatting import LIMITS, cells, finding_in_words, further_tables, summary
from bao_backup.core.report.report import REPORTED_KINDS, Report
from bao_backup.core.text import time_in_words
from bao_backup.pages.charts import share
from bao_backup.pages.rendering import render

_BACKUPS = ("Taken", "Size", "Good", "Signed by", "Verified", "Opened", "Drilled", "Key", "SHA-256", "Why")
_CHECKS = ("Time", "Check", "Result", "Server", "Signed by", "Backup", "Message")


class _Mark(NamedTuple):
    time: datetime
    passed: bool
    #: In percent of the report's period.
    position: float


def format_page(
    report: Report,
    document: OpenBaoCluster | None,
    others: Mapping[str, Report | str] | None = None,
    target: str = PRIMARY,
) -> str:
    """Render the report as HTML, with the objectives of `document`.

    `report` covers `target`. `others` maps each other target to its report, or to why there is none.
    """
    checks = report.checks
    backups = [backup for backup in (*report.backups, *report.deleted) if not backup.unknown]
    lanes = {"Taken": _marks(report, ((backup.taken, backup.good) for backup in backups))}
    for kind in REPORTED_KINDS:
        results = ((check.time, check.passed) for _, check in checks if check.kind is kind)
        lanes[kind.capitalize()] = _marks(report, results)
    gap = None
    if point := report.recovery_point:
        gap = [share(report.since, time, report.until) for time in (point.start, point.end)]
    return render(
        "report.html",
        report=report,
        target=target,
        is_primary=target == PRIMARY,
        verdict=verdict_of(report, document),
        lanes=lanes,
        gap=gap,
        summary=summary(report),
        tables=_tables(report),
        others=[
            (name, "", summary(other), _tables(other)) if isinstance(other, Report) else (name, other, (), ())
            for name, other in (others or {}).items()
        ],
        is_bad=_is_bad,
        limits=LIMITS,
    )


def _tables(report: Report) -> list[tuple[str, Sequence[str], int, Sequence[Sequence[str]]]]:
    """Return each table as (title, columns, number of short columns, rows)."""
    checks = report.checks
    backup_rows = []
    for backup in report.backups:
        *leading_cells, why = cells(backup)
        backup_rows.append((*leading_cells, backup.sha256, why))
    check_rows = [
        (
            time_in_words(finding.time),
            finding.kind,
            finding_in_words(finding),
            finding.drill.server_version if finding.drill else "-",
            finding.signed_by or "-",
            backup.key,
            finding.message,
        )
        for backup, finding in checks
        if not (backup.deleted and finding.kind is AttestationKind.VERIFIED and finding.passed)
    ]
    return [
        ("Backups", _BACKUPS, _BACKUPS.index("Key"), backup_rows),
        ("Checks", _CHECKS, _CHECKS.index("Backup"), check_rows),
        *((title, columns, len(columns), rows) for title, columns, rows in further_tables(report)),
    ]


def _marks(report: Report, results: Iterable[tuple[datetime, bool]]) -> list[_Mark]:
    """Return the marks of one timeline lane. Failures come last, so that nothing is drawn over them."""
    marks = (
        _Mark(time, passed, share(report.since, time, report.until))
        for time, passed in sorted(results, key=lambda result: not result[1])
        if time >= report.since
    )
    # A year may have 100,000 backups, so successes at the same position share one dot.
    unique = {(mark.position if mark.passed else mark.time): mark for mark in marks}
    return list(unique.values())


def _is_bad(cell: str) -> bool:
    return cell == "no" or re.fullmatch(r"([\d-]+ )?failed", cell) is not None
