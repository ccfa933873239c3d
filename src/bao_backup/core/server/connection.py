"""Rules for connecting to servers: address parsing, plain HTTP, and backoff after a rate limit."""

import json
import re
from collections.abc import Iterable
from functools import lru_cache
from urllib.parse import urlsplit

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.core.values import Value

#: The warning of runs and managers about `allowInsecure`.
SERVER_PLAIN_HTTP_WARNING = (
    "the connection to the server uses plain HTTP (spec.connection.allowInsecure), so anyone on the network "
    "path can read the login and its token; use https"
)
_DEFAULT_PORTS = {"http": 80, "https": 443}
#: The path of an address, if a proxy publishes the server below one.
PATH_PREFIX_PATTERN = r"(/[-A-Za-z0-9._~%+:=/]*)?"
#: The variable in which `browse` repeats its server's address, so that scripts and commands recognise it.
BROWSING_VARIABLE = "BAO_BACKUP_BROWSING"
_UNIX_SCHEME = "unix://"
_EXPECTED_URL = "expected a URL like https://host:8200 or unix:///run/openbao.sock"
#: The keys of a Secret of the type kubernetes.io/tls.
CERTIFICATE_KEY = "tls.crt"
PRIVATE_KEY = "tls.key"
#: How long the path of a Unix socket may be on Linux, in bytes.
_MAX_SOCKET_PATH_BYTES = 107

#: The maximum total backoff of one request, in seconds. It outlasts a quota with a one-minute interval.
MAX_RATE_LIMIT_WAIT = 90.0
#: The shorter limit after a rejection that may also mean that a proxy has no backend.
MAX_PROXY_WAIT = 4.0
_MIN_BACKOFF = 0.5
_MAX_BACKOFF = 15.0


class Endpoint(Value, frozen=True, kw_only=True):
    """A parsed server address."""

    address: str
    host: str
    port: int
    tls: bool
    #: The path of the Unix socket that the server listens on; empty for TCP.
    socket: str = ""
    #: The path below which a proxy publishes the server, such as "/vault". Empty for none.
    prefix: str = ""

    @property
    def host_and_port(self) -> str:
        """The "host:port" of the address, as in a URL: an IPv6 address is in brackets."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def canonical(self) -> tuple[str, int, str]:
        """The (host, port, socket or path prefix), which is equal for all spellings of an address."""
        return self.host, self.port, self.socket or self.prefix


def parse_endpoints(addresses: Iterable[str], *, allow_insecure: bool) -> tuple[Endpoint, ...]:
    """Parse the addresses, dropping duplicates.

    Raises ConfigurationError for an invalid address, and for plain HTTP that is not allowed.
    """
    endpoints = tuple(parse_address(address) for address in dict.fromkeys(addresses))
    for endpoint in endpoints:
        if not allow_insecure and is_remote_plain_http(endpoint.address):
            why = "plain HTTP would expose the token to anyone on the network path"
            hint = (
                "use https; to accept the risk, set spec.connection.allowInsecure, or give --allow-insecure"
            )
            raise ConfigurationError(f"use the server {endpoint.address}", why, hint=hint)
    return endpoints


def plain_http_warnings(addresses: Iterable[str], *, allow_insecure: bool) -> tuple[str, ...]:
    """Return a warning if plain HTTP is allowed, and exposes the token at one of the addresses.

    Without `allow_insecure` there is no warning, since `parse_endpoints` raises an error.
    """
    exposed = allow_insecure and any(is_remote_plain_http(address) for address in addresses)
    return (SERVER_PLAIN_HTTP_WARNING,) if exposed else ()


def plain_http_hint(endpoints: Iterable[Endpoint]) -> str:
    """Return a hint on how to reach these servers without TLS.

    The hint tells the user to replace all of `spec.connection`, because `spec.connection.service` always uses
    https.
    """
    addresses = [f"http://{endpoint.host_and_port}{endpoint.prefix}" for endpoint in endpoints]
    exposed = any(is_remote_plain_http(address) for address in addresses)
    connection = f"{{addresses: {json.dumps(addresses)}{', allowInsecure: true' if exposed else ''}}}"
    risk = ", which exposes the token to anyone on the network path" if exposed else ""
    return (
        f"to use plain HTTP{risk}, replace all of spec.connection with {connection}; without a document,"
        f" give http:// in BAO_ADDR, --address or --to{', and --allow-insecure' if exposed else ''}"
    )


@lru_cache(maxsize=128)
def parse_address(address: str) -> Endpoint:
    """Split an address into scheme, host, port and path prefix, or the path of a socket.

    Raises ConfigurationError, which repeats the address unless it holds a user name or password.
    """
    doing = f"parse the server address {address!r}" if "@" not in address else "parse a server address"
    if address.startswith(_UNIX_SCHEME):
        return _parse_socket(doing, address)
    try:
        parts = urlsplit(address)
        host = parts.hostname
        port = parts.port
    except ValueError as error:
        raise ConfigurationError(doing, _EXPECTED_URL) from error
    if parts.scheme not in _DEFAULT_PORTS or not host:
        hint = "begin the address with https://, or with http:// if the server does not use TLS"
        raise ConfigurationError(doing, _EXPECTED_URL, hint=None if parts.scheme in _DEFAULT_PORTS else hint)
    if "@" in parts.netloc:
        raise ConfigurationError(
            doing, "the address contains a user name; credentials belong in spec.backup.auth"
        )
    if parts.query or parts.fragment or not re.fullmatch(PATH_PREFIX_PATTERN, parts.path):
        raise ConfigurationError(doing, "only scheme, host, port and a plain path are allowed")
    if port == 0:
        raise ConfigurationError(doing, "port 0 is not valid")
    return Endpoint(
        address=address,
        host=host,
        port=port or _DEFAULT_PORTS[parts.scheme],
        tls=parts.scheme == "https",
        prefix=parts.path.rstrip("/"),
    )


def _parse_socket(doing: str, address: str) -> Endpoint:
    """Parse a socket's address like OpenBao's client: the path follows unix://, and the protocol is HTTP."""
    path = address.removeprefix(_UNIX_SCHEME)
    if not path.startswith("/") or path.endswith("/") or not path.isprintable():
        raise ConfigurationError(doing, _EXPECTED_URL)
    if len(path.encode()) > _MAX_SOCKET_PATH_BYTES:
        why = f"a socket path can have at most {_MAX_SOCKET_PATH_BYTES} bytes"
        raise ConfigurationError(doing, why, hint="configure the server to listen on a shorter path")
    return Endpoint(address=address, host="localhost", port=_DEFAULT_PORTS["http"], tls=False, socket=path)


def rate_limit_delay(
    waited: float, retry_after: float, max_wait: float = MAX_RATE_LIMIT_WAIT
) -> float | None:
    """Return the seconds to wait before retrying a rate-limited request, or None to stop retrying.

    Args:
        waited: the sum of this request's earlier delays.
        retry_after: the delay that the server requests, or 0 if it names none.
        max_wait: the limit for the sum of all delays.
    """
    delay = retry_after or min(max(waited, _MIN_BACKOFF), _MAX_BACKOFF)
    return delay if waited + delay <= max_wait else None
