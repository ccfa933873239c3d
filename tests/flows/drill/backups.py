"""A backup of a real server with its keys, ready for a drill."""

import json
from base64 import b64decode

from tests.core.snapshot.archives import GENUINE
from tests.fakes.store import MemoryStore
from tests.flows.site import Listener, Time

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.executor.tasks.drill import generate_seal
from bao_backup.flows.barrier.unseal import unseal
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.drill.resealed_copy import DrillKeys
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.source import SnapshotSource

KEY = "default/prod/2020-11-22T02-00-00Z-00000002.snap"
FACTS = json.loads(GENUINE.with_name("snapshot.json").read_text())
UNSEAL_KEY = b64decode(FACTS["unseal_key"])
#: A secret in the backup. Each secret there has the field "value", with a different content.
CANARY = "secret/app/7"


def stored_backup(body: bytes | None = None) -> SnapshotSource:
    """Store `body`, by default the real snapshot, in a new in-memory store, and return it as a source."""
    store, clock = MemoryStore(), Time()
    store.create(KEY, GENUINE.read_bytes() if body is None else body)
    return SnapshotSource(store, store.head(KEY), RunContext(clock, Cancellation(clock), Listener()))


def drill_keys(source: SnapshotSource, key: bytes = UNSEAL_KEY) -> DrillKeys:
    """Return the keys for a drill: the unsealed backup, and a generator of seals for the drill's copy."""
    aes = load_aes_gcm()
    opened = unseal(source, lambda _barrier: LocalSealKey([key], aes), aes)
    return DrillKeys(opened, generate_seal)
