"""Whatever crashes and deletions occur, a restore starts at most once and leaves no lock behind."""

from itertools import product
from typing import Any

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule
from tests.core.reconcile.restore.world import BACK, CLUSTER, MINUTE, SECOND, RestoreWorld

from bao_backup.core.documents.restore import RestorePhase
from bao_backup.core.documents.status import OperationLock
from bao_backup.core.reconcile.backup.observed import RunState

UPGRADE = OperationLock(operation="Upgrade", holder="openbaocluster/upgrade")
#: The calls at which to crash; the range is longer than any round.
CALLS = range(9)
#: The number of rounds in `live`. A deletion after this many rounds never happens.
NEVER = 6
OFTEN = {"spec.backup.schedule": "*/10 * * * *"}
EDITS: list[dict[str, Any]] = [OFTEN, OFTEN | {"spec.paused": True}, OFTEN | {"status.upgrade": {}}]
REQUESTS: list[dict[str, Any]] = [
    {},
    {"spec.force": True, "spec.overrideOperationLock": True},
    {"spec.source": {}},
    {"spec.cluster": "nowhere"},
]


@pytest.mark.parametrize("first", CALLS)
@pytest.mark.parametrize("deleted_after", range(NEVER + 1))
def test_two_crashes_and_a_deleted_document_leave_no_lock_and_no_second_run(
    first: int, deleted_after: int
) -> None:
    """The manager crashes up to twice during a restore, whose document is deleted after a varying round.

    If the document is never deleted, the restore completes.
    """
    for second, early in product(CALLS, (False, True)):
        world = live(first, second, early=early, deleted_after=deleted_after)
        if world.under_way:
            world.clusters.end_restore(CLUSTER, "restore-back", world.good())
        world.settle()
        assert world.names in ([], ["restore-back"])
        assert world.holder == ""
        assert world.cluster_seen().restore_runs == ()
        if deleted_after == NEVER:
            assert world.names == ["restore-back"]
            assert world.status().phase is RestorePhase.COMPLETED


@pytest.mark.parametrize("first", CALLS)
@pytest.mark.parametrize("lost_after", range(NEVER))
def test_two_crashes_and_a_deleted_run_leave_no_lock_and_no_second_run(first: int, lost_after: int) -> None:
    """The manager crashes up to twice during a restore, whose run is deleted after a varying round.

    The restore either completes, or fails as RestoreUnknown.
    """
    for second, early, dead in product(CALLS, (False, True), (False, True)):
        world = live(first, second, early=early, lost_after=lost_after, dead=dead)
        if world.under_way:
            world.clusters.end_restore(CLUSTER, "restore-back", world.good())
        world.settle()
        assert world.names in ([], ["restore-back"])
        assert world.holder == ""
        assert world.cluster_seen().restore_runs == ()
        status = world.status()
        if status.phase is RestorePhase.COMPLETED:
            assert world.names == ["restore-back"]
        else:
            assert (status.phase, status.reason) == (RestorePhase.FAILED, "RestoreUnknown")


def live(
    first: int,
    second: int,
    *,
    early: bool,
    deleted_after: int = NEVER,
    lost_after: int = NEVER,
    dead: bool = False,
) -> RestoreWorld:
    """Run six rounds of a restore, crashing at the calls `first` and `second` of the first two.

    The document is deleted after `deleted_after` rounds, and the run after `lost_after`. With `early`, the
    run finishes as soon as it has started. With `dead`, a crash just before the run's deletion also skips the
    cluster's round in between. Returns the world.
    """
    world = RestoreWorld()
    world.request_restore()
    for number, call in enumerate((first, second, None, None, None, None)):
        if number == deleted_after:
            world.restores.remove_document(BACK)
        if number == lost_after:
            world.remove_run()
        if number < deleted_after:
            world.dies_at = call
            lived = world.survived(world.look)
            if dead and not lived and number + 1 == lost_after:
                continue
        world.time += SECOND
        world.look_at_cluster()
        if (early or number == NEVER - 2) and world.under_way:
            world.clusters.end_restore(CLUSTER, "restore-back", world.good())
    return world


class Life(RuleBasedStateMachine):
    """A cluster's lifetime: users create and delete restores and make changes, and the manager crashes."""

    def __init__(self) -> None:
        super().__init__()
        self.world = RestoreWorld()
        self.world.configure(OFTEN)
        self.request_count = 0

    @rule(seconds=st.sampled_from([1, 61, 700]))
    def time_passes(self, seconds: int) -> None:
        """Advance the clock without reconciling."""
        self.world.time += seconds * SECOND

    @rule(name=st.sampled_from(["back", "again", "third"]), changes=st.sampled_from(REQUESTS))
    def person_asks(self, name: str, changes: dict[str, Any]) -> None:
        """Request a restore, possibly under the name of a deleted one."""
        if f"default/{name}" in {uid.rpartition("#")[0] for uid in self.world.restores.uids()}:
            return
        self.request_count += 1
        uid = f"default/{name}#{self.request_count}"
        self.world.request_restore({"metadata.name": name, "metadata.uid": uid, **changes})

    @precondition(lambda self: self.world.restores.uids())
    @rule(data=st.data(), at_once=st.booleans())
    def person_deletes(self, data: st.DataObject, *, at_once: bool) -> None:
        """Delete a restore in any phase, either at once or by marking it for deletion."""
        uid = data.draw(st.sampled_from(self.world.restores.uids()))
        (self.world.restores.remove_document if at_once else self.world.restores.begin_removal)(uid)

    @precondition(lambda self: self.world.restores.uids())
    @rule(data=st.data(), call=st.sampled_from([None, None, None, *CALLS]))
    def restore_is_looked_at(self, data: st.DataObject, call: int | None) -> None:
        """Reconcile one restore, with or without a crash at some call."""
        uid = data.draw(st.sampled_from(self.world.restores.uids()))
        self.world.dies_at = call
        self.world.survived(lambda: self.world.look(uid))

    @rule(call=st.sampled_from([None, None, None, *CALLS]))
    def cluster_is_looked_at(self, call: int | None) -> None:
        """Reconcile the cluster, with or without a crash at some call."""
        self.world.dies_at = call
        self.world.survived(self.world.look_at_cluster)

    @precondition(lambda self: self.world.under_way)
    @rule(well=st.booleans())
    def restore_ends(self, *, well: bool) -> None:
        """Finish the restore's run, with a success or without a result."""
        self.world.clusters.end_restore(CLUSTER, self.world.under_way, self.world.good() if well else None)

    @precondition(lambda self: self.world.clusters.under_way())
    @rule()
    def backup_ends(self) -> None:
        """Finish the running backup without a result."""
        self.world.clusters.end(*self.world.clusters.under_way()[0], None)

    @precondition(lambda self: self.there())
    @rule(data=st.data())
    def run_is_removed(self, data: st.DataObject) -> None:
        """Delete the run of any restore, in any phase."""
        self.world.restores.lose_run(data.draw(st.sampled_from(self.there())))

    @precondition(lambda self: self.world.restores.uids())
    @rule(data=st.data())
    def an_earlier_leader_makes_a_run(self, data: st.DataObject) -> None:
        """Create a run as a former leader would, which was paused and does not know it lost leadership."""
        uid = data.draw(st.sampled_from(self.world.restores.uids()))
        if self.world.seen(uid).cluster is not None:
            self.world.make_again(uid)

    @rule(changes=st.sampled_from(EDITS))
    def person_edits(self, changes: dict[str, Any]) -> None:
        """Change the cluster's document."""
        self.world.configure(changes)

    @rule(taken=st.booleans())
    def another_holder(self, *, taken: bool) -> None:
        """Take the lock as an upgrade if it is free, or release the upgrade's lock."""
        if self.world.holder in {"", UPGRADE.holder}:
            self.world.lock(UPGRADE if taken else None)

    def there(self) -> list[str]:
        """Return the uids of the restores whose runs exist."""
        return [uid for uid in self.world.restores.uids() if self.world.seen(uid).run is not None]

    @invariant()
    def never_twice_and_never_beside_another(self) -> None:
        """Assert that no restore starts twice, and that at most one backup or restore runs at a time."""
        world = self.world
        begun = [uid for uid, _ in world.restores.started]
        assert len(set(begun)) == len(begun), "a restore began twice"
        seen = world.cluster_seen()
        unfinished = [
            run
            for run in (*seen.runs, *seen.restore_runs)
            if run.state is RunState.UNFINISHED and not run.held
        ]
        assert len(unfinished) <= 1, "two operations at once"

    def teardown(self) -> None:
        """Remove all obstacles, and assert that the restores finish and release the lock."""
        world = self.world
        world.configure()
        if world.holder == UPGRADE.holder:
            world.lock(None)
        for uid in world.restores.uids():
            if world.seen(uid).is_deleting:
                world.restores.remove_document(uid)
        for _ in range(12):
            world.settle()
            if world.under_way:
                world.clusters.end_restore(CLUSTER, world.under_way, world.good())
            for uid, name in world.clusters.under_way():
                world.clusters.end(uid, name, None)
            world.time += MINUTE
        world.settle()
        for uid in world.restores.uids():
            assert world.is_over(uid) or world.status(uid).reason == "ClusterMissing", world.status(uid)
        assert world.holder in {"", "openbaocluster/backup"}
        assert not world.cluster_seen().unfinished_restore_run
        super().teardown()


Life.TestCase.settings = settings(max_examples=100, stateful_step_count=30)
TestLife = pytest.mark.thorough(Life.TestCase)
