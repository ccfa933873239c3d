"""Finds the history of a secret, a folder or a policy for the API."""

import dataclasses
from collections.abc import Callable
from datetime import datetime

import msgspec
from msgspec.structs import replace

from bao_backup.api.drills import Keys, build_key_source
from bao_backup.api.operation import OnProgress, operation
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.secrets.changes import SecretChange
from bao_backup.executor.secrets.history import find_history
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.history import History
from bao_backup.flows.secrets.spill import Repeatable
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.terminal.progress import LogReporter


def find_changes(
    selected: SelectedBackups,
    lookup: Callable[[RunContext], Lookup | None],
    path: str,
    keys: Keys,
    times: tuple[datetime | None, datetime | None],
    progress: OnProgress | None,
    *,
    values: bool,
) -> History:
    """Return the history of a path in the backups within `times`, which is (since, until)."""
    if any(time is not None and time.tzinfo is None for time in times):
        raise ConfigurationError(
            "select backups", "a datetime has no time zone", hint="add tzinfo=datetime.UTC"
        )
    with operation(progress) as context:
        history = find_history(
            selected,
            Selection(since=times[0], until=times[1]),
            path.lstrip("/"),
            build_key_source(keys),
            values=values,
            context=context._replace(identities=selected.identities),
            prompts=LogReporter(quiet=True),
            warn=lambda warning: context.reporter.report(f"warning: {warning}"),
            lookup=lookup(context),
        )
    return dataclasses.replace(history, changes=Repeatable(lambda: map(_with_floats, history.changes)))


def _with_floats(change: SecretChange) -> SecretChange:
    """Return the change with the fractional numbers in its fields converted to floats.

    The history keeps such numbers as they were written, because the command line prints them unchanged.
    """
    if change.fields is msgspec.UNSET:
        return change
    return replace(change, fields=msgspec.json.decode(msgspec.json.encode(change.fields)))
