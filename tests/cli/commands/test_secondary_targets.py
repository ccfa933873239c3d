"""`backup --config` and `copy` with secondary targets, as from cron."""

import shutil

import pytest
from tests.cli.world import RECORDS
from tests.harness.receivers import Hook

from bao_backup.core.snapshot.writer import build_archive

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def configure(world):
    """A function that configures these secondary targets, each in a folder of the same name."""

    def write(retention=None, **targets):
        for name in targets:
            (world.folder / name).mkdir(exist_ok=True)
        place = lambda name: {"provider": "file", "path": str(world.folder / name)}  # noqa: E731
        listed = [{"name": name, "target": place(name), **own} for name, own in targets.items()]
        world.configure(world.document(secondaryTargets=listed, retention=retention))

    return write


def backups(world, name="target"):
    """Return the keys of the backups that have a receipt in this folder."""
    folder = world.folder / name
    return {
        str(each.relative_to(folder))
        for each in folder.rglob("*.snap")
        if each.with_suffix(".snap.json").exists()
    }


def test_backup_copies_to_each_secondary_target_and_applies_that_targets_retention(command, world, configure):
    """A backup that a target's policy would delete at once is not copied there."""
    old = [world.add(day) for day in range(4)]
    configure(all={}, two={"retention": {"maxCount": 2}})
    first = command("backup", "-o", "json")
    assert (backups(world, "all"), backups(world, "two")) == (
        {*old, first.json["key"]},
        {old[-1], first.json["key"]},
    )
    assert first.err.count("copying") == 5 + 2
    configure({"maxCount": 4}, all={}, two={"retention": {"maxCount": 2}})
    second = command("backup", "-o", "json")
    assert (second.code, second.json["warnings"], second.err.count("copying")) == (0, [], 2)
    assert [len(backups(world, name)) for name in ("target", "all", "two")] == [4, 6, 2]
    assert command("verify", "--all", "--target", (world.folder / "two").as_uri(), config=None).code == 0


def test_a_secondary_prunes_in_batches_and_its_pruned_backups_are_not_copied_again(command, world, configure):
    """Over five backups, both targets grow past their large maxCount, because deletions are batched.

    The smaller secondary target then deletes its surplus at once. Each run copies only the new backup,
    although the primary target still has those that the secondary has dropped.
    """
    for day in range(250):
        world.add(-day, body=b"".join(build_archive(RECORDS, index=1, term=1)))
    shutil.copytree(world.target, world.folder / "second")
    configure({"maxCount": 250}, second={"retention": {"maxCount": 201}})
    counts = []
    for _ in range(5):
        answer = command("backup", "-o", "json")
        assert (answer.json["warnings"], answer.err.count("copying")) == ([], 1)
        counts.append((len(backups(world)), len(backups(world, "second"))))
    assert counts == [(250, 201), (251, 202), (252, 203), (253, 204), (254, 201)]


def test_a_fallback_takes_the_backup_and_a_notification_fires_until_the_primary_is_back(
    command, world, configure
):
    """The run exits 10. The other targets get the backup as soon as they can."""
    configure(plain={}, offsite={"fallback": True})
    world.target.rmdir()
    with Hook() as hook:
        answer = command("backup", "-o", "json", "--notify", hook.address)
        key = answer.json["key"]
        assert (answer.code, answer.json["target"], backups(world, "offsite")) == (10, "offsite", {key})
        assert "warning: the target primary failed" in answer.err
        assert backups(world, "plain") == {key}
        assert hook.notifications() == [("firing", "PrimaryTargetFailing", "default/prod")]
        world.target.mkdir()
        again = command("backup", "-o", "json", "--notify", hook.address).json
        assert hook.notifications()[1:] == [("resolved", "PrimaryTargetFailing", "default/prod")]
    assert (again["target"], again["warnings"]) == ("", [])
    assert backups(world) == backups(world, "offsite") == backups(world, "plain") == {key, again["key"]}


def test_an_unavailable_secondary_does_not_fail_the_backup_and_catches_up_later(command, world, configure):
    """A CopyFailed notification fires, and the next target still gets its copy."""
    configure(dead={}, alive={})
    (world.folder / "dead").rmdir()
    with Hook() as hook:
        answer = command("backup", "-o", "json", "--notify", hook.address)
    assert (answer.code, [each["name"] for each in answer.json["failedTargets"]]) == (10, ["dead"])
    assert (hook.notifications(), len(backups(world, "alive"))) == (
        [("firing", "CopyFailed", "default/prod")],
        1,
    )
    (world.folder / "dead").mkdir()
    assert command("backup").code == 0
    assert backups(world, "dead") == backups(world)


def test_if_the_primary_and_the_fallback_fail_backup_exits_5_with_the_primarys_error(
    command, world, configure
):
    configure(offsite={"fallback": True})
    world.target.rmdir()
    (world.folder / "offsite").rmdir()
    answer = command("backup")
    assert (answer.code, str(world.target) in answer.error_line) == (5, True)
    assert "the target offsite also failed" in answer.err


def test_a_scheduled_secondary_gets_its_first_copy_at_once_and_then_waits_for_its_slot(
    command, world, configure
):
    configure(yearly={"schedule": "0 0 29 2 *"})
    assert [command("backup").code for _ in range(2)] == [0, 0]
    assert (len(backups(world)), len(backups(world, "yearly"))) == (2, 1)


def test_with_several_secondaries_copy_requires_into_and_fills_only_that_target(command, world, configure):
    key = world.add(0)
    configure(one={}, two={})
    assert "one, two" in command("copy").error_line
    assert "primary, one, two" in command("copy", "--into", "three").error_line
    assert command("copy", "--into", "two").code == 0
    assert (backups(world, "one"), backups(world, "two")) == (set(), {key})


def test_the_result_of_copy_counts_the_backups_skipped_for_max_age(command, world):
    """The skipped backup is a permanent gap in the second target."""
    world.add(0)
    second = shutil.copytree(world.target, world.folder / "second")
    world.add(1)
    copy = {"schedule": "@daily", "maxAge": "1h", "target": {"provider": "file", "path": str(second)}}
    world.configure(world.document(copy=copy))
    assert command("copy", "--result", "result.json").code == 0
    assert "skipped: 1 backup older than maxAge" in (world.folder / "result.json").read_text()


def test_health_counts_a_fallbacks_backup_as_recent_and_warns_of_each_failing_target(
    command, world, configure
):
    """A backup that only an ordinary secondary has does not make the cluster healthy.

    If the primary target is unavailable and no other has a backup, the status is unknown.
    """

    def health(*more):
        answer = command("health", "--max-age", "1h", "-o", "json", *more)
        findings = [each for cluster in answer.json["clusters"] for each in cluster["findings"]]
        return answer.code, {(each["code"], each.get("subject", "")) for each in findings}

    configure(plain={}, offsite={"fallback": True})
    world.target.rmdir()
    assert health() == (3, set())
    assert command("backup").code == 10
    failing = (1, {("PrimaryTargetFailing", "")})
    assert health() == failing
    world.target.mkdir()
    assert health() == failing
    assert health("--target-name", "primary") == (2, {("BackupOverdue", "")})
    configure(plain={}, offsite={})
    assert health() == (2, {("BackupOverdue", "")})
    assert (command("backup").code, health()) == (0, (0, set()))
    shutil.rmtree(world.folder / "plain")
    assert health() == (1, {("CopyFailed", "plain")})
    (world.folder / "plain").mkdir()
    assert health() == (1, {("CopyOverdue", "plain")})
    assert (
        "requires --max-age" in command("health", "--kubernetes", "--target-name", "plain", config=None).out
    )


def test_backup_follows_the_schedule_and_max_age_of_spec_backup_copy(command, world):
    """It skips a backup older than maxAge, and copies nothing if no copy is due or with --target-name."""
    world.add(0)
    (world.folder / "copy").mkdir()
    target = {"provider": "file", "path": str(world.folder / "copy")}
    world.configure(world.document(copy={"schedule": "0 0 29 2 *", "maxAge": "1h", "target": target}))
    alone = command("backup", "--target-name", "primary", "-o", "json").json["key"]
    assert backups(world, "copy") == set()
    first, second = (command("backup", "-o", "json") for _ in range(2))
    assert "skipped: 1 backup older than maxAge" in first.err
    assert (second.code, backups(world, "copy")) == (0, {alone, first.json["key"]})
