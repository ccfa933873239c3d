"""Sends the login requests of the cloud SDKs, so that our network rules apply to them.

The SDKs implement the protocols. This module applies the trusted CAs, the proxy and the timeouts, follows no
redirects, and keeps secrets off plain HTTP. It also replaces the SDKs' errors, which differ only in their
message and quote responses that may contain secrets.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from socket import EAI_NONAME, gaierror
from urllib.parse import urlsplit

from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.http.request import HttpResponse, send_request
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    StorageError,
    StorageLoginError,
    StorageUnavailableError,
    StorageUnreachableError,
)
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.net.client import Client

#: Seconds to connect to a metadata service. Outside its cloud, the address may never respond.
METADATA_CONNECT_TIMEOUT = 2.0


class Transport:
    """Sends the requests of one login, and records the outcome of the last one."""

    def __init__(
        self,
        context: RequestContext,
        doing: str,
        *,
        is_local: bool = False,
        retry_delays: Sequence[float] = (),
    ) -> None:
        """Create the transport for one login, which `doing` names in errors.

        `is_local` marks a service of this machine, which is reached without the proxy and may use plain HTTP.
        `retry_delays` are the seconds before each retry of a request that gets no response.
        """
        self.context = context
        self.doing = doing
        self._is_local = is_local
        self._retry_delays = retry_delays
        self._last_outcome: HttpResponse | BaoBackupError | None = None

    def send(
        self, method: str, url: str, headers: Mapping[str, str | bytes], body: bytes | str | None = None
    ) -> HttpResponse:
        """Send a request, and return the response whatever its status.

        Raises BaoBackupError if the URL is insecure or no response arrives. The response or error is also
        recorded, so that `run` can explain a failed login.
        """
        data = body.encode() if isinstance(body, str) else body
        text_headers = {
            name: text.decode() if isinstance(text, bytes) else text for name, text in headers.items()
        }
        # Register the request's token for redaction, because an error response may quote it.
        for name, text in text_headers.items():
            if name.lower() == "authorization":
                self.context.translator.add_secrets(text.rpartition(" ")[2])
        try:
            self._require_secure_url(url)
            self._last_outcome = self._send_with_retries(method, url, text_headers, data)
        except BaoBackupError as error:
            self._last_outcome = error
            raise
        return self._last_outcome

    def run[T](
        self,
        login: Callable[[], T],
        to_error: Callable[[HttpResponse], StorageError],
        expected: str,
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
        if isinstance(self._last_outcome, BaoBackupError):
            raise self._last_outcome.detached()
        if self._last_outcome is None:
            why = f"the cloud SDK rejected this identity's settings ({error_name})"
            raise StorageLoginError(
                self.doing, why, hint=hint or "check the identity's file and environment variables"
            )
        if self._last_outcome.status == 200:
            raise self.incomplete_response_error(expected)
        raise to_error(self._last_outcome)

    @property
    def last_response(self) -> HttpResponse | None:
        """The response to the last request, if it got one."""
        return self._last_outcome if isinstance(self._last_outcome, HttpResponse) else None

    def incomplete_response_error(self, expected: str) -> StorageLoginError:
        """Return the error for a successful response that does not contain `expected`."""
        hint = "check that this address belongs to the right service"
        return StorageLoginError(self.doing, f"the response contains no {expected}", hint=hint)

    def validate_token(self, token: object) -> str:
        """Check that an SDK's token is a valid header value, register it for redaction, and return it.

        Raises StorageLoginError for an empty or invalid token.
        """
        if not isinstance(token, str) or not token or not token.isascii() or not token.isprintable():
            raise self.incomplete_response_error("token")
        self.context.translator.add_secrets(token)
        return token

    def _require_secure_url(self, url: str) -> None:
        if urlsplit(url).scheme not in ("http", "https") or (
            is_remote_plain_http(url) and not self._is_local
        ):
            why = f"a secret would be sent to {urlsplit(url).hostname} without TLS"
            raise ConfigurationError(self.doing, why, hint="use an https URL for the service")

    def _send_with_retries(
        self, method: str, url: str, headers: Mapping[str, str], body: bytes | None
    ) -> HttpResponse:
        context = self.context
        is_local_http = self._is_local and url.startswith("http:")
        client = Client(
            context.tls_context,
            proxy=None if self._is_local else context.proxy,
            connect_timeout=METADATA_CONNECT_TIMEOUT if is_local_http else 0,
        )
        attempt = partial(send_request, client, self.doing, method, url, headers, body, context.timeout)
        for delay in self._retry_delays:
            try:
                return attempt()
            except (StorageUnreachableError, StorageUnavailableError) as error:
                if _is_unknown_host(error):
                    raise
            context.wait(delay)
        return attempt()


def no_credentials_error(doing: str, reason: str, hint: str) -> StorageLoginError:
    """Return the error for a login that found no credentials anywhere.

    The instance metadata service is the last source that is tried. `reason` says why it provided none.
    """
    why = (
        "no credentials were found: none are configured, and the instance metadata service provided none: "
        f"{reason}"
    )
    return StorageLoginError(doing, why, hint=hint)


def run_metadata_login[T](
    transport: Transport,
    login: Callable[[], T],
    to_error: Callable[[HttpResponse], StorageError],
    expected: str,
    hint: str,
) -> T:
    """Log in at the instance metadata service, and return the result of `login`.

    The service does not exist outside its cloud. So if it does not respond, the error reports missing
    credentials, with `hint`, instead of a network failure. See `Transport.run` for the other arguments.
    """
    try:
        return transport.run(login, to_error, expected)
    except (StorageUnreachableError, StorageUnavailableError) as error:
        if transport.last_response is not None:
            raise
        raise no_credentials_error(transport.doing, error.why, hint) from error


def _is_unknown_host(error: StorageError) -> bool:
    """Return whether DNS reported that the host does not exist, which a retry would not change."""
    return isinstance(error.__cause__, gaierror) and error.__cause__.errno == EAI_NONAME
