"""A target whose last backup was discarded has not lost its backups. One that is emptied otherwise has."""

from datetime import UTC, datetime

import pytest
from tests.cli.commands.test_verify import flip
from tests.fakes.store import Fault, FaultyStore

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.flows.attestations.history import find_emptying_discard

PREFIX = "default/prod"


def store_of(world):
    return open_store(parse_target_url(f"file://{world.target}"), {})


def damaged(world, day):
    key = world.add(day)
    flip(world.target / key, -20)
    return key


def lost(world, day):
    key = world.add(day)
    (world.target / key).unlink()
    return key


@pytest.mark.parametrize("broken", [damaged, lost])
@pytest.mark.parametrize(
    ("commands", "is_discarded"),
    [([[0, 1]], True), ([[0], [1]], True), ([[1], [0]], True), ([[0]], False), ([[1]], False)],
    ids=["both at once", "oldest first", "newest first", "only the oldest", "only the newest"],
)
def test_the_history_says_whether_discard_emptied_the_folder(command, world, broken, commands, is_discarded):
    """Something else deletes whatever `discard` has left."""
    started = datetime.now(UTC).replace(microsecond=0)
    keys = [broken(world, day) for day in (0, 1)]
    for days in commands:
        assert command("discard", *(keys[day] for day in days), "--yes").code == 0
    for key in world.files():
        (world.target / key).unlink()
    time = find_emptying_discard(store_of(world), PREFIX)
    assert time >= started if is_discarded else time is None


def test_an_unreadable_history_excuses_no_empty_folder(command, world):
    assert command("discard", damaged(world, 0), "--yes").code == 0
    store = FaultyStore(store_of(world), [Fault("get", StorageDeniedError("read", "denied"))])
    assert find_emptying_discard(store, PREFIX) is None
