"""Downloading a backup: the download succeeds only if the data passes verification."""

import dataclasses
import threading
from functools import partial

import pytest
from msgspec.structs import replace
from tests.core.snapshot.archives import prove
from tests.fakes.store import Fault, FaultyStore
from tests.flows.site import EARLIER, KEY, Site, snapshot

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageUnavailableError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError, VerificationError
from bao_backup.core.storage.settings import MIN_RANGED_BYTES
from bao_backup.flows.verify.reader import download, download_unverified, open_download
from bao_backup.ports import Store


def fetch(site: Site, key: str, store: Store | None = None) -> bytes:
    """Download a backup, assert that the reported contents match the data, and return the data."""
    written: list[bytes] = []
    contents = download(open_download(store or site.store, key, site.context), written.append)
    whole = b"".join(written)
    assert contents == prove(whole)
    return whole


def test_a_download_returns_exactly_the_stored_bytes() -> None:
    site = Site()
    assert fetch(site, EARLIER) == site.earlier


def test_a_backup_without_a_receipt_downloads_with_a_note_on_the_weaker_verification() -> None:
    site = Site()
    site.store.put(KEY, iter([snapshot(5)]))
    assert fetch(site, KEY) == snapshot(5)
    assert site.reporter.words[0] == f"{KEY} has no receipt: verified against its internal checksums only"


def spoilt(site: Site, body: bytes) -> None:
    """Replace the earlier backup's snapshot with `body`."""
    site.store.put(EARLIER, iter([body]))


BAD: dict[str, tuple[bytes, type[BaoBackupError]]] = {
    "another whole snapshot": (snapshot(9), StoredDiffersError),
    "a part": (snapshot(1)[:-1], ArchiveError),
    "nothing": (b"", ArchiveError),
    "more": (snapshot(1) + b"x", ArchiveError),
    "a byte that no checksum inside covers": (
        snapshot(1)[:4] + b"1234" + snapshot(1)[8:],
        StoredDiffersError,
    ),
}


@pytest.mark.parametrize(("body", "kind"), BAD.values(), ids=BAD)
def test_downloading_a_corrupt_or_replaced_snapshot_fails_with_exit_code_6(
    body: bytes, kind: type[BaoBackupError]
) -> None:
    """The error may come only at the end, so the caller must discard the data of a failed download."""
    site = Site()
    spoilt(site, body)
    with pytest.raises(kind) as caught:
        fetch(site, EARLIER)
    assert caught.value.exit_code == 6


def test_a_download_with_a_malformed_receipt_fails_before_reading_the_snapshot() -> None:
    """Without a readable receipt, nothing can show that the bytes are the ones that were stored."""
    site = Site()
    site.store.delete(receipt_key(EARLIER))
    site.store.create(receipt_key(EARLIER), b"junk")
    store = FaultyStore(site.store)
    with pytest.raises(VerificationError):
        fetch(site, EARLIER, store)
    assert ("get", EARLIER) not in store.calls


def test_downloading_a_missing_backup_raises_object_not_found() -> None:
    with pytest.raises(ObjectNotFoundError):
        fetch(Site(), KEY)


@pytest.mark.parametrize("after", [0, 1])
def test_a_store_error_while_reading_the_snapshot_fails_the_download_with_that_error(after: int) -> None:
    site = Site()
    fault = Fault("get", StorageUnavailableError("read", "503"), key=EARLIER, after=after)
    with pytest.raises(StorageUnavailableError):
        fetch(site, EARLIER, FaultyStore(site.store, [fault]))


def test_a_download_in_a_cancelled_run_raises_an_interruption() -> None:
    site = Site()
    site.stop.cancel("ended by SIGINT")
    with pytest.raises(InterruptedRunError):
        fetch(site, EARLIER)


@pytest.mark.parametrize("verified", [True, False])
def test_cancelling_a_large_download_does_not_wait_for_the_store(monkeypatch, verified):
    site = Site()
    large = replace(site.store.head(EARLIER), size=MIN_RANGED_BYTES)
    source = open_download(site.store, EARLIER, site.context)
    released = threading.Event()

    def hanging_get(_key, **_options):
        site.stop.cancel("ended by SIGINT")
        released.wait(30)
        raise StorageUnavailableError("read", "timed out")
        yield

    monkeypatch.setattr(site.store, "head", lambda _key: large)
    monkeypatch.setattr(site.store, "get", hanging_get)
    read = (
        partial(download, dataclasses.replace(source, stored=large), len)
        if verified
        else partial(download_unverified, site.store, EARLIER, len, site.context)
    )
    with pytest.raises(InterruptedRunError):
        read()
    released.set()
