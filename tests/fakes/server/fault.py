"""Faults of calls, as data."""

from __future__ import annotations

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
    """The fault of one call of one method, or of the stream that it begins.

    Without `after`, the call itself fails before it has any effect. With it, the stream fails after this
    number of bytes.
    """

    method: Method
    #: The first failing call of this method, from 1, and how many fail in a row.
    call: int = 1
    times: int = 1
    #: For a restore with `after`, None means RestoreCutOffError, or RestoreUnknownError after the last byte.
    error: BaseException | None = None
    #: Only for "snapshot" and "restore": the stream fails after this number of bytes. A restore that has sent
    #: all bytes gets no answer, and the server does not apply it.
    after: int | None = None
    #: Only with `after`: the stream stalls, until the timeout or until it is closed.
    stall: bool = False
    #: The call takes effect, but its answer is lost. For a restore without `error`, this is
    #: RestoreUnknownError, and the snapshot is applied.
    lost_answer: bool = False
    #: The new leader's address from now on. "": none.
    elects: str | None = None


def happen(cluster: MemoryCluster, fault: BaoFault) -> None:
    """Cause the fault: first the election, then the error."""
    if fault.elects is not None:
        cluster.elect(fault.elects)
    if fault.error is not None:
        raise fault.error
