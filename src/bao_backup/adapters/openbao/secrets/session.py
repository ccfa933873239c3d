"""Many small calls to the leader, from several threads, over connections that stay open."""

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
#: Seconds for which an idle connection is used again. A write must not meet a proxy's idle timeout.
_IDLE = 1.0
#: Seconds for an answer. A write waits for Raft, and a listing for the disk.
_PATIENCE = 60.0
_CAPABILITIES = "sys/capabilities-self"


class Session:
    """The leader, and the token from a file. Paths are those of the API, with the namespace in front.

    Every answer is from the leader's data. Making it raises as `LeaderSession.certain`.

    Attributes:
        address: the leader's.
        absent: the paths of the mounts and namespaces that are yet to be created. Reads find nothing there.
    """

    def __init__(self, settings: ServerAccess, token: str = "") -> None:
        """A `token` takes the place of the one that the settings name."""
        self._token = token or read_token(settings).value
        self._leader = LeaderSession.certain(settings)
        self._client = Client(connect=self._connect, keep=_IDLE)
        self.address = self._leader.address
        self.absent: set[str] = set()
        #: After a rate limit, calls take turns. Otherwise the others would use up the quota while one waits.
        self._limited = False
        self._turn = threading.Lock()
        #: The namespace in which the token may ask for its capabilities, once that is known.
        self._home: str | None = None

    def set_pause(self, pause: Callable[[float, str], None]) -> None:
        """Set how calls wait for a rate limit. `pause` may raise to end the call."""
        self._leader.pause = pause

    def close(self) -> None:
        """Close the open connections."""
        self._client.close()

    @cached_property
    def server(self) -> tuple[str, str]:
        """The server's product and version. Both are empty if it does not say."""
        fields = self.call(f"read sys/health at {self.address}", "GET", "sys/health").decode()
        version = str(fields.get("version") or "")
        return product_of_server(version, fields), version

    def is_absent(self, path: str) -> bool:
        """Whether the path is in a mount or namespace that is yet to be created."""
        return path.startswith(tuple(self.absent))

    def read(self, path: str, *, optional: bool = False, unset: bool = False) -> dict[str, Any] | None:
        """The data at a path. None if there is nothing.

        An `optional` path may also be unknown to the server, or denied to the token. With `unset`, the
        server answers 400 if there is nothing. Raises SecretNotWrittenError.
        """
        return self._get("read", path, "", optional=optional, unset=unset)

    def list(self, path: str, *, optional: bool = False) -> Sequence[str]:
        """All keys in a folder. `optional` and the errors are as for `read`.

        OpenBao cuts a list at a policy's `pagination_limit` without saying so, so only a page without a new
        key ends it. A server or path without pages repeats the first one.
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
        """Key -> what a list without pages says about it. Raises SecretNotWrittenError."""
        return dict((self._get("list", path, "?list=true") or {}).get("key_info") or {})

    def post(
        self,
        path: str,
        body: Mapping[str, Any],
        *,
        secrets: Sequence[str] | None = None,
        reasons: Sequence[Reason] = (),
    ) -> str:
        """Send one write, once. Returns why the server refused this one, or "".

        A refusal for none of the known `reasons` quotes the server only with `secrets`, which are all that
        the body has. Raises SecretNotWrittenError if it takes no write now, and SecretWriteUnknownError if
        it is not known whether it took this one.
        """
        doing = f"write {path} at {self.address}"
        reply = self.call(doing, "POST", path, body)
        if secrets is not None and not known_reason(reply, reasons):
            if reply.status == 400:
                return f"the server returned {reply.describe(tuple(secrets))}"
            if reply.status == 500 and not is_turned_away(reply):
                raise SecretWriteUnknownError(doing, f"the server returned {reply.describe(tuple(secrets))}")
        return self.judge(doing, path, reply, reasons)

    def judge(self, doing: str, path: str, reply: Reply, reasons: Sequence[Reason] = ()) -> str:
        """What `post` makes of the answer to a write."""
        if reply.status == 204 or (reply.status == 200 and "data" in reply.decode()):
            return ""
        if reply.status in (400, 500) and (known := known_reason(reply, reasons)):
            return known
        if reply.status == 400:
            return "the server rejected the content (400)"
        if reply.status == 413:
            return TOO_LARGE
        sealed = reply.status == 503 and "sealed" in reply.errors()
        if 300 <= reply.status < 500 or sealed or is_turned_away(reply):
            raise self.refused(doing, reply, f"create and update on {path}")
        # A proxy answered, or a leader failed while Raft may have taken the write.
        raise SecretWriteUnknownError(
            doing, NO_SERVER if reply.status < 300 else f"the server returned {reply.status}"
        )

    def accepted_fields(self, path: str) -> Collection[str] | None:
        """The fields that a write to the path takes. Empty without such a path, None if that is not known.

        Servers ignore all other fields. Any token may ask for this help.
        """
        doing = f"read the help of {path} at {self.address}"
        reply = self._send(doing, "GET", f"/v1/{quote(path)}?help=1", None, writes=False)
        if reply.status != 200:
            return () if "unsupported path" in reply.errors() else None
        try:
            schemas = (read_data(reply.body) or {})["openapi"]["components"]["schemas"]
            requests = (schema for name, schema in schemas.items() if name.endswith("Request"))
            return {field for request in requests for field in request.get("properties", ())} or None
        except (AttributeError, KeyError, TypeError):
            return None

    def lacking(self, rights: Sequence[Right]) -> Sequence[Right]:
        """Those of these rights that the token does not have. Raises SecretNotWrittenError."""
        if not rights:
            return []
        doing = f"read the token's permissions from {self.address}"
        paths = sorted({each.path for each in rights})
        # A token may ask only in its own namespace, which is this path's or one above it.
        above = [paths[0][: end + 1] for end, each in enumerate(paths[0]) if each == "/"]
        refusals = []
        for home in ["", *above] if self._home is None else [self._home]:
            body = {"paths": [path.removeprefix(home) for path in paths]}
            reply = self.call(doing, "POST", home + _CAPABILITIES, body, writes=False)
            if reply.status == 200 and isinstance(granted := reply.decode().get("data"), dict):
                self._home = home
                # The server trims each path, and a name may end in a space.
                held = {path: {*granted.get(path.removeprefix(home).strip(), ())} for path in paths}
                return [right for right in rights if not {"root", right.capability} & held[right.path]]
            refusals.append(reply)
            if reply.status != 403:
                break
        raise self.refused(doing, refusals[0], f"update on {_CAPABILITIES}")

    def call(
        self,
        doing: str,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        writes: bool = True,
    ) -> Reply:
        """Make one call. It is repeated only where the server has done nothing with it."""
        return self._send(doing, method, f"/v1/{quote(path)}", body, writes=writes and method != "GET")

    def refused(self, doing: str, reply: Reply, needed: str) -> SecretNotWrittenError:
        """The error for a refused request. `needed` names the right that it takes."""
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
        known = {
            200: NO_SERVER,
            429: "a rate limit kept rejecting the request",
            503: "the server or the namespace is sealed",
        }
        return SecretNotWrittenError(doing, known.get(reply.status, f"the server returned {reply.status}"))

    def _get(
        self, capability: str, path: str, query: str, *, optional: bool = False, unset: bool = False
    ) -> dict[str, Any] | None:
        if self.is_absent(path):
            return None
        doing = f"{capability} {path} at {self.address}"
        reply = self._send(doing, "GET", f"/v1/{quote(path)}{query}", None, writes=False)
        if query and reply.status == 403:  # a policy may require a page size
            paged = self._send(doing, "GET", f"/v1/{quote(path)}{query}&limit=max", None, writes=False)
            reply = paged if paged.status in (200, 404) else reply
        if (unset and reply.status == 400) or (
            optional and reply.status in (403, 404) and not is_unknown_token(reply)
        ):
            return None
        answer = read_data(reply.body) if reply.status in (200, 404) else None
        if answer is not None and reply.status == 404 and not answer.get("errors"):
            return None
        if answer is None or reply.status != 200 or not isinstance(data := answer.get("data"), dict):
            raise self.refused(doing, reply, f"{capability} on {path}")
        return data

    def _send(
        self, doing: str, method: str, url: str, body: Mapping[str, Any] | None, *, writes: bool
    ) -> Reply:
        content = None if body is None else msgspec.json.encode(body)
        retries, begun = Retries(self._leader.connect(), method, url, self._token), time.monotonic()
        endpoint = self.address.endpoint
        url = f"http://{endpoint.authority}{endpoint.prefix}{url}"  # the connection has the TLS

        def attempt() -> Reply:
            sent = headers(self._token) | self._leader.forwarding
            return Reply.of(
                self._client.request(method, url, sent, content, timeout=_PATIENCE, limit=_ANSWER_LIMIT)
            )

        try:
            reply = None if self._limited else attempt()
            if reply is not None and (is_rate_limit(reply) or is_turned_away(reply)):
                self._limited = True
            with self._turn if self._limited else nullcontext():
                reply = reply or attempt()
                while retries.wanted_after(reply) or self._waits_for_engine(reply, begun):
                    self._client.close()  # a new connection may reach another node
                    reply = attempt()
        except NoAnswerError as error:
            seconds = _PATIENCE if error.sent else self._leader.settings.connect_seconds
            failure = SecretWriteUnknownError if writes and error.sent else SecretNotWrittenError
            raise failure(doing, explain(error.cause, seconds)) from None
        return reply

    def _waits_for_engine(self, reply: Reply, begun: float) -> bool:
        """Wait if a KV engine of version 2 has just been enabled: it serves nothing for a moment."""
        starts = reply.status == 400 and "from non-versioned to versioned" in reply.errors()
        if not starts or time.monotonic() - begun > _PATIENCE:
            return False
        self._leader.pause(_IDLE / 2, "the engine is not ready yet")
        return True

    def _connect(self) -> tuple[socket.socket, Proxy | None]:
        with closing(self._leader.connect()) as connection:
            if connection.to_leader:
                connect_to_leader(connection)
            return connection.detach()
