"""`restore --find-out` determines which data a server has, at any time after a restore."""

import json

import pytest
from tests.cli.commands.restore.world import RestoreWorld


def test_find_out_confirms_that_a_restored_server_has_the_data_and_sends_no_snapshot(
    site: RestoreWorld,
) -> None:
    assert site.command("restore", "--latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    sent = site.cluster.submissions
    answer = site.command("restore", "--find-out", "--key", site.key, "--former", safety)
    assert answer.code == 0
    assert answer.out.startswith(f"{site.server.address} holds the data of file://")
    assert "of the 16 records of the backup; the server itself changed the other" in answer.out
    assert site.cluster.submissions == sent


def test_find_out_accepts_short_ids_for_key_and_former_without_a_document(site: RestoreWorld) -> None:
    assert site.command("restore", "--latest", "--yes").code == 0
    key, former = (name[-13:-5] for name in (site.key, *site.safety_keys()))
    where = ["--target", f"file://{site.world.target}", "--to", site.server.address]
    login = ["--token-file", str(site.token())]
    answer = site.command(
        "restore", "--find-out", "--key", key, "--former", former, *where, *login, config=None
    )
    assert answer.code == 0, answer.err


def test_find_out_counts_the_records_on_the_server_that_only_the_backup_had(site: RestoreWorld) -> None:
    """After a restore, the JSON reports records that are in the backup but not in the safety backup."""
    assert site.command("restore", "--latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    answer = site.command("restore", "--find-out", "--key", site.key, "--former", safety, "--output", "json")
    found = json.loads(answer.out)["comparison"]
    assert found["withBefore"] is True
    assert found["backupWitnessesHeld"] > 0
    assert "beforeWitnessesHeld" not in found


def test_find_out_exits_4_if_the_server_still_has_the_data_from_before_the_restore(
    site: RestoreWorld,
) -> None:
    """The test undoes a restore to produce that state."""
    assert site.command("restore", "--latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    assert site.command("restore", "--key", safety, "--yes").code == 0
    answer = site.command("restore", "--find-out", "--key", site.key, "--former", safety.rpartition("/")[2])
    assert answer.code == 4
    assert answer.error_line.startswith("bao-backup: RestoreNotApplied: ")
    assert "it still holds the data from before" in answer.error_line


def test_an_inconclusive_find_out_exits_9_and_suggests_the_former_option(site: RestoreWorld) -> None:
    """`restore --find-out` has no safety backup to compare with, because no restore has run."""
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
def test_conflicting_find_out_options_exit_1_and_are_named_in_the_error(
    site: RestoreWorld, options: tuple[str, ...], why: str
) -> None:
    answer = site.command("restore", *options)
    assert answer.code == 1
    assert why in answer.error_line
