"""What a backup run asks of the store: whole listings and receipts grow with the number of backups."""

from __future__ import annotations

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
    """Counts the listings from the start of the folder, and those that were read beyond one object."""

    begun = listings = 0

    def list(self, prefix, *, after=""):
        self.begun += not after
        for number, stored in enumerate(super().list(prefix, after=after)):
            self.listings += number == 1 and not after
            yield stored

    def receipts_read(self):
        """How often the receipt of each backup was read."""
        return Counter(key.removesuffix(".json") for method, key in self.calls if method == "get")


@pytest.fixture
def run(tmp_path):
    """A run whose store counts."""
    run = Run(tmp_path)
    run.store = Counting(run.site.store)
    return run


def add_older(site, hours, padding=0, last=SLOT):
    """Add a good backup for each of these hours before `last`, plus two. Returns their keys."""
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
def test_a_run_lists_twice(run, tmp_path, retention, signed, earlier):
    """Before its receipt, to compare and sign; after it, for everything else.

    Unless it knows an earlier backup, it first looks whether the folder has any object.
    """
    make_key(tmp_path)
    signing_key = str(tmp_path / "signing") if signed else ""
    run.settings = replace(SETTINGS, earlier=earlier, retention=retention, signing_key=signing_key)
    assert run.end().result.warnings == ()
    assert run.site.proven() == ({KEY} if retention else {EARLIER, KEY})
    assert any(".taken-" in key for key in run.site.visible()) == signed
    assert (run.store.listings, run.store.begun) == (2, 2 if earlier else 3)


def test_deletions_of_a_large_catalogue_collect(run):
    """A run reads the kept receipts only for several deletions, and then none is left."""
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


def test_receipts_that_are_too_large_to_hold_are_read_again(run):
    """Anybody who writes to the bucket chooses their size."""
    padding = MAX_RECEIPT_BYTES // 2
    older = add_older(run.site, range(MAX_CACHED_RECEIPT_BYTES // padding + 1), padding)
    policy = RetentionPolicy(max_count=1)
    plan, _, receipts = build_justified_plan(run.store, run.site.catalogue(), policy, run.site.clock.now())
    assert sum(map(len, receipts.values())) <= MAX_CACHED_RECEIPT_BYTES
    assert sorted(execute_plan(run.store, plan, receipts=receipts).dropped) == sorted(older)


def test_a_run_deletes_orphaned_statements_without_another_listing(run):
    """A lock may have kept one longer than its backup."""
    orphan = pin_key(backup_key(PREFIX, SLOT - timedelta(days=1), "0000000a"), FOREVER)
    run.site.store.create(orphan, b"{}")
    run.settings = replace(SETTINGS, retention=RetentionPolicy(max_count=1))
    run.end()
    assert (run.site.visible(), run.store.listings) == ([KEY, receipt_key(KEY)], 2)


def test_a_prune_deletes_the_probes_of_earlier_checks(run):
    """A check without the permission to delete leaves them. That of a running check stays."""
    (earlier, _), (running, _) = probe_keys(PREFIX, 1), probe_keys(PREFIX, 2)
    run.site.store.create(earlier, b"")
    run.site.clock.pass_(3600)
    run.site.store.create(running, b"")
    delete_orphaned_attestations(run.store, PREFIX, run.site.clock.now(), None)
    assert {earlier, running} & {stored.key for stored in run.store.list(PREFIX)} == {running}


def test_a_statement_stays_if_its_backup_arrived_after_the_listing(run):
    """`copy` may be at work in the folder."""
    pin = pin_key(EARLIER, FOREVER)
    run.site.store.create(pin, b"{}")
    delete_orphaned_attestations(run.store, PREFIX, run.site.clock.now(), {pin})
    assert pin in run.site.visible()
