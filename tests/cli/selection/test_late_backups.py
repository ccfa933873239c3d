"""Tables and time filters use the time at which a late backup was taken. Its key keeps the slot."""

import json
import os
from datetime import datetime

import pytest

from bao_backup.api import open_catalogue

SLOT, REAL = "2020-11-02T02:00:00Z", "2020-11-02T07:30:00Z"
BETWEEN = "2020-11-02T05:00:00Z"


@pytest.fixture
def late(world):
    """The key of a backup that was taken hours after its slot. The previous backup was on time."""
    world.add(0)
    key = world.add(1)
    receipt = world.target / f"{key}.json"
    receipt.write_text(json.dumps(json.loads(receipt.read_text()) | {"started": REAL, "finished": REAL}))
    return key


@pytest.fixture
def offsite(world):
    """A secondary target in the document."""
    folder = world.folder / "offsite"
    folder.mkdir()
    target = {"provider": "file", "path": str(folder)}
    world.configure(world.document(secondaryTargets=[{"name": "offsite", "target": target}]))
    return folder


@pytest.mark.parametrize(
    "words", [["list"], ["list", "--latest"], ["list", "--keys"], ["list", "--all-clusters"]]
)
def test_list_tables_show_a_late_backups_real_time_from_its_receipt(command, late, words):
    (row,) = (row for row in command(*words).out.splitlines() if late[-13:-5] in row)
    assert REAL.replace("T", " ") in row


@pytest.mark.parametrize("words", [["list"], ["list", "--latest"], ["verify", "--all"]])
@pytest.mark.parametrize("has_secondary", [False, True])
def test_since_and_until_filter_a_late_backup_by_its_real_time_not_its_slot(
    command, late, request, words, has_secondary
):
    if has_secondary:
        request.getfixturevalue("offsite")
    assert late in command(*words, "--since", BETWEEN).out
    assert late not in command(*words, "--until", BETWEEN).out


def test_list_json_gives_the_slot_and_adds_the_real_time_only_for_a_late_backup(command, late):
    newest, punctual = command("list", "--json").json["backups"]
    assert (newest["key"], newest["taken"], newest["takenLate"]) == (late, SLOT, REAL)
    assert "takenLate" not in punctual


def test_list_does_not_show_a_backup_as_late_if_its_file_time_is_near_its_slot(command, world, late):
    """The receipt says that the backup was late, but `list` goes by the file's time to save requests."""
    stored = datetime.fromisoformat(SLOT).timestamp() + 60
    os.utime(world.target / late, (stored, stored))
    assert "takenLate" not in command("list", "--json").json["backups"][0]


@pytest.mark.parametrize("time", [SLOT, REAL])
def test_a_late_backup_can_be_selected_by_its_slot_or_its_real_time(command, late, time):
    """Both must work, since tables show the real time and the key shows the slot."""
    assert command("verify", time, "--json").json[0]["key"] == late


@pytest.mark.parametrize("limits", [("--since", BETWEEN), ("--since", SLOT, "--until", SLOT)])
def test_copy_selects_a_late_backup_by_its_real_time_or_its_exact_slot(command, late, offsite, limits):
    """The slot must work too, since the commands in remedies give it as both `--since` and `--until`."""
    assert command("copy", "--into", "offsite", *limits).code == 0
    assert [str(file.relative_to(offsite)) for file in offsite.rglob("*.snap")] == [late]


def test_a_report_includes_a_backup_taken_in_its_period_whose_slot_is_earlier(command, late):
    report = command("report", "--since", BETWEEN, "--json").json
    assert [backup["key"] for backup in report["backups"]] == [late]


@pytest.mark.parametrize("has_secondary", [False, True])
def test_the_api_returns_both_the_slot_and_the_real_time_of_a_late_backup(
    world, late, offsite, has_secondary
):
    others = {"offsite": open_catalogue(offsite.as_uri(), "default/prod")} if has_secondary else None
    catalogue = open_catalogue(world.target.as_uri(), "default/prod", secondary_targets=others)
    for backup in (catalogue.backups()[0], catalogue.find("latest")):
        assert backup.key == late
        assert [backup.taken, backup.real_time] == [datetime.fromisoformat(time) for time in (SLOT, REAL)]
