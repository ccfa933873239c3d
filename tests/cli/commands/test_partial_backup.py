"""From cron, `backup` exits with 10 if it stored the backup, but a target or retention failed."""

import json

import pytest
from tests.executor.signalling import signal_run
from tests.harness.receivers import Hook

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.executor.targets import copy_plan


@pytest.fixture
def site(world, server):  # noqa: ARG001 - it must have written its document first
    """A primary target with one old backup that retention drops, and an off-site fallback."""
    (world.folder / "offsite").mkdir()
    place = {"provider": "file", "path": str(world.folder / "offsite")}
    targets = [{"name": "offsite", "fallback": True, "target": place}]
    world.configure(world.document(secondaryTargets=targets, retention={"maxCount": 1, "minKeep": 1}))
    world.add(0)
    return world


@pytest.fixture(params=["offsite", "primary", "retention"])
def failing(request, site, monkeypatch):
    """Make one part of the run fail, and return its name."""
    if request.param == "retention":
        denied = StorageDeniedError("delete", "denied")
        monkeypatch.setattr(FolderStore, "delete_many", lambda _, keys: dict.fromkeys(keys, denied))
    else:
        folder = site.target if request.param == "primary" else site.folder / "offsite"
        folder.rename(site.folder / "unmounted")
    return request.param


def has_failed(ping):
    return ping.accepted[-1].target.endswith("/fail")


def test_the_result_and_a_lone_ping_say_what_failed(command, site, failing):
    file = site.folder / "result.json"
    with Hook() as ping:
        answer = command("backup", "-o", "json", "--silent", "--result", str(file), "--ping", ping.address)
        assert (answer.code, has_failed(ping)) == (10, True)
    for result in (answer.json, json.loads(file.read_text())):
        assert (result["outcome"], result["reason"], result["exitCode"]) == (
            "Succeeded",
            "PartialSuccess",
            10,
        )
        assert failing in result["message"]
        assert list(site.folder.glob(f"*/{result['key']}"))


def test_another_receiver_hears_of_the_failure_instead_of_the_ping(command, failing):
    finding = {"offsite": "CopyFailed", "primary": "PrimaryTargetFailing", "retention": "RetentionFailed"}
    with Hook() as ping, Hook() as hook:
        answer = command("backup", "--ping", ping.address, "--notify", hook.address)
        assert (answer.code, ".snap" in answer.out, has_failed(ping)) == (10, True, False)
        assert hook.notifications() == [("firing", finding[failing], "default/prod")]


@pytest.mark.usefixtures("failing")
@pytest.mark.parametrize(("second_status", "fails"), [(500, True), (200, False)])
def test_the_ping_fails_in_the_same_run_if_no_receiver_accepts_the_failure(command, second_status, fails):
    """The job's next run may be a day away."""
    with Hook() as ping, Hook() as first, Hook() as second:
        first.status, second.status = 500, second_status
        receivers = ("--notify", f"a={first.address}", "--notify", f"b={second.address}")
        assert (command("backup", "--ping", ping.address, *receivers).code, has_failed(ping)) == (10, fails)


@pytest.mark.usefixtures("failing")
def test_a_stored_pre_upgrade_backup_lets_the_upgrade_start(command):
    answer = command("backup", "--class", "pre-upgrade", "-o", "json")
    assert (answer.code, answer.json["reason"]) == (0, "BackupSucceeded")


@pytest.mark.usefixtures("site")
def test_a_run_without_a_failure_exits_0_and_pings_success(command):
    with Hook() as ping:
        assert (command("backup", "--ping", ping.address).code, has_failed(ping)) == (0, False)


@pytest.mark.usefixtures("site")
def test_a_copy_that_a_signal_stops_has_failed(command, monkeypatch):
    """A time limit around the job may stop the copy every night."""
    plan_copy = copy_plan.plan_copy

    def interrupted(request, context):
        signal_run()
        context.cancellation.raise_if_cancelled()
        return plan_copy(request, context)

    monkeypatch.setattr(copy_plan, "plan_copy", interrupted)
    answer = command("backup", "-o", "json")
    assert (answer.code, answer.json["failedTargets"][0]["reason"]) == (10, "Interrupted")
