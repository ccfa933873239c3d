"""Uploads from a separate process: memory stays bounded, and a killed upload leaves nothing visible."""

import json
import time

import pytest
from tests.contracts.storage.operations import KEY, blocks, keys, read
from tests.contracts.storage.stores import STORES, Place
from tests.contracts.storage.streaming import start
from tests.harness.process import SLOWER, wait_until

from bao_backup.adapters.storage import open_store
from bao_backup.core.storage.providers import Provider

OUTSIDE = [store for store in STORES if store.id in {"file", "s3", "azure", "gcs"}]
pytestmark = pytest.mark.parametrize("place", OUTSIDE, indirect=True)


@pytest.fixture
def killed(place: Place) -> Place:
    """Return a store whose writer was killed in the middle of a 12 MiB upload."""
    with start(place, KEY, 12, hold=True) as program:
        assert program.stdout is not None
        assert program.stdout.readline() == b"held\n"
        # Parts may still be in flight when the program prints "held".
        wait_until("what it leaves", lambda: len(list(place.hidden())), equals=place.leaves, seconds=20)
        program.kill()
    return place


@pytest.mark.thorough
def test_writing_and_reading_a_large_object_grows_memory_by_less_than_80_mib(place: Place) -> None:
    # The object is smaller on GCS, because fake-gcs-server hashes all of it again after each part.
    mebibytes = 128 if place.settings.provider is Provider.GCS else 256
    with start(place, KEY, mebibytes) as program:
        output, _ = program.communicate(timeout=120 * SLOWER)
    assert program.returncode == 0
    grown = json.loads(output)
    assert grown["put"] < 80 * 1024
    assert grown["get"] < 80 * 1024


def test_a_killed_upload_is_not_listed_and_its_key_can_be_written_again(killed: Place) -> None:
    assert len(list(killed.hidden())) == killed.leaves
    assert keys(killed.store) == []
    killed.store.put(KEY, blocks(6))
    assert read(killed.store) == b"".join(blocks(6))


def test_sweep_removes_a_killed_upload_below_its_prefix_unless_the_store_expires_it(killed: Place) -> None:
    """A sweep of another prefix, or a second sweep, removes nothing.

    Azure and GCS expire abandoned uploads themselves, so a sweep finds none there.
    """
    assert killed.settings is not None
    time.sleep(1.1)
    store = open_store(killed.settings, killed.credentials)
    assert store.sweep("backups/staging", 1.0) == 0
    assert store.sweep("backups/production/bao/2026", 1.0) == 0
    if killed.traits.sweeps:
        assert store.sweep("backups/production/bao", 1.0) == 1
        assert list(killed.hidden()) == []
    assert store.sweep("", 1.0) == 0


def test_sweep_keeps_an_upload_that_another_process_is_still_writing(place: Place) -> None:
    with start(place, KEY, 12, hold=True) as program:
        try:
            assert program.stdout is not None
            assert program.stdout.readline() == b"held\n"
            wait_until("what it has sent", lambda: len(list(place.hidden())), equals=place.leaves, seconds=20)
            assert place.store.sweep(KEY.rpartition("/")[0]) == place.store.sweep("") == 0
            assert len(list(place.hidden())) == place.leaves
        finally:
            program.kill()
            program.wait()
