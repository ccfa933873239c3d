"""The manager checks a configuration once and reports the result, without blocking backups."""

from datetime import timedelta
from typing import Any

import pytest
from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.documents.status import Condition
from bao_backup.core.reconcile.backup.config_check import CONFIGURATION_PROVEN
from bao_backup.core.reconcile.backup.observed import Run, RunState, StartTask
from bao_backup.core.run.outcome import Outcome, Result


def checking(**changes: Any) -> World:
    """Return a settled world whose document sets `checkOnCreate`."""
    world = World(checkOnCreate=True, **changes)
    world.settle()
    return world


def condition(world: World) -> Condition:
    """Return the ConfigurationProven condition, which must exist."""
    found = world.status.condition(CONFIGURATION_PROVEN)
    assert found is not None
    return found


def holder(world: World) -> str:
    """Return the operation that holds the lock, or an empty string if the lock is free."""
    return world.lock.operation if world.lock is not None else ""


def end(world: World, reason: str = "", exit_code: int = 0, message: str = "all is proven") -> None:
    """Finish the running check, as a failure if `reason` is given, and let the manager settle."""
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


def test_without_check_on_create_there_is_no_check_and_no_condition() -> None:
    """The manager starts no configuration check, and sets no ConfigurationProven condition."""
    world = World()
    world.settle()
    assert (world.checks, world.status.check, world.status.condition(CONFIGURATION_PROVEN)) == (
        {},
        None,
        None,
    )


def test_a_new_document_is_checked_once_and_a_pass_sets_configuration_proven() -> None:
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
def test_a_failed_check_sets_the_condition_false_and_an_aborted_one_unknown(
    reason: str, exit_code: int, verdict: str
) -> None:
    """The configuration check's result sets the ConfigurationProven condition.

    In both cases, the condition and an event carry the check's message, since it includes the remedy.
    """
    world = checking()
    end(world, reason, exit_code, "write: denied; allow it")
    found = condition(world)
    assert (found.status, found.reason, found.message) == (verdict, reason, "write: denied; allow it")
    assert world.event_messages("ConfigurationNotProven") == [f"{reason}: write: denied; allow it"]


def test_a_running_or_failed_check_holds_no_lock_and_blocks_no_backup() -> None:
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
def test_a_changed_schedule_or_connection_starts_a_new_configuration_check(changes: dict[str, Any]) -> None:
    world = checking()
    end(world)
    world.edit(**changes)
    world.settle()
    assert len(world.checks) == 2
    assert condition(world).status == "Unknown"
    end(world)
    assert condition(world).status == "True"


def test_changing_spec_replicas_starts_no_new_check() -> None:
    """The number of replicas is not part of the backup configuration that the check has proven."""
    world = checking()
    end(world)
    world.edit(spec__replicas=3)
    world.settle()
    assert len(world.checks) == 1
    assert condition(world).status == "True"


def test_reverting_a_configuration_change_starts_a_new_check() -> None:
    """Run names are used only once, so the new check needs another name than the first."""
    world = checking()
    end(world)
    for schedule in ("0 3 * * *", "0 * * * *"):
        world.edit(schedule=schedule)
        world.settle()
        end(world)
    assert len(world.checks) == 3


def test_disabling_checks_removes_the_condition_and_reenabling_starts_a_new_check() -> None:
    """`checkOnCreate` is switched off and on again. The condition is ConfigurationProven."""
    world = checking()
    end(world)
    world.edit(checkOnCreate=False)
    world.settle()
    assert (world.status.condition(CONFIGURATION_PROVEN), world.status.check) == (None, None)
    world.edit(checkOnCreate=True)
    world.settle()
    assert len(world.checks) == 2


def test_a_check_finishing_after_checks_are_disabled_is_deleted_without_a_condition() -> None:
    """`checkOnCreate` is switched off while the configuration check runs, so its result is not reported."""
    world = checking()
    world.edit(checkOnCreate=False)
    world.settle()
    (name,) = world.checks
    world.checks[name] = Run(name=name, state=RunState.FINISHED)
    world.settle()
    assert name in world.forgotten
    assert world.status.condition(CONFIGURATION_PROVEN) is None


@pytest.mark.parametrize("changes", [{"spec__paused": True}, {"schedule": "nonsense"}])
def test_a_paused_or_invalid_document_is_not_checked_until_it_is_corrected(changes: dict[str, Any]) -> None:
    world = World(checkOnCreate=True, **changes)
    world.settle()
    assert world.checks == {}
    world.edit(spec__paused=False, schedule="0 * * * *")
    world.settle()
    assert len(world.checks) == 1


def test_a_configuration_check_waits_while_the_concurrency_limit_is_reached() -> None:
    world = World(checkOnCreate=True)
    world.room = False
    world.settle()
    assert world.checks == {}
    world.room = True
    world.settle()
    assert len(world.checks) == 1


def test_a_configuration_check_starts_even_if_the_schedule_is_suspended() -> None:
    """This matters because a check is most useful before the first slot."""
    assert len(checking(suspend=True).checks) == 1


def test_a_check_that_fails_to_start_is_retried_and_finally_reported_as_run_lost() -> None:
    """The action that starts the configuration check is silently lost, either once or for six minutes."""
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
def test_one_configuration_check_runs_and_is_recorded_despite_manager_crashes(dies_at: int) -> None:
    """The manager crashes in the round that starts the check, and in the round that records its result.

    The parameter is the runtime call at which it crashes, if the round makes that many.
    """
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
def test_targets_are_checked_in_turn_and_the_condition_is_set_after_the_last(reason, verdict):
    """The configuration check covers the primary target, and then two secondary ones.

    ConfigurationProven stays Unknown until the last check has passed or failed.
    """
    world = checking(secondaryTargets=[{"name": name, "target": {"bucket": name}} for name in ("one", "two")])
    for name in ("", "one"):
        assert (world.status.check.target, condition(world).status) == (name, "Unknown")
        end(world)
    end(world, reason, 5 if reason else 0)
    assert (condition(world).status, "two: " in condition(world).message) == (verdict, True)
    assert world.status.check.settled


def back_up(world, hour, **outcome):
    """Run the backup of this hour to completion."""
    world.until(at(f"{hour:02}:00:30"))
    world.finish(**outcome)
    world.settle()


@pytest.mark.parametrize(("reason", "exit_code"), [("LoginFailed", 2), ("NoResult", 8)])
def test_a_successful_backup_reruns_a_failed_check_until_it_passes(reason, exit_code):
    """The backup itself does not prove the configuration: only a check can."""
    world = checking()
    end(world, reason, exit_code)
    back_up(world, 1)
    assert condition(world).status != "True"
    end(world)
    back_up(world, 2)
    assert (condition(world).status, len(world.checks)) == ("True", 2)


def test_a_failed_backup_does_not_rerun_a_failed_check():
    """A failed backup gives no sign that the problem was fixed."""
    world = checking()
    end(world, "LoginFailed", 2)
    back_up(world, 1, reason="LoginFailed")
    assert len(world.checks) == 1


def test_the_condition_is_unchanged_while_rechecks_of_a_secondary_keep_failing():
    """Each successful backup reruns the failed configuration check once.

    ConfigurationProven must not flap meanwhile, since every change would send a notification.
    """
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
