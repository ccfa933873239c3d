"""Which earlier clusters `latest` warns of, and which stop it, whether or not a backup is marked."""

import threading

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.timeline import Timeline, encrypted, receipt_for
from tests.flows.site import Site
from tests.harness.process import SLOWER

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import StorageUnavailableError
from bao_backup.core.snapshot.contents import Area
from bao_backup.flows.catalog import earlier_clusters
from bao_backup.flows.catalog.earlier_clusters import SearchedTarget, search_earlier_clusters
from bao_backup.flows.catalog.hints import DocumentLookupHints
from bao_backup.flows.storage import long_wait
from bao_backup.flows.storage.read import CONCURRENCY

NEW = receipt_for(9, 1, "new")


def search(selected, *targets, trusted=(), listed=True, site=None):
    searched = [SearchedTarget(target.store, target.backups() if listed else None) for target in targets]
    context = (site or Site(earlier=False)).context
    return search_earlier_clusters(searched, selected, trusted, DocumentLookupHints(), context)


def warnings_for(*args, **options):
    return search(*args, **options).warnings


def lost(*args, **options):
    """Return the backup whose loss stops an unattended restore, or None."""
    replacement = search(*args, **options).replacement
    return replacement and replacement.pre_loss_key


class Delaying(FaultyStore):
    """Calls `delay` with the key before each read."""

    def __init__(self, store, delay):
        super().__init__(store)
        self._delay = delay

    def get(self, key, *, etag=None):
        self._delay(key)
        return super().get(key, etag=etag)


def named(warnings):
    """Return the backups that the warnings say to restore."""
    return [warning.split()[-1] for warning in warnings if "spec.source.key" in warning]


def holding(*receipts):
    target = Timeline()
    for receipt in receipts:
        target.put(receipt)
    return target


#: The slot, entries and cluster id of each backup, the position of the selected one, and those to be named.
HISTORIES = {
    "one entry more": ([(0, 2, "old"), (1, 1, "new")], 1, [0]),
    "as many entries": ([(0, 1, "old"), (1, 1, "new")], 1, []),
    "one cluster that shrank": ([(0, 9, "old"), (1, 1, "old")], 1, []),
    "the newest backup is named": ([(0, 9, "old"), (1, 3, "old"), (2, 1, "new")], 2, [1]),
    "only the newest backup counts": ([(0, 9, "old"), (1, 1, "old"), (2, 1, "new")], 2, []),
    "refilled": ([(0, 3, "old"), (1, 1, "new"), (2, 3, "new")], 2, []),
    "initialised twice": ([(0, 3, "old"), (1, 1, "second"), (2, 1, "third")], 2, [0]),
    "the fullest comes first": ([(0, 2, "a"), (1, 4, "b"), (2, 3, "c"), (3, 1, "new")], 3, [1, 2, 0]),
    "a live neighbour": ([(0, 9, "other"), (1, 1, "own"), (2, 9, "other"), (3, 1, "own")], 3, []),
    "a neighbour that lives on after --before": ([(0, 9, "other"), (1, 1, "own"), (2, 9, "other")], 1, []),
    "beside a live neighbour": ([(0, 3, "old"), (1, 1, "new"), (2, 9, "other"), (3, 1, "new")], 3, [0]),
    "recovered": ([(0, 2, "old"), (1, 5, "new"), (2, 2, "old")], 2, []),
    "an adopted backup before": ([(0, 9, ""), (1, 1, "new")], 1, []),
    "an adopted backup is selected": ([(0, 9, "old"), (1, 1, "")], 1, []),
    "a weekend of hourly backups": ([(0, 3, "old"), *((hour, 1, "new") for hour in range(1, 65))], 64, [0]),
}


@pytest.mark.parametrize(("series", "selected", "expected"), HISTORIES.values(), ids=HISTORIES)
def test_only_an_earlier_clusters_newest_backup_with_more_entries_is_named(series, selected, expected):
    receipts = [receipt_for(*backup) for backup in series]
    warnings = warnings_for(receipts[selected], holding(*receipts))
    assert (named(warnings), len(warnings)) == ([receipts[each].key for each in expected], len(expected))


#: The areas of the earlier cluster and of its successor, and whether an unattended restore stops.
SUCCESSORS = {
    "a tenth is missing": ({"logical/a": 10}, {"logical/a": 9}, True),
    "less is missing": ({"logical/a": 11}, {"logical/a": 10}, False),
    "the same secrets in new mounts": ({"logical/a": 6}, {"logical/b": 2, "logical/c": 4}, False),
    "fewer policies and roles": ({"logical/a": 3, "sys/policy": 9, "auth/a": 9}, {"logical/a": 3}, False),
    "more policies hide no loss": ({"logical/a": 5}, {"logical/a": 3, "sys/policy": 9, "auth/a": 9}, True),
    "no engines in either": ({"sys/policy": 9}, {"sys/policy": 2}, False),
}


@pytest.mark.parametrize(("before", "after", "stops"), SUCCESSORS.values(), ids=SUCCESSORS)
def test_a_successor_that_lacks_a_tenth_of_the_engines_entries_is_a_loss(before, after, stops):
    old, new = receipt_for(0, before, "old"), receipt_for(1, after, "new")
    assert lost(new, holding(old, new)) == (old.key if stops else None)


def with_inventory(receipt, **changes):
    return replace(receipt, inventory=replace(receipt.inventory, **changes))


@pytest.mark.parametrize(
    ("parts", "stops"),
    [
        ({"namespaces/a/logical/b": 4}, True),
        ({"namespaces/a/auth/b": 4}, False),
        ({"namespaces/a/logical/b": 4, "namespaces/a/logical/b/passing": 4}, False),
        (None, True),
    ],
    ids=["an engine", "an auth method", "cubbyholes", "unknown"],
)
def test_only_the_lasting_entries_of_a_namespaces_engines_count(parts, stops):
    counted = parts and tuple(Area(name=name, entries=count, size=count) for name, count in parts.items())
    old = with_inventory(receipt_for(0, {"logical/a": 1, "namespaces/a": 4}, "old"), parts=counted)
    assert lost(NEW, holding(old, NEW)) == (old.key if stops else None)


def test_an_incomplete_inventory_shows_no_loss():
    assert lost(with_inventory(NEW, complete=False), holding(receipt_for(0, 3, "old"))) is None


@pytest.mark.parametrize(("days", "stops"), [(29, True), (31, False)])
def test_after_30_days_a_loss_is_only_a_warning(days, stops):
    old = receipt_for(-24 * days, 3, "old")
    warnings, replacement = search(NEW, holding(old, NEW))
    assert (named(warnings), replacement is not None) == ([old.key], stops)


@pytest.mark.parametrize(("days", "found"), [(29, True), (31, False)])
def test_all_backups_of_30_days_are_searched(monkeypatch, days, found):
    monkeypatch.setattr(earlier_clusters, "MIN_BACKUPS", 2)
    old = receipt_for(-24 * days, 3, "old")
    target = holding(old, receipt_for(0, 1, "new"), receipt_for(1, 1, "new"), NEW)
    assert named(warnings_for(NEW, target)) == [old.key] * found


def accepting(*series, streamed=None):
    """Return a target with backups of these slots, entries and cluster ids. The second one is accepted."""
    target = Timeline()
    keys = [target.back_up(*series[0]), target.back_up(*series[1], streamed=streamed)]
    target.accept(keys[1])
    return target, keys + [target.back_up(*backup) for backup in series[2:]]


@pytest.mark.parametrize(
    ("series", "expected"),
    [
        ([(0, 40, "old"), (1, 1, "new")], None),
        ([(0, 40, "older"), (1, 3, "old")], 1),
        ([(0, 40, "old"), (1, 3, "old"), (2, 3, "old")], 2),
    ],
    ids=["this loss", "the previous replacement", "a loss within the earlier cluster"],
)
def test_an_accepted_mark_excuses_only_the_clusters_before_it(series, expected):
    target, keys = accepting(*series)
    assert lost(NEW, target) == (expected and keys[expected])


def test_an_acceptance_counts_if_the_successor_filled_a_missed_slot():
    target, _ = accepting((3, 40, "old"), (2, 1, "new"), streamed=4)
    assert lost(NEW, target) is None


def test_an_acceptance_in_one_target_counts_for_a_later_backup_in_another():
    primary, _ = accepting((0, 40, "old"), (2, 1, "new"))
    assert lost(NEW, holding(receipt_for(1, 40, "old")), primary) is None


def test_a_loss_stands_if_the_acceptances_cannot_be_read():
    old = receipt_for(0, 3, "old")
    target = holding(old, NEW)
    searched = SearchedTarget(
        FaultyStore(target.bucket, [Fault("list", StorageUnavailableError("list", "down"))]), target.backups()
    )
    found = search_earlier_clusters([searched], NEW, (), DocumentLookupHints(), Site(earlier=False).context)
    assert (found.replacement.pre_loss_key, "down" in found.warnings[-1]) == (old.key, True)


def test_a_search_that_fails_stops_nothing():
    old = receipt_for(0, 3, "old")
    target = holding(old, NEW)
    target.spoil(receipt_key(old.key), "denied")
    warnings, replacement = search(NEW, target)
    assert (len(warnings), replacement) == (1, None)


def test_clusters_are_ordered_by_their_streams_and_not_by_their_slots():
    late_slot = receipt_for(1, 4, "old", streamed=4)
    missed_slot = receipt_for(2, 1, "new", streamed=5)
    target = holding(receipt_for(3, 3, "old"), late_slot, missed_slot, NEW)
    assert named(warnings_for(NEW, target)) == [late_slot.key]


@pytest.mark.parametrize(
    ("areas", "parts"),
    [
        ({"logical/a": 2, "sys/token/id": 12, "sys/expire/id": 12}, {}),
        ({"auth/a": 14}, {"auth/a/passing": 12}),
        ({"logical/a": 2}, {"logical/a/names": 1, "logical/a/values": 1}),
        ({"namespaces/a": 2}, {"namespaces/a/logical/b": 2}),
    ],
    ids=["logins", "secret ids", "a secret in KV 2", "a mount in a namespace"],
)
def test_transient_entries_do_not_count_and_no_entry_counts_twice(areas, parts):
    old = receipt_for(0, 3, "old")
    new = receipt_for(1, areas, "new")
    counted = tuple(Area(name=name, entries=count, size=count) for name, count in parts.items())
    new = replace(new, size=old.size + 100, inventory=replace(new.inventory, parts=counted))
    assert named(warnings_for(new, holding(old, new))) == [old.key]


def test_a_backup_in_several_targets_is_named_once_by_its_key_in_the_first():
    old = receipt_for(0, 3, "old")
    assert named(warnings_for(NEW, holding(old, NEW), holding(encrypted(old)))) == [old.key]


def test_a_neighbours_later_backup_counts_in_whichever_target_it_is():
    primary = holding(receipt_for(0, 9, "other"), receipt_for(1, 1, "new"), NEW)
    assert warnings_for(NEW, primary, holding(receipt_for(2, 9, "other"))) == ()


@pytest.mark.parametrize(
    ("how", "failures"), [("invalid", 0), ("vanished", 0), ("archived", 0), ("denied", 1)]
)
def test_an_unreadable_receipt_hides_no_older_backup(how, failures):
    older, newer = receipt_for(0, 3, "old"), receipt_for(1, 3, "old")
    target = holding(older, newer, NEW)
    target.spoil(receipt_key(newer.key), how)
    warnings = warnings_for(NEW, target)
    assert (named(warnings), len(warnings)) == ([older.key], 1 + failures)


@pytest.mark.parametrize("call", ["list", "get"])
def test_a_failing_target_is_reported_and_the_next_one_is_searched(call):
    old = receipt_for(0, 3, "old")
    failing = holding(old, NEW)
    failing.store = FaultyStore(
        failing.bucket, [Fault(call, StorageUnavailableError("read", "down"), times=9)]
    )
    warning, failure = warnings_for(NEW, failing, holding(old), listed=False)
    assert (named([warning]), "down" in failure) == ([old.key], True)


def test_with_trusted_keys_an_unsigned_backup_is_never_named(tmp_path):
    signing_key, pem = make_key(tmp_path)
    target = Timeline()
    target.signing_key = signing_key
    signed = target.put(receipt_for(0, 3, "old"))
    target.signing_key = None
    target.put(receipt_for(1, 3, "old"))
    assert named(warnings_for(NEW, target, trusted=[read_public_key(pem, "of the test")])) == [signed]


def test_backups_signed_by_another_key_add_one_warning_but_are_not_named_and_stop_nothing(tmp_path):
    target = Timeline()
    target.signing_key, _ = make_key(tmp_path, "old")
    keys = [target.put(receipt_for(slot, 3, "old")) for slot in range(2)]
    target.signing_key, pem = make_key(tmp_path)
    target.put(NEW)
    (warning,), replacement = search(NEW, target, trusted=[read_public_key(pem, "of the test")])
    assert (replacement, [key for key in keys if key in warning]) == (None, [])


@pytest.mark.parametrize("listed", [True, False])
def test_if_each_target_begins_with_the_selected_cluster_only_its_oldest_receipt_is_read(listed):
    receipts = [receipt_for(slot, 1, "new") for slot in range(5)]
    targets = [holding(*receipts), holding(*receipts[2:]), holding()]
    for target in targets:
        target.store = FaultyStore(target.bucket)
    assert warnings_for(receipts[-1], *targets, listed=listed) == ()
    reads = [[key for method, key in target.store.calls if method == "get"] for target in targets]
    assert reads == [[receipt_key(receipts[0].key)], [receipt_key(receipts[2].key)], []]
    assert [len(target.store.calls) for target in targets] == ([1, 1, 0] if listed else [2, 2, 1])


def test_backups_from_before_signing_cause_no_search(tmp_path):
    signing_key, pem = make_key(tmp_path)
    target = holding(*(receipt_for(slot, 1, "new") for slot in range(3)))
    target.signing_key = signing_key
    for receipt in (receipt_for(3, 1, "new"), receipt_for(4, 1, "new"), NEW):
        target.put(receipt)
    target.store = FaultyStore(target.bucket)
    assert warnings_for(NEW, target, trusted=[read_public_key(pem, "of the test")]) == ()
    assert len(target.store.calls) == 2  # one receipt, and its signature


def test_an_oldest_backup_with_an_untrusted_signature_hides_no_earlier_cluster(tmp_path):
    target = Timeline()
    target.signing_key, _ = make_key(tmp_path, "untrusted")
    target.put(receipt_for(0, 1, "new"))
    target.signing_key, pem = make_key(tmp_path)
    old = target.put(receipt_for(1, 3, "old"))
    assert named(warnings_for(NEW, target, trusted=[read_public_key(pem, "of the test")])) == [old]


@pytest.mark.parametrize("how", ["invalid", "vanished", "archived", "denied"])
def test_an_unreadable_oldest_receipt_hides_no_earlier_cluster(how):
    oldest, old = receipt_for(0, 3, "old"), receipt_for(1, 3, "old")
    target = holding(oldest, old, NEW)
    target.spoil(receipt_key(oldest.key), how)
    assert named(warnings_for(NEW, target)) == [old.key]


def test_receipts_are_read_concurrently():
    receipts = [receipt_for(slot, 3, "old") for slot in range(CONCURRENCY + 1)]
    target = holding(*receipts)
    all_reading = threading.Barrier(CONCURRENCY, timeout=10 * SLOWER)
    oldest = receipt_key(receipts[0].key)
    target.store = Delaying(target.bucket, lambda key: key == oldest or all_reading.wait())
    assert named(warnings_for(NEW, target)) == [receipts[-1].key]


@pytest.mark.parametrize("hanging", [0, 1], ids=["the oldest", "another"])
def test_a_hanging_receipt_adds_a_warning_and_the_other_receipts_count(monkeypatch, hanging):
    monkeypatch.setattr(earlier_clusters, "SEARCH_TIMEOUT", 2)
    receipts = [receipt_for(slot, 3, "old") for slot in range(3)]
    target = holding(*receipts, NEW)
    ended = threading.Event()
    target.store = Delaying(target.bucket, lambda key: receipts[hanging].key in key and ended.wait())
    try:
        warning, failure = warnings_for(NEW, target)
    finally:
        ended.set()
    assert (named([warning]), target.bucket.location in failure) == ([receipts[2].key], True)


def test_a_long_search_reports_the_target_that_it_waits_for(monkeypatch):
    monkeypatch.setattr(long_wait, "MAX_SILENT_SECONDS", 0)
    site = Site(earlier=False)
    reported = threading.Event()
    site.reporter.at_words = ("waiting for", reported.set)
    target = holding(NEW)
    target.store = Delaying(target.bucket, lambda _: reported.wait(5))
    assert warnings_for(NEW, target, site=site) == ()
    assert [target.bucket.location in message for message in site.reporter.words] == [True]


def test_a_cancelled_search_raises_and_reads_no_further_receipt():
    site = Site(earlier=False)
    target = holding(receipt_for(0, 3, "old"), receipt_for(1, 3, "old"), NEW)
    target.store = Delaying(target.bucket, lambda _: site.stop.cancel("SIGINT"))
    with pytest.raises(InterruptedRunError):
        warnings_for(NEW, target, site=site)
    assert len(target.store.calls) == 1
