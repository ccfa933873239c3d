"""How a slot becomes a successful backup, and what the status and the events report about it."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.results import result_of, retention
from tests.core.reconcile.backup.world import DAY, HOUR, MINUTE, SECOND, World, at

from bao_backup.core.catalog.backups import KeysProof, KeysState, Trigger
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.documents.status import LOCK_HOLDER, LatestSnapshot
from bao_backup.core.health.cluster import backup_findings
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.run.result import decode_result, encode_result
from bao_backup.core.targets.emptied import Holdings


def test_a_new_cluster_waits_for_its_first_slot_and_shows_it_in_the_status() -> None:
    world = World(schedule="0 2 * * *")
    world.until(at("01:59:59"))
    assert not world.started
    assert world.status.next_scheduled_backup == at("02:00")
    assert world.wake == at("02:00")


def test_a_run_and_its_key_are_named_after_the_slot_even_if_started_late() -> None:
    world = World(schedule="0 2 * * *")
    world.settle()
    world.now = at("02:00:07")
    world.settle()
    (run,) = world.started
    assert run.name == "backup-prod-20261122-020000"
    assert (run.slot, run.trigger, run.number) == (at("02:00"), Trigger.SCHEDULED, 1)
    name = parse_key(run.key, "default/prod")
    assert name is not None
    assert name.taken == at("02:00")
    assert world.event_messages("BackupStarted") == [f"{run.name}, into {run.key}"]


def test_the_operation_lock_names_the_running_backup_and_is_released_afterwards() -> None:
    world = World()
    world.until(at("01:00"))
    assert world.lock is not None
    assert (world.lock.operation, world.lock.holder) == ("Backup", LOCK_HOLDER)
    assert (world.lock.message, world.lock.acquired_at) == (world.unfinished, at("01:00"))
    world.finish()
    world.settle()
    assert world.lock is None


def test_a_success_fills_the_status_from_the_result_even_if_observed_hours_later() -> None:
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish(after=3 * MINUTE)
    world.now = at("05:00")
    world.settle()

    status, run = world.status, world.started[0]
    assert status.last_backup_time == at("02:02:55")
    assert status.last_attempt_time == at("02:00:05")
    assert status.last_attempt_scheduled_time == at("02:00")
    assert status.last_backup_size == 123_456
    assert status.last_backup_duration == "2m50s"
    assert status.last_backup_name == run.key
    assert status.next_scheduled_backup == at("02:00", 23)
    assert (status.successful_backups, status.consecutive_failures) == (1, 0)
    last = status.last_successful_backup
    assert last is not None
    assert (last.time, last.key, last.size) == (at("02:02:55"), run.key, 123_456)
    assert (last.sha256, last.duration, last.raft_index) == ("ab" * 32, "2m50s", 77)
    assert last.trigger is Trigger.SCHEDULED
    ready = status.condition("BackupReady")
    assert ready is not None
    assert (ready.status, ready.reason) == ("True", "BackupSucceeded")
    assert ready.last_transition_time == at("02:02:55")
    assert world.event_messages("BackupCompleted") == [f"{run.key}, 121 KiB in 2m 50s"]


def test_a_successful_runs_warnings_are_appended_to_its_completed_event() -> None:
    """Otherwise they would appear only in the run's log, which nobody reads after a success."""
    world = World()
    world.until(at("01:00"))
    world.finish(warnings=("two managers back up this cluster",))
    world.settle()
    (message,) = world.event_messages("BackupCompleted")
    assert message.endswith("; two managers back up this cluster")


def test_a_finished_run_is_deleted_only_after_its_result_is_saved() -> None:
    """A manager that crashes before saving the result must be able to find the run again."""
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.dies_at = 1  # crash at the save
    assert not world.round_or_death()
    assert not world.forgotten
    world.settle()
    assert world.forgotten == set(world.names)
    assert world.status.successful_backups == 1


def test_23_consecutive_hourly_slots_run_one_backup_each() -> None:
    world = World()
    for hour in range(1, 24):
        world.until(at(f"{hour:02}:00"))
        world.finish(after=10 * MINUTE)
    world.settle()
    assert world.names == [f"backup-prod-20261122-{hour:02}0000" for hour in range(1, 24)]
    assert world.status.successful_backups == 23


def test_a_slot_due_during_a_long_run_starts_as_soon_as_that_run_finishes() -> None:
    world = World()
    world.until(at("02:30", 22) - HOUR - 30 * MINUTE)
    world.until(at("02:10"))
    waiting = world.status.waiting
    assert waiting is not None
    assert (waiting.slot, waiting.reason) == (at("02:00"), "BackupRunning")
    world.finish(after=75 * MINUTE)
    world.settle()
    assert world.names[1:] == ["backup-prod-20261122-020000"]
    assert world.began[world.unfinished] == at("02:15")
    assert world.status.waiting is None


def test_jitter_delays_a_runs_start_but_the_run_is_named_after_its_slot() -> None:
    world = World(jitterSeconds=600)
    world.until(at("01:10"))
    (name,) = world.names
    assert name == "backup-prod-20261122-010000"
    assert timedelta() < world.began[name] - at("01:00") <= timedelta(seconds=600)


def test_after_a_year_of_downtime_only_the_newest_slot_is_caught_up() -> None:
    """The earlier slots are reported in one event, and counted as failures up to a limit of 1000."""
    world = World()
    world.settle()
    world.now += 365 * DAY + 30 * MINUTE
    world.settle()
    assert world.names == ["backup-prod-20271122-000000"]
    assert world.event_messages("BackupMissed") == [
        (
            "1000 or more slots from 2026-11-22T01:00:00Z to 2027-11-21T23:00:00Z were missed:"
            " no manager was able to start a run"
        )
    ]
    assert world.status.consecutive_failures == 1000


def test_downtime_over_four_slots_counts_three_as_missed_and_runs_the_newest() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.settle()
    world.now = at("05:10")
    world.settle()
    assert world.event_messages("BackupMissed") == [
        (
            "3 slots from 2026-11-22T02:00:00Z to 2026-11-22T04:00:00Z were missed:"
            " no manager was able to start a run"
        )
    ]
    assert world.status.consecutive_failures == 3
    assert world.names[-1] == "backup-prod-20261122-050000"


def test_downtime_between_two_slots_causes_no_run_and_no_status_write() -> None:
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish()
    world.settle()
    version = world.version
    world.now = at("23:00")
    world.settle()
    assert world.version == version
    assert world.names == ["backup-prod-20261122-020000"]


@pytest.mark.parametrize(
    ("outcome", "status", "reason", "words"),
    [
        (retention(), "True", "RetentionApplied", "2 kept, 0 dropped"),
        (retention(dropped=("a", "b")), "True", "RetentionApplied", "2 kept, 2 dropped"),
        (retention(failed=("a: denied",)), "False", "RetentionFailed", "1 not dropped: a: denied"),
        (replace(retention(), more_failed=3), "False", "RetentionFailed", "3 not dropped"),
    ],
)
def test_the_retention_outcome_sets_the_retention_enforced_condition(
    outcome: object, status: str, reason: str, words: str
) -> None:
    """A failed deletion makes the condition False, but the backup still counts as a success."""
    world = World()
    world.until(at("01:00"))
    world.finish(retention=outcome)
    world.settle()
    condition = world.status.condition("RetentionEnforced")
    assert condition is not None
    assert (condition.status, condition.reason, condition.message) == (status, reason, words)
    assert world.status.successful_backups == 1


def test_the_retention_event_counts_all_500_deletions_of_a_truncated_result() -> None:
    """The encoded result has room for only some of the deleted backups' names."""
    world = World()
    world.until(at("01:00"))

    many = retention(dropped=tuple(f"default/prod/{'x' * 50}{number}" for number in range(500)))
    sent = result_of(world.started[0], world.now, MINUTE, retention=many)
    read = decode_result(encode_result(sent))
    assert read is not None
    world.finish(retention=read.retention)
    world.settle()
    assert world.event_messages("RetentionApplied") == ["2 kept, 500 dropped"]


def test_the_retention_event_counts_deletions_even_if_the_result_names_none() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish(retention=replace(retention(), more_dropped=7))
    world.settle()
    assert world.event_messages("RetentionApplied") == ["2 kept, 7 dropped"]


def test_the_manager_wakes_a_minute_after_a_start_unless_it_has_seen_the_run() -> None:
    """The wake-up lets it repeat a start that was silently lost."""
    world = World(schedule="0 2 * * *")
    world.until(at("02:00") - SECOND)
    world.now = at("02:00")
    world.round()
    assert world.wake == at("02:01")
    world.round()
    assert world.wake == at("02:00", 23)


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (KeysState.COVERED, ("True", "KeysCovered")),
        (KeysState.REKEYED, ("False", "KeysChanged")),
        (KeysState.UNREADABLE, ("False", "RecordsUnreadable")),
        (None, None),
    ],
)
def test_keys_proven_is_true_for_covered_keys_and_false_for_rekeyed_or_unreadable_ones(
    state: KeysState | None, expected: tuple[str, str] | None
) -> None:
    """A backup's result gives the state of the unseal keys. If it gives none, the condition is absent."""
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish(keys=None if state is None else KeysProof(state=state, time=at("01:00"), key="k"))
    world.settle()
    condition = world.status.condition("KeysProven")
    assert (None if condition is None else (condition.status, condition.reason)) == expected


def test_a_shrunk_backup_emits_one_event_and_keeps_a_condition_while_reported() -> None:
    """Two runs in a row report a backup that has lost much of its data, which sets InventoryDropped.

    The condition is removed when a later run does not report it, as happens once a user has accepted the
    loss.
    """
    world = World()
    for hour, shrunk in ((1, ""), (2, "x.snap"), (3, "x.snap"), (4, "")):
        world.until(at(f"0{hour}:00"))
        world.finish(shrunk=shrunk)
        world.settle()
        condition = world.status.condition("InventoryDropped")
        assert (condition is not None) == bool(shrunk)
        assert condition is None or condition.message.startswith("x.snap has shrunk")
        assert world.status.consecutive_failures == 0
    assert len(world.event_messages("InventoryDropped")) == 1


def test_three_findings_survive_a_backup_that_cannot_list_its_target() -> None:
    """The findings are InventoryDropped, ClusterForked and EncryptionStopped.

    The next backup that does list its target, and finds no problem, clears all three.
    """
    world = World()
    codes = {"InventoryDropped", "ClusterForked", "EncryptionStopped"}
    for hour, fields, expected in (
        (1, {"stored": 2, "shrunk": "x.snap", "forked": "x.snap forked", "encryption_stopped": True}, codes),
        (2, {"stored": 0, "warnings": ("cannot list the backups",)}, codes),
        (3, {"stored": 4}, set()),
    ):
        world.until(at(f"0{hour}:00"))
        world.finish(**fields)
        world.settle()
        assert {each.code for each in backup_findings(None, world.status, at("00:00"))} == expected


def test_encryption_stopped_becomes_a_finding_when_a_run_reports_it_and_later_clears() -> None:
    """A run reports this when it stores a plain backup after encrypted ones.

    The next run no longer reports it, which clears the finding.
    """
    world = World()
    for hour, stopped in ((1, False), (2, True), (3, False)):
        world.until(at(f"0{hour}:00"))
        world.finish(encryption_stopped=stopped)
        world.settle()
        codes = [each.code for each in backup_findings(None, world.status, at("00:00"))]
        assert codes == ["EncryptionStopped"] * stopped


@pytest.mark.parametrize(("folder", "is_lost"), [("old", True), ("new", False)])
def test_finding_the_target_empty_reports_backups_missing_unless_it_was_moved(folder, is_lost) -> None:
    """If the folder is the same as before, something else has deleted the earlier backups."""
    world = World()
    for hour, where in ((1, "old"), (2, folder)):
        now = at(f"0{hour}:00")
        world.until(now)
        holdings = Holdings(folder=where, was_empty=True, oldest=now, newest=now)
        world.finish(retention=RetentionOutcome(kept=1), holdings=holdings)
        world.settle()
    condition = world.status.condition("RetentionEnforced")
    assert condition.reason == ("BackupsMissing" if is_lost else "RetentionApplied")
    assert len(world.event_messages("BackupsMissing")) == is_lost
    codes = [each.code for each in backup_findings(None, world.status, at("00:00"))]
    assert codes == ["BackupsMissing"] * is_lost


@pytest.mark.parametrize("unfit", [{"size": 8 * 2**30 + 1}, {"cluster_id": ""}, {"server_version": "v" * 65}])
def test_latest_snapshot_is_omitted_if_the_last_backup_violates_the_schema(unfit) -> None:
    """The OpenBao operator's schema would reject the whole status for one value outside its limits."""
    world, fit = (
        World(schedule="0 * * * *"),
        {"cluster_id": "c", "server_version": "2.7.2", "size": 8 * 2**30},
    )
    found = []
    for slot, fields in (("02:00", fit), ("03:00", fit | unfit)):
        world.until(at(slot))
        world.finish()
        name, run = next(reversed(world.runs.items()))
        world.runs[name] = replace(run, result=replace(run.result, sha256="ab" * 32, **fields))
        world.settle()
        found.append(world.status.latest_snapshot)
    assert found == [
        LatestSnapshot(digest="sha256:" + "ab" * 32, cluster_id="c", version="2.7.2", size=2**33),
        None,
    ]
    assert world.status.successful_backups == 2
