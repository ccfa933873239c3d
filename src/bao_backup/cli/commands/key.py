"""`bao-backup key generate`: creates the key pair for `spec.backup.signing` and `trustedKeys`."""

import os
from pathlib import Path

import click

from bao_backup.adapters.keys.ed25519 import generate_key
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.ownership import describe_os_error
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

    Only you can read the private key, NAME.key. Existing files are never replaced. The public key is also
    printed.
    """
    pair = generate_key()
    _create_file(name.with_name(f"{name.name}.key"), pair.private, 0o600)
    public_file = name.with_name(f"{name.name}.pub")
    _create_file(public_file, pair.public, 0o644)
    print_message(
        f"key {pair.key_id}: add this line to spec.backup.trustedKeys, or pass {public_file} to --trusted-key"
    )
    line = pair.public.decode().splitlines()[1]
    print_result(output, line, {"keyId": pair.key_id, "publicKey": line})


def _create_file(file: Path, content: bytes, mode: int) -> None:
    """Create a new file with this content."""
    try:
        descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with open(descriptor, "wb") as out:
            out.write(content)
    except OSError as error:
        why = describe_os_error(error)
        raise ConfigurationError(
            f"write {file}", why, hint="choose an unused name in an existing folder"
        ) from error
