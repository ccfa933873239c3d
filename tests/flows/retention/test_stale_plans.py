"""A prune deletes by a plan that may be out of date, in a store whose listings may be out of date, too."""

import json
from datetime import timedelta

import pytest
from tests.fakes.store import Fault, FaultyStore
from tests.flows.retention.test_plan import rewrite
from tests.flows.retention.test_prune import KEYS, NEWEST_ONLY, crowded, pruned
from tests.flows.site import EARLIER, KEY, PREFIX, Site, plan_of
from tests.harness.age import key_pair

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import attestation_key, backup_key, pin_key, receipt_key
from bao_backup.core.catalog.receipt import ClusterIdentity, decode_receipt
from bao_backup.core.errors.storage import StorageDeniedError, StorageUnavailableError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.flows.retention.plan import build_justified_plan
from bao_backup.flows.retention.prune import execute_plan, find_pinned

*OLDER, NEWEST = (EARLIER, KEY, *KEYS)
SECOND = timedelta(seconds=1)


def recorded(site):
    """Return the keys of the backups that the history records as deleted."""
    return [entry["key"] for record in site.history() for entry in json.loads(site.body(record))["backups"]]


@pytest.mark.parametrize("pinned", [OLDER[0], OLDER[2], OLDER[-1]], ids=["first", "middle", "last"])
def test_a_backup_pinned_after_planning_stays_and_is_not_recorded_as_deleted(pinned):
    """A pin is no failure, and the rest of the batch is deleted."""
    site = crowded()
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    site.store.create(pin_key(pinned, FOREVER), b"{}")
    others = [key for key in OLDER if key != pinned]
    assert execute_plan(site.store, plan) == RetentionOutcome(kept=2, dropped=tuple(others))
    assert site.proven() == {pinned, NEWEST}
    assert pin_key(pinned, FOREVER) in site.visible()
    assert recorded(site) == others


def test_a_backup_pinned_after_planning_keeps_its_signature():
    site = crowded()
    signature = site.store.create(attestation_key(KEY, "taken", site.clock.now()), b"{}").key
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    site.store.create(pin_key(KEY, FOREVER), b"{}")
    assert execute_plan(site.store, plan).failed == ()
    assert signature in site.visible()


def test_a_newly_pinned_backup_that_does_not_get_its_receipt_back_is_a_failure():
    """The backup no longer counts as good, so somebody has to run `verify`."""
    site, failures = crowded(), []
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    site.store.create(pin_key(KEY, FOREVER), b"{}")
    busy = Fault("create", StorageUnavailableError("create", "503"), key=receipt_key(KEY))
    outcome = execute_plan(FaultyStore(site.store, [busy]), plan, on_failure=failures.append)
    assert [line.partition(": ")[0] for line in outcome.failed] == [KEY]
    assert ["bao-backup verify" in error.hint for error in failures] == [True]
    assert KEY in site.visible()


def test_a_pin_stops_a_prune_until_the_second_at_which_it_expires():
    site = crowded()
    now = site.clock.now()
    plan = plan_of(site.store, NEWEST_ONLY, now)
    for key, until in zip(KEYS, (now - SECOND, now, now + SECOND), strict=False):
        site.store.create(pin_key(key, until), b"{}")
    assert execute_plan(site.store, plan).failed == ()
    assert site.proven() == {KEYS[2], NEWEST}


def test_find_pinned_counts_an_expired_pin_if_the_time_is_unknown():
    site = crowded()
    site.store.create(pin_key(KEY, site.clock.now() - SECOND), b"{}")
    assert find_pinned(site.store, OLDER, None) == {KEY}


@pytest.mark.parametrize("event", ["deleted", "lost", "damaged"])
@pytest.mark.parametrize("neighbour", ["none", "safety backup", "another cluster's"])
def test_a_prune_deletes_nothing_if_the_newest_good_backup_fails_after_planning(event, neighbour):
    """A later backup that the policy does not count is no replacement for it."""
    site, failures = crowded(), []
    cluster_id = decode_receipt(site.body(receipt_key(NEWEST)), NEWEST).cluster.id
    later = backup_key(PREFIX, site.clock.now(), "00000009", "pre-restore" * (neighbour == "safety backup"))
    if neighbour != "none":
        site.run(key=later)
    if neighbour == "another cluster's":
        rewrite(site, later, cluster=ClusterIdentity(namespace="default", name="prod", id="another"))
    now = site.clock.now()
    plan = build_justified_plan(site.store, site.catalogue(), NEWEST_ONLY, now, cluster_id=cluster_id).plan
    if event == "deleted":
        site.lose(NEWEST)
    elif event == "lost":
        site.store.delete(NEWEST)
    else:
        site.store.create(attestation_key(NEWEST, "damaged", now), b"{}")
    before = site.visible()
    assert execute_plan(site.store, plan, on_failure=failures.append).dropped == ()
    assert site.visible() == before
    assert [type(error) for error in failures] == [VerificationError] * len(OLDER)
    assert NEWEST in failures[0].doing


def add_twins(site, key, folder):
    """Store an encrypted copy of the backup `key`, and then a plaintext one, as a repair may."""
    for recipients in ((key_pair(folder / "identity.txt").recipient,), ()):
        source = Site(earlier=False)
        source.run(key=key, recipients=recipients)
        site.clock.pass_(5)
        for name in source.visible():
            site.store.create(name, source.body(name))


@pytest.mark.parametrize("suffix", ["", ".age"])
def test_a_backup_pinned_after_planning_stays_although_its_twin_is_deleted(tmp_path, suffix):
    """The plaintext backup's pin sorts after every object of the encrypted one."""
    site = Site(earlier=False)
    add_twins(site, EARLIER, tmp_path)
    site.run(key=KEY)
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    site.store.create(pin_key(EARLIER + suffix, FOREVER), b"{}")
    assert execute_plan(site.store, plan).failed == ()
    assert site.proven() == {EARLIER + suffix, KEY}


def test_a_twin_that_the_plan_drops_is_no_replacement_for_the_damaged_newest_backup(tmp_path):
    site = Site()
    add_twins(site, KEY, tmp_path)
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    site.store.create(attestation_key(KEY, "damaged", site.clock.now()), b"{}")
    assert execute_plan(site.store, plan).dropped == ()
    assert site.proven() == {EARLIER, f"{KEY}.age"}


def test_a_newer_snapshot_that_has_no_receipt_yet_does_not_stop_a_prune():
    site = crowded()
    uploaded = backup_key(PREFIX, site.clock.now(), "00000009")
    site.store.create(uploaded, site.archive)
    assert pruned(site, NEWEST_ONLY) == RetentionOutcome(kept=2, dropped=tuple(OLDER))
    assert uploaded in site.visible()


def test_a_prune_goes_ahead_if_only_a_full_listing_shows_the_newest_backup():
    """The rclone server lists by age, so a listing that starts at a key can miss that key."""

    class ListingByAge(FaultyStore):
        def list(self, prefix, *, after=""):
            return (each for each in super().list(prefix, after=after) if not after or each.key != NEWEST)

    site = crowded()
    outcome = pruned(site, NEWEST_ONLY, ListingByAge(site.store))
    assert outcome == RetentionOutcome(kept=1, dropped=tuple(OLDER))


@pytest.mark.parametrize("denied", [False, True], ids=["404", "403"])
def test_a_deleted_snapshot_that_is_still_listed_counts_as_deleted(denied):
    """A direct request decides. Some stores answer it with 403 if the object is missing."""
    site = crowded()
    listing = list(site.store.list(PREFIX))

    class Lagging(FaultyStore):
        def list(self, _prefix, *, after=""):
            return (stored for stored in listing if stored.key > after)

    faults = [Fault("head", StorageDeniedError("inspect", "403"), key=KEY, times=9)] if denied else []
    outcome = pruned(site, NEWEST_ONLY, Lagging(site.store, faults))
    assert outcome == RetentionOutcome(kept=1, dropped=tuple(OLDER))
    assert site.visible() == [NEWEST, receipt_key(NEWEST)]
