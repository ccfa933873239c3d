"""Sends signed requests to an S3 bucket, for operations that obstore does not support."""

from __future__ import annotations

import ssl
from collections.abc import Callable, Mapping
from typing import NamedTuple
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.http.request import HttpAnswer, ask, read_xml
from bao_backup.adapters.storage.s3.identity import Keys
from bao_backup.adapters.storage.s3.signature import SignableRequest, sign
from bao_backup.core.errors.storage import StorageError
from bao_backup.net.client import Client

#: The XML namespace of requests. Responses are parsed without it.
NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
_NO_STORE = "set the target's endpoint to the address of the store's S3 API"
#: How long an idle connection is reused. After that, a firewall may have silently dropped it.
_IDLE = 2.0


class Bucket(NamedTuple):
    """The address of a bucket. The URL ends with the bucket, without a final slash."""

    url: str
    region: str
    context: Callable[[], ssl.SSLContext]
    #: URL of the proxy; empty: the environment's.
    proxy: str = ""
    #: The timeout for connecting, in seconds. 0: the same as for each read and write.
    connect_timeout: float = 0


class S3Requests:
    """Sends signed requests to one bucket. Safe for use by several threads."""

    def __init__(self, bucket: Bucket, keys: Callable[[], Keys], translator: Translator) -> None:
        self._bucket = bucket
        self._keys = keys
        self._translator = translator
        self._client = Client(
            bucket.context,
            proxy=bucket.proxy,
            connect_timeout=bucket.connect_timeout,
            keep=_IDLE,
            repeat=True,
        )

    def ask(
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
        return self.parsed(response, verb, key)

    def named(self, verb: str, key: str) -> str:
        """Format an operation and its object for errors."""
        return self._translator.named(verb, key)

    def parsed(self, answer: HttpAnswer, verb: str, key: str) -> ET.Element:
        """Parse an XML response without namespaces.

        Raises StorageError for an error status or invalid XML.
        """
        if answer.status >= 300:
            raise self._translator.answered(answer.status, answer.text, verb, key, answer.headers)
        try:
            return read_xml(answer.body)
        except ValueError as error:
            raise StorageError(self.named(verb, key), str(error), hint=_NO_STORE) from error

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
    ) -> HttpAnswer:
        """Sign and send one request, and return the response whatever its status.

        Raises StorageError if no response arrives.
        """
        parts = urlsplit(self._bucket.url)
        path = parts.path + (f"/{_escape(key, '/')}" if key else "/")
        query_string = "&".join(f"{_escape(name)}={_escape(query[name])}" for name in sorted(query))
        url = f"{parts.scheme}://{parts.netloc}{path}?{query_string}"
        signed_headers = sign(
            self._keys(), SignableRequest(method, url, body, headers or {}), self._bucket.region
        )
        return ask(self._client, self.named(verb, key), method, url, signed_headers, body or None, timeout)


def _escape(text: str, safe: str = "") -> str:
    return quote(text, safe=f"-_.~{safe}")
