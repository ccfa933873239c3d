"""Executes a restore into servers that are not initialised, for `bao-backup restore --init`."""

from collections.abc import Callable
from contextlib import AbstractContextManager

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError, wrap_if_unexpected
from bao_backup.core.restore.init_outcome import InitStage
from bao_backup.core.restore.initialization import CompletedInit
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_dry_run_result, build_failure_result, build_init_result
from bao_backup.executor.targets.restore_source import hint_at_unmounted_targets
from bao_backup.flows.restore.initialize import InitFlow
from bao_backup.flows.run_context import RunContext


def former_server_access(settings: RestoreSettings) -> ServerAccess | None:
    """Return the access settings for the cluster's former servers, or None if there are none.

    The former servers are those in the document whose addresses `--to` replaces. Only `sys/health` is queried
    there, and a response can only prevent the restore. So any certificate is accepted: those servers need not
    share the new servers' CA.
    """
    if not settings.former_addresses:
        return None
    connection = replace(settings.bao.connection, addresses=settings.former_addresses, allow_insecure=True)
    return replace(settings.bao, connection=connection, skip_verify=True)


def execute_init(
    settings: RestoreSettings,
    flow: InitFlow,
    context: RunContext,
    review: Callable[[Proposal], Proposal],
    hold: Callable[[Proposal], AbstractContextManager[None]] | None,
) -> tuple[Result, BaoBackupError | None, CompletedInit | None, Proposal | None]:
    """Execute a restore into new servers, or only run its checks.

    `review` shows the proposal, and raises to reject it. `hold` returns a context manager that holds the
    cluster's operation lock. It is None for a dry run.

    Returns (result, error, completed restore, plan). Exactly one of the last three is set.
    """
    cancellation = context.cancellation
    try:
        with hint_at_unmounted_targets(settings):
            proposal = cancellation.wait_for(flow.prepare)
        plan = review(proposal)
        if hold is None:
            return build_dry_run_result(plan, flow.started, context.clock.now()), None, None, plan
        with hold(plan):
            completed = cancellation.wait_for(lambda: flow.execute(proposal))
    except BaseException as error:
        if isinstance(error, KeyboardInterrupt | SystemExit):
            for step in flow.joins.first_steps:
                error.add_note(step)
            raise
        doing = f"restore {settings.namespace}/{settings.name}"
        failure = flow.explain_failure(wrap_if_unexpected(doing, error))
        result = build_failure_result(
            failure,
            started=flow.started,
            finished=context.clock.now(),
            key=flow.key,
            trigger=Trigger.MANUAL,
            tries=int(flow.stage is not InitStage.UNTOUCHED),
            warnings=flow.warnings,
        )
        return result, failure, None, None
    return build_init_result(completed, in_job=bool(settings.restore)), None, completed, None
