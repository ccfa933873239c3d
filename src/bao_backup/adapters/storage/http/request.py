"""Sends one HTTP request without the storage library. Returns the answer for every status."""

from __future__ import annotations

import ssl
import urllib.request
from collections.abc import Mapping
from contextlib import ExitStack
from email.message import Message
from http.client import HTTPException, HTTPResponse, IncompleteRead
from socket import gaierror
from types import MappingProxyType
from typing import NamedTuple

from bao_backup.adapters.storage.http.link import Link, Route
from bao_backup.adapters.storage.http.proxy import PROXY_HINT, is_plain, proxy_for, shown_proxy
from bao_backup.core.errors.storage import (
    StorageError,
    StorageUnavailableError,
    StorageUnreachableError,
    StorageUntrustedError,
)

#: The size limit of an answer. A page of a listing has about 700 KB.
LARGEST_ANSWER = 8 * 1024 * 1024


class HttpAnswer(NamedTuple):
    """A complete answer."""

    status: int
    body: bytes
    #: By their names in lower case.
    headers: Mapping[str, str] = MappingProxyType({})

    @property
    def text(self) -> str:
        """The body as text, with replacement characters for invalid bytes."""
        return self.body.decode(errors="replace")


def ask(
    request: urllib.request.Request,
    doing: str,
    timeout: float,
    context: ssl.SSLContext | None = None,
    *,
    through_proxy: bool = True,
    proxy: str = "",
    connect_timeout: float = 0,
    link: Link | None = None,
) -> HttpAnswer:
    """Send one request, and return its answer for every status.

    Args:
        request: to an http or https URL.
        doing: the action, for errors.
        timeout: seconds for each read and write, and for the whole answer from its first byte.
        context: the trusted CAs. Required for https.
        through_proxy: False for services of the machine itself.
        proxy: URL of an HTTP proxy. Empty: that of the environment. NO_PROXY applies to both (`proxy_for`).
        connect_timeout: seconds for connecting, including TLS. 0: the same as `timeout`.
        link: keeps the connection for the next request. None: close the connection.

    Raises StorageUntrustedError, StorageUnreachableError or StorageUnavailableError, and StorageError for a
    proxy that is not `is_plain`.
    """
    through = proxy_for(request.full_url, proxy) if through_proxy else ""
    if not is_plain(through):  # it would get its password without TLS
        why = (
            f"this request cannot use a proxy with {through.partition('://')[0]}:// ({shown_proxy(through)})"
        )
        raise StorageError(doing, why, hint="use a proxy with http://, or add the host to NO_PROXY")
    route = Route(timeout, connect_timeout or timeout, context, through)
    with ExitStack() as ending:
        used = link or ending.enter_context(Link())
        try:
            answer = used.send(request, route)
            body = _read(answer)
            used.keep(answer)
            return HttpAnswer(answer.status, body, _named(answer.headers))
        except (OSError, HTTPException) as error:
            raise _no_answer(error, doing, through) from error


def _read(answer: HTTPResponse) -> bytes:
    """Read the whole body. A body that is too slow or incomplete is an error."""
    body, length = bytearray(), answer.length
    most = LARGEST_ANSWER if length is None else min(length, LARGEST_ANSWER)
    while len(body) < most:
        piece = answer.read1(most - len(body))
        if not piece:
            break
        body += piece
    if length is not None and len(body) < most:
        raise IncompleteRead(b"", most - len(body))
    return bytes(body)


def _named(headers: Message) -> Mapping[str, str]:
    return {name.lower(): value for name, value in headers.items()}


def _no_answer(error: Exception, doing: str, proxy: str = "") -> StorageError:
    found = _without_answer(error, doing)
    if not proxy:
        return found
    why = f"{found.why}, through the proxy {shown_proxy(proxy)}"
    return type(found)(doing, why, hint=PROXY_HINT, details=found.details)


def _without_answer(cause: Exception, doing: str) -> StorageError:
    details = str(cause)
    if isinstance(cause, ssl.SSLCertVerificationError):
        return StorageUntrustedError(doing, "its certificate does not verify", details=details)
    if isinstance(cause, TimeoutError | HTTPException):
        return StorageUnavailableError(doing, "it did not send a complete answer in time", details=details)
    if isinstance(cause, ConnectionRefusedError):
        return StorageUnreachableError(doing, "the connection was refused", details=details)
    if isinstance(cause, gaierror):
        return StorageUnreachableError(doing, "its name does not resolve", details=details)
    return StorageUnreachableError(doing, "cannot connect to it", details=details)
