"""Formats usage errors: in click's style on a terminal, and on one line elsewhere.

Commands and options of restic, kubectl and vault that have no exact equivalent here get a hint. They remain
errors, because our nearest command does something slightly different. Exact equivalents are in `aliases`.
"""

import re

import click

from bao_backup.cli.invocation import Invocation
from bao_backup.cli.printed_commands import options_by_name, positional_arguments
from bao_backup.cli.unquoted_secrets import redacted_usage_message
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.redaction import hide_secrets

_PROGRAM = "bao-backup"
_SUGGESTION_PATTERN = re.compile(r"\.? \(?(Did you mean [^?]*\?)\)?$")

#: Commands of other tools -> the hint.
COMMAND_HINTS = {
    ("snapshots", "backups"): "to list backups, run bao-backup list",
    ("ls",): "bao-backup list lists backups, and bao-backup secrets list the secrets in one",
    ("get",): "bao-backup list lists backups, bao-backup status lists clusters, and bao-backup secrets get "
    "prints a secret",
    ("describe", "cat", "info"): "bao-backup show describes a backup, and bao-backup status a cluster",
    ("snapshot", "raft", "operator raft"): "bao-backup backup saves a snapshot, bao-backup inspect "
    "summarises one, and bao-backup restore restores one",
    ("save", "create", "run"): "bao-backup backup takes a backup now, and bao-backup serve runs the schedule",
    ("forget", "delete", "rm", "remove"): "bao-backup prune deletes backups by retention rules, and "
    "bao-backup discard deletes those that you name",
    ("kv", "read", "dump"): "to print a secret from a backup, run bao-backup secrets get",
    ("find",): "to find the backups that have a secret, run bao-backup secrets history",
    ("mount",): "to explore a backup with bao or vault, run bao-backup browse",
    ("stats",): "bao-backup list shows the size of each backup, and bao-backup status the state of clusters",
    ("logs", "events"): "to see recent events, run bao-backup status --events 20",
    ("login",): "run bao login or vault login: with --target, their token is used",
    ("config", "configure", "setup"): "to set up backups, run bao-backup init --production",
    ("apply",): "serve reloads a changed configuration by itself; on Kubernetes, use kubectl apply",
    ("validate", "test"): "bao-backup check tests a configuration, and bao-backup verify a backup",
}

_MANAGER_COMMAND_HINT = (
    "this command asks the running manager, and needs no configuration: omit the option; without a manager, "
    "check the backups with bao-backup health --config FILE"
)
#: Options of other tools -> a parameter of ours, and the hint. The first one that the command has applies.
OPTION_HINTS = {
    ("-r", "--repo", "--repository", "--bucket"): {"--target": "use --target with a folder or a URL"},
    ("--format",): {"--output": "use --output, or --json"},
    ("-f", "--file", "--filename"): {"--config": "to name the configuration file, use --config"},
    ("-n", "--namespace"): {
        "--namespace": "use --namespace",
        "--cluster": "use --cluster NAMESPACE/NAME",
        "cluster": "name the cluster as NAMESPACE/NAME",
    },
    ("-A", "--all-namespaces"): {
        "--all-clusters": "use --all-clusters",
        "--namespace": "all namespaces are shown by default",
    },
    ("--kubernetes", "--kubeconfig"): {
        "--target": "this command reads the storage itself: give --target with the cluster's bucket URL",
    },
    ("--token",): {"--token-file": "set BAO_TOKEN or use --token-file: other users can see arguments"},
    ("--mount",): {"path": "begin the path with the mount, as in secret/app/db"},
    ("--versions",): {"--version": "use --version, with one number"},
    ("--address", "--agent-address"): {"--to": "use --to, or set BAO_ADDR"},
    ("--ns",): {"--namespace": "use --namespace"},
    ("--ca-cert", "--ca-path"): {"--ca-file": "use --ca-file, or set BAO_CACERT or BAO_CAPATH"},
    ("--client-cert", "--client-key"): {"--ca-file": "set BAO_CLIENT_CERT and BAO_CLIENT_KEY"},
    ("--tls-server-name",): {"--server-name": "use --server-name"},
    ("--tls-skip-verify",): {"--ca-file": "give the CA of the server with --ca-file"},
    ("--output-curl-string", "--output-policy"): {"--dry-run": "--dry-run shows what the command would do"},
    ("--keep-within",): {"--max-age": "use --max-age, and try --dry-run first: rules combine differently"},
    ("--read-data",): {"--target": "to read every backup again, run bao-backup verify --all"},
    ("--no-headers",): {"--output": "for scripts, use --json"},
    ("-y", "--yes"): {
        "--non-interactive": "use --non-interactive",
        "--dry-run": "this command does not ask for confirmation; --dry-run shows what it would do",
    },
    ("-c", "--config"): {"--kubernetes": _MANAGER_COMMAND_HINT, "--non-interactive": "use --file"},
    ("--cluster",): {
        "cluster": "give the cluster as an argument, without --cluster",
        "--namespace": "this command covers all clusters; --namespace limits it to one namespace",
    },
    ("-v", "-V"): {"--version": "for the version, run bao-backup version"},
}
_BACKUP_FIRST_HINT = "name the backup first, then the path, as in: latest secret/app"
_UNKNOWN_COMMAND_PATTERN = re.compile(r"No such command '([^']*)'")


def usage_error(error: click.ClickException) -> ConfigurationError:
    """Convert a click error to a ConfigurationError, for scripts, logs and notifications."""
    context = _error_context(error)
    command = context.command_path if context else _PROGRAM
    why = one_line(redacted_usage_message(error))
    hint = f"see {command} --help"
    if equivalent := suggest_equivalent(error):
        # The mention of --help also keeps the mistyped arguments out of the completed message.
        why, hint = equivalent[0], f"{equivalent[1]}; {hint}"
    elif suggestion := _SUGGESTION_PATTERN.search(why):
        why = why[: suggestion.start()]
        hint = f"{_uncapitalize(suggestion[1])} See {command} --help"
    return ConfigurationError(f"run {command}", _uncapitalize(why.rstrip(".")), hint=hint)


def format_usage_error(error: click.ClickException) -> str:
    """Format a usage error for a terminal. Unlike click, never quote an argument that may be a secret."""
    context = _error_context(error)
    message = f"Error: {one_line(hide_secrets(redacted_usage_message(error)))}"
    if equivalent := suggest_equivalent(error):
        why, hint = equivalent
        message = f"Error: {why}\nHint:  {hint}"
    if context is None:
        return message
    return f"{context.get_usage()}\nTry '{context.command_path} -h' for help.\n\n{message}"


def _error_context(error: click.ClickException) -> click.Context | None:
    return error.ctx if isinstance(error, click.UsageError) else None


def _uncapitalize(sentence: str) -> str:
    """Lower-case the first letter, unless the first word is an upper-case argument name such as KEY."""
    return sentence if sentence[:2].isupper() else sentence[:1].lower() + sentence[1:]


def is_foreign_option(name: str) -> bool:
    """Whether this is another tool's option for which there is a hint."""
    return any(name in names for names in OPTION_HINTS)


def suggest_equivalent(error: click.ClickException) -> tuple[str, str] | None:
    """Return (message, hint) if the user typed another tool's command or option, else None."""
    context = _error_context(error)
    if context is None:
        return None
    if isinstance(error, click.NoSuchOption) and (hint := _option_hint(error.option_name, context.command)):
        return f"No such option {error.option_name!r}.", hint
    if _is_missing_path_argument(error, context):
        return error.format_message(), _BACKUP_FIRST_HINT
    command_name = _unknown_command_name(error, context)
    hint = next((hint for names, hint in COMMAND_HINTS.items() if command_name in names), "")
    return (f"No such command {command_name!r}.", hint) if hint else None


def _option_hint(option_name: str, command: click.Command) -> str:
    """Return a hint on what to use in this command instead of another tool's option, or ""."""
    arguments = (argument.name for argument in positional_arguments(command))
    supported = {*options_by_name(command), *arguments}
    hints = next((hints for names, hints in OPTION_HINTS.items() if option_name in names), {})
    return next((hint for needed, hint in hints.items() if needed in supported), "")


def _is_missing_path_argument(error: click.ClickException, context: click.Context) -> bool:
    """Whether the path is missing because the only argument was taken for the backup.

    Users of `vault kv get` tend to type `secrets get secret/app`.
    """
    missing = error.param if isinstance(error, click.MissingParameter) else None
    return missing is not None and missing.name == "path" and "what" in context.params


def _unknown_command_name(error: click.ClickException, context: click.Context) -> str:
    invocation = context.find_object(Invocation)
    if invocation and invocation.arguments[:2] == ("operator", "raft"):
        return "operator raft"  # we have an `operator` too, so click only reports missing options
    match = _UNKNOWN_COMMAND_PATTERN.match(error.message)
    return match[1] if match and context.parent is None else ""
