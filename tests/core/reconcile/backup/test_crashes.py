"""For any order of events, no slot is lost, no run starts twice, and no false success is recorded."""

import re
from datetime import timedelta

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule
from tests.core.reconcile.backup.world import HOUR, MINUTE, SECOND, World

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus, OperationLock, StartRun
from bao_backup.core.reconcile.backup.decide import decide
from bao_backup.core.reconcile.backup.observed import ClearTrigger, DeleteRun, Health, RecordEvent, RunState

OTHERS = OperationLock(operation="Upgrade", holder="openbaocluster/upgrade")
BACKUP = World().content["spec"]["backup"]
EDITS = [
    {"suspend": True},
    {"suspend": False},
    {"spec__paused": True},
    {"spec__paused": False},
    {"schedule": "*/15 * * * *"},
    {"schedule": "0 * * * *"},
    {"schedule": "@every 20s"},
    {"schedule": "not a schedule"},
    {"startingDeadlineSeconds": 100},
    {"startingDeadlineSeconds": None},
    {"jitterSeconds": 45},
    {"status__phase": "Upgrading"},
    {"status__phase": "Running"},
    {"spec__backup": None},
    {"spec__backup": BACKUP},
]


class Watched(World):
    """A world that independently counts successes and consecutive failed slots from the decided events."""

    def __init__(self) -> None:
        super().__init__()
        self.failed: set[object] = set()
        self.succeeded = 0

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        decided, before = decide(self.seen, self.now), self.status.attempt
        assert decided.status == status
        saved = await super().save(uid, version, status, lock)
        for event in decided.actions if saved else ():
            if isinstance(event, RecordEvent):
                self._count(event, before and (before.slot, before.trigger))
        return saved

    def _count(self, event: RecordEvent, attempt: object) -> None:
        if event.reason == "BackupCompleted":
            self.failed.clear()
            self.succeeded += 1
        elif event.reason == "BackupFailed":
            self.failed.add(attempt)
        elif event.reason == "BackupMissed":
            several = re.match(r"\d+", event.message)
            self.failed.update((event.message, number) for number in range(int(several[0]) if several else 1))


class Life(RuleBasedStateMachine):
    """A cluster's lifetime: time passes, runs finish, users make changes, and the manager crashes."""

    def __init__(self) -> None:
        super().__init__()
        self.world = Watched()
        self.good: set[str] = set()
        self.others: list[str] = []

    @rule(seconds=st.sampled_from([1, 19, 60, 61, 300, 900, 3600, 40_000, 400_000]), rounds=st.booleans())
    def time_passes(self, seconds: int, rounds: bool) -> None:
        """Advance the clock, with or without the manager reconciling at each wake-up."""
        later = self.world.now + timedelta(seconds=seconds)
        if rounds and seconds < 4000:
            self.world.until(later)
        self.world.now = later

    @rule(call=st.integers(0, 8))
    def manager_dies(self, call: int) -> None:
        """Crash the manager at this runtime call of a round, if the round makes that many calls."""
        self.world.dies_at = call
        self.world.round_or_death()

    @rule(lost=st.sampled_from([StartRun, DeleteRun, ClearTrigger]))
    def action_is_lost(self, lost: type[StartRun]) -> None:
        """Run one round in which actions of this type are silently dropped."""
        self.world.lost = (lost,)
        self.world.round()
        self.world.lost = ()

    @precondition(lambda self: self.unfinished())
    @rule(reason=st.sampled_from(["", "", "NoLeader", "NoResult"]), seconds=st.integers(10, 5000))
    def run_ends(self, reason: str, seconds: int) -> None:
        """Finish the run with a success, with a failure, or without a result."""
        name = self.world.unfinished
        self.world.finish(reason=reason, after=timedelta(seconds=seconds), with_result=reason != "NoResult")
        if not reason:
            self.good.add(name)

    @precondition(lambda self: self.unfinished())
    @rule()
    def run_is_removed(self) -> None:
        """Delete the unfinished run, as a user might."""
        self.world.runs.pop(self.world.unfinished)
        self.world.started.pop()  # the manager may start it again

    @rule(change=st.sampled_from(EDITS), keep=st.booleans())
    def person_edits(self, change: dict[str, object], keep: bool) -> None:
        """Make a valid or invalid change to the document."""
        if self.world.content["spec"].get("backup") is None and "spec__backup" not in change:
            return
        self.world.edit(keep_last=keep, **change)

    @rule(value=st.sampled_from(["a", "b", ""]))
    def person_asks(self, value: str) -> None:
        """Request a manual backup, or withdraw the request."""
        self.world.trigger = value

    @rule(lock=st.sampled_from([OTHERS, None]))
    def another_holder_locks(self, lock: OperationLock | None) -> None:
        """Take or release the lock as another holder, unless we hold it."""
        held = self.world.lock
        if held is None or held.holder != LOCK_HOLDER:
            self.world.lock = lock
            self.world.version += 1

    @rule(state=st.sampled_from(RunState))
    def another_manager_runs(self, state: RunState) -> None:
        """Add another manager's run, under a name that ours could also have."""
        name = f"backup-prod-{self.world.now:%Y%m%d-%H%M%S}"
        if name not in self.world.runs:
            self.world.theirs(name, state)
            self.others.append(name)

    @rule(ready=st.sampled_from([None, True, False]), room=st.booleans())
    def server_and_manager_change(self, ready: bool | None, room: bool) -> None:
        """Seal or unseal the server, and fill or free the concurrency limit."""
        self.world.health = None if ready is None else Health(ready=ready, reason="Sealed")
        self.world.room = room

    def unfinished(self) -> bool:
        """Return whether one of our runs is unfinished."""
        return any(r.is_managed and r.state is RunState.UNFINISHED for r in self.world.runs.values())

    @invariant()
    def it_settles_into_what_must_hold(self) -> None:
        """Assert that the manager settles, with correct counts, no false success and no duplicate run."""
        world = self.world
        world.settle()
        status = world.status
        assert status.consecutive_failures == len(world.failed), "it counts slots"
        assert status.successful_backups == world.succeeded
        last = status.last_successful_backup
        good = {run.key for run in world.started if run.name in self.good}
        assert last is None or last.key in good, "a success that no result told of"
        numbers = [(run.slot, run.trigger, run.number) for run in world.started]
        assert len(set(numbers)) == len(numbers)

    def teardown(self) -> None:
        """Remove all obstacles, and assert that the next slots run normally."""
        world = self.world
        world.edit(spec__backup=None)
        world.edit(spec__backup={**BACKUP, "schedule": "0 * * * *"}, spec__paused=False)
        world.edit(status__phase="Running")
        world.lock = OTHERS if world.lock is None else world.lock
        world.lock = None if world.lock == OTHERS else world.lock
        world.health, world.room, world.trigger = None, True, ""
        for name in self.others:
            world.theirs(name, RunState.FINISHED)
        world.settle()
        for _ in range(15):  # drain any leftover run, retry or slot
            world.until(world.now + 4 * MINUTE)
            if self.unfinished():
                world.finish(after=20 * SECOND)
        world.settle()
        hour = world.now.replace(minute=0, second=0, microsecond=0) + HOUR
        for slot in (hour, hour + HOUR):
            world.until(slot)
            assert (world.started[-1].slot, world.started[-1].trigger) == (slot, Trigger.SCHEDULED)
            world.finish(after=MINUTE)
            world.settle()
        assert world.status.consecutive_failures == 0


Life.TestCase.settings = settings(max_examples=60, stateful_step_count=25)
TestLife = pytest.mark.thorough(Life.TestCase)
