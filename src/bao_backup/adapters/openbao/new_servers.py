"""The ports `NewServers` and `NewNode` over HTTP: initialise, unseal, restore and join new servers."""

import http.client
import re
import ssl
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.calls import HEALTH_PATH, LEADER_PATH, ApiResponse, call
from bao_backup.adapters.openbao.connection import (
    ServerAddress,
    ServerConnection,
    describe_connection_error,
    read_ca_certificates,
    tls_context,
)
from bao_backup.adapters.openbao.health import ProbeResult, probe_health
from bao_backup.adapters.openbao.leader import Resolve, probe_all, resolve
from bao_backup.adapters.openbao.responses import is_unknown_token
from bao_backup.adapters.openbao.restore import upload_snapshot
from bao_backup.adapters.openbao.route import ROUTE_SAMPLES, sample_health
from bao_backup.adapters.openbao.seal_status import read_seal_type
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.restore import RestoreRefusedError
from bao_backup.core.errors.server import LeaderLostError, ServerUntrustedError
from bao_backup.core.products import detect_server_product
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState, Standby
from bao_backup.core.snapshot.contents import Seal

#: A server responds to `sys/init` after its first election, and to the last key after it has read its data.
_SETUP_TIMEOUT = 120.0
#: A server responds to a restore after it has checked the whole snapshot.
_RESTORE_TIMEOUT = 3600.0
_SEAL_STATUS_PATH = "/v1/sys/seal-status"
_UNSEAL_PATH = "/v1/sys/unseal"
#: How both products say that a key does not decrypt the root key. The text is that of Go's AES-GCM.
_WRONG_KEY_ERROR = "message authentication failed"
_CERTIFICATE_PATTERN = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


class _InitResponse(msgspec.Struct):
    root_token: str
    keys_base64: list[str] | None = None


class _RaftServer(msgspec.Struct):
    node_id: str
    address: str
    leader: bool = False


class _RaftServers(msgspec.Struct):
    servers: list[_RaftServer]


class _RaftData(msgspec.Struct):
    config: _RaftServers


class _RaftResponse(msgspec.Struct):
    data: _RaftData


class HttpNewServers:
    """A client for the new servers at the addresses in `settings`. It does not log in.

    Raises ConfigurationError for an invalid address or CA file, and for plain HTTP that is not allowed.
    """

    def __init__(self, settings: ServerAccess, resolve: Resolve = resolve) -> None:
        self._settings = settings
        self._resolve = resolve
        self._endpoints = settings.connection.endpoints
        self._tls_context = tls_context(settings)

    def fetch_statuses(self) -> tuple[NodeStatus, ...]:
        settings = self._settings
        probe = partial(probe_health, settings=settings, context=self._tls_context)
        results = list(
            probe_all(self._endpoints, settings, self._resolve, probe, 3 * settings.connect_seconds)
        )
        results.sort(key=lambda result: (self._endpoints.index(result.address.endpoint), result.address.ip))
        with ThreadPoolExecutor() as pool:
            return tuple(pool.map(self._detailed_status, results))

    def find_other_node(self, address: str, cluster_id: str) -> NodeStatus | None:
        """Query each IP address of `address` many times, since it may be a load balancer."""
        try:
            connection = replace(self._settings.connection, addresses=(address,))
            servers = HttpNewServers(replace(self._settings, connection=connection), self._resolve)
        except ConfigurationError:
            return NodeStatus(address=address, state=NodeState.UNREACHABLE)
        statuses = (status for _ in range(ROUTE_SAMPLES) for status in servers.fetch_statuses())
        return next((status for status in statuses if status.cluster_id != cluster_id), None)

    def node(self, status: NodeStatus) -> HttpNewNode:
        address = ServerAddress(parse_address(status.address), status.ip)
        return HttpNewNode(address, self._settings, self._tls_context)

    def _detailed_status(self, result: ProbeResult) -> NodeStatus:
        """Convert a probe result to a status, with further details if the node may be uninitialised."""
        status = _to_node_status(result)
        if not result.responded or status.tls_mismatch or status.initialized:
            return status
        return HttpNewNode(result.address, self._settings, self._tls_context).add_details(status)


class HttpNewNode:
    """One node. It keeps the root token of `initialize` in memory only.

    Attributes:
        token: the token that its calls send.
    """

    def __init__(self, address: ServerAddress, settings: ServerAccess, context: ssl.SSLContext) -> None:
        self.token = ""
        self._address = address
        self._settings = settings
        self._tls_context = context
        self._connection: ServerConnection | None = None

    def status(self) -> NodeStatus:
        return _to_node_status(probe_health(self._address, self._settings, self._tls_context))

    def add_details(self, status: NodeStatus) -> NodeStatus:
        """Add version, seal and storage type to the status of a node that is not known to be initialised.

        Queries the address many times: behind a load balancer, an initialised node may respond next.
        """
        doing = f"read the status of {self._address}"
        try:
            for _ in range(ROUTE_SAMPLES):
                health = self._call(doing, "GET", HEALTH_PATH).decode()
                if health.get("initialized") is True:
                    description = status.description
                    if status.state is NodeState.NOT_INITIALISED:
                        description = "according to one of the nodes behind this load balancer"
                    return replace(status, state=NodeState.OTHER, description=description, initialized=True)
            if status.state is not NodeState.NOT_INITIALISED:
                return status
            seal = self._call_checked(doing, "GET", _SEAL_STATUS_PATH).decode()
        except (LeaderLostError, RestoreRefusedError, ServerUntrustedError) as error:
            return replace(status, state=NodeState.OTHER, description=error.why, initialized=None)
        version = str(health.get("version") or "")
        return replace(
            status,
            initialized=seal.get("initialized") is not False,
            version=version,
            product=detect_server_product(version, health),
            seal_type=read_seal_type(seal),
            storage_type=str(seal.get("storage_type") or ""),
        )

    def is_only_node_at_address(self) -> bool:
        responses = sample_health(self._connect, ROUTE_SAMPLES, {})
        return all(response.decode().get("initialized") is not False for response in responses)

    def initialize(self, seal: Seal) -> tuple[bytes, ...]:
        """Initialise the node, keep its root token, and return enough keys to unseal it.

        https://openbao.org/api-docs/system/init/
        """
        doing = f"initialise {self._address}"
        shares = {"secret_shares": seal.shares, "secret_threshold": seal.threshold}
        if seal.automatic:
            shares = {"recovery_shares": 1, "recovery_threshold": 1}
        response = self._call_checked(doing, "PUT", "/v1/sys/init", shares, slow=True)
        try:
            body = msgspec.json.decode(response.body, type=_InitResponse)
            keys = tuple(b64decode(key) for key in body.keys_base64 or ())
        except msgspec.DecodeError, ValueError:
            raise LeaderLostError(doing, "the response contains no keys and no token") from None
        self.token = body.root_token
        return keys[: seal.threshold]

    def unseal(self, keys: Sequence[bytes]) -> bool:
        """Reset any unseal progress, submit `keys`, and return whether the node is unsealed.

        https://openbao.org/api-docs/system/unseal/
        """
        doing = f"unseal {self._address}"
        if self._call_checked(doing, "GET", _SEAL_STATUS_PATH).decode().get("progress"):
            self._call_checked(doing, "PUT", _UNSEAL_PATH, {"reset": True})
        encoded = tuple(b64encode(key).decode() for key in keys)
        is_unsealed = False
        for key in encoded:
            response = self._call(doing, "PUT", _UNSEAL_PATH, {"key": key}, slow=True)
            if response.status != 200:
                error_class = (
                    KeysRefusedError if _WRONG_KEY_ERROR.encode() in response.body else RestoreRefusedError
                )
                raise error_class(doing, f"the server returned {response.describe(encoded)}")
            is_unsealed = response.decode().get("sealed") is False
        return is_unsealed

    def membership(self) -> Standby:
        """Fetch the leader's entry in the Raft configuration, and its advertised API address.

        https://openbao.org/api-docs/system/storage/raft/
        """
        doing = f"read the Raft configuration of {self._address}"
        response = self._call_checked(doing, "GET", "/v1/sys/storage/raft/configuration", login=True)
        try:
            servers = msgspec.json.decode(response.body, type=_RaftResponse).data.config.servers
        except msgspec.DecodeError:
            servers = []
        leader = next((server for server in servers if server.leader), None)
        if leader is None:
            raise LeaderLostError(doing, "the configuration lists no leader")
        advertised = str(self._call_checked(doing, "GET", LEADER_PATH).decode().get("leader_address") or "")
        return Standby(name=leader.node_id, address=advertised, raft_address=leader.address)

    def force_restore(self, chunks: Iterator[bytes], size: int) -> None:
        upload_snapshot(
            self._connect(),
            self.token,
            chunks,
            size,
            force=True,
            response_timeout=_RESTORE_TIMEOUT,
            # Nobody has the keys to unseal this server after a restart.
            restart_hint="the setting takes effect when you start over",
        )

    def is_token_valid(self) -> bool:
        doing = f"look up the throwaway token at {self._address}"
        response = self._call(doing, "GET", "/v1/auth/token/lookup-self", login=True)
        if response.status != 200 and not is_unknown_token(response):
            raise LeaderLostError(doing, f"the server returned {response.describe((self.token,))}")
        return response.status == 200

    def join(self, leader_address: str) -> None:
        """Ask the node to join the leader. It gets our CA certificates, but never our client key."""
        doing = f"join {self._address} to {leader_address}"
        connection = self._settings.connection
        request = {"leader_api_addr": leader_address}
        if leader_address.startswith("https://"):
            request["leader_tls_servername"] = connection.server_name
            if connection.ca_file:
                # A CA file may hold a private key, too.
                certificates = _CERTIFICATE_PATTERN.findall(read_ca_certificates(connection.ca_file, doing))
                request["leader_ca_cert"] = "\n".join(certificates)
        response = self._call_checked(doing, "POST", "/v1/sys/storage/raft/join", request, slow=True)
        if response.decode().get("joined") is not True:
            raise RestoreRefusedError(doing, "the server reported that it did not join")

    def interrupt(self) -> None:
        if (connection := self._connection) is not None:
            connection.shut_down()

    def _call_checked(
        self,
        doing: str,
        method: str,
        path: str,
        body: Mapping[str, object] | None = None,
        *,
        login: bool = False,
        slow: bool = False,
    ) -> ApiResponse:
        """Send a request with `_call`, and raise RestoreRefusedError unless the status is 200."""
        response = self._call(doing, method, path, body, login=login, slow=slow)
        if response.status != 200:
            why = f"the server returned {response.describe((self.token,) if self.token else ())}"
            raise RestoreRefusedError(doing, why, hint="check the server's log")
        return response

    def _call(
        self,
        doing: str,
        method: str,
        path: str,
        body: Mapping[str, object] | None = None,
        *,
        login: bool = False,
        slow: bool = False,
    ) -> ApiResponse:
        """Send one request. Raises LeaderLostError if there is no response.

        With `login`, the request carries the root token. With `slow`, it gets the longer `_SETUP_TIMEOUT`.
        """
        connection = self._connect(slow=slow)
        try:
            return call(connection, method, path, token=self.token if login else "", body=body)
        except (OSError, http.client.HTTPException) as error:
            why = describe_connection_error(error, connection.settings.connect_seconds)
            raise LeaderLostError(doing, why, hint="check that the server is running") from error

    def _connect(self, *, slow: bool = False) -> ServerConnection:
        settings = replace(self._settings, connect_seconds=_SETUP_TIMEOUT) if slow else self._settings
        self._connection = ServerConnection(self._address, settings, self._tls_context)
        return self._connection


def _to_node_status(result: ProbeResult) -> NodeStatus:
    address = result.address
    leader = result.leader
    initialized_by_state = {
        NodeState.ACTIVE: True,
        NodeState.STANDBY: True,
        NodeState.SEALED: True,
        NodeState.NOT_INITIALISED: False,
    }
    return NodeStatus(
        address=address.endpoint.address,
        ip=address.ip,
        state=result.state,
        description=result.description,
        initialized=initialized_by_state.get(result.state),
        # A name that does not resolve also fails permanently, but has neither an IP address nor a response.
        tls_mismatch=result.untrusted or (result.permanent and bool(address.ip or result.responded)),
        untrusted=result.untrusted,
        failing=result.failing,
        version=leader.version if leader else "",
        product=leader.product if leader else "",
        cluster_id=leader.cluster_id if leader else "",
        cluster_name=leader.cluster_name if leader else "",
    )
