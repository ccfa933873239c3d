"""`bao-backup check`: its lines, exit codes, and settings."""

from __future__ import annotations

import json
import signal
from pathlib import Path
from typing import Any

import pytest
from tests.cli.conftest import Command
from tests.cli.world import TIMEOUT, World, plain_environment, start

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.environment import to_environment
from bao_backup.core.run.result import decode_result
from bao_backup.core.storage.objects import probe_keys

#: What a folder does not tell of itself.
OF_BUCKETS = {"versioning", "lock", "lifecycle", "uploads", "encryption"}


def states(answer: Any) -> dict[str, str]:
    """Name and state of each line that is not about buckets alone."""
    return {line["name"]: line["state"] for line in answer["lines"] if line["name"] not in OF_BUCKETS}


def test_all_is_well(command: Command, world: World, server: DevelopmentServer) -> None:
    """With the development server and a folder, all lines pass, and nothing is left."""
    assert server.address
    answer = command("check", "--output", "json")
    assert answer.code == answer.json["exitCode"] == 0
    assert set(states(answer.json).values()) == {"Passed"}
    assert (answer.json["namespace"], answer.json["name"]) == ("default", "prod")
    for line in answer.json["lines"]:
        assert set(line) == {"name", "state", "words", "remedy", "reason", "exitCode"}
    assert world.files() == set()
    assert answer.err.endswith("17 passed, 0 failed, 0 not permitted, 5 skipped\n")


def test_a_table_for_people(command: Command, world: World) -> None:
    """Each line with its state, the remedy below it; the exit code is that of the first that failed."""
    world.target.rmdir()
    answer = command("check", "--quiet")
    assert answer.code == 3
    lines = answer.out.splitlines()
    assert lines[0].split() == ["CHECK", "STATE", "DETAILS"]
    (number,) = (number for number, line in enumerate(lines) if line.startswith("leader "))
    assert "connection refused" in lines[number]
    assert lines[number + 1].strip().startswith("-> check that the cluster is running and unsealed")
    assert any("the folder does not exist" in line for line in lines)
    assert not answer.err


def test_a_wrong_token(command: Command, world: World, server: DevelopmentServer) -> None:
    """An unknown token is a failed login, and is never printed."""
    assert server.address
    world.set_token("hvs.nobody")
    answer = command("check", "--output", "json")
    assert answer.code == 2
    assert states(answer.json)["snapshot"] == "Failed"
    (login,) = (line["words"] for line in answer.json["lines"] if line["name"] == "login")
    assert "accepts" not in login  # a token is not asked about until it is used
    assert "hvs.nobody" not in answer.out + answer.err
    assert answer.err.splitlines()[-1].startswith("to fix snapshot: replace the token, which may be expired")


def test_no_secret(command: Command, world: World, server: DevelopmentServer) -> None:
    """A missing Secret is reported in the line of the login."""
    assert server.address
    (world.folder / "secrets" / "token" / "token").unlink()
    answer = command("check", "--output", "json")
    assert answer.code == 2
    assert states(answer.json)["login"] == "Failed"
    assert states(answer.json)["write"] == "Passed"


def test_a_second_target_that_is_missing(command: Command, world: World, server: DevelopmentServer) -> None:
    """Else the first copy would show it, in the night."""
    elsewhere = {"provider": "file", "path": str(world.folder / "elsewhere")}
    world.spec["connection"] = {"addresses": [server.address]}
    world.configure(world.document(copy={"schedule": "@daily", "target": elsewhere}))
    answer = command("check", "--output", "json")
    wrong = {line["name"]: line["words"] for line in answer.json["lines"] if line["state"] == "Failed"}
    assert list(wrong) == ["copies"]
    assert str(world.folder / "elsewhere") in wrong["copies"]
    assert answer.code == 5


def test_a_target_alone(command: Command, world: World) -> None:
    """Without a document the store alone is tried, for a cluster that need not have backups yet."""
    url = f"file://{world.target}"
    answer = command("check", "--target", url, "--cluster", "team/new", "--output", "json", config=None)
    assert answer.code == 0
    found = states(answer.json)
    assert {found[name] for name in ("leader", "login", "snapshot", "nextSlot")} == {"Skipped"}
    assert {found[name] for name in ("write", "read", "list", "delete")} == {"Passed"}
    assert (world.target / "team" / "new").is_dir()


def test_the_backup_that_a_check_is_for(
    command: Command, world: World, server: DevelopmentServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With the same options, `check` tries the server and the folder that `backup` then uses."""
    monkeypatch.setenv("BAO_ADDR", server.address)
    monkeypatch.setenv("BAO_TOKEN", server.cluster.root_token)
    options = ("--target", f"file://{world.target}", "--output", "json")
    checked = command("check", *options, config=None)
    assert checked.code == 0
    assert f"address: {server.address}, from BAO_ADDR" in checked.err
    cluster = f"{checked.json['namespace']}/{checked.json['name']}"
    assert command("backup", *options, config=None).json["key"].startswith(f"{cluster}/")


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        (("--credentials", "x"), "--credentials needs --target"),
        ((), "--config is missing, and BAO_BACKUP_CONFIG is not set"),
        (("--wait", "-1", "--target", "file:///tmp"), "-1"),
    ],
)
def test_options_that_name_nothing(command: Command, arguments: tuple[str, ...], why: str) -> None:
    """Wrong options are an error, and nothing is tested."""
    answer = command("check", *arguments, config=None)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line


def test_of_several_clusters_one_is_named(command: Command, world: World) -> None:
    """As for each command."""
    world.configure(world.document(), world.document("other"))
    assert "name one with --cluster" in command("check").error_line
    answer = command("check", "--cluster", "other", "--output", "json")
    assert answer.json["name"] == "other"


def test_suspended(command: Command, world: World) -> None:
    """The output says that no slot will start."""
    world.configure(world.document(suspend=True))
    (line,) = (x for x in command("check", "--output", "json").json["lines"] if x["name"] == "nextSlot")
    assert line["words"].startswith("none, because spec.backup.suspend is true")


def test_leftovers_are_never_listed(command: Command, world: World) -> None:
    """The probes of a killed check are not backups for any command."""
    for key in probe_keys("default/prod", 5):
        (world.target / key).parent.mkdir(parents=True, exist_ok=True)
        (world.target / key).write_text("x")
    assert command("list", "--output", "json").json["backups"] == []


def test_as_a_job(world: World, server: DevelopmentServer, tmp_path: Path) -> None:
    """In a Job, the environment has the settings, the result goes into a file, and there is no schedule."""
    assert server.address
    settings = settings_from_document(
        parse_cluster(world.document(), strict=True), str(world.folder / "secrets")
    )
    variables = {**to_environment(settings), "BACKUP_RESULT_PATH": str(tmp_path / "result.json")}
    process = start("check", "--output", "json", environment=plain_environment(**variables))
    out, err = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0, err
    assert states(json.loads(out))["nextSlot"] == "Skipped"
    result = decode_result((tmp_path / "result.json").read_bytes())
    assert result is not None
    assert (result.outcome, result.reason) == ("Succeeded", "ConfigurationProven")


def test_a_signal_while_it_waits(world: World, tmp_path: Path) -> None:
    """The check ends soon. Its result has the lines so far, and the signal."""
    file = tmp_path / "result.json"
    process = start("check", "--config", str(world.config), "--wait", "300", "--result", str(file))
    assert process.stderr is not None
    while "waiting for a leader" not in process.stderr.readline():
        assert process.poll() is None
    process.send_signal(signal.SIGTERM)
    out, err = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 7, err
    assert out == ""  # no check has ended, and a table without rows is left out
    result = decode_result(file.read_bytes())
    assert result is not None
    assert (result.reason, result.exit_code) == ("Interrupted", 7)
    assert world.files() == set()


def test_a_result_of_a_failure(command: Command, world: World, tmp_path: Path) -> None:
    """The result has all failures with their remedies, also if the check could not start."""
    file = tmp_path / "result.json"
    assert command("check", "--result", str(file)).code == 3
    result = decode_result(file.read_bytes())
    assert result is not None
    assert (result.outcome, result.reason, result.exit_code) == ("Failed", "NoLeader", 3)
    assert result.message.startswith("leader: cannot find the active node of the cluster: ")
    world.config.write_text("kind: [")
    assert command("check", "--result", str(file)).code == 1
    result = decode_result(file.read_bytes())
    assert result is not None
    assert result.exit_code == 1


@pytest.mark.usefixtures("server")
def test_kubernetes_or_this_machine(command: Command, monkeypatch: pytest.MonkeyPatch) -> None:
    """Both as options are an error. The variable that other commands read changes no check of a server."""
    both = command("check", "--kubernetes")
    assert (both.code, both.out) == (1, "")
    assert "--config is for checking the server and the store" in both.error_line
    monkeypatch.setenv("BAO_BACKUP_KUBERNETES", "true")
    assert states(command("check", "--output", "json").json)["snapshot"] == "Passed"
