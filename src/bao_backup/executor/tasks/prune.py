"""The task `prune`: applies the retention policy now."""

import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.retention.plan import Plan, depends_on_time, plan_retention
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.retention.turns import FolderHistory
from bao_backup.core.run.outcome import Outcome, Result, RetentionOutcome
from bao_backup.core.run.result import build_failure_result
from bao_backup.core.run.settings import RunSettings
from bao_backup.executor.own_cluster import find_own_cluster_id
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.retention.plan import JustifiedPlan, build_justified_plan, check_store_clock
from bao_backup.flows.retention.prune import execute_plan
from bao_backup.flows.retention.turns import (
    check_cluster_has_backups,
    check_newest_is_own,
    unknown_cluster_error,
)
from bao_backup.flows.run_context import RunContext


@dataclass(frozen=True)
class PruneRequest:
    """Which backups to prune, and by which rules."""

    selected: SelectedBackups
    #: None if the cluster has no retention policy, which is an error.
    rules: RetentionPolicy | None
    #: Whose backups to prune, if clusters share the folder. Empty: `plan` finds out.
    cluster_id: str = ""

    @property
    def policy(self) -> RetentionPolicy:
        """The policy to apply. Raises ConfigurationError if there is none."""
        if self.rules is None:
            raise ConfigurationError(
                f"prune {self.selected.namespace}/{self.selected.name}",
                "the cluster has no retention policy, so all backups are kept",
                hint="set spec.backup.retention, or give rules such as --keep-daily 7",
            )
        return self.rules


@dataclass(frozen=True)
class PruneOutcome:
    """What a prune planned, and what it deleted."""

    plan: Plan
    outcome: RetentionOutcome
    #: Why some backups were not deleted.
    error: BaoBackupError | None

    @property
    def summary(self) -> str:
        """The counts as text: "3 kept, 2 dropped"."""
        return f"{self.outcome.kept} kept, {self.outcome.dropped_count} dropped"


def plan(request: PruneRequest, context: RunContext) -> JustifiedPlan:
    """Decide which of the cluster's backups to keep, and read the receipts that justify the deletions.

    If nobody tells the cluster's ID, it is that of the newest backup. Raises if that may be a neighbour's,
    or if only other clusters than the requested one have backups.
    """
    selected = request.selected
    policy = request.policy
    backups = selected.backups(context.reporter)
    cluster_id = request.cluster_id or identify_cluster(selected.settings, backups, policy, context)
    justified = justify(selected, backups, policy, cluster_id, context)
    known_ids = justified.receipt_ids
    if not known_ids:
        return justified
    if request.cluster_id:
        check_cluster_has_backups(selected.store, backups, known_ids, context.cancellation, cluster_id)
    elif not cluster_id:
        # A URL means the folder's current cluster. A document means its own, which may be dead.
        allowed = FolderHistory.REBUILD if selected.settings is None else FolderHistory.ONE_CLUSTER
        check_newest_is_own(selected.store, backups, known_ids, context.cancellation, allowed=allowed)
        _check_primary_target(selected, context)
    return justified


def _check_primary_target(selected: SelectedBackups, context: RunContext) -> None:
    """Raise unless the primary's folder has one cluster: a secondary may have only a neighbour's copies."""
    if selected.target_name == PRIMARY or (lookup := selected.lookup()) is None:
        return
    primary = next(lookup.targets.reject_empty(lookup.targets.wait_for([PRIMARY])), None)
    if primary is None:
        raise unknown_cluster_error(selected.store, "the primary target is empty or unavailable")
    check_newest_is_own(
        primary.store, primary.backups, {}, context.cancellation, allowed=FolderHistory.ONE_CLUSTER
    )


def identify_cluster(
    settings: RunSettings | None,
    backups: Sequence[StoredBackup],
    policy: RetentionPolicy,
    context: RunContext,
) -> str:
    """Return the ID of the document's cluster. Empty if it is unknown, or if the policy keeps everything."""
    has_deletions = plan_retention(backups, policy, context.clock.now()).dropped
    return find_own_cluster_id(settings, context.reporter.report) if has_deletions else ""


def justify(
    selected: SelectedBackups,
    backups: Sequence[StoredBackup],
    policy: RetentionPolicy,
    cluster_id: str,
    context: RunContext,
) -> JustifiedPlan:
    """Plan for the cluster with this ID. Without one, plan for the newest backup's cluster."""
    return build_justified_plan(
        selected.store,
        backups,
        policy,
        context.clock.now(),
        cluster_id=cluster_id,
        trusted=selected.trusted,
        stop=context.cancellation,
    )


def execute(request: PruneRequest, justified: JustifiedPlan, context: RunContext) -> PruneOutcome:
    """Delete what the plan drops, unless the store's clock and this machine's disagree."""
    store = request.selected.store
    prefix = request.selected.prefix
    planned = justified.plan
    if planned.dropped:
        required = depends_on_time(planned, request.policy)
        check_store_clock(store, prefix, context.clock, secrets.randbits(32), required=required)
    errors: list[BaoBackupError] = []
    outcome = execute_plan(
        store,
        planned,
        context.cancellation,
        on_failure=errors.append,
        on_locked=lambda error: context.reporter.report(error.message),
        read_errors=justified.read_errors,
        receipts=justified.receipts,
        evidence_days=request.policy.evidence_days,
        warn=lambda warning: context.reporter.report(f"warning: {warning}"),
    )
    if not errors:
        return PruneOutcome(planned, outcome, None)
    first_error = errors[0]
    error = type(first_error)(
        f"prune {store.location}/{prefix}",
        f"{len(errors)} not deleted, starting with {outcome.failed[0]}",
        hint=f"{first_error.hint}; the next run will retry",
        details=first_error.details,
    )
    error.__cause__ = first_error
    return PruneOutcome(planned, outcome, error)


def build_result(pruned: PruneOutcome, started: datetime, finished: datetime) -> Result:
    """Build the result for a manager. It lists the deleted backups even after a failure."""
    if pruned.error is not None:
        return replace(
            build_failure_result(pruned.error, started=started, finished=finished), retention=pruned.outcome
        )
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="RetentionApplied",
        message=pruned.summary,
        exit_code=0,
        started=started,
        finished=finished,
        retention=pruned.outcome,
    )
