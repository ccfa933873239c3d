"""The built-in receivers: a signed JSON webhook, and the pings of Healthchecks and Uptime Kuma."""

import hmac
import re
import ssl
import time
from base64 import b64decode, b64encode
from collections.abc import Mapping
from urllib.parse import SplitResult, parse_qsl, quote, unquote, urlencode, urlsplit

from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.notify.message import Message, MessageKind
from bao_backup.core.notify.receivers import CHECK_ID_PATTERN, Receiver
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.net.client import Client, NoResponseError

_KEY_PREFIX = "whsec_"
_MIN_KEY_BYTES = 16
#: What Healthchecks expects after the check's URL. A test only logs: it must not hide a missing ping.
_PING_SUFFIXES = {
    MessageKind.START: "/start",
    MessageKind.SUCCESS: "",
    MessageKind.FAILURE: "/fail",
    MessageKind.TEST: "/log",
}
_PING_SUFFIX_PATTERN = re.compile(rf"(/(?:{CHECK_ID_PATTERN}))/(?:start|fail|log|\d+)/*$", re.IGNORECASE)
#: Healthchecks responds to a ping that it ignores with status 200 and one of these bodies.
_IGNORED_PING_REASONS = {
    b"OK (not found)": "the check was not found: it was deleted, or the URL is mistyped",
    b"OK (rate limited)": "the ping was ignored because the check is rate limited",
}
_MAX_RESPONSE_BYTES = 1 << 20
#: Mattermost takes the `type` in a webhook's body for the type of the post, and rejects it.
_MATTERMOST_PATH_PATTERN = re.compile(r".*/hooks/[A-Za-z0-9]{26}/?")
_MATTERMOST_HINT = (
    "if this is Mattermost, which rejects the JSON webhook, write its URL as mmosts://HOST/KEY "
    "(mmost://HOST/KEY for HTTP); then run bao-backup notify test"
)


class Webhook:
    """Posts JSON, signed as Standard Webhooks if the URL ends in `#whsec_KEY`. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, timeout: float) -> None:
        self._endpoint = _Endpoint(receiver, timeout)
        fragment = self._endpoint.parts.fragment
        self._key = _parse_signing_key(receiver.name, "" if fragment == "json" else fragment)

    def send(self, message: Message) -> None:
        body = message.to_json()
        timestamp = str(int(time.time()))
        headers = {
            "Content-Type": "application/json",
            "webhook-id": message.id,
            "webhook-timestamp": timestamp,
        }
        if self._key:
            signature = hmac.digest(self._key, f"{message.id}.{timestamp}.".encode() + body, "sha256")
            headers["webhook-signature"] = f"v1,{b64encode(signature).decode()}"
        self._endpoint.request("POST", self._endpoint.parts, "", headers, body)


class Ping:
    """Reports start, success and failure in the Healthchecks protocol. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, timeout: float) -> None:
        self._name = receiver.name
        self._endpoint = _Endpoint(receiver, timeout)
        self._check_url = self._endpoint.parts._replace(
            path=_PING_SUFFIX_PATTERN.sub(r"\1", self._endpoint.parts.path)
        )

    def send(self, message: Message) -> None:
        suffix = _PING_SUFFIXES.get(message.kind, "/log")
        headers = {"Content-Type": "text/plain; charset=utf-8"}
        response_body = self._endpoint.request(
            "POST", self._check_url, suffix, headers, message.text.encode(), _MAX_RESPONSE_BYTES
        )
        if why := _IGNORED_PING_REASONS.get(response_body.strip()):
            raise NotificationError(f"notify {self._name}", why)


class KumaPush:
    """Reports success and failure, the only states of a push monitor. Raises ConfigurationError."""

    def __init__(self, receiver: Receiver, timeout: float) -> None:
        self._endpoint = _Endpoint(receiver, timeout)

    def send(self, message: Message) -> None:
        if message.kind not in {MessageKind.SUCCESS, MessageKind.FAILURE}:
            return
        parts = self._endpoint.parts
        is_up = message.kind is MessageKind.SUCCESS
        first_line = message.text.partition("\n")[0]
        state = {
            "status": "up" if is_up else "down",
            "msg": "OK" if is_up and not message.notices else first_line,
        }
        query = urlencode(dict(parse_qsl(parts.query)) | state)
        # Older releases of Uptime Kuma do not accept POST.
        self._endpoint.request("GET", parts._replace(query=query), "", {}, None)


def _parse_signing_key(name: str, fragment: str) -> bytes:
    """Decode the `whsec_` key in a URL's fragment, or return b"" for none. Raises ConfigurationError."""
    try:
        key = b64decode(unquote(fragment).removeprefix(_KEY_PREFIX), validate=True)
    except ValueError:
        key = b""
    if fragment and (len(key) < _MIN_KEY_BYTES or not fragment.startswith(_KEY_PREFIX)):
        why = f"expected {_KEY_PREFIX} and a base64 key of at least {_MIN_KEY_BYTES} bytes after the #"
        raise ConfigurationError(
            f"read the receiver {name}", why, hint="generate a key with openssl rand -base64 32"
        )
    return key


class _Endpoint:
    def __init__(self, receiver: Receiver, timeout: float) -> None:
        self._name = receiver.name
        self._timeout = timeout
        self.parts = _parse_url(receiver)

    def request(
        self,
        method: str,
        parts: SplitResult,
        path_suffix: str,
        headers: Mapping[str, str],
        body: bytes | None,
        limit: int = 0,
    ) -> bytes:
        """Send a request to the URL `parts` with `path_suffix` appended, and return the response body.

        `limit` is the maximum size of the response body in bytes. If it is 0, the body is not read.
        Credentials in the URL are sent as basic authentication. Raises NotificationError.
        """
        userinfo, _, host = parts.netloc.rpartition("@")
        path = parts.path.rstrip("/") + path_suffix if path_suffix else parts.path
        url = quote(parts._replace(netloc=host, path=path, fragment="").geturl(), safe="%/:?=&~+!$,;'@()*[]")
        if userinfo:
            headers = {**headers, "Authorization": f"Basic {b64encode(unquote(userinfo).encode()).decode()}"}
        hint = None
        try:
            response = Client().request(method, url, headers, body, timeout=self._timeout, limit=limit)
        except NoResponseError as error:
            untrusted = isinstance(error.cause, ssl.SSLCertVerificationError)
            why = f"{error} (set SSL_CERT_FILE to trust another CA)" if untrusted else str(error)
        except ConfigurationError as error:
            why = f"cannot {error}"
        else:
            if 200 <= response.status < 300:
                return response.body
            why = f"the receiver returned {response.status}"
            if _MATTERMOST_PATH_PATTERN.fullmatch(parts.path):
                hint = _MATTERMOST_HINT
        raise NotificationError(f"notify {self._name}", why, hint=hint)


def _parse_url(receiver: Receiver) -> SplitResult:
    """Split and validate a receiver's HTTP URL. Raises ConfigurationError."""
    try:
        parts = urlsplit(receiver.url)
        valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        valid = False
    doing = f"read the receiver {receiver.name}"
    if not valid:
        raise ConfigurationError(doing, "expected a URL such as https://HOST/PATH", hint="correct the URL")
    if parts.password and is_remote_plain_http(receiver.url):
        raise ConfigurationError(doing, "the password would be sent over plain HTTP", hint="use https")
    return parts
