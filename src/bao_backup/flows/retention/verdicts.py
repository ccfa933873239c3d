"""Tells somebody who deletes backups by hand whether the retention policy would keep them."""

from collections.abc import Sequence
from datetime import datetime
from functools import cache

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.retention.plan import Plan, RetentionDecision, plan_retention
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.flows.retention.plan import build_justified_plan
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Store


class PolicyVerdicts:
    """A policy's decisions about the backups in one target. Receipts are read on demand."""

    def __init__(
        self,
        store: Store,
        backups: Sequence[StoredBackup],
        policy: RetentionPolicy,
        trusted: Sequence[PublicKey],
        context: RunContext,
    ) -> None:
        now = context.clock.now()

        @cache
        def plan_for(cluster_id: str) -> dict[str, RetentionDecision]:
            justified = build_justified_plan(
                store, backups, policy, now, cluster_id=cluster_id, trusted=trusted, stop=context.cancellation
            )
            return _count_leftovers(justified.plan, policy, now)

        self._plan_for = plan_for

    def decide(self, key: str, cluster_id: str) -> RetentionDecision:
        """Decide as a prune of the backup's own cluster would: a target does not show which one is alive."""
        return self._plan_for(cluster_id)[key]


def _count_leftovers(plan: Plan, policy: RetentionPolicy, now: datetime) -> dict[str, RetentionDecision]:
    """Return the plan's decisions by key, with the cluster's own leftovers judged as if they counted.

    A prune keeps leftovers, such as unsigned or moved backups, however old they are. That says nothing about
    their worth.
    """
    decisions = {decision.backup.key: decision for decision in plan.decisions}
    own_backups = [decision.backup for decision in plan.decisions if "--cluster-id" not in decision.discard]
    for counted in plan_retention(own_backups, policy, now).decisions:
        if decisions[counted.backup.key].discard:
            decisions[counted.backup.key] = counted
    return decisions
