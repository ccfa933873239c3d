"""The runner that all tasks share writes a result that names the user, even after a signal."""

import json
import signal
import socket
import threading
import time
from pathlib import Path

import pytest
from tests.cli.world import TIMEOUT, finish, start

from bao_backup.adapters.audit_trail import current_user
from bao_backup.core.errors.base import DeadlineError
from bao_backup.executor.tasks.runner import TaskKind, run_task
from bao_backup.terminal.progress import LogReporter


def arguments_of(task, endpoint, folder):
    """Write credentials into `folder`, and return the command line of a task with a store at `endpoint`."""
    (folder / "keys").mkdir()
    (folder / "keys" / "accessKeyId").write_text("id")
    (folder / "keys" / "secretAccessKey").write_text("key")
    own = {"copy": ("--into", f"file://{folder}"), "prune": ("--max-count", "1")}.get(task, ())
    target = ("--target", f"s3://b?endpoint={endpoint}", "--credentials", str(folder / "keys"))
    return (task, *target, *own, "--result", str(folder / "result"))


def is_sigterm_held(pid):
    """Whether the process blocks or handles SIGTERM."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return (int(status["SigBlk"], 16) | int(status["SigCgt"], 16)) >> (signal.SIGTERM - 1) & 1


@pytest.mark.system
@pytest.mark.parametrize(
    ("task", "moment"),
    [
        ("scrub", "listing"),
        ("copy", "listing"),
        ("prune", "listing"),
        ("drill", "listing"),
        ("scrub", "loading"),
    ],
)
def test_sigterm_to_a_task_exits_7_and_writes_a_result_that_names_the_user(task, moment, tmp_path):
    """The signal arrives during start-up, or while the storage library waits for an unresponsive store."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(TIMEOUT)
        process = start(*arguments_of(task, f"http://127.0.0.1:{silent.getsockname()[1]}", tmp_path))
        if moment == "listing":
            with silent.accept()[0] as connection:
                connection.recv(1)
                process.send_signal(signal.SIGTERM)
                answer = finish(process)
        else:
            while process.poll() is None and not is_sigterm_held(process.pid):
                time.sleep(0.001)
            process.send_signal(signal.SIGTERM)
            answer = finish(process)
    result = json.loads((tmp_path / "result").read_text())
    assert (answer.code, result["exitCode"], result["reason"]) == (7, 7, "Interrupted")
    assert result["by"] == current_user()


def test_a_hanging_task_is_abandoned_at_its_deadline_as_deadline_exceeded(tmp_path):
    """The result file is written while the task still hangs."""
    released = threading.Event()
    hanging = TaskKind("hang", lambda *_: None, lambda *_: released.wait(), pytest.fail, grace=0.01)
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        with pytest.raises(DeadlineError) as caught:
            run_task(
                hanging, dict, read_timeout=lambda: 0.01, result_file=tmp_path / "r", reporter=LogReporter()
            )
    finally:
        released.set()
        for number, handler in before.items():
            signal.signal(number, handler)
    assert json.loads((tmp_path / "r").read_text())["reason"] == "DeadlineExceeded"
    assert caught.value.hint.startswith("raise --timeout")
