"""Sends the login requests of the cloud SDKs, so that our network rules apply to them.

The SDKs implement the protocols. This module applies the trusted CAs, the proxy and the timeouts, follows no
redirects, and keeps secrets off plain HTTP. It also replaces the SDKs' errors, which differ only in their
message and quote responses that may contain secrets.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from socket import EAI_NONAME, gaierror
from typing import TypeVar
from urllib.parse import urlsplit

from bao_backup.adapters.storage.credentials.request import RequestContext
from bao_backup.adapters.storage.http.request import HttpAnswer, ask
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    StorageError,
    StorageLoginError,
    StorageUnavailableError,
    StorageUnreachableError,
)
from bao_backup.core.plain_http import is_exposed
from bao_backup.net.client import Client

T = TypeVar("T")
#: Seconds to connect to a metadata service. Outside its cloud, the address may never respond.
NEARBY = 2.0


class Transport:
    """Sends the requests of one login, and records the outcome of the last one."""

    def __init__(
        self, asking: RequestContext, doing: str, *, nearby: bool = False, pauses: Sequence[float] = ()
    ) -> None:
        """`is_local` marks a service of this machine, which bypasses the proxy and may use plain HTTP.

        `retry_delays` are the seconds before each retry of a request that gets no response.
        """
        self.asking = asking
        self.doing = doing
        self._nearby = nearby
        self._pauses = pauses
        self._last: HttpAnswer | BaoBackupError | None = None

    def send(
        self, method: str, url: str, headers: Mapping[str, str | bytes], body: bytes | str | None = None
    ) -> HttpAnswer:
        """Send a request, and return the response whatever its status. Raises BaoBackupError without one."""
        data = body.encode() if isinstance(body, str) else body
        text_headers = {
            name: text.decode() if isinstance(text, bytes) else text for name, text in headers.items()
        }
        # An error response may quote the token that the SDK has just obtained.
        for name, text in text_headers.items():
            if name.lower() == "authorization":
                self.asking.translator.hide(text.rpartition(" ")[2])
        try:
            self._check(url)
            self._last = self._ask(method, url, text_headers, data)
        except BaoBackupError as error:
            self._last = error
            raise
        return self._last

    def run(
        self,
        login: Callable[[], T],
        refusal: Callable[[HttpAnswer], StorageError],
        wanted: str,
        hint: str = "",
    ) -> T:
        """Call an SDK's login, and translate a failure using the outcome of its last request.

        Args:
            login: calls the SDK, which sends its requests through this transport.
            to_error: returns the error for a response other than 200.
            expected: what the response should contain, such as "token".
            hint: what to do if the SDK fails before its first request.
        """
        try:
            return login()
        except BaoBackupError:
            raise
        except Exception as error:  # noqa: BLE001 - SDKs raise KeyError and more for a malformed response
            error_name = type(error).__name__
        if isinstance(self._last, BaoBackupError):
            raise self._last
        if self._last is None:
            why = f"the cloud SDK rejected this identity's settings ({error_name})"
            raise StorageLoginError(
                self.doing, why, hint=hint or "check the identity's file and environment variables"
            )
        if self._last.status == 200:
            raise self.nothing_in_answer(wanted)
        raise refusal(self._last)

    @property
    def answer(self) -> HttpAnswer | None:
        """The response to the last request, if it got one."""
        return self._last if isinstance(self._last, HttpAnswer) else None

    def nothing_in_answer(self, wanted: str) -> StorageLoginError:
        """Return the error for a successful response that does not contain `expected`."""
        hint = "check that this address belongs to the right service"
        return StorageLoginError(self.doing, f"the response contains no {wanted}", hint=hint)

    def checked(self, token: object) -> str:
        """Check that an SDK's token is a valid header value, register it for redaction, and return it.

        Raises StorageLoginError if it is not.
        """
        if not isinstance(token, str) or not token or not token.isascii() or not token.isprintable():
            raise self.nothing_in_answer("token")
        self.asking.translator.hide(token)
        return token

    def _check(self, url: str) -> None:
        if urlsplit(url).scheme not in ("http", "https") or (is_exposed(url) and not self._nearby):
            why = f"a secret would be sent to {urlsplit(url).hostname} without TLS"
            raise ConfigurationError(self.doing, why, hint="use an https URL for the service")

    def _ask(self, method: str, url: str, headers: Mapping[str, str], body: bytes | None) -> HttpAnswer:
        context = self.asking
        is_local_http = self._nearby and url.startswith("http:")
        client = Client(
            context.context,
            proxy=None if self._nearby else context.proxy,
            connect_timeout=NEARBY if is_local_http else 0,
        )
        attempt = partial(ask, client, self.doing, method, url, headers, body, context.timeout)
        for delay in self._pauses:
            try:
                return attempt()
            except (StorageUnreachableError, StorageUnavailableError) as error:
                if _is_unknown_name(error):
                    raise
            context.wait(delay)
        return attempt()


def none_found(doing: str, answer: str, remedy: str) -> StorageLoginError:
    """Return the error for a metadata service, the last resort, that is absent or has no identity."""
    why = (
        "no credentials were found: none are configured, and the instance metadata service provided none: "
        f"{answer}"
    )
    return StorageLoginError(doing, why, hint=remedy)


def of_machine(
    transport: Transport,
    login: Callable[[], T],
    refusal: Callable[[HttpAnswer], StorageError],
    wanted: str,
    remedy: str,
) -> T:
    """Log in to a metadata service with `Transport.run`, reporting no response as missing credentials.

    The service does not exist outside its cloud.
    """
    try:
        return transport.run(login, refusal, wanted)
    except (StorageUnreachableError, StorageUnavailableError) as error:
        if transport.answer is not None:
            raise
        raise none_found(transport.doing, error.why, remedy) from error


def _is_unknown_name(error: StorageError) -> bool:
    """Return whether DNS reported that the host does not exist, which a retry would not change."""
    return isinstance(error.__cause__, gaierror) and error.__cause__.errno == EAI_NONAME
