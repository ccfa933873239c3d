"""A data loss caused by a restore still holds retention, and each report of the loss names the restore."""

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
        """Write `count` secrets into a folder."""
        self.cluster.secrets.update({f"{folder}/{number}": Secret({"v": "1"}) for number in range(count)})

    def delete_import(self):
        """Delete the imported secrets, as a user might by hand."""
        for path in [path for path in self.cluster.secrets if path.startswith("import/")]:
            del self.cluster.secrets[path]

    def back_up(self):
        """Take a backup."""
        self.cluster.index += 1
        answer = self.command("backup", "--output", "json")
        assert answer.code == (10 if answer.json["failedTargets"] else 0), answer.err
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
def test_restore_warns_of_the_data_loss_and_later_reports_name_it_as_the_cause(story, command, world, how):
    """The next backup, `health`, `list` and `show` name the restore.

    Its snapshot comes from the primary target, a secondary target or a file.
    """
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
    assert (result["shrunk"], cause in result["warnings"][1]) == (name, True)
    assert result["restores"] == result["warnings"][:1]
    (finding,) = command("health", "--output", "json").json["clusters"][0]["findings"]
    assert (finding["code"], cause in finding["message"]) == ("InventoryDropped", True)
    assert finding["remedy"].startswith("do not undo the restore")
    assert cause in command("list").err
    assert cause in " ".join(command("show", name).out.split())


@pytest.mark.parametrize("down", ["after the restore", "before it"])
def test_a_backup_to_the_fallback_after_a_restore_attributes_its_data_loss_to_the_restore(
    story, command, world, down
):
    """The disaster that required the restore may have destroyed the primary target, too."""
    (spare := world.folder / "spare").mkdir()
    target = {"name": "spare", "fallback": True, "target": {"provider": "file", "path": str(spare)}}
    world.configure(world.document(secondaryTargets=[target]))
    assert command("copy", "--into", "spare").code == 0
    story.back_up()  # among backups from the same second, the last one copied is the newest
    if down == "before it":
        world.target.rename(world.folder / "disk")
    assert FORECAST in story.restore("--key", story.before, "--target-name", "spare").err
    if down == "after the restore":
        world.target.rename(world.folder / "disk")
    result = story.back_up().json
    assert (result["target"], RESTORE_CAUSE_PHRASE in result["loss"]) == ("spare", True)


@pytest.mark.parametrize("safety_backup", [True, False])
def test_an_api_restore_warns_of_the_data_loss_and_is_later_named_as_its_cause(
    story, world, server, safety_backup
):
    """Both the proposal and the result have the warning. The next backup names the restore as the cause."""
    proposals = []
    done = api.open_catalogue(world.target.as_uri(), "default/prod").restore(
        story.before,
        api.Server((server.address,), token_file=world.folder / "secrets/token/token"),
        confirm=lambda proposal: proposals.append(proposal) or True,
        safety_backup=safety_backup,
    )
    assert [any(FORECAST in line for line in each.warnings) for each in (*proposals, done)] == [True, True]
    assert RESTORE_CAUSE_PHRASE in story.back_up().json["loss"]


def test_a_restore_into_other_servers_makes_its_data_loss_warning_conditional(story, world):
    """The dry run predicts a shrunk backup only "if that is taken from these servers".

    The cluster's own servers keep their data, so their next backup would not shrink.
    """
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
    """Undo the import by a restore, accept the loss, import again, and then delete the import by hand."""
    story.restore()
    assert story.command("accept", story.back_up().json["key"]).code == 0
    story.fill("import", 60)
    story.back_up()
    story.delete_import()


def a_restore_that_kept_the_data(story):
    """Restore a backup that has all the data, which predicts no loss, and then delete the import."""
    assert FORECAST not in story.restore("--key", story.after).err
    story.delete_import()


def a_restore_that_was_undone(story):
    """Restore the older backup and then the newer one, and then delete the import by hand."""
    story.restore()
    time.sleep(1)  # attestation names have a resolution of one second
    story.restore("--key", story.after)
    story.delete_import()


def a_restore_and_another_loss(story):
    """Undo an import by a restore, and also delete policies that the restored backup contains."""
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
    """Start a restore that fails for lack of a confirmation, and then delete the import."""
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
def test_a_loss_that_no_restore_explains_is_not_attributed_to_a_restore(story, event):
    """The next backup is marked as shrunk, but its result does not name a restore as the cause.

    The restore was accepted earlier, kept the data, was undone, was not confirmed, or explains only part of
    the loss. A user who read that a restore caused the loss would accept it.
    """
    event(story)
    result = story.back_up().json
    assert result["shrunk"] == result["key"].rpartition("/")[2]
    assert RESTORE_CAUSE_PHRASE not in " ".join((result["loss"], *result["warnings"]))


def test_a_loss_caused_by_a_restore_does_not_hide_an_earlier_unexplained_loss(story):
    """The next backup's result reports the earlier loss, and does not name the restore as its cause."""
    story.delete_import()
    story.before = story.back_up().json["key"]
    story.fill("import", 60)
    story.back_up()
    story.restore()
    result = story.back_up().json
    assert result["loss"].startswith(story.before.rpartition("/")[2])
    assert RESTORE_CAUSE_PHRASE not in result["loss"]
