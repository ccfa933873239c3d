"""An HTTP transport that reloads a kubeconfig's credentials, since tokens and certificates rotate."""

import asyncio
import errno
import logging
import time
from hashlib import sha256
from http import HTTPStatus
from math import inf
from typing import Any

from aiohttp import ClientError, ClientResponse, ClientSession, TCPConnector
from kubernetes_asyncio.client import ApiException, Configuration
from kubernetes_asyncio.client.rest import RESTClientObject

from bao_backup.adapters.kubernetes.api.kubeconfigs import (
    KUBECONFIG_ERRORS,
    KubeconfigLogin,
    describe_kubeconfig_error,
)
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.net.tls import create_kubernetes_tls_context
from bao_backup.user_input import MAX_LIST_BYTES, read_bytes

#: How often credential files are reloaded, as in client-go. An exec plugin only runs again after a 401.
RELOAD_INTERVAL_SECONDS = 60.0
#: The minimum time between two renewals, and the timeout of one.
MIN_RENEWAL_INTERVAL_SECONDS = 5.0
RENEWAL_TIMEOUT_SECONDS = 20.0
#: The limit for one response or watch event. A page has 500 objects, most of them a few kilobytes each.
MAX_RESPONSE_BYTES = 250_000_000


def check_response_size(size: int) -> None:
    """Raise OSError if `size` exceeds `MAX_RESPONSE_BYTES`."""
    if size > MAX_RESPONSE_BYTES:
        raise OSError(errno.EMSGSIZE, f"the response exceeds the limit of {MAX_RESPONSE_BYTES:,} bytes")


class _LimitedResponse(ClientResponse):
    async def read(self) -> bytes:
        """Read the body, enforcing the size limit. It can be read only once."""
        body = bytearray()
        async with self:
            async for chunk in self.content.iter_any():
                body += chunk
                check_response_size(len(body))
        return bytes(body)


def replace_session(transport: RESTClientObject, configuration: Configuration) -> RESTClientObject:
    """Replace the library's session, which must still be unused.

    It would send a password from ~/.netrc in place of the token, and reject CAs that kubectl accepts.
    """
    context = create_kubernetes_tls_context(
        configuration.ssl_ca_cert, unverified=not configuration.verify_ssl
    )
    if configuration.cert_file:
        context.load_cert_chain(configuration.cert_file, configuration.key_file)
    connector = TCPConnector(limit=configuration.connection_pool_maxsize, ssl=context)
    headers = configuration.impersonation if isinstance(configuration, KubeconfigLogin) else None
    transport.pool_manager.detach()
    transport.pool_manager = ClientSession(
        connector=connector, headers=headers, response_class=_LimitedResponse
    )
    return transport


class RenewingTransport:
    """Wraps the library's transport. A request that gets a 401 is retried once with new credentials."""

    def __init__(self, login: KubeconfigLogin, transport: RESTClientObject) -> None:
        self._login = login
        self._fingerprint = _connection_fingerprint(login)
        #: The newest transport is last. The previous one still serves its open watches.
        self._transports = [transport]
        self._loaded_at = time.monotonic()
        self._renewed_at = -inf
        self._renewal: asyncio.Task[None] | None = None

    @property
    def login(self) -> KubeconfigLogin:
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

        if not self._login.from_exec_plugin and time.monotonic() - self._loaded_at >= RELOAD_INTERVAL_SECONDS:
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
        return self._login.api_key.get("BearerToken"), self._fingerprint

    async def _renew(self) -> None:
        """Reload the credentials, in one task that all requests share and that survives cancellation."""
        if self._renewal is None or (
            self._renewal.done() and time.monotonic() - self._renewed_at >= MIN_RENEWAL_INTERVAL_SECONDS
        ):
            self._renewal = asyncio.create_task(self._reload_credentials())
        await asyncio.shield(self._renewal)

    async def _reload_credentials(self) -> None:
        """Reload the kubeconfig. If that fails, as it may during a rotation, keep the old credentials."""
        try:
            async with asyncio.timeout(RENEWAL_TIMEOUT_SECONDS):
                login = await self._login.source.load()
            if login.host != self._login.host:
                _log_renewal_failure(
                    "the context now points to another server, which takes effect after a restart"
                )
                return
            login.proxy = self._login.proxy
            login.connection_pool_maxsize = self._login.connection_pool_maxsize
            fingerprint = _connection_fingerprint(login)
            if fingerprint != self._fingerprint:
                self._transports.append(replace_session(RESTClientObject(login), login))
            self._login = login
            self._fingerprint = fingerprint
            if len(self._transports) > 2:
                await self._transports.pop(0).close()
        except BaoBackupError as error:
            _log_renewal_failure(error.summary)
        except (*KUBECONFIG_ERRORS, ClientError, ApiException) as error:
            _log_renewal_failure(describe_kubeconfig_error(error))
        finally:
            self._loaded_at = self._renewed_at = time.monotonic()


def _connection_fingerprint(login: KubeconfigLogin) -> object:
    """Return a comparable value of the TLS and impersonation settings. A change needs a new transport."""
    files = filter(None, (login.ssl_ca_cert, login.cert_file, login.key_file))
    digests = [sha256(read_bytes(file, f"read {file}", limit=MAX_LIST_BYTES)).digest() for file in files]
    return digests, login.impersonation, login.verify_ssl, login.tls_server_name


def _log_renewal_failure(reason: str) -> None:
    logging.getLogger("kubernetes_asyncio").error("cannot renew the kubeconfig's credentials: %s", reason)
