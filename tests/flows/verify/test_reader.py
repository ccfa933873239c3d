"""The shared snapshot reader: what counts as damage, and when a damage mark is cleared."""

import io
import tarfile
from hashlib import sha256

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.limited_stores import MisreadStore
from tests.flows.site import EARLIER, Site
from tests.flows.targets.test_copy import AWAY, backups_in, copy_missing

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import encode_receipt
from bao_backup.core.errors.configuration import NotASnapshotError
from bao_backup.core.errors.keys import ArchiveForgedError, KeysRefusedError
from bao_backup.core.errors.storage import ReadingsDifferError, StorageDeniedError, StorageUnavailableError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError, VerificationError
from bao_backup.flows.barrier.entries import RecordStream
from bao_backup.flows.storage.read import read_receipt
from bao_backup.flows.targets.copy import CopyFlow
from bao_backup.flows.verify.damage import clear_damage, record_damage
from bao_backup.flows.verify.reader import read_contents, verify_on_error
from bao_backup.flows.verify.source import SnapshotSource, open_source
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.ports import Store

FORGED = ArchiveForgedError("open it", "another cluster sealed it")


def source_in(site: Site, store: Store) -> SnapshotSource:
    """Open the site's earlier backup in `store`."""
    return open_source(store, store.head(EARLIER), site.context)


def is_damaged(store: Store) -> bool:
    """Return whether the catalogue lists the store's only backup as damaged."""
    (backup,) = backups_in(store)
    return backup.damaged


@pytest.mark.parametrize(
    ("times", "faults", "error"),
    [
        (1, [], ReadingsDifferError),
        (1, [Fault("get", AWAY, call=2, key=EARLIER)], StorageUnavailableError),
        (2, [], ArchiveError),
    ],
)
def test_a_backup_is_marked_damaged_only_if_a_second_read_confirms_the_corruption(
    times: int, faults: list[Fault], error: type[Exception]
) -> None:
    """If the second read is intact, or fails with a store error, the backup stays unmarked."""
    site = Site()
    store = FaultyStore(MisreadStore(site.store, EARLIER, times=times), faults)
    with pytest.raises(error):
        read_contents(source_in(site, store))
    assert is_damaged(site.store) == (error is ArchiveError)


def test_the_contents_of_a_backup_with_a_malformed_receipt_can_still_be_read() -> None:
    """In an emergency, the snapshot's own checksums must be enough."""
    site = Site()
    site.store.put(f"{EARLIER}.json", iter([b"{"]))
    assert read_contents(source_in(site, site.store)).size == len(site.earlier)


def test_a_store_outage_during_the_follow_up_check_does_not_hide_a_wrong_keys_error() -> None:
    """After a wrong-keys error, the backup is read again to rule out damage.

    If the store fails during that read, wrong keys are still the likely cause.
    """
    site = Site()
    source = source_in(site, FaultyStore(site.store, [Fault("get", AWAY, key=EARLIER)]))
    with pytest.raises(KeysRefusedError), verify_on_error(source, KeysRefusedError):
        raise KeysRefusedError("open it", "these keys do not")


@pytest.mark.parametrize("state", [b"\x02\xff\xff" * 9, b"\x7f\x0a"], ids=["other records", "a half record"])
def test_an_intact_archive_with_unknown_records_is_reported_as_not_a_snapshot(state: bytes) -> None:
    """All checksums of the archive match, so it must not be reported as corrupt."""
    meta = b'{"Version": 1, "ID": "1", "Index": 1, "Term": 1, "Size": %d}' % len(state)
    members = {"meta.json": meta, "state.bin": state}
    sums = "".join(f"{sha256(body).hexdigest()}  {name}\n" for name, body in members.items())
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w:gz", format=tarfile.USTAR_FORMAT) as archive:
        for name, body in {**members, "SHA256SUMS": sums.encode(), "SHA256SUMS.sealed": b"x"}.items():
            member = tarfile.TarInfo(name)
            member.size = len(body)
            archive.addfile(member, io.BytesIO(body))
    site = Site()
    stored = site.store.put("later.snap", iter([file.getvalue()]))
    with pytest.raises(NotASnapshotError, match="the checksums match"):
        list(RecordStream(open_source(site.store, stored, site.context)))


def test_an_unreadable_snapshot_that_matches_its_receipt_is_not_marked_damaged() -> None:
    """A later version may have stored a format that this one does not know."""
    site = Site()
    body = site.earlier + b"a later addition"
    receipt = replace(read_receipt(site.store, EARLIER), size=len(body), sha256=sha256(body).hexdigest())
    site.store.put(EARLIER, iter([body]))
    site.store.put(f"{EARLIER}.json", iter([encode_receipt(receipt)]))
    with pytest.raises(NotASnapshotError):
        read_contents(source_in(site, site.store))
    assert not is_damaged(site.store)


def test_verify_does_not_clear_a_damage_mark_for_a_forged_archive() -> None:
    """Detecting a forgery needs the unseal keys, so the mark stays until a check for forgeries clears it."""
    site = Site()
    record_damage(source_in(site, site.store), FORGED)
    with pytest.raises(VerificationError, match="ArchiveForged"):
        VerifyFlow("default", "prod", site.store, site.context).verify(EARLIER, damaged=True)
    assert is_damaged(site.store)
    assert clear_damage(source_in(site, site.store), ArchiveForgedError) is None
    assert not is_damaged(site.store)


@pytest.mark.parametrize("error", [FORGED, ArchiveError("read it", "a wrong bit")])
def test_a_forgery_mark_is_propagated_to_the_copy_but_a_corruption_mark_is_not(
    error: VerificationError,
) -> None:
    """The copy has the same forged contents, but is unaffected by later corruption of the original."""
    site = Site()
    copies = MemoryStore(now=site.clock.now)
    copy_missing(site, copies)
    record_damage(source_in(site, site.store), error)
    flow = CopyFlow(site.store, copies, site.context)
    verdicts = list(flow.propagate_damage(backups_in(site.store), backups_in(copies)))
    assert is_damaged(copies) == bool(verdicts) == (error is FORGED)


def test_copying_again_fails_and_keeps_the_mark_if_the_copy_was_found_forged() -> None:
    """The original has the same bytes, so copying it cannot repair anything."""
    site = Site()
    copies = MemoryStore(now=site.clock.now)
    copy_missing(site, copies)
    record_damage(source_in(site, copies), FORGED)
    assert [each.exit_code for each in copy_missing(site, copies)] == [6]
    assert is_damaged(copies)


def write_again(site, store, body):
    """Rewrite the object with a new modification time, as `cp -r`, a migration or a manual repair does."""
    site.clock.pass_(60)
    store.put(EARLIER, iter([body]))


@pytest.mark.parametrize("error", [FORGED, ArchiveError("read it", "a wrong bit")])
def test_a_damage_mark_survives_a_rewrite_until_a_check_for_that_kind_of_damage_passes(error):
    """`verify` clears a mark for corruption, but not one for a forgery."""
    site = Site()
    verifier = VerifyFlow("default", "prod", site.store, site.context)
    verifier.verify(EARLIER)
    record_damage(source_in(site, site.store), error)
    write_again(site, site.store, site.earlier)
    assert is_damaged(site.store)
    list(verifier.verify_all(backups_in(site.store)))
    assert is_damaged(site.store) == (error is FORGED)
    assert clear_damage(source_in(site, site.store), ArchiveForgedError) is None
    assert not is_damaged(site.store)


def test_copy_repairs_a_damaged_copy_without_permission_to_delete():
    """The policy that bao-backup prints for copies does not allow deletion."""
    site = Site()
    copies = MemoryStore(now=site.clock.now)
    copy_missing(site, copies)
    write_again(site, copies, site.earlier[:-1])
    with pytest.raises(ArchiveError):
        read_contents(source_in(site, copies))
    site.clock.pass_(60)

    class WithoutDelete(FaultyStore):
        def delete(self, key):
            raise StorageDeniedError(f"delete {key}", "403")

    assert [each.exit_code for each in copy_missing(site, WithoutDelete(copies))] == [0]
    assert not is_damaged(copies)


def test_verify_makes_a_damaged_backup_good_once_its_mismatching_receipt_is_deleted():
    """The damage mark says only that the digest differs from the receipt's, so the snapshot may be intact."""
    site = Site()
    record_damage(source_in(site, site.store), StoredDiffersError("compare it", "another SHA-256"))
    site.store.delete(receipt_key(EARLIER))
    flow = VerifyFlow("default", "prod", site.store, site.context, adopt=True)
    list(flow.verify_all(backups_in(site.store)))
    assert [each.good for each in backups_in(site.store)] == [True]
