"""Carries the requests of the vendors' libraries, so that the rules for our own requests hold for them.

The libraries know the protocols. Here are the trusted CAs, the proxy, the time limits, no redirects, no
secret over plain HTTP, and errors with a reason: the libraries' own differ only in their text, and quote
answers that may hold secrets.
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
#: Seconds to connect to a service of the machine. Outside of its cloud, its address may never answer.
NEARBY = 2.0


class Transport:
    """The requests of one login. It remembers how the last one ended."""

    def __init__(
        self, asking: RequestContext, doing: str, *, nearby: bool = False, pauses: Sequence[float] = ()
    ) -> None:
        """`nearby`: for a service of this machine, which is asked directly, and may speak plain HTTP.

        `pauses`: the seconds before each further attempt, if a request gets no answer.
        """
        self.asking = asking
        self.doing = doing
        self._nearby = nearby
        self._pauses = pauses
        self._last: HttpAnswer | BaoBackupError | None = None

    def send(
        self, method: str, url: str, headers: Mapping[str, str | bytes], body: bytes | str | None = None
    ) -> HttpAnswer:
        """Return the answer for every status. Raises one of our errors if there is none."""
        data = body.encode() if isinstance(body, str) else body
        texts = {name: text.decode() if isinstance(text, bytes) else text for name, text in headers.items()}
        # A refusal may quote the token that the library got a moment before.
        for name, text in texts.items():
            if name.lower() == "authorization":
                self.asking.translator.hide(text.rpartition(" ")[2])
        try:
            self._check(url)
            self._last = self._ask(method, url, texts, data)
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
        """Call a library, and explain its failure by the last request.

        Args:
            login: calls the library, which sends through this transport.
            refusal: the error for an answer other than 200.
            wanted: what an answer should contain, such as "token".
            hint: what to do if the library fails before its first request.
        """
        try:
            return login()
        except BaoBackupError:
            raise
        except Exception as error:  # noqa: BLE001 - for an odd answer they raise KeyError, TypeError and more
            kind = type(error).__name__
        if isinstance(self._last, BaoBackupError):
            raise self._last
        if self._last is None:
            why = f"the cloud SDK rejected this identity's settings ({kind})"
            raise StorageLoginError(
                self.doing, why, hint=hint or "check the identity's file and environment variables"
            )
        raise self.nothing_in_answer(wanted) if self._last.status == 200 else refusal(self._last)

    @property
    def answer(self) -> HttpAnswer | None:
        """The answer to the last request, if there was one."""
        return self._last if isinstance(self._last, HttpAnswer) else None

    def nothing_in_answer(self, wanted: str) -> StorageLoginError:
        """The error for an answer that is no refusal, and of no use."""
        hint = "check that this address belongs to the right service"
        return StorageLoginError(self.doing, f"the response contains no {wanted}", hint=hint)

    def checked(self, token: object) -> str:
        """The token of a library, if it fits into a header. Raises StorageLoginError."""
        if not isinstance(token, str) or not token or not token.isascii() or not token.isprintable():
            raise self.nothing_in_answer("token")
        self.asking.translator.hide(token)
        return token

    def _check(self, url: str) -> None:
        if urlsplit(url).scheme not in ("http", "https") or (is_exposed(url) and not self._nearby):
            why = f"a secret would be sent to {urlsplit(url).hostname} without TLS"
            raise ConfigurationError(self.doing, why, hint="use an https URL for the service")

    def _ask(self, method: str, url: str, headers: Mapping[str, str], body: bytes | None) -> HttpAnswer:
        asking, brief = self.asking, self._nearby and url.startswith("http:")
        client = Client(
            asking.context,
            proxy=None if self._nearby else asking.proxy,
            connect_timeout=NEARBY if brief else 0,
        )
        attempt = partial(ask, client, self.doing, method, url, headers, body, asking.timeout)
        for pause in self._pauses:
            try:
                return attempt()
            except (StorageUnreachableError, StorageUnavailableError) as error:
                if _is_unknown_name(error):
                    raise
            asking.wait(pause)
        return attempt()


def none_found(doing: str, answer: str, remedy: str) -> StorageLoginError:
    """The error if the machine's service, which is the last choice, is missing or has no identity."""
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
    """As `Transport.run`, for a metadata service. Outside of its cloud there is none."""
    try:
        return transport.run(login, refusal, wanted)
    except (StorageUnreachableError, StorageUnavailableError) as error:
        if transport.answer is not None:
            raise
        raise none_found(transport.doing, error.why, remedy) from error


def _is_unknown_name(error: StorageError) -> bool:
    """Whether DNS has answered that there is no such name. Waiting does not change that."""
    return isinstance(error.__cause__, gaierror) and error.__cause__.errno == EAI_NONAME
