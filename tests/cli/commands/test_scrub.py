"""`scrub`: verifies stored backups in rotation, and records each verification."""

import json
import os
from pathlib import Path

from tests.cli.commands.test_verify import flip
from tests.cli.conftest import Command
from tests.cli.world import World


def verified(command: Command) -> list[int]:
    """Return how often each backup was verified, newest first."""
    listed = command("list", "--output", "json").json["backups"]
    return [len(backup.get("verified", ())) for backup in listed]


def test_with_a_tiny_byte_budget_each_scrub_reads_another_backup_until_none_is_due(
    command: Command, world: World
) -> None:
    for day in range(3):
        os.utime(world.target / world.add(day), (0, 0))
    one = ("scrub", "--max-bytes", "1", "--output", "json")
    read = [command(*one).json["backups"][0]["key"] for _ in range(3)]
    assert len(set(read)) == 3
    assert verified(command) == [1, 1, 1]
    plan = command("scrub", "--dry-run", "--output", "json").json
    assert (plan["due"], plan["postponed"]) == ([], [])


def test_scrub_reads_the_newest_backup_once_and_the_next_scrub_reads_nothing(
    command: Command, world: World, tmp_path: Path
) -> None:
    """The result of the second scrub says when a backup was last verified."""
    for day in range(3):
        world.add(day)
    assert "never" in command("scrub", "--dry-run").out
    file = tmp_path / "result"
    for count in (1, 0):
        assert len(command("scrub", "--output", "json", "--result", str(file)).json["backups"]) == count
    assert verified(command) == [1, 0, 0]
    result = json.loads(file.read_text())
    assert result["lastVerified"][:10] in result["message"]


def test_a_scrub_dry_run_lists_the_due_backup_without_verifying_it(command: Command, world: World) -> None:
    key = world.add(0)
    answer = command("scrub", "--every-days", "1", "--dry-run")
    assert (answer.code, answer.out.splitlines()[1].split()[-1]) == (0, key)
    assert "1 backup to read" in answer.err
    assert verified(command) == [0]


def test_scrub_exits_6_for_a_damaged_backup_which_then_stops_being_latest(
    command: Command, world: World, tmp_path: Path
) -> None:
    """The result file names the damaged backup, and the other backup is still read."""
    good, bad = world.add(0), world.add(1)
    flip(world.target / bad, -20)
    file = tmp_path / "result"
    answer = command("scrub", "--every-days", "1", "--result", str(file))
    assert answer.code == 6
    result = json.loads(file.read_text())
    assert (result["outcome"], result["exitCode"], result["key"]) == ("Failed", 6, bad)
    assert "1 intact" in answer.err
    latest = command("show", "latest", "--output", "json")
    assert latest.json["key"] == good
    assert f"{bad} is newer, but was skipped: damaged" in latest.err
    listed = command("list").out.splitlines()[1:]
    assert [" damaged " in row for row in listed] == [True, False]


def test_a_damaged_backup_fails_each_scrub_but_does_not_starve_the_others(
    command: Command, world: World, tmp_path: Path
) -> None:
    """With a budget of one backup per scrub, the others are read before the damaged one is read again."""
    keys = [world.add(day) for day in range(3)]
    for key in keys:
        os.utime(world.target / key, (0, 0))
    flip(world.target / keys[0], -20)
    os.utime(world.target / keys[0], (0, 0))
    file = tmp_path / "result"
    read = []
    for _ in range(4):
        answer = command("scrub", "--max-bytes", "1", "--output", "json", "--result", str(file))
        assert answer.code == 6
        result = json.loads(file.read_text())
        assert (result["outcome"], result["exitCode"], result["key"]) == ("Failed", 6, keys[0])
        read.append([each["key"] for each in answer.json["backups"]])
    assert read == [[keys[0]], [keys[1]], [keys[2]], [keys[0]]]


def test_each_scrub_exits_5_while_a_receipt_has_no_snapshot(command: Command, world: World) -> None:
    world.add(0)
    lost = world.add(1)
    (world.target / lost).unlink()
    for _ in range(2):
        answer = command("scrub", "--output", "json")
        assert answer.code == 5
        assert (lost, "Failed") in {(each["key"], each["verdict"]) for each in answer.json["backups"]}


def test_a_scrub_that_times_out_before_reading_anything_exits_7(command: Command, world: World) -> None:
    """Such a scrub must not look successful. A timeout of zero is a usage error."""
    world.add(0)
    answer = command("scrub", "--every-days", "1", "--timeout", "1us")
    assert answer.code == 7
    assert command("scrub", "--timeout", "0s").code == 1
