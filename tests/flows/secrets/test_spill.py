"""Sorting more data than fits in memory: the order, the memory use, and the temporary files."""

import os
import random
import tracemalloc
from collections import deque
from contextlib import suppress
from pathlib import Path

import pytest

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.errors.base import InternalError
from bao_backup.flows.secrets.spill import Sorter, Spill

AES = load_aes_gcm()


def unnamed_files() -> set[Path]:
    """Return the open files of this process that are unlinked."""
    found = set()
    for file in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):
            if os.readlink(file).endswith("(deleted)"):
                found.add(file)
    return found


@pytest.mark.parametrize(
    "held", [0, 1000, 100_000, 1 << 20], ids=["merged twice", "merged", "files", "memory"]
)
def test_the_sorter_sorts_stably_and_the_spill_keeps_its_order_in_memory_and_on_disk(held: int) -> None:
    """The spill is a list that, like the sorter, moves to temporary files when it outgrows its buffer.

    Items may be added to the sorter after an iteration, and two simultaneous iterations of it are
    independent.
    """
    rng, sorter, spill = random.Random(held), Sorter(AES, held), Spill(AES, held)
    pairs = [(b"%d" % rng.randrange(300), b"%d" % number) for number in range(1100)]
    for number, (key, value) in enumerate(pairs):
        sorter.add(key, value)
        spill.add(value)
        if number == 500:
            assert len(list(sorter)) == 501
    expected = sorted(pairs, key=lambda pair: pair[0])
    assert list(zip(sorter, sorter, strict=True)) == list(zip(expected, expected, strict=True))
    assert list(spill) == [value for _, value in pairs]


def test_sorting_20_mb_with_a_1_mb_buffer_uses_less_than_4_mb_of_memory() -> None:
    tracemalloc.start()
    try:
        sorter = Sorter(AES, 1 << 20)
        for number in range(5000):
            sorter.add(b"%d" % (number * 7919 % 5000), b"%4000d" % number)
        deque(sorter, maxlen=0)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < 4 << 20


@pytest.mark.system
def test_sorter_files_are_encrypted_detect_tampering_and_are_closed_with_the_sorter() -> None:
    before, sorter = unnamed_files(), Sorter(AES, 0)
    sorter.add(b"a-secret-name", b"a-secret-value")
    (file,) = unnamed_files() - before
    stored = file.read_bytes()
    assert (len(stored) > 27, b"secret" in stored) == (True, False)
    file.write_bytes(stored[::-1])
    with pytest.raises(InternalError, match="the file was changed"):
        list(sorter)
    del sorter
    assert file not in unnamed_files()
