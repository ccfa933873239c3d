"""`bao-backup secrets get`: prints one secret of a backup."""

from base64 import b64encode
from datetime import datetime

import click
import msgspec

from bao_backup.cli.commands.secrets.formatting import format_secret, format_value, secret_json
from bao_backup.cli.selection.secrets import find_engine, namespace_option
from bao_backup.cli.selection.snapshot import SnapshotOpener, opening_options
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.secrets.kv import Secret
from bao_backup.flows.secrets.get import read_entry, read_secret
from bao_backup.terminal.output import output_option, print_json, print_message, write_data, write_out

EPILOG = """\b
Examples:
  bao-backup secrets get ./vault.snap secret/app/db --unseal-keys -
  bao-backup secrets get --config clusters.yaml latest secret/app/db \\
    --unseal-keys keys.txt --version 3 --field password
  bao-backup secrets get ./vault.snap sys/policies/acl/app \\
    --unseal-keys keys.txt --field policy > app.hcl
"""


@click.command("get", epilog=EPILOG)
@opening_options
@output_option
@click.argument("what", metavar="FILE|BACKUP")
@click.argument("path")
@namespace_option
@click.option("--version", type=click.IntRange(min=1), help="Read this version of a KV v2 secret.")
@click.option(
    "--field",
    metavar="NAME",
    help="Print only the value of this field. No newline is added in a pipe or file.",
)
@click.option("--raw", is_flag=True, help="Print the raw storage entry, for other engines and auth/.")
def get_command(
    *,
    opening: SnapshotOpener,
    output: str,
    what: str,
    path: str,
    namespace: str,
    version: int | None,
    field: str | None,
    raw: bool,
) -> None:
    """Print a secret from a backup, in the format of `bao kv get`.

    FILE|BACKUP is a local file, a stored backup, or "latest". The PATH of a policy is sys/policies/acl/NAME.
    """
    with opening.open(what) as opened:
        snapshot = opened.source
        keyrings = opened.unsealed.keyrings
        mount, name = find_engine(opened, namespace, path, raw=raw)
        if raw:
            entry = read_entry(snapshot, keyrings, mount, name)
        else:
            secret = read_secret(snapshot, keyrings, mount, name, version or 0)
    if raw:
        _print_entry(entry)
        return
    _warn_if_deleted(secret, snapshot.context.clock.now())
    if field is not None:
        if secret.data.get(field) is None:  # like `kv get`: a script would mistake "<nil>" for the value
            why = "the field's value is null" if field in secret.data else "the secret has no such field"
            raise SecretNotInBackupError(f"read the field {field} of {path}", why)
        write_data(format_value(secret.data[field], rounded=secret.state is not None), raw=True)
    elif output == "json":
        print_json(secret_json(secret))
    else:
        write_out(format_secret(mount, name, secret))


def _warn_if_deleted(secret: Secret, now: datetime) -> None:
    if secret.state is not None and secret.state.is_deleted(now):
        print_message(f"warning: version {secret.state.version} was deleted at {secret.state.deletion_time}")


def _print_entry(entry: bytes) -> None:
    """Print a storage entry as indented JSON. Other data is printed as base64."""
    try:
        write_data(msgspec.json.format(entry, indent=2).decode())
    except msgspec.MsgspecError, UnicodeDecodeError:
        print_json({"base64": b64encode(entry).decode()})
