"""The port of OpenBao and Vault."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Protocol

from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.schedule.credential_expiry import Lifetimes
from bao_backup.core.server.auth_methods import TokenInfo
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader, Node, NodeResponse
from bao_backup.core.server.routes import Route
from bao_backup.core.snapshot.contents import Seal


class SnapshotStream(Protocol):
    """The bytes of one snapshot call, as they arrive."""

    def __iter__(self) -> Iterator[bytes]:
        """Yield newly allocated chunks of at most 1 MiB.

        Raises SnapshotCutOffError if the connection breaks, SnapshotStalledError if no data arrives within
        the timeout.
        """
        ...

    def close(self) -> None:
        """Close the connection, from any thread. A read in progress then raises SnapshotCutOffError."""
        ...


class CheckedSnapshot(SnapshotStream, Protocol):
    """A snapshot stream that is checked to hold the leader's data, and not a standby's.

    A snapshot that fails the check is requested again. So until the first chunk, iterating may raise the
    errors of `Bao.snapshot`.
    """

    #: The Raft index that the snapshot has at least reached, or why that could not be checked.
    leader_check: LeaderCheck
    #: How many snapshots of other nodes were dropped before its first chunk.
    dropped: int


class Bao(Protocol):
    """One OpenBao or Vault cluster, and at most one login to it. Its token never leaves the adapter."""

    def set_rate_limit_handler(self, handler: Callable[[float, str], None]) -> None:
        """Set the function that waits after a rate limit.

        It receives the seconds and the reason, and may raise to abort the call. Every call except `restore`
        is retried after a rate limit, and eventually raises ServerThrottledError.
        """
        ...

    def route(self, leader: Leader) -> Route:
        """Detect whether the leader's address is one node or a load balancer. Needs no login.

        Raises LeaderLostError, or ServerAddressError if several clusters respond there.
        """
        ...

    def prefer_address(self, address: str) -> None:
        """Try `address` first from now on. A new address is added, and may then receive the token.

        Raises ConfigurationError if it is invalid, or plain HTTP that is not allowed.
        """
        ...

    def find_leader(self) -> Leader:
        """Query `sys/health` once at every address, and return the active node.

        Raises LeaderError, which lists each address with its response. Raises ServerUntrustedError if no
        address responded and at least one certificate failed verification.
        """
        ...

    def use_login(self, access: ServerAccess) -> None:
        """Use the login of `access` from now on. The addresses stay the same. Revoke the token first."""
        ...

    def login(self, leader: Leader) -> None:
        """Obtain a token as configured. It stays valid when the leader changes.

        On failure, an earlier token is kept. Raises LoginError if the login is denied, and LeaderLostError if
        the leader cannot serve it.
        """
        ...

    def snapshot(self, leader: Leader) -> CheckedSnapshot:
        """Request a snapshot, and return its stream once the server has responded with 200.

        Unless `leader.standby` is set, the snapshot is checked to be at least as recent as the leader's data.
        Raises SnapshotDeniedError, LeaderLostError, SnapshotStalledError, WrongNodeError or SnapshotError.
        """
        ...

    def interrupt(self) -> None:
        """Abort a `snapshot` or `restore` call in progress, from any thread. That call then raises.

        Other calls are short, and not affected. A stream has its own `close`.
        """
        ...

    def revoke(self, leader: Leader) -> None:
        """Revoke the token if `login` obtained it (a configured token stays). Raises LoginError."""
        ...

    def lifetimes(self) -> Lifetimes:
        """Return the expiry times of the certificates used so far.

        After `revoke`, also includes that of a configured token, and a warning if it could not be looked up
        or renewed. Sends nothing, and never raises.
        """
        ...

    def capabilities(self, leader: Leader, paths: Sequence[str]) -> Mapping[str, frozenset[str]] | None:
        """Return the token's capabilities on each path, or None if it may not look them up.

        A path looks like "sys/storage/raft/snapshot". The capabilities have the server's names: "read",
        "update", "sudo", "root", "deny". Raises LeaderLostError.
        """
        ...

    def seal(self, leader: Leader) -> Seal:
        """Fetch the seal's type and shares. Needs no login. Raises LeaderLostError."""
        ...

    def server_time(self, leader: Leader) -> datetime | None:
        """Fetch the leader's time in whole seconds, or None if it is not reported. Needs no login.

        Raises LeaderLostError.
        """
        ...

    def nodes(self) -> tuple[Node, ...]:
        """Fetch the current state of every address. One that does not respond is UNREACHABLE."""
        ...

    def look_up_token(self, leader: Leader) -> TokenInfo:
        """Look up the login token's validity and remaining lifetime. A standby forwards the request.

        Raises LeaderLostError if the server cannot respond now.
        """
        ...

    def write_marker(self, leader: Leader, seconds: float) -> float:
        """Write a marker into the server's data, which expires after `seconds`.

        A restore replaces all data, and so removes the marker, which `has_marker` detects. The marker stays
        valid if the login token is revoked.

        Returns the lifetime that the server granted, which may be shorter, or 0 if the token may not write a
        marker. Raises LeaderLostError.
        """
        ...

    def has_marker(self, leader: Leader) -> bool:
        """Whether the server's data has the newest marker of `write_marker`. Needs no login.

        Raises LeaderLostError if the response is unclear.
        """
        ...

    def members(self, leader: Leader) -> tuple[str, ...] | None:
        """Fetch the addresses of all Raft members, or None if the token may not list them.

        They are never connected to: connections only go to configured addresses. Raises LeaderLostError.
        """
        ...

    def read_without_forwarding(self, node: Leader, path: str, *, login: bool = True) -> NodeResponse:
        """Read an API path ("sys/mounts") from one configured node, with forwarding disabled.

        If `login` is False, no token is sent. An error status is returned like any other response. Raises
        LeaderLostError if there is no response.
        """
        ...

    def restore(self, leader: Leader, chunks: Iterator[bytes], size: int, *, force: bool) -> None:
        """Send a snapshot of `size` bytes. Returns when the server has accepted it. It is applied afterwards.

        If `chunks` raises or ends early, the connection is closed, the server applies nothing, and this
        method raises that exception (RestoreCutOffError for an early end). Raises RestoreDeniedError,
        RestoreRefusedError, RestoreCutOffError or LeaderLostError if nothing was applied. Raises
        RestoreUnknownError if the connection breaks between the last byte and the response.
        """
        ...
