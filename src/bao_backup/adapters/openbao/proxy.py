"""Reaches a server through the proxy that its own client would use: HTTP, HTTPS or SOCKS."""

from __future__ import annotations

import http.client
import select
import socket
import ssl
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress

from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.server.connection import Endpoint
from bao_backup.net import proxy as rules
from bao_backup.net.proxy import Proxy, ProxyError
from bao_backup.net.timed_response import TimedResponse

#: Seconds after which a proxy that takes no more data is given up. Callers have shorter timeouts.
_STALLED = 3600


def proxy_for(endpoint: Endpoint, settings: ServerAccess) -> Proxy | None:
    """The proxy that the environment names for this server. None for a direct connection.

    Raises ConfigurationError if a variable of the server's client is invalid, or would expose the token.
    """
    if endpoint.socket:
        return None
    if proxy := rules.proxy_of_servers():
        doing = f"use the proxy from {proxy.source}"
        exposed = not endpoint.tls and proxy.scheme != "https" and is_exposed(f"http://{proxy}")
        if exposed and not settings.connection.allow_insecure:
            why = "plain HTTP would expose the token to anyone on the network path to the proxy"
            raise ConfigurationError(doing, why, hint="use https for the server, or unset the variable")
    elif settings.from_shell and is_exposed(f"http://{endpoint.authority}"):
        with suppress(ConfigurationError):  # it may be meant for other programs
            proxy = rules.proxy_for(endpoint.address, all_proxy=False)
    return proxy


def connect_through(
    proxy: Proxy, endpoint: Endpoint, seconds: float, trust: Callable[[], ssl.SSLContext]
) -> socket.socket:
    """A connection that leads to the server, or for plain HTTP to an HTTP proxy. Raises ProxyError."""
    try:
        if proxy.socks:
            return proxy.open_socks(endpoint.host, endpoint.port, seconds)
        with ExitStack() as failing:
            stream = failing.enter_context(socket.create_connection((proxy.host, proxy.port), seconds))
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if proxy.scheme == "https":
                stream = failing.enter_context(trust().wrap_socket(stream, server_hostname=proxy.host))
            if endpoint.tls:
                _open_tunnel(stream, proxy, endpoint)
            failing.pop_all()
            return _as_plain(stream) if endpoint.tls and isinstance(stream, ssl.SSLSocket) else stream
    except (OSError, UnicodeError, http.client.HTTPException) as error:
        raise ProxyError(f"the proxy {proxy} from {proxy.source} {_describe(error)}") from error


def _open_tunnel(stream: socket.socket, proxy: Proxy, endpoint: Endpoint) -> None:
    target = endpoint.authority.encode("idna").decode()
    more = "".join(f"{name}: {value}\r\n" for name, value in proxy.headers.items())
    stream.sendall(f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{more}\r\n".encode())
    with TimedResponse(stream, method="CONNECT") as response:
        response.begin()
    if response.status != 200:
        raise ProxyError(f"returned {response.status} {http.client.responses.get(response.status, '')}")


def _as_plain(tunnel: ssl.SSLSocket) -> socket.socket:
    """A socket that leads into the proxy's TLS. The server's TLS and a snapshot need a real one."""
    ours, far = socket.socketpair()
    ours.settimeout(tunnel.gettimeout())

    def relay() -> None:
        ends = {far.fileno(): (far, tunnel), tunnel.fileno(): (tunnel, far)}
        poll = select.poll()
        for number in ends:
            poll.register(number, select.POLLIN)
        with far, tunnel, suppress(OSError):  # whoever uses the socket sees its end
            while True:
                for source, sink in (ends[number] for number, _ in poll.poll()):
                    with suppress(ssl.SSLWantReadError):  # a record without data
                        source.setblocking(False)
                        if not (data := source.recv(1 << 16)):
                            return
                        sink.settimeout(None if sink is far else _STALLED)
                        sink.sendall(data)

    threading.Thread(target=relay, name="proxy", daemon=True).start()
    return ours


def _describe(error: Exception) -> str:
    if isinstance(error, ProxyError):
        return str(error)
    if isinstance(error, ssl.SSLCertVerificationError):
        return "has an untrusted certificate (set SSL_CERT_FILE to trust other CAs)"
    if isinstance(error, TimeoutError):
        return "did not respond"
    return f"failed ({str(getattr(error, 'strerror', None) or type(error).__name__).lower()})"
