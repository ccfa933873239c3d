"""Tests of how the harness starts, waits for and stops processes."""

import os
import signal
import socket
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from tests.harness import client
from tests.harness.errors import HarnessError, RequestError
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess, children_of, complete_lines, is_asleep, wait_until

FOREVER = "import time\nprint('up', flush=True)\ntime.sleep(600)"
STUBBORN = f"import signal\nsignal.signal(signal.SIGTERM, signal.SIG_IGN)\n{FOREVER}"


def python(code: str, tmp_path: Path) -> ServerProcess:
    """Return a server process that runs this Python code."""
    return ServerProcess("program", [sys.executable, "-c", code], log=tmp_path / "log")


def is_up(process: ServerProcess) -> bool:
    """Return whether the program has printed "up"."""
    return "up" in process.log.read_text()


def is_there(pid: int) -> bool:
    """Return whether a process with this pid exists and is not a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] != "Z"
    except FileNotFoundError, ProcessLookupError:
        return False


@pytest.mark.system
def test_a_server_process_starts_stops_and_can_be_started_again(tmp_path: Path) -> None:
    process = python(FOREVER, tmp_path)
    for _ in range(2):
        process.start()
        process.wait_ready(lambda: is_up(process), seconds=10)
        pid = process.pid
        assert is_there(pid)
        process.stop()
        assert not is_there(pid)
        assert not process.running


@pytest.mark.system
def test_stopping_a_server_ignores_eperm_from_killpg_only_on_macos(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On macOS, a signal to a group of zombies fails with EPERM. On Linux, that error is a real refusal."""

    def refuse(group: int, _number: int) -> None:
        assert not is_there(group)
        raise PermissionError

    monkeypatch.setattr(os, "killpg", refuse)
    process = python(FOREVER, tmp_path)
    process.start()
    with pytest.raises(PermissionError):
        process.stop()
    process.start()
    monkeypatch.setattr(sys, "platform", "darwin")
    process.stop()
    assert not process.running


def test_a_server_that_exits_while_starting_raises_with_the_end_of_its_log(tmp_path: Path) -> None:
    process = python("raise SystemExit('no such port')", tmp_path)
    process.start()
    with pytest.raises(HarnessError, match=r"ended while it started(.|\n)*no such port"):
        process.wait_ready(lambda: False, seconds=30)


def test_a_server_that_never_gets_ready_times_out_with_the_end_of_its_log(tmp_path: Path) -> None:
    with python(FOREVER, tmp_path) as process:
        wait_until("the program", lambda: is_up(process), seconds=10)
        with pytest.raises(HarnessError, match=r"not within 0.8 s(.|\n)*up"):
            process.wait_ready(lambda: False, seconds=0.2)


def test_wait_until_retries_after_a_failed_request_and_reports_it_on_timeout() -> None:
    answers = [RequestError("307"), "new", "old"]

    def probe() -> object:
        if isinstance(answer := answers.pop(0), RequestError):
            raise answer
        return answer

    wait_until("the old value", probe, equals="old", seconds=10, every=0.001)
    assert answers == []
    nobody = f"http://127.0.0.1:{free_ports(1)[0]}"
    with pytest.raises(HarnessError, match=f"not within .* last answer: GET {nobody}: .*refused"):
        wait_until("nobody", lambda: client.request("GET", nobody), seconds=0.01)


def test_wait_until_times_out_on_a_truthy_but_unequal_value_and_reports_it() -> None:
    with pytest.raises(HarnessError, match="last answer: 429"):
        wait_until("a leader", lambda: 429, equals=200, seconds=0.01)


@pytest.mark.parametrize("error", [AssertionError("a leak"), HarnessError("it has ended")])
def test_wait_until_propagates_errors_other_than_a_failed_request(error: Exception) -> None:
    """Such an error must not be hidden behind a timeout."""

    def probe() -> bool:
        raise error

    with pytest.raises(type(error)) as caught:
        wait_until("anything", probe, seconds=0.01)
    assert caught.value is error


@pytest.mark.system
def test_a_server_that_ignores_sigterm_is_killed_after_the_grace_period(tmp_path: Path) -> None:
    process = python(STUBBORN, tmp_path)
    process.start()
    process.wait_ready(lambda: is_up(process), seconds=10)
    pid = process.pid
    process.stop(grace=0.2)
    assert not is_there(pid)


@pytest.mark.system
def test_killing_a_server_also_kills_its_child_process(tmp_path: Path) -> None:
    code = "import subprocess, sys\n"
    code += f"subprocess.Popen([sys.executable, '-c', {FOREVER!r}]).wait()"
    process = python(code, tmp_path)
    process.start()
    process.wait_ready(lambda: is_up(process), seconds=10)
    [child] = children_of(process.pid)
    assert is_there(child)
    process.kill()
    wait_until("the child to end", lambda: not is_there(child), seconds=5)


@pytest.mark.system
def test_a_server_exits_when_the_process_that_started_it_is_killed(tmp_path: Path) -> None:
    code = f"""
import pathlib, sys, time
from tests.harness.process import ServerProcess
server = ServerProcess("s", [sys.executable, "-c", {FOREVER!r}], log=pathlib.Path({str(tmp_path / "log")!r}))
server.start()
print(server.pid, flush=True)
time.sleep(600)
"""
    root = str(Path(__file__).resolve().parents[3])
    command = [sys.executable, "-c", code]
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=root) as parent:
        assert parent.stdout is not None
        pid = int(parent.stdout.readline())
        assert is_there(pid)
        os.kill(parent.pid, signal.SIGKILL)
    wait_until("the server to end", lambda: not is_there(pid), seconds=5)


def test_a_server_outlives_the_thread_that_started_it(tmp_path: Path) -> None:
    process = python(FOREVER, tmp_path)
    thread = threading.Thread(target=process.start)
    thread.start()
    thread.join()
    process.wait_ready(lambda: is_up(process), seconds=10)
    assert process.running
    process.stop()


@pytest.mark.system
def test_is_asleep_is_true_for_a_sleeping_process_and_false_for_a_busy_one(tmp_path: Path) -> None:
    with (
        python(FOREVER, tmp_path / "a") as idle,
        python("print('up', flush=True)\nwhile 1: 0", tmp_path) as busy,
    ):
        wait_until("both", lambda: is_up(idle) and is_up(busy) and is_asleep(idle.pid), seconds=10)
        assert not is_asleep(busy.pid)


def test_complete_lines_omits_a_partly_written_last_line(tmp_path: Path) -> None:
    """The log is cut at every byte, including in the middle of a character."""
    lines = ['{"message": "first"}', '{"message": "größer"}']
    written = "".join(f"{line}\n" for line in lines).encode()
    for end in range(len(written) + 1):
        (tmp_path / "log").write_bytes(written[:end])
        assert complete_lines(tmp_path / "log") == lines[: written[:end].count(b"\n")]


def test_free_ports_are_distinct_and_can_be_listened_on() -> None:
    ports = free_ports(20)
    assert len(set(ports)) == 20
    for port in ports:
        socket.create_server(("127.0.0.1", port)).close()


def test_free_ports_gives_no_port_twice_within_or_across_processes() -> None:
    """This must hold although nobody listens on the ports yet."""
    ours = [*free_ports(200), *free_ports(200)]
    command = [sys.executable, "-c", "from tests.harness.ports import free_ports; print(*free_ports(400))"]
    printed = subprocess.check_output(command, cwd=Path(__file__).resolve().parents[3])
    assert len({*ours, *map(int, printed.split())}) == 800
