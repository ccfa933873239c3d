"""`bao-backup reseal`: copies a backup under new unseal keys."""

import os
import secrets
from base64 import b64encode
from collections.abc import Callable, Sequence
from pathlib import Path

import click

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.adapters.keys.share_encryption import check_recipient, encrypt_pairwise
from bao_backup.adapters.new_file import check_new_file, create_atomically
from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.destination import open_destination
from bao_backup.cli.selection.encryption import encrypt_option
from bao_backup.cli.selection.snapshot import OpenSnapshot, SnapshotOpener, opening_options
from bao_backup.core.barrier.reseal import ShamirSeal, ShareScheme
from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.core.barrier.shamir import combine
from bao_backup.core.catalog.names import cluster_prefix, parse_key
from bao_backup.core.documents.encryption_requests import ENCRYPT_TO_VARIABLE
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.flows.barrier.prove import ProvenBackup
from bao_backup.flows.barrier.reseal import (
    ResealedArchive,
    inherit_recipients,
    prove_all_readable,
    reseal,
    store_copy,
)
from bao_backup.flows.barrier.unseal import unseal
from bao_backup.flows.transfer.writer import SnapshotWriter
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.terminal.output import output_option, print_message, print_result, print_warnings

EPILOG = """\b
Examples:
  bao-backup reseal ./vault.snap --static-key seal.key --shares 5 \\
    --threshold 3 --file break-glass.snap
  bao-backup reseal --config clusters.yaml latest --static-key seal.key \\
    --shares 5 --threshold 3 --into s3://vault-of-last-resort
To use the copy, restore it with --force into a new server with a Shamir seal,
and unseal that server with the new keys.
"""

#: Opens the copy with the new keys. Raises an error if they do not open all of it.
ProveCopy = Callable[[SnapshotSource], ProvenBackup]


@click.command("reseal", epilog=EPILOG)
@opening_options
@click.argument("what", metavar="FILE|BACKUP")
@click.option("--shares", type=click.IntRange(1, 255), required=True, help="Number of new unseal keys.")
@click.option(
    "--threshold", type=click.IntRange(1, 255), required=True, help="Number of keys needed to unseal."
)
@click.option("--file", type=click.Path(path_type=Path), help="Write the copy to this file.")
@click.option(
    "--into",
    metavar="URL",
    help="Write the copy to this target. Its class is break-glass. Credentials come from the environment.",
)
@encrypt_option("the copy in --into")
@click.option(
    "--recipient",
    "recipients",
    multiple=True,
    metavar="AGE|FILE",
    help="Encrypt one new key to this age or SSH public key, or PGP key file. Repeat for each key.",
)
@output_option
def reseal_command(
    *,
    opening: SnapshotOpener,
    what: str,
    shares: int,
    threshold: int,
    file: Path | None,
    into: str | None,
    recipients: tuple[str, ...],
    output: str,
) -> None:
    """Copy a backup under new Shamir unseal keys, so that it does not depend on a key service.

    The command checks that the new keys open the copy, and then prints them once, on standard output. The
    original backup is not changed. FILE|BACKUP is a local file, a stored backup, or "latest".
    """
    scheme = _validate_options(shares, threshold, file, into, recipients)
    if file is not None:
        _reject_file_encryption(opening.backups)
    aes = load_aes_gcm()
    with opening.open(what) as opened:
        seal = ShamirSeal(scheme, secrets.token_bytes(scheme.random_size), aes)

        def prove_copy(copy: SnapshotSource) -> ProvenBackup:
            raw_key = combine(seal.shares[-threshold:]) if threshold > 1 else seal.shares[0]
            key = LocalSealKey([raw_key], aes)
            return prove_all_readable(copy, unseal(copy, lambda _barrier: key, aes))

        if file:
            copy_location = _write_to_file(file, opened, seal, prove_copy)
        else:
            copy_location = _write_to_target(into or "", opening.backups, opened, seal, prove_copy)
    print_message(
        f"{copy_location}: opened with the new keys; save them now, as they are not stored anywhere"
    )
    keys = [b64encode(share).decode() for share in seal.shares]
    if recipients:
        keys = encrypt_pairwise(keys, recipients)
    # Both forms are those of `operator init`, which --unseal-keys reads.
    fields = {"unseal_keys_b64": keys, "unseal_shares": shares, "unseal_threshold": threshold}
    text = "\n".join(f"Unseal Key {number}: {key}" for number, key in enumerate(keys, 1))
    print_result(output, text, {"copy": click.format_filename(copy_location), **fields})


def _validate_options(
    shares: int, threshold: int, file: Path | None, into: str | None, recipients: Sequence[str]
) -> ShareScheme:
    """Validate the options before the backup is read, and return the scheme. Raises ConfigurationError."""
    doing = "reseal a backup"
    if threshold > shares or (threshold == 1) != (shares == 1):
        why = f"servers do not accept a threshold of {threshold} for {shares} keys"
        raise ConfigurationError(doing, why, hint="use 1 of 1, or a threshold from 2 to the number of keys")
    if (file is None) == (into is None):
        raise ConfigurationError(
            doing, "exactly one of --file and --into is required", hint="pass one of them"
        )
    if recipients and len(recipients) != shares:
        why = f"there are {len(recipients)} recipients for {shares} keys"
        raise ConfigurationError(doing, why, hint="pass --recipient once for each new key")
    for recipient in recipients:
        check_recipient(recipient)
    if file is not None:
        check_new_file(file, overwrite=False)
    return ShareScheme(shares=shares, threshold=threshold)


def _reject_file_encryption(source: ClusterSelection) -> None:
    """Raise ConfigurationError if --encrypt-to is given, since --file cannot encrypt its output.

    If the recipients come from the environment variable instead of the option, only print a warning.
    """
    hint = "use --into file:///FOLDER, or encrypt the file with age"
    if source.recipients:
        raise ConfigurationError("use --encrypt-to", "--file writes an unencrypted snapshot", hint=hint)
    if os.environ.get(ENCRYPT_TO_VARIABLE):
        why = f"{ENCRYPT_TO_VARIABLE} has no effect on --file, which writes an unencrypted snapshot"
        print_message(f"warning: {why}; {hint}")


def _reseal_with_warnings(opened: OpenSnapshot, seal: ShamirSeal) -> ResealedArchive:
    """Verify the backup, warn of what the new keys will not cover, and return the copy."""
    archive = reseal(opened.source, opened.unsealed, seal)
    warnings = archive.records.warnings
    if archive.records.closed_namespaces or opened.unsealed.namespaces:
        warnings.append("sealed namespaces keep their own keys in the copy")
    with opened.reporter.hide_progress():
        print_warnings(warnings)
    return archive


def _write_to_file(file: Path, opened: OpenSnapshot, seal: ShamirSeal, prove_copy: ProveCopy) -> str:
    """Write the copy to a file, and return its path. It gets its final name only once it is verified."""
    with create_atomically(file, overwrite=False) as (out, temporary):
        for chunk in _reseal_with_warnings(opened, seal).chunks:
            out.write(chunk)
        out.flush()
        copy = SnapshotFile(temporary)
        prove_copy(SnapshotSource(copy, copy.head(str(temporary)), opened.source.context))
    return str(file)


def _write_to_target(
    url: str, source: ClusterSelection, opened: OpenSnapshot, seal: ShamirSeal, prove_copy: ProveCopy
) -> str:
    """Write the copy to another target, under the cluster's prefix, and return its location."""
    origin = opened.snapshot.selected
    key = opened.snapshot.stored.key
    backup = None if origin is None else parse_key(key, origin.prefix)
    if origin is None or backup is None:
        why = "--into needs a stored backup, because a file has no cluster name or backup time"
        raise ConfigurationError("reseal a file", why, hint="use --file, or pass a stored backup")
    destination = open_destination("reseal", source, origin, url)
    context = opened.source.context
    prefix = cluster_prefix(destination.path_prefix, origin.namespace, origin.name)
    recipients = destination.target.recipients or inherit_recipients(
        opened.source, destination.store, prefix, destination.plaintext, destination.encryption_requests
    )
    writer = SnapshotWriter(destination.store, recipients, context)
    receipt = store_copy(
        writer, prefix, _reseal_with_warnings(opened, seal), backup, prove_copy, origin.signing_key
    )
    return f"{destination.store.location}/{receipt.key}"
