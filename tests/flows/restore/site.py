"""The set-up for restore tests: a cluster with new data, and a bucket with a backup of its old data."""

import hashlib
import json
import random
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Any, cast

from msgspec.structs import replace
from tests.fakes.server import BaoFault, MemoryBao, MemoryCluster
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.runs import run_to
from tests.flows.site import EARLIER, NODES, PIECE, PREFIX, Listener, Time

from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, receipt_key
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.restore.proposal import CompletedRestore
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.backup.run import BackupFlow
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.run import RestoreFlow
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.ports import Store

FOREIGN = "other/team/2020-11-20T01-00-00Z-00000007.snap"
QUICK = RestoreRetryPolicy(attempts=3, pause=0.001, leader_wait=5, settle_wait=60)
PLACE = BackupLocation(target=Target(bucket="bucket"), prefix=PREFIX)


@cache
def snapshot(
    number: int,
    *,
    version: str = "2.4.4",
    shares: int = 1,
    padding: int = 300,
    seal: bool = True,
    keys: int = 1,
) -> bytes:
    """Return a valid archive of a few kilobytes, which differs for each `number`.

    Archives with the same `keys` appear to have the same unseal keys.
    """
    rng = random.Random(number)

    def sealed() -> bytes:
        return b"\0\0\0\1\2" + rng.randbytes(40)

    config = {"type": "shamir", "secret_shares": shares, "secret_threshold": 1}
    records = [(b"logical/x/%d" % each, sealed()) for each in range(padding)]
    records.append((b"core/versions/" + version.encode(), sealed()))
    records.append((b"core/hsm/barrier-unseal-keys", b"\x0a" + random.Random(keys).randbytes(48)))
    if seal:
        records.append((b"core/seal-config", json.dumps(config).encode()))
    return b"".join(build_archive(sorted(records), index=number, term=2, level=1))


def sha256(data: bytes) -> str:
    """Return the hex digest of `data`, the form in which the cluster records applied snapshots."""
    return hashlib.sha256(data).hexdigest()


def pieces(data: bytes) -> Iterator[bytes]:
    """Split `data` into chunks of PIECE bytes."""
    return (data[start : start + PIECE] for start in range(0, len(data), PIECE))


class SmallChunks(MemoryStore):
    """A bucket that returns an object in many chunks."""

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        for chunk in super().get(key, etag=etag):
            yield from pieces(chunk)


class SmallPieces(RestoreFlow):
    """A restore flow with a small block size, so that even a small backup has many blocks."""

    block = PIECE


class RestoreSite:
    """Three nodes with new data; a bucket with the old data at EARLIER, and a foreign backup at FOREIGN."""

    def __init__(self) -> None:
        self.clock = Time()
        #: The key that signs backups, including safety backups, and the keys that restores trust.
        self.signing_key: SigningKey | None = None
        self.trusted: Sequence[PublicKey] = ()
        #: The backups in the cluster's other targets.
        self.listed = ()
        self.stop = Cancellation(self.clock)
        self.reporter = Listener()
        self.store = SmallChunks(now=self.clock.now)
        self.old, self.new = snapshot(1), snapshot(2)
        self.cluster = MemoryCluster(lambda: pieces(self.old), NODES)
        self.backup(EARLIER)
        self.backup(FOREIGN)
        self.cluster.archive = lambda: pieces(self.new)
        self.cluster.forgets_tokens = True
        self.bao = MemoryBao(self.cluster)
        self.faulty: FaultyStore = FaultyStore(self.store)
        self.safety: FaultyStore = FaultyStore(self.store)
        self.last: RestoreFlow | None = None

    def backup(self, key: str, *, after: float = 0) -> None:
        """Take a backup of the cluster's current data, `after` seconds after its slot."""
        clock = Time()
        clock.pass_(after)
        BackupFlow(
            run_to(key),
            bao=MemoryBao(self.cluster),
            store=self.store,
            context=RunContext(clock, Cancellation(clock), Listener()),
            signing_key=self.signing_key,
        ).take()

    def of_other_keys(self, *, seals: bool = True) -> None:
        """Replace the backup at EARLIER with one that was taken under other unseal keys.

        If `seals` is true, the server seals itself when that backup is restored by force.
        """
        self.old = snapshot(1, keys=2)
        for key in (EARLIER, receipt_key(EARLIER)):
            self.store.delete(key)
        self.cluster.archive = lambda: pieces(self.old)
        self.backup(EARLIER)
        self.cluster.archive = lambda: pieces(self.new)
        self.cluster.keys_differ = seals

    def settings(self, **changes: Any) -> RestoreSettings:
        """Return the settings for restoring EARLIER with a safety backup and a JWT login, plus `changes`."""
        auth = Auth(method=AuthMethod.JWT, role="restore")
        settings = RestoreSettings(
            namespace="default",
            name="prod",
            uid="uid",
            bao=ServerAccess(connection=ConnectionSpec(addresses=NODES), auth=auth),
            choice=BackupChoice(key=EARLIER),
            source=PLACE,
            safety=PLACE,
        )
        return replace(settings, **changes)

    def flow(
        self,
        store_faults: Iterable[Fault] = (),
        bao_faults: Iterable[BaoFault] = (),
        *,
        safety_faults: Iterable[Fault] = (),
        bao: MemoryBao | None = None,
        store: Readable | None = None,
        retry: RestoreRetryPolicy = QUICK,
        login: ServerAccess | None = None,
        **changes: Any,
    ) -> RestoreFlow:
        """Return a restore flow that has not started yet. `changes` apply to its settings."""
        settings = self.settings(**changes)
        if login is not None:
            settings = replace(settings, bao=login)
        self.bao = bao or MemoryBao(self.cluster, bao_faults, stall_seconds=0.05)
        self.faulty = FaultyStore(cast("Store", store or self.store), store_faults)
        self.safety = FaultyStore(self.store, safety_faults)
        self.last = SmallPieces(
            settings,
            bao=self.bao,
            source=self.faulty,
            safety=self.safety if settings.safety else None,
            context=RunContext(self.clock, self.stop, self.reporter),
            retry=retry,
            signing_key=self.signing_key,
            trusted=self.trusted,
            listed=self.listed,
        )
        return self.last

    def run(self, *faults: Any, **more: Any) -> CompletedRestore:
        """Prepare and execute a restore, and return its result. Takes the arguments of `flow`."""
        with self.flow(*faults, **more) as flow:
            return flow.execute(flow.prepare())

    # --- inspecting the state ------------------------------------------------------------------

    def body(self, key: str) -> bytes:
        """Return the content of an object in the bucket."""
        return b"".join(self.store.get(key))

    def data(self) -> str:
        """Return which data the cluster has: "old", "new" or "?"."""
        now = b"".join(self.cluster.archive())
        return {self.old: "old", self.new: "new"}.get(now, "?")

    def way_back(self) -> list[str]:
        """Return the keys of the safety backups with a receipt, and assert that they hold the new data."""
        backups = build_catalog(self.store.list(PREFIX), PREFIX)
        keys = [backup.key for backup in backups if backup.kind == PRE_RESTORE_KIND and backup.proven]
        for key in keys:
            assert self.body(key) == self.new
            assert read_receipt(self.store, key).sha256 == sha256(self.new)
        return keys

    def check(self, *, data: str, submissions: int, safety: bool) -> None:
        """Assert the server's data, the number of submissions, and whether a safety backup exists.

        Also asserts that the backup is unchanged, and that no login token is left.
        """
        assert submissions <= 1, "never submit twice"
        assert self.last is not None
        assert (self.data(), self.cluster.submissions) == (data, submissions)
        assert self.cluster.applied == ([sha256(self.old)] if data == "old" else [])
        assert self.way_back() == ([self.last.safety_key] if safety else [])
        assert self.body(EARLIER) == self.old
        assert self.cluster.tokens == {}, "no login is left behind"

    def slow(self, *faults: BaoFault, seconds: float = 1) -> MemoryBao:
        """Return a client whose `nodes` and `find_leader` calls each advance the clock by `seconds`."""
        site = self

        class Slow(MemoryBao):
            def nodes(self) -> Any:
                site.clock.pass_(seconds)
                return super().nodes()

            def find_leader(self) -> Any:
                site.clock.pass_(seconds)
                return super().find_leader()

        return Slow(self.cluster, faults, stall_seconds=0.05)


def hours(count: float) -> datetime:
    """Return the time `count` hours after midnight on the day of the backups."""
    return datetime(2020, 11, 22, tzinfo=UTC) + timedelta(hours=count)
