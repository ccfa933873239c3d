"""Finds the newest good backup in a target for a manager, which learns of discarded backups that way."""

from collections.abc import Mapping
from datetime import datetime

from bao_backup.core.catalog.last_good import TargetListing
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.run.environment import SETTINGS_VARIABLE, from_environment
from bao_backup.core.run.settings import RunSettings
from bao_backup.flows.catalog.observe import list_newest
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.fail_fast import with_own_timeout
from bao_backup.wiring import open_run_store, parse_trusted_keys

#: Seconds for which the store may stall or fail. The run's result waits for the listing.
STORE_TIMEOUT = 15.0


def list_for_manager(environment: Mapping[str, str], context: RunContext) -> TargetListing | None:
    """List the target of a run that a manager started. Returns None for other runs, and after an error."""
    if not environment.get(SETTINGS_VARIABLE):
        return None
    try:
        return context.cancellation.wait_for(
            lambda: _list(from_environment(environment), context.clock.now()), 0
        )
    except BaoBackupError as error:
        context.reporter.report(f"cannot find the newest good backup for the manager: {error.message}")
        return None


def _list(settings: RunSettings, now: datetime) -> TargetListing:
    store = with_own_timeout(open_run_store(settings), STORE_TIMEOUT)
    return list_newest(store, settings, parse_trusted_keys(settings.trusted_keys), now)
