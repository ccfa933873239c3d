"""After a fork, `accept` names the earlier backups that may hold newer data and are not pinned."""

import re
from datetime import timedelta

import pytest
from tests.fakes.store import FaultyStore, MemoryStore
from tests.flows.retention.test_inventory_watch import watched
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import PREFIX, Site, snapshot

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, backup_key, display_id, pin_key, receipt_key
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE
from bao_backup.flows.attestations.statements import record_fallback
from bao_backup.flows.retention.release import accept_everywhere
from bao_backup.flows.storage.read import read_receipt

HOUR = 3600


class History:
    """A primary target and a fallback. A backup is copied only if a test does so."""

    def __init__(self):
        self.site = Site(earlier=False)
        self.stores = {"primary": self.site.store, "spare": MemoryStore(now=self.site.clock.now)}
        self.count = 0

    def back_up(self, index, target="primary", *, minutes_late=0, kind=""):
        """An hour later, take a backup with this Raft index, and mark it if it forks. Returns its key."""
        site = self.site
        site.clock.pass_(HOUR)
        site.archive = snapshot(index)
        site.store = self.stores[target]
        self.count += 1
        slot = site.clock.now() - timedelta(minutes=minutes_late)
        key = backup_key(PREFIX, slot, f"{self.count:08x}", kind)
        site.run(key=key)
        if target != "primary":
            receipt = read_receipt(site.store, key)
            record_fallback(site.store, AttestationKind.FALLBACK, key, receipt, site.clock.now())
        watched(site, key)
        return key

    def copy(self, key, source, destination):
        """Copy a snapshot and its receipt, to a new target if necessary."""
        store = self.stores.setdefault(destination, MemoryStore(now=self.site.clock.now))
        for each in (key, receipt_key(key)):
            store.create(each, b"".join(self.stores[source].get(each)))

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


@pytest.mark.parametrize("indexes", [(110, 120, 130), (100, 100, 100)], ids=["busy cluster", "idle cluster"])
@pytest.mark.parametrize("minutes_late", [0, 90, 150], ids=["latest key", "middle key", "earliest key"])
def test_of_a_fallbacks_backups_the_one_taken_last_is_named_whatever_its_key(history, indexes, minutes_late):
    previous = history.back_up(100)
    for index in indexes[:-1]:
        history.back_up(index, "spare")
    last = history.back_up(indexes[-1], "spare", minutes_late=minutes_late)
    assert pins(history.accept(history.back_up(40))) == [display_id(previous), in_spare(last)]


def test_a_stale_backup_that_the_fallback_took_before_the_marked_one_is_not_named(history):
    """The primary target was down during the recovery, and the fallback had nothing to compare with."""
    previous = history.back_up(100)
    history.back_up(40, "spare")
    assert pins(history.accept(history.back_up(45))) == [display_id(previous)]


def test_a_fallbacks_backup_that_started_while_the_marked_one_was_uploading_is_not_named(history):
    """The fork is dated by the start of the marked backup's stream, not by its mark."""
    previous = history.back_up(100)
    forked = history.back_up(40)
    (mark,) = (key for key in history.site.visible() if ".forked-" in key)
    history.site.store.delete(mark)
    rewrite(history.site, forked, finished=history.site.clock.now() + timedelta(hours=2))
    watched(history.site, forked)
    history.back_up(120, "spare")
    assert pins(history.accept(forked)) == [display_id(previous)]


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


@pytest.mark.parametrize(
    ("seconds_left", "is_named"), [((-HOUR,), True), ((0,), True), ((1,), False), ((-HOUR, HOUR), False)]
)
def test_a_backup_whose_pins_have_all_expired_is_named_like_an_unpinned_one(history, seconds_left, is_named):
    """The pins were still in force when the cluster forked."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    forked = history.back_up(40)
    history.site.clock.pass_(2 * HOUR)
    for seconds in seconds_left:
        until = history.site.clock.now() + timedelta(seconds=seconds)
        history.stores["primary"].create(pin_key(previous, until), b"{}")
        history.stores["spare"].create(pin_key(last, until), b"{}")
    assert pins(history.accept(forked)) == [display_id(previous), in_spare(last)] * is_named


@pytest.mark.parametrize("suffix", ["", ".age"], ids=["plain", "encrypted"])
def test_nothing_is_named_if_a_copy_in_another_target_is_pinned(history, suffix):
    copy = history.back_up(100) + suffix
    history.stores["spare"].create(copy, b"snapshot")
    history.stores["spare"].create(pin_key(copy, FOREVER), b"{}")
    assert history.accept(history.back_up(40)) == []


@pytest.mark.parametrize("missing", ["nothing", "receipt", "snapshot"])
def test_the_primarys_copy_is_named_unless_only_another_targets_copy_is_good(history, missing):
    previous = history.back_up(100)
    history.copy(previous, "primary", "spare")
    forked = history.back_up(40)
    if missing != "nothing":
        history.site.store.delete(previous if missing == "snapshot" else receipt_key(previous))
    expected = display_id(previous) if missing == "nothing" else in_spare(previous)
    assert pins(history.accept(forked)) == [expected]


@pytest.mark.parametrize("state", ["lost", "safety backup"])
def test_a_fallbacks_lost_or_safety_backup_does_not_hide_the_one_before_it(history, state):
    """A pin would help neither: one is gone, and retention never deletes the other."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    newer = history.back_up(120, "spare", kind="pre-restore" if state == "safety backup" else "")
    if state == "lost":
        history.stores["spare"].delete(newer)
    assert pins(history.accept(history.back_up(40))) == [display_id(previous), in_spare(last)]


def test_a_stale_backup_between_two_targets_marks_of_one_fork_is_not_named(history):
    """Its index has passed that of the fallback's last backup before the fork."""
    in_fallback = history.back_up(60, "spare")
    previous = history.back_up(100)
    history.back_up(40, "spare")
    history.back_up(70, "spare")
    assert pins(history.accept(history.back_up(80))) == [display_id(previous), in_spare(in_fallback)]


@pytest.mark.parametrize("evidence", ["original", "relayed", "stored just before the fork"])
def test_a_fallbacks_backup_that_was_copied_to_a_third_target_is_named(history, evidence):
    """Only the original and a `relayed` record show its origin. Without them, the time of the copy does."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    delay = HOUR - CLOCK_TOLERANCE.total_seconds() if evidence == "stored just before the fork" else 0
    history.site.clock.pass_(delay)
    history.copy(last, "spare", "offsite")
    history.site.clock.pass_(-delay)
    if evidence == "relayed":
        store = history.stores["offsite"]
        receipt = read_receipt(store, last)
        record_fallback(store, AttestationKind.RELAYED, last, receipt, history.site.clock.now())
    if evidence != "original":
        del history.stores["spare"]
    expected = in_spare(last) if evidence == "original" else f"{display_id(last)} --target-name offsite"
    assert pins(history.accept(history.back_up(40))) == [display_id(previous), expected]


def test_a_fallbacks_marked_backup_is_not_named_even_if_it_is_ahead_of_the_primarys_last_one(history):
    previous = history.back_up(50)
    last = history.back_up(110, "spare")
    history.back_up(60, "spare")
    assert pins(history.accept(history.back_up(45))) == [display_id(previous), in_spare(last)]


def test_a_fallbacks_backup_from_before_a_late_previous_one_is_not_named(history):
    """Only the good copy's receipt shows that the previous backup was taken long after its slot."""
    history.back_up(100, "spare")
    previous = history.back_up(100, minutes_late=90)
    history.stores["spare"].create(previous, b"a copy without its receipt")
    assert pins(history.accept(history.back_up(40))) == [display_id(previous)]


def test_the_marks_previous_backup_is_named_after_a_move_to_another_path_prefix(history):
    """The mark still has that backup's original key. The move keeps the modification times."""
    previous = history.back_up(100)
    forked = history.back_up(40)
    objects = list(history.site.store.list(PREFIX))
    times = (stored.modified for stored in objects)
    now = history.site.clock.now()
    moved, prefix = MemoryStore(now=lambda: next(times, now)), f"moved/{PREFIX}"
    for stored in objects:
        moved.create(f"moved/{stored.key}", history.site.body(stored.key))
    targets = {"primary": (moved, build_catalog(moved.list(prefix), prefix))}
    result = accept_everywhere(targets, f"moved/{forked}", 50, by="", reason="", now=now, signing_key=None)
    assert pins(result.warnings) == [display_id(previous)]


def test_a_fallbacks_backup_whose_receipt_has_no_times_is_dated_by_its_slot(history):
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    rewrite(history.site, last, started=None, stream_started=None)
    assert pins(history.accept(history.back_up(40))) == [display_id(previous), in_spare(last)]


def test_a_fallbacks_backup_with_an_archived_receipt_is_reported_as_unknown(history):
    previous = history.back_up(100)
    unknown = history.back_up(110, "spare")
    history.stores["spare"].archived.add(receipt_key(unknown))
    first, *others = history.accept(history.back_up(40))
    assert (display_id(unknown) in first, pins(others)) == (True, [display_id(previous)])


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


def test_a_damaged_copy_of_an_unreachable_fallbacks_backup_does_not_hide_the_good_one_before_it(history):
    previous = history.back_up(100)
    good, damaged = history.back_up(110, "spare"), history.back_up(120, "spare")
    forked = history.back_up(40)
    for key in (good, damaged):
        history.copy(key, "spare", "primary")
    del history.stores["spare"]
    history.site.store.create(attestation_key(damaged, "damaged", history.site.clock.now()), b"{}")
    assert pins(history.accept(forked)) == [display_id(previous), display_id(good)]


def test_accept_reads_only_the_receipts_next_to_the_fork(history):
    *_, previous = [history.back_up(index) for index in range(100, 105)]
    forked = history.back_up(40)
    history.back_up(41)
    store = history.stores["primary"] = FaultyStore(history.stores["primary"])
    history.accept(forked)
    receipts = {key for method, key in store.calls if method == "get" and key.endswith(".snap.json")}
    assert receipts == {receipt_key(previous), receipt_key(forked)}


def test_an_unreachable_fallbacks_signed_backup_is_named_if_only_a_third_target_has_it(history):
    """That target also has older backups, whose receipts are not read."""
    offsite = MemoryStore(now=history.site.clock.now)

    def copy_offsite(key, target):
        for name in (key, receipt_key(key)):
            offsite.create(name, b"".join(history.stores[target].get(name)))
        return key

    old = copy_offsite(history.back_up(90), "primary")
    history.site.lose(old)
    previous = copy_offsite(history.back_up(100), "primary")
    last = copy_offsite(history.back_up(110, "spare"), "spare")
    forked = history.back_up(40)
    del history.stores["spare"]
    store = history.stores["offsite"] = FaultyStore(offsite)
    assert pins(history.accept(forked)) == [display_id(previous), f"{display_id(last)} --target-name offsite"]
    assert [key for method, key in store.calls if method == "get"] == [receipt_key(last)]
