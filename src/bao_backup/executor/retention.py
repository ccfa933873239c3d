"""Applies the retention policy after a backup. Its failures never fail the backup."""

from collections.abc import Callable, Sequence
from datetime import timedelta

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import BaoBackupError, wrap_if_unexpected
from bao_backup.core.formatting import format_count
from bao_backup.core.retention.plan import count_deferred_deletions, spare_backup
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.flows.backup.run import CompletedBackup
from bao_backup.flows.retention import prune
from bao_backup.flows.retention.plan import build_justified_plan, check_clock_skew
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao, Clock, Store


def apply_retention(
    policy: RetentionPolicy,
    completed: CompletedBackup,
    store: Store,
    backups: Sequence[StoredBackup],
    bao: Bao,
    context: RunContext,
    trusted: Sequence[PublicKey],
    warn: Callable[[str], None],
) -> RetentionOutcome:
    """Delete those of the cluster's `backups` that the policy drops.

    Returns the outcome, including failures.
    """
    clock, cancellation, reporter, _ = context
    try:
        if deferred_count := count_deferred_deletions(backups, policy, clock.now()):
            count = format_count(deferred_count, "backup")
            reporter.report(f"retention defers {count} to a later run, to delete in batches")
            return RetentionOutcome(kept=len(backups))
        cluster_id = completed.receipt.cluster.id
        plan, read_errors, receipts, *_ = build_justified_plan(
            store, backups, policy, clock.now(), cluster_id=cluster_id, trusted=trusted, stop=cancellation
        )
        plan = spare_backup(plan, completed.receipt.key)
        if plan.dropped:
            check_clock_skew(_server_clock_offset(bao, clock), "server")
            check_clock_skew(_store_clock_offset(store, completed, clock), "store")
        for decision in plan.dropped:
            reporter.report(f"retention drops {decision.backup.key}: {decision.why}")
        outcome = prune.execute_plan(
            store,
            plan,
            cancellation,
            on_locked=lambda error: reporter.report(f"retention: {error.message}"),
            read_errors=read_errors,
            receipts=receipts,
            listed_keys={stored.key for stored in completed.listed} if completed.listed else None,
            evidence_days=policy.evidence_days,
            warn=warn,
        )
    except Exception as error:  # noqa: BLE001 - a defect in retention does not undo the backup
        return RetentionOutcome(kept=0, failed=(wrap_if_unexpected("prune", error).why,))
    if outcome.dropped:
        reporter.report(f"retention: {outcome.kept} kept, {outcome.dropped_count} dropped")
    return outcome


def _server_clock_offset(bao: Bao, clock: Clock) -> timedelta | None:
    """Return how far the server's clock is ahead of ours, or None if no leader reports its time."""
    try:
        leader = bao.find_leader()
        before = clock.now()
        server_time = bao.server_time(leader)
    except BaoBackupError:
        return None
    return None if server_time is None else clock_offset(before, server_time, clock.now())


def _store_clock_offset(store: Store, completed: CompletedBackup, clock: Clock) -> timedelta | None:
    """Return how far the store's clock is ahead of ours, or None if this run wrote no receipt to measure."""
    written = completed.receipt.finished
    if completed.already_existed or written is None:
        return None
    modified = store.head(receipt_key(completed.receipt.key)).modified
    return clock_offset(written, modified, clock.now())
