"""Applies our network rules to libraries that open their own connections, such as apprise.

They do not accept a client, so this module patches one method of `requests` and one of `smtplib`. Both behave
normally, except in a thread that is inside `enforce_network_rules`.
"""

from __future__ import annotations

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
from bao_backup.net.client import Client, HttpAnswer, NoAnswerError
from bao_backup.net.tls import trusting

#: The size limit of one HTTP response, or of a mail server's responses to one message.
LARGEST_REPLY = 1 << 20

#: Sends a request, given its method, URL, headers and body.
Send = Callable[[str, str, dict[str, str], bytes | None], HttpAnswer]


class _Guard(NamedTuple):
    seconds: float
    outcomes: list[HttpAnswer | NoAnswerError | ConfigurationError]


_GUARD: ContextVar[_Guard | None] = ContextVar("guard", default=None)


@contextmanager
def guarded(seconds: float) -> Iterator[list[HttpAnswer | NoAnswerError | ConfigurationError]]:
    """Apply the network rules in this thread, and yield a list that collects each HTTP request's outcome.

    `timeout` is in seconds. It applies to a request that sets none, and to all responses of a mail server
    together.
    """
    guard = _Guard(seconds, [])
    token = _GUARD.set(guard)
    try:
        yield guard.outcomes
    finally:
        _GUARD.reset(token)


def respond(adapter: HTTPAdapter, request: Any, send: Send) -> requests.Response:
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


def _send(adapter: HTTPAdapter, request: Any, *args: Any, **options: Any) -> requests.Response:
    """Replace `HTTPAdapter.send`: in a guarded thread, send the request through our own client."""
    guard = _GUARD.get()
    if guard is None:
        return _plain_send(adapter, request, *args, **options)
    timeout = options.get("timeout")
    connect_timeout, read_timeout = timeout if isinstance(timeout, tuple) else (timeout, timeout)
    client = Client(partial(_trust, options.get("verify", True)), connect_timeout=connect_timeout or 0)

    def send(method: str, url: str, headers: dict[str, str], body: bytes | None) -> HttpAnswer:
        try:
            response = client.request(
                method, url, headers, body, timeout=read_timeout or guard.seconds, limit=LARGEST_REPLY
            )
        except (NoAnswerError, ConfigurationError) as error:
            guard.outcomes.append(error)
            raise requests.ConnectionError(str(error)) from None
        guard.outcomes.append(response)
        return response

    return respond(adapter, request, send)


def _trust(verify: bool | str) -> ssl.SSLContext:
    """Return a TLS context that trusts our CAs, and the bundle of `requests` or REQUESTS_CA_BUNDLE."""
    context = trusting(unverified=not verify)
    ca_path = verify if isinstance(verify, str) else DEFAULT_CA_BUNDLE_PATH
    if Path(ca_path).is_dir():
        context.load_verify_locations(capath=ca_path)
    else:
        context.load_verify_locations(cafile=ca_path)
    return context


class _Replies:
    """Reads a mail server's responses within a size and time limit. smtplib only limits each line."""

    def __init__(self, source: BinaryIO, seconds: float) -> None:
        self._source = source
        self._left = LARGEST_REPLY
        self._deadline = time.monotonic() + seconds
        self.close = source.close

    def readline(self, size: int) -> bytes:
        line = self._source.readline(size)
        self._left -= len(line)
        if self._left < 0 or time.monotonic() > self._deadline:
            raise ConnectionAbortedError("the server's replies exceeded the size or time limit")
        return line


def _getreply(mail: Any) -> tuple[int, bytes]:
    """Replace `SMTP.getreply`: in a guarded thread, limit the size and duration of the responses."""
    if (guard := _GUARD.get()) and mail.file is None and mail.sock is not None:
        mail.file = _Replies(mail.sock.makefile("rb"), guard.seconds)
    return _plain_getreply(mail)


_plain_send = HTTPAdapter.send
_plain_getreply = smtplib.SMTP.getreply
HTTPAdapter.send = _send  # type: ignore[method-assign, assignment]
smtplib.SMTP.getreply = _getreply  # type: ignore[method-assign, assignment]
