"""The manager checks a configuration once, reports the result, and lets it block nothing."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.documents.status import Condition
from bao_backup.core.reconcile.backup.config_check import CONFIGURATION_PROVEN
from bao_backup.core.reconcile.backup.observed import Run, RunState, StartTask
from bao_backup.core.run.outcome import Outcome, Result


def checking(**changes: Any) -> World:
    """A world whose document requests checks."""
    world = World(checkOnCreate=True, **changes)
    world.settle()
    return world


def condition(world: World) -> Condition:
    """The condition about the configuration."""
    found = world.status.condition(CONFIGURATION_PROVEN)
    assert found is not None
    return found


def holder(world: World) -> str:
    """The holder of the lock; empty if it is free."""
    return world.lock.operation if world.lock is not None else ""


def end(world: World, reason: str = "", exit_code: int = 0, message: str = "all is proven") -> None:
    """The running check ends, and the manager observes its end."""
    (name,) = (
        run.name
        for run in world.checks.values()
        if run.state is RunState.UNFINISHED and run.name.startswith("check-")
    )
    result = Result(
        outcome=Outcome.FAILED if reason else Outcome.SUCCEEDED,
        reason=reason or "ConfigurationProven",
        message=message,
        exit_code=exit_code,
        started=world.now,
        finished=world.now,
    )
    world.checks[name] = Run(name=name, state=RunState.FINISHED, result=result)
    world.settle()


def test_nobody_asks() -> None:
    """Without checkOnCreate there is neither a check nor a condition."""
    world = World()
    world.settle()
    assert (world.checks, world.status.check, world.status.condition(CONFIGURATION_PROVEN)) == (
        {},
        None,
        None,
    )


def test_a_new_document_is_checked_once() -> None:
    """It runs first, and is then proven permanently; one event reports it."""
    world = checking()
    (name,) = world.checks
    assert name.startswith("check-prod-")
    assert (condition(world).status, condition(world).reason) == ("Unknown", "CheckRunning")
    end(world)
    assert (condition(world).status, condition(world).reason) == ("True", "ConfigurationProven")
    assert condition(world).message == "all is proven"
    assert world.event_messages("ConfigurationProven") == ["all is proven"]
    assert name in world.forgotten
    world.until(at("05:30"))
    assert list(world.checks) == [name]


@pytest.mark.parametrize(
    ("reason", "exit_code", "verdict"),
    [
        ("LoginFailed", 2, "False"),
        ("StorageDenied", 5, "False"),
        ("InvalidConfiguration", 1, "False"),
        ("Interrupted", 7, "Unknown"),
        ("NoResult", 8, "Unknown"),
    ],
)
def test_what_a_check_finds(reason: str, exit_code: int, verdict: str) -> None:
    """A failed line makes the condition False, with the remedy; a check that failed itself does not."""
    world = checking()
    end(world, reason, exit_code, "write: denied; allow it")
    found = condition(world)
    assert (found.status, found.reason, found.message) == (verdict, reason, "write: denied; allow it")
    assert world.event_messages("ConfigurationNotProven") == [f"{reason}: write: denied; allow it"]


def test_it_hinders_no_backup() -> None:
    """Slots start while it runs and after it failed; it holds no lock."""
    world = checking()
    assert holder(world) == ""
    world.until(at("01:00:30"))
    world.finish()
    world.settle()
    end(world, "LoginFailed", 2)
    world.until(at("02:00:30"))
    assert len(world.started) == 2
    assert holder(world) == "Backup"


@pytest.mark.parametrize(
    "changes",
    [{"schedule": "0 3 * * *"}, {"spec__connection": {"addresses": ["https://bao:8200"]}}],
)
def test_a_changed_configuration_is_checked_anew(changes: dict[str, Any]) -> None:
    """The earlier proof no longer applies."""
    world = checking()
    end(world)
    world.edit(**changes)
    world.settle()
    assert len(world.checks) == 2
    assert condition(world).status == "Unknown"
    end(world)
    assert condition(world).status == "True"


def test_another_change_needs_no_check() -> None:
    """Changes outside spec.backup and spec.connection do not matter."""
    world = checking()
    end(world)
    world.edit(spec__replicas=3)
    world.settle()
    assert len(world.checks) == 1
    assert condition(world).status == "True"


def test_back_to_what_it_was() -> None:
    """A document that is changed back is checked by a new run: names are used only once."""
    world = checking()
    end(world)
    for schedule in ("0 3 * * *", "0 * * * *"):
        world.edit(schedule=schedule)
        world.settle()
        end(world)
    assert len(world.checks) == 3


def test_switched_off_and_on() -> None:
    """The condition is removed with the option, and returns with a new check."""
    world = checking()
    end(world)
    world.edit(checkOnCreate=False)
    world.settle()
    assert (world.status.condition(CONFIGURATION_PROVEN), world.status.check) == (None, None)
    world.edit(checkOnCreate=True)
    world.settle()
    assert len(world.checks) == 2


def test_an_end_after_it_was_switched_off() -> None:
    """The run is forgotten without a report."""
    world = checking()
    world.edit(checkOnCreate=False)
    world.settle()
    (name,) = world.checks
    world.checks[name] = Run(name=name, state=RunState.FINISHED)
    world.settle()
    assert name in world.forgotten
    assert world.status.condition(CONFIGURATION_PROVEN) is None


@pytest.mark.parametrize("changes", [{"spec__paused": True}, {"schedule": "nonsense"}])
def test_not_now(changes: dict[str, Any]) -> None:
    """A paused or invalid document starts no check; a corrected one does."""
    world = World(checkOnCreate=True, **changes)
    world.settle()
    assert world.checks == {}
    world.edit(spec__paused=False, schedule="0 * * * *")
    world.settle()
    assert len(world.checks) == 1


def test_no_room() -> None:
    """It waits for the manager's limit on runs as a backup does."""
    world = World(checkOnCreate=True)
    world.room = False
    world.settle()
    assert world.checks == {}
    world.room = True
    world.settle()
    assert len(world.checks) == 1


def test_a_suspended_schedule_is_checked() -> None:
    """Before the first slot is just when to check."""
    assert len(checking(suspend=True).checks) == 1


def test_a_lost_start_is_repeated() -> None:
    """A check that never appears is abandoned without a verdict."""
    world = World(checkOnCreate=True)
    world.lost = (StartTask,)
    world.round()
    assert world.checks == {}
    world.lost = ()
    world.until(world.now + MINUTE)
    assert len(world.checks) == 1

    world = World(checkOnCreate=True)
    world.lost = (StartTask,)
    world.settle()
    world.until(world.now + timedelta(minutes=6))
    assert (condition(world).status, condition(world).reason) == ("Unknown", "RunLost")


@pytest.mark.parametrize("dies_at", range(8))
def test_a_manager_that_dies(dies_at: int) -> None:
    """At any call, in any round: one check begins, and its end is reported."""
    world = World(checkOnCreate=True)
    world.dies_at = dies_at
    world.round_or_death()
    world.settle()
    (name,) = world.checks
    result = Result(
        outcome=Outcome.SUCCEEDED,
        reason="ConfigurationProven",
        message="all",
        exit_code=0,
        started=world.now,
        finished=world.now,
    )
    world.checks[name] = Run(name=name, state=RunState.FINISHED, result=result)
    world.dies_at = dies_at
    world.round_or_death()
    world.settle()
    assert (condition(world).status, list(world.checks)) == ("True", [name])
    assert name in world.forgotten


@pytest.mark.parametrize(("reason", "verdict"), [("", "True"), ("StorageDenied", "False")])
def test_each_target_is_checked_in_turn(reason, verdict):
    """The configuration is proven by the last of them, and a failure names its target."""
    world = checking(secondaryTargets=[{"name": name, "target": {"bucket": name}} for name in ("one", "two")])
    for name in ("", "one"):
        assert (world.status.check.target, condition(world).status) == (name, "Unknown")
        end(world)
    end(world, reason, 5 if reason else 0)
    assert (condition(world).status, "two: " in condition(world).message) == (verdict, True)
    assert world.status.check.settled


def back_up(world, hour, **outcome):
    """The backup of this hour runs to its end."""
    world.until(at(f"{hour:02}:00:30"))
    world.finish(**outcome)
    world.settle()


@pytest.mark.parametrize(("reason", "exit_code"), [("LoginFailed", 2), ("NoResult", 8)])
def test_a_good_backup_repeats_a_check_that_did_not_pass(reason, exit_code):
    """Only the check proves the configuration, and then the repeats end."""
    world = checking()
    end(world, reason, exit_code)
    back_up(world, 1)
    assert condition(world).status != "True"
    end(world)
    back_up(world, 2)
    assert (condition(world).status, len(world.checks)) == ("True", 2)


def test_a_failed_backup_repeats_no_check():
    """Nothing suggests a repair."""
    world = checking()
    end(world, "LoginFailed", 2)
    back_up(world, 1, reason="LoginFailed")
    assert len(world.checks) == 1


def test_a_fault_that_backups_do_not_meet_stays():
    """Each backup repeats the check once. The condition does not flap, which would notify each time."""
    world = checking(secondaryTargets=[{"name": "far", "target": {"bucket": "far"}}])
    end(world)
    end(world, "StorageDenied", 5)
    failed = condition(world)
    for hour in (1, 2):
        back_up(world, hour)
        for outcome in ((), ("StorageDenied", 5)):
            assert condition(world) == failed
            end(world, *outcome)
        assert (condition(world), world.status.check.settled) == (failed, True)
