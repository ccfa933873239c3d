"""Applies the retention policy after a backup. Its failures never fail the backup."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.retention.plan import count_waiting, sparing
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.core.text import count_in_words
from bao_backup.flows.backup.run import CompletedBackup
from bao_backup.flows.retention import prune
from bao_backup.flows.retention.plan import justified_plan, refuse_wrong_clock
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao, Clock, Store


def apply_retention(
    policy: RetentionPolicy,
    taken: CompletedBackup,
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
        if waiting := count_waiting(backups, policy, clock.now()):
            count = count_in_words(waiting, "backup")
            reporter.report(f"retention defers {count} to a later run, to delete in batches")
            return RetentionOutcome(kept=len(backups))
        cluster_id = taken.receipt.cluster.id
        plan, unread, receipts = justified_plan(
            store, backups, policy, clock.now(), cluster_id=cluster_id, trusted=trusted, stop=cancellation
        )
        plan = sparing(plan, taken.receipt.key)
        if plan.dropped:
            refuse_wrong_clock(_server_clock_offset(bao, clock), "server")
            refuse_wrong_clock(_store_clock_offset(store, taken, clock), "store")
        for decision in plan.dropped:
            reporter.report(f"retention drops {decision.backup.key}: {decision.why}")
        outcome = prune.carry_out(
            store,
            plan,
            cancellation,
            on_locked=lambda error: reporter.report(f"retention: {error.message}"),
            unread=unread,
            receipts=receipts,
            listed={stored.key for stored in taken.listed} if taken.listed else None,
            evidence_days=policy.evidence_days,
            warn=warn,
        )
    except BaoBackupError as error:
        return RetentionOutcome(kept=0, failed=(error.why,))
    except Exception as error:  # noqa: BLE001 - a defect in retention does not undo the backup
        return RetentionOutcome(kept=0, failed=(InternalError.unforeseen("prune", error).why,))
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


def _store_clock_offset(store: Store, taken: CompletedBackup, clock: Clock) -> timedelta | None:
    """Return how far the store's clock is ahead of ours, or None if this run wrote no receipt to measure."""
    written = taken.receipt.finished
    if taken.found or written is None:
        return None
    modified = store.head(receipt_key(taken.receipt.key)).modified
    return clock_offset(written, modified, clock.now())
