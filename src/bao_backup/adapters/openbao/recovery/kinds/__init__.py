"""The kinds of engines that are restorable beside KV, policies and roles: one file and one line each.

`kind.py` has their interface. `core/recovery/names.py` makes `secrets list` and `history` know their paths.
"""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.adapters.openbao.recovery.kind import Kind
from bao_backup.adapters.openbao.recovery.kinds.database import DATABASE
from bao_backup.adapters.openbao.recovery.kinds.pki import PKI
from bao_backup.adapters.openbao.recovery.kinds.ssh import SSH
from bao_backup.adapters.openbao.recovery.kinds.transit import TRANSIT

#: By the type of the engine.
KINDS: Mapping[str, Kind] = {
    "database": DATABASE,
    "pki": PKI,
    "ssh": SSH,
    "transit": TRANSIT,
}
