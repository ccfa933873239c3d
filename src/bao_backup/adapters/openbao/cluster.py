"""The Bao port over HTTP: one cluster, and one login to it."""

import http.client
import ssl
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import NoReturn

from bao_backup.adapters.openbao.calls import call
from bao_backup.adapters.openbao.connection import (
    ServerAddress,
    ServerConnection,
    as_leader_lost,
    describe_connection_error,
    sleep,
    tls_context,
)
from bao_backup.adapters.openbao.credential_expiry import (
    TokenLifetime,
    read_chain_expiries,
    read_client_cert_expiry,
)
from bao_backup.adapters.openbao.leader import Resolve, deduplicate_leader, find_leader, find_nodes, resolve
from bao_backup.adapters.openbao.login import (
    LoginToken,
    ProveIdentity,
    build_login_request,
    parse_login_response,
    read_token,
)
from bao_backup.adapters.openbao.queries import (
    fetch_capabilities,
    fetch_members,
    fetch_seal,
    fetch_server_time,
    fetch_token_info,
    marker_exists,
    read_without_forwarding,
    write_marker,
)
from bao_backup.adapters.openbao.route import ROUTE_SAMPLES
from bao_backup.adapters.openbao.session import LeaderSession
from bao_backup.adapters.openbao.snapshot.freshness import LeaderSnapshot
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderLostError, LoginError
from bao_backup.core.schedule.credential_expiry import Expiry, Lifetimes
from bao_backup.core.server.auth_methods import AuthMethod, TokenInfo
from bao_backup.core.server.connection import parse_endpoints
from bao_backup.core.server.nodes import Leader, Node, NodeResponse
from bao_backup.core.server.routes import Route
from bao_backup.core.snapshot.contents import Seal


def _no_cloud_identity(auth: Auth) -> NoReturn:
    raise InternalError(
        f"log in with {auth.method}", "no source for this machine's cloud identity is available"
    )


class HttpBao:
    """Calls an OpenBao or Vault cluster over HTTP or HTTPS.

    The CA and the credentials are read again for each call that needs them. Every call has its own
    connection. A call is retried here only if a rate limit or the wrong node rejected it.

    `resolve` returns the IP addresses of a host. By default it is the system's resolver. `response_timeout`
    is the seconds that a server may take to check an uploaded snapshot. If an upload is cut off after
    `slow_upload_seconds`, the server's read timeout is a likely cause. `prove_identity` is only called for
    the cloud auth methods.

    Raises ConfigurationError for an invalid address, and if there is none.
    """

    def __init__(
        self,
        settings: ServerAccess,
        resolve: Resolve = resolve,
        *,
        response_timeout: float = 900.0,
        slow_upload_seconds: float | None = None,
        prove_identity: ProveIdentity = _no_cloud_identity,
    ) -> None:
        self._settings = settings
        self._response_timeout = response_timeout
        self._slow_upload_seconds = slow_upload_seconds
        self._resolve = resolve
        self._prove_identity = prove_identity
        self._endpoints = settings.connection.endpoints
        if not self._endpoints:
            raise ConfigurationError("read the server addresses", "no address is configured")
        self._token: LoginToken | None = None
        self._marker = ""
        self._preferred_address = ""
        self._interrupt: Callable[[], None] | None = None
        self._rate_limit_handler: Callable[[float, str], None] = sleep
        self._routes: dict[ServerAddress, Route] = {}
        self._token_lifetime = TokenLifetime()
        self._chain_expiries: tuple[Expiry, ...] = ()

    def set_rate_limit_handler(self, handler: Callable[[float, str], None]) -> None:
        """Set the function that waits after a rate limit."""
        self._rate_limit_handler = handler

    def route(self, leader: Leader) -> Route:
        """Detect and cache how the leader's address is routed. Raises LeaderLostError or LeaderError."""
        return self._session(leader).route()

    def prefer_address(self, address: str) -> None:
        """Put this address first, and add it if necessary. Raises ConfigurationError."""
        (first,) = parse_endpoints((address,), allow_insecure=self._settings.connection.allow_insecure)
        self._preferred_address = address
        self._endpoints = (first, *(endpoint for endpoint in self._endpoints if endpoint != first))

    def find_leader(self) -> Leader:
        """Query `sys/health` once at every address, and return the active node.

        Raises LeaderError, ServerUntrustedError, or ConfigurationError for an invalid CA file.
        """
        return find_leader(self._endpoints, self._settings, self._tls_context(), self._resolve)

    def use_login(self, access: ServerAccess) -> None:
        """Use the login of `access` from now on. The addresses stay the same. Revoke the token first."""
        self._settings = access

    def login(self, leader: Leader) -> None:
        """Obtain a token as configured. It replaces an earlier one, so revoke that first.

        Raises LoginError, LeaderLostError, or ServerUntrustedError.
        """
        auth = self._settings.auth
        if auth.method is AuthMethod.TOKEN:
            self._token = read_token(self._settings)
            return
        request = build_login_request(self._settings, self._prove_identity)
        connection = self._connection(leader)
        doing = f"log in to {connection.address} with {auth.method} at auth/{auth.mount}"
        with as_leader_lost(doing, self._settings):
            response = call(connection, "POST", request.path, body=request.body)
        self._token = parse_login_response(doing, response, request)

    def snapshot(self, leader: Leader) -> LeaderSnapshot:
        """Request a snapshot of the leader's data, and return once the server has responded with 200.

        Raises SnapshotDeniedError, LeaderLostError, SnapshotStalledError, SnapshotError, or
        ServerUntrustedError.
        """
        token = self._require_token(f"take a snapshot of {leader.address}")
        session = self._session(leader)
        stream = LeaderSnapshot(session.connect, session.route, token)
        self._interrupt = stream.close
        try:
            stream.begin(checked=not leader.standby)
        finally:
            self._interrupt = None
        return stream

    def interrupt(self) -> None:
        """Abort a `snapshot` call that waits for the response's status, or a `restore` call."""
        if (interrupt := self._interrupt) is not None:
            interrupt()

    def revoke(self, leader: Leader) -> None:
        """End the use of the token: revoke it if `login` obtained it from an auth method.

        A token that the user configured is never revoked. Instead, its expiry is looked up, and it is renewed
        if it is periodic. `lifetimes` has the outcome.

        Raises LoginError if the token could not be revoked (then it is valid until it expires), or
        ServerUntrustedError.
        """
        token, self._token = self._token, None
        if token is None:
            return
        if self._settings.auth.method is AuthMethod.TOKEN:
            self._token_lifetime.look_up_and_renew(lambda: self._connection(leader), token.value)
            return
        if not token.revocable:
            return
        connection = self._connection(leader)
        doing = f"revoke the login token at {connection.address}"
        hint = "the token will expire on its own"
        try:
            response = call(connection, "POST", "/v1/auth/token/revoke-self", token=token.value, body={})
        except (OSError, http.client.HTTPException) as error:
            raise LoginError(
                doing, describe_connection_error(error, self._settings.connect_seconds), hint=hint
            ) from error
        if response.status not in (200, 204):
            raise LoginError(doing, f"the server returned {response.describe((token.value,))}", hint=hint)

    def lifetimes(self) -> Lifetimes:
        """Return the expiry times of the server, CA and client certificates used so far.

        If the user configured a token, its expiry is included once `revoke` has looked it up.
        """
        token = self._token_lifetime.lifetimes
        client = read_client_cert_expiry(self._settings.client_certificate[0])
        return Lifetimes(expiries=token.expiries + self._chain_expiries + client, warnings=token.warnings)

    def capabilities(self, leader: Leader, paths: Sequence[str]) -> Mapping[str, frozenset[str]] | None:
        """Fetch the token's capabilities on each path, or None if it may not look them up.

        Raises LeaderLostError, or ServerUntrustedError.
        """
        token = self._require_token(f"read the login's permissions from {leader.address}")
        return fetch_capabilities(self._connection(leader), token, paths)

    def seal(self, leader: Leader) -> Seal:
        """Fetch the seal's type and shares. Raises LeaderLostError, or ServerUntrustedError."""
        return fetch_seal(self._connection(leader))

    def server_time(self, leader: Leader) -> datetime | None:
        """Fetch the leader's current time. Raises LeaderLostError, or ServerUntrustedError."""
        return fetch_server_time(self._connection(leader))

    def nodes(self) -> tuple[Node, ...]:
        """Fetch the state at each IP address of every configured address.

        A node that applies a snapshot does not respond: it counts as unreachable after `connect_seconds`.
        Raises ConfigurationError for an invalid CA file.
        """
        nodes = find_nodes(self._endpoints, self._settings, self._tls_context(), self._resolve)
        indirect = {server.endpoint.address for server, route in self._routes.items() if not route.direct}
        return deduplicate_leader(nodes, indirect - {self._preferred_address})

    def look_up_token(self, leader: Leader) -> TokenInfo:
        """Look up the login token. Raises LeaderLostError, or ServerUntrustedError."""
        token = self._require_token(f"look up the login token at {leader.address}")
        return fetch_token_info(self._connection(leader), token)

    def write_marker(self, leader: Leader, seconds: float) -> float:
        """Write a marker into the server's data. Returns its lifetime in seconds, 0 if it was not written.

        Raises LeaderLostError, or ServerUntrustedError.
        """
        token = self._require_token(f"write a marker to {leader.address}")
        connection = self._connection(leader)
        connection.must_reach_leader = True  # a standby of OpenBao 2.7 responds with 500
        self._marker, ttl = write_marker(connection, token, seconds)
        return ttl

    def has_marker(self, leader: Leader) -> bool:
        """Whether the server's data has the marker. Raises LeaderLostError, or ServerUntrustedError."""
        if not self._marker:
            raise InternalError(f"look for the marker at {leader.address}", "no marker was written")
        session = self._session(leader)
        # A lagging node may not have the marker yet, or may still have it. So all nodes must agree.
        sample_count = ROUTE_SAMPLES if session.is_balanced() else 1
        results = {marker_exists(session.connect(), self._marker) for _ in range(sample_count)}
        if len(results) > 1:
            raise LeaderLostError(
                f"look for the marker at {leader.address}", "the nodes behind that address disagree"
            )
        return results.pop()

    def members(self, leader: Leader) -> tuple[str, ...] | None:
        """Fetch the addresses of the Raft members, or None if the token may not list them.

        Raises LeaderLostError, or ServerUntrustedError.
        """
        token = self._require_token(f"list the cluster members at {leader.address}")
        return fetch_members(self._connection(leader), token)

    def read_without_forwarding(self, node: Leader, path: str, *, login: bool = True) -> NodeResponse:
        """Read a path from `node` itself. Raises LeaderLostError, or ServerUntrustedError."""
        token = self._require_token(f"read {path} at {node.address}") if login else ""
        return read_without_forwarding(self._connection(node), token, path)

    def restore(self, leader: Leader, chunks: Iterator[bytes], size: int, *, force: bool) -> None:
        """Send a snapshot, and return when the server has accepted it. Always closes `chunks`.

        Raises RestoreDeniedError, RestoreRefusedError, RestoreCutOffError, LeaderLostError,
        ServerUntrustedError, RestoreUnknownError, or what `chunks` raises.
        """
        # Imported lazily, since only restores need it.
        from bao_backup.adapters.openbao.restore import SLOW_UPLOAD_SECONDS, upload_snapshot  # noqa: PLC0415

        try:
            token = self._require_token(f"restore a snapshot to {leader.address}")
            connection = self._connection(leader)
            self._interrupt = connection.shut_down
            upload_snapshot(
                connection,
                token,
                chunks,
                size,
                force=force,
                response_timeout=self._response_timeout,
                slow_upload_seconds=SLOW_UPLOAD_SECONDS
                if self._slow_upload_seconds is None
                else self._slow_upload_seconds,
            )
        finally:
            self._interrupt = None
            close = getattr(chunks, "close", None)
            if close is not None:
                close()

    def _require_token(self, doing: str) -> str:
        if self._token is None:
            raise InternalError(doing, "not logged in")
        return self._token.value

    def _connection(self, leader: Leader) -> ServerConnection:
        return self._session(leader).connect()

    def _session(self, leader: Leader) -> LeaderSession:
        """Create a session with `leader`. Its address must be configured, since it will get the token."""
        if all(endpoint.address != leader.address for endpoint in self._endpoints):
            raise InternalError(f"connect to {leader.address}", "that address is not configured")
        return LeaderSession(
            leader,
            self._settings,
            self._tls_context(),
            self._rate_limit_handler,
            self._record_chain_expiries,
            self._routes,
        )

    def _record_chain_expiries(self, connection: ssl.SSLSocket) -> None:
        self._chain_expiries = read_chain_expiries(connection)

    def _tls_context(self) -> ssl.SSLContext:
        """Build the TLS context. The CA is reloaded for each call, because it may be replaced."""
        if self._settings.connection.ca_file or any(endpoint.tls for endpoint in self._endpoints):
            return tls_context(self._settings)
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # trusts no certificate
