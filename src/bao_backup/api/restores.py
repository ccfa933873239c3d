"""Restores a whole cluster for the API."""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.api.drills import Keys, build_key_source
from bao_backup.api.operation import OnProgress, operation
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import SealKeyRetiredError
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.executor.keys.validation import check_unseal_keys, require_key_files
from bao_backup.executor.restore import RestorePorts, execute_restore, plan_restore
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.initialize import CheckKeys
from bao_backup.flows.run_context import RunContext
from bao_backup.managers.folders import default_state_directory
from bao_backup.terminal.progress import LogReporter


def build_key_check(unseal_keys: Path | None) -> CheckKeys | None:
    """Return a function that checks the unseal keys in a file or folder against a backup.

    Returns None if `unseal_keys` is None.
    """
    if unseal_keys is None:
        return None
    locations = build_key_source(Keys(unseal_keys=unseal_keys)).unseal_keys
    require_key_files(locations)
    return partial(check_unseal_keys, locations, LogReporter())


def plan_cluster_restore(
    target: RestoreTarget,
    find_settings: Callable[[RunContext], RestoreSettings],
    environment: Mapping[str, str],
    progress: OnProgress | None,
    ports: RestorePorts,
) -> Proposal:
    """Run the checks of `restore_cluster`, and return the proposal. See `Catalogue.plan_restore`."""
    RestoreLocks(default_state_directory(), target).check()
    with operation(progress) as context:
        settings = find_settings(context)
        context.cancellation.set_timeout(settings.deadline_seconds)
        outcome = plan_restore(settings, context, environment, lambda _proposal, _stop: None, ports)
        if outcome.plan is None:
            assert outcome.error is not None  # noqa: S101 - it has one of the two
            raise outcome.error
        return outcome.plan


def restore_cluster(
    target: RestoreTarget,
    find_settings: Callable[[RunContext], RestoreSettings],
    environment: Mapping[str, str],
    confirm: Callable[[Proposal], bool],
    progress: OnProgress | None,
    ports: RestorePorts,
) -> CompletedRestore:
    """Restore a backup into the cluster `target`, under its restore lock. See `Catalogue.restore`."""
    locks = RestoreLocks(default_state_directory(), target)
    locks.check()
    with operation(progress) as context:
        settings = find_settings(context)

        def require_confirmation(proposal: Proposal, _: Cancellation) -> None:
            doing = f"restore {settings.namespace}/{settings.name}"
            hint = "nothing was changed"
            try:
                confirmed = confirm(proposal)
            except BaoBackupError:
                raise
            except Exception as error:  # raised by the caller's code, so not a bug of this program
                raise InterruptedRunError(doing, "confirm raised an exception", hint=hint) from error
            if confirmed is not True:
                raise ConfigurationError(doing, "confirm did not return True", hint=hint)

        context.cancellation.set_timeout(settings.deadline_seconds)
        outcome = execute_restore(
            settings, context, environment, require_confirmation, lambda: locks.hold(datetime.now(UTC)), ports
        )
        record_warnings = locks.record_warnings(outcome.result)
        if outcome.restored is None:
            assert outcome.error is not None  # noqa: S101 - it has one of the two
            raise outcome.error
        restored = replace(outcome.restored, warnings=(*outcome.restored.warnings, *record_warnings))
        if isinstance(outcome.error, SealKeyRetiredError):
            outcome.error.restored = restored
            raise outcome.error
        return restored
