"""The options for the unseal keys of a backup. A key is never an option's value."""

import functools
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.executor.keys.source import KeySource as KeySource  # noqa: PLC0414
from bao_backup.host.file_names import may_be_secret, redact_path


def _parse_namespace_keys(value: str) -> tuple[str, str]:
    """Split a value of --namespace-keys into the namespace's path and the key file."""
    path, _, key_file = value.partition("=")
    path = path.strip("/")
    if not path or not key_file:
        why = "--namespace-keys is not in the form NAMESPACE=FILE"
        raise ConfigurationError("find the keys of the backup", why, hint="write it as team/a=keys.txt")
    if key_file != "-" and may_be_secret(key_file):
        # A base64 key ends in "=", so the part before it may be a secret, too.
        why = f"there is no file {redact_path(key_file)}"
        hint = "write --namespace-keys as team/a=keys.txt"
        raise ConfigurationError("read the unseal keys of a namespace", why, hint=hint)
    return path, key_file


def keys_options(command: Callable[..., Any], *, required: bool = True) -> Callable[..., Any]:
    """Add --unseal-keys, --static-key, --transit and --kms, as the one argument `keys`.

    If they are not `required` and none is given, the argument is None. Then `key_details` has the other
    options that are given, such as --namespace-keys, as fields of `KeySource`.
    """
    file_type = click.Path(path_type=Path, dir_okay=False)

    @functools.wraps(command)
    def with_keys(**options: Any) -> Any:
        names = ("unseal_keys", "static_key", "transit", "transit_token", "transit_ca", "kms", "kms_endpoint")
        namespaces = tuple(_parse_namespace_keys(value) for value in options.pop("namespace_keys"))
        values = {name: options.pop(name) for name in names}
        if not required and not any(values[name] for name in ("unseal_keys", "static_key", "transit", "kms")):
            details = {name: value for name, value in {**values, "namespaces": namespaces}.items() if value}
            return command(keys=None, key_details=details, **options)
        return command(keys=KeySource(namespaces=namespaces, **values), **options)

    for option in (
        click.option(
            "--kms-endpoint", metavar="URL", help="Endpoint of the KMS, if it is not the vendor's public one."
        ),
        click.option(
            "--kms",
            metavar="KEY",
            multiple=True,
            help="Cloud KMS key of an auto-unseal. Use its ARN for AWS, projects/... for Google Cloud, or"
            " its URL for Azure Key Vault (https://VAULT.vault.azure.net/keys/KEY).",
        ),
        click.option(
            "--namespace-keys",
            metavar="NAMESPACE=FILE|-",
            multiple=True,
            help="Unseal keys of a sealable namespace; without them it cannot be read.",
        ),
        click.option(
            "--transit-ca",
            type=file_type,
            metavar="FILE",
            help="CA of the transit server, if the system does not trust it.",
        ),
        click.option(
            "--transit-token",
            type=file_type,
            metavar="FILE",
            help="File with a token that has permission to decrypt with the transit key.",
        ),
        click.option(
            "--transit",
            metavar="URL",
            multiple=True,
            help="The key of a transit seal, as https://bao.example:8200/transit/KEY.",
        ),
        click.option(
            "--static-key",
            type=file_type,
            multiple=True,
            metavar="FILE",
            help="File with the key of a static seal. The key has 32 bytes: raw, hex or base64.",
        ),
        click.option(
            "--unseal-keys",
            metavar="FILE|-",
            multiple=True,
            help="File with the unseal keys, or - to enter them. Accepts one key per line, the output of"
            " operator init, a Secret, or a folder. Repeatable.",
        ),
    ):
        with_keys = option(with_keys)
    return with_keys
