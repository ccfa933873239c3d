"""Reads the secrets below one path from one backup after another, each in a single verified pass.

An engine is known by its storage folder, so it is followed when it moves, and differs from a new engine at
its old path.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from itertools import takewhile
from typing import NamedTuple

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount, MountCollector
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.errors.keys import KeysUnusableError, SealUnsupportedError
from bao_backup.core.secrets.api_paths import has_names
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.snapshot.entries import Entry
from bao_backup.flows.barrier.entries import raise_if_damaged, skim
from bao_backup.flows.secrets.get import collect_mounts, is_below, read_mounts
from bao_backup.flows.secrets.listing import EngineReader
from bao_backup.flows.secrets.spill import Sorter
from bao_backup.flows.verify.source import SnapshotSource

_LARGE_AREAS = (b"logical/", b"sys/", b"auth/")


class Followed(NamedTuple):
    """What one backup holds below the path."""

    #: The engines that were read, by their folders.
    engines: Mapping[bytes, Mount]
    #: For `listing.sorted_secrets`.
    secrets: Sorter
    mounts: MountCollector
    #: The sealed namespaces below the path, which were left out.
    closed: frozenset[str]


class Follower:
    """Follows the engines that have the path in any backup.

    Attributes:
        late: whether it now follows an engine that it passed over in an earlier backup.
    """

    def __init__(self, path: str) -> None:
        """`path`: with its namespace, and without a slash at its beginning."""
        self._path = path
        #: Folder of an engine -> the path below it.
        self._below: dict[bytes, str] = {}
        self._passed: set[bytes] = set()
        #: The engines of the backup before. A backup names its namespaces too late for a single pass.
        self._expected: dict[bytes, Mount] | None = None
        self.late = False

    def look_at(self, source: SnapshotSource, keyrings: Keyrings) -> None:
        """Follow the engines that have the path in the root namespace of this backup. Reads its beginning."""
        self._expected = self._engines(read_mounts(source, keyrings, everywhere=False))

    def read(self, source: SnapshotSource, keyrings: Keyrings) -> Followed:
        """Read and verify a backup. Raises as `read_chunks`, and if anything of the path cannot be read."""
        if self._expected is None:
            self.look_at(source, keyrings)
        expected, below, of_mounts = self._expected or {}, dict(self._below), Gaps()
        tables, secrets, gaps = self._pass(source, keyrings, expected)
        mounts = collect_mounts(tables, keyrings, of_mounts)
        raise_if_damaged(source, of_mounts)
        engines = self._engines(mounts)
        self._check_mounts(source, of_mounts, engines)
        if below != self._below or any(_differs(expected.get(key), each) for key, each in engines.items()):
            del secrets  # frees its memory and its files first
            _, secrets, gaps = self._pass(source, keyrings, engines)
        self._expected = engines
        self._passed |= {
            mount.engine_folder for mount in (*mounts.mounts, *mounts.auth_mounts)
        } - engines.keys()
        raise_if_damaged(source, gaps)
        _raise_if_unreadable(source, gaps)
        closed = frozenset(name for name in of_mounts.closed if is_below(name, self._path))
        return Followed(engines, secrets, mounts, closed)

    def start_again(self) -> None:
        """Prepare for another round through the backups."""
        self.late, self._expected = False, None
        self._passed.clear()

    def _engines(self, mounts: MountCollector) -> dict[bytes, Mount]:
        """The followed engines among these. From now on, that includes those that have the path here."""
        found = {}
        for mount in filter(has_names, (*mounts.mounts, *mounts.auth_mounts, *mounts.policy_mounts)):
            folder, below = mount.engine_folder, self._below_of(mount)
            known = self._below.get(folder)
            if below is not None and not (known is not None and is_below(below, known)):
                self.late |= folder in self._passed or known is not None
                self._below[folder] = below if known is None else ""
            if folder in self._below:
                found[folder] = mount
        return found

    def _below_of(self, mount: Mount) -> str | None:
        if is_below(mount.full_path, self._path):
            return ""
        if not self._path.startswith(mount.full_path):
            return None
        below = self._path[len(mount.full_path) :]
        return below.lower() if mount.is_policies else below

    def _check_mounts(self, source: SnapshotSource, gaps: Gaps, engines: Mapping[bytes, Mount]) -> None:
        """Raise an error if an engine with the path may be hidden. Its secrets would seem to vanish."""
        paths = [f"{self._path}/", *(mount.full_path for mount in (self._expected or {}).values())]
        for name in sorted(gaps.closed):
            if any(path.startswith(name) for path in paths):
                why = f"the namespace {name} is sealed, and its keys were not provided"
                hint = f"pass --namespace-keys {name[:-1]}=FILE"
                raise KeysUnusableError(f"read {source.name}", why, hint=hint)
        if not any(self._path.startswith(mount.full_path[:-1]) for mount in engines.values()):
            _raise_if_unreadable(source, gaps)

    def _pass(
        self, source: SnapshotSource, keyrings: Keyrings, engines: Mapping[bytes, Mount]
    ) -> tuple[list[Entry], Sorter, Gaps]:
        """The records of all mounts, and the secrets of these engines. Most batches are passed over whole."""
        tables, secrets, gaps = list[Entry](), Sorter(keyrings.aes), Gaps()
        readers = deque(
            (folder, EngineReader(keyrings, mount, self._below[folder], gaps, secrets, values=True))
            for folder, mount in sorted(engines.items())
        )

        def reached(last: bytes) -> Iterator[tuple[bytes, EngineReader]]:
            return takewhile(lambda each: each[0] <= last, readers)

        def wanted(first: bytes, last: bytes) -> bool:
            while readers and readers[0][0] < first and not first.startswith(readers[0][0]):
                readers.popleft()[1].finish()
            return not _same_area(first, last) or any(
                reader.needs(first, last) for _, reader in reached(last)
            )

        for batch in skim(source, wanted):
            if not _same_area(batch[0][0], batch[-1][0]):
                tables += (entry for entry in batch if MountCollector.wants(entry[0]))
            for folder, reader in reached(batch[-1][0]):
                for path, value in batch:
                    if path.startswith(folder):
                        reader.take(path, value)
        for _, reader in readers:
            reader.finish()
        return tables, secrets, gaps


def _same_area(first: bytes, last: bytes) -> bool:
    """Whether both storage paths are in one large area of one namespace. No mount is described there."""
    prefix = namespace_prefix(first)
    return any(first.startswith(prefix + area) and last.startswith(prefix + area) for area in _LARGE_AREAS)


def _differs(expected: Mount | None, mount: Mount) -> bool:
    return expected is None or expected.folder != mount.folder


def _raise_if_unreadable(source: SnapshotSource, gaps: Gaps) -> None:
    if gaps.wrapped or gaps.unknown:
        hint = "bao-backup secrets list shows what can be read; a server can restore the backup"
        raise SealUnsupportedError(f"read {source.name}", gaps.warnings[-1], hint=hint)
