"""`verify`: reads stored backups back, and checks them."""

import re
import shlex
import shutil
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World
from tests.fakes.store import Fault, FaultyStore, MemoryStore

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.executor.tasks.verdicts import collect_verdicts
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.damage import record_damage
from bao_backup.flows.verify.source import open_source
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.terminal.progress import LogReporter


def flip(file: Path, place: int) -> None:
    """Flip one bit of a file."""
    body = bytearray(file.read_bytes())
    body[place] ^= 1
    file.write_bytes(body)


def test_verify_of_a_good_backup_prints_a_verified_row_and_exits_0(command: Command, world: World) -> None:
    key = world.add(0)
    answer = command("verify", "latest")
    assert answer.code == 0
    (row,) = answer.out.splitlines()[1:]
    assert (row.split()[0], row.split()[-1]) == ("Verified", key)
    assert "1 verified, 0 adopted, 0 failed" in answer.err


def test_a_quiet_verify_writes_nothing_to_stderr(command: Command, world: World) -> None:
    world.add(0)
    answer = command("verify", "latest", "--quiet")
    assert (answer.code, answer.err) == (0, "")


def test_verify_all_reports_both_the_good_and_the_corrupt_backup_and_exits_6(
    command: Command, world: World
) -> None:
    """The row of the corrupt backup has the reason, and a warning not to restore it."""
    bad, good = world.add(0), world.add(1)
    flip(world.target / bad, -20)
    answer = command("verify", "--all")
    assert answer.code == 6
    first, second = answer.out.splitlines()[1:]
    assert (first.split()[0], first.split()[-1]) == ("Verified", good)
    assert second.startswith("Failed")
    assert f"cannot verify file://{world.target}/{bad}: " in second
    assert "do not restore this backup" in second
    assert "1 verified, 0 adopted, 1 failed" in answer.err


def test_a_valid_snapshot_that_does_not_match_its_receipt_fails_as_stored_differs(
    command: Command, world: World
) -> None:
    """`verify` exits 6, because the snapshot was replaced by that of another backup."""
    old, new = world.add(0), world.add(1)
    (world.target / new).write_bytes((world.target / old).read_bytes())
    answer = command("verify", "latest", "--output", "json")
    assert answer.code == 6
    (verdict,) = answer.json
    assert (verdict["verdict"], verdict["reason"], verdict["exitCode"]) == ("Failed", "StoredDiffers", 6)


def test_verify_unproven_adopts_a_snapshot_by_writing_its_missing_receipt(
    command: Command, world: World
) -> None:
    world.add(0)
    key = world.add(1, proven=False)
    answer = command("verify", "--unproven", "--output", "json")
    assert (answer.code, [(v["key"], v["verdict"]) for v in answer.json]) == (0, [(key, "Adopted")])
    assert receipt_key(key) in world.files()
    assert command("show", key).code == 0
    assert command("verify", "--unproven", "--output", "json").json == []


def test_verify_exits_6_and_does_not_adopt_a_truncated_snapshot_without_a_receipt(
    command: Command, world: World
) -> None:
    key = world.add(0, proven=False, body=b"\x1f\x8b\x08\0\0\0\0\0\0\xff")
    answer = command("verify", "--unproven")
    assert answer.code == 6
    assert world.files() == {key}


def test_with_no_backups_verify_all_exits_5_but_verify_unproven_exits_0(command: Command) -> None:
    """Having no backup is a problem. Having no unproven backup is not."""
    answer = command("verify", "--all")
    assert answer.code == 5
    assert "there is no backup" in answer.err
    answer = command("verify", "--unproven")
    assert answer.code == 0
    assert answer.err == "nothing to verify: no selected backup is damaged or lacks a receipt\n"


@pytest.mark.parametrize("selection", ["--class=pre-upgrade", "--since=2099-01-01", "--until=2001-01-01"])
def test_a_filter_that_matches_nothing_exits_0_unless_there_are_no_backups_at_all(command, world, selection):
    """`verify --all` is filtered by class or by time. With no backups at all, it exits 5."""
    assert command("verify", "--all", selection).code == 5
    world.add(0)
    answer = command("verify", "--all", selection, "--output", "json")
    assert (answer.code, answer.json) == (0, [])
    assert "no backup matches the selection; the cluster has 1" in answer.err


def test_an_interrupted_verify_keeps_the_verdicts_reached_so_far(world: World) -> None:
    """Ctrl-C must not throw away hours of reading."""
    keys = [world.add(day) for day in range(3)]
    store = MemoryStore()
    for key in world.files():
        store.create(key, (world.target / key).read_bytes())
    interrupted = InterruptedRunError("run", "ended by SIGINT")
    faulty = FaultyStore(store, [Fault("get", interrupted, key=keys[1])])
    clock = SystemClock()
    context = RunContext(clock, Cancellation(clock), LogReporter(quiet=True))
    flow = VerifyFlow("default", "prod", faulty, context)
    verdicts, ended_by = collect_verdicts(
        flow.verify_all(build_catalog(store.list("default/prod"), "default/prod"))
    )
    assert [verdict.key for verdict in verdicts] == [keys[2]]
    assert ended_by is interrupted


def modification_times(folder):
    """Return all modification times. A folder's time reveals a file that was created and deleted again."""
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*")}


@pytest.mark.parametrize("selection", ["--all", "KEY"])
@pytest.mark.parametrize(
    ("proven", "steps", "code"),
    [
        (True, "", 0),
        (False, "", 0),
        (True, "flip", 6),
        (False, "flip", 6),
        (True, "flip verify", 6),
        (True, "flip verify flip", 0),
        (True, "drill", 6),
    ],
)
def test_verify_read_only_gives_its_verdict_without_modifying_the_target(
    command, world, selection, proven, steps, code
):
    """The backup may be good, unproven, damaged, marked as damaged, or repaired."""
    key = world.add(0, proven=proven)
    for step in steps.split():
        if step == "flip":
            flip(world.target / key, -20)
        elif step == "verify":
            command("verify", key)
        else:
            mark_failed_drill(world, key)
    before = modification_times(world.target)
    answer = command("verify", selection.replace("KEY", key), "--read-only", "--output", "json")
    assert (answer.code, answer.json[0]["verdict"]) == (code, "Failed" if code else "Proven")
    assert steps or "warning: " not in answer.err
    assert modification_times(world.target) == before


def mark_failed_drill(world, key):
    """Mark the backup as damaged by a failed drill, which reading it cannot disprove."""
    clock = SystemClock()
    store = FolderStore(world.target)
    source = open_source(store, store.head(key), RunContext(clock, Cancellation(clock), LogReporter()))
    record_damage(source, DrillFailedError("drill", "the server does not start"))


def test_verify_read_only_finds_a_damaged_copy_and_modifies_neither_target(command, world, tmp_path):
    key = world.add(0)
    far = shutil.copytree(world.target, tmp_path / "far")
    flip(far / key, -20)
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    before = modification_times(world.target), modification_times(far)
    assert command("verify", "--all", "--read-only").code == 6
    assert (modification_times(world.target), modification_times(far)) == before


@pytest.mark.parametrize(
    ("kind", "neighbour", "adopts"),
    [
        ("", "without a receipt", False),
        ("pre-upgrade", "without a receipt", False),
        ("pre-restore", "good", False),
        ("break-glass", "good", False),
        ("", "good", True),
        ("pre-upgrade", "good", True),
        ("", "damaged", True),
        ("", "lost", True),
    ],
)
def test_verify_writes_only_into_a_folder_with_a_regular_backup_of_ours(
    command, world, kind, neighbour, adopts
):
    other = world.add(1, proven=neighbour != "without a receipt", kind=kind)
    if neighbour == "damaged":
        mark_failed_drill(world, other)
    elif neighbour == "lost":
        (world.target / other).unlink()
    key = world.add(0, proven=False)
    before = world.files()
    answer = command("verify", key, "--output", "json")
    assert (answer.code, answer.json[0]["verdict"]) == (0, "Adopted" if adopts else "Proven")
    assert (world.files() != before, "--adopt" in answer.json[0]["message"]) == (adopts, not adopts)


@pytest.mark.parametrize("damaged", [False, True])
@pytest.mark.parametrize("arguments", ["verify --all", "scrub", "download KEY FILE", "inspect KEY"])
def test_reading_a_safety_backup_in_the_operators_folder_records_nothing(command, world, arguments, damaged):
    world.add(0, proven=False)
    key = world.add(1, kind="pre-restore")
    if damaged:
        flip(world.target / key, -20)
    before = modification_times(world.target)
    answer = command(*arguments.replace("KEY", key).replace("FILE", str(world.folder / "file")).split())
    assert (answer.code, modification_times(world.target)) == (6 if damaged else 0, before)
    assert "now marked" not in answer.out + answer.err


@pytest.mark.parametrize(("kind", "beside"), [("pre-restore", ""), ("break-glass", "break-glass")])
def test_damage_of_a_special_backup_is_marked_in_our_own_folder(command, world, kind, beside):
    world.add(0, kind=beside)
    key = world.add(1, kind=kind)
    flip(world.target / key, -20)
    assert command("verify", key).code == 6
    assert [name for name in world.files() if name.startswith(f"{key}.damaged-")]


def test_after_the_loss_of_all_receipts_the_command_that_pin_advises_makes_a_pin_possible(command, world):
    key = world.add(0, proven=False)
    (advice,) = re.findall(r"bao-backup (verify .*) first", command("pin", key).err)
    assert command(*shlex.split(advice), config=None).code == 0
    assert command("pin", key).code == 0


def test_read_only_overrides_adopt(command, world):
    key = world.add(0, proven=False)
    assert (command("verify", key, "--adopt", "--read-only").code, world.files()) == (0, {key})
