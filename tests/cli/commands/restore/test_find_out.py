"""`restore --find-out` finds out whose data a server has, at any time after a restore."""

from __future__ import annotations

import json

import pytest
from tests.cli.commands.restore.world import RestoreWorld


def test_the_backups_data_is_recognised(site: RestoreWorld) -> None:
    """It uses the safety backup, sends no snapshot, and asks no question."""
    assert site.command("restore", "--latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    sent = site.cluster.submissions
    answer = site.command("restore", "--find-out", "--key", site.key, "--former", safety)
    assert answer.code == 0
    assert answer.out.startswith(f"{site.server.address} holds the data of file://")
    assert "of the 16 records of the backup; the server itself changed the other" in answer.out
    assert site.cluster.submissions == sent


def test_short_ids_name_both_backups(site: RestoreWorld) -> None:
    """--key and --former take the id that `list` shows, also without a document."""
    assert site.command("restore", "--latest", "--yes").code == 0
    key, former = (name[-13:-5] for name in (site.key, *site.safety_keys()))
    where = ["--target", f"file://{site.world.target}", "--to", site.server.address]
    login = ["--token-file", str(site.token())]
    answer = site.command(
        "restore", "--find-out", "--key", key, "--former", former, *where, *login, config=None
    )
    assert answer.code == 0, answer.err


def test_as_json(site: RestoreWorld) -> None:
    """With every figure of the comparison."""
    assert site.command("restore", "--latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    answer = site.command("restore", "--find-out", "--key", site.key, "--former", safety, "--output", "json")
    found = json.loads(answer.out)["comparison"]
    assert found["withBefore"] is True
    assert found["backupWitnessesHeld"] > 0
    assert "beforeWitnessesHeld" not in found


def test_the_data_from_before_is_recognised(site: RestoreWorld) -> None:
    """After a restore there and back, the server has the old data."""
    assert site.command("restore", "--latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    assert site.command("restore", "--key", safety, "--yes").code == 0
    answer = site.command("restore", "--find-out", "--key", site.key, "--former", safety.rpartition("/")[2])
    assert answer.code == 4
    assert answer.error_line.startswith("bao-backup: RestoreNotApplied: ")
    assert "it still holds the data from before" in answer.error_line


def test_without_the_data_from_before_it_may_be_unknown(site: RestoreWorld) -> None:
    """Then the remedy is to name its backup."""
    answer = site.command("restore", "--find-out", "--latest")
    assert answer.code == 9
    assert "--former KEY" in answer.error_line


@pytest.mark.parametrize(
    ("options", "why"),
    [
        (("--latest", "--former", "x"), "--former requires --find-out"),
        (
            ("--latest", "--find-out", "--force"),
            "restores nothing, so it cannot be used with --force",
        ),
        (("--latest", "--find-out", "--kubernetes"), "and cannot use --kubernetes"),
    ],
)
def test_options_that_do_not_go_together(site: RestoreWorld, options: tuple[str, ...], why: str) -> None:
    """Each is named."""
    answer = site.command("restore", *options)
    assert answer.code == 1
    assert why in answer.error_line
