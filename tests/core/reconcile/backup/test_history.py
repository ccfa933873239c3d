"""Each finished slot is recorded in the history once."""

from tests.core.reconcile.backup.world import World, at

from bao_backup.core.documents.slot_history import parse_slot_history


def test_the_history_records_done_failed_and_missed_slots_in_order() -> None:
    """A successful retry changes its slot to done, and consecutive missed slots share one entry."""
    world = World()
    world.until(at("01:00"))
    world.finish(reason="LeaderLost")
    world.until(at("01:02"))
    assert [each.state for each in parse_slot_history(world.status.history)] == ["failed"]
    world.finish()
    world.settle()
    world.now = at("05:00")  # no manager ran in the meantime
    world.settle()
    world.finish(reason="StorageDenied")
    world.settle()
    history = parse_slot_history(world.status.history)
    assert [each[:3] for each in history] == [
        (at("01:00"), "done", 1),
        (at("04:00"), "missed", 3),
        (at("05:00"), "failed", 1),
    ]
    assert history[0].size == world.status.last_backup_size > 0
    assert history[0].duration.total_seconds() == 50
