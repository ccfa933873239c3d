"""A loss that a restore caused keeps its hold, and everything that tells of it names the restore."""

import json
import time

import pytest

from bao_backup import api
from bao_backup.adapters.devserver.records import Secret
from bao_backup.core.retention.continuity import RESTORE_CAUSE_PHRASE

FORECAST = "expect the finding InventoryDropped"


class Story:
    """A cluster with one backup before an import, and one after it."""

    def __init__(self, command, server, world):
        self.command, self.cluster, self.world = command, server.cluster, world
        self.fill("app", 3)
        self.before = self.back_up().json["key"]
        self.fill("import", 60)
        self.after = self.back_up().json["key"]

    def fill(self, folder, count):
        """Write so many secrets."""
        self.cluster.secrets.update({f"{folder}/{number}": Secret({"v": "1"}) for number in range(count)})

    def delete_import(self):
        """Somebody deletes the imported secrets by hand."""
        for path in [path for path in self.cluster.secrets if path.startswith("import/")]:
            del self.cluster.secrets[path]

    def back_up(self):
        """Take a backup."""
        self.cluster.index += 1
        answer = self.command("backup", "--output", "json")
        assert answer.code == 0, answer.err
        return answer

    def restore(self, *options):
        """Restore, by default the backup before the import."""
        answer = self.command("restore", "--yes", *(options or ("--key", self.before)))
        assert answer.code == 0, answer.err
        return answer


@pytest.fixture
def story(command, server, world):
    """The cluster after its import."""
    return Story(command, server, world)


@pytest.mark.parametrize("how", ["key", "no safety backup", "file", "secondary target"])
def test_the_restore_is_foretold_and_named(story, command, world, how):
    """In the run's warning, `health`, `list` and `show`, wherever the restored backup came from."""
    options = ["--key", story.before]
    if how == "file":
        options = ["--from", str(world.target / story.before)]
    elif how == "secondary target":
        (offsite := world.folder / "offsite").mkdir()
        target = {"name": "offsite", "target": {"provider": "file", "path": str(offsite)}}
        world.configure(world.document(secondaryTargets=[target]))
        assert command("copy", "--into", "offsite").code == 0
        options += ["--target-name", "offsite"]
    stderr = story.restore(*options, *["--no-safety-backup"] * (how != "key")).err
    assert stderr.index(FORECAST) < stderr.index("sending the backup")

    result = story.back_up().json
    name = result["key"].rpartition("/")[2]
    cause = f"{RESTORE_CAUSE_PHRASE} of {story.before.rpartition('/')[2]}"
    assert (result["shrunk"], cause in result["warnings"][0]) == (name, True)
    (finding,) = command("health", "--output", "json").json["clusters"][0]["findings"]
    assert (finding["code"], cause in finding["message"]) == ("InventoryDropped", True)
    assert finding["remedy"].startswith("do not undo the restore")
    assert cause in command("list").err
    assert cause in " ".join(command("show", name).out.split())


@pytest.mark.parametrize("down", ["after the restore", "before it"])
def test_the_restore_is_named_where_a_fallback_takes_the_next_backup(story, command, world, down):
    """The disaster that calls for a restore may have taken the primary target, too."""
    (spare := world.folder / "spare").mkdir()
    target = {"name": "spare", "fallback": True, "target": {"provider": "file", "path": str(spare)}}
    world.configure(world.document(secondaryTargets=[target]))
    assert command("copy", "--into", "spare").code == 0
    story.back_up()  # of the backups of one second, the last copied one counts as the newest
    if down == "before it":
        world.target.rename(world.folder / "disk")
    assert FORECAST in story.restore("--key", story.before, "--target-name", "spare").err
    if down == "after the restore":
        world.target.rename(world.folder / "disk")
    result = story.back_up().json
    assert (result["target"], RESTORE_CAUSE_PHRASE in result["loss"]) == ("spare", True)


@pytest.mark.parametrize("safety_backup", [True, False])
def test_a_restore_by_the_api(story, world, server, safety_backup):
    """Its proposal has the warning. Like a Job, it finds the cluster's folder without a document."""
    proposals = []
    done = api.open_catalogue(world.target.as_uri(), "default/prod").restore(
        story.before,
        api.Server((server.address,), token_file=world.folder / "secrets/token/token"),
        confirm=lambda proposal: proposals.append(proposal) or True,
        safety_backup=safety_backup,
    )
    assert [any(FORECAST in line for line in each.warnings) for each in (*proposals, done)] == [True, True]
    assert RESTORE_CAUSE_PHRASE in story.back_up().json["loss"]


def test_a_restore_into_other_servers_foretells_the_loss_only_for_them(story, world):
    """The cluster's own servers keep their data."""
    condition = "if that is taken from these servers"
    assert condition not in story.command("restore", story.before, "--dry-run").err
    receipt = world.target / f"{story.after}.json"
    written = json.loads(receipt.read_text())
    for node in written["snapshot"]["servers"]:
        node["address"] = "elsewhere:8201"
    receipt.write_text(json.dumps(written))
    stderr = story.command("restore", story.before, "--dry-run").err
    assert f"{FORECAST} with the cluster's next backup, {condition}" in stderr


def an_old_restore(story):
    """The import was undone, accepted and repeated."""
    story.restore()
    assert story.command("accept", story.back_up().json["key"]).code == 0
    story.fill("import", 60)
    story.back_up()
    story.delete_import()


def a_restore_that_kept_the_data(story):
    """It takes nothing away, so it foretells nothing."""
    assert FORECAST not in story.restore("--key", story.after).err
    story.delete_import()


def a_restore_that_was_undone(story):
    """The way back brought the import back."""
    story.restore()
    time.sleep(1)  # statements are named by the second
    story.restore("--key", story.after)
    story.delete_import()


def a_restore_and_another_loss(story):
    """The policies are gone, too."""
    story.cluster.policies.update({f"team-{number}": {} for number in range(30)})
    story.delete_import()
    story.before = story.back_up().json["key"]
    assert story.command("accept", story.before).code == 0
    story.fill("import", 60)
    story.back_up()
    story.restore()
    for number in range(30):
        del story.cluster.policies[f"team-{number}"]


def a_restore_that_was_not_confirmed(story):
    """There is no terminal."""
    assert story.command("restore", "--key", story.before).code == 1
    story.delete_import()


@pytest.mark.parametrize(
    "event",
    [
        an_old_restore,
        a_restore_that_kept_the_data,
        a_restore_that_was_undone,
        a_restore_and_another_loss,
        a_restore_that_was_not_confirmed,
    ],
)
def test_a_real_loss_is_blamed_on_no_restore(story, event):
    """Whoever read that would accept it."""
    event(story)
    result = story.back_up().json
    assert result["shrunk"] == result["key"].rpartition("/")[2]
    assert RESTORE_CAUSE_PHRASE not in " ".join((result["loss"], *result["warnings"]))


def test_an_explained_loss_hides_no_earlier_one(story):
    """The finding stays about the loss that nobody can explain."""
    story.delete_import()
    story.before = story.back_up().json["key"]
    story.fill("import", 60)
    story.back_up()
    story.restore()
    result = story.back_up().json
    assert result["loss"].startswith(story.before.rpartition("/")[2])
    assert RESTORE_CAUSE_PHRASE not in result["loss"]
