"""The two receivers that are built in: a signed JSON webhook, and a dead man's ping."""

from __future__ import annotations

import hmac
import ssl
import time
from base64 import b64decode, b64encode
from collections.abc import Mapping
from http.client import HTTPException
from urllib.error import URLError
from urllib.parse import SplitResult, quote, unquote, urlsplit
from urllib.request import HTTPHandler, HTTPSHandler, OpenerDirector, ProxyHandler, Request, getproxies

from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.notify.message import Kind, Message
from bao_backup.core.notify.receivers import Receiver
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.server.no_proxy import is_excluded

_KEY_PREFIX = "whsec_"
_SHORTEST_KEY = 16
#: What Healthchecks expects after the check's URL. A test only logs: it must not hide a missing ping.
_ENDINGS = {Kind.START: "/start", Kind.SUCCESS: "", Kind.FAILURE: "/fail", Kind.TEST: "/log"}


class Webhook:
    """Posts JSON, signed as Standard Webhooks if the URL ends in `#whsec_KEY`. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._endpoint = _Endpoint(receiver, seconds)
        self._key = _key_of(receiver.name, self._endpoint.parts.fragment)

    def send(self, message: Message) -> None:
        body, now = message.to_json(), str(int(time.time()))
        headers = {"Content-Type": "application/json", "webhook-id": message.id, "webhook-timestamp": now}
        if self._key:
            signature = hmac.digest(self._key, f"{message.id}.{now}.".encode() + body, "sha256")
            headers["webhook-signature"] = f"v1,{b64encode(signature).decode()}"
        self._endpoint.post("", headers, body)


class Ping:
    """Reports start, success and failure as Healthchecks takes them. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._endpoint = _Endpoint(receiver, seconds)

    def send(self, message: Message) -> None:
        ending = _ENDINGS.get(message.kind, "/log")
        self._endpoint.post(ending, {"Content-Type": "text/plain; charset=utf-8"}, message.text.encode())


def _key_of(name: str, fragment: str) -> bytes:
    try:
        key = b64decode(unquote(fragment).removeprefix(_KEY_PREFIX), validate=True)
    except ValueError:
        key = b""
    if fragment and (len(key) < _SHORTEST_KEY or not fragment.startswith(_KEY_PREFIX)):
        why = f"expected {_KEY_PREFIX} and a key of at least {_SHORTEST_KEY} bytes in base64 after the #"
        raise ConfigurationError(f"read the receiver {name}", why, hint="openssl rand -base64 32 makes a key")
    return key


class _Endpoint:
    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._name, self._seconds = receiver.name, seconds
        self.parts = _split(receiver)

    def post(self, ending: str, headers: Mapping[str, str], body: bytes) -> None:
        parts = self.parts
        login, _, host = parts.netloc.rpartition("@")
        path = parts.path.rstrip("/") + ending if ending else parts.path
        url = quote(parts._replace(netloc=host, path=path, fragment="").geturl(), safe="%/:?=&~+!$,;'@()*[]")
        request = Request(url, body, {"User-Agent": "bao-backup", **headers})  # noqa: S310 - http or https
        if login:
            request.add_header("Authorization", f"Basic {b64encode(unquote(login).encode()).decode()}")
        try:
            with self._opener().open(request, timeout=self._seconds) as answer:
                if 200 <= answer.status < 300:
                    return
                why = f"it answered {answer.status}"
        except (OSError, HTTPException, ValueError) as error:
            why = _why(error.reason if isinstance(error, URLError) else error)
        # Outside the handler: the library's error may repeat the URL.
        raise NotificationError(f"notify {self._name}", why)

    def _opener(self) -> OpenerDirector:
        """An opener without redirects."""
        parts, proxies, opener = self.parts, getproxies(), OpenerDirector()
        port = parts.port or (443 if parts.scheme == "https" else 80)
        proxy = proxies.get(parts.scheme) or proxies.get("all")
        if proxy and not is_excluded(parts.hostname or "", port, proxies.get("no", "")):
            opener.add_handler(ProxyHandler({parts.scheme: proxy}))
        opener.add_handler(HTTPHandler())
        opener.add_handler(HTTPSHandler())
        return opener


def _split(receiver: Receiver) -> SplitResult:
    try:
        parts = urlsplit(receiver.url)
        valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        valid = False
    doing = f"read the receiver {receiver.name}"
    if not valid:
        raise ConfigurationError(doing, "expected a URL as https://HOST/PATH", hint="correct it")
    if parts.password and is_exposed(receiver.url):
        raise ConfigurationError(
            doing, "its password would cross the network in plain HTTP", hint="use https"
        )
    return parts


def _why(error: object) -> str:
    if isinstance(error, TimeoutError):
        return "no answer in time"
    if isinstance(error, ssl.SSLCertVerificationError):
        return "its certificate does not verify (SSL_CERT_FILE names other CAs)"
    if isinstance(error, ssl.SSLError):
        return "the TLS handshake failed"
    if isinstance(error, OSError) and error.strerror:
        return error.strerror.lower()
    return "no valid answer came"
