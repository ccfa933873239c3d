"""`verify`: backups are read again, and proven."""

from __future__ import annotations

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
    """Change one byte of a file."""
    body = bytearray(file.read_bytes())
    body[place] ^= 1
    file.write_bytes(body)


def test_a_good_one_is_proven(command: Command, world: World) -> None:
    """A row, a count, and exit code 0."""
    key = world.add(0)
    answer = command("verify", "latest")
    assert answer.code == 0
    (row,) = answer.out.splitlines()[1:]
    assert (row.split()[0], row.split()[-1]) == ("Verified", key)
    assert "1 verified, 0 adopted, 0 failed" in answer.err


def test_quiet_says_nothing(command: Command, world: World) -> None:
    """Only the answer."""
    world.add(0)
    answer = command("verify", "latest", "--quiet")
    assert (answer.code, answer.err) == (0, "")


def test_all_goes_on_after_one_that_is_wrong(command: Command, world: World) -> None:
    """The exit code is that of the failed backup, and its row has the reason and a warning."""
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


def test_what_is_not_what_its_receipt_says(command: Command, world: World) -> None:
    """A whole snapshot under another's receipt is refused, too."""
    old, new = world.add(0), world.add(1)
    (world.target / new).write_bytes((world.target / old).read_bytes())
    answer = command("verify", "latest", "--output", "json")
    assert answer.code == 6
    (verdict,) = answer.json
    assert (verdict["verdict"], verdict["reason"], verdict["exitCode"]) == ("Failed", "StoredDiffers", 6)


def test_an_unproven_one_is_adopted(command: Command, world: World) -> None:
    """Its receipt is written, and it is an ordinary backup from then on."""
    world.add(0)
    key = world.add(1, proven=False)
    answer = command("verify", "--unproven", "--output", "json")
    assert (answer.code, [(v["key"], v["verdict"]) for v in answer.json]) == (0, [(key, "Adopted")])
    assert receipt_key(key) in world.files()
    assert command("show", key).code == 0
    assert command("verify", "--unproven", "--output", "json").json == []


def test_an_unproven_one_that_is_cut_off_is_not_adopted(command: Command, world: World) -> None:
    """No receipt for half a snapshot."""
    key = world.add(0, proven=False, body=b"\x1f\x8b\x08\0\0\0\0\0\0\xff")
    answer = command("verify", "--unproven")
    assert answer.code == 6
    assert world.files() == {key}


def test_none_to_verify(command: Command) -> None:
    """A cluster without any backup is never all right; one without unproven backups is."""
    answer = command("verify", "--all")
    assert answer.code == 5
    assert "there is no backup" in answer.err
    answer = command("verify", "--unproven")
    assert answer.code == 0
    assert answer.err == "nothing to verify: no selected backup is damaged or lacks a receipt\n"


@pytest.mark.parametrize("selection", ["--class=pre-upgrade", "--since=2099-01-01", "--until=2001-01-01"])
def test_a_selection_that_matches_nothing(command, world, selection):
    """It is no failure where the cluster has backups, and still one where it has none."""
    assert command("verify", "--all", selection).code == 5
    world.add(0)
    answer = command("verify", "--all", selection, "--output", "json")
    assert (answer.code, answer.json) == (0, [])
    assert "no backup matches the selection; the cluster has 1" in answer.err


def test_a_signal_leaves_the_verdicts_until_then(world: World) -> None:
    """Hours of reading are not lost by Ctrl-C."""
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
    """Of folders too, which show a file that was written and deleted again."""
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
def test_read_only_changes_nothing(command, world, selection, proven, steps, code):
    """Whether the backup is good, unproven, damaged, marked or repaired."""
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
    assert ("maxCount" if steps else "warning: ") not in answer.err
    assert modification_times(world.target) == before


def mark_failed_drill(world, key):
    """Record damage that reading cannot disprove."""
    clock = SystemClock()
    store = FolderStore(world.target)
    source = open_source(store, store.head(key), RunContext(clock, Cancellation(clock), LogReporter()))
    record_damage(source, DrillFailedError("drill", "the server does not start"))


def test_read_only_covers_every_target(command, world, tmp_path):
    """The copy is damaged, and the original is good."""
    key = world.add(0)
    far = shutil.copytree(world.target, tmp_path / "far")
    flip(far / key, -20)
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    before = modification_times(world.target), modification_times(far)
    assert command("verify", "--all", "--read-only").code == 6
    assert (modification_times(world.target), modification_times(far)) == before


def test_a_folder_without_receipts_may_be_the_operators(command, world):
    """One warning precedes the first read. A folder with a receipt gets none."""
    keys = [world.add(day, proven=False) for day in range(2)]
    answer = command("verify", "--all")
    assert (answer.code, answer.err.count("maxCount")) == (0, 1)
    assert answer.err.index("maxCount") < answer.err.index("reading ")
    assert set(map(receipt_key, keys)) <= world.files()
    world.add(2, proven=False)
    assert "maxCount" not in command("verify", "--unproven").err
