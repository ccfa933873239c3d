"""Executing a retention plan: the receipt is deleted before the snapshot, and any step may fail."""

import json
import threading
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from typing import cast

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore, Method
from tests.flows.site import EARLIER, KEY, PREFIX, SLOT, Site, plan_of

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, parse_history_key, receipt_key
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageUnavailableError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import MIB
from bao_backup.flows.retention import prune
from bao_backup.flows.retention.plan import build_justified_plan
from bao_backup.flows.storage.read import CONCURRENCY
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.ports import Store

NEWEST_ONLY = RetentionPolicy(max_count=1)
KEYS = [f"{PREFIX}/2020-11-22T0{hour}-00-00Z-0000000{hour}.snap" for hour in (3, 4, 5, 6)]


def crowded() -> Site:
    """Return a site with six backups, all at least two days old."""
    site = Site()
    site.run(key=KEY)
    for key in KEYS:
        site.clock.pass_(timedelta(hours=1).total_seconds())
        site.run(key=key)
    site.clock.pass_(timedelta(days=2).total_seconds())
    return site


def pruned(
    site: Site, policy: RetentionPolicy, store: Store | None = None, batch: int = prune.BATCH_SIZE
) -> RetentionOutcome:
    """Plan and execute a prune, and return its outcome."""
    store = store or site.store
    backups = build_catalog(store.list(PREFIX), PREFIX)
    plan, _, receipts, *_ = build_justified_plan(store, backups, policy, site.clock.now())
    return prune.execute_plan(store, plan, receipts=receipts, batch_size=batch)


def test_a_prune_with_max_count_2_deletes_the_four_older_backups_and_their_receipts() -> None:
    """The outcome lists the deleted backups, oldest first."""
    site = crowded()
    outcome = pruned(site, RetentionPolicy(max_count=2))
    assert site.proven() == {KEYS[2], KEYS[3]}
    assert outcome.dropped == (EARLIER, KEY, KEYS[0], KEYS[1])
    assert (outcome.kept, outcome.failed) == (2, ())
    assert len(site.visible()) == 4


def test_building_a_plan_only_lists_the_store_and_reads_receipts() -> None:
    site = crowded()
    store = FaultyStore(site.store)
    assert len(plan_of(store, NEWEST_ONLY, site.clock.now()).dropped) == 5
    assert store.calls[0] == ("list", PREFIX)
    assert set(store.calls[1:]) == {("get", receipt_key(key)) for key in (EARLIER, KEY, *KEYS)}


def test_a_prune_deletes_the_receipt_before_the_snapshot() -> None:
    """This order ensures that a prune never leaves a receipt without its snapshot."""
    site = crowded()
    store = FaultyStore(site.store)
    pruned(site, RetentionPolicy(max_count=5), store)
    deleted = [key for method, key in store.calls if method == "delete"]
    assert deleted == [receipt_key(EARLIER), EARLIER]


@pytest.mark.parametrize(("refused", "sizes"), [(None, [1, 1, 3]), (EARLIER, [1] * 5)])
def test_deletion_batches_grow_after_successes_but_stay_small_after_a_refusal(monkeypatch, refused, sizes):
    """A store that refuses deletions must not lose the receipts of a large batch."""
    monkeypatch.setattr(prune, "LARGE_BATCH_THRESHOLD", 2)
    site, seen = crowded(), []

    class Refusing(FaultyStore):
        def delete_many(self, keys):
            if keys and keys[0] in (EARLIER, KEY, *KEYS):
                seen.append(len(keys))
            if refused in keys:
                return {refused: StorageDeniedError("delete", "no")}
            return super().delete_many(keys)

    outcome = pruned(site, NEWEST_ONLY, Refusing(site.store), batch=1)
    assert seen == sizes
    assert len(outcome.dropped) == 5 - bool(refused)


@pytest.mark.parametrize("refused", [KEY, KEYS[2]])
def test_large_batches_run_in_parallel_and_a_refused_backup_keeps_its_receipt(monkeypatch, refused):
    """The refusal is reported, and the other backups of both batches are deleted."""
    monkeypatch.setattr(prune, "LARGE_BATCH_THRESHOLD", 1)
    monkeypatch.setattr(prune, "LARGE_BATCH_SIZE", 2)
    site, both = crowded(), threading.Barrier(2, timeout=60)

    class Refusing(FaultyStore):
        def delete_many(self, keys):
            if {KEY, KEYS[2]} & set(keys):
                both.wait()
            errors = {refused: StorageDeniedError("delete", "no")} if refused in keys else {}
            return errors | dict(super().delete_many([key for key in keys if key != refused]))

    outcome = pruned(site, NEWEST_ONLY, Refusing(site.store), batch=1)
    assert outcome.failed == (f"{refused}: no",)
    assert outcome.dropped == tuple(key for key in (EARLIER, KEY, *KEYS[:3]) if key != refused)
    left = {stored.key for stored in site.store.list("")}
    assert {refused, receipt_key(refused)} <= left
    assert not left & {*outcome.dropped, *map(receipt_key, outcome.dropped)}


def test_each_batch_is_deleted_in_two_requests_first_receipts_then_snapshots() -> None:
    """A thousand backups must not take a thousand requests."""
    site = crowded()
    requests: list[list[str]] = []

    class Counting(FaultyStore):
        def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
            requests.append(list(keys))
            return super().delete_many(keys)

    dropped = pruned(site, NEWEST_ONLY, Counting(site.store), batch=3).dropped
    assert dropped == (EARLIER, KEY, *KEYS[:3])
    batches = [list(dropped[:3]), list(dropped[3:])]
    assert [each for each in requests if each] == [
        wanted for batch in batches for wanted in ([receipt_key(key) for key in batch], batch)
    ]


def test_a_prune_of_130_backups_deletes_at_most_fifty_at_once() -> None:
    """This limits how many backups are left without a receipt if the prune is killed."""
    site = crowded()
    deleted: list[int] = []

    class Counting(FaultyStore):
        def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
            deleted.append(len(keys))
            return {}

    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    one = plan.dropped[0]
    keys = [f"{PREFIX}/2020-11-22T01-00-00Z-{number:08x}.snap" for number in range(2, 132)]
    many = tuple(replace(one, backup=replace(one.backup, key=key)) for key in keys)
    assert len(prune.execute_plan(Counting(site.store), replace(plan, decisions=many)).dropped) == 130
    assert max(deleted) <= 50


def test_a_prune_deletes_a_backup_without_a_receipt_without_trying_to_read_one() -> None:
    """This saves one request for each such backup."""
    site = crowded()
    site.store.delete(receipt_key(EARLIER))
    store = FaultyStore(site.store)
    plan = plan_of(site.store, RetentionPolicy(max_age=timedelta(days=1)), site.clock.now())
    assert EARLIER in prune.execute_plan(store, plan).dropped
    assert ("get", receipt_key(EARLIER)) not in store.calls


@pytest.mark.parametrize("call", range(1, 11))
@pytest.mark.parametrize("lost_answer", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("batch", [1, 2, 50])
def test_a_prune_killed_at_any_deletion_leaves_a_consistent_store_for_the_next_prune(
    call: int, lost_answer: bool, batch: int
) -> None:
    """No receipt is left without its snapshot, and the newest backup survives."""
    site = crowded()
    store = FaultyStore(site.store, [Fault("delete", _Killed(), call=call, lost_answer=lost_answer)])
    with pytest.raises(_Killed):
        pruned(site, NEWEST_ONLY, store, batch)
    receipts = [key for key in site.visible() if key.endswith(".json")]
    assert all(key.removesuffix(".json") in site.visible() for key in receipts)
    assert KEYS[3] in site.proven()
    pruned(site, RetentionPolicy(max_count=1, max_age=timedelta(hours=30)))
    assert site.visible() == [KEYS[3], receipt_key(KEYS[3])]


@pytest.mark.parametrize("kind", [StorageDeniedError, StorageUnavailableError])
def test_a_failed_deletion_is_reported_and_the_other_backups_are_still_deleted(
    kind: type[StorageDeniedError | StorageUnavailableError],
) -> None:
    site = crowded()
    store = FaultyStore(site.store, [Fault("delete", kind("delete", "it is locked"), key=receipt_key(KEY))])
    outcome = pruned(site, NEWEST_ONLY, store)
    assert outcome.failed == (f"{KEY}: it is locked",)
    assert outcome.dropped == (EARLIER, *KEYS[:3])
    assert outcome.kept == 2
    assert site.proven() == {KEY, KEYS[3]}


def test_a_snapshot_that_cannot_be_deleted_gets_its_receipt_written_back_unchanged() -> None:
    """The backup stays good, so the next prune deletes it by the same rule."""
    site = crowded()
    before = b"".join(site.store.get(receipt_key(EARLIER)))
    denied = StorageDeniedError("delete", "no")
    store = FaultyStore(site.store, [Fault("delete", denied, key=EARLIER)])
    failures: list[BaoBackupError] = []
    plan = plan_of(store, RetentionPolicy(max_count=4), site.clock.now())
    outcome = prune.execute_plan(store, plan, on_failure=failures.append)
    assert outcome.failed == (f"{EARLIER}: no",)
    assert (outcome.kept, outcome.dropped) == (5, (KEY,))
    assert failures == [denied]
    assert b"".join(site.store.get(receipt_key(EARLIER))) == before
    assert pruned(site, RetentionPolicy(max_count=4)).dropped == (EARLIER,)


@pytest.mark.parametrize("bodies_alone", [False, True])
def test_a_deletion_that_the_store_silently_ignores_is_reported_by_two_prunes_in_a_row(
    bodies_alone: bool,
) -> None:
    """The backup does not count as deleted, and stays good."""
    site = crowded()

    class Keeping(FaultyStore):
        def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
            kept = [key for key in keys if not bodies_alone or not key.endswith(".json")]
            return super().delete_many([key for key in keys if key not in kept])

    for _ in range(2):
        outcome = pruned(site, RetentionPolicy(max_count=4), Keeping(site.store))
        assert (outcome.kept, outcome.dropped) == (6, ())
        why = "the store accepted the deletion, but the object still exists"
        assert outcome.failed == (f"{EARLIER}: {why}", f"{KEY}: {why}")
        assert {EARLIER, KEY} <= site.proven()


def test_a_snapshot_deletion_that_fails_once_with_503_is_retried_and_succeeds() -> None:
    site = crowded()
    store = FaultyStore(site.store, [Fault("delete", StorageUnavailableError("delete", "503"), key=EARLIER)])
    assert pruned(site, RetentionPolicy(max_count=5), store) == RetentionOutcome(kept=5, dropped=(EARLIER,))
    assert EARLIER not in site.visible()


def test_a_snapshot_whose_delete_responses_were_lost_counts_as_deleted() -> None:
    """Its receipt is not written back."""
    site = crowded()
    lost = Fault("delete", StorageUnavailableError("delete", "503"), key=EARLIER, times=2, lost_answer=True)
    outcome = pruned(site, RetentionPolicy(max_count=5), FaultyStore(site.store, [lost]))
    assert outcome == RetentionOutcome(kept=5, dropped=(EARLIER,))
    assert receipt_key(EARLIER) not in site.visible()


def test_a_receipt_that_cannot_be_written_back_is_reported_with_a_hint_to_run_verify() -> None:
    """The snapshot could not be deleted, and stays in the store without a receipt."""
    site = crowded()
    faults = [
        Fault("delete", StorageDeniedError("delete", "no"), key=EARLIER),
        Fault("create", StorageUnavailableError("create", "503"), key=receipt_key(EARLIER)),
    ]
    failures: list[BaoBackupError] = []
    plan = plan_of(site.store, RetentionPolicy(max_count=5), site.clock.now())
    outcome = prune.execute_plan(FaultyStore(site.store, faults), plan, on_failure=failures.append)
    assert outcome.failed == (f"{EARLIER}: no; restoring its receipt also failed: 503",)
    assert isinstance(failures[0], StorageDeniedError)
    assert "bao-backup verify" in failures[0].hint
    assert EARLIER in site.visible()
    assert EARLIER not in site.proven()


def test_a_prune_stops_reading_an_oversized_receipt_and_keeps_its_backup() -> None:
    site = crowded()
    read = 0

    class Endless(FaultyStore):
        def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
            nonlocal read
            assert (key, etag) == (receipt_key(EARLIER), None)
            while True:
                read += MIB
                assert read < 100 * MIB
                yield bytes(MIB)

    plan = plan_of(site.store, RetentionPolicy(max_count=5), site.clock.now())
    outcome = prune.execute_plan(Endless(site.store), plan)
    assert outcome.failed == (f"{EARLIER}: not a receipt: larger than {MAX_RECEIPT_BYTES} bytes",)
    assert EARLIER in site.proven()


@pytest.mark.parametrize("kind", [StorageDeniedError, StorageUnavailableError])
def test_a_prune_keeps_and_reports_a_backup_whose_receipt_cannot_be_read(
    kind: type[StorageDeniedError | StorageUnavailableError],
) -> None:
    """The receipt may record a lock, or another reason to keep the backup."""
    site = crowded()
    store = FaultyStore(site.store, [Fault("get", kind("read", "no answer"), key=receipt_key(EARLIER))])
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    outcome = prune.execute_plan(store, plan)
    assert outcome.failed == (f"{EARLIER}: no answer",)
    assert outcome.dropped == (KEY, *KEYS[:3])
    assert EARLIER in site.proven()
    assert not {("delete", EARLIER), ("delete", receipt_key(EARLIER))} & set(store.calls)


@pytest.mark.parametrize(
    "junk",
    [b"", b"junk", b"\xff", b"[]", b"null", b"[" * 5_000, b'{"lockedUntil": 5}', b'{"lockedUntil": "x"}'],
)
def test_a_malformed_receipt_does_not_stop_a_planned_deletion(junk: bytes) -> None:
    site = crowded()
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    site.store.put(receipt_key(EARLIER), iter([junk]))
    outcome = prune.execute_plan(site.store, plan)
    assert (outcome.dropped, outcome.failed) == ((EARLIER, KEY, *KEYS[:3]), ())
    assert site.proven() == {KEYS[3]}


def test_a_receipt_without_its_snapshot_is_kept_until_the_policy_expires_it() -> None:
    """Until then, the receipt is the evidence that a backup was lost."""
    site = crowded()
    site.store.delete(EARLIER)
    assert EARLIER not in pruned(site, RetentionPolicy(max_count=6)).dropped
    assert receipt_key(EARLIER) in site.visible()
    assert EARLIER in pruned(site, RetentionPolicy(max_age=timedelta(days=1))).dropped
    assert receipt_key(EARLIER) not in site.visible()


def test_a_prune_still_deletes_a_backup_whose_receipt_a_concurrent_prune_removed() -> None:
    site = crowded()
    plan = plan_of(site.store, RetentionPolicy(max_count=5), site.clock.now())
    site.store.delete(receipt_key(EARLIER))
    assert prune.execute_plan(site.store, plan).dropped == (EARLIER,)
    assert EARLIER not in site.visible()


@pytest.mark.parametrize("method", ["list", "delete"])
def test_a_prune_keeps_all_backups_if_listing_or_every_deletion_fails(method: str) -> None:
    site = crowded()
    fault = Fault(cast("Method", method), StorageUnavailableError("try", "503"), times=100)
    store = FaultyStore(site.store, [fault])
    if method == "list":
        with pytest.raises(StorageUnavailableError):
            pruned(site, NEWEST_ONLY, store)
    else:
        assert len(pruned(site, NEWEST_ONLY, store).failed) == 5
    assert len(site.proven()) == 6


def test_a_cancelled_prune_keeps_and_reports_the_remaining_backups() -> None:
    site = crowded()

    class Cancelling(FaultyStore):
        def delete(self, key: str) -> None:
            super().delete(key)
            if key == KEY:
                site.stop.cancel("ended by SIGTERM")

    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    outcome = prune.execute_plan(Cancelling(site.store), plan, site.stop, batch_size=2)
    assert outcome.dropped == (EARLIER, KEY)
    assert outcome.failed == tuple(f"{key}: ended by SIGTERM" for key in KEYS[:3])
    assert site.proven() == set(KEYS)


def test_a_prune_deletes_nothing_if_the_kept_backup_is_found_damaged_after_planning() -> None:
    """Each deletion that the prune withholds is reported as a failure."""
    site = crowded()
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    [newest] = plan.kept
    body = site.body(newest.backup.key)
    site.store.put(newest.backup.key, iter([body[:-9] + bytes(9)]))
    with pytest.raises(VerificationError):
        VerifyFlow("default", "prod", site.store, site.context).verify(newest.backup.key)
    outcome = prune.execute_plan(site.store, plan)
    assert outcome.dropped == ()
    assert ["found damaged after" in line for line in outcome.failed] == [True] * 5
    assert len(site.proven()) == 5


def test_a_prune_cancelled_while_reading_receipts_stops_reading_and_deletes_nothing() -> None:
    """The prune must not wait for a batch of hundreds of reads from a hanging store."""
    site = crowded()

    class Cancelling(FaultyStore):
        def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
            site.stop.cancel("ended by SIGTERM")
            return super().get(key, etag=etag)

    store = Cancelling(site.store)
    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    outcome = prune.execute_plan(store, plan, site.stop)
    assert outcome.dropped == ()
    assert {failed.partition(": ")[2] for failed in outcome.failed} == {"ended by SIGTERM"}
    assert len(site.proven()) == 6
    assert [method for method, _ in store.calls if method != "get"] == []
    assert len(store.calls) <= CONCURRENCY


def test_a_cancelled_prune_stops_writing_back_receipts_after_the_first_failures() -> None:
    """On an unresponsive store, each of hundreds of receipts could take minutes."""
    site = crowded()
    tried: list[str] = []

    class Away(FaultyStore):
        def delete_many(self, keys: Sequence[str]) -> Mapping[str, StorageError]:
            site.stop.cancel("ended by SIGTERM")
            return {key: StorageUnavailableError("delete", "no answer") for key in keys}

        def head(self, key: str) -> Stored:
            tried.append(key)
            raise StorageUnavailableError("look at", "no answer")

    plan = plan_of(site.store, NEWEST_ONLY, site.clock.now())
    one = plan.dropped[0]
    keys = [f"{PREFIX}/2020-11-22T01-00-00Z-{number:08x}.snap" for number in range(50)]
    many = tuple(replace(one, backup=replace(one.backup, key=key)) for key in keys)
    outcome = prune.execute_plan(Away(site.store), replace(plan, decisions=many), site.stop)
    assert len(outcome.failed) == 50
    assert 1 <= len(tried) <= CONCURRENCY
    assert all(failed.endswith("restoring its receipt also failed: no answer") for failed in outcome.failed)
    assert len(site.proven()) == 6


def test_a_prune_keeps_objects_that_are_not_backups_of_its_cluster() -> None:
    site = crowded()
    foreign = [
        "default/other/2020-11-22T01-00-00Z-00000001.snap",
        f"{PREFIX}/notes.txt",
        f"{PREFIX}/2020-11-22T01-00-00Z.snap",
        f"{PREFIX}/old/2020-11-22T01-00-00Z-00000001.snap",
    ]
    for key in foreign:
        site.store.create(key, b"x")
    pruned(site, RetentionPolicy(max_count=1, max_age=timedelta(seconds=1)))
    assert set(foreign) <= set(site.visible())
    assert site.proven() == {KEYS[3]}


class _Killed(BaseException):
    """Simulates the death of the process."""


def with_a_lost_backup():
    """Return a site in which the oldest backup's snapshot was deleted by hand."""
    site = crowded()
    site.store.delete(EARLIER)
    return site


FIVE = RetentionPolicy(max_count=5)


def test_the_receipt_of_a_lost_backup_moves_into_the_history_once_the_policy_drops_it():
    """A lost backup has a receipt, but no snapshot."""
    site = with_a_lost_backup()
    assert pruned(site, RetentionPolicy(max_count=6)).dropped == ()
    assert pruned(site, FIVE).dropped == (EARLIER,)
    assert not any(backup.lost for backup in site.catalogue())
    (record,) = (stored.key for stored in site.store.list(PREFIX) if parse_history_key(stored.key, PREFIX))
    (entry,) = json.loads(site.body(record))["backups"]
    assert (entry["key"], entry["lost"], list(entry["objects"])) == (EARLIER, True, [".json"])


@pytest.mark.parametrize("state", [{"pinned_until": FOREVER}, {"shrunk": True}])
def test_retention_keeps_the_receipt_of_a_lost_backup_that_is_pinned_or_marked_shrunk(state):
    """Someone still relies on this backup, although its snapshot is missing."""
    site = with_a_lost_backup()
    backups = [replace(backup, **state) if backup.lost else backup for backup in site.catalogue()]
    assert build_justified_plan(site.store, backups, FIVE, site.clock.now()).plan.dropped == ()


@pytest.mark.parametrize(("kind", "moment"), [("pinned", FOREVER), ("shrunk", SLOT)])
def test_a_lost_backup_keeps_its_pin_or_mark_when_others_are_deleted(kind, moment):
    """A lost backup has a receipt, but no snapshot, and the mark is a `shrunk` mark for a data loss.

    Without the pin or mark, the next prune would delete the backups that it protects.
    """
    site = with_a_lost_backup()
    hold = attestation_key(EARLIER, kind, moment)
    site.store.create(hold, b"{}")
    assert pruned(site, NEWEST_ONLY).dropped
    assert pruned(site, NEWEST_ONLY).dropped == ()
    assert {hold, receipt_key(EARLIER)} <= set(site.visible())


def test_a_prune_keeps_the_receipt_of_a_lost_backup_of_another_cluster():
    """A lost backup has a receipt, but no snapshot. This cluster's backups are no replacement for it."""
    site = with_a_lost_backup()
    receipt = json.loads(site.body(receipt_key(EARLIER)))
    receipt["cluster"]["id"] = "another"
    site.store.delete(receipt_key(EARLIER))
    site.store.create(receipt_key(EARLIER), json.dumps(receipt).encode())
    assert pruned(site, FIVE).dropped == ()


def test_a_snapshot_that_exists_but_is_missing_from_the_listing_is_not_pruned_as_lost():
    site = crowded()
    backups = build_catalog((stored for stored in site.store.list(PREFIX) if stored.key != EARLIER), PREFIX)
    assert build_justified_plan(site.store, backups, FIVE, site.clock.now()).plan.dropped == ()


def test_a_lost_snapshot_that_reappears_after_planning_is_kept_with_its_receipt():
    site = crowded()
    snapshot = site.body(EARLIER)
    site.store.delete(EARLIER)
    plan = plan_of(site.store, FIVE, site.clock.now())
    site.store.create(EARLIER, snapshot)
    assert prune.execute_plan(site.store, plan).dropped == ()
    assert EARLIER in site.proven()


def test_a_denied_deletion_of_the_receipt_of_a_lost_backup_is_reported_as_a_failure():
    """The snapshot was already missing, so its absence does not prove that the deletion worked."""
    site = with_a_lost_backup()
    denied = Fault("delete", StorageDeniedError("delete", "no"), key=receipt_key(EARLIER))
    outcome = pruned(site, FIVE, FaultyStore(site.store, [denied]))
    assert (outcome.dropped, outcome.failed_count) == ((), 1)
