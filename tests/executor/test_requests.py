"""A backup run's requests to the store. Full listings and receipt reads grow with the number of backups."""

from collections import Counter
from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.executor.runs import SETTINGS, Run
from tests.fakes.store import FaultyStore
from tests.flows.backup.test_signatures import make_key
from tests.flows.site import EARLIER, KEY, PREFIX, SLOT

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import backup_key, pin_key, receipt_key
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, decode_receipt, encode_receipt
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.objects import probe_keys
from bao_backup.flows.retention.plan import MAX_CACHED_RECEIPT_BYTES, build_justified_plan
from bao_backup.flows.retention.prune import delete_orphaned_attestations, execute_plan


class Counting(FaultyStore):
    """A store that counts listings from the start of a folder.

    `begun` counts all of them, and `listings` those that were read beyond the first object.
    """

    begun = listings = 0

    def list(self, prefix, *, after=""):
        self.begun += not after
        for number, stored in enumerate(super().list(prefix, after=after)):
            self.listings += number == 1 and not after
            yield stored

    def receipts_read(self):
        """Return how often each backup's receipt was read."""
        return Counter(key.removesuffix(".json") for method, key in self.calls if method == "get")


@pytest.fixture
def run(tmp_path):
    """A backup run whose store counts requests."""
    run = Run(tmp_path)
    run.store = Counting(run.site.store)
    return run


def add_older(site, hours, padding=0, last=SLOT):
    """Add a good backup `n + 2` hours before `last` for each `n` in `hours`. Returns their keys."""
    model = replace(decode_receipt(site.body(receipt_key(EARLIER)), EARLIER), compared=True)
    slots = {
        backup_key(PREFIX, slot, "0000000a"): slot for slot in (last - timedelta(hours=n + 2) for n in hours)
    }
    for key, slot in slots.items():
        receipt = replace(model, key=key, slot=slot, started=slot, stream_started=slot, finished=slot)
        age = (site.clock.now() - slot).total_seconds()
        site.clock.pass_(-age)
        site.store.create(key, site.earlier)
        site.store.create(receipt_key(key), encode_receipt(receipt) + b" " * padding)
        site.clock.pass_(age)
    return list(slots)


@pytest.mark.parametrize("retention", [None, RetentionPolicy(max_count=1)])
@pytest.mark.parametrize("signed", [False, True])
@pytest.mark.parametrize("earlier", ["", EARLIER])
def test_a_backup_run_lists_the_whole_folder_exactly_twice(run, tmp_path, retention, signed, earlier):
    """One listing is needed before the receipt, for comparing and signing, and one for everything else.

    Unless the run knows of an earlier backup, it also starts a third listing. It does not finish that one,
    since it only needs to know whether the folder has any object.
    """
    make_key(tmp_path)
    signing_key = str(tmp_path / "signing") if signed else ""
    run.settings = replace(SETTINGS, earlier=earlier, retention=retention, signing_key=signing_key)
    assert run.end().result.warnings == ()
    assert run.site.proven() == ({KEY} if retention else {EARLIER, KEY})
    assert any(".taken-" in key for key in run.site.visible()) == signed
    assert (run.store.listings, run.store.begun) == (2, 2 if earlier else 3)


def test_retention_of_a_large_catalogue_defers_deletions_until_a_batch_is_due(run):
    """Deleting requires reading the kept backups' receipts, so a run does that only for several deletions.

    That run then deletes the whole backlog.
    """
    slot = run.site.clock.now().replace(microsecond=0)
    key = backup_key(PREFIX, slot, "0000000b")
    older = add_older(run.site, range(251), last=slot)
    run.settings = replace(SETTINGS, key=key, slot=slot, retention=RetentionPolicy(max_count=250))
    result = run.end().result
    assert (result.retention.kept, result.retention.dropped, result.warnings) == (253, (), ())
    assert "retention defers 3 backups to a later run, to delete in batches" in run.site.reporter.words
    assert run.store.receipts_read().keys() == {older[0], key}
    older += add_older(run.site, (251, 252), last=slot)
    result = run.end().result
    assert (result.retention.kept, set(result.retention.dropped)) == (250, {EARLIER, *older[-4:]})
    assert {run.store.receipts_read()[each] for each in older[1:]} == {1}


def test_retention_caps_its_receipt_cache_and_still_deletes_all_due_backups(run):
    """The cap is needed, since anybody who can write to the bucket controls the size of receipts."""
    padding = MAX_RECEIPT_BYTES // 2
    older = add_older(run.site, range(MAX_CACHED_RECEIPT_BYTES // padding + 1), padding)
    policy = RetentionPolicy(max_count=1)
    plan, _, receipts, *_ = build_justified_plan(
        run.store, run.site.catalogue(), policy, run.site.clock.now()
    )
    assert sum(map(len, receipts.values())) <= MAX_CACHED_RECEIPT_BYTES
    assert sorted(execute_plan(run.store, plan, receipts=receipts).dropped) == sorted(older)


def test_a_run_deletes_orphaned_attestations_without_another_listing(run):
    """An object lock may have kept an attestation longer than its backup."""
    orphan = pin_key(backup_key(PREFIX, SLOT - timedelta(days=1), "0000000a"), FOREVER)
    run.site.store.create(orphan, b"{}")
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.end()
    assert (run.site.visible(), run.store.listings) == ([KEY, receipt_key(KEY)], 2)


def test_orphan_cleanup_deletes_an_old_check_probe_but_keeps_a_new_one(run):
    """`check` leaves its probe objects behind if it lacks permission to delete.

    The old probe was written an hour ago. The new one may belong to a check that is still running.
    """
    (earlier, _), (running, _) = probe_keys(PREFIX, 1), probe_keys(PREFIX, 2)
    run.site.store.create(earlier, b"")
    run.site.clock.pass_(3600)
    run.site.store.create(running, b"")
    delete_orphaned_attestations(run.store, PREFIX, run.site.clock.now(), None)
    assert {earlier, running} & {stored.key for stored in run.store.list(PREFIX)} == {running}


def test_orphan_cleanup_keeps_an_attestation_listed_as_orphaned_if_its_backup_exists(run):
    """The backup may have arrived after the listing, since `copy` can be writing to the same folder."""
    pin = pin_key(EARLIER, FOREVER)
    run.site.store.create(pin, b"{}")
    delete_orphaned_attestations(run.store, PREFIX, run.site.clock.now(), {pin})
    assert pin in run.site.visible()
