"""`backup`: one run, against a server in this process and a folder."""

from __future__ import annotations

import json
import os
import pty
import time
from contextlib import closing, suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.cli.conftest import Command, move_to_closed_port
from tests.cli.world import World, both, finish, start

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.errors.base import InternalError
from bao_backup.core.run.result import decode_result
from bao_backup.core.run.settings import RunSettings
from bao_backup.executor.targets.backup import TargetLog, run_backups
from bao_backup.terminal.progress import LogReporter


def test_a_good_run(command: Command, world: World, server: DevelopmentServer) -> None:
    """Standard output has key, size and digest. Progress goes to standard error."""
    answer = command("backup")
    assert answer.code == 0
    key, what = answer.out.splitlines()
    assert parse_key(key, "default/prod") is not None
    assert "sha256" in what
    assert world.files() == both(key)
    assert f"the leader is {server.address}" in answer.err


@pytest.fixture
def state(world: World) -> Path:
    """The folder of a manager that knows the cluster."""
    folder = world.folder / "manager"
    folder.mkdir()
    with closing(Database(folder / DATABASE_FILE)) as database:
        ClusterTable(database).put_document("default/prod", "default", "prod", json.dumps(world.document()))
    return folder


@pytest.mark.usefixtures("server")
def test_while_somebody_restores_no_backup_begins(
    command: Command, world: World, state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It would be one of half a restore; found by name, in the folder that is named or the usual one."""
    monkeypatch.setenv("STATE_DIRECTORY", str(state))
    overwritten = RestoreTarget("default", "prod", (), match_by_name=True)
    with RestoreLocks(state, overwritten).hold(datetime.now(UTC)):
        for more in ([], ["--state", str(state)]):
            answer = command("backup", *more)
            assert answer.code == 1
            assert f"process {os.getpid()} is restoring the cluster" in answer.error_line
        assert world.files() == set()
        assert command("backup", "--state", str(world.folder)).code == 0, "another manager's"
    assert command("backup", "--state", str(state)).code == 0


@pytest.mark.usefixtures("server")
def test_a_memory_that_cannot_be_read_hinders_no_backup(
    command: Command, state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An unreadable default folder is ignored. A given folder must be readable."""
    (state / DATABASE_FILE).write_bytes(b"no database" * 100)
    monkeypatch.setenv("STATE_DIRECTORY", str(state))
    answer = command("backup")
    assert answer.code == 0
    assert "warning: cannot check whether a restore into the cluster is running" in answer.err
    assert command("backup", "--state", str(state)).code == 1


@pytest.mark.usefixtures("server")
def test_a_document_from_standard_input(world: World) -> None:
    """`--config -`: its Secrets are in the folder `secrets` here."""
    with world.config.open(encoding="utf-8") as document:
        process = start("backup", "--config", "-", environment=dict(os.environ), stdin=document.fileno())
        answer = finish(process)
    assert answer.code == 0, answer.err
    assert len(world.files()) == 2


def first_line_of_a_wait(world: World) -> str:
    """What a backup that may wait for 7 minutes says first. A short wait could be over before it says so."""
    with start("backup", "--config", str(world.config), "--wait", "7m") as process:
        line = process.stderr.readline()
        process.kill()
    return line


def test_a_wrong_address_ends_it_at_once(command: Command, world: World, server: DevelopmentServer) -> None:
    """TLS spoken to a plain port gets no better by waiting, unless somebody asks for it."""
    world.spec["connection"] = {"addresses": [server.address.replace("http://", "https://")]}
    world.configure()
    answer = command("backup")
    assert answer.code == 3
    assert answer.error_line.startswith("bao-backup: WrongAddress:")
    assert "waiting for a leader" not in answer.err
    assert "waiting for a leader" in first_line_of_a_wait(world)


@pytest.mark.usefixtures("server")
def test_it_waits_for_a_leader_as_long_as_it_is_told(command: Command, world: World) -> None:
    """In place of five minutes."""
    move_to_closed_port(world)
    assert "(up to 420 s)" in first_line_of_a_wait(world)
    assert command("backup", "--wait", "500ms").code == 3
    answer = command("backup", "--wait", "0s")
    assert answer.code == 3
    assert "waiting for a leader" not in answer.err


@pytest.mark.parametrize("refused", [["backup"], ["restore", "--latest", "--yes"]], ids=" ".join)
@pytest.mark.usefixtures("server")
def test_a_person_is_soon_told_that_no_server_is_there(
    command: Command, world: World, refused: list[str]
) -> None:
    """At a terminal, refused connections end the run after 20 s. The line names the option for more."""
    assert command("backup").code == 0
    move_to_closed_port(world)
    ours, theirs = pty.openpty()
    started = time.monotonic()
    process = start(*refused, "--config", str(world.config), stdin=theirs, stderr=theirs)
    os.close(theirs)
    shown = ""
    with suppress(OSError):  # the other end is closed
        while data := os.read(ours, 65536):
            shown += data.decode()
    os.close(ours)
    assert finish(process).code == 3
    assert 20 <= time.monotonic() - started < 240
    assert "connection refused (up to 20 s; --wait DURATION changes this)" in shown


@pytest.mark.parametrize("wait", ["-1m", "soon"])
def test_a_wait_that_is_no_duration(command: Command, wait: str) -> None:
    """The text is named, and nothing is tried."""
    answer = command("backup", "--wait", wait)
    assert answer.code == 1
    assert wait in answer.error_line


@pytest.mark.usefixtures("server")
def test_quiet_says_nothing_while_it_works(command: Command) -> None:
    """Only the answer."""
    answer = command("backup", "--quiet")
    assert (answer.code, answer.err) == (0, "")


@pytest.mark.usefixtures("server")
def test_its_result_as_json_and_in_a_file(command: Command, tmp_path: Path) -> None:
    """Both are the same; a run by hand is Manual."""
    answer = command("backup", "--output", "json", "--result", "result.json")
    assert answer.code == 0
    assert (answer.json["outcome"], answer.json["trigger"]) == ("Succeeded", "Manual")
    assert json.loads((tmp_path / "result.json").read_bytes()) == answer.json


@pytest.mark.usefixtures("server")
def test_a_backup_before_an_upgrade(command: Command, world: World) -> None:
    """It has a class of its own: it replaces no ordinary backup, and later ones do not replace it."""
    world.configure(world.document(retention={"maxCount": 1}))
    ordinary = world.add(0)
    made = command("backup", "--class", "pre-upgrade", "--output", "json").json
    assert (parse_key(made["key"], "default/prod").kind, made["trigger"]) == ("pre-upgrade", "PreUpgrade")
    assert world.files() == both(ordinary, made["key"])
    later = command("backup").out.splitlines()[0]
    assert world.files() == both(later, made["key"])


@pytest.mark.usefixtures("server")
def test_retention_is_applied_at_its_end(command: Command, world: World) -> None:
    """Older backups are deleted, and the output says so."""
    world.configure(world.document(retention={"maxCount": 2}))
    for day in range(3):
        world.add(day)
    answer = command("backup")
    assert answer.code == 0
    assert "retention: 2 kept, 2 dropped" in answer.err
    assert len(world.files()) == 4


@pytest.mark.parametrize("output", ["table", "json"])
def test_a_failed_run(command: Command, world: World, server: DevelopmentServer, output: str) -> None:
    """One line on standard error and its exit code; with JSON its result on standard output."""
    world.set_token("s.wrong")
    answer = command("backup", "--output", output, "--result", "result.json")
    assert answer.code == 2
    assert answer.error_line.startswith(
        f"bao-backup: TokenUnknown: cannot take a snapshot of {server.address}"
    )
    assert "s.wrong" not in answer.err + answer.out
    assert json.loads((world.folder / "result.json").read_bytes())["exitCode"] == 2
    if output == "json":
        assert (answer.json["outcome"], answer.json["reason"]) == ("Failed", "TokenUnknown")
    else:
        assert answer.out == ""
    assert world.files() == set()


def test_a_wrong_configuration_has_a_result_too(command: Command, world: World) -> None:
    """A manager that waits for it learns why."""
    world.config.write_text("kind: [")
    answer = command("backup", "--output", "json", "--result", "result.json")
    assert answer.code == 1
    assert answer.json["reason"] == "InvalidConfiguration"
    assert json.loads((world.folder / "result.json").read_bytes()) == answer.json


def test_a_missing_token_is_a_failed_login(command: Command, world: World, server: DevelopmentServer) -> None:
    """The file that should have it is named."""
    token = world.folder / "secrets" / "token" / "token"
    token.unlink()
    answer = command("backup")
    assert answer.code == 2
    assert f"read the token from {token}: no such file or directory; create the file" in answer.error_line
    assert server.cluster.active is not None  # it was not the server's fault


def test_no_folder_for_the_result(command: Command, world: World, server: DevelopmentServer) -> None:
    """Without a place for the result, the run does not start."""
    answer = command("backup", "--result", "nowhere/result.json")
    assert (answer.code, answer.out) == (1, "")
    assert "write the result nowhere/result.json: the folder does not exist" in answer.error_line
    assert world.files() == set()
    assert server.address not in answer.err


@pytest.mark.system
@pytest.mark.usefixtures("server")
def test_a_result_that_cannot_be_written(command: Command, world: World) -> None:
    """The error contains the outcome of the run, and the backup stays."""
    answer = command("backup", "--result", "/dev/full")
    assert answer.code == 8
    assert "write the result /dev/full: no space left on device" in answer.error_line
    assert "the run itself ended with BackupSucceeded" in answer.error_line
    assert len(world.files()) == 2


def test_an_unforeseen_failure_is_a_result_too(tmp_path: Path) -> None:
    """The manager gets a result in every case. It does not quote unknown texts."""

    def load() -> RunSettings:
        raise LookupError("hvs.SECRET")

    file = tmp_path / "result.json"
    ended = run_backups(
        load,
        environment={},
        result_file=file,
        reporter=LogReporter(quiet=True),
        retry=None,
        targets=TargetLog(failed_before=tuple),
    )
    assert isinstance(ended.error, InternalError)
    assert (ended.result.exit_code, ended.result.reason) == (8, "InternalError")
    assert "SECRET" not in file.read_text()
    assert decode_result(file.read_bytes()) == ended.result
