"""`backup`: a single run, from an in-process server into a folder."""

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
from bao_backup.core.run.settings import Audience, RunSettings
from bao_backup.executor.targets.backup import TargetLog, run_backups
from bao_backup.terminal.progress import LogReporter


def test_a_successful_backup_prints_key_and_digest_to_stdout_and_progress_to_stderr(
    command: Command, world: World, server: DevelopmentServer
) -> None:
    answer = command("backup")
    assert answer.code == 0
    key, what = answer.out.splitlines()
    assert parse_key(key, "default/prod") is not None
    assert "sha256" in what
    assert world.files() == both(key)
    assert f"the leader is {server.address}" in answer.err


@pytest.fixture
def state(world: World) -> Path:
    """The state directory of a manager that knows the cluster."""
    folder = world.folder / "manager"
    folder.mkdir()
    with closing(Database(folder / DATABASE_FILE)) as database:
        ClusterTable(database).put_document("default/prod", "default", "prod", json.dumps(world.document()))
    return folder


@pytest.mark.usefixtures("server")
def test_backup_exits_1_while_a_restore_holds_the_clusters_lock(
    command: Command, world: World, state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The backup would capture a half-finished restore.

    The lock is found by the cluster's name, in the state directory from --state or in the default one.
    """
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
def test_a_corrupt_state_database_only_warns_unless_its_directory_was_named(
    command: Command, state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The backup continues if the directory is the default one. With --state, it exits 1."""
    (state / DATABASE_FILE).write_bytes(b"no database" * 100)
    monkeypatch.setenv("STATE_DIRECTORY", str(state))
    answer = command("backup")
    assert answer.code == 0
    assert "warning: cannot check whether a restore into the cluster is running" in answer.err
    assert command("backup", "--state", str(state)).code == 1


@pytest.mark.usefixtures("server")
def test_backup_reads_its_document_from_stdin(world: World) -> None:
    """With `--config -`, the Secrets are in the `secrets` folder of the working directory."""
    with world.config.open(encoding="utf-8") as document:
        process = start("backup", "--config", "-", environment=dict(os.environ), stdin=document.fileno())
        answer = finish(process)
    assert answer.code == 0, answer.err
    assert len(world.files()) == 2


def first_line_of_a_wait(world: World) -> str:
    """Return the first line of stderr from `backup --wait 7m`. A short wait could end before it is logged."""
    with start("backup", "--config", str(world.config), "--wait", "7m") as process:
        line = process.stderr.readline()
        process.kill()
    return line


def test_https_to_a_plain_http_port_exits_3_without_waiting_unless_wait_is_given(
    command: Command, world: World, server: DevelopmentServer
) -> None:
    """`backup` does not wait for a leader by default, because waiting cannot fix a wrong address."""
    world.spec["connection"] = {"addresses": [server.address.replace("http://", "https://")]}
    world.configure()
    answer = command("backup")
    assert answer.code == 3
    assert answer.error_line.startswith("bao-backup: WrongAddress:")
    assert "waiting for a leader" not in answer.err
    assert "waiting for a leader" in first_line_of_a_wait(world)


@pytest.mark.usefixtures("server")
def test_the_wait_option_sets_how_long_backup_waits_for_a_leader(command: Command, world: World) -> None:
    """When the time is up, the command exits 3. With `--wait 0s`, it does not wait at all."""
    move_to_closed_port(world)
    assert "(up to 420 s)" in first_line_of_a_wait(world)
    assert command("backup", "--wait", "500ms").code == 3
    answer = command("backup", "--wait", "0s")
    assert answer.code == 3
    assert "waiting for a leader" not in answer.err


@pytest.mark.parametrize("refused", [["backup"], ["restore", "--latest", "--yes"]], ids=" ".join)
@pytest.mark.usefixtures("server")
def test_at_a_terminal_refused_connections_exit_3_after_a_20_second_wait(
    command: Command, world: World, refused: list[str]
) -> None:
    """This applies to `backup` and `restore`. The message names --wait, for users who want to wait longer."""
    assert command("backup").code == 0
    move_to_closed_port(world)
    ours, theirs = pty.openpty()
    started = time.monotonic()
    process = start(*refused, "--config", str(world.config), stdin=theirs, stderr=theirs)
    os.close(theirs)
    shown = ""
    with suppress(OSError):  # raised once the child has closed its end
        while data := os.read(ours, 65536):
            shown += data.decode()
    os.close(ours)
    assert finish(process).code == 3
    assert 20 <= time.monotonic() - started < 240
    assert "connection refused (up to 20 s; --wait DURATION changes this)" in shown


@pytest.mark.parametrize("wait", ["-1m", "soon"])
def test_an_invalid_wait_duration_exits_1_and_is_quoted_in_the_error(command: Command, wait: str) -> None:
    """`backup --wait` is given a negative duration, or a word that is not a duration."""
    answer = command("backup", "--wait", wait)
    assert answer.code == 1
    assert wait in answer.error_line


@pytest.mark.usefixtures("server")
def test_a_quiet_backup_writes_nothing_to_stderr(command: Command) -> None:
    answer = command("backup", "--quiet")
    assert (answer.code, answer.err) == (0, "")


@pytest.mark.usefixtures("server")
def test_backup_prints_the_same_json_as_its_result_file_with_a_manual_trigger(
    command: Command, tmp_path: Path
) -> None:
    answer = command("backup", "--output", "json", "--result", "result.json")
    assert answer.code == 0
    assert (answer.json["outcome"], answer.json["trigger"]) == ("Succeeded", "Manual")
    assert json.loads((tmp_path / "result.json").read_bytes()) == answer.json


@pytest.mark.usefixtures("server")
def test_pre_upgrade_and_ordinary_backups_do_not_displace_each_other_in_retention(
    command: Command, world: World
) -> None:
    world.configure(world.document(retention={"maxCount": 1}))
    ordinary = world.add(0)
    made = command("backup", "--class", "pre-upgrade", "--output", "json").json
    assert (parse_key(made["key"], "default/prod").kind, made["trigger"]) == ("pre-upgrade", "PreUpgrade")
    assert world.files() == both(ordinary, made["key"])
    later = command("backup").out.splitlines()[0]
    assert world.files() == both(later, made["key"])


@pytest.mark.usefixtures("server")
def test_backup_applies_retention_and_reports_the_kept_and_dropped_counts(
    command: Command, world: World
) -> None:
    world.configure(world.document(retention={"maxCount": 2}))
    for day in range(3):
        world.add(day)
    answer = command("backup")
    assert answer.code == 0
    assert "retention: 2 kept, 2 dropped" in answer.err
    assert len(world.files()) == 4


@pytest.mark.parametrize("output", ["table", "json"])
def test_a_wrong_token_exits_2_with_one_error_line_and_a_result_file(
    command: Command, world: World, server: DevelopmentServer, output: str
) -> None:
    """`backup` does not print the token. With JSON output, the result is also on stdout."""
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


def test_invalid_yaml_exits_1_and_still_writes_a_result(command: Command, world: World) -> None:
    """A manager that waits for the result of `backup` learns that the document is invalid."""
    world.config.write_text("kind: [")
    answer = command("backup", "--output", "json", "--result", "result.json")
    assert answer.code == 1
    assert answer.json["reason"] == "InvalidConfiguration"
    assert json.loads((world.folder / "result.json").read_bytes()) == answer.json


@pytest.mark.usefixtures("server")
def test_backup_with_a_missing_token_file_exits_2_and_names_the_path(command: Command, world: World) -> None:
    token = world.folder / "secrets" / "token" / "token"
    token.unlink()
    answer = command("backup")
    assert answer.code == 2
    assert f"read the token from {token}: no such file or directory; create the file" in answer.error_line


def test_a_missing_folder_for_the_result_file_exits_1_before_the_backup_starts(
    command: Command, world: World, server: DevelopmentServer
) -> None:
    answer = command("backup", "--result", "nowhere/result.json")
    assert (answer.code, answer.out) == (1, "")
    assert "write the result nowhere/result.json: the folder does not exist" in answer.error_line
    assert world.files() == set()
    assert server.address not in answer.err


@pytest.mark.system
@pytest.mark.usefixtures("server")
def test_a_failed_write_of_the_result_exits_8_and_keeps_the_backup(command: Command, world: World) -> None:
    """The error line gives the outcome of the run itself."""
    answer = command("backup", "--result", "/dev/full")
    assert answer.code == 8
    assert "write the result /dev/full: no space left on device" in answer.error_line
    assert "the run itself ended with BackupSucceeded" in answer.error_line
    assert len(world.files()) == 2


def test_an_unexpected_exception_writes_an_internal_error_result_without_its_text(tmp_path: Path) -> None:
    """Loading the settings of a backup run raises the exception, whose text may contain a secret."""

    def load() -> RunSettings:
        raise LookupError("hvs.SECRET")

    file = tmp_path / "result.json"
    ended = run_backups(
        load,
        environment={},
        result_file=file,
        reporter=LogReporter(quiet=True),
        retry=None,
        targets=TargetLog(failed_before=tuple, audience=lambda: Audience.TERMINAL),
    )
    assert isinstance(ended.error, InternalError)
    assert (ended.result.exit_code, ended.result.reason) == (8, "InternalError")
    assert "SECRET" not in file.read_text()
    assert decode_result(file.read_bytes()) == ended.result
