"""The ports of the flows: one protocol for each external system, with the promises of every implementation.

Only types here: never an implementation, never a vendor's name. Each port has one conformance
suite in `tests/contracts`, which every adapter joins. `ports.runtime` is for managers and `ports.drill` for
restore drills: backups do not load them.
"""

from bao_backup.ports.bao import Bao, SnapshotStream
from bao_backup.ports.keys import SealKey
from bao_backup.ports.run import Clock, Detail, Reporter
from bao_backup.ports.store import Store

__all__ = [
    "Bao",
    "Clock",
    "Detail",
    "Reporter",
    "SealKey",
    "SnapshotStream",
    "Store",
]
