"""Sends signed requests to an S3 bucket, for operations that obstore does not support."""

import socket
import ssl
from collections.abc import Callable, Mapping
from typing import NamedTuple
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.request import HttpResponse, parse_xml, send_request
from bao_backup.adapters.storage.s3.identity import Keys
from bao_backup.adapters.storage.s3.signature import SignableRequest, sign
from bao_backup.core.errors.storage import StorageError
from bao_backup.net.client import Client

#: The XML namespace of requests. Responses are parsed without it.
XML_NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
_ENDPOINT_HINT = "set the target's endpoint to the address of the store's S3 API"
#: How long an idle connection is reused. After that, a firewall may have silently dropped it.
_KEEP_ALIVE_SECONDS = 2.0
#: OpenSSL's X509_V_ERR_HOSTNAME_MISMATCH.
_HOSTNAME_MISMATCH = 62


class Bucket(NamedTuple):
    """The address of a bucket. The URL ends with the bucket, without a final slash."""

    url: str
    region: str
    tls_context: Callable[[], ssl.SSLContext]
    #: URL of the proxy; empty: the environment's.
    proxy: str = ""
    #: The timeout for connecting, in seconds. 0: the same as for each read and write.
    connect_timeout: float = 0


class S3Requests:
    """Sends signed requests to one bucket. Safe for use by several threads."""

    def __init__(self, bucket: Bucket, keys: Callable[[], Keys], translator: ErrorTranslator) -> None:
        self._bucket = bucket
        self._keys = keys
        self._translator = translator
        self._client = Client(
            bucket.tls_context,
            proxy=bucket.proxy,
            connect_timeout=bucket.connect_timeout,
            keep_alive=_KEEP_ALIVE_SECONDS,
            retry_stale=True,
        )

    def request_xml(
        self,
        verb: str,
        method: str,
        key: str,
        query: Mapping[str, str],
        *,
        timeout: float,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> ET.Element:
        """Send one request, and return the response as XML without namespaces. It may be empty.

        Args:
            verb: the action, for errors.
            method: the HTTP method.
            key: the object's key. Empty: the bucket itself.
            query: names and values, not escaped.
            timeout: seconds for each read and write.
            body: the body of the request.
            headers: additional headers, keyed by lowercase name.

        Raises StorageError types.
        """
        response = self.send(verb, method, key, query, timeout=timeout, body=body, headers=headers)
        return self.parse_response(response, verb, key)

    def format_action(self, verb: str, key: str) -> str:
        """Format an operation and its object for errors."""
        return self._translator.format_action(verb, key)

    def parse_response(self, response: HttpResponse, verb: str, key: str) -> ET.Element:
        """Parse an XML response without namespaces.

        Raises StorageError for an error status or invalid XML.
        """
        if response.status >= 300:
            raise self._translator.response_error(response.status, response.text, verb, key, response.headers)
        try:
            return parse_xml(response.body)
        except ValueError as error:
            raise StorageError(self.format_action(verb, key), str(error), hint=_ENDPOINT_HINT) from error

    def send(
        self,
        verb: str,
        method: str,
        key: str,
        query: Mapping[str, str],
        *,
        timeout: float,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> HttpResponse:
        """Sign and send one request, and return the response whatever its status.

        The arguments are those of `request_xml`. Raises StorageError if no response arrives.
        """
        parts = urlsplit(self._bucket.url)
        path = parts.path + (f"/{_escape(key, '/')}" if key else "/")
        query_string = "&".join(f"{_escape(name)}={_escape(query[name])}" for name in sorted(query))
        url = f"{parts.scheme}://{parts.netloc}{path}?{query_string}"
        signed_headers = sign(
            self._keys(), SignableRequest(method, url, body, headers or {}), self._bucket.region
        )
        doing = self.format_action(verb, key)
        try:
            return send_request(self._client, doing, method, url, signed_headers, body or None, timeout)
        except StorageError as error:
            if _is_host_name_failure(error.__cause__):
                raise self._translator.suggest_path_style(error) from error.__cause__
            raise


def _is_host_name_failure(cause: BaseException | None) -> bool:
    """Whether DNS or the server's certificate does not have the host name."""
    return isinstance(cause, socket.gaierror) or getattr(cause, "verify_code", None) == _HOSTNAME_MISMATCH


def _escape(text: str, safe: str = "") -> str:
    return quote(text, safe=f"-_.~{safe}")
