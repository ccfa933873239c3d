"""A rejected document stops the plain backups and copies to the targets that it encrypts, and no others."""

import pytest
from tests.core.reconcile.backup.test_targets import FAR, NEAR, VAULTED, end_task, finish
from tests.core.reconcile.backup.world import World, at

from bao_backup.core.documents.ignored import find_target_encryption
from bao_backup.core.documents.status import StartRun
from bao_backup.core.health.cluster import assess

ENCRYPTION = {"recipients": ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"]}
MISTYPED = {"recipients": ["age1"]}


def encrypting(secondary, encryption=MISTYPED):
    return secondary | {"target": secondary["target"] | {"encryption": encryption}}


def edit(world, **changes):
    """Edit the document as under `serve`, where the last valid version stays in effect."""
    world.edit(keep_last=True, **changes)
    world.stray_encryption = (
        tuple(find_target_encryption(world.content, "rejected")) if world.problems else ()
    )


def copied_to(world):
    return [task.target for task in world.started_checks]


def test_only_the_secondary_with_a_mistyped_recipient_gets_no_copy_until_it_is_corrected():
    world = World(secondaryTargets=[VAULTED, NEAR])
    edit(world, secondaryTargets=[encrypting(VAULTED), NEAR])
    world.until(at("01:00"))
    finish(world)
    end_task(world)
    assert copied_to(world) == ["near"]
    findings = assess(world.document, world.status, world.now, problems=world.problems).findings
    assert [(each.code, "vaulted" in each.message) for each in findings] == [("InvalidDocument", True)]
    edit(world, secondaryTargets=[encrypting(VAULTED, ENCRYPTION), NEAR])
    world.settle()
    assert copied_to(world) == ["near", "vaulted"]


@pytest.mark.parametrize("added", [[], [encrypting(FAR)]], ids=["another mistake", "a new target"])
def test_a_mistake_stops_nothing_if_no_plain_target_was_meant_to_encrypt(added):
    world = World(secondaryTargets=[encrypting(VAULTED, ENCRYPTION)])
    edit(world, secondaryTargets=[encrypting(VAULTED, ENCRYPTION), *added], historyLimit=-1)
    world.until(at("01:00"))
    finish(world)
    assert copied_to(world) == ["vaulted"]


def test_a_secondary_that_the_rejected_edit_also_renames_gets_no_copy():
    world = World(secondaryTargets=[VAULTED, NEAR])
    edit(world, secondaryTargets=[encrypting(VAULTED) | {"name": "renamed"}, NEAR])
    world.until(at("01:00"))
    finish(world)
    end_task(world)
    assert copied_to(world) == ["near"]


def test_a_slot_skips_the_fallback_with_a_mistyped_recipient():
    world = World(secondaryTargets=[NEAR, FAR])
    edit(world, secondaryTargets=[encrypting(NEAR), FAR])
    world.until(at("01:00"))
    finish(world, "StorageUnreachable")
    assert [run.target for run in world.started] == ["", "far"]


@pytest.mark.parametrize("reason", ["", "StorageUnreachable"])
def test_a_run_from_before_the_mistake_is_followed_by_no_plain_copy_or_fallback(reason):
    world = World(secondaryTargets=[NEAR])
    world.until(at("01:00"))
    edit(world, spec__backup__target__encryption=MISTYPED)
    finish(world, reason)
    assert (len(world.started), copied_to(world)) == (1, [])


def test_an_accepted_run_that_has_not_started_yet_does_not_start_in_plaintext():
    world = World(start=at("00:59"))
    world.settle()
    world.lost, world.now = (StartRun,), at("01:00")
    world.round()
    assert world.status.attempt.under_way
    edit(world, spec__backup__target__encryption=MISTYPED)
    world.lost = ()
    world.settle()
    assert (world.started, world.status.last_failure_reason) == ([], "InvalidDocument")
