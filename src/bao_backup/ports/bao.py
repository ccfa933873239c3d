"""The port of OpenBao and Vault."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Protocol

from bao_backup.core.schedule.credential_expiry import Lifetimes
from bao_backup.core.server.auth_methods import LoginFacts
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader, Node, OwnAnswer
from bao_backup.core.server.routes import Route
from bao_backup.core.snapshot.contents import Seal


class SnapshotStream(Protocol):
    """The bytes of one snapshot call, as they arrive."""

    def __iter__(self) -> Iterator[bytes]:
        """Fresh chunks of at most 1 MiB.

        Raises SnapshotCutOffError if the connection breaks, SnapshotStalledError if no data arrives within
        the timeout.
        """
        ...

    def close(self) -> None:
        """End the connection, from any thread; a read under way then raises SnapshotCutOffError."""
        ...


class CheckedSnapshot(SnapshotStream, Protocol):
    """A snapshot with the leader's data. Before its first chunk, it may raise what `Bao.snapshot` raises."""

    #: The Raft index that it is not behind, or why that could not be learned.
    leader_check: LeaderCheck
    #: How many snapshots of other nodes were dropped before its first chunk.
    dropped: int


class Bao(Protocol):
    """One OpenBao or Vault cluster, and at most one login to it. Its token never leaves the adapter."""

    def set_pause(self, pause: Callable[[float, str], None]) -> None:
        """Set how calls wait for a rate limit: it gets seconds and the reason, and may raise to end a call.

        Every call but `restore` is repeated after such a refusal, and raises ServerThrottledError in the end.
        """
        ...

    def route(self, leader: Leader) -> Route:
        """Whether the leader's address is one node or a load balancer. Needs no login.

        Raises LeaderLostError, or ServerAddressError if several clusters answer there.
        """
        ...

    def prefer(self, address: str) -> None:
        """Make this the first of the addresses. A new one is added, and may get the token from now on.

        Raises ConfigurationError if it is invalid, or plain HTTP that is not allowed.
        """
        ...

    def find_leader(self) -> Leader:
        """Ask every address once for `sys/health`, and return the active node.

        Raises LeaderError (each address with what it answered), ServerUntrustedError when no
        address answered and at least one certificate did not verify.
        """
        ...

    def login(self, leader: Leader) -> None:
        """Obtain a token as configured. It stays valid when the leader changes.

        When it raises, an earlier login stays. Raises LoginError when it is refused, LeaderLostError when
        the leader cannot serve it.
        """
        ...

    def snapshot(self, leader: Leader) -> CheckedSnapshot:
        """Begin a snapshot that is not behind the leader, unless `leader.standby`. Returns after the 200.

        Raises SnapshotDeniedError, LeaderLostError, SnapshotStalledError, WrongNodeError or SnapshotError.
        """
        ...

    def interrupt(self) -> None:
        """End a `snapshot` or `restore` call that is under way, from any thread; it then raises.

        Other calls are short, and not affected. A stream has its own `close`.
        """
        ...

    def revoke(self, leader: Leader) -> None:
        """Revoke the token if `login` obtained it (a configured token stays). Raises LoginError."""
        ...

    def lifetimes(self) -> Lifetimes:
        """When the certificates of the calls so far end, and after `revoke` a configured token.

        Sends nothing, and never raises.
        """
        ...

    def capabilities(self, leader: Leader, paths: Sequence[str]) -> Mapping[str, frozenset[str]] | None:
        """The rights of the login at each path ("sys/storage/raft/snapshot"). None if the login may not ask.

        The words are the server's: "read", "update", "sudo", "root", "deny". Raises LeaderLostError.
        """
        ...

    def seal(self, leader: Leader) -> Seal:
        """The seal's type and shares. Needs no login. Raises LeaderLostError."""
        ...

    def server_time(self, leader: Leader) -> datetime | None:
        """The leader's time, in whole seconds. Needs no login. None if the server does not report it.

        Raises LeaderLostError.
        """
        ...

    def nodes(self) -> tuple[Node, ...]:
        """The present state of every address. No answer is also a state."""
        ...

    def login_facts(self, leader: Leader) -> LoginFacts:
        """Facts about the login's token. A standby forwards the request.

        Raises LeaderLostError if the server cannot answer now.
        """
        ...

    def write_marker(self, leader: Leader, seconds: float) -> float:
        """Write a marker with this lifetime in seconds into the server's data.

        `has_marker` shows later whether that data is still there. The marker does not depend on the login.
        Returns its lifetime, which may be shorter, or 0 if the login may not write one. Raises
        LeaderLostError.
        """
        ...

    def has_marker(self, leader: Leader) -> bool:
        """Whether the server's data has the newest marker of `write_marker`. Needs no login.

        Raises LeaderLostError if the answer is unclear.
        """
        ...

    def members(self, leader: Leader) -> tuple[str, ...] | None:
        """The addresses of all Raft members, from the leader. None if the login may not ask for them.

        They only show the number of nodes: connections only go to configured addresses. Raises
        LeaderLostError.
        """
        ...

    def read_own(self, node: Leader, path: str, *, login: bool = True) -> OwnAnswer:
        """Read an API path ("sys/mounts") at a node with a configured address, which may not forward it.

        Without `login`, no token is sent. A refusal is an answer. Raises LeaderLostError without one.
        """
        ...

    def restore(self, leader: Leader, chunks: Iterator[bytes], size: int, *, force: bool) -> None:
        """Send a snapshot of `size` bytes. Returns when the server has accepted it. It is applied afterwards.

        If `chunks` raises or ends early, the connection is closed, the server applies nothing, and this
        method raises that exception (RestoreCutOffError for an early end). Raises RestoreDeniedError,
        RestoreRefusedError, RestoreCutOffError or LeaderLostError if nothing was applied. Raises
        RestoreUnknownError if the connection breaks between the last byte and the answer.
        """
        ...
