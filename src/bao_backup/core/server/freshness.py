"""Decides from a snapshot's `meta.json` whether it holds the leader's data.

An OpenBao standby responds to a snapshot request with its own data, and so does a node that was removed from
Raft. Behind a load balancer, only the data shows which node responded
(docs/decisions/0029-load-balancers.md).
"""

from collections.abc import Callable, Iterable

from bao_backup.core.values import Value


class LeaderPosition(Value, frozen=True, kw_only=True):
    """The leader's position in the Raft log, from its own response to `sys/leader`."""

    applied: int
    #: The newest entry of its log. No node of the cluster has applied a later one.
    last: int
    #: Its host and port in the Raft configuration. Empty if the server redacts addresses.
    raft_address: str = ""

    def is_missing_from(self, members: Iterable[str]) -> bool:
        """Whether the leader's Raft address is known, and is not among the addresses in `members`.

        This suggests that `members` are those of another cluster, but also happens if the leader's
        `cluster_addr` was changed.
        """
        return bool(self.raft_address) and self.raft_address not in members


class LeaderCheck(Value, frozen=True, kw_only=True, omit_defaults=False):
    """Whether a snapshot was shown to hold the leader's data."""

    #: The Raft index that the leader had applied just before the snapshot. None if it could not be read.
    index: int | None = None
    #: Why the index could not be read.
    problem: str = ""

    def describe(self) -> str:
        """Format the result for display."""
        return (
            f"not checked: {self.problem}"
            if self.index is None
            else f"up to Raft index {self.index} or later"
        )

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warning about a snapshot that was not checked."""
        if self.index is not None:
            return ()
        return (
            (
                f"could not read the leader's Raft index ({self.problem}), so the snapshot may contain a "
                "standby's stale data: allow GET /v1/sys/leader to reach the servers"
            ),
        )


def snapshot_index_problem(
    index: int, before: LeaderPosition, refetch_position: Callable[[], LeaderPosition]
) -> str:
    """Return why a snapshot at Raft `index` cannot hold the leader's data, or "" if the index is plausible.

    The index must lie between the leader's position `before` the snapshot request and its position now, which
    `refetch_position` reads only if necessary. A lower index means stale data, and a higher one another
    cluster. The cluster id cannot be compared instead, because it is encrypted in a snapshot. Another
    cluster's index lies in this range only by chance.
    """
    if index < before.applied:
        return f"its Raft index is {index}, but the leader had applied {before.applied}"
    if index > before.last and index > (last := refetch_position().last):
        return (
            f"it comes from another cluster: its Raft index is {index}, but the leader's log ends at {last}"
        )
    return ""
