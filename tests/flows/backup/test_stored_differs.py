"""A store that corrupts an upload: the run detects it, deletes the object, and writes no receipt."""

from collections.abc import Callable, Iterator

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.site import EARLIER, KEY, Site

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.errors.storage import ObjectChangedError, StorageDeniedError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.storage.objects import Stored
from bao_backup.ports import Store

Change = Callable[[bytes], bytes]


class Spoiling(MemoryStore):
    """Stores different bytes than it receives, and reports success."""

    def __init__(self, change: Change) -> None:
        super().__init__()
        self.change = change

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        whole = b"".join(chunks)
        return super().put(key, iter([self.change(whole)]))


class WithoutTags(FaultyStore):
    """A store that returns no ETag from these methods."""

    def __init__(self, store: Store, *methods: str) -> None:
        super().__init__(store)
        self._methods = methods

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        return self._answer("put", super().put(key, chunks))

    def head(self, key: str) -> Stored:
        return self._answer("head", super().head(key))

    def _answer(self, method: str, stored: Stored) -> Stored:
        return replace(stored, etag=None) if method in self._methods else stored


def spoiling(change: Change) -> Site:
    """Return a site whose store applies `change` to each further upload."""
    site, store = Site(), Spoiling(lambda whole: whole)
    for key in site.visible():
        store.create(key, site.body(key))
    store.change, site.store = change, store
    return site


def flip(whole: bytes) -> bytes:
    """Flip one bit in the middle."""
    middle = len(whole) // 2
    return whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1 :]


SHORTER: dict[str, Change] = {
    "cut off": lambda whole: whole[:-1],
    "empty": lambda _whole: b"",
    "doubled": lambda whole: whole + whole,
}
#: No checksum inside the archive covers the timestamp in the gzip header.
SAME_SIZE: dict[str, Change] = {
    "one bit flipped": flip,
    "zeros": lambda whole: bytes(len(whole)),
    "another time in gzip's header": lambda whole: whole[:4] + b"\1\2\3\4" + whole[8:],
}


@pytest.mark.parametrize("change", SHORTER.values(), ids=SHORTER)
@pytest.mark.parametrize("verify", VerifyLevel)
def test_an_upload_stored_with_the_wrong_size_fails_and_is_deleted_at_each_verify_level(
    change: Change, verify: VerifyLevel
) -> None:
    site = spoiling(change)
    with pytest.raises(StoredDiffersError) as caught:
        site.run(verify=verify)
    assert (caught.value.exit_code, caught.value.reason) == (6, "StoredDiffers")
    assert site.visible() == [EARLIER, f"{EARLIER}.json"]
    assert site.cluster.tokens == {}


@pytest.mark.parametrize("change", SAME_SIZE.values(), ids=SAME_SIZE)
def test_full_verification_detects_and_deletes_a_corrupted_upload_of_the_right_size(change: Change) -> None:
    """`verify: Full` compares every byte, including those that no checksum in the archive covers."""
    site = spoiling(change)
    with pytest.raises(StoredDiffersError) as caught:
        site.run(verify=VerifyLevel.FULL)
    assert caught.value.exit_code == 6
    assert site.visible() == [EARLIER, f"{EARLIER}.json"]
    site.check()


def test_the_receipt_records_the_level_and_time_of_the_verification() -> None:
    for level in VerifyLevel:
        site = Site()
        site.run(verify=level)
        receipt = decode_receipt(site.body(f"{KEY}.json"), KEY)
        assert (receipt.verification.level, receipt.verification.time) == (level, site.clock.now())


def test_full_verification_reports_that_the_backup_is_being_read_back() -> None:
    """The user should see that the run is still working after the upload."""
    site = Site()
    site.run(verify=VerifyLevel.FULL)
    assert site.reporter.words[-1] == "reading the backup back to verify it"


def test_a_corrupted_upload_that_cannot_be_deleted_fails_the_run_with_a_warning() -> None:
    """The run keeps its original error. The warning says that a damaged object is still in the store."""
    site = spoiling(lambda whole: whole[:-1])
    flow = site.flow([Fault("delete", StorageDeniedError("delete", "403"))])
    with pytest.raises(StoredDiffersError):
        flow.take()
    assert flow.warnings == (f"{KEY} is damaged and could not be deleted: 403",)
    assert f"{KEY}.json" not in site.visible()


def test_an_object_that_replaced_the_upload_fails_the_run_and_is_not_deleted() -> None:
    """The object belongs to another writer, and may be another run's complete backup."""
    site = Site()

    class Replacing(FaultyStore):
        def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
            stored = super().put(key, chunks)
            super().put(key, iter([b"of somebody else"]))
            return stored

    with pytest.raises(ObjectChangedError):
        site.run(store=Replacing(site.store))
    assert site.body(KEY) == b"of somebody else"
    assert f"{KEY}.json" not in site.visible()


@pytest.mark.parametrize("methods", [("put", "head"), ("put",), ("head",)], ids=" and ".join)
@pytest.mark.parametrize("verify", VerifyLevel)
def test_a_backup_succeeds_on_a_store_without_etags_and_needs_no_extra_read(
    methods: tuple[str, ...], verify: VerifyLevel
) -> None:
    """The snapshot is read back only with `verify: Full`."""
    site = Site()
    site.run(store=WithoutTags(site.store, *methods), verify=verify)
    assert site.faulty.calls.count(("get", KEY)) == (verify is VerifyLevel.FULL)
    assert KEY in site.proven()
    site.check()
