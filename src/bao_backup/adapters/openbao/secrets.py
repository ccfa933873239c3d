"""Reads the version of a secret in a running server, and writes it, with check-and-set if possible."""

from __future__ import annotations

import http.client
from collections.abc import Mapping
from contextlib import closing
from typing import Any
from urllib.parse import quote

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.calls import Reply, exchange
from bao_backup.adapters.openbao.connection import ServerAddress, ServerConnection, explain, tls_context
from bao_backup.adapters.openbao.leader import find_leader, resolve
from bao_backup.adapters.openbao.login import read_token
from bao_backup.core.barrier.mounts import KV_TYPES, Mount
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.server.connection import parse_address

_NO_SERVER = "the answer is not that of a server"


class _Engine(msgspec.Struct):
    """An engine, as the server describes it."""

    path: str
    type: str
    options: dict[str, str] | None = None


class HttpSecrets:
    """The secrets of a running server. Asks the leader, with the token from a file."""

    def __init__(self, settings: ServerAccess) -> None:
        self._settings = settings
        self._context = tls_context(settings)
        self._token = read_token(settings).value
        leader = find_leader(settings.connection.endpoints, settings, self._context, resolve)
        self.address = ServerAddress(parse_address(leader.address), leader.ip)

    def find_engine(self, mount: Mount, name: str) -> Mount:
        """The server's own engine at this mount's path. Its version may differ from the backup's.

        A versioned engine is written below `data/`. Another one would take that for a part of the name.
        Raises SecretNotWrittenError if another engine would get the secret. It is the call of `kv put`.
        """
        doing = f"find the engine of {mount.namespace}{mount.path}{name} at {self.address}"
        path = f"{mount.namespace}sys/internal/ui/mounts/{mount.path}{name}"
        reply = self._call(doing, "GET", path)
        if reply.status != 200:
            raise self._refused(doing, reply)
        try:
            found = msgspec.convert(reply.decode().get("data"), _Engine)
        except msgspec.ValidationError:
            raise SecretNotWrittenError(doing, _NO_SERVER) from None
        if found.path != mount.path or found.type not in KV_TYPES:
            why = f"there is no KV engine at {mount.path}"
            hint = f"enable one: bao secrets enable -path={mount.path} -version={mount.version} kv"
            raise SecretNotWrittenError(doing, why, hint=hint)
        return replace(mount, version=2 if (found.options or {}).get("version") == "2" else 1)

    def find_version(self, mount: Mount, name: str) -> int:
        """https://openbao.org/api-docs/secret/kv/ ."""
        doing = f"look for {mount.namespace}{mount.path}{name} at {self.address}"
        folder = "metadata/" if mount.version == 2 else ""
        reply = self._call(doing, "GET", mount.namespace + mount.path + folder + name)
        if reply.status == 404 and not reply.errors():
            return 0
        if reply.status != 200:
            raise self._refused(doing, reply)
        data = reply.decode().get("data")
        if not isinstance(data, dict):
            raise SecretNotWrittenError(doing, _NO_SERVER)
        version = data.get("current_version") if mount.version == 2 else 1
        return version if isinstance(version, int) else 0

    def write(self, mount: Mount, name: str, data: Mapping[str, Any], expected: int) -> None:
        """Send the secret once. An engine with versions takes it only after the version `expected`.

        Raises SecretNotWrittenError if nothing was changed, and SecretWriteUnknownError if that is not sure.
        Source: https://openbao.org/api-docs/secret/kv/kv-v2/#create-update-secret .
        """
        doing = f"write {mount.namespace}{mount.path}{name} at {self.address}"
        engine = mount.namespace + mount.path
        if mount.version == 2:
            body: Mapping[str, Any] = {"options": {"cas": expected}, "data": data}
            reply = self._call(doing, "POST", f"{engine}data/{name}", body)
        else:
            reply = self._call(doing, "POST", engine + name, data)
        if reply.status == 204 or (reply.status == 200 and "data" in reply.decode()):
            return
        if 300 <= reply.status < 500 or (reply.status == 503 and "sealed" in reply.errors()):
            raise self._refused(doing, reply)
        # A proxy answered, or a leader failed while Raft may have taken the write.
        why = _NO_SERVER if reply.status < 300 else f"it answers {reply.status}"
        raise SecretWriteUnknownError(doing, why)

    def _call(self, doing: str, method: str, path: str, body: Mapping[str, Any] | None = None) -> Reply:
        may_be_written = False
        try:
            with closing(ServerConnection(self.address, self._settings, self._context)) as connection:
                connection.connect()
                may_be_written = method != "GET"
                return exchange(connection, method, f"/v1/{quote(path)}", token=self._token, body=body)
        except (OSError, http.client.HTTPException) as error:
            failure = SecretWriteUnknownError if may_be_written else SecretNotWrittenError
            raise failure(doing, explain(error, self._settings.connect_seconds)) from None

    def _refused(self, doing: str, reply: Reply) -> SecretNotWrittenError:
        """The error for a refused request. It does not quote the server, which may repeat the secret."""
        if "check-and-set" in reply.errors():
            hint = "check the current secret, and restore again if you still want that"
            return SecretNotWrittenError(doing, "somebody else wrote it meanwhile", hint=hint)
        known = {
            403: "the token may not do that, or there is no such engine",
            404: "there is no such engine",
            503: "the server or the namespace is sealed",
        }
        return SecretNotWrittenError(doing, known.get(reply.status, f"it answers {reply.status}"))
