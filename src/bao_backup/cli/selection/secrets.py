"""Selects the engine and the name of a secret."""

from collections.abc import Callable, Sequence

import click
from click.core import ParameterSource

from bao_backup.cli.selection.snapshot import OpenSnapshot
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.flows.barrier.entries import raise_if_damaged
from bao_backup.flows.secrets.get import locate_mount, require_named_items
from bao_backup.terminal.output import print_message


def _parse_namespace(context: click.Context, _parameter: click.Parameter, value: str) -> str:
    """Normalize --namespace to the form in a snapshot: with a trailing slash, or empty for the root."""
    path = value.strip("/")
    if path in ("", "root", "-"):
        return ""
    if (
        context.get_parameter_source("namespace") is ParameterSource.ENVIRONMENT
        and not context.resilient_parsing
    ):
        print_message(f"your shell selects the namespace {path}/; --namespace / selects the root")
    return f"{path}/"


namespace_option = click.option(
    "--namespace",
    metavar="PATH",
    default="",
    callback=_parse_namespace,
    envvar=["BAO_NAMESPACE", "VAULT_NAMESPACE"],
    help="Namespace of the path; / is the root namespace. Default: BAO_NAMESPACE, or else the root.",
)


def find_engine(
    opened: OpenSnapshot, namespace: str, path: str, *, raw: bool = False, values: bool = True
) -> tuple[Mount, str]:
    """Find the engine of a path, and the secret's name in it.

    Raises SecretNotInBackupError, and, unless `raw` is set, the errors of `require_named_items`.
    """
    mount, name = locate_mount(
        opened.source, opened.unsealed.keyrings, namespace, path, warning_printer(opened)
    )
    if not raw:
        require_named_items(mount, values=values)
    return mount, name


def warning_printer(opened: OpenSnapshot) -> Callable[[str], None]:
    """Return a function that prints a message without garbling the progress line, even with --quiet."""

    def warn(message: str) -> None:
        with opened.reporter.hide_progress():
            print_message(message)

    return warn


def report_gaps(backups: Sequence[tuple[OpenSnapshot, Gaps]]) -> None:
    """Warn about the gaps in each backup. Raises the errors of `confirm_damage` for damaged records."""
    for opened, gaps in backups:
        for warning in gaps.warnings:
            warning_printer(opened)(f"warning: {opened.source.name}: {warning}")
    for opened, gaps in backups:
        raise_if_damaged(opened.source, gaps)
