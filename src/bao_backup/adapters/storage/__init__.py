"""Implements the `Store` port, with one package for each provider: `s3`, `gcs`, `azure` and `file`.

The other packages hold the code that providers share. Nothing here creates a bucket. Start with `open_store`.
CONTRIBUTING.md explains how to add a provider.
"""

from collections.abc import Mapping
from importlib import import_module

from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.adapters.storage.credentials.reload import CredentialReloader
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, build_expiry
from bao_backup.core.storage.credential_files import ENDPOINT_ENTRY
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import find_credentials
from bao_backup.net.tls import parse_validity_periods
from bao_backup.ports import Store

__all__ = ["describe_login", "find_credential_expiries", "load_adapter", "open_store"]


def load_adapter(provider: Provider) -> StoreAdapter:
    """Import the provider's `open` module and return its adapter. Other providers stay unloaded."""
    adapter: StoreAdapter = import_module(f"{__name__}.{provider}.open").ADAPTER
    return adapter


def describe_login(target: Target, credentials: Mapping[str, str]) -> str:
    """Describe the identity that `open_store` would log in with, such as "the AWS profile team-a".

    Returns "" if the target is a folder, which needs no login. Raises ConfigurationError as `open_store`
    does.
    """
    doing = f"log in to {target.provider} for {target.bucket}"
    return load_adapter(target.provider).describe_login(target, find_credentials(credentials), doing)


def find_credential_expiries(target: Target, credentials: Mapping[str, str]) -> tuple[Expiry, ...]:
    """Return the expiries of the storage credentials and CA. Raises ConfigurationError like `open_store`."""
    recognized = find_credentials(credentials)
    # It is unknown which of several CAs the store uses, so report when the last one expires.
    last_ca_expiry = max(
        (validity.end for validity in parse_validity_periods(recognized.get("caCert", ""))), default=None
    )
    provider_expiries = load_adapter(target.provider).expiries(target, recognized)
    return provider_expiries + build_expiry(
        Credential.STORE_CA, None if target.insecure_skip_verify else last_ca_expiry
    )


def open_store(
    target: Target, credentials: Mapping[str, str], reload: CredentialReloader | None = None
) -> Store:
    """Open the store of this target; nothing is read, written or sent yet.

    Args:
        target: the store's location and options.
        credentials: the files of a Secret by name, or an environment. Other names are ignored.
        reload: rereads the credentials, if they may be rotated while the store is in use.

    Raises:
        ConfigurationError: the target or the credentials are invalid.
    """
    if (
        credentials.get(ENDPOINT_ENTRY)
        and "accessKeyId" in target.provider.facts.credentials
        and not target.endpoint
    ):
        why = "the credentials file sets an endpoint, but the target does not"
        raise ConfigurationError(f"open {target.bucket}", why, hint="add ?endpoint=URL to --target")
    return load_adapter(target.provider).open(target, find_credentials(credentials), reload)
