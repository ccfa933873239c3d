"""Scheduled work besides backups: it starts when due, reports its end, and blocks no backup."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

import pytest
from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.documents.status import MaintenanceStatus
from bao_backup.core.reconcile.backup.observed import Run, RunState, StartTask
from bao_backup.core.run.outcome import Outcome, Result

#: Backups come at each full hour.
SCRUB = {"schedule": "30 * * * *", "everyDays": 2}


def scrubbing(**changes: Any) -> World:
    """A world whose document requests a scrub at half past each hour."""
    world = World(**{"scrub": SCRUB, **changes})
    world.settle()
    return world


def status(world: World) -> MaintenanceStatus:
    """The status of scrubs."""
    assert world.status.scrub is not None
    return world.status.scrub


def verdict(world: World, condition: str = "BackupsVerified") -> tuple[str, str]:
    """Status and reason of the condition; empty if there is none."""
    found = world.status.condition(condition)
    return (found.status, found.reason) if found else ("", "")


def end(world: World, reason: str = "", exit_code: int = 6, **more: Any) -> None:
    """The running scrub ends."""
    (name,) = (run.name for run in world.checks.values() if run.state is RunState.UNFINISHED)
    result = Result(
        outcome=Outcome.FAILED if reason else Outcome.SUCCEEDED,
        reason=reason or "BackupsVerified",
        message="of the test",
        exit_code=exit_code if reason else 0,
        started=world.now,
        finished=world.now,
        **more,
    )
    world.checks[name] = Run(name=name, state=RunState.FINISHED, result=result)
    world.settle()


def test_it_starts_at_its_slots() -> None:
    """Not when the document is created, and once for each slot."""
    world = scrubbing()
    assert world.checks == {}
    world.until(at("00:45"))
    assert list(world.checks) == ["scrub-prod-20261122-003000"]
    assert (status(world).last_scheduled_at, verdict(world)) == (at("00:30"), ("", ""))
    end(world, size=9, key="default/prod/x.snap", sha256="ab")
    last = status(world).last
    assert last is not None
    assert (last.outcome, last.key, last.digest) == ("Passed", "default/prod/x.snap", "sha256:ab")
    assert (status(world).active, status(world).last_success_time) == (None, at("00:45"))
    assert verdict(world) == ("True", "BackupsVerified")
    world.until(at("01:29"))
    assert len(world.checks) == 1
    world.until(at("01:31"))
    assert len(world.checks) == 2
    assert len(world.event_messages("ScrubStarted")) == 2


def test_backups_go_on_beside_it() -> None:
    """It holds no lock, and a backup neither waits for it nor stops it."""
    world = scrubbing()
    world.until(at("00:30"))
    assert world.lock is None
    world.until(at("01:00"))
    assert world.names == ["backup-prod-20261122-010000"]
    world.finish()
    world.until(at("02:00"))
    assert len(world.started) == 2
    assert status(world).active is not None


def test_one_at_a_time() -> None:
    """A scrub that takes hours is followed by one more, not by all missed ones."""
    world = scrubbing(suspend=True)
    world.until(at("05:45"))
    assert len(world.checks) == 1
    end(world)
    assert list(world.checks)[1:] == ["scrub-prod-20261122-053000"]


@pytest.mark.parametrize(
    ("reason", "exit_code", "after"),
    [
        ("StoredDiffers", 6, ("False", "StoredDiffers")),
        ("NoResult", 8, ("False", "NoResult")),
        ("Interrupted", 7, ("True", "BackupsVerified")),
    ],
)
def test_a_failure(reason: str, exit_code: int, after: tuple[str, str]) -> None:
    """It is reported, and changes the condition unless it says nothing about the backups."""
    world = scrubbing(suspend=True)
    world.until(at("00:30"))
    end(world)
    world.until(at("01:30"))
    end(world, reason, exit_code)
    assert verdict(world) == after
    assert world.event_messages("ScrubFailed") == [f"{reason}: of the test"]
    assert status(world).last_success_time == at("00:30")
    world.until(at("02:30"))
    end(world)
    assert verdict(world) == ("True", "BackupsVerified")


def test_a_success_does_not_speak_for_ever() -> None:
    """If none follows within `everyDays`, the condition reports it."""
    world = scrubbing(suspend=True)
    world.until(at("00:30"))
    end(world)
    world.upkeep_room = False
    world.until(at("00:29", 24))
    assert verdict(world) == ("True", "BackupsVerified")
    world.until(at("00:31", 24))
    assert verdict(world) == ("False", "Overdue")
    assert len(world.event_messages("ScrubOverdue")) == 1


def test_it_waits_for_room_and_while_paused() -> None:
    """Then the newest slot is caught up."""
    world = scrubbing(suspend=True)
    world.upkeep_room = False
    world.until(at("01:45"))
    world.edit(spec__paused=True)
    world.upkeep_room = True
    world.until(at("02:10"))
    assert world.checks == {}
    world.edit(spec__paused=False)
    world.settle()
    assert list(world.checks) == ["scrub-prod-20261122-013000"]


def test_it_waits_during_a_restore_hold() -> None:
    """As the OpenBao operator's retention and restore tests do."""
    world = scrubbing(suspend=True)
    world.edit(metadata__annotations={"openbao.org/restore-hold": "uid"})
    world.until(at("02:10"))
    assert world.checks == {}
    world.edit(metadata__annotations={})
    world.settle()
    assert list(world.checks) == ["scrub-prod-20261122-013000"]


def test_a_lost_run_is_started_again_and_then_given_up() -> None:
    """A manager may be killed before it starts the run."""
    world = scrubbing(suspend=True)
    world.lost = (StartTask,)
    world.until(at("00:32"))
    assert status(world).active is not None
    world.lost = ()
    world.settle()
    assert len(world.checks) == 1
    world = scrubbing(suspend=True)
    world.lost = (StartTask,)
    world.until(at("00:30"))
    world.now += 6 * MINUTE
    world.settle()
    last = status(world).last
    assert last is not None
    assert (last.reason, verdict(world)) == ("RunLost", ("", ""))


def test_nobody_asks_any_more() -> None:
    """Status and condition are removed; the running scrub is cleaned up after its end."""
    world = scrubbing(suspend=True)
    world.until(at("00:30"))
    end(world)
    world.until(at("01:30"))
    world.edit(scrub=None)
    world.settle()
    assert (world.status.scrub, verdict(world)) == (None, ("", ""))
    (name,) = (run.name for run in world.checks.values() if run.state is RunState.UNFINISHED)
    world.checks[name] = Run(name=name, state=RunState.FINISHED)
    world.settle()
    assert name in world.forgotten


def test_a_clock_that_was_ahead() -> None:
    """Slots count again from the right time on."""
    world = scrubbing(suspend=True, start=at("00:00", 25))
    world.until(at("00:30", 25))
    end(world)
    world.now = at("00:10")
    world.settle()
    world.until(at("00:31"))
    assert list(world.checks)[-1] == "scrub-prod-20261122-003000"


@pytest.mark.parametrize("call", range(6))
def test_a_manager_that_dies(call: int) -> None:
    """At any time: the scrub runs once."""
    world = scrubbing(suspend=True)
    world.now = at("00:30") + timedelta(seconds=1)
    world.dies_at = call
    world.round_or_death()
    world.settle()
    assert len(world.started_checks) == 1


def test_retention_by_other_credentials_is_a_run_of_its_own() -> None:
    """With its own condition; no backup waits for it."""
    secret = {"credentialsSecretRef": {"name": "may-delete"}}
    world = World(retention={"maxCount": 3}, prune={"schedule": "30 * * * *", **secret})
    world.until(at("00:45"))
    assert list(world.checks) == ["prune-prod-20261122-003000"]
    world.until(at("01:00"))
    assert len(world.started) == 1
    end(world, "StorageDenied", 5)
    found = world.status.condition("BackupsPruned")
    assert found is not None
    assert (found.status, found.reason) == ("False", "StorageDenied")


@pytest.mark.parametrize(
    ("schedule", "valid", "over"),
    [("30 * * * *", at("00:29", 23), at("00:31", 23)), ("30 0 * * *", at("00:29", 24), at("00:31", 24))],
)
def test_copies_are_overdue_after_two_slots_and_a_day(schedule: str, valid: datetime, over: datetime) -> None:
    """Nobody has to say how old the last copy may be."""
    elsewhere = {"provider": "file", "path": "/mnt/elsewhere"}
    world = World(copy={"schedule": schedule, "target": elsewhere}, suspend=True)
    world.settle()
    world.until(at("00:30"))
    assert list(world.checks) == ["copy-prod-20261122-003000"]
    end(world)
    world.upkeep_room = False
    world.until(valid)
    assert verdict(world, "BackupsCopied")[0] == "True"
    world.until(over)
    assert verdict(world, "BackupsCopied") == ("False", "Overdue")
    assert len(world.event_messages("CopyOverdue")) == 1


def test_kinds_that_are_due_together_take_turns():
    """Never two at once, and a scrub that is always due keeps no copy out."""
    world = scrubbing(
        suspend=True,
        scrub={"schedule": "* * * * *"},
        copy={"schedule": "* * * * *", "target": {"provider": "file", "path": "/copies"}},
    )
    for minute in ("00:20", "00:30", "00:40", "00:50"):
        world.until(at(minute))
        end(world)  # it fails unless exactly one is under way
    assert [name.partition("-")[0] for name in world.checks] == ["scrub", "copy", "scrub", "copy", "scrub"]
