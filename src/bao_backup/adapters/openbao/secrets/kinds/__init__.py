"""The engine types that can be restored in addition to KV, policies and auth roles.

Each has a module here and an entry in `KINDS`. Start with their base classes in `../engine_parts.py`.
`core/secrets/api_paths.py` provides their paths for `secrets list` and `history`.
"""

from collections.abc import Mapping

from bao_backup.adapters.openbao.secrets.engine_parts import EngineKind
from bao_backup.adapters.openbao.secrets.kinds.database import DATABASE
from bao_backup.adapters.openbao.secrets.kinds.pki import PKI
from bao_backup.adapters.openbao.secrets.kinds.ssh import SSH
from bao_backup.adapters.openbao.secrets.kinds.transit import TRANSIT

#: By the type of the engine.
KINDS: Mapping[str, EngineKind] = {
    "database": DATABASE,
    "pki": PKI,
    "ssh": SSH,
    "transit": TRANSIT,
}
