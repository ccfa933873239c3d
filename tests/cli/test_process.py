"""The program as a process: closed pipes, Ctrl-C, terminals, and loaded modules."""

from __future__ import annotations

import os
import pty
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from tests.cli.world import TIMEOUT, Answer, World, finish, plain_environment, start
from tests.core.snapshot.archives import GENUINE
from tests.harness.process import SLOWER

from bao_backup.adapters.devserver import DevelopmentServer

#: A name for every fourth byte: more than a pipe holds.
MANY = 3000


def into_closed_pipe(*arguments: str) -> Answer:
    """Run it with a closed standard output."""
    reading, writing = os.pipe()
    os.close(reading)
    try:
        return finish(start(*arguments, stdout=writing))
    finally:
        os.close(writing)


@pytest.mark.parametrize("arguments", [["--help"], ["list"], ["inspect", str(GENUINE), "--keys"]])
def test_a_reader_that_went_away_is_no_error(world: World, arguments: list[str]) -> None:
    """`| head` causes no error message."""
    config = ["--config", str(world.config)] if arguments == ["list"] else []
    answer = into_closed_pipe(*arguments, *config)
    assert answer.code == 0
    assert "Traceback" not in answer.err
    assert "BrokenPipe" not in answer.err


def test_a_long_list_into_head(world: World) -> None:
    """The reader goes away in the middle."""
    for day in range(MANY):
        world.add(day, proven=False, body=b"-")
    process = start("list", "--config", str(world.config))
    assert process.stdout is not None
    assert process.stdout.readline().startswith("ID")
    process.stdout.close()
    assert finish(process).code == 0


def test_a_run_whose_answer_nobody_reads_ends_as_it_ends(world: World, server: DevelopmentServer) -> None:
    """Closed outputs do not change the result of a run."""
    config = ["--config", str(world.config)]
    assert into_closed_pipe("backup", *config).code == 0
    assert len(world.files()) == 2
    reading, writing = os.pipe()
    os.close(reading)
    assert finish(start("backup", *config, stdout=writing, stderr=writing)).code == 0
    assert len(world.files()) == 4
    world.set_token("s.wrong")
    assert finish(start("backup", *config, stdout=writing, stderr=writing)).code == 2
    os.close(writing)
    assert server.cluster.active is not None


@pytest.mark.parametrize("closed", [1, 2])
def test_a_stream_that_is_closed_from_the_start(world: World, closed: int) -> None:
    """As some service managers and cron jobs start programs."""
    world.add(0)
    command = [sys.executable, "-m", "bao_backup", "list", "--config", str(world.config)]
    shell = ["sh", "-c", f'exec "$@" {closed}>&-', "sh", *command]
    done = subprocess.run(
        shell, env=plain_environment(), capture_output=True, text=True, timeout=60 * SLOWER, check=False
    )
    assert done.returncode == 0
    assert (done.stdout == "") == (closed == 1)
    assert (done.stderr == "") == (closed == 2)


@pytest.mark.system
def test_an_answer_that_cannot_be_written_is_told(world: World) -> None:
    """On a full disk, a script must not use an incomplete answer."""
    world.add(0)
    with Path("/dev/full").open("w") as full:
        answer = finish(start("list", "--config", str(world.config), stdout=full))
    assert answer.code == 8
    assert "write to standard output: no space left on device" in answer.error_line


def test_ctrl_c_while_it_waits_for_a_leader(world: World) -> None:
    """A line, and exit code 7."""
    with socket.socket() as listening:  # bound, and answering nobody
        listening.bind(("127.0.0.1", 0))
        world.spec["connection"] = {"addresses": [f"http://127.0.0.1:{listening.getsockname()[1]}"]}
        world.configure()
        process = start("backup", "--config", str(world.config))
        assert process.stderr is not None
        assert process.stderr.readline().startswith("waiting for a leader: ")
        process.send_signal(signal.SIGINT)
        answer = finish(process)
    assert (answer.code, answer.out) == (7, "")
    assert answer.error_line.startswith("bao-backup: Interrupted: cannot finish the run: ended by SIGINT")
    assert world.files() == set()


@pytest.mark.parametrize("name", ["list", "backup"])
def test_ctrl_c_while_a_store_does_not_answer(world: World, name: str) -> None:
    """The program ends even while the storage library is busy for minutes."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(TIMEOUT)
        endpoint = f"http://127.0.0.1:{silent.getsockname()[1]}"
        s3 = {"provider": "s3", "bucket": "b", "endpoint": endpoint}
        world.configure(world.document(target={**s3, "credentialsSecretRef": {"name": "keys"}}))
        keys = world.folder / "secrets" / "keys"
        keys.mkdir()
        (keys / "accessKeyId").write_text("id")
        (keys / "secretAccessKey").write_text("key")
        process = start(name, "--config", str(world.config))
        connection, _ = silent.accept()
        with connection:
            connection.recv(1)  # the request is under way
            process.send_signal(signal.SIGINT)
            answer = finish(process)
    assert (answer.code, answer.out) == (7, "")
    assert answer.error_line.startswith("bao-backup: Interrupted: cannot finish the run: ended by SIGINT; ")


def on_terminal(columns: int, *arguments: str) -> tuple[int, str]:
    """Run it on a terminal of this width. Returns the exit code and the lines on the screen."""
    ours, theirs = pty.openpty()
    environment = plain_environment(COLUMNS=str(columns), TERM="xterm")
    process = start(*arguments, environment=environment, stdout=theirs, stderr=theirs, stdin=theirs)
    os.close(theirs)
    shown = b""
    while True:
        try:
            part = os.read(ours, 65536)
        except OSError:  # the other side is closed
            break
        if not part:
            break
        shown += part
    os.close(ours)
    return process.wait(60 * SLOWER), shown.decode()


@pytest.mark.parametrize("columns", [40, 80, 300])
def test_nothing_is_cut_however_narrow_the_terminal(world: World, columns: int) -> None:
    """The ID can be copied into a command. The key is shown where it fits."""
    key = world.add(0)
    code, shown = on_terminal(columns, "list", "--config", str(world.config))
    assert code == 0
    copied = shown.splitlines()[1].split()[0]
    assert (copied, key in shown) == (key.removesuffix(".snap")[-8:], columns == 300)
    assert key in finish(start("show", "--config", str(world.config), copied)).out
    assert "STATE" in shown
    assert "…" not in shown


def test_a_terminal_shows_how_much_remains(world: World) -> None:
    """The size of a stored backup is known."""
    world.add(0)
    code, shown = on_terminal(120, "verify", "--config", str(world.config), "latest")
    assert code == 0
    assert "100%" in shown


@pytest.mark.parametrize("columns", [40, 300])
def test_a_terminal_shows_progress_and_then_the_answer(
    world: World, server: DevelopmentServer, columns: int
) -> None:
    """Messages and the key stay readable."""
    code, shown = on_terminal(columns, "backup", "--config", str(world.config))
    assert code == 0
    assert f"the leader is {server.address}" in shown
    (key,) = (name for name in world.files() if name.endswith(".snap"))
    assert f"{key}\r\n" in shown
