"""The receivers that are built in: a signed JSON webhook, and the pings of Healthchecks and Uptime Kuma."""

from __future__ import annotations

import hmac
import re
import ssl
import time
from base64 import b64decode, b64encode
from collections.abc import Mapping
from urllib.parse import SplitResult, parse_qsl, quote, unquote, urlencode, urlsplit

from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.notify.message import Kind, Message
from bao_backup.core.notify.receivers import CHECK_ID, Receiver
from bao_backup.core.plain_http import is_exposed
from bao_backup.net.client import Client, NoAnswerError

_KEY_PREFIX = "whsec_"
_SHORTEST_KEY = 16
#: What Healthchecks expects after the check's URL. A test only logs: it must not hide a missing ping.
_ENDINGS = {Kind.START: "/start", Kind.SUCCESS: "", Kind.FAILURE: "/fail", Kind.TEST: "/log"}
_ENDING = re.compile(rf"(/(?:{CHECK_ID}))/(?:start|fail|log|\d+)/*$", re.IGNORECASE)
#: Healthchecks ignores a ping with the status 200 and one of these bodies.
_IGNORED = {
    b"OK (not found)": "the check was not found: it was deleted, or the URL is mistyped",
    b"OK (rate limited)": "the ping was ignored because the check is rate limited",
}
_LARGEST_ANSWER = 1 << 20


class Webhook:
    """Posts JSON, signed as Standard Webhooks if the URL ends in `#whsec_KEY`. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._endpoint = _Endpoint(receiver, seconds)
        fragment = self._endpoint.parts.fragment
        self._key = _key_of(receiver.name, "" if fragment == "json" else fragment)

    def send(self, message: Message) -> None:
        body, now = message.to_json(), str(int(time.time()))
        headers = {"Content-Type": "application/json", "webhook-id": message.id, "webhook-timestamp": now}
        if self._key:
            signature = hmac.digest(self._key, f"{message.id}.{now}.".encode() + body, "sha256")
            headers["webhook-signature"] = f"v1,{b64encode(signature).decode()}"
        self._endpoint.ask("POST", self._endpoint.parts, "", headers, body)


class Ping:
    """Reports start, success and failure as Healthchecks takes them. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._name, self._endpoint = receiver.name, _Endpoint(receiver, seconds)
        self._check = self._endpoint.parts._replace(path=_ENDING.sub(r"\1", self._endpoint.parts.path))

    def send(self, message: Message) -> None:
        ending, headers = _ENDINGS.get(message.kind, "/log"), {"Content-Type": "text/plain; charset=utf-8"}
        answer = self._endpoint.ask(
            "POST", self._check, ending, headers, message.text.encode(), _LARGEST_ANSWER
        )
        if why := _IGNORED.get(answer.strip()):
            raise NotificationError(f"notify {self._name}", why)


class KumaPush:
    """Reports success and failure to a push monitor, which knows nothing else. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._endpoint = _Endpoint(receiver, seconds)

    def send(self, message: Message) -> None:
        if message.kind not in {Kind.SUCCESS, Kind.FAILURE}:
            return
        parts, up = self._endpoint.parts, message.kind is Kind.SUCCESS
        lead = message.text.partition("\n")[0]
        state = {"status": "up" if up else "down", "msg": "OK" if up and not message.notices else lead}
        query = urlencode(dict(parse_qsl(parts.query)) | state)
        self._endpoint.ask("GET", parts._replace(query=query), "", {}, None)  # older releases take no POST


def _key_of(name: str, fragment: str) -> bytes:
    try:
        key = b64decode(unquote(fragment).removeprefix(_KEY_PREFIX), validate=True)
    except ValueError:
        key = b""
    if fragment and (len(key) < _SHORTEST_KEY or not fragment.startswith(_KEY_PREFIX)):
        why = f"expected {_KEY_PREFIX} and a base64 key of at least {_SHORTEST_KEY} bytes after the #"
        raise ConfigurationError(
            f"read the receiver {name}", why, hint="generate a key with openssl rand -base64 32"
        )
    return key


class _Endpoint:
    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._name, self._seconds = receiver.name, seconds
        self.parts = _split(receiver)

    def ask(
        self,
        method: str,
        parts: SplitResult,
        ending: str,
        headers: Mapping[str, str],
        body: bytes | None,
        limit: int = 0,
    ) -> bytes:
        """Return the answer's body, which is not read if `limit` is 0. Raises NotificationError."""
        login, _, host = parts.netloc.rpartition("@")
        path = parts.path.rstrip("/") + ending if ending else parts.path
        url = quote(parts._replace(netloc=host, path=path, fragment="").geturl(), safe="%/:?=&~+!$,;'@()*[]")
        if login:
            headers = {**headers, "Authorization": f"Basic {b64encode(unquote(login).encode()).decode()}"}
        try:
            answer = Client().request(method, url, headers, body, timeout=self._seconds, limit=limit)
        except NoAnswerError as error:
            untrusted = isinstance(error.cause, ssl.SSLCertVerificationError)
            why = f"{error} (set SSL_CERT_FILE to trust another CA)" if untrusted else str(error)
        except ConfigurationError as error:
            why = f"cannot {error}"
        else:
            if 200 <= answer.status < 300:
                return answer.body
            why = f"the receiver returned {answer.status}"
        raise NotificationError(f"notify {self._name}", why)


def _split(receiver: Receiver) -> SplitResult:
    try:
        parts = urlsplit(receiver.url)
        valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        valid = False
    doing = f"read the receiver {receiver.name}"
    if not valid:
        raise ConfigurationError(doing, "expected a URL such as https://HOST/PATH", hint="correct the URL")
    if parts.password and is_exposed(receiver.url):
        raise ConfigurationError(doing, "the password would be sent over plain HTTP", hint="use https")
    return parts
