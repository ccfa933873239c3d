"""`bao-backup notify test`: sends a test message to each receiver."""

from pathlib import Path

import click

from bao_backup.adapters.notify.receivers import send_test
from bao_backup.cli.selection.cluster import resolve_secrets_folder, secrets_option, verbose_option
from bao_backup.cli.selection.notify import NotifyOptions, cron_advice, notify_options
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.notify.receivers import RECEIVERS_SECRET
from bao_backup.host.file_names import redact_path
from bao_backup.terminal.output import output_option, print_error, print_json, print_message, print_table

EPILOG = """\b
Examples:
  bao-backup notify test --config clusters.yaml
  bao-backup notify test --notify-file /etc/bao-backup/receivers
  kubectl exec deployment/bao-backup -n bao-backup -- bao-backup notify test
The exit code is 1 if no receiver is configured, or if one is invalid or
rejects the message.
"""


@click.group("notify", epilog=EPILOG)
def notify_command() -> None:
    """Test the receivers of notifications."""


@notify_command.command("test", epilog=EPILOG)
@click.option(
    "--config",
    "-c",
    type=click.Path(path_type=Path),
    envvar="BAO_BACKUP_CONFIG",
    help="Test the receivers that `serve` uses with this configuration.",
)
@secrets_option
@verbose_option
@output_option
@click.argument("names", metavar="[NAME]...", nargs=-1)
@notify_options
def trial_command(
    *, config: Path | None, secrets: Path | None, output: str, names: tuple[str, ...], notify: NotifyOptions
) -> int:
    """Send a test message to every receiver, or only to the named ones.

    A --ping receiver gets only a log entry, not a success ping, so the test cannot hide a missing backup.
    """
    folder = resolve_secrets_folder(config or Path(), secrets) if config or secrets else None
    configured = notify.receivers(folder)
    receivers = configured.read()
    if not receivers:
        hint = "pass --notify, --notify-file or --config"
        if folder is not None:
            secret = Path(folder, RECEIVERS_SECRET)
            hint = (
                "pass --notify or --notify-file, or save each receiver's URL in a file in "
                f"{redact_path(secret)}; {cron_advice(secret)}"
            )
        raise ConfigurationError("send a test message", "no receiver is configured", hint=hint)
    if set(names) - receivers.keys():
        why = f"unknown receiver; the receivers are {', '.join(receivers)}"
        raise ConfigurationError(
            "send a test message", why, hint="correct the name, or omit it to test all receivers"
        )
    rows = []
    errors = []
    for name in dict.fromkeys(names or receivers):
        receiver = receivers[name]
        kind = ""
        try:
            if isinstance(receiver, BaoBackupError):
                raise receiver
            kind = str(receiver.role)
            why = send_test(receiver)
            rows.append((name, kind, "Not sent" if why else "Sent", why))
        except BaoBackupError as error:
            errors.append(error)
            rows.append((name, kind, "Failed", error.why))
    if output == "json":
        fields = [
            {"name": name, "kind": kind, "sent": state == "Sent", "why": why}
            for name, kind, state, why in rows
        ]
        print_json({"receivers": fields})
    else:
        print_table(
            ("RECEIVER", "STATE", "KIND", "WHY"),
            [(name, state, kind or "-", why) for name, kind, state, why in rows],
            text="WHY",
        )
    if default_folder := configured.default_folder_in_use:
        print_message(cron_advice(default_folder))
    return max(map(print_error, errors), default=0)
