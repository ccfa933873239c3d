"""`bao-backup secrets`: the group of commands that work with single secrets of a backup."""

import click

from bao_backup.cli.commands.secrets.diff import diff_command
from bao_backup.cli.commands.secrets.get import get_command
from bao_backup.cli.commands.secrets.history import history_command
from bao_backup.cli.commands.secrets.list import list_command
from bao_backup.cli.commands.secrets.restore import restore_command

EPILOG = """\b
Examples:
  bao-backup secrets list ./vault.snap --unseal-keys -
  bao-backup secrets get --config clusters.yaml latest secret/app/db \\
    --unseal-keys keys.txt --field password
"""


@click.group("secrets", epilog=EPILOG)
def secrets_command() -> None:
    """List, read, compare or restore single secrets from a backup.

    These commands need the unseal keys. Only restore needs a running server.
    """


for command in (list_command, get_command, diff_command, history_command, restore_command):
    secrets_command.add_command(command)
