"""The pauses with which races are hunted."""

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
    """Whether a signal has stopped it."""
    return Path(f"/proc/{server.pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"


def test_a_server_is_paused_and_resumed_again_and_again(server):
    """Each pause is counted, and noted in the log."""
    pauser = Pauser("seed", seconds=0.1, gaps=(0.05, 0.1))
    pauser.servers.append(server)
    with pauser:
        for _ in range(2):
            wait_until("a pause", lambda: is_paused(server), seconds=10, every=0.01)
            wait_until("its end", lambda: not is_paused(server), seconds=10, every=0.01)
    assert server.log.read_text().count("paused by the tests") == pauser.count >= 2


def test_the_end_of_a_run_resumes_the_servers(server):
    """Also in the middle of a pause."""
    pauser = Pauser("seed", seconds=600, gaps=(0, 0))
    pauser.servers += [server] * 20  # so that the first pause picks it
    with pauser:
        wait_until("a pause", lambda: is_paused(server), seconds=10)
    assert not is_paused(server)


def test_a_server_can_be_killed_in_a_pause_and_is_not_paused_afterwards(server):
    """Tests kill nodes whenever they like."""
    with server.paused() as was_running:
        assert was_running
        server.kill()
    with server.paused() as was_running:
        assert not was_running
