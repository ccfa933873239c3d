"""`bao-backup secrets list`: lists engines and the names of secrets."""

from collections.abc import Iterable
from datetime import datetime
from typing import Any

import click

from bao_backup.cli.selection.secrets import find_engine, namespace_option, report_gaps
from bao_backup.cli.selection.snapshot import OpenSnapshot, SnapshotOpener, opening_options
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.kv import ValueStatus
from bao_backup.flows.secrets.get import read_mounts, similar_paths_hint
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
    opening: SnapshotOpener,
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
        snapshot = opened.source
        keyrings = opened.unsealed.keyrings
        gaps = Gaps()
        if path.strip("/"):
            mount, below = find_engine(opened, namespace, path, raw=raw, values=False)
            list_names = list_entries if raw else list_secrets
            secrets = list_names(snapshot, keyrings, mount, below, gaps)
            with opened.reporter.hide_progress():
                _print_secrets(mount, secrets, output, snapshot.context.clock.now())
                if below and not secrets:
                    suggestion = "" if raw else similar_paths_hint(snapshot, keyrings, mount, below)
                    hint = suggestion or "check the path"
                    print_message(f"warning: nothing was found under {path}; {hint}")
                elif not secrets:
                    print_message(f"{mount.full_path} is empty in this backup")
        else:
            mounts = _find_mounts(opened, namespace, gaps, raw=raw)
            with opened.reporter.hide_progress():
                _print_mounts(mounts, output, raw=raw)
        report_gaps([(opened, gaps)])


def _find_mounts(opened: OpenSnapshot, namespace: str, gaps: Gaps, *, raw: bool) -> list[Mount]:
    """Return the engines of a namespace and its descendants. Raises SecretNotInBackupError."""
    collector = read_mounts(opened.source, opened.unsealed.keyrings, everywhere=True, gaps=gaps)
    gaps.closed = {path for path in gaps.closed if path.startswith(namespace) or namespace.startswith(path)}
    if namespace not in collector.namespaces:
        report_gaps([(opened, gaps)])
        why = f"there is no namespace {namespace}, or its keys were not given"
        raise SecretNotInBackupError("list the engines", why, hint="omit --namespace to list all namespaces")
    mounts = (*collector.mounts, *(collector.auth_mounts if raw else ()))
    return [mount for mount in mounts if mount.namespace.startswith(namespace)]


def _print_mounts(mounts: list[Mount], output: str, *, raw: bool) -> None:
    documents = []
    rows = []
    for mount in mounts:
        document = {
            "namespace": mount.namespace,
            "path": mount.path,
            "type": mount.type,
            "version": mount.version,
        }
        cells = [mount.namespace or "-", mount.path, mount.type, str(mount.version) if mount.is_kv else "-"]
        if raw:
            area = mount.engine_folder.decode().removesuffix("/")
            document["area"] = area
            cells.append(area)
        documents.append(document)
        rows.append(tuple(cells))
    if output == "json":
        print_json(documents)
        return
    columns = ("NAMESPACE", "PATH", "ENGINE", "VERSION")
    print_table((*columns, "AREA") if raw else columns, rows, empty="no mounts found")


def _print_secrets(mount: Mount, secrets: Iterable[ListedSecret], output: str, now: datetime) -> None:
    def row(listed: ListedSecret) -> tuple[str, ...]:
        described = _version_and_state(listed, now)
        return mount.path + listed.name, str(described.get("version", "-")), described.get("state", "-")

    if output == "json":
        print_json_list(
            {"path": mount.path + secret.name, **_version_and_state(secret, now)} for secret in secrets
        )
    else:
        print_long_table(
            ("PATH", "VERSION", "STATE"), secrets, row, right=("VERSION",), empty="no secrets found"
        )


def _version_and_state(listed: ListedSecret, now: datetime) -> dict[str, Any]:
    """Return the JSON fields for a secret's current version and its state, where they apply."""
    if listed.metadata is None:
        return {} if listed.status is ValueStatus.PRESENT else {"state": listed.status.value}
    return {
        "version": listed.metadata.current,
        "state": listed.status.describe(listed.metadata.find_version(0), now),
    }
