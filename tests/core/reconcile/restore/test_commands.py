"""The message of a restore with an unknown outcome ends with a complete `restore --find-out` command."""

import shlex

import pytest
from tests.core.reconcile.restore.world import BACK, KEY, SAFETY, RestoreWorld

from bao_backup.cli.commands.restore.command import restore_command
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.reconcile.restore.next_steps import FIND_OUT_PREFIX


def options_of(world):
    """Parse the command in the restore's message with the real CLI, and return its options."""
    _, _, *words = shlex.split(world.status().message.partition(FIND_OUT_PREFIX)[2])
    return restore_command.make_context("restore", words).params


def test_a_restore_with_an_unknown_outcome_suggests_a_complete_find_out_command():
    """The command names the backup, the safety backup, the cluster and the target."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end(reason="NoResult", exit_code=9, key=KEY, safety_key=SAFETY)
    world.settle()
    options, cluster = options_of(world), world.seen().cluster_document
    assert (options["find_out"], options["key"], options["former"]) == (True, KEY, SAFETY)
    assert options["cluster"] == f"{cluster.metadata.namespace}/{cluster.metadata.name}"
    assert parse_target_url(options["target"]).bucket == cluster.spec.backup.target.bucket


@pytest.mark.parametrize(("holder", "former"), [("far", SAFETY), ("", "")])
def test_the_find_out_command_names_the_secondary_target_that_supplied_the_backup(holder, former):
    """The primary target may be lost. The safety backup is named only if it is in the same target."""
    world = RestoreWorld()
    far = {"bucket": "far"}
    world.configure({"spec.backup.secondaryTargets": [{"name": "far", "fallback": True, "target": far}]})
    world.request_restore()
    world.settle()
    world.end(reason="NoResult", exit_code=9, key=KEY, safety_key=SAFETY, source_target="far", target=holder)
    world.settle()
    options = options_of(world)
    assert (parse_target_url(options["target"]).bucket, options["former"]) == ("far", former)
    assert world.status().snapshot_target == "far"


@pytest.mark.parametrize("key", ["", "their backups/it's mine.snap"])
def test_find_out_for_a_lost_run_uses_the_requested_key_or_the_start_time(key):
    """If a restore's run vanishes, the status suggests a `restore --find-out` command.

    It avoids `--latest`, which could select a backup that was made after the restore.
    """
    world = RestoreWorld()
    world.request_restore({"spec.source": {"key": key} if key else {"latest": True}})
    world.settle()
    world.restores.lose_run(BACK)
    world.settle()
    options = options_of(world)
    before = "" if key else f"{world.status().start_time:%Y-%m-%dT%H:%M:%SZ}"
    assert (options["key"], options["before"], options["latest"]) == (key, before, False)


@pytest.mark.parametrize("field", ["roleArn", "s3.roleArn"])
def test_suggested_commands_omit_the_pods_role_arn_from_the_target_url(field):
    """The message has two commands: `restore --find-out`, and one that lists the safety backups."""
    world = RestoreWorld()
    world.configure({f"spec.backup.target.{field}": "arn:aws:iam::111122223333:role/pods"})
    world.request_restore()
    world.settle()
    world.restores.lose_run(BACK)
    world.settle()
    assert world.status().message.count("--target ") == 2
    assert "roleArn" not in world.status().message


def test_a_refused_restore_suggests_no_find_out_command():
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end(reason="RestoreRefused")
    world.settle()
    assert "--find-out" not in world.status().message
