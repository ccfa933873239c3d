"""The stream of a snapshot from a cluster in memory."""

import threading
from collections.abc import Iterator

from tests.fakes.server.cluster import MemoryCluster
from tests.fakes.server.fault import BaoFault, happen

from bao_backup.core.errors.server import SnapshotCutOffError, SnapshotStalledError
from bao_backup.core.server.freshness import LeaderCheck

CHUNK = 1 << 20


class MemorySnapshot:
    """The stream of one snapshot call. It breaks if its node stops leading."""

    def __init__(
        self, cluster: MemoryCluster, address: str, fault: BaoFault | None, stall_seconds: float
    ) -> None:
        self._cluster = cluster
        self._address = address
        self._fault = fault if fault is not None and fault.after is not None else None
        self._stall_seconds = stall_seconds
        self._closed = threading.Event()
        self._given = 0
        self.leader_check = LeaderCheck(index=cluster.applied_index)
        self.dropped = 0
        #: Set when the stream stalls, so that a test can continue.
        self.stalled = threading.Event()

    @property
    def closed(self) -> bool:
        """Whether the client has closed the stream."""
        return self._closed.is_set()

    def __iter__(self) -> Iterator[bytes]:
        """Yield chunks of at most 1 MiB, and raise the fault when it is due."""
        for chunk in self._chunks():
            if self._closed.is_set():
                raise self._cut_off("bao-backup closed the connection")
            if not self._cluster.leads(self._address):
                raise self._cut_off("the connection ended")
            self._given += len(chunk)
            yield chunk
        if self._fault is not None:  # the fault is due after the last byte
            self._cause(self._fault)

    def close(self) -> None:
        """Close the stream, from any thread. A blocked read ends at once."""
        self._closed.set()

    def _chunks(self) -> Iterator[bytes]:
        for part in self._cluster.archive():
            left = part
            while left:
                room = CHUNK if self._fault is None else min(CHUNK, (self._fault.after or 0) - self._given)
                if room <= 0 and self._fault is not None:
                    self._cause(self._fault)
                    continue
                yield bytes(left[:room])
                left = left[room:]

    def _cause(self, fault: BaoFault) -> None:
        self._fault = None
        if fault.stall:
            self.stalled.set()
            if not self._closed.wait(self._stall_seconds):
                why = f"no data for {self._stall_seconds:g} s, after {self._given} bytes"
                raise SnapshotStalledError(f"take a snapshot of {self._address}", why)
            raise self._cut_off("bao-backup closed the connection")
        happen(self._cluster, fault)

    def _cut_off(self, why: str) -> SnapshotCutOffError:
        doing = f"take a snapshot of {self._address}"
        return SnapshotCutOffError(doing, f"{why} after {self._given} bytes")
