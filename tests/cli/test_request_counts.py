"""Everyday commands read no more objects as backups accumulate. Far from the store, each read takes time."""

import shutil
from collections import Counter
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_encryption import place

from bao_backup.adapters.storage.file.store import FolderStore

COMMANDS = [
    "backup",
    "list",
    "show latest",
    "health",
    "restore --dry-run --latest",
    "restore --dry-run --before 1m",
    "download latest got.snap",
    "verify latest",
    "pin latest",
    "prune --dry-run",
]


@pytest.fixture
def requests(monkeypatch):
    """The names of the reading methods that were called on any folder."""
    calls = []

    def count(name):
        method = getattr(FolderStore, name)

        def counting(*arguments, **options):
            calls.append(name)
            return method(*arguments, **options)

        monkeypatch.setattr(FolderStore, name, counting)

    for name in ("get", "head", "list"):
        count(name)
    return calls


@contextmanager
def changes_undone(world):
    saved = world.folder.with_name(f"{world.folder.name}-saved")
    shutil.copytree(world.folder, saved)
    yield
    for name in ("target", "far"):
        shutil.rmtree(world.folder / name)
        shutil.move(saved / name, world.folder / name)
    shutil.rmtree(saved)
    (world.folder / "got.snap").unlink(missing_ok=True)


@pytest.mark.parametrize("set_up", ["one target", "signed, with a secondary target"])
@pytest.mark.usefixtures("server")
def test_commands_read_as_many_objects_among_ten_backups_as_among_seven(command, world, requests, set_up):
    secondary = {"secondaryTargets": [{"name": "far", "target": place(world, "far")}]}
    more = {} if set_up == "one target" else signing(world, "key") | secondary
    world.configure(world.document(retention={"maxCount": 20}, **more))
    now = datetime.now(UTC)

    def count_after_backups(*minutes_ago):
        for minutes in minutes_ago:  # two backups within one second would cause further reads
            with time_machine.travel(now - timedelta(minutes=minutes)):
                assert command("backup").code == 0
        counts = {}
        for words in COMMANDS:
            with changes_undone(world):
                requests.clear()
                answer = command(*words.split())
                counts[words] = Counter(requests)
            assert (answer.code, bool(counts[words])) == (0, True), answer.err
        return counts

    among_seven = count_after_backups(11, 10, 9, 8, 7, 6, 5)
    assert count_after_backups(4, 3, 2) == among_seven
