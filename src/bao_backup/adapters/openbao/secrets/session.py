"""An API client for many small requests to the leader, from several threads, over keep-alive connections."""

import socket
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing, nullcontext
from functools import cached_property
from typing import Any
from urllib.parse import quote

import msgspec

from bao_backup.adapters.openbao.calls import ApiResponse, RetryState, connect_to_leader, default_headers
from bao_backup.adapters.openbao.connection import (
    describe_connection_error,
)
from bao_backup.adapters.openbao.login import read_token
from bao_backup.adapters.openbao.responses import is_proxy_rejection, is_rate_limit, is_unknown_token
from bao_backup.adapters.openbao.secrets.write_errors import TOO_LARGE, KnownError, explain_known_error
from bao_backup.adapters.openbao.session import LeaderSession
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.products import detect_server_product
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.plan import PathCapability
from bao_backup.net.client import Client, NoResponseError
from bao_backup.net.proxy import Proxy

UNEXPECTED_RESPONSE = "the response is not from OpenBao or Vault"
#: The size limit of a response, in bytes: a large secret, or the names of a large folder.
_MAX_RESPONSE_BYTES = 256 << 20
#: Seconds for which an idle connection is reused. A write must not run into a proxy's idle timeout.
_MAX_IDLE_SECONDS = 1.0
#: Seconds to wait for a response. A write waits for Raft, and a listing for the disk.
_RESPONSE_TIMEOUT = 60.0
_CAPABILITIES_PATH = "sys/capabilities-self"


class Session:
    """An authenticated session with the leader. Paths are API paths, prefixed with their namespace.

    Every response reflects the leader's data. The constructor raises like `LeaderSession.open_consistent`.

    Attributes:
        address: the leader's address.
        absent: the paths of the mounts and namespaces that are yet to be created. Reads find nothing there.
    """

    def __init__(self, settings: ServerAccess, token: str = "") -> None:
        """Find the leader. `token` overrides the token file in the settings."""
        self._token = token or read_token(settings).value
        self._leader = LeaderSession.open_consistent(settings)
        self._client = Client(connect=self._connect, keep_alive=_MAX_IDLE_SECONDS)
        self.address = self._leader.address
        self.absent: set[str] = set()
        #: After a rate limit, requests are serialized. Otherwise the others would use up the quota while one
        #: waits.
        self._rate_limited = False
        self._serial_lock = threading.Lock()
        #: The namespace in which the token may query its capabilities, once that is known.
        self._token_namespace: str | None = None

    def set_backoff(self, backoff: Callable[[float, str], None]) -> None:
        """Set the function that waits out a rate limit. It may raise to abort the request."""
        self._leader.on_rate_limit = backoff

    def close(self) -> None:
        """Close the open connections."""
        self._client.close()

    @cached_property
    def product_and_version(self) -> tuple[str, str]:
        """The server's product and version. Both are empty if it does not report them."""
        fields = self.call(f"read sys/health at {self.address}", "GET", "sys/health").decode()
        version = str(fields.get("version") or "")
        return detect_server_product(version, fields), version

    def is_absent(self, path: str) -> bool:
        """Return whether the path is in a mount or namespace that is yet to be created."""
        return path.startswith(tuple(self.absent))

    def read(
        self, path: str, *, optional: bool = False, missing_is_400: bool = False
    ) -> dict[str, Any] | None:
        """Return the data at a path, or None if there is nothing. Raises SecretNotWrittenError.

        With `optional`, also return None if the server does not support the path or denies access. Set
        `missing_is_400` for paths where the server responds with 400 if there is nothing.
        """
        return self._get("read", path, "", optional=optional, missing_is_400=missing_is_400)

    def list(self, path: str, *, optional: bool = False) -> Sequence[str]:
        """Return all keys in a folder. `optional` and the errors are as for `read`.

        OpenBao silently truncates a list at a policy's `pagination_limit`, so paging continues until a page
        has no new key. A server or path without pagination repeats the first page.
        """
        keys: dict[str, None] = {}
        query = "?list=true"
        while True:
            listed = (self._get("list", path, query, optional=optional) or {}).get("keys") or ()
            page = [key for key in listed if isinstance(key, str) and key not in keys]
            if not page:
                return [*keys]
            keys |= dict.fromkeys(page)
            query = f"?list=true&after={quote(page[-1], safe='')}"

    def list_details(self, path: str) -> Mapping[str, dict[str, Any]]:
        """Return the `key_info` of an unpaginated list. Raises SecretNotWrittenError."""
        return dict((self._get("list", path, "?list=true") or {}).get("key_info") or {})

    def post(
        self,
        path: str,
        body: Mapping[str, Any],
        *,
        secrets: Sequence[str] | None = None,
        known_errors: Sequence[KnownError] = (),
    ) -> str:
        """Send one write request. Return why the server rejected it, or "" on success.

        The server's error text may echo the body, so by default it is not quoted. To allow quoting, pass
        `secrets` with every secret value in the body, or () if there is none; those values are never quoted.
        A rejection that matches one of `known_errors` returns that error's message instead.

        Raises SecretNotWrittenError if the server currently accepts no writes, and SecretWriteUnknownError if
        it is unknown whether the server applied the write.
        """
        doing = f"write {path} at {self.address}"
        response = self.call(doing, "POST", path, body)
        if secrets is not None and not explain_known_error(response, known_errors):
            if response.status == 400:
                return f"the server returned {response.describe(tuple(secrets))}"
            if response.status == 500 and not is_proxy_rejection(response):
                raise SecretWriteUnknownError(
                    doing, f"the server returned {response.describe(tuple(secrets))}"
                )
        return self.check_write_response(doing, path, response, known_errors)

    def check_write_response(
        self, doing: str, path: str, response: ApiResponse, known_errors: Sequence[KnownError] = ()
    ) -> str:
        """Return "" if a write succeeded, or why it was rejected. Raises like `post`."""
        if response.status == 204 or (response.status == 200 and "data" in response.decode()):
            return ""
        if response.status in (400, 500) and (message := explain_known_error(response, known_errors)):
            return message
        if response.status == 400:
            return "the server rejected the content (400)"
        if response.status == 413:
            return TOO_LARGE
        sealed = response.status == 503 and "sealed" in response.errors()
        if 300 <= response.status < 500 or sealed or is_proxy_rejection(response):
            raise self.request_error(doing, response, f"create and update on {path}")
        # A proxy responded, or the leader failed after Raft may have applied the write.
        raise SecretWriteUnknownError(
            doing, UNEXPECTED_RESPONSE if response.status < 300 else f"the server returned {response.status}"
        )

    def accepted_fields(self, path: str) -> Collection[str] | None:
        """Return the names of the fields that a write to `path` accepts. Servers ignore all other fields.

        The names come from the path's help (`?help=1`), which any token may request. The result is empty if
        the server does not support the path, and None if the help is unavailable or lists no fields.
        """
        doing = f"read the help of {path} at {self.address}"
        response = self._send(doing, "GET", f"/v1/{quote(path)}?help=1", None, writes=False)
        if response.status != 200:
            return () if "unsupported path" in response.errors() else None
        try:
            schemas = (parse_json_object(response.body) or {})["openapi"]["components"]["schemas"]
            requests = (schema for name, schema in schemas.items() if name.endswith("Request"))
            return {field for request in requests for field in request.get("properties", ())} or None
        except AttributeError, KeyError, TypeError:
            return None

    def missing_capabilities(self, capabilities: Sequence[PathCapability]) -> Sequence[PathCapability]:
        """Return the `capabilities` that the token does not have. Raises SecretNotWrittenError."""
        if not capabilities:
            return []
        doing = f"read the token's permissions from {self.address}"
        paths = sorted({required.path for required in capabilities})
        # A token may query only in its own namespace, which is this path's or an ancestor.
        prefixes = [paths[0][: end + 1] for end, character in enumerate(paths[0]) if character == "/"]
        failures = []
        candidates = ["", *prefixes] if self._token_namespace is None else [self._token_namespace]
        for namespace in candidates:
            body = {"paths": [path.removeprefix(namespace) for path in paths]}
            response = self.call(doing, "POST", namespace + _CAPABILITIES_PATH, body, writes=False)
            if response.status == 200 and isinstance(granted := response.decode().get("data"), dict):
                self._token_namespace = namespace
                # The server trims each path, and a name may end in a space.
                granted_by_path = {
                    path: {*granted.get(path.removeprefix(namespace).strip(), ())} for path in paths
                }
                return [
                    required
                    for required in capabilities
                    if not {"root", required.capability} & granted_by_path[required.path]
                ]
            failures.append(response)
            if response.status != 403:
                break
        raise self.request_error(doing, failures[0], f"update on {_CAPABILITIES_PATH}")

    def call(
        self,
        doing: str,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        writes: bool = True,
    ) -> ApiResponse:
        """Send one request, and return the response. It is retried only if the server did not act on it.

        `doing` describes the request in errors. Pass `writes=False` for a POST that changes nothing, so that
        a lost response is not reported as a write with an unknown outcome.
        """
        return self._send(doing, method, f"/v1/{quote(path)}", body, writes=writes and method != "GET")

    def request_error(self, doing: str, response: ApiResponse, needed: str) -> SecretNotWrittenError:
        """Return the error for a rejected request. `needed` describes the capability that it requires."""
        if is_unknown_token(response):
            why = "permission denied: the token is unknown to the server, or has expired"
            return SecretNotWrittenError(doing, why, hint="log in again")
        if response.status == 403:
            why = f"permission denied: the token needs {needed}"
            return SecretNotWrittenError(doing, why, hint=SecretNotWrittenError.denied_hint)
        if response.status == 404:
            hint = "if the backup has it, --enable creates it"
            return SecretNotWrittenError(doing, "there is no such engine or namespace", hint=hint)
        messages = {
            200: UNEXPECTED_RESPONSE,
            429: "a rate limit kept rejecting the request",
            503: "the server or the namespace is sealed",
        }
        return SecretNotWrittenError(
            doing, messages.get(response.status, f"the server returned {response.status}")
        )

    def _get(
        self, capability: str, path: str, query: str, *, optional: bool = False, missing_is_400: bool = False
    ) -> dict[str, Any] | None:
        """Send a GET request for `read` or `list`. Return the response's `data`, or None if not found."""
        if self.is_absent(path):
            return None
        doing = f"{capability} {path} at {self.address}"
        response = self._send(doing, "GET", f"/v1/{quote(path)}{query}", None, writes=False)
        if query and response.status == 403:  # a policy may require a page size
            paged = self._send(doing, "GET", f"/v1/{quote(path)}{query}&limit=max", None, writes=False)
            response = paged if paged.status in (200, 404) else response
        if missing_is_400 and response.status == 400:
            return None
        if optional and response.status in (403, 404) and not is_unknown_token(response):
            return None
        payload = parse_json_object(response.body) if response.status in (200, 404) else None
        if payload is not None and response.status == 404 and not payload.get("errors"):
            return None
        if payload is None or response.status != 200 or not isinstance(data := payload.get("data"), dict):
            raise self.request_error(doing, response, f"{capability} on {path}")
        return data

    def _send(
        self, doing: str, method: str, url: str, body: Mapping[str, Any] | None, *, writes: bool
    ) -> ApiResponse:
        """Send a request, retrying after rate limits and while a KV engine starts.

        If no response arrives, raises SecretWriteUnknownError for a write that was sent, and
        SecretNotWrittenError otherwise.
        """
        content = None if body is None else msgspec.json.encode(body)
        retries = RetryState(self._leader.connect(), method, url, self._token)
        started = time.monotonic()
        endpoint = self.address.endpoint
        url = f"http://{endpoint.host_and_port}{endpoint.prefix}{url}"  # the connection itself handles TLS

        def attempt() -> ApiResponse:
            request_headers = default_headers(self._token) | self._leader.forwarding_headers
            return ApiResponse.from_http_response(
                self._client.request(
                    method,
                    url,
                    request_headers,
                    content,
                    timeout=_RESPONSE_TIMEOUT,
                    limit=_MAX_RESPONSE_BYTES,
                )
            )

        try:
            response = None if self._rate_limited else attempt()
            if response is not None and (is_rate_limit(response) or is_proxy_rejection(response)):
                self._rate_limited = True
            with self._serial_lock if self._rate_limited else nullcontext():
                response = response or attempt()
                while retries.prepare_retry(response) or self._wait_if_engine_starting(response, started):
                    self._client.close()  # a new connection may reach another node
                    response = attempt()
        except NoResponseError as error:
            seconds = _RESPONSE_TIMEOUT if error.sent else self._leader.settings.connect_seconds
            error_type = SecretWriteUnknownError if writes and error.sent else SecretNotWrittenError
            raise error_type(doing, describe_connection_error(error.cause, seconds)) from None
        return response

    def _wait_if_engine_starting(self, response: ApiResponse, started: float) -> bool:
        """Wait briefly if a newly enabled KV version 2 engine is not ready. Return whether to retry."""
        is_starting = response.status == 400 and "from non-versioned to versioned" in response.errors()
        if not is_starting or time.monotonic() - started > _RESPONSE_TIMEOUT:
            return False
        self._leader.on_rate_limit(_MAX_IDLE_SECONDS / 2, "the engine is not ready yet")
        return True

    def _connect(self) -> tuple[socket.socket, Proxy | None]:
        with closing(self._leader.connect()) as connection:
            if connection.must_reach_leader:
                connect_to_leader(connection)
            return connection.detach()
