"""After a fork, `accept` names the earlier backups that may hold newer data and are not pinned."""

import re
from datetime import timedelta

import pytest
from tests.fakes.store import FaultyStore, MemoryStore
from tests.flows.retention.test_inventory_watch import watched
from tests.flows.site import PREFIX, Site, snapshot

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key, display_id, pin_key, receipt_key
from bao_backup.flows.attestations.statements import record_fallback
from bao_backup.flows.retention.release import accept_everywhere
from bao_backup.flows.storage.read import read_receipt

HOUR = 3600


class History:
    """A primary target and a fallback. No backup is copied between them."""

    def __init__(self):
        self.site = Site(earlier=False)
        self.stores = {"primary": self.site.store, "spare": MemoryStore(now=self.site.clock.now)}
        self.count = 0

    def back_up(self, index, target="primary", *, minutes_late=0):
        """An hour later, take a backup with this Raft index, and mark it if it forks. Returns its key."""
        site = self.site
        site.clock.pass_(HOUR)
        site.archive = snapshot(index)
        site.store = self.stores[target]
        self.count += 1
        key = backup_key(PREFIX, site.clock.now() - timedelta(minutes=minutes_late), f"{self.count:08x}")
        site.run(key=key)
        if target != "primary":
            receipt = read_receipt(site.store, key)
            record_fallback(site.store, AttestationKind.FALLBACK, key, receipt, site.clock.now())
        watched(site, key)
        return key

    def corrupt(self, key, target="primary"):
        """Replace an object with bytes that cannot be decoded."""
        self.stores[target].delete(key)
        self.stores[target].create(key, b"garbage")

    def accept(self, key):
        """Accept the backup, check that no mark remains, and return the warnings."""
        targets = {
            name: (store, build_catalog(store.list(PREFIX), PREFIX)) for name, store in self.stores.items()
        }
        now = self.site.clock.now()
        result = accept_everywhere(targets, key, 50, by="alice", reason="", now=now, signing_key=None)
        assert not [
            stored
            for store in self.stores.values()
            for stored in store.list(PREFIX)
            if ".forked-" in stored.key
        ]
        return result.warnings


def pins(warnings):
    """Return the arguments of each `pin` command in the warnings."""
    return re.findall(r"bao-backup pin ([^;]*)", "\n".join(warnings))


def in_spare(key):
    return f"{display_id(key)} --target-name spare"


@pytest.fixture
def history():
    return History()


@pytest.mark.parametrize("target", ["primary", "spare"])
def test_a_missed_slot_that_was_backed_up_after_the_fork_is_not_named(history, target):
    """Its key lies between the last backup before the outage and the marked one."""
    last = history.back_up(100)
    forked = history.back_up(40)
    missed = history.back_up(120, target, minutes_late=90)
    assert last < missed < forked
    assert pins(history.accept(forked)) == [display_id(last)]


def test_a_backup_from_before_the_fork_is_named_although_the_marked_one_has_an_earlier_key(history):
    history.back_up(90)
    last = history.back_up(100)
    forked = history.back_up(40, minutes_late=90)
    assert forked < last
    assert pins(history.accept(forked)) == [display_id(last)]


def test_the_fallbacks_last_backup_before_the_fork_is_named_after_the_marks_previous_one(history):
    """The last one is a retried slot, so its key is the earliest of all."""
    previous = history.back_up(100)
    history.back_up(110, "spare")
    last = history.back_up(120, "spare", minutes_late=150)
    assert pins(history.accept(history.back_up(40))) == [display_id(previous), in_spare(last)]


def test_a_stale_backup_that_the_fallback_took_before_the_marked_one_is_not_named(history):
    """The primary target was down during the recovery, and the fallback had nothing to compare with."""
    previous = history.back_up(100)
    history.back_up(40, "spare")
    assert pins(history.accept(history.back_up(45))) == [display_id(previous)]


def test_a_fallbacks_backup_from_before_the_marks_previous_one_is_not_named(history):
    """Its higher index belongs to the cluster's history before an earlier fork."""
    history.back_up(500, "spare")
    previous = history.back_up(100)
    assert pins(history.accept(history.back_up(40))) == [display_id(previous)]


@pytest.mark.parametrize("state", ["pinned", "gone"])
def test_nothing_is_named_if_the_marks_previous_backup_is_pinned_or_gone(history, state):
    history.back_up(90)
    previous = history.back_up(100)
    forked = history.back_up(40)
    if state == "pinned":
        history.site.store.create(pin_key(previous, FOREVER), b"{}")
    else:
        history.site.lose(previous)
    assert history.accept(forked) == []


def test_the_marks_previous_backup_is_named_even_if_its_receipt_is_gone(history):
    """The snapshot is still there, and `maxAge` may delete it."""
    previous = history.back_up(100)
    forked = history.back_up(40)
    history.site.store.delete(receipt_key(previous))
    assert pins(history.accept(forked)) == [display_id(previous)]


def test_pinning_the_marks_previous_backup_does_not_hide_the_fallbacks_later_one(history):
    history.site.store.create(pin_key(history.back_up(100), FOREVER), b"{}")
    last = history.back_up(110, "spare")
    assert pins(history.accept(history.back_up(40))) == [in_spare(last)]


def test_unreadable_receipts_do_not_fail_accept_and_the_unknown_backup_is_reported(history):
    previous = history.back_up(100)
    readable = history.back_up(110, "spare")
    unknown = history.back_up(120, "spare")
    forked = history.back_up(40)
    history.corrupt(receipt_key(previous))
    history.corrupt(receipt_key(forked))
    history.corrupt(receipt_key(unknown), "spare")
    first, *others = history.accept(forked)
    assert display_id(unknown) in first
    assert pins(others) == [display_id(previous), in_spare(readable)]


def test_an_unreadable_mark_is_accepted_with_a_warning_that_guesses_no_backup(history):
    history.back_up(100)
    forked = history.back_up(40)
    (mark,) = (key for key in history.site.visible() if ".forked-" in key)
    history.corrupt(mark)
    (warning,) = history.accept(forked)
    assert ("pin it" in warning, pins([warning])) == (True, [])


def test_the_primarys_copy_of_an_unreachable_fallbacks_signed_backup_is_named(history):
    """The copy of a signed backup has no `relayed` record."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    forked = history.back_up(40)
    spare = history.stores.pop("spare")
    for key in (last, receipt_key(last)):
        history.stores["primary"].create(key, b"".join(spare.get(key)))
    assert pins(history.accept(forked)) == [display_id(previous), display_id(last)]


def test_accept_reads_only_the_receipts_next_to_the_fork(history):
    *_, previous = [history.back_up(index) for index in range(100, 105)]
    forked = history.back_up(40)
    history.back_up(41)
    store = history.stores["primary"] = FaultyStore(history.stores["primary"])
    history.accept(forked)
    receipts = {key for method, key in store.calls if method == "get" and key.endswith(".snap.json")}
    assert receipts == {receipt_key(previous), receipt_key(forked)}
