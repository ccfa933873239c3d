"""Discarding one backup: the last checks before the deletion, and what each failure leaves behind."""

import json
from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore
from tests.flows.site import EARLIER, KEY, SLOT, Site

from bao_backup.core.attestations.predicates import DiscardedBackup
from bao_backup.core.attestations.statement import AttestationKind, decode_attestation
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import attestation_key, display_id, pin_key, receipt_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectChangedError,
    ObjectLockedError,
    StorageDeniedError,
    StorageError,
)
from bao_backup.flows.retention.discard import NewPins, check_not_held, discard
from bao_backup.flows.storage.read import head_if_exists
from bao_backup.flows.verify.source import find_receipt

VERIFIED = attestation_key(EARLIER, "verified", SLOT)
NEWER = [KEY, receipt_key(KEY)]


@pytest.fixture
def site():
    """Two backups. The earlier one has an attestation."""
    site = Site()
    site.run()
    site.store.create(VERIFIED, b"{}")
    return site


def discard_earlier(site, store=None, *, backups=None):
    """Discard the earlier backup, and return the warnings. `backups` replaces a current listing."""
    warnings = []
    discard(
        store or site.store,
        EARLIER,
        head_if_exists(site.store, EARLIER),
        find_receipt(site.store, EARLIER),
        DiscardedBackup(time=site.clock.now(), by="al", reason="r", damage="D", message="m", tool="t"),
        backups=site.catalogue() if backups is None else backups,
        new_pins=NewPins(store or site.store, [EARLIER], site.clock),
        signing_key=None,
        evidence_days=400,
        warn=warnings.append,
    )
    return warnings


@pytest.mark.parametrize(
    ("hold", "remedy"),
    [
        (pin_key(EARLIER, FOREVER), f"bao-backup unpin {EARLIER.rpartition('/')[2]}"),
        (attestation_key(KEY, "shrunk", SLOT), f"bao-backup accept {display_id(KEY)}"),
        (attestation_key(KEY, "forked", SLOT), f"bao-backup accept {display_id(KEY)}"),
        (f"{EARLIER}.later.json", "newer bao-backup"),
    ],
    ids=["pinned", "shrunk", "forked", "unknown"],
)
def test_discard_checks_the_holds_again_and_names_the_remedy(site, hold, remedy):
    """The hold may have arrived while the user was reading the prompt."""
    site.store.create(hold, b"{}")
    before = site.visible()
    with pytest.raises(ConfigurationError) as caught:
        discard_earlier(site)
    assert remedy in caught.value.hint
    assert (site.visible(), site.history()) == (before, [])


def test_a_shrunk_mark_does_not_protect_a_later_backup_from_discard(site):
    site.store.create(attestation_key(EARLIER, "shrunk", SLOT - timedelta(hours=1)), b"{}")
    later, _ = backups = site.catalogue()
    check_not_held(site.store, later, backups, None, site.clock.now())


def test_a_lock_in_the_receipt_stops_discard_until_the_second_at_which_it_expires(site):
    now = site.clock.now()
    receipt = replace(find_receipt(site.store, KEY), locked_until=now)
    backup = site.catalogue()[0]
    with pytest.raises(ObjectLockedError):
        check_not_held(site.store, backup, (), receipt, now - timedelta(seconds=1))
    check_not_held(site.store, backup, (), receipt, now)


def test_a_backup_pinned_after_the_last_listing_is_not_discarded(site):
    backups = site.catalogue()
    site.store.create(pin_key(EARLIER, FOREVER), b"{}")
    before = site.visible()
    with pytest.raises(ObjectChangedError):
        discard_earlier(site, backups=backups)
    assert site.visible() == before


def test_a_lost_backup_pinned_after_the_last_listing_keeps_its_receipt(site):
    site.store.delete(EARLIER)
    backups = site.catalogue()
    site.store.create(pin_key(EARLIER, FOREVER), b"{}")
    before = site.visible()
    with pytest.raises(ObjectChangedError):
        discard_earlier(site, backups=backups)
    assert site.visible() == before


@pytest.mark.parametrize(
    ("look_seconds", "delete_seconds", "looks"),
    [(0.05, 0.4, 50), (1, 0.4, 50), (0.0002, 0.002, 50), (0.0049, 0.002, 5), (1, 0.0041, 2)],
    ids=["cloud", "slow listing", "small folder", "large folder", "huge folder"],
)
def test_a_batch_looks_for_new_pins_as_often_as_that_is_cheap(
    site, monkeypatch, look_seconds, delete_seconds, looks
):
    listings = []
    list_objects = site.store.list

    def slow_list(prefix, **options):
        listings.append(prefix)
        site.clock.pass_(look_seconds)
        return list_objects(prefix, **options)

    monkeypatch.setattr(site.store, "list", slow_list)
    new_pins = NewPins(site.store, [EARLIER, KEY], site.clock)
    for deletion in range(50):
        assert EARLIER not in new_pins
        if deletion == 20:
            site.store.create(pin_key(KEY, FOREVER), b"{}")
        site.clock.pass_(delete_seconds)
    assert len(listings) == looks
    assert KEY in new_pins


def test_a_backup_that_the_last_listing_lacks_is_not_discarded(site):
    """Without the listing, its holds are unknown."""
    before = site.visible()
    with pytest.raises(ObjectChangedError):
        discard_earlier(site, backups=site.catalogue()[:1])
    assert site.visible() == before


def test_discard_deletes_nothing_if_it_cannot_read_an_attestation_for_the_history(site):
    site.store.archived.add(VERIFIED)
    before = site.visible()
    with pytest.raises(ObjectArchivedError):
        discard_earlier(site)
    assert (site.visible(), site.history()) == (before, [])


def test_a_deletion_that_the_store_silently_ignores_fails_the_discard(site):
    """The backup keeps its receipt, and no report shows it as discarded."""

    class Keeping(FaultyStore):
        def delete(self, key):
            if key != EARLIER:
                super().delete(key)

    before = site.visible()
    with pytest.raises(StorageError):
        discard_earlier(site, Keeping(site.store))
    assert (site.visible(), site.history()) == (before, [])


def test_discard_of_a_lost_backup_leaves_a_snapshot_that_a_repair_has_just_put_back(site):
    snapshot = site.body(EARLIER)
    site.store.delete(EARLIER)

    class Repairing(FaultyStore):
        def get(self, key, *, etag=None):
            site.store.put(EARLIER, iter([snapshot]))
            return super().get(key, etag=etag)

    discard_earlier(site, Repairing(site.store))
    assert EARLIER in site.visible()


def test_the_record_of_a_discard_names_the_backup_and_its_digest(site):
    sha256 = find_receipt(site.store, EARLIER).sha256
    discard_earlier(site)
    (entry,) = json.loads(site.body(*site.history()))["backups"]
    kind, now = AttestationKind.DISCARDED, site.clock.now()
    body = entry["objects"][attestation_key("", kind, now)].encode()
    assert decode_attestation(body, kind, EARLIER, (), now).sha256 == sha256


def test_without_write_permission_discard_of_an_unproven_backup_only_warns(site):
    """No receipt would remain for a second attempt to find."""
    site.store.delete(receipt_key(EARLIER))
    store = FaultyStore(site.store, [Fault("create", StorageDeniedError("write", "403"))])
    assert len(discard_earlier(site, store)) == 1
    assert site.visible() == NEWER


def test_discard_deletes_the_attestations_except_releases_and_locked_ones(site):
    """The next copy needs the releases, and a prune deletes a locked attestation later."""
    releases = [attestation_key(EARLIER, kind, SLOT) for kind in ("accepted", "unpinned")]
    locked = attestation_key(EARLIER, "opened", SLOT)
    for key in (*releases, locked):
        site.store.create(key, b"{}")
    store = FaultyStore(site.store, [Fault("delete", ObjectLockedError("delete", "no"), key=locked, times=9)])
    assert discard_earlier(site, store) == []
    assert set(site.visible()) == {*NEWER, *releases, locked}
    (entry,) = json.loads(site.body(*site.history()))["backups"]
    assert {receipt_key(EARLIER), VERIFIED, locked} <= {EARLIER + suffix for suffix in entry["objects"]}
