"""Sends one HTTP request without the storage library. Returns the answer for every status.

Reads XML answers without their namespaces, because these differ between stores.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Mapping
from http.client import HTTPException
from xml.etree import ElementTree as ET

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    StorageError,
    StorageUnavailableError,
    StorageUnreachableError,
    StorageUntrustedError,
)
from bao_backup.net.client import Client, HttpAnswer, NoAnswerError

__all__ = ["PROXY_HINT", "HttpAnswer", "ask", "client_for"]

#: What to do when no answer comes through a proxy.
PROXY_HINT = "check the proxy, or add the store to NO_PROXY to connect directly"


def client_for(target: Target, trust: Callable[[], ssl.SSLContext], keep: float = 0) -> Client:
    """A client with the proxy and the timeout of a target. `keep` is that of `Client`."""
    return Client(trust, proxy=target.proxy, connect_timeout=target.connect_timeout_seconds, keep=keep)


def ask(
    client: Client,
    doing: str,
    method: str,
    url: str,
    headers: Mapping[str, str],
    body: bytes | None,
    timeout: float,
) -> HttpAnswer:
    """As `Client.request`. `doing` is the action, for errors.

    Raises StorageUntrustedError, StorageUnreachableError or StorageUnavailableError.
    """
    try:
        return client.request(method, url, headers, body, timeout=timeout)
    except NoAnswerError as error:
        kind: type[StorageError] = StorageUnreachableError
        if isinstance(error.cause, ssl.SSLCertVerificationError):
            kind = StorageUntrustedError
        elif isinstance(error.cause, TimeoutError | HTTPException):
            kind = StorageUnavailableError
        hint = PROXY_HINT if error.proxy else None
        raise kind(doing, str(error), hint=hint, details=str(error.cause)) from error.cause


def read_xml(body: bytes) -> ET.Element:
    """Parse an answer and drop its namespaces. An empty answer gives an empty element.

    Raises ValueError if it is not XML, or a web page.
    """
    if not body.strip():
        return ET.Element("Nothing")
    try:
        # expat limits the expansion of entities since 2.4.
        root = ET.fromstring(body)  # noqa: S314
    except ET.ParseError as error:
        raise ValueError(f"the response is not XML ({error})") from error
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
    if root.tag.lower() == "html":
        raise ValueError("the response is an HTML page")
    return root
