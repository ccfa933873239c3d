"""One HTTP connection to one IP address, with TLS verified against the server's name."""

import errno
import http.client
import os
import re
import socket
import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bao_backup.adapters.openbao.proxy import connect_through, proxy_for
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderLostError, ServerUntrustedError
from bao_backup.core.server.connection import Endpoint
from bao_backup.host.paths import is_file, list_folder
from bao_backup.host.pipes import as_pipe
from bao_backup.net.client import ResponseTooLargeError
from bao_backup.net.proxy import SERVER_PROXY_VARIABLES, Proxy, ProxyError
from bao_backup.net.timed_response import TimedResponse
from bao_backup.net.tls import apply_tls_policy
from bao_backup.user_input import MAX_LIST_BYTES, read_bytes, read_text

#: OpenSSL's X509_V_ERR_* numbers (x509_vfy.h), which are part of its interface.
_CERTIFICATE_ERRORS = {
    9: "it is not valid yet: check this machine's clock",
    10: "it has expired, or its CA has: renew it, and reload the server",
    18: "it is self-signed: configure the server's current certificate (its tls_cert_file) as the CA",
    19: "its chain ends in a self-signed certificate other than the configured CA",
    20: "it was not issued by the configured CA",
    21: "it was not issued by the configured CA",
    26: "it is not a server certificate: reissue it with extendedKeyUsage=serverAuth",
}
_NAME_MISMATCH_CODES = {62, 64}
_UNKNOWN_ISSUER_CODES = {19, 20, 21}
#: A common name that can serve as the server name. An IP address cannot.
_HOST_NAME_PATTERN = re.compile(r"(?![\d.]+$)[A-Za-z0-9][A-Za-z0-9.-]*")
#: Permanent TLS failures, by OpenSSL's names of the reasons.
NO_TLS_MESSAGE = "the server does not use TLS: begin the address with http://, or enable TLS on the server"
_NO_CERTIFICATE = (
    "the server requires a client certificate, but none is configured: set clientCertSecretRef, "
    "clientCertFile, or the variables BAO_CLIENT_CERT and BAO_CLIENT_KEY"
)
_REJECTED_CERTIFICATE = "the server rejected the client certificate"
_PERMANENT_TLS_ERRORS = {
    "WRONG_VERSION_NUMBER": NO_TLS_MESSAGE,
    "RECORD_LAYER_FAILURE": NO_TLS_MESSAGE,
    "HTTP_REQUEST": NO_TLS_MESSAGE,
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": _NO_CERTIFICATE,
    "SSLV3_ALERT_BAD_CERTIFICATE": _REJECTED_CERTIFICATE,
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": f"{_REJECTED_CERTIFICATE}: it has expired",
    "TLSV1_ALERT_UNKNOWN_CA": f"{_REJECTED_CERTIFICATE}: it was not issued by the server's client CA",
}


@dataclass(frozen=True, slots=True)
class ServerAddress:
    """A configured address, and one IP address of its host."""

    endpoint: Endpoint
    ip: str = ""

    def __str__(self) -> str:
        """Format the address, followed by the IP address unless that is its host."""
        return (
            f"{self.endpoint.address} ({self.ip})"
            if self.ip not in ("", self.endpoint.host)
            else self.endpoint.address
        )


def sleep(seconds: float, _why: str) -> None:
    """Sleep after a rate limit. The default handler, for connections that belong to no run."""
    time.sleep(seconds)


class ServerConnection(http.client.HTTPConnection):
    """Connects to an IP address, or through a proxy. TLS is verified against the server's name.

    Raises OSError and http.client.HTTPException unchanged (see `describe_connection_error`), and
    ServerUntrustedError for a certificate that fails verification.
    """

    response_class: type[http.client.HTTPResponse] = TimedResponse

    def __init__(self, address: ServerAddress, settings: ServerAccess, context: ssl.SSLContext) -> None:
        super().__init__(address.endpoint.host, address.endpoint.port, timeout=settings.connect_seconds)
        self.address = address
        self.settings = settings
        self.server_name = settings.connection.server_name or address.endpoint.host
        self.context = context
        #: Whether `call` must reach the leader. The address may lead to several nodes.
        self.must_reach_leader = False
        #: The headers that make a standby forward a call. They are dropped if the server rejects them.
        self.forwarding_headers: dict[str, str] = {}
        #: Whether `shut_down` was called, possibly before the connection existed.
        self.aborted = False
        #: Waits after a rate limit. Receives the seconds and the reason, and may raise to abort the call.
        self.on_rate_limit: Callable[[float, str], None] = sleep
        #: Detects whether the address routes to several nodes.
        self.is_balanced: Callable[[], bool] = lambda: False
        #: Called with the socket after each TLS handshake.
        self.on_handshake: Callable[[ssl.SSLSocket], None] = lambda _: None
        #: The proxy, if requests are sent to it and not through a tunnel.
        self._forward_proxy: Proxy | None = None

    def putrequest(
        self, method: str, url: str, skip_host: bool = False, skip_accept_encoding: bool = False
    ) -> None:
        """Begin a request, adding the address's path prefix and any proxy headers. Call `connect` first."""
        endpoint = self.address.endpoint
        proxy = self._forward_proxy
        origin = f"http://{endpoint.host_and_port}" if proxy else ""
        super().putrequest(method, origin + endpoint.prefix + url, skip_host, skip_accept_encoding)
        for name, value in (proxy.headers if proxy else {}).items():
            self.putheader(name, value)

    def connect(self) -> None:
        """Connect, with a TLS handshake for https."""
        self.sock = self._open_transport()
        if not self.address.endpoint.tls:
            return
        try:
            self.sock = self.context.wrap_socket(self.sock, server_hostname=self.server_name)
        except ssl.SSLCertVerificationError as error:
            self.close()
            raise self._untrusted_error(error) from error
        except OSError:
            self.close()
            raise
        self.on_handshake(self.sock)

    def detach(self) -> tuple[socket.socket, Proxy | None]:
        """Hand the connected socket over to the caller, and return it with the forward proxy, if any.

        This lets the general HTTP `Client` use this method as its `connect` function. That client must add
        the address's path prefix to its URLs itself.
        """
        if self.sock is None:
            self.connect()
        stream, self.sock = self.sock, None
        return stream, self._forward_proxy

    def shut_down(self) -> None:
        """Abort the connection from any thread. A blocked read or write returns immediately."""
        self.aborted = True
        if self.sock is not None:
            shut_down(self.sock)

    def _open_transport(self) -> socket.socket:
        if self.address.endpoint.socket:
            return _open_unix_socket(self.address.endpoint.socket, self.settings.connect_seconds)
        self._forward_proxy = None
        proxy = proxy_for(self.address.endpoint, self.settings)
        sock = self._connect_directly() if proxy is None else self._connect_via_proxy(proxy)
        if sock.family != socket.AF_UNIX:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return sock

    def _connect_directly(self) -> socket.socket:
        return socket.create_connection((self.address.ip or self.host, self.port), self.timeout)

    def _connect_via_proxy(self, proxy: Proxy) -> socket.socket:
        """Connect through `proxy`, or directly if a general-purpose proxy fails.

        A general-purpose proxy, as in HTTPS_PROXY, is often meant only for the object store. There is no
        fallback for a proxy from one of the SERVER_PROXY_VARIABLES.
        """
        try:
            sock = connect_through(
                proxy, self.address.endpoint, self.settings.connect_seconds, self._proxy_tls_context
            )
        except ProxyError:
            if proxy.source not in SERVER_PROXY_VARIABLES:
                with suppress(OSError, UnicodeError):  # the proxy's error is the one to report
                    return self._connect_directly()
            raise
        self._forward_proxy = None if proxy.is_socks or self.address.endpoint.tls else proxy
        return sock

    def _proxy_tls_context(self) -> ssl.SSLContext:
        """Build the TLS context for the proxy, which trusts the server's CAs and the system's.

        Verification is never skipped, since the proxy may receive a password.
        """
        context = create_ca_context(self.settings.connection.ca_file)
        context.load_default_certs()
        return context

    def _untrusted_error(self, error: ssl.SSLCertVerificationError) -> ServerUntrustedError:
        why = _CERTIFICATE_ERRORS.get(error.verify_code, error.verify_message)
        if error.verify_code in _UNKNOWN_ISSUER_CODES and not self.settings.connection.ca_file:
            why = "it was not issued by a CA that this machine trusts: configure the private CA"
        if error.verify_code in _NAME_MISMATCH_CODES:
            why = self._describe_name_mismatch()
        return ServerUntrustedError(
            f"connect to {self.address}", f"the server's certificate is not trusted: {why}"
        )

    def _describe_name_mismatch(self) -> str:
        """Say which names the certificate has, from a second handshake without the name check."""
        context = tls_context(self.settings)
        context.check_hostname = False
        try:
            with (
                self._open_transport() as plain_socket,
                context.wrap_socket(plain_socket, server_hostname=self.server_name) as tls_socket,
            ):
                certificate: dict[str, Any] = tls_socket.getpeercert() or {}
        except OSError:
            return f"it is not valid for {self.server_name}"
        if names := [str(name) for _, name in certificate.get("subjectAltName", ())]:
            why = f"it is valid for {', '.join(names)}, not for {self.server_name}"
            domain = self.server_name.partition(".")[2].lower()
            # The servers' own client accepts such a wildcard, so the certificate looks right.
            if "." not in domain and f"*.{domain}" in map(str.lower, names):
                return (
                    f"{why}: OpenSSL ignores a wildcard before a single label, as in *.{domain}, so set the "
                    "server name to a fully qualified name that the certificate covers"
                )
            return why
        why = f"it has no subjectAltName: reissue it with one for {self.server_name}"
        # The servers' packages install such a certificate. OpenSSL then matches its common name.
        common_name = dict(part[0] for part in certificate.get("subject", ())).get("commonName", "")
        if _HOST_NAME_PATTERN.fullmatch(common_name):
            return f"{why}, or set the server name to its common name, {common_name}"
        return why


def _open_unix_socket(path: str, timeout: float) -> socket.socket:
    sock = socket.socket(socket.AF_UNIX)
    try:
        sock.settimeout(timeout)
        sock.connect(path)
    except OSError:
        sock.close()
        raise
    return sock


def shut_down(stream: socket.socket) -> None:
    """Shut down a socket that another thread is using."""
    try:
        # Not SSLSocket's own method, which removes the TLS state while the other thread reads.
        socket.socket.shutdown(stream, socket.SHUT_RDWR)
    except OSError:
        return  # already disconnected


def tls_context(settings: ServerAccess) -> ssl.SSLContext:
    """Build the TLS context, with the trusted CAs and the client certificate, if one is configured.

    Raises ConfigurationError if a file cannot be read or is invalid.
    """
    context = create_ca_context(settings.connection.ca_file, unverified=settings.skip_verify)
    certificate, key = settings.client_certificate
    if not certificate:
        return context
    files = {"client certificate": certificate, "client key": key or certificate}
    contents = {file: read_bytes(file, f"read the {label} {file}") for label, file in files.items()}
    doing = f"read the client certificate {certificate} and its key {key}"
    try:
        with ExitStack() as pipes:
            # OpenSSL only accepts paths. A pipe has been drained above, so replay its content in a new one.
            certificate, key = (
                file if os.path.isfile(file) else pipes.enter_context(as_pipe(contents[file]))
                for file in files.values()
            )
            # Without a password, OpenSSL would ask for that of an encrypted key on the terminal.
            context.load_cert_chain(certificate, key, password="")
    except ssl.SSLError as error:
        why = "expected a PEM certificate and an unencrypted key, as ASCII text"
        if error.reason == "KEY_VALUES_MISMATCH":
            why = "the key belongs to another certificate"
        raise ConfigurationError(doing, why) from error
    except OSError as error:
        # OpenSSL tries to seek in a pipe, and Python then reports that in place of the real cause.
        why = "expected a PEM certificate and its unencrypted key"
        raise ConfigurationError(
            doing, why if error.errno == errno.ESPIPE else describe_connection_error(error, 0)
        ) from error
    return context


def create_ca_context(ca_file: str, *, unverified: bool = False) -> ssl.SSLContext:
    """Build a TLS context that trusts only `ca_file` (a file or folder), or if empty the system's CAs.

    Raises ConfigurationError when the file cannot be read or holds no certificate.
    """
    doing = f"read the CA file {ca_file}"
    try:
        context = _load_ca_context(ca_file, doing) if ca_file else ssl.create_default_context()
    except ssl.SSLError as error:
        raise ConfigurationError(doing, "the file contains no PEM certificate") from error
    except OSError as error:
        raise ConfigurationError(doing, describe_connection_error(error, 0)) from error
    return apply_tls_policy(context, unverified=unverified)


def _load_ca_context(name: str, doing: str) -> ssl.SSLContext:
    certificates = read_ca_certificates(name, doing)
    if Path(name).is_file():
        with suppress(ssl.SSLError):  # OpenSSL reads more kinds of PEM from a file, but no UTF-16
            return ssl.create_default_context(cafile=name)
    return ssl.create_default_context(cadata=certificates)


def read_ca_certificates(name: str, doing: str) -> str:
    """Read the PEM text of a CA file, a pipe, or all files in a folder (as with BAO_CAPATH)."""
    path = Path(name)
    files = list(filter(is_file, list_folder(path))) if os.path.isdir(path) else [name]
    texts = [
        read_text(file, doing, limit=MAX_LIST_BYTES).encode("ascii", "ignore").decode() for file in files
    ]
    return "\n".join(["", *texts, ""])


def describe_connection_error(error: OSError | http.client.HTTPException, timeout: float) -> str:  # noqa: PLR0911 - a table
    """Describe why a request got no response. `timeout` is the request's, in seconds."""
    match error:
        case ProxyError() | ResponseTooLargeError():
            return str(error)
        case TimeoutError():
            return f"no response within {timeout:g} s"
        case socket.gaierror():
            return "the host name does not resolve"
        case ssl.SSLError():
            reason = error.reason or "handshake failed"
            return _PERMANENT_TLS_ERRORS.get(reason, f"the TLS handshake failed ({reason})")
        case http.client.RemoteDisconnected():
            return "the server closed the connection without a response"
        case http.client.HTTPException():
            return f"the response is not HTTP ({type(error).__name__})"
        case _:
            return os.strerror(error.errno).lower() if error.errno else type(error).__name__


@contextmanager
def as_leader_lost(doing: str, settings: ServerAccess) -> Iterator[None]:
    """Raise LeaderLostError if a request in the block gets no response."""
    try:
        yield
    except (OSError, http.client.HTTPException) as error:
        raise LeaderLostError(doing, describe_connection_error(error, settings.connect_seconds)) from error


def is_permanent_error(error: OSError | http.client.HTTPException) -> bool:
    """Whether the failure will persist until the configuration changes."""
    if isinstance(error, ssl.SSLError):
        return error.reason in _PERMANENT_TLS_ERRORS
    return isinstance(error, socket.gaierror)
