"""Selects the engine and the name of a secret."""

from __future__ import annotations

import click
from click.core import ParameterSource

from bao_backup.cli.selection.snapshot import OpenSnapshot
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.flows.barrier.secrets import find_mount, read_mounts
from bao_backup.terminal.output import print_message


def _namespace_path(context: click.Context, _parameter: click.Parameter, given: str) -> str:
    """The namespace's path in the form of a snapshot: with a slash at its end; empty for the root."""
    path = given.strip("/")
    if path in ("", "root"):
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
    callback=_namespace_path,
    envvar=["BAO_NAMESPACE", "VAULT_NAMESPACE"],
    help="Namespace of the path; / is the root namespace. Default: BAO_NAMESPACE, or else the root.",
)


def find_engine(opened: OpenSnapshot, namespace: str, path: str, *, raw: bool = False) -> tuple[Mount, str]:
    """Find the engine of a path, and the secret's name in it.

    Raises SecretNotInBackupError. Raises ConfigurationError for engines other than KV, unless `raw`.
    """
    mounts = read_mounts(opened.source, opened.unsealed.keyrings, everywhere=bool(namespace))
    mount, name = find_mount(mounts, namespace, path)
    if not raw and not mount.is_kv:
        why = f"the engine at {mount.path} is {mount.type}, and only KV engines have named secrets"
        raise ConfigurationError("read secrets", why, hint="--raw shows its storage entries")
    return mount, name
