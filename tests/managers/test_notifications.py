"""Notifications of `serve` and of runs from cron, as processes with real receivers."""

import json
import os
import subprocess

import pytest
from tests.harness.receivers import SECRET, Hook, Mailbox
from tests.managers.serving import command, run_command, serving

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]


def run(site, *arguments):
    """Run a command with the site's documents, secrets and state directory."""
    line = command(*arguments, "--config", site.config, "--secrets", site.secrets)
    variables = os.environ | {"STATE_DIRECTORY": str(site.state)}
    return subprocess.run(line, check=False, capture_output=True, text=True, env=variables)


def test_firing_and_resolved_notifications_are_delivered_across_manager_kills(site):
    """The manager is killed while a webhook request hangs, and again before the finding is resolved.

    The repeated notification has the same webhook ID, and the hanging receiver does not hold up backups. The
    secret in the receivers' URLs is not in the first manager's log, page or metrics, nor in `status` or the
    file of notifications.
    """
    site.configure(site.document(suspend=True), site.document("other"))
    with Hook(None) as hook, Mailbox() as mailbox, Hook() as ping:
        folder = site.secrets / "bao-backup-notify"
        folder.mkdir()
        for name, server in {"mail": mailbox, "ping": ping}.items():
            (folder / name).write_text(server.address)
        with serving(site, "--verbose") as manager:
            # Until the status records a finding, it has a provisional time, and its message a different ID.
            site.until("the status", lambda: site.status().condition("Suspended"))
            (site.secrets / "hook").write_text(hook.address)
            (site.secrets / "hook").rename(folder / "hook")
            site.until(
                "the messages",
                lambda: hook.requests and mailbox.accepted and len(ping.accepted) > 1,
                seconds=60,
            )
            site.trigger_backup("other")
            site.until("a backup", lambda: site.backups("other"), seconds=60)
            shown = manager.get("/")[1] + manager.get("/metrics")[1] + run_command(site, "status").stdout
        shown += site.log.read_text()
        assert "Suspended of default/bao" in mailbox.accepted[0]["Subject"]
        assert [each.path for each in ping.accepted[:2]] == [f"/{SECRET}/start", f"/{SECRET}"]
        hook.status = 200
        with serving(site):
            site.until(
                "the repeat",
                lambda: ("firing", "Suspended", "default/bao") in hook.notifications(),
                seconds=60,
            )
        assert hook.accepted[0].headers["webhook-id"] == hook.requests[0].headers["webhook-id"]
        site.configure(site.document(), site.document("other"))
        with serving(site):
            site.until(
                "the end",
                lambda: ("resolved", "Suspended", "default/bao") in hook.notifications(),
                seconds=60,
            )
    assert SECRET not in shown + (site.state / "notifications.json").read_text()


def test_cron_backups_notify_of_a_failure_and_then_of_its_resolution(site):
    """A failing receiver and an invalid receiver URL do not change the exit codes.

    The working receiver also gets a RunWarning.
    """
    site.configure(site.document())
    token = site.secrets / "token" / "token"
    with Hook() as hook, Hook() as ping, Hook(500) as dead:
        options = [f"--notify={url}" for url in (hook.address, dead.address, SECRET)]
        token.write_text("wrong")
        failed = run(site, "backup", *options, "--ping", ping.address)
        token.write_text(site.token)
        done = run(site, "backup", *options, "--ping", ping.address)
    assert (failed.returncode, done.returncode) == (2, 0), done.stderr
    expected = [("firing", "BackupFailing"), ("firing", "RunWarning"), ("resolved", "BackupFailing")]
    assert hook.notifications() == [(*notice, "default/bao") for notice in expected]
    assert not any(SECRET.encode() in request.body for request in (*hook.accepted, *ping.accepted))
    assert [each.path.removeprefix(f"/{SECRET}") for each in ping.accepted] == [
        "/start",
        "/fail",
        "/start",
        "",
    ]
    assert "warning: cannot notify default-2: the receiver returned 500" in done.stderr
    assert SECRET not in failed.stderr + done.stderr


@pytest.mark.parametrize("name", ["scrub", "drill", "copy", "prune", "verify --all"])
def test_a_maintenance_command_with_a_missing_target_notifies_and_sends_a_failure_ping(site, name):
    site.configure(site.document())
    site.store.rmdir()
    with Hook() as hook, Hook() as ping:
        assert run(site, *name.split(), "--notify", hook.address, "--ping", ping.address).returncode != 0
    assert hook.notifications() == [("firing", f"{name.split()[0].title()}Failed", "default/bao")]
    assert ping.accepted[-1].path.endswith("/fail")


def test_notify_test_tries_each_receiver_and_exits_1_if_one_fails(site):
    with Hook() as hook, Hook(404) as wrong:
        done = run(
            site,
            "notify",
            "test",
            "-v",
            "-o",
            "json",
            f"--notify=a={wrong.address}",
            f"--notify=b={hook.address}",
        )
    assert done.returncode == 1
    assert [(each["name"], each["sent"]) for each in json.loads(done.stdout)["receivers"]] == [
        ("a", False),
        ("b", True),
    ]
    assert json.loads(hook.accepted[0].body)["type"] == "bao-backup.test"
    assert SECRET not in done.stdout + done.stderr
