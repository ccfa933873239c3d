"""The program as a process: closed pipes, Ctrl-C, terminals, and loaded modules."""

import os
import pty
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from tests.cli.commands.test_verify import flip
from tests.cli.world import TIMEOUT, Answer, World, finish, plain_environment, start
from tests.core.snapshot.archives import GENUINE
from tests.harness.process import SLOWER

from bao_backup.adapters.devserver import DevelopmentServer

#: The list of this many backups is larger than a pipe's buffer.
MANY = 3000


def into_closed_pipe(*arguments: str) -> Answer:
    """Run the program with standard output on a pipe whose reader has closed it."""
    reading, writing = os.pipe()
    os.close(reading)
    try:
        return finish(start(*arguments, stdout=writing))
    finally:
        os.close(writing)


@pytest.mark.parametrize(
    "arguments",
    [
        ["--help"],
        ["-h"],
        ["--version"],
        ["secrets", "get", "--help"],
        ["list"],
        ["inspect", str(GENUINE), "--keys"],
    ],
)
def test_output_into_a_closed_pipe_exits_0_without_a_broken_pipe_error(
    world: World, arguments: list[str]
) -> None:
    """This is what happens with `| head`."""
    config = ["--config", str(world.config)] if arguments == ["list"] else []
    answer = into_closed_pipe(*arguments, *config)
    assert answer.code == 0
    assert "Traceback" not in answer.err
    assert "BrokenPipe" not in answer.err


def test_a_long_list_exits_0_when_the_reader_closes_the_pipe_after_one_line(world: World) -> None:
    for day in range(MANY):
        world.add(day, proven=False, body=b"-")
    process = start("list", "--config", str(world.config))
    assert process.stdout is not None
    assert process.stdout.readline().startswith("ID")
    process.stdout.close()
    assert finish(process).code == 0


@pytest.mark.usefixtures("server")
def test_closed_output_pipes_change_neither_a_backup_nor_its_exit_code(world: World) -> None:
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


@pytest.mark.parametrize("output", ["table", "json"])
def test_with_a_closed_pipe_verify_still_finds_damage_in_the_second_target(world, output):
    key = world.add(0)
    second = shutil.copytree(world.target, world.folder / "second")
    flip(second / key, -20)
    targets = [{"name": "second", "target": {"provider": "file", "path": str(second)}}]
    world.configure(world.document(secondaryTargets=targets))
    assert into_closed_pipe("verify", "--all", "--config", str(world.config), "-o", output).code == 6


def test_watching_ends_when_its_reader_leaves():
    program = (
        "from bao_backup.cli.commands.manager.status import poll_and_show, write_out;"
        "poll_and_show(str, write_out, str, interval=0, redraw=False)"
    )
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as pipe:
        done = subprocess.run([sys.executable, "-c", program], stdout=pipe, timeout=60 * SLOWER, check=False)
    assert done.returncode == 0


@pytest.mark.parametrize("closed", [1, 2])
def test_list_succeeds_when_started_with_stdout_or_stderr_closed(world: World, closed: int) -> None:
    """Some service managers and cron jobs start programs this way."""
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
def test_list_exits_8_and_reports_it_when_stdout_is_on_a_full_disk(world: World) -> None:
    """A script must not use incomplete output."""
    world.add(0)
    with Path("/dev/full").open("w") as full:
        answer = finish(start("list", "--config", str(world.config), stdout=full))
    assert answer.code == 8
    assert "write to standard output: no space left on device" in answer.error_line


def test_ctrl_c_while_a_backup_waits_for_a_leader_exits_7_and_stores_nothing(world: World) -> None:
    with socket.socket() as listening:  # bound, but not accepting connections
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
def test_ctrl_c_while_the_store_does_not_respond_exits_7(world: World, name: str) -> None:
    """The program must exit although the storage library would stay busy for minutes."""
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
    """Run the program on a terminal of this width, and return its exit code and output."""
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
def test_list_shows_the_key_only_at_a_wide_terminal_and_truncates_no_cell(world: World, columns: int) -> None:
    """The ID is complete at each width, and can be copied into a command."""
    key = world.add(0)
    code, shown = on_terminal(columns, "list", "--config", str(world.config))
    assert code == 0
    copied = shown.splitlines()[1].split()[0]
    assert (copied, key in shown) == (key.removesuffix(".snap")[-8:], columns == 300)
    assert key in finish(start("show", "--config", str(world.config), copied)).out
    assert "STATE" in shown
    assert "…" not in shown


def test_verify_at_a_terminal_shows_its_progress_as_a_percentage(world: World) -> None:
    """A percentage is possible because the size of a stored backup is known."""
    world.add(0)
    code, shown = on_terminal(120, "verify", "--config", str(world.config), "latest")
    assert code == 0
    assert "100%" in shown


@pytest.mark.parametrize("columns", [40, 300])
def test_backup_at_a_narrow_or_wide_terminal_prints_the_leader_and_key_unbroken(
    world: World, server: DevelopmentServer, columns: int
) -> None:
    code, shown = on_terminal(columns, "backup", "--config", str(world.config))
    assert code == 0
    assert f"the leader is {server.address}" in shown
    (key,) = (name for name in world.files() if name.endswith(".snap"))
    assert f"{key}\r\n" in shown
