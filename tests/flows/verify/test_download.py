"""A backup is downloaded, and only proven data is confirmed."""

from __future__ import annotations

import pytest
from tests.core.snapshot.archives import prove
from tests.fakes.store import Fault, FaultyStore
from tests.flows.site import EARLIER, KEY, Site, snapshot

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageUnavailableError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError, VerificationError
from bao_backup.flows.verify.reader import download, open_download
from bao_backup.ports import Store


def fetch(site: Site, key: str, store: Store | None = None) -> bytes:
    """The written data after its confirmation, which must match."""
    written: list[bytes] = []
    contents = download(open_download(store or site.store, key, site.context), written.append)
    whole = b"".join(written)
    assert contents == prove(whole)
    return whole


def test_a_backup_arrives_byte_by_byte() -> None:
    """As it was stored."""
    site = Site()
    assert fetch(site, EARLIER) == site.earlier


def test_a_backup_without_a_receipt_is_proven_by_itself() -> None:
    """And the answer says so."""
    site = Site()
    site.store.put(KEY, iter([snapshot(5)]))
    assert fetch(site, KEY) == snapshot(5)
    assert site.reporter.words[0] == f"{KEY} has no receipt: verified against its internal checksums only"


def spoilt(site: Site, body: bytes) -> None:
    """The earlier backup is replaced by something else."""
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
def test_what_is_not_the_backup_is_refused(body: bytes, kind: type[BaoBackupError]) -> None:
    """At the end at the latest: the caller keeps no unconfirmed data."""
    site = Site()
    spoilt(site, body)
    with pytest.raises(kind) as caught:
        fetch(site, EARLIER)
    assert caught.value.exit_code == 6


def test_a_junk_receipt_is_refused_before_a_byte_is_read() -> None:
    """Nothing can show whether the bytes are the proven ones."""
    site = Site()
    site.store.delete(receipt_key(EARLIER))
    site.store.create(receipt_key(EARLIER), b"junk")
    store = FaultyStore(site.store)
    with pytest.raises(VerificationError):
        fetch(site, EARLIER, store)
    assert ("get", EARLIER) not in store.calls


def test_what_is_not_there_is_not_found() -> None:
    """At once."""
    with pytest.raises(ObjectNotFoundError):
        fetch(Site(), KEY)


@pytest.mark.parametrize("after", [0, 1])
def test_a_store_that_fails_in_the_middle(after: int) -> None:
    """Its error is raised, and no partial file seems complete."""
    site = Site()
    fault = Fault("get", StorageUnavailableError("read", "503"), key=EARLIER, after=after)
    with pytest.raises(StorageUnavailableError):
        fetch(site, EARLIER, FaultyStore(site.store, [fault]))


def test_a_signal_ends_it() -> None:
    """Before the next chunk."""
    site = Site()
    site.stop.cancel("ended by SIGINT")
    with pytest.raises(InterruptedRunError):
        fetch(site, EARLIER)
