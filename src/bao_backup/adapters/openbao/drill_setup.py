"""The port `ServerSetup` over HTTP: initialises, unseals, loads and queries a drill's server."""

import http.client
from base64 import b64encode
from collections.abc import Generator, Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Any
from urllib.parse import quote

from bao_backup.adapters.openbao.calls import ApiResponse, call
from bao_backup.adapters.openbao.connection import (
    ServerAddress,
    ServerConnection,
    create_ca_context,
    describe_connection_error,
)
from bao_backup.adapters.openbao.new_servers import HttpNewNode
from bao_backup.adapters.openbao.root_token import RootTokenGenerator
from bao_backup.adapters.openbao.snapshot.stream import request_snapshot
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.drill import DrillFailedError, DrillInconclusiveError
from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.restore import RestoreRefusedError, RestoreUnknownError
from bao_backup.core.errors.server import LeaderError, LoginError, SnapshotError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.nodes import Leader, NodeState
from bao_backup.core.snapshot.contents import Seal

_STILL_SEALED = "the server is still sealed after receiving its key"


class HttpServerSetup:
    """One server at `address`, with the drill's own token."""

    def __init__(self, address: str) -> None:
        self._address = ServerAddress(parse_address(address))
        self._settings = ServerAccess(
            connection=ConnectionSpec(addresses=(address,)),
            auth=Auth(method=AuthMethod.TOKEN),
            connect_seconds=30.0,
        )
        self._tls_context = create_ca_context("")  # slow to build, and unused on a Unix socket
        self._node = HttpNewNode(self._address, self._settings, self._tls_context)

    @property
    def token(self) -> str:
        """The root token of the last login."""
        return self._node.token

    def state(self) -> NodeState:
        return self._node.status().state

    def initialise(self) -> bytes:
        with _as_drill_error("initialise the drill's server"):
            (key,) = self._node.initialize(Seal(type="shamir", shares=1, threshold=1))
        self.unseal(key)
        return key

    def unseal(self, key: bytes) -> None:
        doing = "unseal the drill's server"
        with _as_drill_error(doing):
            if not self._node.unseal([key]):
                raise DrillFailedError(doing, _STILL_SEALED)

    def unseal_namespace(self, path: str, key: bytes) -> None:
        doing = f"unseal the namespace {path} in the drill's server"
        status = self._call_json(
            doing, "PUT", _namespace_api_path(path, "{}/unseal"), {"key": b64encode(key).decode()}
        )
        if status.get("data", status).get("sealed") is not False:
            raise DrillFailedError(doing, _STILL_SEALED)

    def unlock_namespace(self, path: str) -> None:
        """Lift the namespace's API lock. A root token needs no unlock key."""
        doing = f"unlock the namespace {path} in the drill's server"
        self._call_json(doing, "PUT", _namespace_api_path(path, "api-lock/unlock/{}"), {})

    def log_in(self, key: bytes) -> None:
        leader = Leader(address=self._address.endpoint.address)
        try:
            self._node.token = RootTokenGenerator(leader, self._settings).generate(
                lambda _number, _required: key
            )
        except (LeaderError, LoginError, ConfigurationError) as error:
            raise DrillInconclusiveError("log in to the drill's server", error.why) from error

    def load(self, chunks: Iterator[bytes], size: int) -> None:
        with _as_drill_error("load the backup into the drill's server"):
            self._node.force_restore(chunks, size)

    def snapshot(self) -> Generator[bytes]:
        with (
            _as_drill_error("read the data of the drill's server"),
            closing(
                request_snapshot(self._connection(), self._node.token, self._settings.stall_seconds)
            ) as stream,
        ):
            yield from stream

    def probe_mount(self, mount: Mount) -> str:
        """Request the mount's `path-help`. Returns "" on success, or else a description of the response.

        Every plugin serves `path-help` itself, whatever its type, without contacting an external system.
        """
        path = mount.full_path
        response = self._call(f"query {path} on the drill's server", "GET", f"/v1/{quote(path)}?help=1")
        return "" if response.status == 200 else response.describe()

    def read_secret(self, mount: Mount, name: str) -> Mapping[str, Any] | None:
        """Read the fields of a KV secret, or return None if it does not exist.

        https://openbao.org/api-docs/secret/kv/
        """
        folder = "data/" if mount.version == 2 else ""
        path = f"/v1/{quote(mount.full_path + folder + name)}"
        doing = f"read {mount.full_path}{name} from the drill's server"
        response = self._call(doing, "GET", path)
        if response.status == 404:
            return None
        if response.status != 200:
            raise DrillFailedError(doing, f"the server returned {response.describe()}")
        body: Any = response.decode()
        if "data" not in body:  # `call` truncated the body at its size limit
            raise DrillInconclusiveError(doing, "the response is larger than 1 MiB: choose a smaller secret")
        fields: dict[str, Any] = body["data"]["data"] if mount.version == 2 else body["data"]
        return fields

    def _call_json(self, doing: str, method: str, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Send a request, and return the decoded response. Raises DrillFailedError on an error status."""
        response = self._call(doing, method, path, body)
        if response.status not in (200, 204):
            raise DrillFailedError(doing, f"the server returned {response.describe()}")
        return response.decode()

    def _call(
        self, doing: str, method: str, path: str, body: Mapping[str, object] | None = None
    ) -> ApiResponse:
        try:
            return call(self._connection(), method, path, token=self._node.token, body=body)
        except (OSError, http.client.HTTPException) as error:
            raise DrillInconclusiveError(
                doing, describe_connection_error(error, self._settings.connect_seconds)
            ) from error

    def _connection(self) -> ServerConnection:
        return ServerConnection(self._address, self._settings, self._tls_context)


def _namespace_api_path(namespace: str, template: str) -> str:
    """Build the API path of an operation on `namespace`, which must be requested in its parent namespace.

    For example, the namespace "a/b/" and the template "{}/unseal" give "/v1/a/sys/namespaces/b/unseal".
    """
    parent, slash, name = namespace.rstrip("/").rpartition("/")
    return quote(f"/v1/{parent}{slash}sys/namespaces/{template.format(name)}")


@contextmanager
def _as_drill_error(doing: str) -> Iterator[None]:
    """Convert server errors to drill errors. Errors of the backup's store pass through unchanged."""
    try:
        yield
    except (RestoreRefusedError, KeysRefusedError) as error:
        raise DrillFailedError(doing, error.why, details=error.details) from error
    except (LeaderError, LoginError, SnapshotError, RestoreUnknownError) as error:
        raise DrillInconclusiveError(doing, error.why, details=error.details) from error
