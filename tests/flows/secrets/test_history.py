"""The history of a secret among many backups: its requests, its memory, and its result on a bad day."""

import gc
import threading
import time
import tracemalloc
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.adapters.keys.sealed_snapshots import DATA_KEY, sealed_by
from tests.adapters.keys.stand_in import AWS_KEY, KeyService
from tests.cli.world import NO_METADATA_SERVICES, receipt_of
from tests.core.barrier.altered import altered, flipped, kv_folder, write_keys
from tests.core.barrier.test_genuine import KEY, RECORDS
from tests.fakes.store import MemoryStore
from tests.harness.age import key_pair

from bao_backup.adapters.keys.ed25519 import generate_key, read_public_key, read_signing_key
from bao_backup.api.operation import operation
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import Encryption, decode_receipt, encode_receipt
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.storage import ObjectArchivedError, StorageDeniedError, StorageThrottledError
from bao_backup.core.storage.settings import MIB, CredentialFiles
from bao_backup.executor.keys.source import KeySource
from bao_backup.executor.secrets.history import find_history
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.flows.attestations.signatures import sign_receipt
from bao_backup.flows.secrets import series
from bao_backup.flows.storage import prefetch
from bao_backup.flows.transfer.age import StreamMeter, encrypt
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import load_identities

FOLDER = "default/prod"
FULL = altered({})
EMPTIED = altered({path: None for path in RECORDS if path.startswith(kv_folder())})


class WatchedStore(MemoryStore):
    """Records its reads, and calls `before_read` with the key of each."""

    def __init__(self):
        super().__init__()
        self.reads = []
        self.before_read = lambda _key: None
        #: The next transfer of each of these objects has a wrong bit.
        self.spoiled = set()

    def get(self, key, *, etag=None):
        self.reads.append(key)
        self.before_read(key)
        if key in self.spoiled:
            self.spoiled.remove(key)
            return iter([flipped(b"".join(super().get(key)))])
        return (bytes(bytearray(chunk)) for chunk in super().get(key, etag=etag))

    def head(self, key):
        self.reads.append(key)
        self.before_read(key)
        return super().head(key)


class Bucket:
    """Signed and encrypted daily backups, and the keys that open them."""

    def __init__(self, folder):
        self.store = WatchedStore()
        self.keys = []
        self.warnings = []
        self.identity, self.recipient = key_pair(folder / "identity")
        self.key_source = KeySource(unseal_keys=(write_keys(folder / "unseal", KEY),))
        pair = generate_key()
        (folder / "signing").touch(0o600)
        (folder / "signing").write_bytes(pair.private)
        self._signing_key = read_signing_key(folder / "signing")
        self.trusted = (read_public_key(pair.public.decode(), "the test's key"),)

    def add(self, count, body=FULL, recipient=None, change=bytes):
        """Store backups of `body`. `change` alters each object after its receipt was made."""
        recipients = (recipient or self.recipient,)
        for _ in range(count):
            taken = datetime(2020, 1, 1, tzinfo=UTC) + timedelta(days=len(self.keys))
            key = backup_key(FOLDER, taken, f"{len(self.keys):08}")
            plain = decode_receipt(receipt_of(key, body, taken), key)
            meter = StreamMeter()
            stored = b"".join(meter.count(encrypt([body], recipients)))
            encryption = Encryption(
                recipients=recipients, snapshot_size=plain.size, snapshot_sha256=plain.sha256
            )
            receipt = replace(
                plain, key=f"{key}.age", size=meter.size, sha256=meter.sha256, encryption=encryption
            )
            self.store.create(receipt.key, change(stored))
            self.store.create(receipt_key(receipt.key), encode_receipt(receipt))
            sign_receipt(self.store, receipt, (), self._signing_key)
            self.keys.append(receipt.key)

    def history(self, on_start=lambda _context: None):
        target = OpenTarget(self.store, Target(bucket="bucket"), CredentialFiles())
        selected = SelectedBackups(target, "default", "prod", trusted=self.trusted)
        with operation(None) as context:
            on_start(context)
            return find_history(
                selected,
                Selection(),
                "secret/app/7",
                self.key_source,
                values=False,
                context=context._replace(identities=load_identities([self.identity])),
                prompts=LogReporter(),
                warn=self.warnings.append,
            )

    def rows(self, history):
        """Return the changes and the gaps, each with its backup's number."""
        changes = [(each.change, self.keys.index(each.backup), each.not_opened) for each in history.changes]
        return changes, [(self.keys.index(each.key), each.reason) for each in history.not_opened]

    def marked(self):
        backups = build_catalog(self.store.list(FOLDER), FOLDER)
        return sorted(self.keys.index(backup.key) for backup in backups if backup.damaged)


@pytest.fixture
def bucket(tmp_path):
    return Bucket(tmp_path)


@pytest.fixture(params=["prefetched", "streamed"])
def of_any_size(request, monkeypatch):
    """Runs a test also as if the backups were too large to be fetched ahead."""
    if request.param == "streamed":
        monkeypatch.setattr(series, "MAX_PREFETCHED_BYTES", 100)
        monkeypatch.setitem(prefetch.prefetch.__kwdefaults__, "max_bytes", 100)


def test_a_history_needs_three_requests_for_each_backup_and_begins_with_the_newest_alone(bucket):
    bucket.add(25)
    bucket.add(15, EMPTIED)
    assert bucket.rows(bucket.history()) == ([("found", 0, 0), ("vanished", 25, 0)], [])
    assert len(bucket.store.reads) <= 3 * 40 + 2
    newest = bucket.keys[-1]
    assert [key.startswith(newest) for key in bucket.store.reads[:4]] == [True, True, True, False]
    assert bucket.store.reads[2] == newest


@pytest.mark.parametrize("suffix", [".age", ".age.json", "Z.json"])
def test_a_history_requests_snapshots_receipts_and_signatures_concurrently(bucket, suffix):
    bucket.add(40)
    together = threading.Barrier(4, timeout=30)
    waiting = tuple(bucket.keys[18:22])
    bucket.store.before_read = lambda key: (
        key.startswith(waiting) and key.endswith(suffix) and together.wait()
    )
    assert len(bucket.history().backups) == 40


@pytest.mark.usefixtures("of_any_size")
def test_a_store_that_allows_one_request_at_a_time_gives_the_same_history_and_marks(bucket):
    bucket.add(15)
    bucket.add(1, change=flipped)
    bucket.add(15, EMPTIED)
    only_one, refused = threading.Lock(), []

    def throttle(key):
        if not only_one.acquire(blocking=False):
            refused.append(key)
            raise StorageThrottledError("read it", "slow down")
        time.sleep(0.005)
        only_one.release()

    bucket.store.before_read = throttle
    changes, gaps = bucket.rows(bucket.history())
    assert (changes, gaps) == ([("found", 0, 0), ("vanished", 16, 1)], [(15, "StoredDiffers")])
    assert bucket.marked() == [15]
    assert refused


def test_a_spoiled_transfer_leaves_no_gap_and_no_mark(bucket):
    bucket.add(12)
    bucket.store.spoiled = {bucket.keys[0], bucket.keys[5], bucket.keys[-1]}
    assert len(bucket.history().backups) == 12
    assert (bucket.marked(), bucket.store.spoiled, bucket.warnings) == ([], set(), [])


@pytest.mark.usefixtures("of_any_size")
@pytest.mark.parametrize("kind", [ObjectArchivedError, StorageDeniedError, StorageThrottledError])
def test_a_history_skips_an_unreadable_backup_and_lists_its_reason_and_hint(bucket, kind):
    bucket.add(3)

    def refuse(key):
        if key == bucket.keys[1]:
            raise kind("read it", "not now", hint="thaw it")

    bucket.store.before_read = refuse
    found = bucket.history()
    assert [(each.key, each.reason, each.hint) for each in found.not_opened] == [
        (bucket.keys[1], kind.reason, "thaw it")
    ]
    assert [each.restore_from for each in found.changes] == [bucket.keys[2]]
    assert (len(bucket.warnings), bucket.marked()) == (1, [])


def test_backups_for_a_former_identity_are_gaps_that_need_no_further_requests(bucket, tmp_path):
    bucket.add(20, recipient=key_pair(tmp_path / "former").recipient)
    bucket.add(2)
    changes, gaps = bucket.rows(bucket.history())
    assert (changes, len(gaps), len({reason for _, reason in gaps})) == ([("found", 20, 20)], 20, 1)
    assert (len(bucket.store.reads) <= 3 * 22 + 2, bucket.marked()) == (True, [])


def test_wrong_keys_are_reported_once_after_three_requests_for_each_backup(bucket, tmp_path):
    bucket.add(20)
    bucket.key_source = KeySource(unseal_keys=(write_keys(tmp_path / "wrong", bytes(32)),))
    with pytest.raises(KeysRefusedError):
        bucket.history()
    assert (bucket.warnings, len(bucket.store.reads)) == ([], 3 * 20)


def test_a_key_service_is_asked_once_for_each_root_key(bucket, monkeypatch):
    for name, value in {
        **NO_METADATA_SERVICES,
        "AWS_ACCESS_KEY_ID": "a",
        "AWS_SECRET_ACCESS_KEY": "b",
    }.items():
        monkeypatch.setenv(name, value)
    with KeyService(DATA_KEY) as service:
        bucket.add(4, sealed_by("awskms", AWS_KEY, b"of a former key"))
        bucket.add(5, sealed_by("awskms", AWS_KEY, service.wrapped))
        bucket.key_source = KeySource(kms=(AWS_KEY,), kms_endpoint=service.url)
        assert len(bucket.history().backups) == 5
    assert len(service.requests) == 2


@pytest.mark.usefixtures("of_any_size")
@pytest.mark.parametrize("suffix", [".age", ".age.json"])
def test_a_cancellation_ends_a_history_whose_store_hangs(bucket, suffix):
    bucket.add(3)
    released, contexts = threading.Event(), []

    def hang(key):
        if key.startswith(bucket.keys[1]) and key.endswith(suffix):
            contexts[0].cancellation.cancel("Ctrl-C")
            released.wait()

    bucket.store.before_read = hang
    with pytest.raises(InterruptedRunError):
        bucket.history(contexts.append)
    released.set()


@pytest.mark.parametrize("fault", ["none", "damaged", "former identity"])
def test_backups_do_not_pile_up_in_memory(bucket, tmp_path, monkeypatch, fault):
    """The collector is off: a reference cycle must not hold a backup's bytes either."""
    monkeypatch.setitem(prefetch.prefetch.__kwdefaults__, "max_bytes", 4 * MIB)
    body = altered({b"zz/%03d" % number: bytes(MIB // 256) for number in range(256)}, level=0)
    recipient = key_pair(tmp_path / "former").recipient if fault == "former identity" else None
    bucket.add(30, body, recipient, flipped if fault == "damaged" else bytes)
    bucket.add(1)
    gc.disable()
    tracemalloc.start()
    try:
        opened = len(bucket.history().backups)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        gc.enable()
    assert opened == (31 if fault == "none" else 1)
    assert peak < 20 * MIB
