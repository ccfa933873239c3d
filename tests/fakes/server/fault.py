"""Faults to inject into calls to the in-memory cluster, described as data."""

from dataclasses import dataclass
from typing import Literal

from tests.fakes.server.cluster import MemoryCluster

Method = Literal[
    "find_leader",
    "login",
    "snapshot",
    "revoke",
    "capabilities",
    "seal",
    "server_time",
    "nodes",
    "look_up_token",
    "write_marker",
    "has_marker",
    "members",
    "restore",
]


@dataclass(frozen=True, kw_only=True)
class BaoFault:
    """A fault in a call of one method, or in the stream that the call starts.

    Without `after` and `lost_answer`, the call itself fails before it has any effect. With `after`, the
    stream fails after that many bytes.
    """

    method: Method
    #: The first failing call of this method, counted from 1, and how many fail in a row.
    call: int = 1
    times: int = 1
    #: For a restore with `after`, None means RestoreCutOffError, or RestoreUnknownError after the last byte.
    error: BaseException | None = None
    #: Only for "snapshot" and "restore": the stream fails after this many bytes. A restore that has sent all
    #: bytes gets no response, and the server does not apply it.
    after: int | None = None
    #: Only with `after`: the stream stalls, until the timeout or until it is closed.
    stall: bool = False
    #: The call takes effect, but its response is lost. A restore without `error` raises RestoreUnknownError,
    #: and the snapshot is applied.
    lost_answer: bool = False
    #: The address of the node that becomes the leader, or "" to leave the cluster without one.
    elects: str | None = None


def happen(cluster: MemoryCluster, fault: BaoFault) -> None:
    """Trigger the fault: first hold its election, then raise its error."""
    if fault.elects is not None:
        cluster.elect(fault.elects)
    if fault.error is not None:
        raise fault.error
