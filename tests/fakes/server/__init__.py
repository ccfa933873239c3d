"""A cluster in memory behind the port `Bao`: several nodes, elections, restores, and faults as data.

Tests of flows use it, since every call and every chunk can fail. It uses no socket and no file, and never
replays recorded answers.
"""

from tests.fakes.server.bao import MemoryBao
from tests.fakes.server.cluster import MemoryCluster
from tests.fakes.server.fault import BaoFault, Method
from tests.fakes.server.snapshot import MemorySnapshot

from bao_backup.core.server.nodes import NodeState

__all__ = ["BaoFault", "MemoryBao", "MemoryCluster", "MemorySnapshot", "Method", "NodeState"]
