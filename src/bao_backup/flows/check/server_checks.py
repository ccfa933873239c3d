"""Tests the server for a check: leader, clock, login, snapshot, seal and nodes."""

from collections.abc import Callable
from contextlib import closing, suppress
from typing import NamedTuple

from bao_backup.core.barrier.sealed import BarrierCollector, SealedBarrier
from bao_backup.core.check.report import CheckLine, evaluate_server_clock, passed_line
from bao_backup.core.check.server_checks import (
    accepted_login_line,
    evaluate_capabilities,
    evaluate_nodes,
    evaluate_seal,
    evaluate_token,
    unrevoked_token_line,
)
from bao_backup.core.drill.server_choice import Release
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import LeaderError, LeaderLostError, UnknownTokenError
from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.restore.preconditions import SNAPSHOT_PATH
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.core.server.auth_methods import AuthMethod, TokenInfo
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.entries import EntryReader
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.flows.check.lines import CheckLines
from bao_backup.flows.leader import LeaderRetryPolicy, diagnose_truncation, wait_for_leader
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao

#: Seconds between the first attempts to find a leader.
LEADER_RETRY_DELAY = 1.0
#: The names of the server's lines, in order.
LINE_NAMES = ("leader", "serverClock", "login", "snapshot", "seal", "nodes", "revoke")
#: The maximum number of bytes to read of a snapshot. The seal's key is near its beginning.
MAX_SNAPSHOT_BYTES = 8 << 20


class SnapshotSample(NamedTuple):
    """What a check learns from the first bytes of a snapshot."""

    #: The names of the seal's keys.
    seal_keys: tuple[str, ...]
    #: Whether the whole snapshot was read.
    is_complete: bool
    leader_check: LeaderCheck


class ServerCheck:
    """Tests one server, and revokes its token."""

    def __init__(
        self,
        lines: CheckLines,
        connect: Callable[[], Bao] | None,
        leader_wait: float,
        *,
        method: AuthMethod | None,
        context: RunContext,
    ) -> None:
        self._lines = lines
        self._connect = connect
        self._leader_wait = leader_wait
        self._method = method
        self._context = context
        #: When its certificates and its token expire, after `run`.
        self.expiries: tuple[Expiry, ...] = ()
        #: The id of its cluster, after `run`. Empty: unknown.
        self.cluster_id = ""
        #: The leader's product and version, after `run`.
        self.release = Release(product="", version="")
        self._entries: EntryReader | None = EntryReader()
        self._barriers = BarrierCollector()
        self._reader = ArchiveReader(on_state=self._collect_barrier)

    @property
    def barrier(self) -> SealedBarrier:
        """The barrier that new backups will have, as far as the beginning of the snapshot shows it."""
        return self._barriers.root

    def run(self) -> None:
        """Run the server checks, and add their lines. Raises InterruptedRunError."""
        if self._connect is None:
            self._lines.skip(("leader",), "no server is configured: set one in a document or with BAO_ADDR")
            self._lines.skip(LINE_NAMES[1:], "requires a leader")
            return
        connections: list[tuple[Bao, Leader]] = []
        connect = self._connect

        def check_leader() -> CheckLine:
            bao = connect()
            leader = self._find_leader(bao)
            connections.append((bao, leader))
            version = f", version {leader.version}" if leader.version else ""
            return passed_line("leader", f"{leader.address}{version}")

        self._lines.attempt("leader", check_leader)
        if not connections:
            self._lines.skip(LINE_NAMES[1:], "requires a leader")
            return
        ((bao, leader),) = connections
        self.cluster_id = leader.cluster_id
        self.release = Release(product=leader.product, version=leader.version)
        self._lines.attempt("serverClock", lambda: self._compare_clocks(bao, leader))
        self._check_with_login(bao, leader)
        self.expiries = bao.lifetimes().expiries

    def _find_leader(self, bao: Bao) -> Leader:
        return wait_for_leader(
            bao, self._context, LeaderRetryPolicy(pause=LEADER_RETRY_DELAY, leader_wait=self._leader_wait)
        )

    def _compare_clocks(self, bao: Bao, leader: Leader) -> CheckLine:
        before = self._context.clock.now()
        server_time = bao.server_time(leader)
        return evaluate_server_clock(
            None if server_time is None else clock_offset(before, server_time, self._context.clock.now())
        )

    def _check_with_login(self, bao: Bao, leader: Leader) -> None:
        """Log in, check the snapshot, the seal and the nodes, and revoke the token."""
        tokens: list[TokenInfo] = []

        def login() -> CheckLine:
            bao.login(leader)
            if self._method is AuthMethod.TOKEN:
                tokens.append(bao.look_up_token(leader))
                return passed_line("login", "a token is configured")
            return accepted_login_line(self._method, leader.address)

        if self._lines.attempt("login", login) is not None:
            self._lines.skip(("snapshot", "seal"), "requires a successful login")
            self._lines.attempt("nodes", lambda: evaluate_nodes(bao.nodes(), None, leader, bao.route(leader)))
            self._lines.skip(("revoke",), "requires a successful login")
            return
        try:
            self._check_snapshot_and_seal(bao, leader)
            self._lines.attempt("nodes", lambda: self._check_nodes(bao, leader))
        finally:
            self._lines.add(self._revoke(bao, leader))
        if tokens:  # its lifetime is known only now, because `revoke` renews a configured token
            self._lines.replace(evaluate_token(tokens[0], bao.lifetimes()))

    def _check_nodes(self, bao: Bao, leader: Leader) -> CheckLine:
        """Take the voters from the snapshot, since a least-privilege login may not list the members."""
        servers = self._reader.meta.servers if self._reader.meta else ()
        voters = [server.address for server in servers if server.suffrage == "Voter"]
        return evaluate_nodes(bao.nodes(), _list_members(bao, leader), leader, bao.route(leader), voters)

    def _collect_barrier(self, piece: bytes) -> None:
        if self._entries is None:
            return
        try:
            for path, value in self._entries.feed(piece):
                self._barriers.add(path, value)
        except ArchiveError:
            self._entries = None  # records of an unknown format do not stop a backup

    def _check_snapshot_and_seal(self, bao: Bao, leader: Leader) -> None:
        """Read the beginning of a snapshot, and add the check lines "snapshot" and "seal".

        Only a real snapshot shows that the login, the policy and the seal work.
        """
        samples: list[SnapshotSample] = []

        def check_snapshot() -> CheckLine:
            samples.append(self._sample_snapshot(bao, leader))
            return evaluate_capabilities(bao.capabilities(leader, [SNAPSHOT_PATH]), samples[0].leader_check)

        def check_seal() -> CheckLine:
            return evaluate_seal(bao.seal(leader), samples[0].seal_keys, is_complete=samples[0].is_complete)

        self._lines.attempt("snapshot", check_snapshot)
        if samples:
            self._lines.attempt("seal", check_seal)
        else:
            self._lines.skip(("seal",), "requires the beginning of a snapshot")

    def _sample_snapshot(self, bao: Bao, leader: Leader) -> SnapshotSample:
        """Read a snapshot until it ends or reaches `MAX_SNAPSHOT_BYTES`, and store nothing."""
        cancellation = self._context.cancellation
        reader = self._reader
        try:
            with cancellation.close_on_cancel(bao.interrupt):
                stream = bao.snapshot(leader)
        except UnknownTokenError as error:
            if self._method is AuthMethod.TOKEN:
                raise
            hint = (
                "the server just issued this token, but its role allows it only from other addresses "
                "(token_bound_cidrs)"
            )
            raise UnknownTokenError(error.doing, error.why, hint=hint) from error
        with closing(stream), cancellation.close_on_cancel(stream.close):
            for chunk in stream:
                cancellation.raise_if_cancelled()
                reader.feed(chunk)
                if reader.size >= MAX_SNAPSHOT_BYTES:
                    return SnapshotSample(
                        reader.seal_keys, is_complete=False, leader_check=stream.leader_check
                    )
        try:
            return SnapshotSample(
                reader.finish().inventory.seal_keys, is_complete=True, leader_check=stream.leader_check
            )
        except ArchiveTruncatedError as error:
            raise diagnose_truncation(error, bao, leader) from error

    def _revoke(self, bao: Bao, leader: Leader) -> CheckLine:
        """Revoke the login token. The leader is looked up again first, since it may have changed."""
        try:
            with suppress(LeaderError):  # the earlier leader may still accept the request
                leader = bao.find_leader()
            bao.revoke(leader)
        except BaoBackupError as error:
            return unrevoked_token_line(error)
        return passed_line("revoke", "the login leaves no token behind")


def _list_members(bao: Bao, leader: Leader) -> tuple[str, ...] | None:
    try:
        return bao.members(leader)
    except LeaderLostError:
        return None
