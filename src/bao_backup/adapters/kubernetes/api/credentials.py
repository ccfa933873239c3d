"""An HTTP transport that reloads a kubeconfig's credentials, since tokens and certificates rotate."""

from __future__ import annotations

import asyncio
import errno
import logging
import time
from hashlib import sha256
from http import HTTPStatus
from math import inf
from typing import Any

from aiohttp import ClientError, ClientResponse, ClientSession
from kubernetes_asyncio.client import ApiException, Configuration
from kubernetes_asyncio.client.rest import RESTClientObject

from bao_backup.adapters.kubernetes.api.kubeconfigs import UNREADABLE, Login, why_unread
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.user_input import LIST, read_bytes

#: How often credential files are reloaded, as in client-go. An exec plugin only runs again after a 401.
READ_EVERY = 60.0
#: The minimum time between two renewals, and the timeout of one.
PAUSE = 5.0
TIMEOUT = 20.0
#: The limit for one response or watch event. A page has 500 objects, most of them a few kilobytes each.
LARGEST_ANSWER = 250_000_000


def check_size(size: int) -> None:
    """Raise OSError if `size` exceeds `MAX_RESPONSE_BYTES`."""
    if size > LARGEST_ANSWER:
        raise OSError(errno.EMSGSIZE, f"the response exceeds the limit of {LARGEST_ANSWER:,} bytes")


class _LimitedResponse(ClientResponse):
    async def read(self) -> bytes:
        """Read the body, enforcing the size limit. It can be read only once."""
        body = bytearray()
        async with self:
            async for chunk in self.content.iter_any():
                body += chunk
                check_size(len(body))
        return bytes(body)


def use_own_session(transport: RESTClientObject, configuration: Configuration) -> RESTClientObject:
    """Replace the library's session, which would send a password from ~/.netrc in place of the token."""
    library_session = transport.pool_manager
    headers = configuration.impersonation if isinstance(configuration, Login) else None
    transport.pool_manager = ClientSession(
        connector=library_session.connector, headers=headers, response_class=_LimitedResponse
    )
    library_session.detach()
    return transport


class RenewingTransport:
    """Wraps the library's transport. A request that gets a 401 is retried once with new credentials."""

    def __init__(self, login: Login, transport: RESTClientObject) -> None:
        self._login = login
        self._identity = _identity(login)
        #: The newest transport is last. The previous one still serves its open watches.
        self._transports = [transport]
        self._read_at = time.monotonic()
        self._renewed_at = -inf
        self._renewal: asyncio.Task[None] | None = None

    @property
    def login(self) -> Login:
        """The credentials in use."""
        return self._login

    async def request(
        self, method: str, url: str, query: Any, headers: dict[str, str], **options: Any
    ) -> Any:
        """Send a request like the library's `request`, renewing stale or rejected credentials."""

        async def send() -> Any:
            token = self._login.api_key.get("BearerToken")
            request_headers = {name: value for name, value in headers.items() if name != "authorization"}
            if token:
                request_headers["authorization"] = token
            return await self._transports[-1].request(method, url, query, request_headers, **options)

        if not self._login.by_program and time.monotonic() - self._read_at >= READ_EVERY:
            await self._renew()
        sent_credentials = self._credentials()
        try:
            response = await send()
            if response.status == HTTPStatus.UNAUTHORIZED:  # the library does not raise for a watch
                async with response:
                    unauthorized = ApiException(response.status)
                    unauthorized.body = await response.read()
                raise unauthorized
        except ApiException as error:
            if error.status != HTTPStatus.UNAUTHORIZED:
                raise
            if self._credentials() == sent_credentials:
                await self._renew()
            if self._credentials() == sent_credentials:
                raise
            return await send()
        return response

    async def close(self) -> None:
        """Close all connections."""
        if self._renewal is not None:
            self._renewal.cancel()
            await asyncio.gather(self._renewal, return_exceptions=True)
        for transport in self._transports:
            await transport.close()

    def _credentials(self) -> object:
        return self._login.api_key.get("BearerToken"), self._identity

    async def _renew(self) -> None:
        """Reload the credentials, in one task that all requests share and that survives cancellation."""
        if self._renewal is None or (self._renewal.done() and time.monotonic() - self._renewed_at >= PAUSE):
            self._renewal = asyncio.create_task(self._load())
        await asyncio.shield(self._renewal)

    async def _load(self) -> None:
        """Reload the kubeconfig. If that fails, as it may during a rotation, keep the old credentials."""
        try:
            async with asyncio.timeout(TIMEOUT):
                login = await self._login.source.load()
            if login.host != self._login.host:
                _warn("the context now points to another server, which takes effect after a restart")
                return
            login.proxy = self._login.proxy
            login.connection_pool_maxsize = self._login.connection_pool_maxsize
            fingerprint = _identity(login)
            if fingerprint != self._identity:
                self._transports.append(use_own_session(RESTClientObject(login), login))
            self._login = login
            self._identity = fingerprint
            if len(self._transports) > 2:
                await self._transports.pop(0).close()
        except BaoBackupError as error:
            _warn(error.summary)
        except (*UNREADABLE, ClientError, ApiException) as error:
            _warn(why_unread(error))
        finally:
            self._read_at = self._renewed_at = time.monotonic()


def _identity(login: Login) -> object:
    """Return a comparable value of the TLS and impersonation settings. A change needs a new transport."""
    files = filter(None, (login.ssl_ca_cert, login.cert_file, login.key_file))
    digests = [sha256(read_bytes(file, f"read {file}", limit=LIST)).digest() for file in files]
    return digests, login.impersonation, login.verify_ssl, login.tls_server_name


def _warn(why: str) -> None:
    logging.getLogger("kubernetes_asyncio").error("cannot renew the kubeconfig's credentials: %s", why)
