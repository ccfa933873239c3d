"""The parameters that name or filter stored backups, and the option that sets the class of a new one."""

import functools
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import click

from bao_backup.core.catalog.names import BREAK_GLASS_KIND, PRE_RESTORE_KIND, PRE_UPGRADE_KIND
from bao_backup.core.catalog.selection import (
    ALL_CLASSES,
    ORDINARY_CLASS,
    Selection,
    parse_class,
    parse_moment,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.request import REQUESTABLE_CLASSES, trigger_for_class

BACKUP_CLASSES = (ORDINARY_CLASS, PRE_UPGRADE_KIND, PRE_RESTORE_KIND, BREAK_GLASS_KIND)

key_argument = click.argument("key", metavar="BACKUP")

#: Adds --class to a command that makes a backup, as the argument `trigger`.
class_option = click.option(
    "--class",
    "trigger",
    type=click.Choice(REQUESTABLE_CLASSES),
    default=ORDINARY_CLASS,
    callback=lambda _context, _parameter, name: trigger_for_class(name),
    help="Class of the backup. pre-upgrade backups are deleted only by retention.preUpgrade.",
)


def _complete_class(_context: click.Context, _parameter: click.Parameter, incomplete: str) -> list[str]:
    """Return shell completions for the known classes. The option accepts other classes, too."""
    return [name for name in (*BACKUP_CLASSES, ALL_CLASSES) if name.startswith(incomplete)]


def time_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add --since, --until and --class, as the one argument `selection`."""

    @functools.wraps(command)
    def with_selection(*, since: str | None, until: str | None, kind: str | None, **options: Any) -> Any:
        now = datetime.now(UTC)
        selection = Selection(
            since=None if since is None else parse_moment(since, now),
            until=None if until is None else parse_moment(until, now, end_of_day=True),
            kind=None if kind is None or kind == ALL_CLASSES else parse_class(kind),
            all_classes=kind == ALL_CLASSES,
        )
        if selection.since and selection.until and selection.since > selection.until:
            hint = "swap them"
            raise ConfigurationError("select backups", "--since is after --until", hint=hint)
        return command(selection=selection, **options)

    for option in (
        click.option(
            "--class",
            "kind",
            metavar="NAME",
            shell_complete=_complete_class,
            help=f"Only this class: {', '.join(BACKUP_CLASSES)}, or a custom one."
            f" Use {ALL_CLASSES} for every class.",
        ),
        click.option(
            "--until",
            metavar="TIME",
            help="Only backups taken up to this time. A date includes the whole day.",
        ),
        click.option(
            "--since",
            metavar="TIME",
            help="Only backups taken since TIME. TIME is 2026-11-22T02:00:00Z, 2026-11-22 (UTC), or an age"
            " such as 36h or 3d.",
        ),
    ):
        with_selection = option(with_selection)
    return with_selection
