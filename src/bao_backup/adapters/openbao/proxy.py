"""Connects to a server through the proxy that the `bao` command would use: HTTP, HTTPS or SOCKS."""

import http.client
import select
import socket
import ssl
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress

from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.core.server.connection import Endpoint
from bao_backup.net import proxy as rules
from bao_backup.net.proxy import Proxy, ProxyError
from bao_backup.net.timed_response import TimedResponse

#: The timeout in seconds for a proxy that accepts no more data. Callers have shorter timeouts.
_STALL_TIMEOUT = 3600


def proxy_for(endpoint: Endpoint, settings: ServerAccess) -> Proxy | None:
    """Return the proxy that the environment configures for this server, or None to connect directly.

    The proxy variables of the `bao` and `vault` commands take precedence. General ones, such as HTTPS_PROXY,
    apply only to a remote server, and only if `settings.from_shell` is set.

    Raises ConfigurationError if a `bao` or `vault` proxy variable is invalid, or if its proxy would expose
    the token.
    """
    if endpoint.socket:
        return None
    if proxy := rules.find_server_proxy():
        doing = f"use the proxy from {proxy.source}"
        exposed = not endpoint.tls and proxy.scheme != "https" and proxy.is_remote
        if exposed and not settings.connection.allow_insecure:
            why = "plain HTTP would expose the token to anyone on the network path to the proxy"
            raise ConfigurationError(doing, why, hint="use https for the server, or unset the variable")
    elif settings.from_shell and is_remote_plain_http(f"http://{endpoint.host_and_port}"):
        with suppress(ConfigurationError):  # it may be meant for other programs
            proxy = rules.proxy_for(endpoint.address, all_proxy=False)
    return proxy


def connect_through(
    proxy: Proxy, endpoint: Endpoint, timeout: float, get_tls_context: Callable[[], ssl.SSLContext]
) -> socket.socket:
    """Open a tunnel to the server through `proxy`. Raises ProxyError.

    For plain HTTP through an HTTP proxy there is no tunnel, and the socket is connected to the proxy itself.
    """
    try:
        if proxy.is_socks:
            return proxy.open_socks(endpoint.host, endpoint.port, timeout)
        with ExitStack() as cleanup:
            stream = cleanup.enter_context(socket.create_connection((proxy.host, proxy.port), timeout))
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if proxy.scheme == "https":
                stream = cleanup.enter_context(
                    get_tls_context().wrap_socket(stream, server_hostname=proxy.host)
                )
            if endpoint.tls:
                _open_tunnel(stream, proxy, endpoint)
            cleanup.pop_all()
            return (
                _relay_to_plain_socket(stream)
                if endpoint.tls and isinstance(stream, ssl.SSLSocket)
                else stream
            )
    except (OSError, UnicodeError, http.client.HTTPException) as error:
        raise ProxyError(f"the proxy {proxy} from {proxy.source} {_describe_proxy_error(error)}") from error


def _open_tunnel(stream: socket.socket, proxy: Proxy, endpoint: Endpoint) -> None:
    target = endpoint.host_and_port.encode("idna").decode()
    extra_headers = "".join(f"{name}: {value}\r\n" for name, value in proxy.headers.items())
    stream.sendall(f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{extra_headers}\r\n".encode())
    with TimedResponse(stream, method="CONNECT") as response:
        response.begin()
    if response.status != 200:
        raise ProxyError(f"returned {response.status} {http.client.responses.get(response.status, '')}")


def _relay_to_plain_socket(tunnel: ssl.SSLSocket) -> socket.socket:
    """Return a plain socket whose data a thread relays through the TLS connection to the proxy.

    The server's own TLS layer and the snapshot stream need a real socket.
    """
    client_end, relay_end = socket.socketpair()
    client_end.settimeout(tunnel.gettimeout())

    def relay() -> None:
        directions = {relay_end.fileno(): (relay_end, tunnel), tunnel.fileno(): (tunnel, relay_end)}
        poll = select.poll()
        for fd in directions:
            poll.register(fd, select.POLLIN)
        with relay_end, tunnel, suppress(OSError):  # the client sees the socket close
            while True:
                for fd, _ in poll.poll():
                    source, sink = directions[fd]
                    with suppress(ssl.SSLWantReadError):  # a record without data
                        source.setblocking(False)
                        if not (data := source.recv(1 << 16)):
                            return
                        sink.settimeout(None if sink is relay_end else _STALL_TIMEOUT)
                        sink.sendall(data)

    threading.Thread(target=relay, name="proxy", daemon=True).start()
    return client_end


def _describe_proxy_error(error: Exception) -> str:
    if isinstance(error, ProxyError):
        return str(error)
    if isinstance(error, ssl.SSLCertVerificationError):
        return "has an untrusted certificate (set SSL_CERT_FILE to trust other CAs)"
    if isinstance(error, TimeoutError):
        return "did not respond"
    return f"failed ({str(getattr(error, 'strerror', None) or type(error).__name__).lower()})"
