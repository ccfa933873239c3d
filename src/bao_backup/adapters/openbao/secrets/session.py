"""An API client for many small requests to the leader, from several threads, over keep-alive connections."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing, nullcontext
from functools import cached_property
from typing import Any
from urllib.parse import quote

import msgspec

from bao_backup.adapters.openbao.calls import Reply, Retries, connect_to_leader, headers
from bao_backup.adapters.openbao.connection import (
    explain,
)
from bao_backup.adapters.openbao.errors import is_rate_limit, is_turned_away, is_unknown_token
from bao_backup.adapters.openbao.login import read_token
from bao_backup.adapters.openbao.secrets.write_errors import TOO_LARGE, Reason, known_reason
from bao_backup.adapters.openbao.session import LeaderSession
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.products import product_of_server
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.plan import Right
from bao_backup.net.client import Client, NoAnswerError
from bao_backup.net.proxy import Proxy

NO_SERVER = "the response is not from OpenBao or Vault"
#: The size limit of a response, in bytes: a large secret, or the names of a large folder.
_ANSWER_LIMIT = 256 << 20
#: Seconds for which an idle connection is reused. A write must not run into a proxy's idle timeout.
_IDLE = 1.0
#: Seconds to wait for a response. A write waits for Raft, and a listing for the disk.
_PATIENCE = 60.0
_CAPABILITIES = "sys/capabilities-self"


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
        self._leader = LeaderSession.certain(settings)
        self._client = Client(connect=self._connect, keep=_IDLE)
        self.address = self._leader.address
        self.absent: set[str] = set()
        #: After a rate limit, requests are serialized. Otherwise the others would use up the quota while one
        #: waits.
        self._limited = False
        self._turn = threading.Lock()
        #: The namespace in which the token may query its capabilities, once that is known.
        self._home: str | None = None

    def set_pause(self, pause: Callable[[float, str], None]) -> None:
        """Set the function that waits out a rate limit. It may raise to abort the request."""
        self._leader.pause = pause

    def close(self) -> None:
        """Close the open connections."""
        self._client.close()

    @cached_property
    def server(self) -> tuple[str, str]:
        """The server's product and version. Both are empty if it does not report them."""
        fields = self.call(f"read sys/health at {self.address}", "GET", "sys/health").decode()
        version = str(fields.get("version") or "")
        return product_of_server(version, fields), version

    def is_absent(self, path: str) -> bool:
        """Return whether the path is in a mount or namespace that is yet to be created."""
        return path.startswith(tuple(self.absent))

    def read(self, path: str, *, optional: bool = False, unset: bool = False) -> dict[str, Any] | None:
        """Return the data at a path, or None if there is nothing. Raises SecretNotWrittenError.

        With `optional`, also return None if the server does not support the path or denies access. Set
        `missing_is_400` for paths where the server responds with 400 if there is nothing.
        """
        return self._get("read", path, "", optional=optional, unset=unset)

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
        reasons: Sequence[Reason] = (),
    ) -> str:
        """Send one write, once. Return why the server rejected it, or "".

        A rejection that matches none of the `known_errors` quotes the server only if `secrets` is given. That
        must list every secret in the body, so that none is quoted. Raises SecretNotWrittenError if the server
        currently accepts no writes, and SecretWriteUnknownError if it is unknown whether it applied this one.
        """
        doing = f"write {path} at {self.address}"
        response = self.call(doing, "POST", path, body)
        if secrets is not None and not known_reason(response, reasons):
            if response.status == 400:
                return f"the server returned {response.describe(tuple(secrets))}"
            if response.status == 500 and not is_turned_away(response):
                raise SecretWriteUnknownError(
                    doing, f"the server returned {response.describe(tuple(secrets))}"
                )
        return self.judge(doing, path, response, reasons)

    def judge(self, doing: str, path: str, reply: Reply, reasons: Sequence[Reason] = ()) -> str:
        """Return "" if a write succeeded, or why it was rejected. Raises like `post`."""
        if reply.status == 204 or (reply.status == 200 and "data" in reply.decode()):
            return ""
        if reply.status in (400, 500) and (message := known_reason(reply, reasons)):
            return message
        if reply.status == 400:
            return "the server rejected the content (400)"
        if reply.status == 413:
            return TOO_LARGE
        sealed = reply.status == 503 and "sealed" in reply.errors()
        if 300 <= reply.status < 500 or sealed or is_turned_away(reply):
            raise self.refused(doing, reply, f"create and update on {path}")
        # A proxy responded, or the leader failed after Raft may have applied the write.
        raise SecretWriteUnknownError(
            doing, NO_SERVER if reply.status < 300 else f"the server returned {reply.status}"
        )

    def accepted_fields(self, path: str) -> Collection[str] | None:
        """Return the fields that a write to `path` accepts: empty for an unsupported path, None if unknown.

        Servers ignore all other fields. Any token may request this help.
        """
        doing = f"read the help of {path} at {self.address}"
        response = self._send(doing, "GET", f"/v1/{quote(path)}?help=1", None, writes=False)
        if response.status != 200:
            return () if "unsupported path" in response.errors() else None
        try:
            schemas = (read_data(response.body) or {})["openapi"]["components"]["schemas"]
            requests = (schema for name, schema in schemas.items() if name.endswith("Request"))
            return {field for request in requests for field in request.get("properties", ())} or None
        except (AttributeError, KeyError, TypeError):
            return None

    def lacking(self, rights: Sequence[Right]) -> Sequence[Right]:
        """Return the `capabilities` that the token does not have. Raises SecretNotWrittenError."""
        if not rights:
            return []
        doing = f"read the token's permissions from {self.address}"
        paths = sorted({required.path for required in rights})
        # A token may query only in its own namespace, which is this path's or an ancestor.
        prefixes = [paths[0][: end + 1] for end, character in enumerate(paths[0]) if character == "/"]
        failures = []
        candidates = ["", *prefixes] if self._home is None else [self._home]
        for namespace in candidates:
            body = {"paths": [path.removeprefix(namespace) for path in paths]}
            response = self.call(doing, "POST", namespace + _CAPABILITIES, body, writes=False)
            if response.status == 200 and isinstance(granted := response.decode().get("data"), dict):
                self._home = namespace
                # The server trims each path, and a name may end in a space.
                granted_by_path = {
                    path: {*granted.get(path.removeprefix(namespace).strip(), ())} for path in paths
                }
                return [
                    required
                    for required in rights
                    if not {"root", required.capability} & granted_by_path[required.path]
                ]
            failures.append(response)
            if response.status != 403:
                break
        raise self.refused(doing, failures[0], f"update on {_CAPABILITIES}")

    def call(
        self,
        doing: str,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        writes: bool = True,
    ) -> Reply:
        """Send one request. It is retried only if the server did not act on it."""
        return self._send(doing, method, f"/v1/{quote(path)}", body, writes=writes and method != "GET")

    def refused(self, doing: str, reply: Reply, needed: str) -> SecretNotWrittenError:
        """Return the error for a rejected request. `needed` describes the capability that it requires."""
        if is_unknown_token(reply):
            why = "permission denied: the token is unknown to the server, or has expired"
            return SecretNotWrittenError(doing, why, hint="log in again")
        if reply.status == 403:
            why = f"permission denied: the token needs {needed}"
            return SecretNotWrittenError(
                doing, why, hint="bao-backup secrets restore --help lists all required permissions"
            )
        if reply.status == 404:
            hint = "if the backup has it, --enable creates it"
            return SecretNotWrittenError(doing, "there is no such engine or namespace", hint=hint)
        messages = {
            200: NO_SERVER,
            429: "a rate limit kept rejecting the request",
            503: "the server or the namespace is sealed",
        }
        return SecretNotWrittenError(doing, messages.get(reply.status, f"the server returned {reply.status}"))

    def _get(
        self, capability: str, path: str, query: str, *, optional: bool = False, unset: bool = False
    ) -> dict[str, Any] | None:
        """Send a GET request for `read` or `list`. Return the response's `data`, or None if not found."""
        if self.is_absent(path):
            return None
        doing = f"{capability} {path} at {self.address}"
        response = self._send(doing, "GET", f"/v1/{quote(path)}{query}", None, writes=False)
        if query and response.status == 403:  # a policy may require a page size
            paged = self._send(doing, "GET", f"/v1/{quote(path)}{query}&limit=max", None, writes=False)
            response = paged if paged.status in (200, 404) else response
        if unset and response.status == 400:
            return None
        if optional and response.status in (403, 404) and not is_unknown_token(response):
            return None
        payload = read_data(response.body) if response.status in (200, 404) else None
        if payload is not None and response.status == 404 and not payload.get("errors"):
            return None
        if payload is None or response.status != 200 or not isinstance(data := payload.get("data"), dict):
            raise self.refused(doing, response, f"{capability} on {path}")
        return data

    def _send(
        self, doing: str, method: str, url: str, body: Mapping[str, Any] | None, *, writes: bool
    ) -> Reply:
        """Send a request, retrying after rate limits and while a KV engine starts.

        If no response arrives, raises SecretWriteUnknownError for a write that was sent, and
        SecretNotWrittenError otherwise.
        """
        content = None if body is None else msgspec.json.encode(body)
        retries = Retries(self._leader.connect(), method, url, self._token)
        started = time.monotonic()
        endpoint = self.address.endpoint
        url = f"http://{endpoint.authority}{endpoint.prefix}{url}"  # the connection itself handles TLS

        def attempt() -> Reply:
            request_headers = headers(self._token) | self._leader.forwarding
            return Reply.of(
                self._client.request(
                    method, url, request_headers, content, timeout=_PATIENCE, limit=_ANSWER_LIMIT
                )
            )

        try:
            response = None if self._limited else attempt()
            if response is not None and (is_rate_limit(response) or is_turned_away(response)):
                self._limited = True
            with self._turn if self._limited else nullcontext():
                response = response or attempt()
                while retries.wanted_after(response) or self._waits_for_engine(response, started):
                    self._client.close()  # a new connection may reach another node
                    response = attempt()
        except NoAnswerError as error:
            seconds = _PATIENCE if error.sent else self._leader.settings.connect_seconds
            error_type = SecretWriteUnknownError if writes and error.sent else SecretNotWrittenError
            raise error_type(doing, explain(error.cause, seconds)) from None
        return response

    def _waits_for_engine(self, reply: Reply, begun: float) -> bool:
        """Wait briefly if a newly enabled KV version 2 engine is not ready. Return whether to retry."""
        is_starting = reply.status == 400 and "from non-versioned to versioned" in reply.errors()
        if not is_starting or time.monotonic() - begun > _PATIENCE:
            return False
        self._leader.pause(_IDLE / 2, "the engine is not ready yet")
        return True

    def _connect(self) -> tuple[socket.socket, Proxy | None]:
        with closing(self._leader.connect()) as connection:
            if connection.to_leader:
                connect_to_leader(connection)
            return connection.detach()
