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
    """The key of a backup that was taken hours after its slot. The one before it was punctual."""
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
def test_tables(command, late, words):
    """TAKEN is the time in the receipt."""
    (row,) = (row for row in command(*words).out.splitlines() if late[-13:-5] in row)
    assert REAL.replace("T", " ") in row


@pytest.mark.parametrize("words", [["list"], ["list", "--latest"], ["verify", "--all"]])
@pytest.mark.parametrize("has_secondary", [False, True])
def test_filters(command, late, request, words, has_secondary):
    """The limit lies between the slot and the real time."""
    if has_secondary:
        request.getfixturevalue("offsite")
    assert late in command(*words, "--since", BETWEEN).out
    assert late not in command(*words, "--until", BETWEEN).out


def test_json_keeps_the_slot(command, late):
    """The real time is a further field, and only of late backups."""
    newest, punctual = command("list", "--json").json["backups"]
    assert (newest["key"], newest["taken"], newest["takenLate"]) == (late, SLOT, REAL)
    assert "takenLate" not in punctual


def test_the_receipt_of_a_backup_that_was_stored_at_its_slot_is_not_read(command, world, late):
    """An ordinary list stays one request."""
    stored = datetime.fromisoformat(SLOT).timestamp() + 60
    os.utime(world.target / late, (stored, stored))
    assert "takenLate" not in command("list", "--json").json["backups"][0]


@pytest.mark.parametrize("time", [SLOT, REAL])
def test_either_time_names_it(command, late, time):
    """A time from a table selects its backup, and so does the one in the key."""
    assert command("verify", time, "--json").json[0]["key"] == late


@pytest.mark.parametrize("limits", [("--since", BETWEEN), ("--since", SLOT, "--until", SLOT)])
def test_copy_by_time_and_by_the_slot_that_remedies_print(command, late, offsite, limits):
    """Only the late backup is copied."""
    assert command("copy", "--into", "offsite", *limits).code == 0
    assert [str(file.relative_to(offsite)) for file in offsite.rglob("*.snap")] == [late]


def test_a_report_has_what_was_taken_in_its_period(command, late):
    """The slot lies before the period."""
    report = command("report", "--since", BETWEEN, "--json").json
    assert [backup["key"] for backup in report["backups"]] == [late]


@pytest.mark.parametrize("has_secondary", [False, True])
def test_the_api_has_both_times(world, late, offsite, has_secondary):
    """In a listing, and for a single backup."""
    others = {"offsite": open_catalogue(offsite.as_uri(), "default/prod")} if has_secondary else None
    catalogue = open_catalogue(world.target.as_uri(), "default/prod", secondary_targets=others)
    for backup in (catalogue.backups()[0], catalogue.find("latest")):
        assert backup.key == late
        assert [backup.taken, backup.real_time] == [datetime.fromisoformat(time) for time in (SLOT, REAL)]
