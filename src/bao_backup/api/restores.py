"""Restores a whole cluster for the API."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.api.drills import Keys, source_of
from bao_backup.api.operation import OnProgress, operation
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.executor.keys.validation import check_unseal_keys, require_key_files
from bao_backup.executor.restore import RestorePorts, execute_restore, plan_restore
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.initialize import CheckKeys
from bao_backup.flows.run_context import RunContext
from bao_backup.managers.folders import default_state
from bao_backup.terminal.progress import LogReporter


def key_check(unseal_keys: Path | None) -> CheckKeys | None:
    """Reads the unseal keys in this file or folder, and checks them against a backup."""
    if unseal_keys is None:
        return None
    places = source_of(Keys(unseal_keys=unseal_keys)).unseal_keys
    require_key_files(places)
    return partial(check_unseal_keys, places, LogReporter())


def plan_cluster_restore(
    target: RestoreTarget,
    find_settings: Callable[[RunContext], RestoreSettings],
    environment: Mapping[str, str],
    progress: OnProgress | None,
    ports: RestorePorts,
) -> Proposal:
    """Do the checks of `restore_cluster`. See `Catalogue.plan_restore`."""
    RestoreLocks(default_state(), target).check()
    with operation(progress) as context:
        settings = find_settings(context)
        context.cancellation.limit(settings.deadline_seconds)
        ended = plan_restore(settings, context, environment, lambda _proposal, _stop: None, ports)
        if ended.plan is None:
            assert ended.error is not None  # noqa: S101 - it has one of the two
            raise ended.error
        return ended.plan


def restore_cluster(
    target: RestoreTarget,
    find_settings: Callable[[RunContext], RestoreSettings],
    environment: Mapping[str, str],
    confirm: Callable[[Proposal], bool],
    progress: OnProgress | None,
    ports: RestorePorts,
) -> CompletedRestore:
    """Restore under the target's lock. See `Catalogue.restore`."""
    locks = RestoreLocks(default_state(), target)
    locks.check()
    with operation(progress) as context:
        settings = find_settings(context)

        def agree(proposal: Proposal, _: Cancellation) -> None:
            doing, hint = f"restore {settings.namespace}/{settings.name}", "nothing was changed"
            try:
                agreed = confirm(proposal)
            except BaoBackupError:
                raise
            except Exception as error:  # the caller's, so no defect of this program
                raise InterruptedRunError(doing, "confirm raised an exception", hint=hint) from error
            if agreed is not True:
                raise ConfigurationError(doing, "confirm did not return True", hint=hint)

        context.cancellation.limit(settings.deadline_seconds)
        ended = execute_restore(
            settings, context, environment, agree, lambda: locks.hold(datetime.now(UTC)), ports
        )
        unrecorded = locks.record_warnings(ended.result)
        if ended.restored is None:
            assert ended.error is not None  # noqa: S101 - it has one of the two
            raise ended.error
        return replace(ended.restored, warnings=(*ended.restored.warnings, *unrecorded))
