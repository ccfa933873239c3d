"""The report for an auditor as one HTML page, without scripts and without anything from elsewhere."""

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
    #: In percent of the report's time.
    place: float


def format_page(
    report: Report,
    document: OpenBaoCluster | None,
    others: Mapping[str, Report | str] | None = None,
    target: str = PRIMARY,
) -> str:
    """The report as HTML. The objectives are those of the document.

    `report` is that of `target`. `others` has the report of each other target, or why there is none.
    """
    checks = report.checks
    known = [each for each in (*report.backups, *report.deleted) if not each.unknown]
    lanes = {"Taken": _marks(report, ((each.taken, each.good) for each in known))}
    for kind in REPORTED_KINDS:
        lanes[kind.capitalize()] = _marks(report, ((f.time, f.passed) for _, f in checks if f.kind is kind))
    point = report.recovery_point
    return render(
        "report.html",
        report=report,
        target=target,
        of_primary=target == PRIMARY,
        verdict=verdict_of(report, document),
        lanes=lanes,
        gap=point and [share(report.since, each, report.until) for each in (point.start, point.end)],
        summary=summary(report),
        tables=_tables(report),
        others=[
            (name, "", summary(each), _tables(each)) if isinstance(each, Report) else (name, each, (), ())
            for name, each in (others or {}).items()
        ],
        is_bad=_is_bad,
        limits=LIMITS,
    )


def _tables(report: Report) -> list[tuple[str, Sequence[str], int, Sequence[Sequence[str]]]]:
    """Title, columns, the number of short columns, and rows."""
    checks = report.checks
    backup_rows = [(*row[:-1], each.sha256, row[-1]) for each in report.backups for row in [cells(each)]]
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
    """The marks of one lane. Failures come last, so that nothing is drawn over them."""
    marks = (
        _Mark(time, passed, share(report.since, time, report.until))
        for time, passed in sorted(results, key=lambda each: not each[1])
        if time >= report.since
    )
    # A year may have 100,000 backups: draw one dot for each place.
    return list({(mark.place if mark.passed else mark.time): mark for mark in marks}.values())


def _is_bad(cell: str) -> bool:
    return cell == "no" or re.fullmatch(r"([\d-]+ )?failed", cell) is not None
