"""The table of tasks. `core.run.tasks` has the command with which a manager starts each of them."""

from bao_backup.executor.targets.copy_plan import plan_copy
from bao_backup.executor.tasks import check, copy, drill, prune, scrub, verify
from bao_backup.executor.tasks.runner import TaskKind

CHECK = TaskKind("check", check.plan, check.execute, check.build_result)
SCRUB = TaskKind("scrub", scrub.plan, scrub.execute, scrub.build_result, abandon_if_blocked=True)
VERIFY = TaskKind("verify", verify.plan, verify.execute, verify.build_result, verify.GRACE_SECONDS)
COPY = TaskKind("copy", plan_copy, copy.execute, copy.build_result)
DRILL = TaskKind("drill", drill.plan, drill.execute, drill.build_result)
# An abandoned batch of deletions leaves backups without receipts, so prune gets most of a pod's grace period.
PRUNE = TaskKind("prune", prune.plan, prune.execute, prune.build_result, grace=50.0)
