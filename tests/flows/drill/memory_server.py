"""An in-memory server for drills. Like a real one, it decrypts the loaded snapshot with the given key."""

import os
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from types import MappingProxyType
from typing import Any

from tests.fakes.store import MemoryStore
from tests.flows.drill.backups import drill_keys, stored_backup
from tests.flows.site import Listener, Time

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.barrier.reseal import ShamirSeal, ShareScheme
from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.core.drill.server_choice import Release
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.errors.keys import KeysRefusedError, SecretNotInBackupError
from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.barrier.entries import read_until
from bao_backup.flows.barrier.reseal import reseal
from bao_backup.flows.barrier.unseal import Unsealed, unseal
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.get import read_mounts, read_secret
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports.drill import ServerProblem

DATA = "data"
#: The release of the test backup according to its own records, which OpenBao 2.4.4 wrote.
PEER = Release(product="OpenBao", version="2.0.0")


class MemoryDrillServer:
    """Implements both ports of a drill's server, `IsolatedServer` and `ServerSetup`.

    `faults` maps a call's name to a function that runs at its start. The second start is "start again".
    `loses` returns whether the server loses the record at a storage path.
    `lacks` holds the mount types that the server cannot serve.
    `ends_with` is the problem that `diagnose` returns after a failed request.
    """

    #: Free disk space in bytes. Like a real server, it seals itself and keeps its old data if the disk is
    #: full.
    free = 1 << 40

    def __init__(
        self,
        faults: Mapping[str, Callable[[], object]] = MappingProxyType({}),
        loses: Callable[[bytes], bool] = lambda _path: False,
        lacks: Collection[str] = (),
        ends_with: ServerProblem | None = None,
        program: Release = PEER,
    ) -> None:
        self.program = program
        #: The server's initial key, and the nonces of its seal.
        self._random = os.urandom(68)
        self._lacks = lacks
        self._ends_with = ends_with
        self._faults = faults
        self._loses = loses
        self.closed = False
        self._store = MemoryStore()
        self._state = NodeState.UNREACHABLE
        self._unsealed: Unsealed | None = None
        self._logged_in = False

    def start(self) -> None:
        self._begin("start again" if self._data else "start")
        self._unsealed, self._logged_in = None, False
        self._state = NodeState.SEALED if self._data else NodeState.NOT_INITIALISED

    def stop(self) -> None:
        self._state = NodeState.UNREACHABLE

    def diagnose(self, *, request_failed: bool) -> ServerProblem | None:
        return self._ends_with if request_failed else None

    def free_bytes(self) -> int:
        return self.free

    def read_log(self) -> str:
        return "the log"

    def close(self) -> None:
        self.closed = True
        self.stop()

    def state(self) -> NodeState:
        return self._state

    def initialise(self) -> bytes:
        self._begin("initialise", NodeState.NOT_INITIALISED)
        self._state, self._logged_in = NodeState.ACTIVE, True
        return self._random[:32]

    def unseal(self, key: bytes) -> None:
        self._begin("unseal", NodeState.SEALED)
        if not self._data and key == self._random[:32]:
            self._state = NodeState.ACTIVE
            return
        aes = load_aes_gcm()
        try:
            self._unsealed = unseal(self._source(), lambda _barrier: LocalSealKey([key], aes), aes)
        except KeysRefusedError as error:
            raise DrillFailedError("unseal the drill's server", error.why) from error
        self._state = NodeState.ACTIVE

    def log_in(self, key: bytes) -> None:
        self._begin("log_in", NodeState.ACTIVE)
        self._logged_in = bool(key)

    def load(self, chunks: Iterator[bytes], size: int) -> None:
        self._begin("load", NodeState.ACTIVE)
        data = b"".join(chunks)
        assert len(data) == size
        if size < self.free:
            self._store.create(DATA, data)
        self._state = NodeState.SEALED

    def snapshot(self) -> Generator[bytes]:
        self._begin("snapshot", NodeState.ACTIVE)
        if not self._data:  # any data that the initial key can decrypt
            source = stored_backup()
            seal = ShamirSeal(ShareScheme(shares=1, threshold=1), self._random, load_aes_gcm())
            yield from reseal(source, drill_keys(source).unsealed, seal).chunks
            return
        records = [each for each in read_until(self._source(), b"\xff") if not self._loses(each[0])]
        yield from build_archive(records)

    def probe_mount(self, mount: Mount) -> str:
        self._begin("probe_mount", NodeState.ACTIVE)
        assert self._unsealed is not None
        tables = read_mounts(self._source(), self._unsealed.keyrings, everywhere=True)
        served = mount in {*tables.mounts, *tables.auth_mounts} and mount.type not in self._lacks
        return "" if served else "404, no handler for route"

    def read_secret(self, mount: Mount, name: str) -> Mapping[str, Any] | None:
        self._begin("read_secret", NodeState.ACTIVE)
        assert self._unsealed is not None
        try:
            return read_secret(self._source(), self._unsealed.keyrings, mount, name).data
        except SecretNotInBackupError:
            return None

    @property
    def _data(self) -> bytes:
        return b"".join(self._store.get(DATA)) if list(self._store.list("")) else b""

    def _source(self) -> SnapshotSource:
        clock = Time()
        context = RunContext(clock, Cancellation(clock), Listener())
        return SnapshotSource(self._store, self._store.head(DATA), context)

    def _begin(self, call: str, needed: NodeState | None = None) -> None:
        if needed not in (None, self._state):
            raise DrillFailedError("ask the drill's server", f"it is {self._state}")
        self._faults.get(call, lambda: None)()
