"""Chooses the proxy of a request: for stores, receivers, identity services, Kubernetes and servers."""

import os
import socket
from base64 import b64encode
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from types import SimpleNamespace
from urllib.parse import unquote, urlsplit

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_remote_plain_http

DEFAULT_PORTS = {"http": 80, "https": 443} | dict.fromkeys(("socks5", "socks5h", "socks4", "socks4a"), 1080)
#: Proxy variables for the server only, in the precedence order of OpenBao's client. NO_PROXY does not apply.
SERVER_PROXY_VARIABLES = ("BAO_PROXY_ADDR", "VAULT_PROXY_ADDR", "BAO_HTTP_PROXY", "VAULT_HTTP_PROXY")
_GENERAL_VARIABLES = ("http_proxy", "https_proxy", "all_proxy", "no_proxy")
#: All variables that decide on a proxy.
PROXY_VARIABLES = (*_GENERAL_VARIABLES, *map(str.upper, _GENERAL_VARIABLES), *SERVER_PROXY_VARIABLES)
#: RFC 1929 encodes a length in one byte.
_MAX_SOCKS_FIELD_BYTES = 255


class ProxyError(OSError):
    """The proxy did not connect to the host. The message is shown to users, and contains no password."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """An HTTP or SOCKS proxy. `str()` returns only its host and port."""

    #: The variable or setting that configured it.
    source: str
    scheme: str
    host: str
    port: int
    user: str = field(repr=False)
    password: str = field(repr=False)
    #: Includes the password. For libraries that open their own connections.
    url: str = field(repr=False)

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def is_socks(self) -> bool:
        """Whether this is a SOCKS proxy rather than an HTTP proxy."""
        return self.scheme.startswith("socks")

    @property
    def is_remote(self) -> bool:
        """Whether it is on another machine."""
        return is_remote_plain_http(f"http://{self}")

    @property
    def headers(self) -> dict[str, str]:
        """The authentication headers for an HTTP proxy."""
        login = b64encode(f"{self.user}:{self.password}".encode()).decode()
        return {"Proxy-Authorization": f"Basic {login}"} if self.user else {}

    def open_socks(self, host: str, port: int, timeout: float) -> socket.socket:
        """Connect to a host through this SOCKS proxy. Raises OSError.

        The proxy resolves the host name, except with the scheme socks4.
        """
        import socks  # noqa: PLC0415 - only for such a proxy

        # PySocks writes a length as `chr(length).encode()`, which gives two bytes for 128 and above.
        socks.chr = lambda length: SimpleNamespace(encode=lambda: bytes([length]))
        if any(len(value.encode()) > _MAX_SOCKS_FIELD_BYTES for value in (self.user, self.password, host)):
            raise ProxyError(
                f"does not support names or passwords longer than {_MAX_SOCKS_FIELD_BYTES} bytes"
            )
        try:
            socks_socket = socks.create_connection(
                (host, port),
                timeout,
                proxy_type=socks.SOCKS5 if self.scheme.startswith("socks5") else socks.SOCKS4,
                proxy_addr=self.host,
                proxy_port=self.port,
                proxy_rdns=self.scheme != "socks4",
                proxy_username=self.user or None,
                proxy_password=self.password or None,
            )
        except socks.ProxyError as error:
            cause = error.socket_err or error
            if isinstance(cause, socks.ProxyError):
                raise ProxyError(f"refused the connection ({cause.msg})") from error
            raise cause from None
        plain_socket = socket.socket(fileno=socks_socket.detach())
        plain_socket.settimeout(timeout)
        return plain_socket


def proxy_for(url: str, configured: str = "", *, all_proxy: bool = True) -> Proxy | None:
    """Return the proxy for a URL, or None to connect directly. Raises ConfigurationError if it is invalid.

    Plain HTTP to loopback may carry secrets because it stays on this machine, so it bypasses a remote proxy.

    Args:
        url: the URL of the request.
        configured: the proxy in a document. Empty: HTTPS_PROXY or HTTP_PROXY. NO_PROXY applies to both.
        all_proxy: whether to fall back to ALL_PROXY. `bao` and `kubectl` do not read it.
    """
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https"):
        return None
    choices = [("the target", configured), _read_variable(f"{parts.scheme}_proxy")]
    if all_proxy:
        choices.append(_read_variable("all_proxy"))
    chosen = next(((source, value) for source, value in choices if value), None)
    host = parts.hostname or ""
    port = parts.port or DEFAULT_PORTS[parts.scheme]
    _, no_proxy = _read_variable("no_proxy")
    excluded = no_proxy.lower().replace(",", " ").split()
    if chosen is None or any(_matches_no_proxy(entry, host, port) for entry in excluded):
        return None
    proxy = parse_proxy(*chosen)
    is_local_plain_http = parts.scheme == "http" and not is_remote_plain_http(url)
    return None if is_local_plain_http and proxy.is_remote else proxy


def is_plain_on_network(url: str, proxy_url: str | None) -> bool:
    """Whether plain HTTP to this URL leaves the machine, directly or through the proxy of a kubeconfig."""
    if proxy_url and parse_proxy("the kubeconfig", proxy_url).is_remote:
        return urlsplit(url.strip()).scheme == "http"
    return is_remote_plain_http(url)


def find_server_proxy() -> Proxy | None:
    """Return the proxy in BAO_PROXY_ADDR or a related variable, if any. Raises ConfigurationError."""
    name = next((name for name in SERVER_PROXY_VARIABLES if os.environ.get(name)), None)
    return parse_proxy(name, os.environ[name]) if name else None


def parse_proxy(source: str, url: str) -> Proxy:
    """Parse a proxy URL. The scheme is optional, and defaults to http.

    `source` names the variable or setting that the URL came from. An invalid URL raises a ConfigurationError
    that names only the source, since the URL may contain a password.
    """
    url = url.strip() if "://" in url else f"http://{url.strip()}"
    try:
        parts = urlsplit(url)
        # If the password has an unescaped "/", "?" or "#", the "@" ends up after the netloc, and part of the
        # login would be shown as the proxy's address. Counting the "@" signs rejects such a URL.
        if parts.hostname and parts.scheme in DEFAULT_PORTS and url.count("@") == parts.netloc.count("@"):
            user = unquote(parts.username or "")
            password = unquote(parts.password or "")
            port = parts.port or DEFAULT_PORTS[parts.scheme]
            return Proxy(source, parts.scheme, parts.hostname, port, user, password, url)
    except ValueError:
        pass  # the message may include the password
    why = "the value is not a URL such as http://proxy.example.com:3128 or socks5://localhost:1080"
    raise ConfigurationError(f"use the proxy from {source}", why, hint="correct or unset the proxy setting")


def _read_variable(name: str) -> tuple[str, str]:
    """Read an environment variable in either case, and return the spelling that was used and its value.

    `name` is lowercase. If that variable is set, even to "", the uppercase one is ignored.
    """
    name = name if name in os.environ else name.upper()
    return name, os.environ.get(name, "")


def _matches_no_proxy(entry: str, host: str, port: int) -> bool:
    """Return whether a NO_PROXY entry matches this host and port.

    Tools differ in their syntax, so all of their forms are accepted: `*`, names with an optional leading `.`
    or `*.`, addresses and networks, each with an optional port.
    """
    if entry == "*":
        return True
    entry_host, colon, entry_port = entry.rpartition(":")
    if colon and entry_port.isdecimal() and (":" not in entry_host or entry_host.endswith("]")):
        if int(entry_port) != port:
            return False
        entry = entry_host
    entry = entry.strip("[]")
    try:
        return ip_address(host) in ip_network(entry, strict=False)
    except ValueError:
        domain = entry.removeprefix("*").strip(".")
        hostname = host.rstrip(".")
        return bool(domain) and (hostname == domain or hostname.endswith(f".{domain}"))
