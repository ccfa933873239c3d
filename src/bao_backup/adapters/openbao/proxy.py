"""Reaches a server through the proxy that its own client would use: HTTP, or SOCKS5."""

from __future__ import annotations

import http.client
import os
import socket
from base64 import b64encode
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.server.connection import Endpoint
from bao_backup.core.server.no_proxy import is_excluded
from bao_backup.timed_response import TimedResponse

#: Variables that are only about the server, in the order of OpenBao's client. NO_PROXY does not apply.
_OWN_VARIABLES = ("BAO_PROXY_ADDR", "VAULT_PROXY_ADDR", "BAO_HTTP_PROXY", "VAULT_HTTP_PROXY")
_DEFAULT_PORTS = {"http": 80, "socks5": 1080, "socks5h": 1080}
#: RFC 1928: the size of an address in a reply, by its type. A name has its size in its first byte.
_SOCKS_ADDRESS_SIZES = {1: 4, 4: 16}


class ProxyError(OSError):
    """The proxy did not connect to the server. The text is for people, and has no password."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy, and the variable that names it."""

    variable: str
    host: str
    port: int
    socks: bool
    user: str = field(repr=False)
    password: str = field(repr=False)

    def __str__(self) -> str:
        return f"the proxy {self.host}:{self.port} of {self.variable}"

    @property
    def optional(self) -> bool:
        """Whether to connect directly if it fails: the general variables are often set for the store only."""
        return self.variable not in _OWN_VARIABLES

    @property
    def headers(self) -> dict[str, str]:
        """The headers of a request to an HTTP proxy."""
        login = b64encode(f"{self.user}:{self.password}".encode()).decode()
        return {"Proxy-Authorization": f"Basic {login}"} if self.user else {}

    def forwards(self, endpoint: Endpoint) -> bool:
        """Whether it gets each request with a whole URL. Otherwise it opens a tunnel."""
        return not self.socks and not endpoint.tls

    def connect(self, endpoint: Endpoint, seconds: float) -> socket.socket:
        """A connection that leads to the server. Raises ProxyError."""
        stream = None
        try:
            stream = socket.create_connection((self.host, self.port), seconds)
            if self.socks:
                self._open_socks(stream, endpoint)
            elif endpoint.tls:
                self._open_tunnel(stream, endpoint)
        except (OSError, UnicodeError, http.client.HTTPException) as error:
            if stream is not None:
                stream.close()
            raise ProxyError(f"{self} {_describe(error)}") from error
        return stream

    def _open_tunnel(self, stream: socket.socket, endpoint: Endpoint) -> None:
        target = endpoint.authority.encode("idna").decode()
        more = "".join(f"{name}: {value}\r\n" for name, value in self.headers.items())
        stream.sendall(f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{more}\r\n".encode())
        with TimedResponse(stream, method="CONNECT") as response:
            response.begin()
        if response.status != 200:
            raise ProxyError(f"answers {response.status} {http.client.responses.get(response.status, '')}")

    def _open_socks(self, stream: socket.socket, endpoint: Endpoint) -> None:
        """RFC 1928, with the login of RFC 1929. The proxy resolves the name."""
        stream.sendall(b"\x05\x02\x00\x02" if self.user else b"\x05\x01\x00")
        method = _receive(stream, 2)
        if method == b"\x05\x02":
            stream.sendall(b"\x01" + _counted(self.user.encode()) + _counted(self.password.encode()))
            if _receive(stream, 2)[1]:
                raise ProxyError("refuses the user name or the password")
        elif method != b"\x05\x00":
            raise ProxyError("demands another login, or does not speak SOCKS5")
        host = _counted(endpoint.host.encode("idna"))
        stream.sendall(b"\x05\x01\x00\x03" + host + endpoint.port.to_bytes(2))
        _, failure, _, kind = _receive(stream, 4)
        if failure:
            raise ProxyError(f"does not reach the server (SOCKS5 reply {failure})")
        _receive(stream, (_SOCKS_ADDRESS_SIZES.get(kind) or _receive(stream, 1)[0]) + 2)


def proxy_for(endpoint: Endpoint, settings: ServerAccess) -> Proxy | None:
    """The proxy that the environment names for this server. None for a direct connection.

    Raises ConfigurationError if a variable of the server's client is invalid, or would expose the token.
    """
    if endpoint.socket:
        return None
    if variable := _first_set(*_OWN_VARIABLES):
        return _own_proxy(variable, endpoint, settings)
    general = "HTTPS_PROXY" if endpoint.tls else "HTTP_PROXY"
    variable = _first_set(general, general.lower())
    excluded = os.environ.get(_first_set("NO_PROXY", "no_proxy"), "")
    remote = is_exposed(f"http://{endpoint.authority}")
    if (
        settings.from_shell
        and variable
        and remote
        and not is_excluded(endpoint.host, endpoint.port, excluded)
    ):
        return _parse(variable)
    return None


def _own_proxy(variable: str, endpoint: Endpoint, settings: ServerAccess) -> Proxy:
    doing, proxy = f"use the proxy of {variable}", _parse(variable)
    if proxy is None:
        why = "it is not a URL like http://proxy.example.com:3128 or socks5://localhost:1080"
        raise ConfigurationError(doing, why, hint="correct it, or unset it")
    host = f"[{proxy.host}]" if ":" in proxy.host else proxy.host
    if not endpoint.tls and is_exposed(f"http://{host}") and not settings.connection.allow_insecure:
        why = "over plain HTTP everybody on the way to the proxy can read the token"
        raise ConfigurationError(doing, why, hint="use https for the server, or unset the variable")
    return proxy


def _first_set(*variables: str) -> str:
    return next((variable for variable in variables if os.environ.get(variable)), "")


def _parse(variable: str) -> Proxy | None:
    """The proxy in a variable. None if its URL is invalid, or of an unsupported kind."""
    url = os.environ[variable]
    try:
        parts = urlsplit(url if "://" in url else f"http://{url}")
        port = parts.port or _DEFAULT_PORTS[parts.scheme]
    except (ValueError, KeyError):
        return None
    if parts.scheme not in _DEFAULT_PORTS or not parts.hostname:
        return None
    user, password = unquote(parts.username or ""), unquote(parts.password or "")
    return Proxy(variable, parts.hostname, port, parts.scheme != "http", user, password)


def _describe(error: Exception) -> str:
    if isinstance(error, ProxyError):
        return str(error)
    if isinstance(error, TimeoutError):
        return "does not answer"
    return f"fails ({str(getattr(error, 'strerror', None) or type(error).__name__).lower()})"


def _counted(content: bytes) -> bytes:
    if len(content) > 255:
        raise ProxyError("takes no name or password of more than 255 bytes")
    return bytes([len(content)]) + content


def _receive(stream: socket.socket, size: int) -> bytes:
    received = b""
    while len(received) < size:
        if not (more := stream.recv(size - len(received))):
            raise ProxyError("closed the connection")
        received += more
    return received
