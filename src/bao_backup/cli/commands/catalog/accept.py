"""`bao-backup accept`: lets retention continue after a backup that holds far less than the one before it."""

from __future__ import annotations

import click

from bao_backup.cli.commands.catalog.catalogue import key_argument
from bao_backup.cli.commands.catalog.pin import end_hold, reason_option
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.terminal.output import output_option, print_result

EPILOG = """\b
Examples:
  bao-backup diff --config clusters.yaml 5c7ad90e latest
  bao-backup accept --config clusters.yaml latest --reason "cleaned up"
"""


@click.command("accept", epilog=EPILOG)
@selection_options
@key_argument
@reason_option
@output_option
def accept_command(*, source: ClusterSelection, key: str, reason: str, output: str) -> None:
    """Accept that the backup KEY has shrunk.

    Until then, retention drops no backup that is older. Look at what is missing first: bao-backup show and
    diff. The next copy repeats this in the secondary target.
    """
    selected = select_backups(source, key="" if source.target else key, stand_in=False)
    backups = selected.backups()
    backup = selected.find(key)
    marked = [each.key for each in backups if each.shrunk and each.key != backup.key]
    others = [each.rpartition("/")[2] for each in marked]
    if not backup.shrunk:
        why = "it is not marked: it has not shrunk"
        hint = f"marked: {', '.join(others)}" if others else "no backup is marked"
        raise ConfigurationError(f"accept {backup.key}", why, hint=hint)
    end_hold(selected, backup, AttestationKind.ACCEPTED, reason)
    then = f"retention still waits for {', '.join(others)}" if others else "retention continues"
    print_result(output, f"{backup.key}\naccepted: {then}", {"key": backup.key, "stillShrunk": marked})
