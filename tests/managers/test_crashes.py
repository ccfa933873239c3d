"""A manager that is killed with SIGKILL at any step and restarted loses no slot and runs none twice."""

import os
import signal

import pytest
from tests.managers.site import Site

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.local.database import DATABASE_FILE
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.run.result import decode_result

pytestmark = pytest.mark.servers  # these tests start dozens of processes

#: Kill points before and after each step of a scheduled backup. "add" and "mark_started" are inside "start":
#: before the run is recorded, between that and starting the process, and before the start is recorded.
POINTS = [
    *(
        f"{when}:{method}:1"
        for when in ("before", "after")
        for method in ("observe", "probe_health", "start")
    ),
    *(
        f"{when}:{method}:1"
        for when in ("before", "after")
        for method in ("save", "delete_run", "record_event")
    ),
    *(f"{when}:save:2" for when in ("before", "after")),
    *(f"{when}:observe:2" for when in ("before", "after")),
    "before:add:1",
    "after:add:1",
    "before:mark_started:1",
    "before:record_event:2",
]
FOR_REQUESTS = [
    *(f"{when}:clear_trigger:1" for when in ("before", "after")),
    "after:save:2",
    "before:start:1",
    "before:mark_started:1",
    "before:delete_run:1",
    "after:delete_run:1",
]


def assert_one_backup(site: Site, trigger: Trigger) -> None:
    """Assert that one run streamed one backup, that it was counted once, and that no lock remains."""
    row = site.row()
    assert row is not None
    status = row.status
    assert len(site.backups()) == 1
    assert site.files() == [f"default/bao/{name}" for name in (*site.backups(), f"{site.backups()[0]}.json")]
    assert site.streams() == 1
    assert status.attempt is not None
    assert status.attempt.settled
    assert status.attempt.trigger is trigger
    assert status.attempt.key == status.last_backup_name == f"default/bao/{site.backups()[0]}"
    assert (status.successful_backups, status.consecutive_failures) == (1, 0)
    assert status.waiting is None
    assert row.lock is None
    assert (row.succeeded, row.failed) == (1, 0)


@pytest.mark.parametrize("point", POINTS)
def test_a_due_slot_gets_exactly_one_backup_after_a_manager_crash_and_restart(site: Site, point: str) -> None:
    """The manager kills itself before or after a step such as saving the status or starting the run."""
    slot = site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start(die=point) as first:
        assert first.wait() == -signal.SIGKILL
    with site.start():
        status = site.until_settled()
    assert_one_backup(site, Trigger.SCHEDULED)
    assert status.last_attempt_scheduled_time == slot
    assert [event.reason for event in site.events()].count("BackupMissed") == 0


@pytest.mark.parametrize("point", FOR_REQUESTS)
def test_a_manual_request_gets_exactly_one_backup_after_a_manager_crash(site: Site, point: str) -> None:
    site.configure(site.document())
    with site.start():
        site.until("the cluster to be known", site.row)
    request = site.trigger_backup()
    with site.start(die=point) as first:
        assert first.wait() == -signal.SIGKILL
    with site.start():
        site.until_settled()
        site.until("the request to be cleared", lambda: not site.status().accepted_trigger)
    assert_one_backup(site, Trigger.MANUAL)
    assert site.status().last_handled_manual_trigger == request


def test_a_restarted_manager_waits_for_a_surviving_run_and_counts_its_backup(
    site: Site, server: DevelopmentServer
) -> None:
    """A request that arrives meanwhile waits as `BackupRunning`, and then gets its own backup."""
    server.rate = 1
    site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start() as first:
        site.until("the stream to begin", site.streams)
        first.kill()
    request = site.trigger_backup()
    with site.start():
        site.until("the request to wait", lambda: site.status().waiting)
        waiting = site.status().waiting
        assert waiting is not None
        assert waiting.reason == "BackupRunning"
        assert len(site.run_pids()) == 1
        server.rate = 0
        site.until("both to be done", lambda: site.status().successful_backups == 2)
        site.until("the second to be counted", lambda: (row := site.row()) and row.succeeded == 2)
    assert site.status().last_handled_manual_trigger == request
    assert len(site.backups()) == site.streams() == 2
    row = site.row()
    assert row is not None
    assert (row.failed, row.lock) == (0, None)


def test_a_surviving_run_delays_a_new_backup_even_if_the_state_database_is_lost(
    site: Site, server: DevelopmentServer
) -> None:
    """The run outlives its killed manager. The next manager's backup waits for it as BackupRunning."""
    server.rate = 1
    site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start() as first:
        site.until("the stream to begin", site.streams)
        first.kill()
    for file in site.state.glob(f"{DATABASE_FILE}*"):
        file.unlink()
    with site.start():
        site.until("the cluster to be known", site.row)
        request = site.trigger_backup()
        site.until("the request to wait", lambda: site.status().waiting)
        waiting = site.status().waiting
        assert waiting is not None
        assert waiting.reason == "BackupRunning"
        assert len(site.run_pids()) == site.streams() == 1
        server.rate = 0
        site.until("the request to be done", lambda: site.status().successful_backups == 1)
    assert site.status().last_handled_manual_trigger == request
    assert len(site.backups()) == 2
    assert len(site.run_logs()) == 1, "the folder of the run that nobody knew is removed at its end"


def test_a_run_that_finished_while_the_manager_was_down_keeps_its_own_timestamps(
    site: Site, server: DevelopmentServer
) -> None:
    server.rate = 1
    site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start() as first:
        site.until("the stream to begin", site.streams)
        first.kill()
    server.rate = 0
    site.until("the run's result", lambda: list(site.state.glob("runs/*/*/result.json")))
    (file,) = site.state.glob("runs/*/*/result.json")
    result = decode_result(file.read_bytes())
    assert site.status().successful_backups == 0
    with site.start():
        status = site.until_settled()
    assert_one_backup(site, Trigger.SCHEDULED)
    assert (status.last_attempt_time, status.last_backup_time) == (result.started, result.finished)


@pytest.mark.parametrize("both", [False, True], ids=["run", "run-and-manager"])
def test_a_killed_run_leaves_no_backup_counts_as_a_failure_and_has_a_retry_scheduled(
    site: Site, server: DevelopmentServer, both: bool
) -> None:
    """The failure's reason is `NoResult`, and its event quotes the run's last output.

    The outcome is the same if the manager is killed together with the run.
    """
    server.rate = 1
    site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start() as first:
        site.until("the stream to begin", site.streams)
        site.until_event("BackupStarted")  # an unrecorded start would be repeated
        if both:
            first.kill()
        os.kill(site.run_pids()[0], signal.SIGKILL)
        if not both:
            site.until_settled()
    with site.start():
        status = site.until_settled()
    assert site.backups() == []
    row = site.row()
    assert row is not None
    assert (row.succeeded, row.failed, row.lock) == (0, 1, None)
    assert status.last_failure_reason == "NoResult"
    assert (status.consecutive_failures, status.successful_backups) == (1, 0)
    assert status.last_successful_backup is None
    assert status.attempt is not None
    assert status.attempt.retry_at is not None
    assert (status.attempt.retry_at - status.attempt.accepted).total_seconds() > 30
    messages = [event.message for event in site.events() if event.reason == "BackupFailed"]
    assert len(messages) == 1
    assert "streaming into" in messages[0]
    assert messages[0].count("last output") == 1


def test_a_killed_run_whose_start_was_not_recorded_restarts_without_a_failure(
    site: Site, server: DevelopmentServer
) -> None:
    """The manager is killed between starting the run's process and recording that start."""
    server.rate = 1
    site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start(die="before:mark_started:1") as first:
        first.wait()
    site.until("the stream to begin", site.streams)
    os.kill(site.run_pids()[0], signal.SIGKILL)
    server.rate = 0
    with site.start():
        site.until_settled()
    assert len(site.backups()) == 1
    row = site.row()
    assert row is not None
    assert (row.succeeded, row.failed) == (1, 0)


def test_managers_set_to_crash_at_successive_steps_make_exactly_one_backup(site: Site) -> None:
    """Nine managers run in turn, each until it crashes or the backup is recorded. A tenth runs normally."""
    site.let_a_slot_be_due()
    site.configure(site.document())
    steps = (
        "observe",
        "probe_health",
        "save",
        "add",
        "mark_started",
        "start",
        "record_event",
        "save",
        "delete_run",
    )
    for number, step in enumerate(steps):
        with site.start(die=f"before:{step}:1") as manager:
            site.until_it_ends_or(manager, lambda: site.status().successful_backups)
        assert len(site.backups()) <= 1, number
    with site.start():
        site.until_settled()
    assert_one_backup(site, Trigger.SCHEDULED)
