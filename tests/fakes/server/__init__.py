"""An in-memory cluster behind the port `Bao`: several nodes, elections, restores, and faults as data.

The tests of flows use it because any call and any chunk can be made to fail. It uses no sockets or files, and
never replays recorded responses.
"""

from tests.fakes.server.bao import MemoryBao
from tests.fakes.server.cluster import MemoryCluster
from tests.fakes.server.fault import BaoFault, Method
from tests.fakes.server.snapshot import MemorySnapshot

from bao_backup.core.server.nodes import NodeState

__all__ = ["BaoFault", "MemoryBao", "MemoryCluster", "MemorySnapshot", "Method", "NodeState"]
