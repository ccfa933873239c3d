"""`bao-backup completion`: prints a shell's completion script."""

import click
from click.shell_completion import get_completion_class

from bao_backup.terminal.output import write_data

EPILOG = """\b
Examples:
  bao-backup completion bash > /etc/bash_completion.d/bao-backup
  bao-backup completion zsh > "${fpath[1]}/_bao-backup"
  bao-backup completion fish > ~/.config/fish/completions/bao-backup.fish
"""


@click.command("completion", epilog=EPILOG)
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion_command(*, shell: str) -> None:
    """Print the completion script for bash, zsh or fish."""
    from bao_backup.cli.program import COMPLETION_VARIABLE, PROGRAM_NAME, program

    completion_class = get_completion_class(shell)
    if completion_class is None:
        raise click.UsageError(f"there is no completion for {shell}")
    write_data(completion_class(program, {}, PROGRAM_NAME, COMPLETION_VARIABLE).source())
