"""Sorting beyond memory: the order, the memory, and what reaches the disk."""

from __future__ import annotations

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
    """The open files of this process that have no name."""
    found = set()
    for file in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):
            if os.readlink(file).endswith("(deleted)"):
                found.add(file)
    return found


@pytest.mark.parametrize(
    "held", [0, 1000, 100_000, 1 << 20], ids=["merged twice", "merged", "files", "memory"]
)
def test_the_order(held: int) -> None:
    """Equal keys stay in order, also after more were added. Two iterations do not disturb each other."""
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


def test_memory_does_not_grow() -> None:
    """20 MB pass through a sorter that may hold 1 MB."""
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
def test_the_files_are_encrypted_and_go_with_the_sorter() -> None:
    """A changed file is an error, never another answer."""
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
