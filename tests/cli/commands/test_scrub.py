"""`scrub`: stored backups are read again in turn, and each reading is remembered."""

from __future__ import annotations

import json
import os
from pathlib import Path

from tests.cli.commands.test_verify import flip
from tests.cli.conftest import Command
from tests.cli.world import World


def verified(command: Command) -> list[int]:
    """How often each backup was read, newest first."""
    listed = command("list", "--output", "json").json["backups"]
    return [len(backup.get("verified", ())) for backup in listed]


def test_in_turn_within_the_budget(command: Command, world: World) -> None:
    """Each run reads one, until all were read; then none is due."""
    for day in range(3):
        os.utime(world.target / world.add(day), (0, 0))
    one = ("scrub", "--max-bytes", "1", "--output", "json")
    read = [command(*one).json["backups"][0]["key"] for _ in range(3)]
    assert len(set(read)) == 3
    assert verified(command) == [1, 1, 1]
    plan = command("scrub", "--dry-run", "--output", "json").json
    assert (plan["due"], plan["postponed"]) == ([], [])


def test_the_newest_is_read_once(command: Command, world: World, tmp_path: Path) -> None:
    """The next scrub reads nothing, and its result says when a backup was last read."""
    for day in range(3):
        world.add(day)
    assert "never" in command("scrub", "--dry-run").out
    file = tmp_path / "result"
    for count in (1, 0):
        assert len(command("scrub", "--output", "json", "--result", str(file)).json["backups"]) == count
    assert verified(command) == [1, 0, 0]
    result = json.loads(file.read_text())
    assert result["lastVerified"][:10] in result["message"]


def test_a_dry_run_reads_nothing(command: Command, world: World) -> None:
    """The output names the due backups."""
    key = world.add(0)
    answer = command("scrub", "--every-days", "1", "--dry-run")
    assert (answer.code, answer.out.splitlines()[1].split()[-1]) == (0, key)
    assert "1 backup to read" in answer.err
    assert verified(command) == [0]


def test_a_damaged_one_is_latest_no_more(command: Command, world: World, tmp_path: Path) -> None:
    """The result for a manager names it; the others are read, too."""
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


def test_a_damaged_one_keeps_no_other_from_being_read(command: Command, world: World, tmp_path: Path) -> None:
    """Within a budget, the others come first; but each scrub fails while there is a damaged backup."""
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


def test_a_backup_that_somebody_deleted(command: Command, world: World) -> None:
    """Its receipt still exists, so each scrub fails."""
    world.add(0)
    lost = world.add(1)
    (world.target / lost).unlink()
    for _ in range(2):
        answer = command("scrub", "--output", "json")
        assert answer.code == 5
        assert (lost, "Failed") in {(each["key"], each["verdict"]) for each in answer.json["backups"]}


def test_without_time_the_scrub_fails(command: Command, world: World) -> None:
    """A scrub that read nothing must not look successful."""
    world.add(0)
    answer = command("scrub", "--every-days", "1", "--timeout", "1us")
    assert answer.code == 7
    assert command("scrub", "--timeout", "0s").code == 1
