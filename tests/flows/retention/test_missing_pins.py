"""Before `accept` releases a fork, it pins the earlier backups that may hold newer data."""

import re
from datetime import timedelta

import pytest
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.retention.test_inventory_watch import watched
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import PREFIX, Site, snapshot

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, backup_key, display_id, pin_key, receipt_key
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageDeniedError, StorageFullError, StorageUnavailableError
from bao_backup.flows.attestations.statements import record_fallback
from bao_backup.flows.retention.automatic_pins import TargetBackups
from bao_backup.flows.retention.release import accept_everywhere
from bao_backup.flows.storage.read import read_receipt

HOUR = 3600
DAY = 24 * HOUR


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

    def accept(self, key, *, prefix=PREFIX, pin=True):
        """Accept the backup, check that no mark remains, and return each new pin as arguments of `pin`."""
        targets = [
            TargetBackups(name, store, Target(bucket="bucket"), build_catalog(store.list(prefix), prefix))
            for name, store in self.stores.items()
        ]
        now = self.site.clock.now()
        before = self.objects(".pinned-", prefix)
        self.result = accept_everywhere(
            targets, key, 50, by="alice", reason="", now=now, signing_key=None, pin=pin
        )
        assert not self.objects(".forked-", prefix)
        pinned = []
        for name, pin_name in sorted(self.objects(".pinned-", prefix) - before):
            backup = pin_name.partition(".pinned-")[0]
            assert pin_name == pin_key(backup, now + timedelta(days=30))
            pinned.append(display_id(backup) + ("" if name == "primary" else f" --target-name {name}"))
        return sorted(pinned)

    def objects(self, part, prefix=PREFIX):
        """Return the target and the key of each object with this part in its key."""
        return {
            (name, stored.key)
            for name, store in self.stores.items()
            for stored in store.list(prefix)
            if part in stored.key
        }

    def fail_pins(self, target, error):
        """Make the target's next write fail. `accept` writes its pins first."""
        self.stores[target] = FaultyStore(self.stores[target], [Fault("create", error)])


def in_spare(key):
    return f"{display_id(key)} --target-name spare"


@pytest.fixture
def history():
    return History()


@pytest.mark.parametrize("target", ["primary", "spare"])
def test_a_missed_slot_that_was_backed_up_after_the_fork_is_not_pinned(history, target):
    """Its key lies between the last backup before the outage and the marked one."""
    last = history.back_up(100)
    forked = history.back_up(40)
    missed = history.back_up(120, target, minutes_late=90)
    assert last < missed < forked
    assert history.accept(forked) == [display_id(last)]


def test_a_backup_from_before_the_fork_is_pinned_although_the_marked_one_has_an_earlier_key(history):
    history.back_up(90)
    last = history.back_up(100)
    forked = history.back_up(40, minutes_late=90)
    assert forked < last
    assert history.accept(forked) == [display_id(last)]


def test_the_fallbacks_last_backup_before_the_fork_is_pinned_after_the_marks_previous_one(history):
    """The last one is a retried slot, so its key is the earliest of all."""
    previous = history.back_up(100)
    history.back_up(110, "spare")
    last = history.back_up(120, "spare", minutes_late=150)
    assert history.accept(history.back_up(40)) == [display_id(previous), in_spare(last)]


@pytest.mark.parametrize("indexes", [(110, 120, 130), (100, 100, 100)], ids=["busy cluster", "idle cluster"])
@pytest.mark.parametrize("minutes_late", [0, 90, 150], ids=["latest key", "middle key", "earliest key"])
def test_of_a_fallbacks_backups_the_one_taken_last_is_pinned_whatever_its_key(history, indexes, minutes_late):
    previous = history.back_up(100)
    for index in indexes[:-1]:
        history.back_up(index, "spare")
    last = history.back_up(indexes[-1], "spare", minutes_late=minutes_late)
    assert history.accept(history.back_up(40)) == [display_id(previous), in_spare(last)]


def test_a_stale_backup_that_the_fallback_took_before_the_marked_one_is_not_pinned(history):
    """The primary target was down during the recovery, and the fallback had nothing to compare with."""
    previous = history.back_up(100)
    history.back_up(40, "spare")
    assert history.accept(history.back_up(45)) == [display_id(previous)]


def test_a_fallbacks_backup_that_started_while_the_marked_one_was_uploading_is_not_pinned(history):
    """The fork is dated by the start of the marked backup's stream, not by its mark."""
    previous = history.back_up(100)
    forked = history.back_up(40)
    (mark,) = (key for key in history.site.visible() if ".forked-" in key)
    history.site.store.delete(mark)
    rewrite(history.site, forked, finished=history.site.clock.now() + timedelta(hours=2))
    watched(history.site, forked)
    history.back_up(120, "spare")
    assert history.accept(forked) == [display_id(previous)]


def test_a_fallbacks_backup_from_before_the_marks_previous_one_is_not_pinned(history):
    """Its higher index belongs to the cluster's history before an earlier fork."""
    history.back_up(500, "spare")
    previous = history.back_up(100)
    assert history.accept(history.back_up(40)) == [display_id(previous)]


@pytest.mark.parametrize("state", ["pinned", "gone"])
def test_nothing_is_pinned_if_the_marks_previous_backup_is_pinned_or_gone(history, state):
    history.back_up(90)
    previous = history.back_up(100)
    forked = history.back_up(40)
    if state == "pinned":
        history.site.store.create(pin_key(previous, FOREVER), b"{}")
    else:
        history.site.lose(previous)
    assert history.accept(forked) == []


@pytest.mark.parametrize(
    ("seconds_left", "is_pinned"),
    [
        ((-HOUR,), True),
        ((HOUR,), True),
        ((29 * DAY,), True),
        ((29 * DAY + 1,), False),
        ((-HOUR, 90 * DAY), False),
    ],
)
def test_a_backup_whose_pins_end_too_soon_gets_another(history, seconds_left, is_pinned):
    """The pins were still in force when the cluster forked."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    forked = history.back_up(40)
    history.site.clock.pass_(2 * HOUR)
    for seconds in seconds_left:
        until = history.site.clock.now() + timedelta(seconds=seconds)
        history.stores["primary"].create(pin_key(previous, until), b"{}")
        history.stores["spare"].create(pin_key(last, until), b"{}")
    assert history.accept(forked) == [display_id(previous), in_spare(last)] * is_pinned


@pytest.mark.parametrize("suffix", ["", ".age"], ids=["plain", "encrypted"])
@pytest.mark.parametrize("is_good", [True, False])
def test_a_pin_in_another_target_is_enough_if_that_copy_is_good(history, suffix, is_good):
    previous = history.back_up(100)
    forked = history.back_up(40)
    copy = previous + suffix
    for key in (copy, pin_key(copy, FOREVER), *[receipt_key(copy)] * is_good):
        history.stores["spare"].create(key, b"{}")
    assert history.accept(forked) == ([] if is_good else [display_id(previous)])


@pytest.mark.parametrize("missing", ["nothing", "receipt", "snapshot"])
def test_the_primarys_copy_is_pinned_unless_only_another_targets_copy_is_good(history, missing):
    previous = history.back_up(100)
    history.copy(previous, "primary", "spare")
    forked = history.back_up(40)
    if missing != "nothing":
        history.site.store.delete(previous if missing == "snapshot" else receipt_key(previous))
    expected = display_id(previous) if missing == "nothing" else in_spare(previous)
    assert history.accept(forked) == [expected]


@pytest.mark.parametrize("state", ["lost", "safety backup"])
def test_a_fallbacks_lost_or_safety_backup_does_not_hide_the_one_before_it(history, state):
    """A pin would help neither: one is gone, and retention never deletes the other."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    newer = history.back_up(120, "spare", kind="pre-restore" if state == "safety backup" else "")
    if state == "lost":
        history.stores["spare"].delete(newer)
    assert history.accept(history.back_up(40)) == [display_id(previous), in_spare(last)]


def test_a_stale_backup_between_two_targets_marks_of_one_fork_is_not_pinned(history):
    """Its index has passed that of the fallback's last backup before the fork."""
    in_fallback = history.back_up(60, "spare")
    previous = history.back_up(100)
    history.back_up(40, "spare")
    history.back_up(70, "spare")
    assert history.accept(history.back_up(80)) == [in_spare(in_fallback), display_id(previous)]


@pytest.mark.parametrize("evidence", ["original", "relayed", "stored just before the fork"])
def test_a_fallbacks_backup_that_was_copied_to_a_third_target_is_pinned(history, evidence):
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
    assert history.accept(history.back_up(40)) == [display_id(previous), expected]


def test_a_fallbacks_marked_backup_is_not_pinned_even_if_it_is_ahead_of_the_primarys_last_one(history):
    previous = history.back_up(50)
    last = history.back_up(110, "spare")
    history.back_up(60, "spare")
    assert history.accept(history.back_up(45)) == [display_id(previous), in_spare(last)]


def test_a_fallbacks_backup_from_before_a_late_previous_one_is_not_pinned(history):
    """Only the good copy's receipt shows that the previous backup was taken long after its slot."""
    history.back_up(100, "spare")
    previous = history.back_up(100, minutes_late=90)
    history.stores["spare"].create(previous, b"a copy without its receipt")
    assert history.accept(history.back_up(40)) == [display_id(previous)]


def test_the_marks_previous_backup_is_pinned_after_a_move_to_another_path_prefix(history):
    """The mark still has that backup's original key. The move keeps the modification times."""
    previous = history.back_up(100)
    forked = history.back_up(40)
    objects = list(history.site.store.list(PREFIX))
    times = (stored.modified for stored in objects)
    now = history.site.clock.now()
    moved, prefix = MemoryStore(now=lambda: next(times, now)), f"moved/{PREFIX}"
    for stored in objects:
        moved.create(f"moved/{stored.key}", history.site.body(stored.key))
    history.stores = {"primary": moved}
    assert history.accept(f"moved/{forked}", prefix=prefix) == [display_id(previous)]


def test_a_fallbacks_backup_whose_receipt_has_no_times_is_dated_by_its_slot(history):
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    rewrite(history.site, last, started=None, stream_started=None)
    assert history.accept(history.back_up(40)) == [display_id(previous), in_spare(last)]


def test_a_fallbacks_backup_with_an_archived_receipt_is_pinned_in_doubt(history):
    previous = history.back_up(100)
    unknown = history.back_up(110, "spare")
    history.stores["spare"].archived.add(receipt_key(unknown))
    assert history.accept(history.back_up(40)) == [display_id(previous), in_spare(unknown)]


def test_pinning_the_marks_previous_backup_does_not_hide_the_fallbacks_later_one(history):
    history.site.store.create(pin_key(history.back_up(100), FOREVER), b"{}")
    last = history.back_up(110, "spare")
    assert history.accept(history.back_up(40)) == [in_spare(last)]


def test_unreadable_receipts_do_not_fail_accept_and_the_unknown_backup_is_pinned(history):
    previous = history.back_up(100)
    readable = history.back_up(110, "spare")
    unknown = history.back_up(120, "spare")
    forked = history.back_up(40)
    history.corrupt(receipt_key(previous))
    history.corrupt(receipt_key(forked))
    history.corrupt(receipt_key(unknown), "spare")
    assert history.accept(forked) == [display_id(previous), in_spare(readable), in_spare(unknown)]


@pytest.mark.parametrize("fault", ["unreadable mark", "no receipt"])
def test_if_the_earlier_backup_cannot_be_found_or_pinned_only_no_pin_ends_the_hold(history, fault):
    previous = history.back_up(100)
    forked = history.back_up(40)
    marks = history.objects(".forked-")
    if fault == "no receipt":
        history.site.store.delete(receipt_key(previous))
    else:
        history.corrupt(min(marks)[1])
    with pytest.raises(ConfigurationError) as caught:
        history.accept(forked)
    assert f"bao-backup accept {display_id(forked)} --no-pin" in caught.value.hint
    assert history.objects(".forked-") == marks
    assert history.accept(forked, pin=False) == []


@pytest.mark.parametrize("target", ["primary", "spare"])
@pytest.mark.parametrize("error_type", [StorageDeniedError, StorageFullError, StorageUnavailableError])
def test_a_failed_pin_keeps_the_marks_of_all_targets_and_names_its_command(history, target, error_type):
    """Other keys mend a denial, so its hint does not offer to give up the backup."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    history.back_up(40, "spare")
    forked = history.back_up(45)
    marks = history.objects(".forked-")
    history.fail_pins(target, error_type("write", "no"))
    with pytest.raises(error_type) as caught:
        history.accept(forked)
    assert ({name for name, _ in marks}, history.objects(".forked-")) == ({"primary", "spare"}, marks)
    missing = display_id(previous) if target == "primary" else in_spare(last)
    assert re.findall(r"bao-backup pin ([^;,]*)", caught.value.hint.replace(" --until 30d", "")) == [missing]
    assert ("--no-pin" in caught.value.hint) == (error_type is not StorageDeniedError)
    assert history.accept(forked) == [missing]


def test_a_backup_is_pinned_in_another_target_if_the_primary_one_is_full(history):
    previous = history.back_up(100)
    history.copy(previous, "primary", "spare")
    forked = history.back_up(40)
    history.fail_pins("primary", StorageFullError("write", "no space"))
    assert history.accept(forked) == [in_spare(previous)]


def test_a_pin_that_cannot_be_extended_does_not_fail_accept(history):
    """The keys for pruning may accept but not pin, and a restore has pinned the backup days ago."""
    previous = history.back_up(100)
    forked = history.back_up(40)
    history.site.store.create(pin_key(previous, history.site.clock.now() + timedelta(days=20)), b"{}")
    history.fail_pins("primary", StorageDeniedError("write", "403"))
    assert history.accept(forked) == []
    (warning,) = history.result.warnings
    assert display_id(previous) in warning


def test_the_primarys_copy_of_an_unreachable_fallbacks_signed_backup_is_pinned(history):
    """The copy of a signed backup has no `relayed` record."""
    previous = history.back_up(100)
    last = history.back_up(110, "spare")
    forked = history.back_up(40)
    spare = history.stores.pop("spare")
    for key in (last, receipt_key(last)):
        history.stores["primary"].create(key, b"".join(spare.get(key)))
    assert history.accept(forked) == [display_id(previous), display_id(last)]


def test_a_damaged_copy_of_an_unreachable_fallbacks_backup_does_not_hide_the_good_one_before_it(history):
    previous = history.back_up(100)
    good, damaged = history.back_up(110, "spare"), history.back_up(120, "spare")
    forked = history.back_up(40)
    for key in (good, damaged):
        history.copy(key, "spare", "primary")
    del history.stores["spare"]
    history.site.store.create(attestation_key(damaged, "damaged", history.site.clock.now()), b"{}")
    assert history.accept(forked) == [display_id(previous), display_id(good)]


def test_accept_reads_only_the_receipts_next_to_the_fork(history):
    *_, previous = [history.back_up(index) for index in range(100, 105)]
    forked = history.back_up(40)
    history.back_up(41)
    store = history.stores["primary"] = FaultyStore(history.stores["primary"])
    history.accept(forked)
    receipts = {key for method, key in store.calls if method == "get" and key.endswith(".snap.json")}
    assert receipts == {receipt_key(previous), receipt_key(forked)}


def test_an_unreachable_fallbacks_signed_backup_is_pinned_if_only_a_third_target_has_it(history):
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
    assert history.accept(forked) == [display_id(previous), f"{display_id(last)} --target-name offsite"]
    assert [key for method, key in store.calls if method == "get"] == [receipt_key(last)]
