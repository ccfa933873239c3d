"""A cluster with new data, a bucket with a backup of its old data, and restores between them."""

from __future__ import annotations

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
    """A real archive of some kilobytes, another one for each number; `keys` says which keys decrypt it."""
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
    """In the form in which the cluster reports what it applied."""
    return hashlib.sha256(data).hexdigest()


def pieces(data: bytes) -> Iterator[bytes]:
    """In chunks of PIECE bytes."""
    return (data[start : start + PIECE] for start in range(0, len(data), PIECE))


class SmallChunks(MemoryStore):
    """A bucket that returns an object in many chunks."""

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        for chunk in super().get(key, etag=etag):
            yield from pieces(chunk)


class SmallPieces(RestoreFlow):
    """A backup of some kilobytes is many of them."""

    block = PIECE


class RestoreSite:
    """Three nodes with new data; a bucket with the old data at EARLIER, and a foreign backup at FOREIGN."""

    def __init__(self) -> None:
        self.clock = Time()
        #: Signs backups, also those before a restore; and whose signatures count for restores.
        self.signing_key: SigningKey | None = None
        self.trusted: Sequence[PublicKey] = ()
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
        """Make a proven backup of the cluster's current data, this many seconds after its slot."""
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
        """The backup at EARLIER is of a time with other unseal keys; by force it seals, or not yet."""
        self.old = snapshot(1, keys=2)
        for key in (EARLIER, receipt_key(EARLIER)):
            self.store.delete(key)
        self.cluster.archive = lambda: pieces(self.old)
        self.backup(EARLIER)
        self.cluster.archive = lambda: pieces(self.new)
        self.cluster.keys_differ = seals

    def settings(self, **changes: Any) -> RestoreSettings:
        """A restore of EARLIER, with a safety backup, and a new login for every restore."""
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
        """A restore that has not begun."""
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
        )
        return self.last

    def run(self, *faults: Any, **more: Any) -> CompletedRestore:
        """A whole restore, both halves."""
        with self.flow(*faults, **more) as flow:
            return flow.execute(flow.prepare())

    # --- what is there -------------------------------------------------------------------------

    def body(self, key: str) -> bytes:
        """An object of the bucket."""
        return b"".join(self.store.get(key))

    def data(self) -> str:
        """Which data the cluster has: "old", "new", or "?"."""
        now = b"".join(self.cluster.archive())
        return {self.old: "old", self.new: "new"}.get(now, "?")

    def way_back(self) -> list[str]:
        """The safety backups that are proven; each has to be the new data."""
        backups = build_catalog(self.store.list(PREFIX), PREFIX)
        keys = [backup.key for backup in backups if backup.kind == PRE_RESTORE_KIND and backup.proven]
        for key in keys:
            assert self.body(key) == self.new
            assert read_receipt(self.store, key).sha256 == sha256(self.new)
        return keys

    def check(self, *, data: str, submissions: int, safety: bool) -> None:
        """The server's data, how often a snapshot was sent, and whether there is a way back."""
        assert submissions <= 1, "never submit twice"
        assert self.last is not None
        assert (self.data(), self.cluster.submissions) == (data, submissions)
        assert self.cluster.applied == ([sha256(self.old)] if data == "old" else [])
        assert self.way_back() == ([self.last.safety_key] if safety else [])
        assert self.body(EARLIER) == self.old
        assert self.cluster.tokens == {}, "no login is left behind"

    def slow(self, *faults: BaoFault, seconds: float = 1) -> MemoryBao:
        """A cluster at which every call takes this long."""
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
    """This many hours into the day of the backups."""
    return datetime(2020, 11, 22, tzinfo=UTC) + timedelta(hours=count)
