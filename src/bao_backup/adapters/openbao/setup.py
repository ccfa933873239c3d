"""The port `ServerSetup`: what the operator of a new server does, over HTTP."""

from __future__ import annotations

import http.client
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from urllib.parse import quote

from bao_backup.adapters.openbao.calls import Reply, call
from bao_backup.adapters.openbao.connection import ServerAddress, ServerConnection, explain, trust
from bao_backup.adapters.openbao.health import probe_health
from bao_backup.adapters.openbao.restore import send
from bao_backup.adapters.openbao.root_token import RootTokenMaker
from bao_backup.adapters.openbao.snapshot import HttpSnapshot, begin
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.errors.server import LeaderError, LoginError, SnapshotError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.nodes import Leader, NodeState

#: A server responds to a restore after it has checked the whole snapshot.
_ANSWER_SECONDS = 3600.0


class HttpServerSetup:
    """One server at `address`, with the drill's own token."""

    def __init__(self, address: str) -> None:
        self._address = ServerAddress(parse_address(address))
        self._settings = ServerAccess(
            connection=ConnectionSpec(addresses=(address,)),
            auth=Auth(method=AuthMethod.TOKEN),
            connect_seconds=30.0,
        )
        self._token = ""

    def state(self) -> NodeState:
        return probe_health(self._address, self._settings, trust("")).state

    def initialise(self) -> None:
        """https://openbao.org/api-docs/system/init/ ."""
        shares = {"secret_shares": 1, "secret_threshold": 1}
        keys = self._ask("initialise the drill's server", "PUT", "/v1/sys/init", shares)
        self._token = str(keys["root_token"])
        self.unseal(b64decode(keys["keys_base64"][0]))

    def unseal(self, key: bytes) -> None:
        """https://openbao.org/api-docs/system/unseal/ ."""
        doing = "unseal the drill's server"
        status = self._ask(doing, "PUT", "/v1/sys/unseal", {"key": b64encode(key).decode()})
        if status.get("sealed") is not False:
            raise DrillFailedError(doing, "it is still sealed after it received its key")

    def log_in(self, key: bytes) -> None:
        leader = Leader(address=self._address.endpoint.address)
        with _as_failure("log in to the drill's server"):
            self._token = RootTokenMaker(leader, self._settings).make(lambda _number, _required: key)

    def load(self, chunks: Iterator[bytes], size: int) -> None:
        with _as_failure("load the backup into the drill's server"):
            send(self._connection(), self._token, chunks, size, force=True, answer_seconds=_ANSWER_SECONDS)

    def snapshot(self) -> HttpSnapshot:
        with _as_failure("read the data of the drill's server"):
            return begin(self._connection(), self._token, self._settings.stall_seconds)

    def read_secret(self, mount: Mount, name: str) -> Mapping[str, Any] | None:
        """https://openbao.org/api-docs/secret/kv/ ."""
        folder = "data/" if mount.version == 2 else ""
        path = f"/v1/{quote(mount.namespace + mount.path + folder + name)}"
        doing = f"read {mount.namespace}{mount.path}{name} from the drill's server"
        reply = self._call(doing, "GET", path)
        if reply.status == 404:
            return None
        if reply.status != 200:
            raise DrillFailedError(doing, f"it answers {reply.describe()}")
        body: Any = reply.decode()
        fields: dict[str, Any] = body["data"]["data"] if mount.version == 2 else body["data"]
        return fields

    def _ask(self, doing: str, method: str, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """The JSON of the response. Raises DrillFailedError if the call fails."""
        reply = self._call(doing, method, path, body)
        if reply.status != 200:
            raise DrillFailedError(doing, f"it answers {reply.describe()}")
        return reply.decode()

    def _call(self, doing: str, method: str, path: str, body: Mapping[str, object] | None = None) -> Reply:
        try:
            return call(self._connection(), method, path, token=self._token, body=body)
        except (OSError, http.client.HTTPException) as error:
            raise DrillFailedError(doing, explain(error, self._settings.connect_seconds)) from error

    def _connection(self) -> ServerConnection:
        return ServerConnection(self._address, self._settings, trust(""))


@contextmanager
def _as_failure(doing: str) -> Iterator[None]:
    """Turn errors of the server into a failed drill. Errors of the backup's store stay as they are."""
    try:
        yield
    except (LeaderError, LoginError, SnapshotError, RestoreUnknownError) as error:
        raise DrillFailedError(doing, error.why, details=error.details) from error
