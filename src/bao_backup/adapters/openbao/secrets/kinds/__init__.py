"""The kinds of engines that are restorable beside KV, policies and roles: one file and one line each.

`kind.py` has their interface. `core/secrets/api_paths.py` gives their paths to `secrets list` and `history`.
"""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.adapters.openbao.secrets.kind import Kind
from bao_backup.adapters.openbao.secrets.kinds.database import DATABASE
from bao_backup.adapters.openbao.secrets.kinds.pki import PKI
from bao_backup.adapters.openbao.secrets.kinds.ssh import SSH
from bao_backup.adapters.openbao.secrets.kinds.transit import TRANSIT

#: By the type of the engine.
KINDS: Mapping[str, Kind] = {
    "database": DATABASE,
    "pki": PKI,
    "ssh": SSH,
    "transit": TRANSIT,
}
