"""Applies our network rules to libraries that open their own connections, such as apprise.

They do not accept a client, so this module patches one method each of `requests`, `smtplib` and `ssl`. These
behave normally, except in a thread that is inside `enforce_network_rules`.
"""

import smtplib
import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

import requests
from requests.adapters import HTTPAdapter
from requests.utils import DEFAULT_CA_BUNDLE_PATH
from urllib3 import HTTPResponse

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.net.client import Client, HttpResponse, NoResponseError
from bao_backup.net.tls import apply_tls_policy, create_tls_context

#: The size limit of one HTTP response, or of a mail server's responses to one message.
MAX_LIBRARY_RESPONSE_BYTES = 1 << 20

#: Sends a request, given its method, URL, headers and body.
Send = Callable[[str, str, dict[str, str], bytes | None], HttpResponse]


class _Guard(NamedTuple):
    timeout: float
    outcomes: list[HttpResponse | NoResponseError | ConfigurationError]


_GUARD: ContextVar[_Guard | None] = ContextVar("guard", default=None)


@contextmanager
def enforce_network_rules(
    timeout: float,
) -> Iterator[list[HttpResponse | NoResponseError | ConfigurationError]]:
    """Apply our network rules to `requests` and `smtplib` in this thread, for the duration of the block.

    HTTP requests are sent through our `Client`, responses are limited in size and time, and TLS follows our
    policy. The yielded list collects the response or error of each HTTP request.

    `timeout` is in seconds. It applies to each HTTP request that has no timeout of its own, and to all
    responses of a mail server together.
    """
    guard = _Guard(timeout, [])
    token = _GUARD.set(guard)
    try:
        yield guard.outcomes
    finally:
        _GUARD.reset(token)


def send_prepared_request(adapter: HTTPAdapter, request: Any, send: Send) -> requests.Response:
    """Send a prepared request of the `requests` library through `send`, and convert the response.

    The body is never decompressed, because the result could exceed the size limit.
    """
    body = request.body.encode() if isinstance(request.body, str) else request.body
    headers = {name: text for name, text in request.headers.items() if name.lower() != "accept-encoding"}
    response = send(request.method, request.url, headers, body)
    response_headers = {name: text for name, text in response.headers.items() if name != "content-encoding"}
    raw = HTTPResponse(
        BytesIO(response.body),
        response_headers,
        response.status,
        preload_content=False,
        request_method=request.method,
    )
    return adapter.build_response(request, raw)


def _guarded_send(adapter: HTTPAdapter, request: Any, *args: Any, **options: Any) -> requests.Response:
    """Send a request of the `requests` library. This function is patched in as `HTTPAdapter.send`.

    Inside `enforce_network_rules`, the request goes through our own client, and its outcome is recorded.
    Elsewhere, the original method is called.
    """
    guard = _GUARD.get()
    if guard is None:
        return _original_send(adapter, request, *args, **options)
    timeout = options.get("timeout")
    connect_timeout, read_timeout = timeout if isinstance(timeout, tuple) else (timeout, timeout)
    client = Client(
        partial(_create_requests_tls_context, options.get("verify", True)),
        connect_timeout=connect_timeout or 0,
    )

    def send(method: str, url: str, headers: dict[str, str], body: bytes | None) -> HttpResponse:
        try:
            response = client.request(
                method,
                url,
                headers,
                body,
                timeout=read_timeout or guard.timeout,
                limit=MAX_LIBRARY_RESPONSE_BYTES,
            )
        except (NoResponseError, ConfigurationError) as error:
            guard.outcomes.append(error)
            raise requests.ConnectionError(str(error)) from None
        guard.outcomes.append(response)
        return response

    return send_prepared_request(adapter, request, send)


def _create_requests_tls_context(verify: bool | str) -> ssl.SSLContext:
    """Return a TLS context that trusts the system's CAs and the CA bundle that `requests` would use.

    `verify` is the option of `requests`: True for its default bundle, a path such as that in
    REQUESTS_CA_BUNDLE, or False to disable verification.
    """
    context = create_tls_context(unverified=not verify)
    ca_path = verify if isinstance(verify, str) else DEFAULT_CA_BUNDLE_PATH
    if Path(ca_path).is_dir():
        context.load_verify_locations(capath=ca_path)
    else:
        context.load_verify_locations(cafile=ca_path)
    return context


class _LimitedSmtpReader:
    """Reads a mail server's responses within a size and time limit. smtplib only limits each line."""

    def __init__(self, source: BinaryIO, timeout: float) -> None:
        self._source = source
        self._remaining_bytes = MAX_LIBRARY_RESPONSE_BYTES
        self._deadline = time.monotonic() + timeout
        self.close = source.close

    def readline(self, size: int) -> bytes:
        line = self._source.readline(size)
        self._remaining_bytes -= len(line)
        if self._remaining_bytes < 0 or time.monotonic() > self._deadline:
            raise ConnectionAbortedError("the server's replies exceeded the size or time limit")
        return line


def _guarded_getreply(smtp: Any) -> tuple[int, bytes]:
    """Read a mail server's response. This function is patched in as `SMTP.getreply`.

    Inside `enforce_network_rules`, the total size and duration of the server's responses are limited.
    """
    if (guard := _GUARD.get()) and smtp.file is None and smtp.sock is not None:
        smtp.file = _LimitedSmtpReader(smtp.sock.makefile("rb"), guard.timeout)
    return _original_getreply(smtp)


def _guarded_wrap_socket(context: ssl.SSLContext, *args: Any, **options: Any) -> ssl.SSLSocket:
    """Start TLS on a socket. This function is patched in as `SSLContext.wrap_socket`.

    Inside `enforce_network_rules`, our TLS policy also applies to a library's own context, as for mail.
    """
    if _GUARD.get():
        apply_tls_policy(context)
    return _original_wrap_socket(context, *args, **options)


_original_send = HTTPAdapter.send
_original_getreply = smtplib.SMTP.getreply
_original_wrap_socket = ssl.SSLContext.wrap_socket
HTTPAdapter.send = _guarded_send  # type: ignore[method-assign, assignment]
smtplib.SMTP.getreply = _guarded_getreply  # type: ignore[method-assign, assignment]
ssl.SSLContext.wrap_socket = _guarded_wrap_socket  # type: ignore[method-assign, assignment]
