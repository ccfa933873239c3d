"""`bao-backup convert`: turns the configuration of another backup tool into documents."""

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import click
import yaml

from bao_backup.adapters.documents import SCHEMA_COMMENT, find_node, read_documents
from bao_backup.adapters.new_file import check_new_file, create_atomically
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.core import shell
from bao_backup.core.convert.conversion import Conversion, SecretValue
from bao_backup.core.convert.formats import convert
from bao_backup.core.convert.settings import CONVERT_ACTION
from bao_backup.core.decoding import LimitError
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.connection import check_address
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError
from bao_backup.host.ownership import describe_os_error
from bao_backup.host.paths import exists
from bao_backup.terminal.output import print_message, write_data
from bao_backup.user_input import load_toml, read_text

EPILOG = """\b
Examples:
  vault read -namespace=/ -format=json \\
    sys/storage/raft/snapshot-auto/config/daily > daily.json
  bao-backup convert daily.json --address https://vault-0.example:8200
  bao-backup convert /etc/vault.d/snapshots.yaml --name production
  helm get values openbao -n openbao -o yaml | bao-backup convert -
Secrets are written to files in the folder `secrets`, which only you can read.
On Kubernetes, create each Secret from its folder:
  kubectl -n openbao create secret generic NAME --from-file secrets/NAME
"""
_FILE_HEADER = "# Created by `bao-backup convert` from {old}.\n" + SCHEMA_COMMENT


@click.command("convert", epilog=EPILOG)
@verbose_option
@click.argument("configuration", type=click.Path(path_type=Path))
@click.option(
    "--file",
    type=click.Path(path_type=Path, dir_okay=False),
    default=Path("clusters.yaml"),
    show_default=True,
    help="Configuration file to create. It must not exist yet.",
)
@click.option(
    "--name", default="vault", show_default=True, help="Name of the cluster in the new configuration."
)
@click.option(
    "--address",
    "addresses",
    metavar="URL",
    multiple=True,
    help="Server address. Repeatable. Default: the addresses in CONFIGURATION, or else BAO_ADDR.",
)
def convert_command(*, configuration: Path, file: Path, name: str, addresses: tuple[str, ...]) -> None:
    """Convert the configuration of another backup tool into a bao-backup configuration.

    CONFIGURATION is a file, or - for standard input. It can be a Vault Enterprise automated snapshot
    configuration, the configuration file of vault-raft-snapshot-agent or vault_raft_snapshot_agent, or the
    Helm values of vault-raft-snapshot-agent or of OpenBao's snapshotAgent. Settings that cannot be converted
    are reported, and marked with CHECK in the new file.
    """
    check_new_file(file, overwrite=False)
    for address in addresses:
        check_address(address)
    environment_addresses = (os.environ.get("BAO_ADDR") or os.environ.get("VAULT_ADDR") or "").split()
    conversion = convert(_read_configuration(configuration), name, addresses, tuple(environment_addresses))
    _write_secrets(conversion, file.parent / "secrets", configuration.parent)
    text = _FILE_HEADER.format(old=one_line(configuration.name)) + _render_documents(conversion)
    with create_atomically(file, overwrite=False) as (out, _):
        out.write(text.encode())
    file.chmod(0o644)
    write_data(str(file))
    for note in conversion.notes:
        print_message(note)
    if conversion.incomplete:
        print_message(f"warning: {file} is incomplete: fill in the lines that are marked with CHECK")
    for document in conversion.documents:
        with suppress(DocumentError):  # its problems are among the notes
            print_message(_describe_destination(parse_cluster(document, strict=True)))
    print_message("for production, add encryption, or use init --production: it adds drills and a safe, too")
    if conversion.has_new_role:
        command = shell.join(["bao-backup", "policy", "server", "--config", str(file)])
        print_message(f"review the CHECK comments first, then create the role with the script of: {command}")
    if conversion.is_for_kubernetes:
        # `check` would fail here: only a pod has the ServiceAccount's token and the Secrets.
        print_message(f"next: install the manager, and run: kubectl apply -f {shell.quote(str(file))}")
    else:
        print_message(f"next: bao-backup check --config {shell.quote(str(file))}")


def _describe_destination(cluster: OpenBaoCluster) -> str:
    assert cluster.spec.backup is not None  # noqa: S101 - every converted document has it
    metadata = cluster.metadata
    backup = cluster.spec.backup
    url = " and ".join(format_target_url(backup.for_target(name).target) for name in backup.target_names)
    return f"backups of {metadata.name} go to {url}, into the folder {metadata.namespace}/{metadata.name}"


def _render_documents(conversion: Conversion) -> str:
    """Render the documents as YAML, with each note as a comment above the line that it concerns."""
    texts = []
    for number, document in enumerate(conversion.documents):
        text = yaml.safe_dump(document, sort_keys=False, width=1000)
        lines = text.splitlines(keepends=True)
        root = next(yaml.compose_all(text, yaml.SafeLoader))
        comments = [""] * len(lines)
        for note in conversion.field_notes:
            if note.document in (None, number) and (note.field or number == 0):
                index = find_node(root, note.field)[0] - 1
                indent = " " * (len(lines[index]) - len(lines[index].lstrip()))
                comments[index] += f"{indent}# CHECK: {one_line(note.message)}\n"
        texts += ["".join(comment + line for comment, line in zip(comments, lines, strict=True))]
    return "---\n".join(texts)


def _read_configuration(configuration: Path) -> Mapping[str, Any]:
    """Read a configuration in JSON, YAML or TOML. Raises ConfigurationError."""
    if configuration.suffix == ".toml":
        doing = f"read {configuration}"
        try:
            return load_toml(read_text(configuration, doing, strict=True))
        except LimitError as error:
            raise ConfigurationError(doing, str(error), hint="check that it is the right file") from error
        except ValueError as error:
            raise ConfigurationError(doing, "the file is not valid TOML") from error
    documents = read_documents(configuration)
    if len(documents) != 1:
        why = f"expected one configuration in {configuration}, found {len(documents)}"
        raise ConfigurationError(CONVERT_ACTION, why, hint="pass a file with exactly one configuration")
    return documents[0].content


def _write_secrets(conversion: Conversion, folder: Path, source_folder: Path) -> None:
    """Write each secret of the conversion to its own file under `folder`.

    The conversion gets a note for each secret that is missing, or that was copied from a variable or a file.
    Relative paths in the old configuration are resolved against `source_folder`.
    """
    for secret, values in conversion.secrets.items():
        for key, value in values.items():
            file = folder / secret / key
            text, hint = _resolve_secret(value, source_folder)
            if text:
                _write_secret(file, text)
                if value.variable or value.file:
                    source = (
                        f"the environment variable {value.variable}"
                        if value.variable
                        else source_folder / value.file
                    )
                    conversion.note(f"{file}: copied from {source}")
            elif not exists(file):
                conversion.note(f"missing: {file}: {hint}")


def _resolve_secret(value: SecretValue, source_folder: Path) -> tuple[str, str]:
    """Return a secret's value, and the hint to show if that value is empty."""
    if value.variable:
        return os.environ.get(value.variable, ""), f"write the value of {value.variable} into it"
    if value.file:
        path = source_folder / value.file
        try:
            return read_text(path, f"read the secret in {path}", strict=True), f"{path} is empty"
        except BaoBackupError as error:
            return "", f"write the content of {path} into it ({error.why})"
    return value.text, f"write {value.source or 'the secret'} into it"


def _write_secret(file: Path, text: str) -> None:
    """Write a file that only its owner can read. Fail if it already exists with different content."""
    content = f"{text.strip()}\n".encode()
    try:
        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        if exists(file) and file.read_bytes() == content:
            return
    except OSError as error:
        raise ConfigurationError(f"write {file}", describe_os_error(error)) from error
    if exists(file):
        why = "the file already exists with different content"
        raise ConfigurationError(f"write {file}", why, hint="move the file, or choose another --name")
    with create_atomically(file, overwrite=False) as (out, _):
        out.write(content)
