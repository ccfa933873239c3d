"""Helpers that the storage tests share."""

import random
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

from bao_backup.adapters.storage.object_store import ranges
from bao_backup.adapters.storage.object_store import store as cloud_store
from bao_backup.host.blocking import THREAD_NAME
from bao_backup.ports import Store

MIB = 1024 * 1024
KEY = "backups/production/bao/2026-11-22T02-00-00Z-0123abcd.snap"


def blocks(count: int, size: int = MIB, seed: int = 7) -> Iterator[bytes]:
    """Yield `count` new blocks that differ from each other, and are the same for the same seed."""
    source = random.Random(seed)
    for _ in range(count):
        # Repeating a pattern of prime length makes all upload parts differ, and is faster than fully random
        # bytes.
        yield (source.randbytes(min(size, 40_009)) * (size // 40_009 + 1))[:size]


def read(store: Store, key: str = KEY) -> bytes:
    """Return the whole content of an object."""
    return b"".join(store.get(key))


def favour_ranges(monkeypatch) -> None:
    """On a busy machine, loopback would look slow. And other tests leave reads and uploads unfinished."""
    uploads = set()
    monkeypatch.setattr(ranges, "MAX_SECONDS_AHEAD", 1e6)
    monkeypatch.setattr(ranges, "_running", set())
    monkeypatch.setattr(ranges, "uploads", uploads)
    monkeypatch.setattr(cloud_store, "uploads", uploads)


def read_after_probe(store: Store) -> list[bytes]:
    """Return an object's chunks, with a pause for the probe for ranges, which a fast stream would outrun."""
    earlier = set(threading.enumerate())
    chunks = store.get(KEY)
    first = list(islice(chunks, 2))
    wait_for_probes(earlier)
    return [*first, *chunks]


def wait_for_probes(earlier: set[threading.Thread]) -> None:
    """Wait for the background calls that began after the `earlier` threads."""
    for thread in set(threading.enumerate()) - earlier:
        if thread.name == THREAD_NAME:
            thread.join(30)


def keys(store: Store, prefix: str = "") -> list[str]:
    """Return the keys that the store lists under `prefix`."""
    return [stored.key for stored in store.list(prefix)]


def beside[T](look: Callable[[], T]) -> T:
    """Call `look` in another thread: an upload's source must not call the store that is reading it."""
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(look).result()


class StopError(Exception):
    """An error that does not come from the store."""
