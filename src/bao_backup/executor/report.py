"""Collects the audit report from all of a cluster's targets, for `bao-backup report`."""

from datetime import datetime

from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.report.audit import Audit, build_audit
from bao_backup.core.report.report import Report
from bao_backup.core.restore.records import RecordedRestore
from bao_backup.executor.targets.watched import WatchedCluster, list_targets
from bao_backup.flows.report.report import ReportFlow
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.ports import Reporter

#: In seconds. Unlike a monitoring system, an auditor waits for a large folder. The stores' timeouts apply.
_LISTING_TIMEOUT = 3600.0


def collect_audit(
    cluster: WatchedCluster, target_name: str | None, since: datetime, now: datetime, reporter: Reporter
) -> Audit:
    """Build the report on the period from `since`. `target_name` is the target that the user chose, if any.

    Raises the first target's error if none can be read.
    """
    with report_long_wait(reporter, lambda: "the targets to list the backups"):
        (listings,) = list_targets({cluster.name: cluster}, now, _LISTING_TIMEOUT).values()
    reports: dict[str, Report | BaoBackupError] = {}
    # By key, since several targets have the same record.
    records: dict[str, RecordedRestore] = {}
    for name, listing in listings.items():
        if isinstance(listing, BaoBackupError):
            reports[name] = listing
            continue
        selected = cluster.targets[name].select()
        flow = ReportFlow(
            selected.store, selected.trusted, since, now, secondary=(target_name or name) != PRIMARY
        )
        try:
            reports[name] = flow.build(selected.prefix, listing.backups)
            records = flow.read_restores(selected.prefix) | records
        except InterruptedRunError:
            raise
        except BaoBackupError as error:
            reports[name] = error
    return build_audit(reports, listings, records.values(), cluster.spec, now, is_partial=cluster.is_partial)
