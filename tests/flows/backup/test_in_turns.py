"""Programs that change one backup concurrently, with their store calls interleaved in chosen orders."""

import threading
from collections.abc import Callable, Iterator
from functools import partial
from itertools import product
from pathlib import Path

import pytest
from tests.flows.backup.test_signatures import SignedSite
from tests.flows.site import EARLIER, KEY, Site, plan_of, snapshot
from tests.flows.turns import StoreInTurns, Turns

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import pin_key, receipt_key
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectChangedError, ObjectExistsError, ObjectNotFoundError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.backup.run import CompletedBackup
from bao_backup.flows.retention.pins import pin_backup
from bao_backup.flows.retention.prune import execute_plan
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.ports import Store

#: The result or the error of each program, by name.
Ends = dict[str, object]

#: The store calls of a run without competition: it looks for its backup, sweeps, looks again, uploads,
#: checks, and writes the receipt.
ALONE = ["get", "sweep", "list", "get", "put", "head", "create", "head", "list"]
#: More calls than any run makes.
ALL = 50


@pytest.fixture(autouse=True)
def _pins_do_not_wait(monkeypatch):
    """The turns decide what comes first."""
    monkeypatch.setattr("bao_backup.flows.retention.pins.MAX_LOOK_AGE", 0)


class Spoiling(StoreInTurns):
    """A store that loses the last byte of an upload."""

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        return super().put(key, iter([b"".join(chunks)[:-1]]))


def run_in_turns(site: Site, turns: Turns, programs: dict[str, Callable[[StoreInTurns], object]]) -> Ends:
    """Run the programs in parallel, each with its view of the store; return their results."""
    ends: Ends = {}

    def run(name: str, program: Callable[[StoreInTurns], object]) -> None:
        try:
            ends[name] = program(StoreInTurns(site.store, turns, name))
        except BaoBackupError as error:
            ends[name] = error
        finally:
            turns.end(name)

    threads = [threading.Thread(target=run, args=program) for program in programs.items()]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(30)
        assert not thread.is_alive()
    return ends


def start(number: int) -> Callable[[Store], CompletedBackup]:
    """Return a program that starts the run, and receives the snapshot with that number from the server."""

    def run(store: Store) -> CompletedBackup:
        own = Site()
        own.archive = snapshot(number)
        return own.run(store=store)

    return run


def verify(store: Store) -> object:
    """Verify the backup as `bao-backup verify` does."""
    own = Site()
    return VerifyFlow("default", "prod", store, own.context).verify(KEY)


def test_two_sequential_runs_both_succeed_and_the_first_makes_nine_store_calls_in_order() -> None:
    """The other tests in this file interleave a second program between these store calls."""
    turns = Turns([("a", ALL), ("b", ALL)])
    ends = run_in_turns(Site(), turns, {"a": start(2), "b": start(3)})
    assert [method for name, method in turns.calls if name == "a"] == ALONE
    assert all(isinstance(end, CompletedBackup) for end in ends.values())


@pytest.mark.parametrize("stale", [False, True], ids=["no receipt", "a stale receipt"])
@pytest.mark.parametrize("first", range(3, len(ALONE) + 3))
def test_two_concurrent_runs_for_one_key_leave_a_snapshot_with_a_matching_receipt(
    first: int, stale: bool
) -> None:
    """In each interleaving that is tried, at least one backup run succeeds, and neither deletes anything."""
    for second, third in product(range(3, len(ALONE) + 3), (1, 3)):
        site = Site()
        if stale:
            site.store.create(receipt_key(KEY), b"junk")
        turns = Turns([("a", first), ("b", second), ("a", third), ("b", ALL), ("a", ALL)])
        ends = run_in_turns(site, turns, {"a": start(2), "b": start(3)})
        seen = (turns.calls, ends)
        site.check()
        assert site.proven() == {EARLIER, KEY}, seen
        assert "delete" not in {method for _, method in turns.calls}, seen
        assert any(isinstance(end, CompletedBackup) for end in ends.values()), seen
        for end in ends.values():
            assert isinstance(end, CompletedBackup | ObjectChangedError | ObjectExistsError), seen


@pytest.mark.parametrize("calls", range(8))
def test_a_concurrent_verify_does_not_mark_a_freshly_rewritten_backup_as_damaged(calls: int) -> None:
    """The damage mark applies to the object that failed the check, not to its replacement."""
    site = Site()
    site.run()
    site.store.put(KEY, iter([snapshot(2)[:-1]]))
    turns = Turns([("verify", calls), ("start", ALL), ("verify", ALL)])

    def start_later(store: Store) -> object:
        site.clock.pass_(10)
        return start(3)(store)

    ends = run_in_turns(site, turns, {"verify": verify, "start": start_later})
    assert isinstance(ends["start"], CompletedBackup)
    assert site.proven() == {EARLIER, KEY}, (turns.calls, ends)
    site.check()


@pytest.mark.parametrize("calls", range(ALONE.index("put") + 1, len(ALONE) + 1))
def test_a_run_whose_upload_was_corrupted_does_not_delete_a_concurrent_good_backup(calls: int) -> None:
    site = Site()
    turns = Turns([("spoiled", calls), ("good", ALL), ("spoiled", ALL)])

    def spoiled(_store: Store) -> object:
        return start(2)(Spoiling(site.store, turns, "spoiled"))

    ends = run_in_turns(site, turns, {"spoiled": spoiled, "good": start(3)})
    assert isinstance(ends["good"], CompletedBackup)
    assert site.proven() == {EARLIER, KEY}, (turns.calls, ends)
    site.check()


@pytest.mark.parametrize("calls", range(9))
@pytest.mark.parametrize("between", range(3))
@pytest.mark.parametrize("held", [False, True], ids=["read again", "held"])
def test_a_pin_that_succeeds_during_a_prune_keeps_the_backup_and_its_signature(
    tmp_path: Path, calls: int, between: int, held: bool
) -> None:
    """A pin that comes too late fails with a not-found error."""
    site = SignedSite(tmp_path)
    before = {name: site.body(name) for name in site.visible() if name.startswith(KEY)}
    (backup,) = (each for each in site.catalogue() if each.key == KEY)
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
    receipts = {KEY: before[receipt_key(KEY)]} if held else {}
    turns = Turns([("prune", calls), ("pin", between), ("prune", 1), ("pin", ALL), ("prune", ALL)])
    ends = run_in_turns(
        site,
        turns,
        {
            "prune": lambda store: execute_plan(store, plan, receipts=receipts),
            "pin": lambda store: pin_backup(store, backup, FOREVER, b"{}"),
        },
    )
    outcome = ends["prune"]
    assert isinstance(outcome, RetentionOutcome), outcome
    assert outcome.failed == ()
    after = {name: site.body(name) for name in site.visible() if name.startswith(KEY)}
    if ends["pin"] is None:
        assert after == before | {pin_key(KEY, FOREVER): b"{}"}, turns.calls
    else:
        assert isinstance(ends["pin"], ObjectNotFoundError)
        assert after in ({}, before, before | {pin_key(KEY, FOREVER): b"{}"}), turns.calls


@pytest.mark.parametrize("first", range(5))
@pytest.mark.parametrize("second", range(5))
def test_a_backup_survives_a_concurrent_prune_if_either_of_two_pins_succeeds(first: int, second: int) -> None:
    """This must hold even if the other pin came too late."""
    for before, between, again in product((2, 4, 6), (1, 4), (1, 2)):
        site = Site()
        site.run()
        (backup,) = (each for each in site.catalogue() if each.key == EARLIER)
        plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
        turns = Turns(
            [
                *(("one", first), ("prune", before), ("other", second), ("prune", between)),
                *(("one", again), ("other", ALL), ("prune", ALL)),
            ]
        )
        ends = run_in_turns(
            site,
            turns,
            {
                "prune": partial(execute_plan, plan=plan),
                "one": partial(pin_backup, backup=backup, until=FOREVER, body=b"{1}"),
                "other": partial(pin_backup, backup=backup, until=FOREVER, body=b"{2}"),
            },
        )
        if None in (ends["one"], ends["other"]):
            assert {EARLIER, pin_key(EARLIER, FOREVER)} <= set(site.visible()), (turns.calls, ends)
