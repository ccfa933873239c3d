"""Listing, comparing and following the secrets of large backups: memory, and time beside `inspect`."""

from __future__ import annotations

import os
import statistics
from base64 import b64encode
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.barrier.kv import SALT, version_path
from bao_backup.core.barrier.kv_names import NAME_KEYS, metadata_path
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.snapshot.writer import Record, varint
from bench.archives import MOUNT
from bench.comparison import most_memory
from bench.contenders import PROGRAM
from bench.opening import Barrier
from bench.report import Row, Section, seconds
from bench.usage.figures import ContenderError, Usage, measure

#: In MiB.
PEAK_LIMIT = 150
RATIO_LIMIT = 1.2
MEANING = """\
Each backup has {count:,} KV secrets, 100 in a folder. The peer runs `inspect` on each backup. The history of
a whole engine decrypts every secret."""
_INNER = "5f0c1d2e-7a34-4b6c-8d9e-0f1a2b3c4d5e"
_FOLDER = MOUNT + _INNER.encode() + b"/"
_SALT = b"the salt of the benchmark"
_NAME_KEY = bytes(range(32))
_FIRST = datetime(2026, 1, 1, tzinfo=UTC)

Say = Callable[[str], None]


def name_of(number: int) -> str:
    """The name of a secret in the engine `secret/`."""
    return f"app-{number // 100}/key-{number}"


def write_secrets(barrier: Barrier, file: Path, records: int, version: int = 1) -> None:
    """Write a snapshot with this many records in `secret/`. Each secret has only this version."""
    numbers = range(records // 2)
    values = sorted((version_path(_SALT, name_of(number), version), number) for number in numbers)
    created = _field(1, b"\x08" + varint(int(_FIRST.timestamp()) + version))
    versions = _field(2, b"\x08" + varint(version) + _field(2, created)) + b"\x18" + varint(version)

    def texts() -> Iterator[Record]:
        yield _FOLDER + NAME_KEYS, b'{"keys":[{},{"key":"%b"}]}' % b64encode(_NAME_KEY)
        for path, number in _metadata_paths(len(numbers)):
            yield path, _field(1, name_of(number).encode()) + versions
        yield _FOLDER + SALT, _SALT
        for path, number in values:
            yield _FOLDER + path, _field(1, b'{"password":"%0100d","version":%d}' % (number, version))

    barrier.write(file, texts, {"options": {"version": "2"}, "backend_aware_uuid": _INNER})


def many_secrets(folder: Path, records: int, backups: int, say: Say) -> Section:
    """Measure `secrets list`, `diff` and `history`. Raises ContenderError for a wrong answer."""
    barrier, old, new = Barrier(folder / "keys"), folder / "old.snap", folder / "new.snap"
    say(f"encrypting two snapshots of {records:,} records")
    write_secrets(barrier, old, records)
    write_secrets(barrier, new, records, version=2)
    files = [folder / "target" / _key(day) for day in range(backups)]
    files[0].parent.mkdir(parents=True)
    for day, file in enumerate(files):
        os.link(old if day < backups // 2 else new, file)

    def run(expected: int, *arguments: str | Path) -> Usage:
        """`expected`: the number of rows."""
        say(" ".join(str(each) for each in arguments if not isinstance(each, Path)))
        out, keys = folder / "out", ("--unseal-keys", barrier.keys, "--quiet", "--output", "json")
        command = ("sh", "-c", 'exec "$@" > "$0"', out, PROGRAM, "secrets", *arguments, *keys)
        os.sync()
        usage = measure([command], {"XDG_STATE_HOME": str(folder)}, folder / "log")
        with out.open("rb") as lines:
            if (count := sum(b'    "path": ' in line for line in lines)) != expected:
                raise ContenderError(f"secrets {arguments[0]} printed {count} rows, not {expected}")
        return usage

    history, count = ("history", "--target", f"file://{folder}/target"), records // 2
    two = ("--since", _day(backups // 2 - 1), "--until", _day(backups // 2))
    listed, compared = run(count, "list", old, "secret"), run(count, "diff", old, new, "--values")
    inspected = [measure([(PROGRAM, "inspect", file, "--quiet")], {}, folder / "log").wall for file in files]
    name, rows, usages = name_of(count // 2), [], [listed, compared]
    for what, usage in (("list", listed), ("diff with values", compared)):
        rows.append(Row(what, seconds(usage.wall), "", usage.wall, unit=" s"))
    for what, words, expected, read in (
        ("a secret", [f"secret/{name}"], 2, backups),
        ("a folder", [f"secret/{name.partition('/')[0]}"], 200, backups),
        ("the engine", [*two, "secret"], 2 * count, 2),
    ):
        usages.append(run(expected, *history, *words))
        took, peer = usages[-1].wall, statistics.mean(inspected) * read
        what_of = f"history of {what}, {read} backups"
        target = None if what == "the engine" else RATIO_LIMIT
        rows.append(Row(what_of, seconds(took), seconds(peer), took / peer, target))
    rows.append(most_memory("peak memory", usages, PEAK_LIMIT))
    return Section("Reading secrets", MEANING.format(count=count), rows)


def _key(day: int) -> str:
    return backup_key("default/vault", _FIRST + timedelta(days=day), f"{day:08x}")


def _day(day: int) -> str:
    return (_FIRST + timedelta(days=day)).date().isoformat()


@cache
def _metadata_paths(count: int) -> list[tuple[bytes, int]]:
    """The storage paths of the secrets' metadata with their numbers, sorted."""
    aes = load_aes_gcm()
    return sorted((metadata_path(aes, _NAME_KEY, _FOLDER, name_of(each)), each) for each in range(count))


def _field(number: int, content: bytes) -> bytes:
    return bytes([number << 3 | 2]) + varint(len(content)) + content
