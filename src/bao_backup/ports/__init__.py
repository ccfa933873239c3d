"""The ports that flows use: one protocol for each external system, with the contract of its adapters.

This package holds only types: no implementations, and no vendor names. Each port has one conformance suite in
`tests/contracts`, which every adapter must pass. Start with `store` and `bao`. `runtime` is for managers and
`drill` for restore drills: backups do not load them.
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
