"""Sends requests with the credentials that a kubeconfig has now: tokens and certificates rotate."""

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

#: Seconds until files are read again, as in client-go. A login program only runs again after a 401.
READ_EVERY = 60.0
#: Seconds between two renewals at least, and for one at most.
PAUSE, TIMEOUT = 5.0, 20.0
#: Bytes of one answer, or of one event of a watch. A page has 500 objects, most of them of a few kilobytes.
LARGEST_ANSWER = 250_000_000


def check_size(size: int) -> None:
    """Raise OSError if an answer is too large."""
    if size > LARGEST_ANSWER:
        raise OSError(errno.EMSGSIZE, f"the response exceeds the limit of {LARGEST_ANSWER:,} bytes")


class _LimitedResponse(ClientResponse):
    async def read(self) -> bytes:
        """The body, which can be read once."""
        body = bytearray()
        async with self:
            async for piece in self.content.iter_any():
                body += piece
                check_size(len(body))
        return bytes(body)


def use_own_session(transport: RESTClientObject, configuration: Configuration) -> RESTClientObject:
    """Replace the library's session, which would send a password from ~/.netrc in place of the token."""
    theirs = transport.pool_manager
    headers = configuration.impersonation if isinstance(configuration, Login) else None
    transport.pool_manager = ClientSession(
        connector=theirs.connector, headers=headers, response_class=_LimitedResponse
    )
    theirs.detach()
    return transport


class RenewingTransport:
    """In place of the library's transport. A request that gets 401 is repeated once with new credentials."""

    def __init__(self, login: Login, transport: RESTClientObject) -> None:
        self._login = login
        self._identity = _identity(login)
        #: The newest last. The one before it still serves its open watches.
        self._transports = [transport]
        self._read_at, self._renewed_at = time.monotonic(), -inf
        self._renewal: asyncio.Task[None] | None = None

    @property
    def login(self) -> Login:
        """The credentials in use."""
        return self._login

    async def request(
        self, method: str, url: str, query: Any, headers: dict[str, str], **options: Any
    ) -> Any:
        """As the library's `request`."""

        async def send() -> Any:
            token = self._login.api_key.get("BearerToken")
            sent = {name: value for name, value in headers.items() if name != "authorization"}
            sent |= {"authorization": token} if token else {}
            return await self._transports[-1].request(method, url, query, sent, **options)

        if not self._login.by_program and time.monotonic() - self._read_at >= READ_EVERY:
            await self._renew()
        used = self._credentials()
        try:
            answer = await send()
            if answer.status == HTTPStatus.UNAUTHORIZED:  # a watch
                async with answer:
                    refusal = ApiException(answer.status)
                    refusal.body = await answer.read()
                raise refusal
        except ApiException as error:
            if error.status != HTTPStatus.UNAUTHORIZED:
                raise
            if self._credentials() == used:
                await self._renew()
            if self._credentials() == used:
                raise
            return await send()
        return answer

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
        """One renewal serves all requests, and outlives one that is cancelled."""
        if self._renewal is None or (self._renewal.done() and time.monotonic() - self._renewed_at >= PAUSE):
            self._renewal = asyncio.create_task(self._load())
        await asyncio.shield(self._renewal)

    async def _load(self) -> None:
        """Take the new credentials. If they cannot be read, as in the middle of a rotation, the old stay."""
        try:
            async with asyncio.timeout(TIMEOUT):
                login = await self._login.source.load()
            if login.host != self._login.host:
                _warn("the context now points to another server, which takes effect after a restart")
                return
            login.proxy, login.connection_pool_maxsize = (
                self._login.proxy,
                self._login.connection_pool_maxsize,
            )
            if (identity := _identity(login)) != self._identity:
                self._transports.append(use_own_session(RESTClientObject(login), login))
            self._login, self._identity = login, identity
            if len(self._transports) > 2:
                await self._transports.pop(0).close()
        except BaoBackupError as error:
            _warn(error.summary)
        except (*UNREADABLE, ClientError, ApiException) as error:
            _warn(why_unread(error))
        finally:
            self._read_at = self._renewed_at = time.monotonic()


def _identity(login: Login) -> object:
    """What belongs to a connection, not to a request."""
    files = filter(None, (login.ssl_ca_cert, login.cert_file, login.key_file))
    digests = [sha256(read_bytes(file, f"read {file}", limit=LIST)).digest() for file in files]
    return digests, login.impersonation, login.verify_ssl, login.tls_server_name


def _warn(why: str) -> None:
    logging.getLogger("kubernetes_asyncio").error("cannot renew the kubeconfig's credentials: %s", why)
