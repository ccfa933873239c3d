"""The table of tasks. `core.run.tasks` has the command with which a manager starts each of them."""

from __future__ import annotations

from bao_backup.executor.tasks import check, copy, drill, prune, scrub, verify
from bao_backup.executor.tasks.runner import TaskKind

CHECK = TaskKind("check", check.plan, check.execute, check.result_of)
SCRUB = TaskKind("scrub", scrub.plan, scrub.execute, scrub.result_of)
VERIFY = TaskKind("verify", verify.plan, verify.execute, verify.result_of)
COPY = TaskKind("copy", copy.plan, copy.execute, copy.result_of)
DRILL = TaskKind("drill", drill.plan, drill.execute, drill.result_of)
# A batch that is abandoned leaves backups without receipts, so it gets most of a pod's grace period.
PRUNE = TaskKind("prune", prune.plan, prune.execute, prune.result_of, grace=50.0)
