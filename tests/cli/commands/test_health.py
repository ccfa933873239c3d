"""`health` as a monitoring plugin: one line, and 0, 1, 2 or 3."""

from __future__ import annotations

import os
from datetime import UTC, datetime, timedelta

import pytest
from tests.cli.world import DAY, FIRST, RECORDS

from bao_backup.core.snapshot.writer import build_archive

HOUR = timedelta(hours=1)


@pytest.fixture
def add(world):
    """Stores a backup that was taken so many hours ago, and returns its file."""

    def store(hours):
        taken = datetime.now(UTC).replace(microsecond=0) - hours * HOUR
        file = world.target / world.add((taken - FIRST) / DAY, body=b"".join(build_archive(RECORDS)))
        # As on a disk whose machine has the same clock as the run.
        os.utime(file, (taken.timestamp(), taken.timestamp()))
        return file

    return store


@pytest.fixture
def health(world, command):
    """Asks the target."""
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


def test_a_recent_backup_is_ok(add, health, command):
    """By the target's URL, or by its document."""
    add(25)
    answer = health()
    assert (answer.code, answer.out) == (0, "OK: 1 cluster without findings; last backup 1d 1h ago\n")
    assert command("health", "--max-age", "26h").code == 0
    assert command("health", "--max-age", "24h").code == 2


@pytest.mark.parametrize(("spoil", "code"), FAULTS.values(), ids=FAULTS)
def test_a_spoiled_backup_is_no_recent_backup(add, health, command, spoil, code):
    """Beside a recent good one it is a warning, unless its run may still write the receipt."""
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
def test_a_backup_dated_ahead_is_no_recent_backup(add, health, hours):
    """Otherwise one run with a wrong clock would silence the watchdog until then."""
    add(30)
    add(hours)
    answer = health()
    assert (answer.code, "is dated in the future" in answer.out) == (2, True)


def test_every_cluster_of_the_target_counts(world, add, health):
    """Unless one is named. A name without backups, and an empty target, are critical."""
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
def test_not_knowing_is_3(command, words):
    """Exit code 1 would read as a warning, and a bar as performance data."""
    answer = command("health", *words.split(), config=None)
    assert (answer.code, answer.out[:9], answer.out.count("\n"), "|" in answer.out) == (
        3,
        "UNKNOWN: ",
        1,
        False,
    )
    as_json = command("health", *words.split(), "-o", "json", config=None)
    assert (as_json.code, as_json.json["status"]) == (3, "UNKNOWN")


def test_a_document_in_the_variable_and_no_manager(add, world, command, monkeypatch, tmp_path):
    """The variable does not select the targets, so the line names the option that does."""
    add(0)
    monkeypatch.setenv("BAO_BACKUP_CONFIG", str(world.config))
    answer = command("health", "--state", str(tmp_path / "none"), config=None)
    assert answer.code == 3
    assert f"--config {world.config}" in answer.out
    assert command("health").code == 0
