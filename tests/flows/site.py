"""A fake cluster, a bucket that holds an earlier backup, and helpers to run the backup flow on them."""

import random
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from functools import cache

import msgspec
from tests.core.snapshot.archives import prove
from tests.fakes.server import BaoFault, MemoryBao, MemoryCluster
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.runs import run_to

from bao_backup.core.attestations.statement import SigningKey
from bao_backup.core.catalog.backups import StoredBackup, VerifyLevel
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import parse_attestation_key, parse_history_key, parse_key, receipt_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.retention.plan import Plan
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.backup.run import BackupFlow, CompletedBackup, RetryPolicy
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.retention.plan import build_justified_plan
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao, Store

PREFIX = "default/prod"
EARLIER = f"{PREFIX}/2020-11-22T01-00-00Z-00000001.snap"
KEY = f"{PREFIX}/2020-11-22T02-00-00Z-00000002.snap"
SLOT = datetime(2020, 11, 22, 2, tzinfo=UTC)
NODES = ("https://bao-0:8200", "https://bao-1:8200", "https://bao-2:8200")
QUICK = RetryPolicy(attempts=3, pause=0.001, leader_wait=5)
#: The size in bytes of each chunk of a snapshot stream.
PIECE = 512


@cache
def snapshot(number: int) -> bytes:
    """Return a valid snapshot archive of a few kilobytes, different for each number."""
    rng = random.Random(number)
    records = [(b"logical/x/%d" % each, rng.randbytes(40)) for each in range(300)]
    return b"".join(build_archive(records, index=number, term=2, level=1))


class Time:
    """A clock that only a test advances."""

    def __init__(self) -> None:
        self._passed = timedelta()

    def pass_(self, seconds: float) -> None:
        """Advance the clock by `seconds`."""
        self._passed += timedelta(seconds=seconds)

    def now(self) -> datetime:
        return SLOT + timedelta(seconds=7) + self._passed

    def monotonic(self) -> float:
        return 1000 + self._passed.total_seconds()


class Listener:
    """Records progress messages, and can run a callback at a given byte count or message prefix."""

    def __init__(self) -> None:
        self.words: list[str] = []
        self.at_bytes: tuple[int, Callable[[], object]] | None = None
        self.at_words: tuple[str, Callable[[], object]] | None = None

    def report(self, message: str) -> None:
        self.words.append(message)
        if self.at_words is not None and message.startswith(self.at_words[0]):
            self.at_words[1]()

    def progress(self, size: int, total: int | None = None) -> None:  # noqa: ARG002 - the port's
        if self.at_bytes is not None and size >= self.at_bytes[0]:
            act, self.at_bytes = self.at_bytes[1], None
            act()

    def waiting(self, peer: str) -> None:
        """Do nothing, since the tests need only the messages."""


class Site:
    """Three nodes, and a bucket that holds a good backup from an hour ago."""

    def __init__(self, *, earlier: bool = True) -> None:
        """With `earlier=False`, the bucket starts empty."""
        self.clock = Time()
        self.archive = snapshot(1)
        self.cluster = MemoryCluster(lambda: _pieces(self.archive), NODES)
        self.store = MemoryStore(now=self.clock.now)
        self.reporter = Listener()
        self.stop = Cancellation(self.clock)
        self.bao: Bao = MemoryBao(self.cluster)
        #: The key with which runs sign their receipts.
        self.signing_key: SigningKey | None = None
        self.faulty = FaultyStore(self.store)
        if earlier:
            for key, body in _earlier_backup().items():
                self.store.create(key, body)
            self.earlier = self.body(EARLIER)
        self.archive = snapshot(2)
        self.reporter.words.clear()

    def flow(
        self,
        store_faults: Iterable[Fault] = (),
        bao_faults: Iterable[BaoFault] = (),
        *,
        key: str = KEY,
        verify: VerifyLevel = VerifyLevel.HEAD,
        store: Store | None = None,
        bao: Bao | None = None,
        retry: RetryPolicy = QUICK,
        known_backup: str = "",
        recipients: tuple[str, ...] = (),
    ) -> BackupFlow:
        """Return a backup flow with the given faults, ready to start."""
        self.faulty = FaultyStore(store or self.store, store_faults)
        self.bao = bao or MemoryBao(self.cluster, bao_faults, stall_seconds=0.05)
        name = parse_key(key, PREFIX)
        slot = name.taken if name is not None else SLOT
        order = run_to(
            key,
            slot=slot,
            verify=verify,
            earlier=known_backup,
        )
        order = msgspec.structs.replace(order, target=order.target.encrypting_to(recipients))
        return BackupFlow(
            order,
            bao=self.bao,
            store=self.faulty,
            context=self.context,
            retry=retry,
            signing_key=self.signing_key,
        )

    @property
    def context(self) -> RunContext:
        """Build a new context for each run, since a test may replace `stop` between runs."""
        return RunContext(self.clock, self.stop, self.reporter)

    def run(self, **more: object) -> CompletedBackup:
        """Take a backup without any injected fault."""
        return self.flow(**more).take()  # type: ignore[arg-type] # the same as flow takes

    # --- inspecting the store ------------------------------------------------------------------

    def visible(self) -> list[str]:
        """Return the keys of all visible objects except history records."""
        return [stored.key for stored in self.store.list("") if not parse_history_key(stored.key, PREFIX)]

    def history(self) -> list[str]:
        """Return the keys of the history records."""
        return [stored.key for stored in self.store.list("") if parse_history_key(stored.key, PREFIX)]

    def body(self, key: str) -> bytes:
        """Return the contents of an object."""
        return b"".join(self.store.get(key))

    def lose(self, key: str) -> None:
        """Delete a snapshot and its receipt."""
        self.store.delete(receipt_key(key))
        self.store.delete(key)

    def check(self) -> None:
        """Assert that every visible snapshot is complete, and that each receipt matches its snapshot.

        Also assert that the earlier backup is unchanged, and that there are no foreign objects.
        """
        assert self.body(EARLIER) == self.earlier
        bodies = {}
        for key in self.visible():
            if parse_key(key, PREFIX) is not None:
                bodies[key] = prove(self.body(key))
        visible = [key for key in self.visible() if parse_attestation_key(key) is None]
        receipts = [key for key in visible if key.endswith(".json")]
        assert len(bodies) + len(receipts) == len(visible)
        for key in receipts:
            body = bodies.get(key.removesuffix(".json"))
            assert body is not None, "a receipt without its body"
            receipt = decode_receipt(self.body(key), key.removesuffix(".json"))
            assert (receipt.size, receipt.sha256, receipt.members) == (body.size, body.sha256, body.members)

    def catalogue(self) -> tuple[StoredBackup, ...]:
        """Return the cluster's backups, newest first."""
        return build_catalog(self.store.list(PREFIX), PREFIX)

    def proven(self) -> set[str]:
        """Return the keys of the backups that have a receipt."""
        return {backup.key for backup in self.catalogue() if backup.proven}


@cache
def _earlier_backup() -> Mapping[str, bytes]:
    """Return the objects that the run an hour ago wrote. They are built once and shared by all sites."""
    site = Site(earlier=False)
    site.run(key=EARLIER)
    return {key: site.body(key) for key in site.visible()}


def _pieces(data: bytes) -> Iterator[bytes]:
    return (data[start : start + PIECE] for start in range(0, len(data), PIECE))


def plan_of(store: Store, policy: RetentionPolicy, now: datetime) -> Plan:
    """Return the justified retention plan for the backups of the site's cluster."""
    return build_justified_plan(store, build_catalog(store.list(PREFIX), PREFIX), policy, now).plan
