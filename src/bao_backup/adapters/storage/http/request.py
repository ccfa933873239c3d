"""Sends HTTP requests without obstore, and parses XML responses."""

import ssl
from collections.abc import Callable, Mapping
from http.client import HTTPException
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.http.certificates import BY_VERIFY_CODE
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    StorageError,
    StorageUnavailableError,
    StorageUnreachableError,
    StorageUntrustedError,
)
from bao_backup.net.client import Client, HttpResponse, NoResponseError

__all__ = ["HttpResponse", "add_proxy_hint", "create_http_client", "send_request"]

#: The hint for a request that got no response through a proxy.
PROXY_HINT = (
    "check the proxy, firewalls and network policies, or add the store to NO_PROXY to connect directly"
)


def create_http_client(
    target: Target, tls_context: Callable[[], ssl.SSLContext], keep_alive: float = 0
) -> Client:
    """Create an HTTP client with the target's proxy and connect timeout."""
    return Client(
        tls_context, proxy=target.proxy, connect_timeout=target.connect_timeout_seconds, keep_alive=keep_alive
    )


def send_request(
    client: Client,
    doing: str,
    method: str,
    url: str,
    headers: Mapping[str, str],
    body: bytes | None,
    timeout: float,
) -> HttpResponse:
    """Send a request, and return the response whatever its status. `doing` names the action in errors.

    Raises StorageUntrustedError, StorageUnreachableError or StorageUnavailableError.
    """
    try:
        return client.request(method, url, headers, body, timeout=timeout)
    except NoResponseError as error:
        error_type: type[StorageError] = StorageUnreachableError
        why = str(error)
        hint = None
        if isinstance(error.cause, ssl.SSLCertVerificationError):
            error_type = StorageUntrustedError
            if problem := BY_VERIFY_CODE.get(error.cause.verify_code):
                why = f"{why}: it {problem.why}"
                hint = problem.hint
        elif isinstance(error.cause, TimeoutError | HTTPException):
            error_type = StorageUnavailableError
        if error.proxy:
            hint = add_proxy_hint(hint)
        raise error_type(doing, why, hint=hint, details=str(error.cause)) from error.cause


def add_proxy_hint(hint: str | None) -> str:
    """Return the hint for a request that failed through a proxy, which need not be the cause."""
    return f"{hint}; otherwise {PROXY_HINT}" if hint else PROXY_HINT


def parse_xml(body: bytes) -> ET.Element:
    """Parse an XML response and strip its namespaces, which differ between stores.

    An empty body gives an empty element. Raises ValueError for invalid XML or an HTML page.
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
