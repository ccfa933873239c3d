"""Damaged backups need no more memory than good ones, however large and however many they are."""

import gc
import random
import tracemalloc
import zlib
from contextlib import contextmanager
from functools import cache, partial
from hashlib import sha256
from types import SimpleNamespace

import msgspec
import pytest
from pyrage import x25519
from tests.core.snapshot.archives import END, parts, state_of, tar_of
from tests.fakes.store import MemoryStore
from tests.flows.site import EARLIER, PREFIX, Site
from tests.flows.targets.test_copy import backups_in

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import Encryption, encode_receipt
from bao_backup.core.errors.configuration import NotASnapshotError
from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError, StoredDiffersError
from bao_backup.flows.barrier.entries import RecordStream
from bao_backup.flows.storage.read import read_receipt
from bao_backup.flows.targets.copy import CopyFlow
from bao_backup.flows.targets.failover import BackupCopy, FailoverCopies, read_with_failover
from bao_backup.flows.transfer.age import encrypt
from bao_backup.flows.verify.reader import read_contents
from bao_backup.flows.verify.source import DamageRecorder, SnapshotSource
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.wiring import load_identities

CHUNK = 256 << 10
SIZE = 96 * CHUNK
#: A few chunks, and the first MiB that is searched for a foreign format.
BOUND = 32 * CHUNK


class StreamingStore(MemoryStore):
    """Returns each chunk in a new buffer, as a real store does."""

    def get(self, key, **options):
        body = self.bodies.get(key)
        if body is None:
            return super().get(key, **options)
        return (body[start : start + CHUNK] for start in range(0, len(body), CHUNK))

    def add(self, key, body):
        self.bodies = {**self.bodies, key: body}
        return self.put(key, iter([body]))

    bodies = {}  # noqa: RUF012 - `add` replaces it


@contextmanager
def measured():
    """Measure the peak and the remaining memory of the block, without help from the cycle collector."""
    memory = SimpleNamespace()
    gc.disable()
    tracemalloc.start()
    try:
        yield memory
        memory.left, memory.peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        gc.enable()


@cache
def state(size=SIZE):
    value = random.Random(1).randbytes(4096)
    return state_of((b"logical/x/%06d" % number, value) for number in range(size // len(value)))


def tar(body):
    return tar_of(parts(body).items()) + END


def packed(data):
    return zlib.compress(data, 0, wbits=31)


def good(size=SIZE):
    return packed(tar(state(size)))


def overwritten(data, offset, new):
    return data[:offset] + new + data[offset + len(new) :]


DAMAGE = {
    "zeros early": (lambda: overwritten(good(), CHUNK, bytes(CHUNK)), ArchiveError),
    "truncated": (lambda: good()[:-CHUNK], ArchiveTruncatedError),
    "bad gzip": (lambda: overwritten(good(), 10, b"\x07"), ArchiveError),
    "bad tar": (lambda: packed(overwritten(tar(state()), 1024, b"x")), ArchiveError),
    "bad record": (lambda: packed(overwritten(tar(state()), 1536, b"\xff" * 16)), ArchiveError),
    "unknown records": (lambda: packed(tar(b"\x02\xff\xff" + state())), NotASnapshotError),
    "trailing garbage": (lambda: good(CHUNK) + state(), ArchiveError),
}


@pytest.fixture
def source_of(tmp_path):
    """Return a function that stores a snapshot without a receipt. `spoil` changes the stored bytes."""
    identity = x25519.Identity.generate()
    file = tmp_path / "identity"
    file.write_text(str(identity))
    file.chmod(0o600)
    context = Site().context._replace(identities=load_identities([str(file)]))

    def store_snapshot(body, *, encrypted, spoil=bytes):
        if encrypted:
            body = b"".join(encrypt([body], [str(identity.to_public())]))
        store = StreamingStore()
        return SnapshotSource(store, store.add(EARLIER + ".age" * encrypted, spoil(body)), context)

    return store_snapshot


def read_records(source):
    for _ in RecordStream(source):
        pass


@pytest.mark.parametrize("encrypted", [False, True], ids=["plain", "encrypted"])
@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_snapshot_without_a_receipt_is_refused_in_bounded_memory(source_of, damage, encrypted):
    build, error = DAMAGE[damage]
    source = source_of(build(), encrypted=encrypted)
    with measured() as memory, pytest.raises((error, ArchiveError) if encrypted else error):
        read_records(source)
    assert memory.peak < BOUND


@pytest.mark.parametrize(
    "spoil",
    [lambda body: overwritten(body, CHUNK, bytes(9)), lambda body: body[:-CHUNK], lambda body: body + body],
    ids=["bad chunk", "truncated", "trailing garbage"],
)
def test_a_damaged_age_file_is_refused_in_bounded_memory(source_of, spoil):
    source = source_of(good(), encrypted=True, spoil=spoil)
    with measured() as memory, pytest.raises(ArchiveError):
        read_contents(source)
    assert memory.peak < BOUND


def test_an_encrypted_backup_that_is_damaged_before_its_last_chunk_is_marked(source_of):
    """The second read must reach the end of the object, although the decryption stops early."""
    source = source_of(good(4 * CHUNK), encrypted=True)
    store, key = source.store, source.stored.key
    body = store.bodies[key]
    receipt = receipt_for(key, body, Encryption(recipients=(), snapshot_size=1, snapshot_sha256="0" * 64))
    store.create(receipt_key(key), encode_receipt(receipt))
    stored = store.add(key, overwritten(body, CHUNK, bytes(9)))
    with pytest.raises(StoredDiffersError):
        read_contents(SnapshotSource(store, stored, source.context, receipt, DamageRecorder()))
    assert [backup.damaged for backup in backups_in(store)] == [True]


def receipt_for(key, body, encryption=None):
    receipt = read_receipt(Site().store, EARLIER)
    return msgspec.structs.replace(
        receipt, encryption=encryption, key=key, size=len(body), sha256=sha256(body).hexdigest()
    )


def damaged_backups(count):
    """Return a run's context, and a store whose backups were damaged after their receipts were written."""
    site, store, body = Site(), StreamingStore(), good(4 * CHUNK)
    for number in range(count):
        key = f"{PREFIX}/2020-11-21T01-00-00Z-{number:08}.snap"
        store.add(key, overwritten(body, 2 * CHUNK, bytes(CHUNK)))
        store.create(receipt_key(key), encode_receipt(receipt_for(key, body)))
    return site.context, store


@pytest.mark.parametrize(
    "run",
    [
        lambda context, store: VerifyFlow("default", "prod", store, context).verify_all(backups_in(store)),
        lambda context, store: CopyFlow(store, MemoryStore(), context).copy_all(backups_in(store)),
    ],
    ids=["verify", "copy"],
)
def test_the_failures_of_many_backups_leave_no_chunks_behind(run):
    context, store = damaged_backups(20)
    with measured() as memory:
        verdicts = list(run(context, store))
    assert [verdict.reason for verdict in verdicts] == [ArchiveError.reason] * 20
    assert memory.left < 4 * CHUNK


def test_the_abandoned_copies_of_many_backups_leave_no_chunks_behind(source_of):
    sources = {
        "primary": source_of(overwritten(good(4 * CHUNK), CHUNK, bytes(CHUNK)), encrypted=False),
        "spare": source_of(good(CHUNK), encrypted=False),
    }
    original, spare = (BackupCopy(SimpleNamespace(name=name), None) for name in sources)
    backups = [FailoverCopies(original, [spare]) for _ in range(20)]

    def read(copies):
        return read_contents(copies.open(lambda copy: sources[copy.target.name]))

    with measured() as memory:
        sizes = [read_with_failover([copies], partial(read, copies)).size for copies in backups]
    assert sizes == [sources["spare"].stored.size] * 20
    assert memory.left < 4 * CHUNK
