"""`bao-backup secrets list`: lists engines and the names of secrets."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Any

import click

from bao_backup.cli.selection.secrets import find_engine, namespace_option, report_gaps
from bao_backup.cli.selection.snapshot import Opening, OpenSnapshot, opening_options
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.base import printable
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.kv import Stock
from bao_backup.flows.secrets.get import find_similar, read_mounts
from bao_backup.flows.secrets.listing import ListedSecret, list_entries, list_secrets
from bao_backup.terminal.long_output import print_json_list, print_long_table
from bao_backup.terminal.output import output_option, print_json, print_message, print_table

EPILOG = """\b
Examples:
  bao-backup secrets list ./vault.snap --unseal-keys -
  bao-backup secrets list --config clusters.yaml latest secret/app \\
    --unseal-keys keys.txt --namespace team/a
"""


@click.command("list", epilog=EPILOG)
@opening_options
@output_option
@click.argument("what", metavar="FILE|BACKUP")
@click.argument("path", default="")
@namespace_option
@click.option("--raw", is_flag=True, help="List raw storage entries, for any type of engine.")
def list_command(
    *,
    opening: Opening,
    output: str,
    what: str,
    path: str,
    namespace: str,
    raw: bool,
) -> None:
    """List the secrets, keys, CAs, roles or policies in a backup, without their values.

    FILE|BACKUP is a local file, a stored backup, or "latest". Policies are under sys/policies/acl.

    Without PATH, the command lists the secrets engines of the selected namespace, or of all namespaces. --raw
    adds the auth methods, and the storage area of each mount, as `diff` and warnings name it.
    """
    with opening.open(what, listing=True) as opened:
        snapshot, keyrings, gaps = opened.source, opened.unsealed.keyrings, Gaps()
        if path.strip("/"):
            mount, below = find_engine(opened, namespace, path, raw=raw, values=False)
            found = (list_entries if raw else list_secrets)(snapshot, keyrings, mount, below, gaps)
            with opened.reporter.aside():
                _print_secrets(mount, found, output, snapshot.context.clock.now())
                if below and not found:
                    hint = ("" if raw else find_similar(snapshot, keyrings, mount, below)) or "check the path"
                    print_message(printable(f"warning: nothing was found under {path}; {hint}"))
                elif not found:
                    print_message(printable(f"{mount.full_path} is empty in this backup"))
        else:
            mounts = _find_mounts(opened, namespace, gaps, raw=raw)
            with opened.reporter.aside():
                _print_mounts(mounts, output, raw=raw)
        report_gaps([(opened, gaps)])


def _find_mounts(opened: OpenSnapshot, namespace: str, gaps: Gaps, *, raw: bool) -> list[Mount]:
    """The engines of a namespace and of those below it. Raises SecretNotInBackupError."""
    found = read_mounts(opened.source, opened.unsealed.keyrings, everywhere=True, gaps=gaps)
    gaps.closed = {path for path in gaps.closed if path.startswith(namespace) or namespace.startswith(path)}
    if namespace not in found.namespaces:
        report_gaps([(opened, gaps)])
        why = f"there is no namespace {namespace}, or its keys were not given"
        raise SecretNotInBackupError("list the engines", why, hint="omit --namespace to list all namespaces")
    mounts = (*found.mounts, *(found.auth_mounts if raw else ()))
    return [each for each in mounts if each.namespace.startswith(namespace)]


def _print_mounts(mounts: list[Mount], output: str, *, raw: bool) -> None:
    areas = [{"area": m.engine_folder.decode().removesuffix("/")} if raw else {} for m in mounts]
    pairs = list(zip(mounts, areas, strict=True))
    if output == "json":
        print_json(
            [
                {"namespace": m.namespace, "path": m.path, "type": m.type, "version": m.version} | area
                for m, area in pairs
            ]
        )
        return
    rows = [
        (m.namespace or "-", m.path, m.type, str(m.version) if m.is_kv else "-", *area.values())
        for m, area in pairs
    ]
    print_table(("NAMESPACE", "PATH", "ENGINE", "VERSION", *["AREA"] * raw), rows, empty="no mounts found")


def _print_secrets(mount: Mount, found: Iterable[ListedSecret], output: str, now: datetime) -> None:
    def row(listed: ListedSecret) -> tuple[str, ...]:
        described = _describe(listed, now)
        return mount.path + listed.name, str(described.get("version", "-")), described.get("state", "-")

    if output == "json":
        print_json_list({"path": mount.path + each.name, **_describe(each, now)} for each in found)
    else:
        print_long_table(
            ("PATH", "VERSION", "STATE"), found, row, right=("VERSION",), empty="no secrets found"
        )


def _describe(listed: ListedSecret, now: datetime) -> dict[str, Any]:
    """The current version of a secret, and its state."""
    if listed.metadata is None:
        return {} if listed.stock is Stock.THERE else {"state": listed.stock.value}
    return {"version": listed.metadata.current, "state": listed.stock.describe(listed.metadata.find(0), now)}
