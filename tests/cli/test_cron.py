"""Commands run from cron: their output, and which cluster their failure notifications name."""

import json
import re
from pathlib import Path

import pytest
from tests.cli.commands.test_verify import flip
from tests.harness.receivers import Hook


@pytest.fixture
def hook(world, monkeypatch):
    """A webhook receiver. A state directory is set up for the notification ledger."""
    monkeypatch.setenv("STATE_DIRECTORY", str(world.folder / "state"))
    with Hook() as running:
        yield running


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    "line", ["backup", "verify --all", "scrub --every-days 1", "prune --max-count 1", "copy --into"]
)
def test_silent_prints_nothing_on_success_whereas_quiet_prints_the_result(command, world, line):
    """Cron mails any output, so backup, verify, scrub, prune and copy must be able to print nothing."""
    world.add(0)
    world.add(1)
    (world.folder / "second").mkdir()
    words = line.split() + ([f"file://{world.folder}/second"] if "copy" in line else [])
    answer = command(*words, "--silent")
    assert (answer.code, answer.out, answer.err) == (0, "", "")
    world.add(2)  # gives the second run something to do
    assert command(*words, "--quiet").out


def test_silent_verify_prints_and_notifies_a_failure_and_the_remedy_resolves_it(command, world, hook):
    """The command in the notification's remedy is run as printed, so it must name the backup."""
    key = world.add(0)
    world.add(1)
    flip(world.target / key, -20)
    line = ("verify", "--all", "--silent", "--notify", hook.address)
    answer = command(*line)
    assert (answer.code, key in answer.out) == (6, True)
    remedy = json.loads(hook.accepted[0].body)["data"]["findings"][0]["remedy"]
    assert command(*remedy.rpartition("bao-backup ")[2].split(), "--yes").code == 0
    assert command(*line).code == 0
    assert hook.notifications() == [
        (state, "VerifyFailed", "default/prod") for state in ("firing", "resolved")
    ]


@pytest.mark.parametrize("word", ["latest", "oldest"])
def test_a_verify_that_skips_the_damaged_backup_does_not_resolve_the_alert(command, world, hook, word):
    """The next run succeeds, since it reads another backup, but the alert fires until the remedy is applied.

    Verifying one good backup by its key does not resolve the alert either, since that says nothing about the
    others.
    """
    first, second = world.add(0), world.add(1)
    bad, good = (second, first) if word == "latest" else (first, second)
    flip(world.target / bad, -20)
    line = ("verify", word, "--notify", hook.address)
    assert [command(*line).code, command(*line).code] == [6, 0]
    assert command("verify", good, "--notify", hook.address).code == 0
    assert [state for state, _, _ in hook.notifications()] == ["firing", "firing"]
    remedy = json.loads(hook.accepted[1].body)["data"]["findings"][0]["remedy"]
    assert command(*remedy.rpartition("bao-backup ")[2].split(), "--yes").code == 0
    assert command(*line).code == 0
    assert [state for state, _, _ in hook.notifications()] == ["firing", "firing", "resolved"]


@pytest.mark.usefixtures("server")
def test_a_good_secondary_target_does_not_resolve_the_primarys_verify_alert(command, world, hook):
    """The alert keeps firing even when `--since` excludes the damaged backup."""
    key = world.add(0)
    (second := world.folder / "second").mkdir()
    target = {"provider": "file", "path": str(second)}
    world.configure(world.document(secondaryTargets=[{"name": "second", "target": target}]))
    assert command("backup").code == 0
    flip(world.target / key, -20)
    line = ("verify", "--all", "--notify", hook.address)
    assert [command(*line).code, command(*line, "--since", "24h").code] == [6, 0]
    assert hook.notifications() == 2 * [("firing", "VerifyFailed", "default/prod")]


@pytest.mark.usefixtures("server")
def test_a_verify_alert_resolves_only_after_the_primarys_damaged_backup_is_discarded(command, world, hook):
    """The second run verifies the good copy in the fallback, which says nothing about the damaged one."""
    (second := world.folder / "second").mkdir()
    target = {"name": "second", "target": {"provider": "file", "path": str(second)}, "fallback": True}
    world.configure(world.document(secondaryTargets=[target]))
    key = command("backup", "-o", "json").json["key"]
    flip(world.target / key, -20)
    line = ("verify", "latest", "--notify", hook.address)
    assert [command(*line).code, command(*line).code] == [6, 0]
    assert "resolved" not in [state for state, _, _ in hook.notifications()]
    assert command("discard", key, "--yes").code == 0
    assert command(*line).code == 0
    assert [state for state, _, _ in hook.notifications()] == ["firing", "firing", "resolved"]


@pytest.mark.parametrize("line", ["backup", "verify latest", "scrub", "prune", "drill", "copy"])
def test_an_invalid_document_notifies_its_chosen_receiver_under_its_cluster_name(command, world, hook, line):
    """The command exits 1 because of a misspelt field. The document's `notify` field chooses the receiver."""
    world.configure(world.document("payments", retenton={"maxCount": 3}, notify=["team"]))
    receivers = (f"--notify=team={hook.address}", "--notify=http://127.0.0.1:1/")
    assert command(*line.split(), *receivers).code == 1
    assert [cluster for _, _, cluster in hook.notifications()] == ["default/payments"]


@pytest.mark.usefixtures("server")
def test_renaming_the_cluster_marks_its_verify_alert_as_removed_not_resolved(command, world, hook):
    """The damaged backup still exists under the old name, so nothing was repaired."""
    flip(world.target / world.add(0), -20)
    line = ("verify", "--all", "--notify", hook.address)
    assert command(*line).code == 6
    world.configure(world.document("renamed"))
    assert [command("backup").code, command(*line).code] == [0, 0]
    assert hook.notifications() == [
        (state, "VerifyFailed", "default/prod") for state in ("firing", "removed")
    ]


def test_a_notification_names_no_cluster_when_the_cluster_cannot_be_determined(command, world, hook):
    """The cluster is unknown if the document is invalid YAML, or the target is missing and none was given."""
    flip(world.target / world.add(0), -20)
    world.config.write_text("{")
    command("backup", "--notify", hook.address)
    for folder in (world.folder / "gone", world.target):
        command("verify", "--all", "--target", f"file://{folder}", "--notify", hook.address, config=None)
    assert [cluster for _, _, cluster in hook.notifications()] == ["", "", "default/prod"]
    assert json.loads(hook.accepted[0].body)["text"].startswith("Backups of an unknown cluster are failing")


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("words", [("check",), ("notify", "test")])
def test_check_and_notify_test_say_that_cron_needs_notify_file_for_the_default_folder(
    command, world, hook, words
):
    """`serve` finds the receivers in the default folder by itself, but cron jobs do not.

    The advice is printed both before and after the folder is set up, unless an option names the receivers. A
    failed job with the printed option notifies them.
    """
    (folder,) = re.findall(r"--notify-file (/\S+notify)", command(*words).err)
    Path(folder).mkdir(parents=True)
    assert "cron" not in command(*words, "--notify", hook.address).err
    Path(folder, "ops").write_text(hook.address)
    answer = command(*words, "--output", "json")
    assert answer.json
    assert (f"--notify-file {folder}" in answer.err, "warning:" in answer.err) == (True, False)
    assert "cron" not in command(*words, "--notify-file", folder).err
    before = len(hook.accepted)
    command(
        "verify", "--all", "--target", f"file://{world.folder}/gone", "--notify-file", folder, config=None
    )
    assert len(hook.accepted) == before + 1


def test_notify_test_lists_receiver_kinds_or_says_where_to_put_receivers(command, hook):
    error_line = command("notify", "test").error_line
    assert "secrets/bao-backup-notify" in error_line
    assert "--config" not in error_line
    given = (f"--notify=hc={hook.url}/ping/{'a' * 32}", f"--notify=ops={hook.address}")
    kinds = {
        each["name"]: each["kind"]
        for each in command("notify", "test", *given, "-o", "json").json["receivers"]
    }
    assert kinds == {"hc": "ping of backup", "ops": "webhook"}
