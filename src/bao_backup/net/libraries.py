"""Holds libraries that connect by themselves, such as apprise, to our rules.

They offer no way to pass a client in. So this module replaces one method of requests and one of smtplib. Both
behave as before, except in a thread that is inside `guarded`.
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

#: The size limit of what a service answers to one request, or a mail server to one message, in bytes.
LARGEST_REPLY = 1 << 20

#: Sends method, URL, headers and body.
Send = Callable[[str, str, dict[str, str], bytes | None], HttpAnswer]


class _Guard(NamedTuple):
    seconds: float
    outcomes: list[HttpAnswer | NoAnswerError | ConfigurationError]


_GUARD: ContextVar[_Guard | None] = ContextVar("guard", default=None)


@contextmanager
def guarded(seconds: float) -> Iterator[list[HttpAnswer | NoAnswerError | ConfigurationError]]:
    """Apply the rules in this thread. Gives a list that gets the outcome of each HTTP request.

    `seconds` is the timeout of a request that names none, and of all replies of a mail server together.
    """
    guard = _Guard(seconds, [])
    token = _GUARD.set(guard)
    try:
        yield guard.outcomes
    finally:
        _GUARD.reset(token)


def respond(adapter: HTTPAdapter, request: Any, send: Send) -> requests.Response:
    """Answer a request of the library requests by `send`. Nothing is inflated: it could exceed the limit."""
    body = request.body.encode() if isinstance(request.body, str) else request.body
    headers = {name: text for name, text in request.headers.items() if name.lower() != "accept-encoding"}
    answer = send(request.method, request.url, headers, body)
    plain = {name: text for name, text in answer.headers.items() if name != "content-encoding"}
    raw = HTTPResponse(
        BytesIO(answer.body), plain, answer.status, preload_content=False, request_method=request.method
    )
    return adapter.build_response(request, raw)


def _send(adapter: HTTPAdapter, request: Any, *others: Any, **options: Any) -> requests.Response:
    guard = _GUARD.get()
    if guard is None:
        return _plain_send(adapter, request, *others, **options)
    timeout = options.get("timeout")
    connect, read = timeout if isinstance(timeout, tuple) else (timeout, timeout)
    client = Client(partial(_trust, options.get("verify", True)), connect_timeout=connect or 0)

    def send(method: str, url: str, headers: dict[str, str], body: bytes | None) -> HttpAnswer:
        try:
            answer = client.request(
                method, url, headers, body, timeout=read or guard.seconds, limit=LARGEST_REPLY
            )
        except (NoAnswerError, ConfigurationError) as error:
            guard.outcomes.append(error)
            raise requests.ConnectionError(str(error)) from None
        guard.outcomes.append(answer)
        return answer

    return respond(adapter, request, send)


def _trust(verify: bool | str) -> ssl.SSLContext:
    """Our CAs, and those of requests: its own, or REQUESTS_CA_BUNDLE."""
    context = trusting(unverified=not verify)
    named = verify if isinstance(verify, str) else DEFAULT_CA_BUNDLE_PATH
    context.load_verify_locations(*((None, named) if Path(named).is_dir() else (named,)))
    return context


class _Replies:
    """The lines of a mail server. smtplib limits their length, and not their number."""

    def __init__(self, source: BinaryIO, seconds: float) -> None:
        self._source, self._left, self._deadline = source, LARGEST_REPLY, time.monotonic() + seconds
        self.close = source.close

    def readline(self, size: int) -> bytes:
        line = self._source.readline(size)
        self._left -= len(line)
        if self._left < 0 or time.monotonic() > self._deadline:
            raise ConnectionAbortedError("the server's replies exceeded the size or time limit")
        return line


def _getreply(mail: Any) -> tuple[int, bytes]:
    if (guard := _GUARD.get()) and mail.file is None and mail.sock is not None:
        mail.file = _Replies(mail.sock.makefile("rb"), guard.seconds)
    return _plain_getreply(mail)


_plain_send, _plain_getreply = HTTPAdapter.send, smtplib.SMTP.getreply
HTTPAdapter.send = _send  # type: ignore[method-assign, assignment]
smtplib.SMTP.getreply = _getreply  # type: ignore[method-assign, assignment]
