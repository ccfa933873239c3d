"""`bao-backup convert`: turns the configuration of another backup tool into documents."""

from __future__ import annotations

import os
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click
import yaml

from bao_backup.adapters.documents import SCHEMA_COMMENT, read_documents
from bao_backup.adapters.new_file import check_new_file, new_file
from bao_backup.adapters.system import read_secret_file
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.core.convert.conversion import Conversion, SecretValue
from bao_backup.core.convert.formats import convert
from bao_backup.core.convert.settings import DOING
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.terminal.output import print_message, write_out

EPILOG = """\b
Examples:
  vault read -format=json sys/storage/raft/snapshot-auto/config/daily \\
    > daily.json
  bao-backup convert daily.json --address https://vault-0.example:8200
  bao-backup convert /etc/vault.d/snapshots.yaml --name production
Secrets go into files below `secrets`, which only you can read. On Kubernetes,
create each Secret from its folder: kubectl create secret generic NAME
--from-file secrets/NAME.
"""
_HEAD = "# Made by `bao-backup convert` from {old}. `bao-backup check` tries everything.\n" + SCHEMA_COMMENT


@click.command("convert", epilog=EPILOG)
@verbose_option
@click.argument("configuration", type=click.Path(path_type=Path))
@click.option(
    "--file",
    type=click.Path(path_type=Path, dir_okay=False),
    default=Path("clusters.yaml"),
    show_default=True,
    help="File for the documents. It must not exist.",
)
@click.option("--name", default="vault", show_default=True, help="Name of the cluster in the documents.")
@click.option(
    "--address",
    "addresses",
    metavar="URL",
    multiple=True,
    envvar=["BAO_ADDR", "VAULT_ADDR"],
    help="A server. Repeatable. Default: those in the configuration, or BAO_ADDR.",
)
def convert_command(*, configuration: Path, file: Path, name: str, addresses: tuple[str, ...]) -> None:
    """Turn the CONFIGURATION of another backup tool into documents.

    CONFIGURATION is an automated snapshot of Vault Enterprise, or belongs to vault-raft-snapshot-agent or
    vault_raft_snapshot_agent. Every setting that cannot be carried over is named.
    """
    check_new_file(file, overwrite=False)
    conversion = convert(_read(configuration), name, addresses)
    for document in conversion.documents:
        parse_cluster(document, strict=True)
    missing = _write_secrets(conversion, file.parent / "secrets", configuration.parent)
    text = yaml.safe_dump_all(conversion.documents, sort_keys=False, width=100, allow_unicode=True)
    with new_file(file, overwrite=False) as (out, _):
        out.write((_HEAD.format(old=configuration.name) + text).encode())
    file.chmod(0o644)
    write_out(str(file))
    for note in conversion.notes:
        print_message(note)
    for line in missing:
        print_message(f"missing: {line}")
    print_message(f"next: bao-backup check --config {file}")


def _read(configuration: Path) -> Mapping[str, Any]:
    """The decoded configuration, in JSON, YAML or TOML. Raises ConfigurationError."""
    if configuration.suffix == ".toml":
        try:
            return tomllib.loads(configuration.read_text(encoding="utf-8"))
        except OSError as error:
            raise ConfigurationError(f"read {configuration}", (error.strerror or "failed").lower()) from error
        except ValueError as error:
            raise ConfigurationError(f"read {configuration}", "it is not TOML") from error
    documents = read_documents(configuration)
    if len(documents) != 1:
        why = f"expected one configuration in {configuration}, and there are {len(documents)}"
        raise ConfigurationError(DOING, why, hint="name a file with one")
    return documents[0].content


def _write_secrets(conversion: Conversion, folder: Path, old: Path) -> list[str]:
    """Write each secret into a file of its own. Returns a line for each that nobody knows."""
    missing = []
    for secret, values in conversion.secrets.items():
        for key, value in values.items():
            file = folder / secret / key
            text, why = _find(value, old)
            if text:
                _write_secret(file, text)
            elif not file.exists():
                missing.append(f"{file}: {why}")
    return missing


def _find(value: SecretValue, old: Path) -> tuple[str, str]:
    """The value of a secret, or why it is not known."""
    if value.variable:
        return os.environ.get(value.variable, ""), f"write the value of {value.variable} into it"
    if value.file:
        path = old / value.file
        try:
            return read_secret_file(path, "secret").decode("utf-8", "replace"), f"{path} is empty"
        except BaoBackupError as error:
            return "", f"write the content of {path} into it ({error.why})"
    return value.text, "write the secret into it"


def _write_secret(file: Path, text: str) -> None:
    """Write a file that only its owner may read. One with another content stays, and is an error."""
    content = f"{text.strip()}\n".encode()
    try:
        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        if file.exists() and file.read_bytes() == content:
            return
    except OSError as error:
        raise ConfigurationError(f"write {file}", (error.strerror or "failed").lower()) from error
    if file.exists():
        why = "it exists, and has another content"
        raise ConfigurationError(f"write {file}", why, hint="move it away, or choose another --name")
    with new_file(file, overwrite=False) as (out, _):
        out.write(content)
