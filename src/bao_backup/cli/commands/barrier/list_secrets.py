"""`bao-backup secrets list`: lists engines and the names of secrets."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import click

from bao_backup.cli.selection.secret import find_engine, namespace_option
from bao_backup.cli.selection.snapshot import Opening, opening_options
from bao_backup.core.barrier.mounts import Mount
from bao_backup.flows.barrier.secrets import ListedSecret, list_entries, list_secrets, read_mounts
from bao_backup.terminal.output import output_option, print_json, print_table

EPILOG = """\b
Examples:
  bao-backup secrets list ./vault.snap --unseal-keys -
  bao-backup secrets list --config clusters.yaml latest secret/app \\
    --unseal-keys keys.txt --namespace team/a
"""


@click.command("list", epilog=EPILOG)
@opening_options
@output_option
@click.argument("what", metavar="FILE|KEY")
@click.argument("path", default="")
@namespace_option
@click.option("--raw", is_flag=True, help="List storage entries. For engines other than KV.")
def list_command(
    *,
    opening: Opening,
    output: str,
    what: str,
    path: str,
    namespace: str,
    raw: bool,
) -> None:
    """List the secrets below PATH. Prints no value.

    Without PATH, list the engines: of the selected namespace, or else of all.
    """
    with opening.open(what) as opened:
        snapshot, keyrings = opened.source, opened.unsealed.keyrings
        if not path:
            mounts = read_mounts(snapshot, keyrings, everywhere=True).mounts
            _print_mounts([each for each in mounts if each.namespace.startswith(namespace)], output)
            return
        mount, below = find_engine(opened, namespace, path, raw=raw)
        if raw:
            found = [ListedSecret(name) for name in list_entries(snapshot, mount) if name.startswith(below)]
        else:
            found = sorted(list_secrets(snapshot, keyrings, mount, below), key=lambda each: each.name)
    _print_secrets(mount, found, output, snapshot.context.clock.now())


def _print_mounts(mounts: list[Mount], output: str) -> None:
    if output == "json":
        print_json(
            [{"namespace": m.namespace, "path": m.path, "type": m.type, "version": m.version} for m in mounts]
        )
        return
    rows = [(m.namespace or "-", m.path, m.type, str(m.version) if m.is_kv else "-") for m in mounts]
    print_table(("NAMESPACE", "PATH", "ENGINE", "VERSION"), rows)


def _print_secrets(mount: Mount, found: list[ListedSecret], output: str, now: datetime) -> None:
    if output == "json":
        print_json([{"path": mount.path + each.name, **_describe(each, now)} for each in found])
        return
    rows = []
    for each in found:
        described = _describe(each, now)
        rows.append((mount.path + each.name, str(described.get("version", "-")), described.get("state", "-")))
    print_table(("PATH", "VERSION", "STATE"), rows, right=("VERSION",))


def _describe(listed: ListedSecret, now: datetime) -> dict[str, Any]:
    """The current version of a secret, and whether it is deleted or destroyed."""
    if listed.metadata is None:
        return {}
    state = listed.metadata.find(0)
    return {"version": listed.metadata.current, "state": state.describe(now) if state else "there"}
