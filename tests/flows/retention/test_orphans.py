"""After its deletions, a prune deletes the attestations whose backups are gone, but keeps recent releases."""

from datetime import timedelta

import pytest
from tests.fakes.store import FaultyStore, MemoryStore
from tests.flows.retention.test_prune import KEYS, NEWEST_ONLY, crowded, pruned
from tests.flows.site import EARLIER, KEY, PREFIX, SLOT

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import attestation_key, pin_key, receipt_key
from bao_backup.flows.retention.prune import delete_orphaned_attestations


def store_with(*keys):
    """Return a store that holds these objects."""
    store = MemoryStore(now=lambda: SLOT)
    for key in keys:
        store.create(key, b"{}")
    return store


def keys_in(store):
    """Return the keys of all objects in the store."""
    return {stored.key for stored in store.list("")}


def test_a_prune_deletes_the_attestations_of_a_backup_except_its_releases():
    """The next copy still has to repeat each release in the secondary targets."""
    site = crowded()
    releases = {attestation_key(KEY, kind, SLOT) for kind in ("accepted", "unpinned")}
    for key in (*releases, attestation_key(KEY, "verified", SLOT), pin_key(KEY, SLOT)):
        site.store.create(key, b"{}")
    assert KEY in pruned(site, NEWEST_ONLY).dropped
    assert set(site.visible()) == {*releases, KEYS[3], receipt_key(KEYS[3])}


def test_a_prune_lists_and_cleans_only_the_folder_of_its_cluster():
    """Its credentials may be limited to that folder."""
    site = crowded()
    ours = attestation_key(f"{PREFIX}/2020-11-21T01-00-00Z-00000009.snap", "verified", SLOT)
    theirs = ours.replace(PREFIX, "default/staging")
    for key in (ours, theirs):
        site.store.create(key, b"{}")
    store = FaultyStore(site.store)
    pruned(site, NEWEST_ONLY, store)
    assert set(site.visible()) == {theirs, KEYS[3], receipt_key(KEYS[3])}
    assert {prefix for method, prefix in store.calls if method == "list"} == {PREFIX}


@pytest.mark.parametrize(
    ("now", "stays"),
    [(SLOT + timedelta(days=400), True), (SLOT + timedelta(days=400, seconds=1), False), (None, True)],
    ids=["400 days", "a second more", "unknown age"],
)
def test_the_release_of_a_deleted_backup_is_kept_for_400_days(now, stays):
    releases = {attestation_key(KEY, kind, SLOT) for kind in ("accepted", "unpinned")}
    store = store_with(*releases)
    delete_orphaned_attestations(store, PREFIX, now, None)
    assert keys_in(store) == (releases if stays else set())


def test_only_attestations_that_are_orphans_in_both_listings_are_deleted():
    """A copy may be running: one backup has arrived since the first listing, and one has only its mark."""
    orphans = {attestation_key(key, "verified", SLOT) for key in (EARLIER, KEY, KEYS[3])}
    pin = pin_key(KEYS[0], FOREVER)
    arrived = {KEYS[0], attestation_key(KEYS[1], "shrunk", SLOT)}
    store = store_with(*orphans, pin, *arrived)
    delete_orphaned_attestations(store, PREFIX, SLOT, {*orphans, pin})
    assert keys_in(store) == {pin, *arrived}


def test_looking_for_orphans_in_an_empty_folder_is_not_an_error():
    assert delete_orphaned_attestations(store_with(), PREFIX, SLOT, None) == set()
