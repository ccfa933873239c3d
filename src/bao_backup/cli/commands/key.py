"""`bao-backup key generate`: creates the key pair for `spec.backup.signing` and `trustedKeys`."""

from pathlib import Path

import click

from bao_backup.adapters.keys.ed25519 import generate_key
from bao_backup.adapters.new_file import NewFiles
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.terminal.output import output_option, print_message, print_result

EPILOG = """\b
Examples:
  bao-backup key generate ./backup-key
  kubectl -n openbao create secret generic backup-signing \\
    --from-file=signing.key=backup-key.key
Taking backups needs the private key. Listing, restoring and auditing need only
the public key.
"""


@click.group("key", epilog=EPILOG)
def key_command() -> None:
    """Generate a key that signs backups."""


@key_command.command("generate", epilog=EPILOG)
@verbose_option
@output_option
@click.argument("name", type=click.Path(path_type=Path))
def generate_command(*, name: Path, output: str) -> None:
    """Generate an Ed25519 signing key, and write it to NAME.key and NAME.pub.

    Only you can read the private key, NAME.key, and the service if root writes it into the service's folder.
    Missing folders are created, and existing files are never replaced. The public key is also printed.
    """
    pair = generate_key()
    public_file = name.with_name(f"{name.name}.pub")
    files = NewFiles()
    files.add(name.with_name(f"{name.name}.key"), pair.private.decode())
    files.add(public_file, pair.public.decode(), 0o644)
    files.write()
    print_message(
        f"key {pair.key_id}: add this line to spec.backup.trustedKeys, or pass {public_file} to --trusted-key"
    )
    line = pair.public.decode().splitlines()[1]
    print_result(output, line, {"keyId": pair.key_id, "publicKey": line})
