"""Tracks the leader of the cluster during a restore, and finds it again when it changes."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import TypeVar

from msgspec.structs import replace

from bao_backup.core.errors.server import LeaderError, LeaderLostError
from bao_backup.core.restore.health import HealthSample
from bao_backup.core.restore.preconditions import no_leader_error
from bao_backup.core.server.nodes import Leader
from bao_backup.flows.leader import LeaderRetryPolicy, wait_for_leader
from bao_backup.flows.restore.login import RestoreLogin
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao

T = TypeVar("T")
GIB = 1024**3


class RestoreRetryPolicy(LeaderRetryPolicy, frozen=True, kw_only=True):
    """How often and how long a restore retries, in seconds. The run's deadline limits everything."""

    #: New servers get no leader by waiting. But a load balancer may have picked one replaced node.
    uninitialized_wait: float = 10.0
    #: For each step before the submission.
    attempts: int = 3
    #: The time to wait for a settled leader after the submission: a minimum, and more for each GiB of the
    #: state. A slow disk needs much more than the idle machine of docs/explanation/benchmarks.md.
    settle_wait: float = 600.0
    settle_wait_per_gib: float = 300.0
    #: The time for new nodes to join a restored leader, with `settle_wait_per_gib` on top. With an automatic
    #: seal it is shorter, since a node may stay sealed until the leader is restarted.
    join_wait: float = 90.0
    automatic_join_wait: float = 15.0

    def joining(self, size: int, *, automatic: bool) -> float:
        """The time to wait for new nodes to join, from the size of the snapshot's state in bytes."""
        least = self.automatic_join_wait if automatic else self.join_wait
        return least + self.settle_wait_per_gib * size / GIB

    def settling(self, size: int) -> float:
        """The time to wait for a settled leader, from the size of the snapshot's state in bytes."""
        return self.settle_wait + self.settle_wait_per_gib * (size // GIB)


class RestoreServer:
    """The cluster of a restore, with its leader and the login.

    Attributes:
        bao: the cluster.
        login: the login to it.
        retry_policy: how often and how long to try.
    """

    def __init__(self, bao: Bao, context: RunContext, retry_policy: RestoreRetryPolicy) -> None:
        self.bao = bao
        self.login = RestoreLogin(bao)
        self.retry_policy = retry_policy
        self._context = context
        self._leader: Leader | None = None

    def find_leader(self) -> Leader:
        """Wait for a leader. If a person must act, the LeaderError says what to do."""
        policy = self.retry_policy
        if self._leader is not None:  # then the addresses are right, and the cluster exists
            policy = replace(policy, refused_wait=inf, uninitialized_wait=inf)
        try:
            leader = wait_for_leader(self.bao, self._context, policy, advise=self._advise, known=self._leader)
        except LeaderError as error:
            raise no_leader_error(self.bao.nodes(), error) from error
        self._leader = leader
        return leader

    def _advise(self, error: LeaderError) -> str:
        """What a person must do. For new servers, that is another restore."""
        if self._leader is None and error.uninitialized:
            return no_leader_error(self.bao.nodes(), error).hint
        return error.hint

    def sample(self) -> HealthSample:
        """The state of each node now."""
        return HealthSample(nodes=self.bao.nodes())

    def retry(self, act: Callable[[], T]) -> T:
        """Return the result of `act`. Call it again if the leader was lost: it must not change anything."""
        attempts = 1
        while True:
            try:
                return act()
            except LeaderLostError as error:
                if attempts >= self.retry_policy.attempts:
                    raise
                self._context.reporter.report(f"the leader was lost ({error.why}); looking for it again")
                attempts += 1
                self._context.cancellation.wait(self.retry_policy.pause)
