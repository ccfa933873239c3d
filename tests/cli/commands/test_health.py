"""`health` as a monitoring plugin: one line of output, and the exit code 0, 1, 2 or 3."""

import json
import os
from datetime import UTC, datetime, timedelta

import pytest
from tests.cli.conftest import move_to_closed_port
from tests.cli.world import DAY, FIRST, RECORDS

from bao_backup.core.snapshot.writer import build_archive

HOUR = timedelta(hours=1)


@pytest.fixture
def add(world):
    """A function that stores a backup taken the given number of hours ago, and returns its file."""

    def store(hours):
        taken = datetime.now(UTC).replace(microsecond=0) - hours * HOUR
        file = world.target / world.add((taken - FIRST) / DAY, body=b"".join(build_archive(RECORDS)))
        # Simulate a store whose clock agrees with the run's.
        os.utime(file, (taken.timestamp(), taken.timestamp()))
        return file

    return store


@pytest.fixture
def health(world, command):
    """A function that runs `health` on the target's URL, with a maximum age of 26 hours."""
    return lambda *more: command(
        "health", "--target", f"file://{world.target}", "--max-age", "26h", *more, config=None
    )


def damage(file, command):
    """Flip a byte, and let `verify` record it."""
    body = bytearray(file.read_bytes())
    body[len(body) // 2] ^= 1
    file.write_bytes(body)
    assert command("verify", file.name).code == 6


FAULTS = {
    "damaged": (damage, 1),
    "no receipt": (lambda file, _: file.with_suffix(".snap.json").unlink(), 0),
    "not a receipt": (lambda file, _: file.with_suffix(".snap.json").write_text("{}"), 1),
    "cut off": (lambda file, _: file.write_bytes(file.read_bytes()[:-1]), 1),
    "lost": (lambda file, _: file.unlink(), 1),
}


def test_health_is_ok_for_a_backup_within_max_age_and_critical_for_an_older_one(add, health, command):
    add(25)
    answer = health()
    assert (answer.code, answer.out) == (0, "OK: 1 cluster without findings; last backup 1d 1h ago\n")
    assert command("health", "--max-age", "26h").code == 0
    assert command("health", "--max-age", "24h").code == 2


@pytest.mark.parametrize(("spoil", "code"), FAULTS.values(), ids=FAULTS)
def test_health_is_critical_if_the_only_recent_backup_is_damaged_or_incomplete(
    add, health, command, spoil, code
):
    """Beside a recent good backup, such a backup causes only a warning.

    A missing receipt then causes none, because the run may still write it.
    """
    add(30)
    spoiled = add(1)
    spoil(spoiled, command)
    answer = health()
    assert answer.code == 2
    assert answer.out.startswith("CRITICAL: default/prod BackupOverdue: the last good backup was taken at ")
    assert spoiled.name in answer.out
    add(2)
    assert health().code == code


@pytest.mark.parametrize("hours", [-0.5, -24 * 365])
def test_a_backup_dated_in_the_future_does_not_count_as_recent(add, health, hours):
    """`health` exits 2. Otherwise one run with a wrong clock would silence monitoring until that date."""
    add(30)
    add(hours)
    answer = health()
    assert (answer.code, "is dated in the future" in answer.out) == (2, True)


def test_health_checks_every_cluster_in_the_target_unless_one_is_named(world, add, health):
    """An empty target is critical, and so is a named cluster without backups."""
    assert health().code == 2
    add(1)
    (world.target / "default" / "old").mkdir()
    (world.target / "default" / "old" / add(2).name).write_bytes(b"no receipt")
    answer = health("--output", "json")
    assert (answer.code, answer.json["status"], answer.json["exitCode"]) == (2, "CRITICAL", 2)
    codes = {
        each["name"]: [finding["code"] for finding in each["findings"]] for each in answer.json["clusters"]
    }
    assert codes == {"old": ["BackupOverdue"], "prod": []}
    assert (health("--cluster", "prod").code, health("--cluster", "prd").code) == (0, 2)


@pytest.mark.parametrize(
    "words",
    [
        "--no-such-option",
        "--target file:///backups",
        "--max-age 26h",
        "--max-age soon --target file:///backups",
        "--max-age 0s --target file:///backups",
        "--max-age 26h --target file:///not/mounted",
        "--max-age 26h --target file:///backups --kubernetes",
        "--state no|where",
    ],
)
def test_bad_options_or_a_missing_target_exit_3_and_print_status_unknown_on_one_line(command, words):
    """`health` is a monitoring plugin: exit code 1 would mean a warning, and `|` starts performance data."""
    answer = command("health", *words.split(), config=None)
    assert (answer.code, answer.out[:9], answer.out.count("\n"), "|" in answer.out) == (
        3,
        "UNKNOWN: ",
        1,
        False,
    )
    as_json = command("health", *words.split(), "-o", "json", config=None)
    assert (as_json.code, as_json.json["status"]) == (3, "UNKNOWN")


def test_without_a_manager_health_exits_3_and_suggests_the_config_option(
    add, world, command, monkeypatch, tmp_path
):
    """BAO_BACKUP_CONFIG alone does not make `health` check the targets. Only the --config option does."""
    add(0)
    monkeypatch.setenv("BAO_BACKUP_CONFIG", str(world.config))
    answer = command("health", "--state", str(tmp_path / "none"), config=None)
    assert answer.code == 3
    assert f"--config {world.config}" in answer.out
    assert command("health").code == 0


@pytest.mark.parametrize(
    ("older", "newer", "has_server", "code"),
    [
        pytest.param("own", "other", True, 2, id="only the neighbour's backup is fresh"),
        pytest.param("own", "other", False, 0, id="the server is gone"),
        pytest.param("other", "own", True, 0, id="only the own backup is fresh"),
        pytest.param("other", "other", True, 0, id="the servers were refreshed"),
    ],
)
def test_health_and_report_judge_the_age_by_the_backups_with_the_servers_id(
    command, server, world, add, older, newer, has_server, code
):
    for hours, owner in ((240, older), (0.1, newer)):
        receipt = add(hours).with_suffix(".snap.json")
        fields = json.loads(receipt.read_text())
        fields["cluster"]["id"] = server.cluster.id if owner == "own" else owner
        receipt.write_text(json.dumps(fields))
    if not has_server:
        move_to_closed_port(world)
    world.configure(world.document(objectives={"maxAge": "26h"}))
    answer = command("health")
    assert (answer.code, "another cluster's (other)" in answer.out) == (code, bool(code))
    assert command("report", "-o", "json").json["verdict"]["state"] == ("critical" if code else "healthy")
