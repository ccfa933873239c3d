"""Copying backups to a second store: complete, verified, and with their pins and attestations."""

from datetime import UTC, datetime

import pytest
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.limited_stores import MisreadStore
from tests.flows.site import EARLIER, PREFIX, Site, snapshot

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, pin_key, receipt_key
from bao_backup.core.errors.storage import StorageDeniedError, StorageUnavailableError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.targets.copies import missing_copies
from bao_backup.flows.retention.pins import pin_backup
from bao_backup.flows.targets.copy import CopyFlow, is_same_store, missing_attestations
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.ports import Store

AWAY = StorageUnavailableError("write", "it does not answer")


def backups_in(store: Store) -> tuple[StoredBackup, ...]:
    """Return the cluster's backups in the store."""
    return build_catalog(store.list(PREFIX), PREFIX)


def copy_missing(site: Site, copies: Store) -> list[VerifiedBackup]:
    """Copy the backups that the second store lacks, as one run of `copy` does."""
    missing = missing_copies(backups_in(site.store), backups_in(copies))
    return list(CopyFlow(site.store, copies, site.context).copy_all(missing))


def all_in(store: Store) -> dict[str, bytes]:
    """Return the contents of every object, by key."""
    return {each.key: b"".join(store.get(each.key)) for each in store.list("")}


def test_a_copy_transfers_snapshot_receipt_and_pin_byte_for_byte_and_only_once() -> None:
    site, copies = Site(), MemoryStore()
    pin_backup(site.store, backups_in(site.store)[0], datetime(2030, 1, 1, tzinfo=UTC), b"{}")
    (copied,) = copy_missing(site, copies)
    assert (copied.key, copied.verdict, copied.size) == (EARLIER, VerifyVerdict.COPIED, len(site.earlier))
    assert all_in(copies) == all_in(site.store)
    assert pin_key(EARLIER, datetime(2030, 1, 1, tzinfo=UTC)) in all_in(copies)
    assert copy_missing(site, copies) == []


def test_a_pin_added_after_the_copy_is_copied_but_shrunk_and_verified_marks_are_not() -> None:
    """A pin must protect the copy, too. A denied write of the pin is reported, and a later run copies it.

    A loss that was accepted in the second store must stay accepted, and a verification applies to one store
    only.
    """
    site, copies = Site(), MemoryStore()
    copy_missing(site, copies)
    pin = pin_key(EARLIER, datetime(2030, 1, 1, tzinfo=UTC))
    pin_backup(site.store, backups_in(site.store)[0], datetime(2030, 1, 1, tzinfo=UTC), b"{}")
    for what in ("shrunk", "verified"):
        site.store.create(attestation_key(EARLIER, what, site.clock.now()), b"{}")
    late = missing_attestations(backups_in(site.store), backups_in(copies))
    assert late == {EARLIER: (pin,)}
    refusing = FaultyStore(copies, [Fault("create", StorageDeniedError("write", "no"), key=pin)])
    (failed,) = CopyFlow(site.store, refusing, site.context).copy_attestations(late)
    assert (failed.key, failed.verdict) == (EARLIER, VerifyVerdict.FAILED)
    assert list(CopyFlow(site.store, copies, site.context).copy_attestations(late)) == []
    assert all_in(copies)[pin] == b"{}"
    assert missing_attestations(backups_in(site.store), backups_in(copies)) == {}


def calls_of_a_copy() -> list[tuple[str, str]]:
    """Return the calls that a copy makes to the second store, in order."""
    copies = FaultyStore(MemoryStore())
    copy_missing(Site(), copies)
    return list(copies.calls)


@pytest.mark.parametrize("lost_answer", [False, True])
@pytest.mark.parametrize("number", range(len(calls_of_a_copy())))
def test_after_a_failed_call_to_the_second_store_the_next_run_completes_the_copy(
    number: int, lost_answer: bool
) -> None:
    """The first call with each method and key fails in turn, before or after it takes effect.

    The failed run leaves no receipt without the complete snapshot.
    """
    site, inner = Site(), MemoryStore()
    method, key = calls_of_a_copy()[number]
    faulty = FaultyStore(inner, [Fault(method, AWAY, key=key, lost_answer=lost_answer)])  # type: ignore[arg-type]
    try:
        copy_missing(site, faulty)
    except StorageUnavailableError:
        assert method == "list"
    there = all_in(inner)
    assert receipt_key(EARLIER) not in there or there[EARLIER] == site.earlier
    copy_missing(site, inner)
    assert all_in(inner) == all_in(site.store)


def test_a_snapshot_that_differs_from_its_receipt_fails_and_is_not_copied() -> None:
    site, copies = Site(), MemoryStore()
    site.store.put(EARLIER, iter([snapshot(9)]))
    (failed,) = copy_missing(site, copies)
    assert (failed.verdict, failed.reason) == (VerifyVerdict.FAILED, StoredDiffersError.reason)
    assert all_in(copies) == {}


@pytest.mark.parametrize("found", ["damaged", "misread"])
def test_copying_again_makes_a_copy_that_was_marked_damaged_good_again(found: str) -> None:
    """The copy was either really damaged, or intact and only misread."""
    site = Site()
    copies = MemoryStore(now=site.clock.now)
    copy_missing(site, copies)
    if found == "damaged":
        copies.put(EARLIER, iter([snapshot(9)]))
    misread = MisreadStore(copies, EARLIER, times=2)
    context = site.context
    list(VerifyFlow("default", "prod", misread, context).verify_all(backups_in(copies)))
    assert [each.damaged for each in backups_in(copies)] == [True]
    site.clock.pass_(60)
    copy_missing(site, copies)
    assert b"".join(copies.get(EARLIER)) == site.earlier
    assert [each.good for each in backups_in(copies)] == [True]


def test_a_denied_upload_of_one_backup_does_not_stop_the_copy_of_the_other() -> None:
    site = Site()
    site.flow().take()
    newest = backups_in(site.store)[0].key
    copies = FaultyStore(MemoryStore(), [Fault("put", StorageDeniedError("write", "no"), key=newest)])
    verdicts = {each.key: each.verdict for each in copy_missing(site, copies)}
    assert verdicts == {newest: VerifyVerdict.FAILED, EARLIER: VerifyVerdict.COPIED}


def test_a_backup_deleted_after_the_listing_is_skipped_by_the_copy_without_a_failure() -> None:
    """Retention may delete a backup before its turn to be copied."""
    site, copies = Site(), MemoryStore()
    missing = missing_copies(backups_in(site.store), [])
    site.store.delete(receipt_key(EARLIER))
    site.store.delete(EARLIER)
    assert list(CopyFlow(site.store, copies, site.context).copy_all(missing)) == []
    assert all_in(copies) == {}


def test_two_buckets_with_the_same_name_are_distinguished_by_their_listings() -> None:
    """They may be at different providers. One bucket under two addresses lists identical objects."""
    site, copies = Site(), MemoryStore()
    here = backups_in(site.store)
    assert copies.location == site.store.location
    assert is_same_store(site.store, site.store, here, backups_in(site.store))
    assert not is_same_store(site.store, copies, here, backups_in(copies))
    site.clock.pass_(60)
    copies = MemoryStore(now=site.clock.now)
    copy_missing(site, copies)
    assert not is_same_store(site.store, copies, here, backups_in(copies))
