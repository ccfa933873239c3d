"""Who hears of an outdated safe. `executor/setup/test_record` has the changes that outdate one."""

import json
import re
import shlex
import shutil
import subprocess
import sys
from contextlib import contextmanager

import pytest
from tests.cli.world import plain_environment
from tests.harness import client, forks
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.receivers import Hook
from tests.servers.setup.host import Host
from tests.servers.setup.test_update_safe import edit, update

pytestmark = pytest.mark.servers

PROGRAM = (sys.executable, "-m", "bao_backup")
#: Runs the program with a clock that is 30 days behind.
LAST_MONTH = """
import runpy, time, time_machine
time_machine.travel(time.time() - 30 * 86400).start()
runpy.run_module("bao_backup", run_name="__main__")
"""
FIRING, RESOLVED = ((state, "SafeOutdated", "default/vault") for state in ("firing", "resolved"))


def move_the_target(host):
    moved = shutil.copytree(host.target, host.target.with_name("moved"))
    edit(host, lambda spec: spec["backup"]["target"].update(path=str(moved)))


def safe_lines(host):
    """Return the lines of `check` about the safe."""
    lines = json.loads(host.run("check", "--json").stdout)["lines"]
    return [line for line in lines if line["name"] == "safe"]


def test_check_and_backup_warn_until_the_printed_command_has_run(host):
    host.init()
    assert safe_lines(host) == []
    move_the_target(host)
    (line,) = safe_lines(host)
    assert (line["state"], "the primary target" in line["words"]) == ("Warning", True)
    assert line["remedy"] in host.run("backup", "--silent").stderr
    command = shlex.split(line["remedy"].partition("bao-backup ")[2])
    done = forks.run([*PROGRAM, *command, "--safe", host.safe, "--non-interactive"], env=host.variables)
    assert done.returncode == 0, done.stderr
    assert safe_lines(host) == []


def test_a_set_up_without_a_record_is_silent_until_an_update_even_if_that_changes_nothing(host):
    host.init()
    host.record.unlink()
    original = host.document.read_text()
    move_the_target(host)
    assert safe_lines(host) == []
    moved = host.document.read_text()
    host.document.write_text(original)
    assert update(host).stdout == ""
    host.document.write_text(moved)
    assert len(safe_lines(host)) == 1


def test_a_plain_init_in_the_place_of_the_document_has_no_safe(host):
    host.init("--cluster", "openbao")
    host.document.unlink()
    options = ("--non-interactive", "--target", host.target, "--file", host.document)
    assert forks.run([*PROGRAM, "init", *options], env=host.variables).returncode == 0
    assert safe_lines(host) == []


def test_restore_and_download_warn_of_a_latest_that_is_a_month_old_but_not_of_its_id(host, tmp_path):
    host.init()
    backup = (sys.executable, "-c", LAST_MONTH, "backup", "--config", host.document)
    stored = subprocess.run(backup, env=plain_environment(), capture_output=True, text=True, check=True)
    identity = ("--identity", host.safe / "identity.txt")
    for what, warns in (("latest", True), (stored.stdout.split()[0], False)):
        for command in (("restore", what, "--dry-run"), ("download", what, tmp_path / f"{warns}.snap")):
            done = host.run(*command, *identity, config=host.safe / "restore.yaml")
            assert ("warning: the newest backup" in done.stderr) == warns


def test_an_update_that_cannot_write_the_record_exits_10_with_a_current_safe(host):
    host.init()
    move_the_target(host)
    host.record.unlink()
    host.record.mkdir()
    update(host, code=10)
    assert "moved" in (host.safe / "restore.yaml").read_text()
    host.run("backup")


def test_a_replacement_host_at_other_addresses_knows_that_the_safe_lacks_them(host, tmp_path, authority):
    host.init()
    new = Host(tmp_path, host.cluster, "new")
    with FaultyProxy(host.cluster.leader().url, authority) as elsewhere:
        new.init("--address", elsewhere.url, "--accept-other-addresses")
        (line,) = safe_lines(new)
    assert "addresses" in line["words"]


def test_cron_tells_the_receivers_once_and_of_the_end_and_mails_nothing(host, tmp_path):
    def run_jobs():
        for job in ("backup", "scrub"):
            options = ("--config", host.document, "--notify", hook.address, "--silent")
            done = forks.run([*PROGRAM, job, *options], env=plain_environment(STATE_DIRECTORY=str(state)))
            assert (done.returncode, done.stdout + done.stderr) == (0, "")

    state = tmp_path / "state"
    host.init()
    move_the_target(host)
    with Hook() as hook:
        run_jobs()
        (ledger,) = state.glob("notifications-backup-*.json")
        days_later, count = re.subn(r'"told":"\d{4}', '"told":"2020', ledger.read_text())
        ledger.write_text(days_later)
        run_jobs()
        assert (count, hook.notifications()) == (1, [FIRING])
        update(host)
        run_jobs()
        assert hook.notifications() == [FIRING, RESOLVED]


@contextmanager
def serving(host, state, hook):
    """Run `serve` on the host's folder, and yield a function that returns the text of one of its pages."""
    address = f"127.0.0.1:{free_ports(1)[0]}"
    options = ("--config", host.folder, "--state", state, "--listen", address, "--notify", hook.address)
    log = state.with_name("serve.log")
    with log.open("w") as out:
        process = subprocess.Popen([*PROGRAM, "serve", *options], stderr=out, env=plain_environment())
    try:
        wait_until("serve", lambda: "managing" in log.read_text(), seconds=30, log=log)
        yield lambda path: client.request("GET", f"http://{address}{path}").body.decode()
    finally:
        process.terminate()
        process.wait()


def test_serve_keeps_one_finding_through_a_restart_and_an_invalid_document_until_the_update(host, tmp_path):
    def findings():
        done = forks.run([*PROGRAM, "health", "--state", state, "--json"], env=plain_environment())
        return {finding["code"] for finding in json.loads(done.stdout)["clusters"][0]["findings"]}

    def is_delivery_saved():
        ledger = state / "notifications.json"
        return ledger.exists() and re.search(r'SafeOutdated[^}]*"told"', ledger.read_text())

    def about_the_safe():
        return [notice for notice in hook.notifications() if "SafeOutdated" in notice]

    state = tmp_path / "state"
    host.init("--schedule", "@yearly")
    with Hook() as hook:
        with serving(host, state, hook) as get:
            move_the_target(host)
            wait_until("the notification", is_delivery_saved, seconds=30)
            assert findings() == {"SafeOutdated"}
            assert re.search(r'(?m)^openbao_backup_finding\{code="SafeOutdated".* 1', get("/metrics"))
            assert "--update-safe" in get("/")
        valid = host.document.read_text()
        host.document.write_text(valid.replace("'@yearly'", "never"))
        with serving(host, state, hook):
            wait_until("the problem", lambda: "InvalidDocument" in findings(), seconds=30)
            assert "SafeOutdated" in findings()
            host.document.write_text(valid)
            update(host)
            wait_until("the end", lambda: RESOLVED in about_the_safe(), seconds=30)
            assert findings() == set()
        assert about_the_safe() == [FIRING, RESOLVED]
