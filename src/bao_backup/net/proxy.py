"""Chooses the proxy of a request: for stores, receivers, identity services, Kubernetes and servers."""

from __future__ import annotations

import os
import socket
from base64 import b64encode
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from types import SimpleNamespace
from urllib.parse import unquote, urlsplit

from bao_backup.core.errors.configuration import ConfigurationError

PORTS = {"http": 80, "https": 443} | dict.fromkeys(("socks5", "socks5h", "socks4", "socks4a"), 1080)
#: Variables that are only about the server, in the order of OpenBao's client. NO_PROXY does not apply.
SERVER_VARIABLES = ("BAO_PROXY_ADDR", "VAULT_PROXY_ADDR", "BAO_HTTP_PROXY", "VAULT_HTTP_PROXY")
#: RFC 1929: a length has one byte.
_SOCKS_LONGEST = 255


class ProxyError(OSError):
    """The proxy did not connect to the host. The text is for people, and has no password."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy. As text it is its host and port."""

    #: The variable or the setting that names it.
    source: str
    scheme: str
    host: str
    port: int
    user: str = field(repr=False)
    password: str = field(repr=False)
    #: With the password, for libraries that connect by themselves.
    url: str = field(repr=False)

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def socks(self) -> bool:
        """Whether it speaks SOCKS, and not HTTP."""
        return self.scheme.startswith("socks")

    @property
    def headers(self) -> dict[str, str]:
        """The headers of a request to an HTTP proxy."""
        login = b64encode(f"{self.user}:{self.password}".encode()).decode()
        return {"Proxy-Authorization": f"Basic {login}"} if self.user else {}

    def open_socks(self, host: str, port: int, seconds: float) -> socket.socket:
        """A connection to a host through this SOCKS proxy, which resolves the name. Raises OSError."""
        import socks  # noqa: PLC0415 - only for such a proxy

        # It writes a length as `chr(length).encode()`, which has two bytes from 128 on.
        socks.chr = lambda length: SimpleNamespace(encode=lambda: bytes([length]))
        if any(len(each.encode()) > _SOCKS_LONGEST for each in (self.user, self.password, host)):
            raise ProxyError(f"does not support names or passwords longer than {_SOCKS_LONGEST} bytes")
        try:
            through = socks.create_connection(
                (host, port),
                seconds,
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
        reached = socket.socket(fileno=through.detach())
        reached.settimeout(seconds)
        return reached


def proxy_for(url: str, configured: str = "", *, all_proxy: bool = True) -> Proxy | None:
    """The proxy for a URL. None for a direct connection. Raises ConfigurationError for an invalid one.

    Args:
        url: the URL of the request.
        configured: the proxy in a document. Empty: HTTPS_PROXY or HTTP_PROXY. NO_PROXY applies to both.
        all_proxy: whether ALL_PROXY is the default. `bao` and `kubectl` do not read it.
    """
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https"):
        return None
    choices = [("the target", configured), _variable(f"{parts.scheme}_proxy")]
    if all_proxy:
        choices.append(_variable("all_proxy"))
    chosen = next((choice for choice in choices if choice[1]), None)
    host, port = parts.hostname or "", parts.port or PORTS[parts.scheme]
    excluded = _variable("no_proxy")[1].lower().replace(",", " ").split()
    if chosen is None or any(_excludes(entry, host, port) for entry in excluded):
        return None
    return read_proxy(*chosen)


def proxy_of_servers() -> Proxy | None:
    """The proxy that a variable of the server's own client names. Raises ConfigurationError."""
    name = next((name for name in SERVER_VARIABLES if os.environ.get(name)), None)
    return read_proxy(name, os.environ[name]) if name else None


def read_proxy(source: str, url: str) -> Proxy:
    """Parse a proxy's URL, whose scheme is optional. Raises ConfigurationError, without the URL."""
    url = url.strip() if "://" in url else f"http://{url.strip()}"
    try:
        parts = urlsplit(url)
        # An "@" behind the host is a password with "/", "?" or "#": its beginning would be shown as the host.
        if parts.hostname and parts.scheme in PORTS and url.count("@") == parts.netloc.count("@"):
            user, password = unquote(parts.username or ""), unquote(parts.password or "")
            port = parts.port or PORTS[parts.scheme]
            return Proxy(source, parts.scheme, parts.hostname, port, user, password, url)
    except ValueError:
        pass  # its text may repeat the password
    why = "the value is not a URL such as http://proxy.example.com:3128 or socks5://localhost:1080"
    raise ConfigurationError(f"use the proxy from {source}", why, hint="correct or unset the proxy setting")


def _variable(name: str) -> tuple[str, str]:
    """The name and the value of a variable. Lower case comes first, even if it is empty."""
    name = name if name in os.environ else name.upper()
    return name, os.environ.get(name, "")


def _excludes(entry: str, host: str, port: int) -> bool:
    """Whether an entry of NO_PROXY names this host and port.

    Tools read it in different ways. These are all of their forms: `*`, names with or without `.` or `*.`
    before them, addresses, networks, and each of them with a port.
    """
    if entry == "*":
        return True
    name, colon, number = entry.rpartition(":")
    if colon and number.isdecimal() and (":" not in name or name.endswith("]")):
        if int(number) != port:
            return False
        entry = name
    entry = entry.strip("[]")
    try:
        return ip_address(host) in ip_network(entry, strict=False)
    except ValueError:
        name = entry.removeprefix("*").strip(".")
        return bool(name) and (host.rstrip(".") == name or host.rstrip(".").endswith(f".{name}"))
