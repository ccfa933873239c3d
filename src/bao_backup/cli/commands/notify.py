"""`bao-backup notify test`: sends a trial message to each receiver."""

from __future__ import annotations

from pathlib import Path

import click

from bao_backup.adapters.notify.receivers import send_test
from bao_backup.cli.selection.cluster import secrets_beside, secrets_option, verbose_option
from bao_backup.cli.selection.notify import NotifyOptions, notify_options
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.terminal.output import output_option, print_error, print_json, print_table

EPILOG = """\b
Examples:
  bao-backup notify test --config clusters.yaml
  bao-backup notify test --notify-file /etc/bao-backup/receivers
  kubectl exec deployment/bao-backup -- bao-backup notify test
The exit code is 0 if every receiver accepted the message.
"""


@click.group("notify", epilog=EPILOG)
def notify_command() -> None:
    """Send a trial message to the receivers of notifications."""


@notify_command.command("test", epilog=EPILOG)
@click.option(
    "--config",
    "-c",
    type=click.Path(path_type=Path),
    envvar="BAO_BACKUP_CONFIG",
    help="Use the receivers that `serve` has with these documents.",
)
@secrets_option
@verbose_option
@output_option
@click.argument("names", metavar="[NAME]...", nargs=-1)
@notify_options
def trial_command(
    *, config: Path | None, secrets: Path | None, output: str, names: tuple[str, ...], notify: NotifyOptions
) -> int:
    """Send a trial message to each receiver, or to those with these names.

    A ping only gets a line for its log, so a missing backup stays visible.
    """
    folder = secrets_beside(config or Path(), secrets) if config or secrets else None
    receivers = notify.receivers(folder).read()
    if not receivers or set(names) - receivers.keys():
        why = f"expected names among {', '.join(receivers)}" if receivers else "there is no receiver"
        raise ConfigurationError("send a trial message", why, hint="give --notify, --notify-file or --config")
    errors: dict[str, BaoBackupError | None] = {}
    for name in names or receivers:
        errors[name] = receiver if isinstance(receiver := receivers[name], BaoBackupError) else None
        try:
            if not isinstance(receiver, BaoBackupError):
                send_test(receiver)
        except BaoBackupError as error:
            errors[name] = error
    rows = [(name, error is None, error.why if error else "") for name, error in errors.items()]
    if output == "json":
        print_json({"receivers": [{"name": name, "sent": sent, "why": why} for name, sent, why in rows]})
    else:
        table = [(name, "Sent" if sent else "Failed", why) for name, sent, why in rows]
        print_table(("RECEIVER", "STATE", "WHY"), table, text="WHY")
    return max((print_error(error) for error in errors.values() if error), default=0)
