"""The location of a transit seal's key: the server, the mount of its transit engine, and the key's name."""

from __future__ import annotations

from urllib.parse import urlsplit

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.server.connection import parse_address
from bao_backup.core.values import Value


class TransitKey(Value, frozen=True, kw_only=True):
    """One key of a transit engine."""

    #: "https://bao.example:8200"
    address: str
    #: With the namespace, if there is one: "transit", "team/transit".
    mount: str
    name: str


def parse_transit_url(url: str) -> TransitKey:
    """Read "https://bao.example:8200/transit/autounseal". Raises ConfigurationError.

    Plain HTTP is only accepted for this machine: it would expose the token and the root key.
    """
    doing = "parse the URL of the transit key"
    hint = "use the form https://bao.example:8200/transit/KEY"
    try:
        parts = urlsplit(url)
    except ValueError:
        raise ConfigurationError(doing, "the value is not a URL", hint=hint) from None
    mount, _, name = parts.path.strip("/").rpartition("/")
    if not mount or not name or parts.query or parts.fragment:
        raise ConfigurationError(doing, "the URL does not end with the mount and the key name", hint=hint)
    address = check_confidential(f"{parts.scheme}://{parts.netloc}")
    return TransitKey(address=address, mount=mount, name=name)


def check_confidential(address: str) -> str:
    """Check the address of a key service. Raises ConfigurationError for plain HTTP to another machine."""
    endpoint = parse_address(address)
    if is_exposed(endpoint.address):
        why = "plain HTTP would expose keys to anyone on the network path"
        raise ConfigurationError(f"use the key service at {address}", why, hint="use https")
    return endpoint.address
