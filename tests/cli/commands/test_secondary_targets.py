"""`backup --config` and `copy` with secondary targets, as from cron."""

import shutil

import pytest
from tests.cli.world import RECORDS
from tests.harness.receivers import Hook

from bao_backup.core.snapshot.writer import build_archive

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def configure(world):
    """Gives the document these secondary targets, each a folder of its name."""

    def write(retention=None, **targets):
        for name in targets:
            (world.folder / name).mkdir(exist_ok=True)
        place = lambda name: {"provider": "file", "path": str(world.folder / name)}  # noqa: E731
        listed = [{"name": name, "target": place(name), **own} for name, own in targets.items()]
        world.configure(world.document(secondaryTargets=listed, retention=retention))

    return write


def backups(world, name="target"):
    """The keys of the backups with a receipt in this folder."""
    folder = world.folder / name
    return {
        str(each.relative_to(folder))
        for each in folder.rglob("*.snap")
        if each.with_suffix(".snap.json").exists()
    }


def test_each_target_gets_a_copy_and_keeps_by_its_own_rules(command, world, configure):
    """No copy brings back what its target's policy would delete at once."""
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


def test_each_target_deletes_in_batches(command, world, configure):
    """The smaller one gets nothing back that it has dropped, while the primary target still has it."""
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


def test_a_fallback_takes_the_backup_and_somebody_is_told(command, world, configure):
    """Exit 0. The others get the backup as soon as they can, and the end of the trouble is told, too."""
    configure(plain={}, offsite={"fallback": True})
    world.target.rmdir()
    with Hook() as hook:
        answer = command("backup", "-o", "json", "--notify", hook.address)
        key = answer.json["key"]
        assert (answer.code, answer.json["target"], backups(world, "offsite")) == (0, "offsite", {key})
        assert "warning: the target primary failed" in answer.err
        assert backups(world, "plain") == {key}
        assert hook.notifications() == [("firing", "PrimaryTargetFailing", "default/prod")]
        world.target.mkdir()
        again = command("backup", "-o", "json", "--notify", hook.address).json
        assert hook.notifications()[1:] == [("resolved", "PrimaryTargetFailing", "default/prod")]
    assert (again["target"], again["warnings"]) == ("", [])
    assert backups(world) == backups(world, "offsite") == backups(world, "plain") == {key, again["key"]}


def test_a_dead_secondary_costs_nothing_and_catches_up(command, world, configure):
    """The next target still gets its copy."""
    configure(dead={}, alive={})
    (world.folder / "dead").rmdir()
    with Hook() as hook:
        answer = command("backup", "-o", "json", "--notify", hook.address)
    assert (answer.code, [each["name"] for each in answer.json["failedTargets"]]) == (0, ["dead"])
    assert (hook.notifications(), len(backups(world, "alive"))) == (
        [("firing", "CopyFailed", "default/prod")],
        1,
    )
    (world.folder / "dead").mkdir()
    assert command("backup").code == 0
    assert backups(world, "dead") == backups(world)


def test_all_targets_fail(command, world, configure):
    """The error is the primary target's."""
    configure(offsite={"fallback": True})
    world.target.rmdir()
    (world.folder / "offsite").rmdir()
    answer = command("backup")
    assert (answer.code, str(world.target) in answer.error_line) == (5, True)
    assert "the target offsite also failed" in answer.err


def test_a_target_with_a_schedule_waits_for_its_slot(command, world, configure):
    """Its first copy comes at once."""
    configure(yearly={"schedule": "0 0 29 2 *"})
    assert [command("backup").code for _ in range(2)] == [0, 0]
    assert (len(backups(world)), len(backups(world, "yearly"))) == (2, 1)


def test_copy_takes_a_name(command, world, configure):
    """And asks for one if there are several."""
    key = world.add(0)
    configure(one={}, two={})
    assert "one, two" in command("copy").error_line
    assert "primary, one, two" in command("copy", "--into", "three").error_line
    assert command("copy", "--into", "two").code == 0
    assert (backups(world, "one"), backups(world, "two")) == (set(), {key})


def test_a_copy_names_what_its_max_age_leaves_out(command, world):
    """Each time, since the gap stays."""
    world.add(0)
    second = shutil.copytree(world.target, world.folder / "second")
    world.add(1)
    copy = {"schedule": "@daily", "maxAge": "1h", "target": {"provider": "file", "path": str(second)}}
    world.configure(world.document(copy=copy))
    assert command("copy", "--result", "result.json").code == 0
    assert "skipped: 1 backup older than maxAge" in (world.folder / "result.json").read_text()


def test_health_counts_a_fallback_and_warns_of_each_target(command, world, configure):
    """A target that is no fallback never makes the cluster healthy, and silence is no verdict."""

    def health(*more):
        answer = command("health", "--max-age", "1h", "-o", "json", *more)
        findings = [each for cluster in answer.json["clusters"] for each in cluster["findings"]]
        return answer.code, {(each["code"], each.get("subject", "")) for each in findings}

    configure(plain={}, offsite={"fallback": True})
    world.target.rmdir()
    assert health() == (3, set())
    assert command("backup").code == 0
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


def test_the_older_field_gets_copies_from_cron(command, world):
    """By its schedule and its `maxAge`, unless the backup is for one target alone."""
    world.add(0)
    (world.folder / "copy").mkdir()
    target = {"provider": "file", "path": str(world.folder / "copy")}
    world.configure(world.document(copy={"schedule": "0 0 29 2 *", "maxAge": "1h", "target": target}))
    alone = command("backup", "--target-name", "primary", "-o", "json").json["key"]
    assert backups(world, "copy") == set()
    first, second = (command("backup", "-o", "json") for _ in range(2))
    assert "skipped: 1 backup older than maxAge" in first.err
    assert (second.code, backups(world, "copy")) == (0, {alone, first.json["key"]})
