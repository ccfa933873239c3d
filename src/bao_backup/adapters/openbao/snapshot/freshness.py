"""Reads a snapshot that holds the leader's data, whichever node a load balancer gives the request to."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, suppress

from bao_backup.adapters.openbao.calls import NODES_BEHIND_AN_ADDRESS
from bao_backup.adapters.openbao.errors import BALANCER, Reply
from bao_backup.adapters.openbao.route import Connect, ask_leader
from bao_backup.adapters.openbao.snapshot.stream import HttpSnapshot, begin
from bao_backup.core.errors.server import (
    LeaderLostError,
    ServerThrottledError,
    SnapshotCutOffError,
    SnapshotDeniedError,
    UnknownTokenError,
    WrongNodeError,
)
from bao_backup.core.server.freshness import LeaderCheck, LeaderPosition, why_not_leaders
from bao_backup.core.server.routes import Balancing, Route
from bao_backup.core.snapshot.contents import SnapshotMeta
from bao_backup.core.snapshot.reader import read_beginning


class LeaderSnapshot:
    """The stream of a snapshot. Its first chunk is only given out after `meta.json` has passed the check.

    A snapshot that fails it is dropped, and another one is requested.

    Args:
        connect: gives a new connection to the address.
        route: finds out what the address is. It raises if several clusters answer there.
        token: of the login.
    """

    def __init__(self, connect: Connect, route: Callable[[], Route], token: str) -> None:
        self._connect = connect
        self._route = route
        self._token = token
        self._connection = connect()
        self._doing = f"take a snapshot of {self._connection.place}"
        self._stream: HttpSnapshot | None = None
        self._before: LeaderPosition | None = None
        self._closed = False
        #: Whether anything has hinted at a load balancer.
        self._maybe_balanced = False
        self.leader_check = LeaderCheck(problem="only a standby can be reached")
        self.dropped = 0

    def begin(self, *, checked: bool) -> None:
        """Ask for the leader's position if `checked`, and request the snapshot. Raises as `Bao.snapshot`."""
        if checked:
            try:
                self._learn_position()
            except LeaderLostError as error:
                self._learn_position_or_give_up(error)
        self._request()

    def __iter__(self) -> Iterator[bytes]:
        """Fresh chunks of at most 1 MiB. Raises as `HttpSnapshot` and `Bao.snapshot`, and WrongNodeError."""
        while self._stream is not None:
            with closing(iter(self._stream)) as chunks:
                if self._before is None:
                    yield from chunks
                    return
                first, meta = read_beginning(chunks)
                # Without `meta.json` it is no snapshot, and the caller's reader says why.
                why = self._judge(meta, self._before) if meta is not None else ""
                if not why:
                    yield from first
                    yield from chunks
                    return
            self.dropped += 1
            self._maybe_balanced = True
            if self.dropped >= NODES_BEHIND_AN_ADDRESS:
                self._refuse_several_clusters()
                said = f"a load balancer sent {self.dropped} requests in a row to nodes other than the leader"
                raise WrongNodeError(self._doing, f"{said}; last snapshot: {why}")
            self._request()

    def close(self) -> None:
        """End the request or the stream, from any thread."""
        self._closed = True
        self._connection.shut_down()
        if self._stream is not None:
            self._stream.close()

    def _learn_position(self) -> None:
        reply = self._ask_leader()
        self._before = _position_in(reply)
        if self._before is not None:
            self.leader_check = LeaderCheck(index=self._before.applied)
        else:
            said = "no index" if reply.status == 200 else str(reply.status)
            self.leader_check = LeaderCheck(problem=f"sys/leader returned {said}")

    def _learn_position_or_give_up(self, failure: LeaderLostError) -> None:
        """Ask again after a failure. A proxy may block `sys/leader` with 5xx, or by closing the connection.

        An election looks the same. So the check is only left out where the leader alone answers.
        """
        waits = isinstance(failure, ServerThrottledError) or isinstance(failure.__cause__, TimeoutError)
        if waits or self._route().balancing is not Balancing.NONE:
            raise failure
        try:
            self._learn_position()
        except LeaderLostError as error:
            if error.why != failure.why or error.hint == BALANCER:
                raise
            self.leader_check = LeaderCheck(problem=f"sys/leader failed: {error.why}")

    def _request(self) -> None:
        self._connection = connection = self._connect()
        connection.ended = connection.ended or self._closed
        try:
            self._stream = begin(connection, self._token, connection.settings.stall_seconds)
        except (SnapshotDeniedError, UnknownTokenError):
            self._refuse_several_clusters()
            raise
        if self._closed:
            self._stream.close()
            raise SnapshotCutOffError(self._doing, "bao-backup closed the connection")

    def _refuse_several_clusters(self) -> None:
        """Name the cause if another cluster behind the balancer has refused the token or sent its data."""
        if self._maybe_balanced:
            with suppress(LeaderLostError):  # the caller has the better error
                self._route()

    def _judge(self, meta: SnapshotMeta, before: LeaderPosition) -> str:
        why = why_not_leaders(meta.index, before, self._ask_again)
        if not why and (
            self._maybe_balanced or before.is_missing_from(each.address for each in meta.servers)
        ):
            self._route()  # else the position may be that of another cluster's leader
        return why

    def _ask_again(self) -> LeaderPosition:
        reply = self._ask_leader()
        if (position := _position_in(reply)) is None:
            raise LeaderLostError(self._doing, f"sys/leader now returned {reply.describe()}")
        return position

    def _ask_leader(self) -> Reply:
        reply, others = ask_leader(self._doing, self._connect)
        self._maybe_balanced = self._maybe_balanced or others or bool(reply.proxy)
        return reply


def _position_in(reply: Reply) -> LeaderPosition | None:
    """https://openbao.org/api-docs/system/leader/ ; its "committed" index is the last one of the log."""
    body = reply.decode() if reply.status == 200 else {}
    applied, last = body.get("raft_applied_index"), body.get("raft_committed_index")
    if not isinstance(applied, int) or applied <= 0:
        return None
    return LeaderPosition(
        applied=applied,
        last=max(applied, last) if isinstance(last, int) else applied,
        raft_address=str(body.get("leader_cluster_address") or "").rpartition("/")[2],
    )
