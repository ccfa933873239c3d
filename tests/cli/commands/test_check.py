"""`bao-backup check`: its lines, exit codes, and settings."""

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

#: The checks of bucket settings, which a folder does not have.
OF_BUCKETS = {"versioning", "lock", "lifecycle", "uploads", "encryption"}


def states(answer: Any) -> dict[str, str]:
    """Return the state of each check by name, except for the checks of bucket settings."""
    return {line["name"]: line["state"] for line in answer["lines"] if line["name"] not in OF_BUCKETS}


@pytest.mark.usefixtures("server")
def test_check_passes_with_a_working_server_and_folder_and_leaves_no_files(
    command: Command, world: World
) -> None:
    answer = command("check", "--output", "json")
    assert answer.code == answer.json["exitCode"] == 0
    assert set(states(answer.json).values()) == {"Passed"}
    assert (answer.json["namespace"], answer.json["name"]) == ("default", "prod")
    for line in answer.json["lines"]:
        assert set(line) == {"name", "state", "words", "remedy", "reason", "exitCode"}
    assert world.files() == set()
    assert answer.err.endswith("17 passed, 0 failed, 0 not permitted, 5 skipped\n")


def test_check_prints_a_remedy_below_a_failure_and_exits_with_the_first_failures_code(
    command: Command, world: World
) -> None:
    """Both the server and the folder are missing here, and the server is checked first."""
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


@pytest.mark.usefixtures("server")
def test_a_wrong_token_fails_the_snapshot_check_with_exit_2_and_is_not_printed(
    command: Command, world: World
) -> None:
    world.set_token("hvs.nobody")
    answer = command("check", "--output", "json")
    assert answer.code == 2
    assert states(answer.json)["snapshot"] == "Failed"
    (login,) = (line["words"] for line in answer.json["lines"] if line["name"] == "login")
    assert "accepts" not in login  # a token is not validated until it is used
    assert "hvs.nobody" not in answer.out + answer.err
    assert answer.err.splitlines()[-1].startswith("to fix snapshot: replace the token, which may be expired")


@pytest.mark.usefixtures("server")
def test_a_missing_token_file_fails_the_login_check_but_not_the_write_check(
    command: Command, world: World
) -> None:
    (world.folder / "secrets" / "token" / "token").unlink()
    answer = command("check", "--output", "json")
    assert answer.code == 2
    assert states(answer.json)["login"] == "Failed"
    assert states(answer.json)["write"] == "Passed"


def test_a_missing_secondary_target_fails_the_copies_check_with_exit_5(
    command: Command, world: World, server: DevelopmentServer
) -> None:
    """Otherwise the problem would first appear during the nightly copy."""
    elsewhere = {"provider": "file", "path": str(world.folder / "elsewhere")}
    world.spec["connection"] = {"addresses": [server.address]}
    world.configure(world.document(copy={"schedule": "@daily", "target": elsewhere}))
    answer = command("check", "--output", "json")
    wrong = {line["name"]: line["words"] for line in answer.json["lines"] if line["state"] == "Failed"}
    assert list(wrong) == ["copies"]
    assert str(world.folder / "elsewhere") in wrong["copies"]
    assert answer.code == 5


def test_check_with_only_a_target_tests_the_store_and_skips_the_server(
    command: Command, world: World
) -> None:
    """The cluster does not need to have backups yet."""
    url = f"file://{world.target}"
    answer = command("check", "--target", url, "--cluster", "team/new", "--output", "json", config=None)
    assert answer.code == 0
    found = states(answer.json)
    assert {found[name] for name in ("leader", "login", "snapshot", "nextSlot")} == {"Skipped"}
    assert {found[name] for name in ("write", "read", "list", "delete")} == {"Passed"}
    assert (world.target / "team" / "new").is_dir()


def test_without_a_document_check_uses_bao_addr_and_the_same_folder_as_backup(
    command: Command, world: World, server: DevelopmentServer, monkeypatch: pytest.MonkeyPatch
) -> None:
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
def test_check_with_missing_or_invalid_options_exits_1_without_a_report(
    command: Command, arguments: tuple[str, ...], why: str
) -> None:
    answer = command("check", *arguments, config=None)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line


def test_check_requires_the_cluster_option_when_the_file_has_several_clusters(
    command: Command, world: World
) -> None:
    world.configure(world.document(), world.document("other"))
    assert "name one with --cluster" in command("check").error_line
    answer = command("check", "--cluster", "other", "--output", "json")
    assert answer.json["name"] == "other"


def test_check_of_a_suspended_cluster_reports_that_there_is_no_next_slot(
    command: Command, world: World
) -> None:
    world.configure(world.document(suspend=True))
    (line,) = (x for x in command("check", "--output", "json").json["lines"] if x["name"] == "nextSlot")
    assert line["words"].startswith("none, because spec.backup.suspend is true")


def test_probe_files_left_by_a_killed_check_are_not_listed_as_backups(command: Command, world: World) -> None:
    for key in probe_keys("default/prod", 5):
        (world.target / key).parent.mkdir(parents=True, exist_ok=True)
        (world.target / key).write_text("x")
    assert command("list", "--output", "json").json["backups"] == []


@pytest.mark.usefixtures("server")
def test_as_a_job_check_reads_its_settings_from_the_environment_and_writes_a_result(
    world: World, tmp_path: Path
) -> None:
    """A Job has no schedule, so the check of the next slot is skipped."""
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


def test_sigterm_during_the_wait_for_a_leader_exits_7_with_an_interrupted_result(
    world: World, tmp_path: Path
) -> None:
    """`check` receives the signal. It prints no table, and leaves no files in the store."""
    file = tmp_path / "result.json"
    process = start("check", "--config", str(world.config), "--wait", "300", "--result", str(file))
    assert process.stderr is not None
    while "waiting for a leader" not in process.stderr.readline():
        assert process.poll() is None
    process.send_signal(signal.SIGTERM)
    out, err = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 7, err
    assert out == ""  # no check has finished, and an empty table is omitted
    result = decode_result(file.read_bytes())
    assert result is not None
    assert (result.reason, result.exit_code) == ("Interrupted", 7)
    assert world.files() == set()


def test_a_failed_check_writes_a_result_file_even_if_the_document_is_invalid(
    command: Command, world: World, tmp_path: Path
) -> None:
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
def test_the_kubernetes_option_conflicts_with_config_but_its_variable_is_ignored(
    command: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`check --kubernetes` exits 1 with --config.

    BAO_BACKUP_KUBERNETES is set for other commands, and must not change the check of a server.
    """
    both = command("check", "--kubernetes")
    assert (both.code, both.out) == (1, "")
    assert "--config is for checking the server and the store" in both.error_line
    monkeypatch.setenv("BAO_BACKUP_KUBERNETES", "true")
    assert states(command("check", "--output", "json").json)["snapshot"] == "Passed"
