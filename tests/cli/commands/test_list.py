"""`list` and `show` print the backups in a store."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World
from tests.core.snapshot.archives import GENUINE

from bao_backup.core.catalog.names import receipt_key


def test_no_backups(command: Command, world: World) -> None:
    """A sentence says that there are no backups."""
    answer = command("list")
    assert answer.code == 0
    assert answer.out == ""
    assert answer.err == f"no backups found in file://{world.target}/default/prod\n"


def test_one_backup(command: Command, world: World) -> None:
    """One backup is no "1 backups"."""
    key = world.add(0)
    answer = command("list")
    assert answer.err.startswith("1 backup in ")
    (row,) = answer.out.splitlines()[1:]
    assert row.startswith(f"{key[-13:-5]}  2020-11-01 02:00:00Z")
    assert row.endswith(f" B  stored  -      {key}")


def test_newest_first_with_what_has_no_receipt(command: Command, world: World) -> None:
    """Unproven backups are marked, and foreign files are not listed."""
    old, new = world.add(0, proven=False), world.add(1)
    (world.target / "default/prod/notes.txt").write_text("mine")
    (world.target / "default/prod/2020-11-01.snap").write_text("mine")
    rows = command("list").out.splitlines()[1:]
    assert [row.split()[-1] for row in rows] == [new, old]
    assert [row.split()[-3] for row in rows] == ["stored", "unproven"]


@pytest.mark.parametrize(("other", "warns"), [("id-b", True), ("id-a", False)])
def test_two_clusters_in_one_folder(command: Command, world: World, other: str, warns: bool) -> None:
    """If two good backups have the same slot, their receipts show whether they belong to two clusters."""
    first = world.add(0)
    second = f"{first.rpartition('-')[0]}-00000002.snap"
    body = (world.target / first).read_bytes()
    (world.target / second).write_bytes(body)
    receipt = json.loads((world.target / receipt_key(first)).read_bytes())
    for key, cluster in ((first, "id-a"), (second, other)):
        changed = receipt | {"key": key, "cluster": receipt["cluster"] | {"id": cluster}}
        (world.target / receipt_key(key)).write_text(json.dumps(changed))
    answer = command("list")
    assert ("the clusters id-a and id-b share this folder" in answer.err) == warns
    assert len(answer.out.splitlines()) == 3


@pytest.mark.parametrize(("slots", "warns"), [(1, False), (2, True)])
def test_two_managers_of_one_cluster(command: Command, world: World, slots: int, warns: bool) -> None:
    """Each makes a backup for every slot. A single one may be a repeated run."""
    for day in range(slots):
        first = world.add(day)
        second = f"{first.rpartition('-')[0]}-00000002.snap"
        (world.target / second).write_bytes((world.target / first).read_bytes())
        receipt = json.loads((world.target / receipt_key(first)).read_bytes())
        (world.target / receipt_key(second)).write_text(json.dumps(receipt | {"key": second}))
    world.add(5)
    assert ("two managers are backing up this cluster" in command("list").err) == warns


@pytest.mark.parametrize(
    ("options", "days"),
    [
        (["--state", "proven"], [2, 0]),
        (["--state", "stored"], [2, 0]),
        (["--state", "unproven"], [1]),
        (["--class", ""], [2, 1, 0]),
        (["--class", "pre-upgrade"], []),
    ],
)
def test_a_part_of_them(command: Command, world: World, options: list[str], days: list[int]) -> None:
    """By state, and by class."""
    keys = {day: world.add(day, proven=day != 1) for day in range(3)}
    listed = command("list", "--output", "json", *options).json["backups"]
    assert [backup["key"] for backup in listed] == [keys[day] for day in days]


def test_the_list_as_json(command: Command, world: World) -> None:
    """JSON has numbers, times, and the location."""
    key = world.add(0)
    answer = command("list", "--output", "json").json
    assert answer["location"] == f"file://{world.target}"
    assert answer["prefix"] == "default/prod"
    (backup,) = answer["backups"]
    assert (backup["key"], backup["taken"], backup["proven"]) == (key, "2020-11-01T02:00:00Z", True)
    assert backup["size"] == (world.target / key).stat().st_size


def test_an_empty_list_as_json(command: Command) -> None:
    """The output is an empty list, not nothing."""
    assert command("list", "--output", "json").json["backups"] == []


def test_ten_thousand_backups(command: Command, world: World) -> None:
    """Every one is listed, each key whole."""
    keys = [world.add(day, proven=False, body=b"-") for day in range(10_000)]
    answer = command("list")
    assert answer.err.splitlines()[-1].startswith("10000 backups in ")
    assert [row.split()[-1] for row in answer.out.splitlines()[1:]] == keys[::-1]


@pytest.mark.parametrize("name", ["latest", "the whole key", "its last part"])
def test_show_finds_a_backup_by(command: Command, world: World, name: str) -> None:
    """A backup can be named in three ways."""
    world.add(0)
    key = world.add(1, body=GENUINE.read_bytes())
    world.add(2, proven=False)
    argument = {"latest": "latest", "the whole key": key, "its last part": Path(key).name}[name]
    answer = command("show", argument)
    assert answer.code == 0
    rows = dict(line.split(None, 1) for line in answer.out.splitlines() if len(line.split()) > 1)
    assert rows["key"] == key
    assert rows["taken"] == "2020-11-02 02:00:00Z"
    assert rows["duration"] == "1m 12s"
    assert rows["seal"] == "shamir, 1 of 1 shares"
    assert rows["stored"] == "size and ETag compared at 2020-11-02 02:00:00Z"


def test_show_says_whether_a_backup_was_verified(command: Command, world: World) -> None:
    """It agrees with the report: a backup that was only stored is not verified."""

    def checks():
        rows = dict(line.split(None, 1) for line in command("show", "latest").out.splitlines() if " " in line)
        return rows["verified"], rows["drilled"]

    world.add(0, body=GENUINE.read_bytes())
    assert checks() == ("no", "no")
    assert command("verify", "latest").code == 0
    verified, drilled = checks()
    assert (verified.endswith("Z, passed"), drilled) == (True, "no")


def test_show_as_json_is_the_receipt(command: Command, world: World) -> None:
    """JSON has every field of the stored receipt."""
    key = world.add(0)
    assert command("show", "latest", "--output", "json").out == (world.target / receipt_key(key)).read_text()


@pytest.mark.parametrize("arguments", ["show", "verify", "inspect", "download"])
def test_a_key_that_is_not_there(command: Command, world: World, arguments: str) -> None:
    """The error has the location, and the command that lists the backups."""
    world.add(0)
    file = ["copy.snap"] if arguments == "download" else []
    answer = command(arguments, "nonsense", *file)
    assert (answer.code, answer.out) == (5, "")
    assert f"find the backup nonsense in file://{world.target}/default/prod" in answer.error_line
    assert f"among 1 backup; bao-backup list --config {world.config} shows" in answer.error_line


def test_latest_is_a_proven_one(command: Command, world: World) -> None:
    """Unproven backups are never "latest"."""
    world.add(0, proven=False)
    answer = command("show", "latest")
    assert answer.code == 5
    assert "no good backup among 1 backup" in answer.error_line


def test_show_of_an_unproven_one(command: Command, world: World) -> None:
    """The error names the command that writes a receipt."""
    name = Path(world.add(0, proven=False)).name
    answer = command("show", name)
    assert (answer.code, answer.out) == (5, "")
    assert f"bao-backup verify {name[-13:-5]} --config {world.config} verifies" in answer.error_line


def test_a_receipt_that_is_none(command: Command, world: World) -> None:
    """An overwritten receipt is a failed verification."""
    key = world.add(0)
    (world.target / receipt_key(key)).write_text("{}")
    answer = command("show", "latest")
    assert (answer.code, answer.out) == (6, "")
    assert f"read the receipt of {key}: not a receipt" in answer.error_line


def test_a_receipt_cannot_play_with_the_terminal(command: Command, world: World) -> None:
    """Control characters in a receipt are not printed."""
    key = world.add(0)
    receipt = world.target / receipt_key(key)
    receipt.write_text(receipt.read_text().replace("bao-backup 0.1.0", r"\u001b[2J\nkey gone"))
    answer = command("show", "latest")
    assert answer.code == 0
    assert "\x1b" not in answer.out
    assert "written by  [2J key gone" in " ".join(answer.out.split(" " * 5))


def test_a_backup_that_is_gone(command: Command, world: World) -> None:
    """A receipt without its backup is listed as lost, and fails each verification."""
    key = world.add(0)
    (world.target / key).unlink()
    (row,) = command("list").out.splitlines()[1:]
    assert "lost" in row.split()
    assert command("verify", "--all").code == 5
    assert command("show", "latest").code == 5
