"""Tests of the random server pauses that are used to provoke race conditions."""

import sys
from pathlib import Path

import pytest
from tests.harness.pauses import Pauser
from tests.harness.process import ServerProcess, wait_until

pytestmark = pytest.mark.system


@pytest.fixture
def server(tmp_path):
    """A process that only sleeps."""
    command = [sys.executable, "-c", "import time; time.sleep(600)"]
    with ServerProcess("sleeper", command, log=tmp_path / "log") as process:
        yield process


def is_paused(server):
    """Return whether the process is stopped by a signal."""
    return Path(f"/proc/{server.pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"


def test_the_pauser_repeatedly_pauses_and_resumes_a_server_and_logs_each_pause(server):
    pauser = Pauser("seed", seconds=0.1, gaps=(0.05, 0.1))
    pauser.servers.append(server)
    with pauser:
        for _ in range(2):
            wait_until("a pause", lambda: is_paused(server), seconds=10, every=0.01)
            wait_until("its end", lambda: not is_paused(server), seconds=10, every=0.01)
    assert server.log.read_text().count("paused by the tests") == pauser.count >= 2


def test_stopping_the_pauser_during_a_pause_resumes_the_server(server):
    pauser = Pauser("seed", seconds=600, gaps=(0, 0))
    pauser.servers += [server] * 20  # so that the first pause picks it
    with pauser:
        wait_until("a pause", lambda: is_paused(server), seconds=10)
    assert not is_paused(server)


def test_a_server_can_be_killed_in_a_pause_and_is_not_paused_afterwards(server):
    """Tests may kill a node at any time."""
    with server.paused() as was_running:
        assert was_running
        server.kill()
    with server.paused() as was_running:
        assert not was_running
