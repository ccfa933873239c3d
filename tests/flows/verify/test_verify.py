"""Verifying stored backups: good ones, bad ones, and ones without a receipt."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore
from tests.flows.site import EARLIER, KEY, PREFIX, Site, plan_of, snapshot

from bao_backup.core.catalog.backups import StoredBackup, VerifyLevel
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import decode_receipt, encode_receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageUnavailableError,
)
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError, VerificationError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.verify.verdicts import VerifyVerdict
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.ports import Store


def verifier(site: Site, store: Store | None = None) -> VerifyFlow:
    """Return a verify flow for `store`, or for the site's store."""
    return VerifyFlow("default", "prod", store or site.store, site.context)


def put(site: Site, key: str, body: bytes) -> None:
    """Write or replace an object."""
    site.store.put(key, iter([body]))


def test_verifying_a_good_backup_returns_proven_and_leaves_its_receipt_unchanged() -> None:
    site = Site()
    before = site.body(receipt_key(EARLIER))
    verified = verifier(site).verify(EARLIER)
    assert (verified.verdict, verified.size) == (VerifyVerdict.PROVEN, len(site.earlier))
    assert verified.sha256 == decode_receipt(before, EARLIER).sha256
    assert site.body(receipt_key(EARLIER)) == before


def test_verifying_a_backup_without_a_receipt_adopts_it_by_writing_one() -> None:
    """The new receipt has no run times, slot or trigger, since the snapshot does not reveal them."""
    site = Site()
    put(site, KEY, snapshot(5))
    assert site.proven() == {EARLIER}
    assert verifier(site).verify(KEY).verdict is VerifyVerdict.ADOPTED
    assert site.proven() == {EARLIER, KEY}
    receipt = decode_receipt(site.body(receipt_key(KEY)), KEY)
    assert (receipt.size, receipt.snapshot.index) == (len(snapshot(5)), 5)
    assert (receipt.started, receipt.finished, receipt.slot, receipt.trigger) == (None, None, None, None)
    assert (receipt.cluster.namespace, receipt.cluster.name) == ("default", "prod")
    assert (receipt.verification.level, receipt.verification.time) == (VerifyLevel.FULL, site.clock.now())
    assert verifier(site).verify(KEY).verdict is VerifyVerdict.PROVEN
    site.check()


@pytest.mark.parametrize("body", [b"", b"junk", snapshot(5)[:-1], snapshot(5) + b"x"])
def test_an_invalid_snapshot_without_a_receipt_fails_verification_and_is_not_adopted(body: bytes) -> None:
    site = Site()
    put(site, KEY, body)
    with pytest.raises(ArchiveError) as caught:
        verifier(site).verify(KEY)
    assert caught.value.exit_code == 6
    assert receipt_key(KEY) not in site.visible()


@pytest.mark.parametrize("body", [snapshot(9), snapshot(1)[:-1], snapshot(1)[:4] + b"1234" + snapshot(1)[8:]])
def test_a_snapshot_that_differs_from_its_receipt_fails_verification_with_exit_code_6(body: bytes) -> None:
    """The cases are another valid snapshot, a truncated one, and a change that no inner checksum covers."""
    site = Site()
    put(site, EARLIER, body)
    with pytest.raises(VerificationError) as caught:
        verifier(site).verify(EARLIER)
    assert caught.value.exit_code == 6
    assert isinstance(caught.value, StoredDiffersError | ArchiveError)


def test_a_malformed_receipt_fails_verification_and_is_not_overwritten() -> None:
    """The receipt may have been valid once, so `verify` must not replace it."""
    site = Site()
    site.store.delete(receipt_key(EARLIER))
    site.store.create(receipt_key(EARLIER), b"junk")
    with pytest.raises(VerificationError):
        verifier(site).verify(EARLIER)
    assert site.body(receipt_key(EARLIER)) == b"junk"


def test_verifying_a_missing_backup_raises_object_not_found() -> None:
    """This matters because a store error has a different exit code from a failed verification."""
    with pytest.raises(ObjectNotFoundError):
        verifier(Site()).verify(KEY)


def test_verify_all_continues_after_failures_and_gives_each_backup_its_own_verdict() -> None:
    """The verdicts come newest first, and each failure has its reason and exit code."""
    site = Site()
    site.run()
    put(site, f"{PREFIX}/2020-11-22T03-00-00Z-00000003.snap", b"junk")
    put(site, f"{PREFIX}/2020-11-22T04-00-00Z-00000004.snap", snapshot(7))
    store = FaultyStore(site.store, [Fault("get", StorageUnavailableError("read", "503"), key=KEY, times=2)])
    verified = list(verifier(site, store).verify_all(build_catalog(site.store.list(PREFIX), PREFIX)))
    assert [v.verdict for v in verified] == [
        VerifyVerdict.ADOPTED,
        VerifyVerdict.FAILED,
        VerifyVerdict.FAILED,
        VerifyVerdict.PROVEN,
    ]
    assert [(v.reason, v.exit_code) for v in verified] == [
        ("", 0),
        ("ArchiveCorrupt", 6),
        ("StorageUnavailable", 5),
        ("", 0),
    ]


def test_a_signal_aborts_verify_all_instead_of_failing_the_next_backup() -> None:
    site = Site()
    site.run()
    verdicts = verifier(site).verify_all(build_catalog(site.store.list(PREFIX), PREFIX))
    assert next(verdicts).verdict is VerifyVerdict.PROVEN
    site.stop.cancel("ended by SIGINT")
    with pytest.raises(InterruptedRunError):
        next(verdicts)


def test_a_backup_that_is_replaced_during_verification_gets_no_receipt() -> None:
    """A receipt would describe bytes that are not the stored ones."""
    site = Site()
    put(site, KEY, snapshot(5))

    class Replaced(FaultyStore):
        def head(self, key: str) -> Stored:
            stored = super().head(key)
            put(site, key, snapshot(6))
            return stored

    with pytest.raises(ObjectChangedError):
        verifier(site, Replaced(site.store)).verify(KEY)
    assert receipt_key(KEY) not in site.visible()


def test_adopting_a_backup_succeeds_if_a_concurrent_verify_writes_the_receipt_first() -> None:
    """The slower `verify` finds the other's receipt, and still reports the backup as adopted."""
    site = Site()
    put(site, KEY, snapshot(5))
    other = verifier(site)

    class Slow(FaultyStore):
        def create(self, key: str, body: bytes) -> Stored:
            other.verify(KEY)
            return super().create(key, body)

    assert verifier(site, Slow(site.store)).verify(KEY).verdict is VerifyVerdict.ADOPTED
    site.check()


def test_adopting_a_backup_raises_the_store_error_if_writing_its_receipt_is_denied() -> None:
    site = Site()
    put(site, KEY, snapshot(5))
    store = FaultyStore(site.store, [Fault("create", StorageDeniedError("create", "403"))])
    with pytest.raises(StorageDeniedError):
        verifier(site, store).verify(KEY)


# --- attestations written by verify ------------------------------------------------------------


def listed(site: Site, key: str) -> StoredBackup:
    """Return the backup as the catalogue shows it, from a single listing."""
    return next(backup for backup in site.catalogue() if backup.key == key)


def test_the_time_of_a_verification_is_visible_in_the_listing() -> None:
    site = Site()
    assert listed(site, EARLIER).verified == ()
    site.clock.pass_(3600)
    verifier(site).verify(EARLIER)
    assert listed(site, EARLIER).verified == (site.clock.now(),)


def test_verification_passes_with_a_note_if_its_result_cannot_be_recorded() -> None:
    site = Site()
    store = FaultyStore(site.store, [Fault("create", StorageDeniedError("create", "403"))])
    verified = verifier(site, store).verify(EARLIER)
    assert verified.verdict is VerifyVerdict.PROVEN
    assert verified.message == "intact, but the verification could not be recorded: 403"


def test_retention_keeps_a_good_backup_in_place_of_a_damaged_one() -> None:
    """The newest backup is damaged, so `maxCount: 1` keeps the one before it and deletes neither."""
    site = Site()
    site.run()
    one = RetentionPolicy(max_count=1)
    assert [each.backup.key for each in plan_of(site.store, one, site.clock.now()).dropped] == [EARLIER]
    put(site, KEY, snapshot(2)[:-20] + bytes(20))
    with pytest.raises(VerificationError):
        verifier(site).verify(KEY)
    assert [backup.key for backup in good_backups(site.catalogue())] == [EARLIER]
    assert not plan_of(site.store, one, site.clock.now() + timedelta(days=400)).dropped


def test_a_damaged_backup_verifies_as_good_again_once_its_correct_receipt_is_restored() -> None:
    site = Site()
    receipt = site.body(receipt_key(EARLIER))
    wrong = encode_receipt(replace(decode_receipt(receipt, EARLIER), sha256="0" * 64))
    site.store.replace(site.store.head(receipt_key(EARLIER)), wrong)
    (failed,) = verifier(site).verify_all(site.catalogue())
    assert (failed.reason, listed(site, EARLIER).damaged) == ("StoredDiffers", True)
    (failed,) = verifier(site).verify_all(site.catalogue())
    assert (failed.reason, listed(site, EARLIER).damaged) == ("StoredDiffers", True)
    site.store.replace(site.store.head(receipt_key(EARLIER)), receipt)
    (whole,) = verifier(site).verify_all(site.catalogue())
    assert (whole.verdict, listed(site, EARLIER).good) == (VerifyVerdict.PROVEN, True)


def test_a_corrupt_object_without_a_receipt_fails_verification_but_gets_no_damage_mark() -> None:
    """No mark is needed, since retention already treats an object without a receipt as unproven."""
    site = Site()
    put(site, KEY, b"junk")
    with pytest.raises(ArchiveError):
        verifier(site).verify(KEY)
    assert not listed(site, KEY).attestations
