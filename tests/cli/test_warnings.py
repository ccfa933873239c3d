"""Every task's warnings reach the terminal, the result file, the ping and the receivers."""

import json
import os
import shutil
from urllib.parse import parse_qs, urlsplit

import pytest
from tests.cli.commands.test_verify import flip
from tests.cli.world import DAY, FIRST
from tests.harness.receivers import Hook

from bao_backup.core.check.report import CheckReport, report_to_result, warning_line
from bao_backup.executor.tasks import table
from bao_backup.executor.tasks.runner import TaskKind

TASKS = ["backup", *(kind.name for kind in vars(table).values() if isinstance(kind, TaskKind))]


def mistyped(world, _command):
    """Set up a warning that the command line gives before the run begins."""
    world.add(0)
    world.configure(world.document(retention={"maxCount": 5}))
    world.config.write_text(world.config.read_text().replace("maxCount: 5", "maxCount: 010"))
    return [], "YAML reads 010 as 8"


def behind(world, _command):
    """Set up a warning in the task's own result: the scrub is behind."""
    for day in range(-93, -90):
        os.utime(world.target / world.add(day), ((FIRST + day * DAY).timestamp(),) * 2)
    return ["--max-bytes", "1"], "2 backups not verified in time"


def gone(world, _command):
    """Set up a warning about a missing backup: the newest one exists only in the second folder."""
    world.add(0)
    newest = world.target / world.add(1)
    second = shutil.copytree(world.target, world.folder / "second")
    for file in list(newest.parent.glob(f"{newest.name}*")):
        file.unlink()
    return ["--into", second.as_uri()], "retention did not delete it"


def passed_over(world, _command):
    """Set up a warning that a flow gives through its reporter: the newest backup is skipped."""
    world.add(0)
    world.add(1, proven=False)
    return ["latest"], "is newer, but was skipped"


def passed_over_and_failed(world, command):
    """Set up a run that fails after its warning."""
    words, warning = passed_over(world, command)
    return [*words, "--server-binary", shutil.which("false")], warning


SITUATIONS = {
    "backup": mistyped,
    "prune": mistyped,
    "scrub": behind,
    "copy": gone,
    "verify": passed_over,
    "drill": passed_over_and_failed,
    "check": mistyped,
}


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("mode", ["--quiet", "--silent", "--output=json"])
@pytest.mark.parametrize("task", TASKS)
def test_a_tasks_warning_reaches_stderr_the_result_file_the_ping_and_receivers(world, command, task, mode):
    """There are two exceptions: `check` neither notifies nor pings, and `verify` writes no result file.

    A new task needs an entry in SITUATIONS.
    """
    words, warning = SITUATIONS[task](world, command)
    result, notifies = world.folder / "result.json", task != "check"
    with Hook() as hook, Hook() as ping:
        words += ["--result", str(result)] if task != "verify" else []
        words += (
            [mode, "--notify", hook.address, "--ping", ping.address]
            if notifies
            else [mode.replace("silent", "quiet")]
        )
        answer = command(task, *words)
    assert (
        len([line for line in answer.err.splitlines() if line.startswith("warning: ") and warning in line])
        == 1
    )
    assert task == "verify" or any(warning in line for line in json.loads(result.read_text())["warnings"])
    if notifies:
        assert ("firing", "RunWarning", "default/prod") in hook.notifications()
        assert warning in json.loads(hook.accepted[0].body)["text"].replace("\\", "")
        assert warning in ping.accepted[-1].body.decode()
        assert ping.accepted[-1].target.endswith("/fail") == bool(answer.code)


def test_the_same_scrub_warning_for_two_targets_is_reported_for_each(world, command):
    """A failure in the first target hides neither warning."""
    words, warning = behind(world, command)
    second = shutil.copytree(world.target, world.folder / "second")
    flip(min(world.target.rglob("*.snap")), -20)
    os.utime(min(world.target.rglob("*.snap")), (0, 0))
    place = {"provider": "file", "path": str(second)}
    world.configure(world.document(secondaryTargets=[{"name": "second", "target": place}]))
    answer = command("scrub", *words, "--quiet", "--result", "result.json")
    result = json.loads((world.folder / "result.json").read_text())
    assert [line.partition(warning)[0] for line in result["warnings"]] == ["", "the target second: "]
    assert (result["exitCode"], answer.err.count(warning)) == (6, 2)


def test_verifying_a_backup_that_is_known_to_be_damaged_sends_only_the_failure(world, command):
    key = world.add(0)
    flip(world.target / key, -20)
    assert command("verify", key).code == 6
    with Hook() as hook:
        answer = command("verify", key, "--notify", hook.address)
    assert (answer.code, "warning: " in answer.err) == (6, True)
    assert [code for _, code, _ in hook.notifications()] == ["VerifyFailed"]


def test_a_repeated_warning_is_notified_once_even_if_its_count_changes(world, command):
    """The second run's ping still carries the warning."""
    words, _ = behind(world, command)
    with Hook() as hook, Hook() as ping:
        for _ in range(2):
            assert command("scrub", *words, "--notify", hook.address, "--ping", ping.address).code == 0
    assert hook.notifications() == [("firing", "RunWarning", "default/prod")]
    assert b"1 backup not verified in time" in ping.accepted[-1].body


def test_an_uptime_kuma_ping_has_status_up_and_the_warning_as_its_message(world, command):
    """Uptime Kuma accepts one line of text beside the status."""
    words, warning = behind(world, command)
    with Hook() as kuma:
        assert command("scrub", *words, "--ping", f"{kuma.url}/api/push/Ab3dE6gH9k").code == 0
    query = parse_qs(urlsplit(kuma.accepted[-1].target).query)
    assert (query["status"], warning in query["msg"][0]) == (["up"], True)


def test_a_warning_from_check_appears_in_the_run_result_with_its_remedy():
    report = CheckReport(
        namespace="default", name="prod", lines=(warning_line("lock", "no lock", "set one"),)
    )
    assert report_to_result(report, started=FIRST, finished=FIRST).warnings == ("lock: no lock; set one",)
