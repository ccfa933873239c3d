"""`list` and `show` print the backups in a store."""

import json
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World
from tests.core.snapshot.archives import GENUINE

from bao_backup.core.catalog.names import receipt_key


def test_list_of_an_empty_target_exits_0_and_reports_no_backups_found(command: Command, world: World) -> None:
    answer = command("list")
    assert answer.code == 0
    assert answer.out == ""
    assert answer.err == f"no backups found in file://{world.target}/default/prod\n"


def test_list_shows_a_single_backups_id_time_and_state_and_counts_it_in_the_singular(
    command: Command, world: World
) -> None:
    key = world.add(0)
    answer = command("list")
    assert answer.err.startswith("1 backup in ")
    (row,) = answer.out.splitlines()[1:]
    assert row.startswith(f"{key[-13:-5]}  2020-11-01 02:00:00Z")
    assert row.endswith(f" B  stored  -      {key}")


def test_list_sorts_newest_first_marks_unproven_backups_and_omits_foreign_files(
    command: Command, world: World
) -> None:
    old, new = world.add(0, proven=False), world.add(1)
    (world.target / "default/prod/notes.txt").write_text("mine")
    (world.target / "default/prod/2020-11-01.snap").write_text("mine")
    rows = command("list").out.splitlines()[1:]
    assert [row.split()[-1] for row in rows] == [new, old]
    assert [row.split()[-3] for row in rows] == ["stored", "unproven"]


@pytest.mark.parametrize(("other", "warns"), [("id-b", True), ("id-a", False)])
def test_list_warns_if_two_backups_of_one_slot_have_different_cluster_ids(
    command: Command, world: World, other: str, warns: bool
) -> None:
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
def test_list_warns_of_two_managers_if_two_slots_each_have_duplicate_backups(
    command: Command, world: World, slots: int, warns: bool
) -> None:
    """Each manager makes a backup for every slot. A single duplicate may just be a repeated run."""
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
        (["--state", "stored"], [2, 0]),
        (["--state", "unproven"], [1]),
        (["--class", ""], [2, 1, 0]),
        (["--class", "pre-upgrade"], []),
    ],
)
def test_list_filters_backups_by_state_and_by_class(
    command: Command, world: World, options: list[str], days: list[int]
) -> None:
    keys = {day: world.add(day, proven=day != 1) for day in range(3)}
    listed = command("list", "--output", "json", *options).json["backups"]
    assert [backup["key"] for backup in listed] == [keys[day] for day in days]


def test_the_json_list_has_the_location_and_each_backups_key_time_and_size(
    command: Command, world: World
) -> None:
    key = world.add(0)
    answer = command("list", "--output", "json").json
    assert answer["location"] == f"file://{world.target}"
    assert answer["prefix"] == "default/prod"
    (backup,) = answer["backups"]
    assert (backup["key"], backup["taken"], backup["proven"]) == (key, "2020-11-01T02:00:00Z", True)
    assert backup["size"] == (world.target / key).stat().st_size


def test_the_json_list_of_an_empty_target_has_an_empty_backups_array(command: Command) -> None:
    assert command("list", "--output", "json").json["backups"] == []


def test_list_prints_all_of_ten_thousand_backups_with_their_full_keys(command: Command, world: World) -> None:
    keys = [world.add(day, proven=False, body=b"-") for day in range(10_000)]
    answer = command("list")
    assert answer.err.splitlines()[-1].startswith("10000 backups in ")
    assert [row.split()[-1] for row in answer.out.splitlines()[1:]] == keys[::-1]


@pytest.mark.parametrize("name", ["latest", "the whole key", "its last part"])
def test_show_prints_the_backup_named_by_latest_its_full_key_or_its_file_name(
    command: Command, world: World, name: str
) -> None:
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


def test_show_reports_a_backup_as_verified_only_after_verify_has_run(command: Command, world: World) -> None:
    def checks():
        rows = dict(line.split(None, 1) for line in command("show", "latest").out.splitlines() if " " in line)
        return rows["verified"], rows["drilled"]

    world.add(0, body=GENUINE.read_bytes())
    assert checks() == ("no", "no")
    assert command("verify", "latest").code == 0
    verified, drilled = checks()
    assert (verified.endswith("Z, passed"), drilled) == (True, "no")


def test_show_as_json_prints_the_stored_receipt_unchanged(command: Command, world: World) -> None:
    key = world.add(0)
    assert command("show", "latest", "--output", "json").out == (world.target / receipt_key(key)).read_text()


@pytest.mark.parametrize("arguments", ["show", "verify", "inspect", "download"])
def test_an_unknown_backup_exits_5_with_the_location_and_a_hint_to_run_list(
    command: Command, world: World, arguments: str
) -> None:
    """This applies to `show`, `verify`, `inspect` and `download`."""
    world.add(0)
    file = ["copy.snap"] if arguments == "download" else []
    answer = command(arguments, "nonsense", *file)
    assert (answer.code, answer.out) == (5, "")
    assert f"find the backup nonsense in file://{world.target}/default/prod" in answer.error_line
    assert f"among 1 backup; bao-backup list --config {world.config} shows" in answer.error_line


def test_show_latest_exits_5_if_the_only_backup_has_no_receipt(command: Command, world: World) -> None:
    world.add(0, proven=False)
    answer = command("show", "latest")
    assert answer.code == 5
    assert "no good backup among 1 backup" in answer.error_line


def test_show_of_a_backup_without_a_receipt_exits_5_and_suggests_inspect(
    command: Command, world: World
) -> None:
    name = Path(world.add(0, proven=False)).name
    answer = command("show", name)
    assert (answer.code, answer.out) == (5, "")
    assert f"bao-backup inspect {name[-13:-5]} --config {world.config} reads" in answer.error_line


def test_show_exits_6_for_a_malformed_receipt(command: Command, world: World) -> None:
    key = world.add(0)
    (world.target / receipt_key(key)).write_text("{}")
    answer = command("show", "latest")
    assert (answer.code, answer.out) == (6, "")
    assert f"read the receipt of {key}: not a receipt" in answer.error_line


def test_show_strips_control_characters_from_a_receipts_fields(command: Command, world: World) -> None:
    key = world.add(0)
    receipt = world.target / receipt_key(key)
    receipt.write_text(receipt.read_text().replace("bao-backup 0.1.0", r"\u001b[2J\nkey gone"))
    answer = command("show", "latest")
    assert answer.code == 0
    assert "\x1b" not in answer.out
    assert "written by  [2J key gone" in " ".join(answer.out.split(" " * 5))


def test_a_receipt_without_its_snapshot_is_listed_as_lost_and_fails_verify_and_show(
    command: Command, world: World
) -> None:
    key = world.add(0)
    (world.target / key).unlink()
    (row,) = command("list").out.splitlines()[1:]
    assert "lost" in row.split()
    assert command("verify", "--all").code == 5
    assert command("show", "latest").code == 5
