"""Reads a snapshot that holds the leader's data, whichever node a load balancer routes the request to."""

from collections.abc import Callable, Iterator
from contextlib import closing, suppress

from bao_backup.adapters.openbao.calls import MAX_BALANCER_ATTEMPTS
from bao_backup.adapters.openbao.responses import STANDBY_RESPONDED_HINT, ApiResponse
from bao_backup.adapters.openbao.route import Connect, fetch_leader_status
from bao_backup.adapters.openbao.snapshot.stream import HttpSnapshot, request_snapshot
from bao_backup.core.errors.server import (
    LeaderLostError,
    ServerThrottledError,
    SnapshotCutOffError,
    SnapshotDeniedError,
    UnknownTokenError,
    WrongNodeError,
)
from bao_backup.core.server.freshness import LeaderCheck, LeaderPosition, snapshot_index_problem
from bao_backup.core.server.routes import Balancing, Route
from bao_backup.core.snapshot.contents import SnapshotMeta
from bao_backup.core.snapshot.reader import peek_meta


class LeaderSnapshot:
    """A snapshot stream that yields its first chunk only after `meta.json` has passed the freshness check.

    A snapshot that fails the check is dropped, and another one is requested.

    Args:
        connect: creates a new connection to the address.
        route: detects how the address is routed. Raises if several clusters respond there.
        token: the login token.
    """

    def __init__(self, connect: Connect, route: Callable[[], Route], token: str) -> None:
        self._connect = connect
        self._route = route
        self._token = token
        self._connection = connect()
        self._doing = f"take a snapshot of {self._connection.address}"
        self._stream: HttpSnapshot | None = None
        self._position_before: LeaderPosition | None = None
        self._closed = False
        #: Whether anything has hinted at a load balancer.
        self._maybe_balanced = False
        self.leader_check = LeaderCheck(problem="only a standby can be reached")
        self.dropped = 0

    def begin(self, *, checked: bool) -> None:
        """Read the leader's Raft position if `checked` is set, and request the snapshot.

        Raises the errors of `Bao.snapshot`.
        """
        if checked:
            try:
                self._read_position()
            except LeaderLostError as error:
                self._retry_position_or_skip_check(error)
        self._request_snapshot()

    def __iter__(self) -> Iterator[bytes]:
        """Yield newly allocated chunks of at most 1 MiB.

        Raises WrongNodeError, and the errors of `HttpSnapshot` and `Bao.snapshot`.
        """
        while self._stream is not None:
            with closing(iter(self._stream)) as chunks:
                if self._position_before is None:
                    yield from chunks
                    return
                first_chunks, meta = peek_meta(chunks)
                # Without `meta.json` it is no snapshot, and the caller's reader says why.
                problem = self._check_freshness(meta, self._position_before) if meta is not None else ""
                if not problem:
                    yield from first_chunks
                    yield from chunks
                    return
            self.dropped += 1
            self._maybe_balanced = True
            if self.dropped >= MAX_BALANCER_ATTEMPTS:
                self._check_single_cluster()
                raise WrongNodeError(
                    self._doing,
                    f"a load balancer sent {self.dropped} requests in a row to nodes other than the leader;"
                    f" last snapshot: {problem}",
                )
            self._request_snapshot()

    def close(self) -> None:
        """Abort the request or the stream, from any thread."""
        self._closed = True
        self._connection.shut_down()
        if self._stream is not None:
            self._stream.close()

    def _read_position(self) -> None:
        response = self._fetch_leader_status()
        self._position_before = _parse_position(response)
        if self._position_before is not None:
            self.leader_check = LeaderCheck(index=self._position_before.applied)
        else:
            detail = "no index" if response.status == 200 else str(response.status)
            self.leader_check = LeaderCheck(problem=f"sys/leader returned {detail}")

    def _retry_position_or_skip_check(self, failure: LeaderLostError) -> None:
        """Retry `sys/leader` once after `failure`, and skip the freshness check if it fails the same way.

        A proxy may block `sys/leader` with 5xx, or by closing the connection. An election looks the same, so
        the check is skipped only at an address where no node but the leader responds.
        """
        is_transient = isinstance(failure, ServerThrottledError) or isinstance(
            failure.__cause__, TimeoutError
        )
        if is_transient or self._route().balancing is not Balancing.NONE:
            raise failure
        try:
            self._read_position()
        except LeaderLostError as error:
            if error.why != failure.why or error.hint == STANDBY_RESPONDED_HINT:
                raise
            self.leader_check = LeaderCheck(problem=f"sys/leader failed: {error.why}")

    def _request_snapshot(self) -> None:
        self._connection = connection = self._connect()
        connection.aborted = connection.aborted or self._closed
        try:
            self._stream = request_snapshot(connection, self._token, connection.settings.stall_seconds)
        except SnapshotDeniedError, UnknownTokenError:
            self._check_single_cluster()
            raise
        if self._closed:
            self._stream.close()
            raise SnapshotCutOffError(self._doing, "bao-backup closed the connection")

    def _check_single_cluster(self) -> None:
        """Raise ServerAddressError if a suspected load balancer serves several clusters.

        That would be the real cause of a rejected token, or of a snapshot with other data.
        """
        if self._maybe_balanced:
            with suppress(LeaderLostError):  # the caller has the better error
                self._route()

    def _check_freshness(self, meta: SnapshotMeta, before: LeaderPosition) -> str:
        """Return why the snapshot does not hold the leader's data, or "" if it does."""
        if problem := snapshot_index_problem(meta.index, before, self._refetch_position):
            return problem
        if self._maybe_balanced or before.is_missing_from(server.address for server in meta.servers):
            # Raises if several clusters respond here: `before` could then be another leader's position.
            self._route()
        return ""

    def _refetch_position(self) -> LeaderPosition:
        response = self._fetch_leader_status()
        if (position := _parse_position(response)) is None:
            raise LeaderLostError(self._doing, f"sys/leader now returned {response.describe()}")
        return position

    def _fetch_leader_status(self) -> ApiResponse:
        response, saw_standby = fetch_leader_status(self._doing, self._connect)
        self._maybe_balanced = self._maybe_balanced or saw_standby or bool(response.proxy)
        return response


def _parse_position(response: ApiResponse) -> LeaderPosition | None:
    """Parse the leader's Raft position from a `sys/leader` response, or return None if it has none.

    The "committed" index is the last one in the log. See https://openbao.org/api-docs/system/leader/
    """
    body = response.decode() if response.status == 200 else {}
    applied = body.get("raft_applied_index")
    last = body.get("raft_committed_index")
    if not isinstance(applied, int) or applied <= 0:
        return None
    return LeaderPosition(
        applied=applied,
        last=max(applied, last) if isinstance(last, int) else applied,
        raft_address=str(body.get("leader_cluster_address") or "").rpartition("/")[2],
    )
