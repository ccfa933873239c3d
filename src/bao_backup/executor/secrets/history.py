"""Finds the history of a path in a cluster's backups, for the command and for the API."""

from collections.abc import Callable

from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.formatting import format_count
from bao_backup.executor.keys.source import KeySource
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.history import History, HistoryFlow
from bao_backup.flows.secrets.series import SeriesBackup, SeriesReader
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.terminal.reporter import ScopedReporter

#: Seconds that a cancelled search gets before a blocked request is abandoned. A prompt needs them to restore
#: the terminal's echo.
_GRACE_SECONDS = 0.5


def find_history(  # noqa: PLR0913 - most are named
    selected: SelectedBackups,
    selection: Selection,
    path: str,
    keys: KeySource,
    *,
    values: bool,
    context: RunContext,
    prompts: ScopedReporter,
    warn: Callable[[str], None],
    lookup: Lookup | None = None,
) -> History:
    """Return the history of `path`, which includes its namespace.

    `prompts` is the reporter that pauses its progress display while the user enters keys. With a `lookup`,
    the search covers all of the cluster's targets. Raises ObjectNotFoundError if no backup is selected, and
    the errors of `HistoryFlow.find`.
    """

    def find() -> History:
        backups = _select_backups(selected, selection, lookup)
        unseal = keys.create_opener(context.cancellation, prompts, reprompt=False)
        reader = SeriesReader(selected.trusted, unseal, context)
        return HistoryFlow(reader, backups, warn).find(path, values=values)

    return context.cancellation.wait_for(find, _GRACE_SECONDS)


def _select_backups(
    selected: SelectedBackups, selection: Selection, lookup: Lookup | None
) -> list[SeriesBackup]:
    """Return the selected backups with their copies, newest first. Raises ObjectNotFoundError for none."""
    if lookup:
        found = lookup.find_all(selection, only_to_select=True)
    else:
        listed = with_real_times(selected.store, selected.backups(), selection, only_to_select=True)
        found = [selected.without_failover(backup) for backup in listed]
    copies = {entry.current.backup.key: entry for entry in found}
    newest_first = sorted((entry.current.backup for entry in copies.values()), key=age_sort_key, reverse=True)
    backups = selection.apply(newest_first)
    if not backups:
        doing = f"find backups in {selected.store.location}/{selected.prefix}"
        why = (
            f"none of the {format_count(len(newest_first), 'backup')} matches the selection"
            if newest_first
            else "there are no backups"
        )
        raise ObjectNotFoundError(doing, why, hint="bao-backup list shows the backups and their times")
    return [SeriesBackup(backup, copies[backup.key]) for backup in backups]
