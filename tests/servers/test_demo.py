"""Tests of the demo and the recorded session, which `make demo` and `make picture` run."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from demo.picture import rows_of
from demo.sessions import SESSIONS
from demo.stage import stage
from demo.terminal import Terminal
from tests.harness import client
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.project.tree import ROOT

pytestmark = pytest.mark.servers

DEMO = (sys.executable, "-m", "demo")
HEADING = re.compile(r"^\d\. .*", re.MULTILINE)


def test_the_demo_completes_its_four_steps_and_leaves_no_temporary_files(tmp_path: Path) -> None:
    """The demo runs on a real OpenBao.

    It ignores the user's own `VAULT_AGENT_ADDR`, `BAO_TOKEN` and `BAO_NAMESPACE`.
    """
    nobody = f"http://127.0.0.1:{free_ports(1)[0]}"
    of_user = {"VAULT_AGENT_ADDR": nobody, "BAO_TOKEN": "mine", "BAO_NAMESPACE": "mine"}
    variables = os.environ | of_user | {"TMPDIR": str(tmp_path)}
    done = subprocess.run(
        DEMO, cwd=ROOT, env=variables, capture_output=True, text=True, check=False, timeout=840
    )
    assert done.returncode == 0, done.stdout + done.stderr
    _, backups, folder, loss, recovery = HEADING.split(done.stdout)
    assert "RetentionApplied" in backups
    assert "2 restored" in folder
    assert loss.count("WARNING BackupFailing") == 1
    assert "--init" in recovery
    assert "correct-horse" in recovery.splitlines()
    assert (ROOT / recovery.split()[-1]).is_file()
    assert list(tmp_path.iterdir()) == []


def test_the_offline_demo_serves_its_page_rolls_back_and_keeps_its_files(tmp_path: Path) -> None:
    """Without a server binary the demo uses the stand-in server.

    With `--pause` it serves the status page while it waits, and with `--keep` its folder remains.
    """
    offline = {"BAO_BACKUP_SERVERS": str(tmp_path / "cache"), "PIP_NO_INDEX": "1", "TMPDIR": str(tmp_path)}
    log = tmp_path / "log"
    command = [*DEMO, "--pause", "--keep"]
    with (
        log.open("w") as output,
        subprocess.Popen(
            command, cwd=ROOT, env=os.environ | offline, stdin=subprocess.PIPE, stdout=output, stderr=output
        ) as demo,
    ):
        wait_until("the pause", lambda: "press Enter" in log.read_text(), seconds=90, log=log)
        page = re.search(r"Open (\S+),", log.read_text())[1]
        assert client.request("GET", page).status == 200
        demo.communicate(b"\n", timeout=400)
    assert demo.returncode == 0, log.read_text()
    introduction, _, roll_back = HEADING.split(log.read_text())
    assert "left out" in introduction
    assert "correct-horse" in roll_back.partition("oops")[2]
    [kept] = tmp_path.glob("bao-backup-demo-*")
    assert str(kept) in roll_back
    assert list(kept.rglob("*.snap"))


def test_a_wrong_result_or_a_failed_command_aborts_the_demo(tmp_path: Path) -> None:
    terminal = Terminal(tmp_path)
    with pytest.raises(SystemExit, match="expected 2, found 3"):
        terminal.check("Two are kept.", found=3, expected=2)
    with pytest.raises(SystemExit, match="exit code 1"):
        terminal.run("false")


def test_a_recorded_session_shows_real_output_without_the_temporary_path(tmp_path: Path) -> None:
    """The terminal session for the documentation's picture is recorded on a real OpenBao.

    The server's address is replaced by an example.
    """
    with stage(tmp_path) as place:
        rows = rows_of(SESSIONS["session"], place)
    shown = "\n".join(row.plain for row in rows)
    assert "the leader is https://vault-0.example:8200" in shown
    assert "1 verified, 0 adopted, 0 failed" in shown
    assert str(tmp_path) not in shown
