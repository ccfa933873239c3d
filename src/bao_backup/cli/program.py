"""The command line: `bao-backup COMMAND`. Each command is loaded only when it is used."""

import io
import os
import sys
from contextlib import ExitStack, nullcontext

import click
from click.exceptions import NoArgsIsHelpError

from bao_backup import __version__
from bao_backup.cli.aliases import ALIASES_HELP, add_option_aliases, expand_aliases
from bao_backup.cli.audit import add_audit
from bao_backup.cli.command_table import COMMANDS
from bao_backup.cli.help.screens import add_help, short_help
from bao_backup.cli.ignored_variables import warn_of_ignored_variables
from bao_backup.cli.invocation import Invocation, bind_click_context
from bao_backup.cli.operator_job import is_operator_job, operator_job_error
from bao_backup.cli.printed_commands import end_of_options
from bao_backup.cli.selection.manager import import_with_operator_extra
from bao_backup.cli.typed_secrets import find_typed_secrets
from bao_backup.cli.unquoted_secrets import reject_split_secret
from bao_backup.cli.usage import format_usage_error, usage_error
from bao_backup.core.errors.base import BaoBackupError, InternalError, InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.redaction import hide_secrets, hiding
from bao_backup.host.blocking import THREAD_WRAPPER
from bao_backup.host.file_names import REDACTED_NAME, redact_error_filenames
from bao_backup.host.paths import access_error
from bao_backup.host.pipes import caching_pipe_reads
from bao_backup.host.signals import handling_interrupts
from bao_backup.terminal.errors import stderr_is_terminal
from bao_backup.terminal.output import (
    completing_hints,
    print_error,
    use_non_blocking_paths,
    write_err,
    write_out,
)
from bao_backup.terminal.warnings import current_target

PROGRAM_NAME = "bao-backup"
#: The shell's completion script calls the program with this variable.
COMPLETION_VARIABLE = "_BAO_BACKUP_COMPLETE"
#: These run for months, and must see secrets that were rotated.
_MANAGER_COMMANDS = frozenset({"serve", "operator"})

EPILOG = f"""\b
Examples:
  bao-backup init --production --file /etc/bao-backup/clusters.yaml
  bao-backup backup --config /etc/bao-backup/clusters.yaml
  bao-backup list --config /etc/bao-backup/clusters.yaml
  bao-backup restore latest --config /etc/bao-backup/clusters.yaml \\
    --identity /etc/bao-backup/secrets/drill-identity/identity.txt
  bao-backup serve --config /etc/bao-backup/clusters.yaml

\b
{ALIASES_HELP}

\b
Environment:
  Every option has a variable, such as BAO_BACKUP_RESTORE_DEADLINE for
  restore --deadline. These apply to all commands: BAO_BACKUP_CONFIG, _CLUSTER,
  _TARGET, _CREDENTIALS, _SECRETS, _STATE, _IDENTITY, _ENCRYPT_TO and _VERBOSE.

\b
Exit codes:
  0  success                           6  verification failed
  1  wrong configuration or usage      7  interrupted
  2  login failed                      8  internal error
  3  no leader                         9  restore outcome unknown
  4  snapshot or restore call failed  10  done, but a guarantee failed
  5  storage error
"""


class LazyCommandGroup(click.Group):
    """Finds commands by name, and imports only the command that runs."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 - click's signature
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in COMMANDS:
            return super().get_command(ctx, cmd_name)
        module_name, _ = COMMANDS[cmd_name]
        module = import_with_operator_extra(f"bao_backup.cli.commands.{module_name}")
        command: click.Command = getattr(module, cmd_name.replace("-", "_") + "_command")
        _add_common_features(command, cmd_name)
        use_non_blocking_paths(command)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        try:
            name, command, arguments = super().resolve_command(ctx, args)
        except click.UsageError as error:
            from difflib import get_close_matches

            matches = get_close_matches(args[0], COMMANDS, n=1)
            if matches:
                raise click.UsageError(f"{error.message} Did you mean {matches[0]!r}?", ctx) from error
            raise
        if command is not None and not ctx.resilient_parsing:
            reject_split_secret(command, arguments)
            ctx.with_resource(warn_of_ignored_variables(command, name or "", COMMANDS, arguments))
        return name, command, arguments


def _add_common_features(command: click.Command, name: str) -> None:
    """Give this command and its subcommands their variables, aliases, audit records and help."""
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            _add_common_features(subcommand, f"{name} {subcommand.name}")
    add_environment_variables(command, name)
    add_option_aliases(command)
    add_audit(command, name)
    add_help(command)


def add_environment_variables(command: click.Command, name: str) -> None:
    """Bind an environment variable to each option of this command. Idempotent.

    Options that select the cluster and its backups also have a short variable for all commands, such as
    BAO_BACKUP_TARGET. Runs of managers inherit none of these variables.
    """
    for option in command.params:
        if isinstance(option, click.Option):
            existing = [option.envvar] if isinstance(option.envvar, str) else list(option.envvar or ())
            variable = option_variable_name(name, option)
            option.envvar = existing if variable in existing else [variable, *existing]


def option_variable_name(command: str, option: click.Option) -> str:
    """Return an option's variable: "restore", --expect-sha256 -> BAO_BACKUP_RESTORE_EXPECT_SHA256."""
    long_name = next(name for name in option.opts if name.startswith("--"))
    return "_".join(("BAO_BACKUP", *command.split(), long_name.removeprefix("--"))).replace("-", "_").upper()


def _print_version(context: click.Context, _: click.Parameter, wanted: bool) -> None:
    if wanted and not context.resilient_parsing:
        from bao_backup.cli.commit import commit

        commit_id = commit()
        write_out(f"{PROGRAM_NAME}, version {__version__}" + (f" (commit {commit_id})" if commit_id else ""))
        context.exit()


@click.command(
    cls=LazyCommandGroup,
    epilog=EPILOG,
    context_settings={"max_content_width": 82},
)
@click.option(
    "--version",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_print_version,
    help="Show the version and its commit.",
)
def program() -> None:
    """Back up OpenBao and HashiCorp Vault, test the backups, and restore them."""


add_help(program)


def run_command_line(arguments: list[str]) -> int:
    """Run the command line, and return the exit code. Every failure is printed on standard error.

    With --verbose, -v or the variable BAO_BACKUP_VERBOSE, the error's details and traceback are printed too.
    """
    before_separator = arguments[: end_of_options(arguments)]
    has_verbose_flag = not {"--verbose", "-verbose", "-v"}.isdisjoint(before_separator)
    verbose = has_verbose_flag or bool(os.environ.get("BAO_BACKUP_VERBOSE"))
    with ExitStack() as stack:
        try:
            stack.enter_context(hiding(find_typed_secrets(arguments, os.environ), REDACTED_NAME))
            arguments = expand_aliases(program, arguments)
            stack.enter_context(completing_hints(lambda text: hide_secrets(_complete_hints(arguments, text))))
            return _dispatch(arguments, Invocation(verbose, tuple(arguments)))
        except NoArgsIsHelpError as error:
            if not arguments and is_operator_job(os.environ):
                return print_error(operator_job_error())
            write_err(short_help(error.ctx))
            return 1
        except Exception as error:  # noqa: BLE001 - the last place to replace a traceback by a message
            redact_error_filenames(error)
            if isinstance(error, click.ClickException) and stderr_is_terminal():
                write_err(format_usage_error(error))
                return ConfigurationError.exit_code
            return print_error(as_bao_backup_error(error), verbose=verbose)


def _complete_hints(arguments: list[str], text: str) -> str:
    if f"{PROGRAM_NAME} " not in text:
        return text
    from bao_backup.cli.hint_completion import HintCompleter  # most runs print no hint

    if target := current_target():  # a command that goes through all targets has reached this one
        arguments = [*arguments, "--target-name", target]
    return HintCompleter(program, arguments)(text)


def as_bao_backup_error(error: Exception) -> BaoBackupError:
    """Convert any exception from a command to a BaoBackupError, with a reason and a hint."""
    if isinstance(error, click.ClickException):
        return usage_error(error)
    return error if isinstance(error, BaoBackupError) else _wrap_unexpected(error)


def _wrap_unexpected(error: Exception) -> BaoBackupError:
    """Wrap an unexpected exception in an InternalError, or an inaccessible path in a ConfigurationError.

    The latter is not a bug: the user can grant the permission.
    """
    if not (isinstance(error, PermissionError) and error.filename):
        return InternalError.from_exception("finish the command", error)
    denied = access_error(str(error.filename), error)
    denied.__cause__ = error
    return denied


def _dispatch(arguments: list[str], invocation: Invocation) -> int:
    """Run the command as click's own `main` does, but with our handling of errors."""
    if instruction := os.environ.get(COMPLETION_VARIABLE):
        from click.shell_completion import shell_complete

        return shell_complete(program, {}, PROGRAM_NAME, COMPLETION_VARIABLE, instruction)
    if isinstance(sys.stdout, io.TextIOWrapper):
        # File names may hold bytes that are not text, and a terminal may support few characters.
        sys.stdout.reconfigure(errors="backslashreplace")
    THREAD_WRAPPER.set(bind_click_context)
    try:
        with (
            nullcontext() if _MANAGER_COMMANDS.intersection(arguments[:1]) else caching_pipe_reads(),
            handling_interrupts(),
            program.make_context(PROGRAM_NAME, arguments, obj=invocation) as context,
        ):
            code = program.invoke(context)
    except click.exceptions.Exit as exit_request:
        code = exit_request.exit_code
    except click.Abort:
        why = "interrupted by Ctrl-C, or by the end of the input"
        raise InterruptedRunError("read your answer", why, hint="run the command again") from None
    return code if isinstance(code, int) else 0
