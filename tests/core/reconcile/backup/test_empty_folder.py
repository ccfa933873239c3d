"""A run must find the previous backup in a folder target: an emptied folder suggests an unmounted disk."""

from typing import Any

import pytest
from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.documents.status import StartRun

FOLDER = {"provider": "file", "path": "/mnt/backups"}
BUCKET = {"provider": "s3", "bucket": "backups"}


def second_run(first: dict[str, Any], second: dict[str, Any], trigger: str = "") -> tuple[str, StartRun]:
    """Back up to `first`, switch to `second`, and return the backup's key and the next run."""
    world = World(target=first)
    world.until(at("01:00"))
    world.finish()
    world.settle()
    assert world.started[0].earlier == ""
    world.edit(target=second)
    world.trigger = trigger
    world.until(at("01:30") if trigger else at("02:00"))
    return world.started[0].key, world.started[1]


def test_a_scheduled_run_to_the_same_folder_is_given_the_last_backup_to_find() -> None:
    """The run gets the previous backup's key, since a folder that lacks it suggests an unmounted disk."""
    key, run = second_run(FOLDER, FOLDER)
    assert run.earlier == key


@pytest.mark.parametrize(
    ("first", "second"),
    [(FOLDER, {**FOLDER, "path": "/mnt/larger"}), (BUCKET, BUCKET), (BUCKET, FOLDER), (FOLDER, BUCKET)],
)
def test_a_run_to_a_bucket_or_a_new_folder_does_not_require_an_earlier_backup(
    first: dict[str, Any], second: dict[str, Any]
) -> None:
    """The requirement serves to detect an unmounted disk, so it applies only to an unchanged folder.

    A new folder may well be empty, and an empty bucket simply needs new backups.
    """
    _, run = second_run(first, second)
    assert run.earlier == ""


def test_a_manual_backup_does_not_require_an_earlier_backup_in_the_folder() -> None:
    """This lets backups resume after a user has deleted all of them on purpose."""
    _, run = second_run(FOLDER, FOLDER, trigger="now")
    assert run.earlier == ""


def test_the_check_of_a_changed_document_is_given_the_last_backup_to_find() -> None:
    """The configuration check of a folder target gets that backup's key, to detect an unmounted disk."""
    world = World(target=FOLDER, checkOnCreate=True)
    world.until(at("01:00"))
    world.finish()
    world.settle()
    world.edit(activeDeadlineSeconds=1200)
    world.now += MINUTE
    world.settle()
    assert [check.earlier for check in world.started_checks] == ["", world.started[0].key]
