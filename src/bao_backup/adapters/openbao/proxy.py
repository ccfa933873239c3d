"""Reaches a server through the proxy that its own client would use: HTTP, or SOCKS5."""

from __future__ import annotations

import http.client
import socket
from contextlib import ExitStack, suppress

from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.server.connection import Endpoint
from bao_backup.net import proxy as rules
from bao_backup.net.proxy import Proxy, ProxyError
from bao_backup.net.timed_response import TimedResponse


def proxy_for(endpoint: Endpoint, settings: ServerAccess) -> Proxy | None:
    """The proxy that the environment names for this server. None for a direct connection.

    Raises ConfigurationError if a variable of the server's client is invalid, or would expose the token.
    """
    if endpoint.socket:
        return None
    if proxy := rules.proxy_of_servers():
        doing = f"use the proxy of {proxy.source}"
        if proxy.scheme == "https":
            raise ConfigurationError(doing, "it has https://", hint="use http:// or socks5://")
        if not endpoint.tls and is_exposed(f"http://{proxy}") and not settings.connection.allow_insecure:
            why = "over plain HTTP everybody on the way to the proxy can read the token"
            raise ConfigurationError(doing, why, hint="use https for the server, or unset the variable")
    elif settings.from_shell and is_exposed(f"http://{endpoint.authority}"):
        with suppress(ConfigurationError):  # it may be meant for other programs
            proxy = rules.proxy_for(endpoint.address, all_proxy=False)
    return None if proxy and proxy.scheme == "https" else proxy


def connect_through(proxy: Proxy, endpoint: Endpoint, seconds: float) -> socket.socket:
    """A connection that leads to the server, or for plain HTTP to an HTTP proxy. Raises ProxyError."""
    try:
        if proxy.socks:
            return proxy.open_socks(endpoint.host, endpoint.port, seconds)
        with ExitStack() as failing:
            stream = failing.enter_context(socket.create_connection((proxy.host, proxy.port), seconds))
            if endpoint.tls:
                _open_tunnel(stream, proxy, endpoint)
            failing.pop_all()
            return stream
    except (OSError, UnicodeError, http.client.HTTPException) as error:
        raise ProxyError(f"the proxy {proxy} of {proxy.source} {_describe(error)}") from error


def _open_tunnel(stream: socket.socket, proxy: Proxy, endpoint: Endpoint) -> None:
    target = endpoint.authority.encode("idna").decode()
    more = "".join(f"{name}: {value}\r\n" for name, value in proxy.headers.items())
    stream.sendall(f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{more}\r\n".encode())
    with TimedResponse(stream, method="CONNECT") as response:
        response.begin()
    if response.status != 200:
        raise ProxyError(f"answers {response.status} {http.client.responses.get(response.status, '')}")


def _describe(error: Exception) -> str:
    if isinstance(error, ProxyError):
        return str(error)
    if isinstance(error, TimeoutError):
        return "does not answer"
    return f"fails ({str(getattr(error, 'strerror', None) or type(error).__name__).lower()})"
