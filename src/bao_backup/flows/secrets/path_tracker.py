"""Reads the secrets below one path from successive backups, each in a single verified pass.

An engine is identified by its storage folder. So it is tracked when it moves, and is not confused with a new
engine at its old path.
"""

from collections import deque
from collections.abc import Iterator, Mapping
from itertools import takewhile
from typing import NamedTuple

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount, MountCollector
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.errors.keys import KeysUnusableError, SealUnsupportedError
from bao_backup.core.secrets.api_paths import has_named_items
from bao_backup.core.secrets.gaps import Gaps, namespace_keys_hint
from bao_backup.core.snapshot.entries import Entry
from bao_backup.flows.barrier.entries import raise_if_damaged, read_matching_batches
from bao_backup.flows.secrets.get import collect_mounts, is_below, read_mounts
from bao_backup.flows.secrets.listing import EngineReader
from bao_backup.flows.secrets.spill import Sorter
from bao_backup.flows.verify.source import SnapshotSource

_DATA_FOLDERS = (b"logical/", b"sys/", b"auth/")


class PathContents(NamedTuple):
    """What one backup holds below the path."""

    #: The engines that were read, by their folders.
    engines: Mapping[bytes, Mount]
    #: For `listing.sorted_secrets`.
    secrets: Sorter
    mounts: MountCollector
    #: The sealed namespaces below the path, which were left out.
    closed: frozenset[str]


class PathTracker:
    """Tracks the engines that contain the path in any backup.

    Attributes:
        needs_restart: whether it now tracks an engine that it skipped in an earlier backup.
    """

    def __init__(self, path: str) -> None:
        """Track `path`, which includes its namespace and has no leading slash."""
        self._path = path
        #: Folder of a tracked engine -> the path to read, relative to the engine.
        self._subpaths: dict[bytes, str] = {}
        self._skipped_engines: set[bytes] = set()
        #: The engines of the previous backup. A backup stores its namespaces too late for a single pass.
        self._expected_engines: dict[bytes, Mount] | None = None
        self.needs_restart = False

    def track_root_mounts(self, source: SnapshotSource, keyrings: Keyrings) -> None:
        """Track the root namespace's engines that contain the path. Reads only the start of the backup."""
        self._expected_engines = self._track_engines(read_mounts(source, keyrings, everywhere=False))

    def read(self, source: SnapshotSource, keyrings: Keyrings) -> PathContents:
        """Read and verify a backup, and return what it holds below the tracked path.

        The first pass assumes that the backup has the same engines as the previous one. If it has additional
        ones, it is read a second time. Raises like `read_chunks`, and also if anything below the path cannot
        be read.
        """
        if self._expected_engines is None:
            self.track_root_mounts(source, keyrings)
        expected = self._expected_engines or {}
        previous_subpaths = dict(self._subpaths)
        mount_gaps = Gaps()
        mount_records, secrets, gaps = self._scan(source, keyrings, expected)
        mounts = collect_mounts(mount_records, keyrings, mount_gaps)
        raise_if_damaged(source, mount_gaps)
        engines = self._track_engines(mounts)
        self._check_mounts(source, mount_gaps, engines)
        has_new_engines = any(
            _is_unexpected(expected.get(folder), mount) for folder, mount in engines.items()
        )
        if previous_subpaths != self._subpaths or has_new_engines:
            del secrets  # frees its memory and its files first
            _, secrets, gaps = self._scan(source, keyrings, engines)
        self._expected_engines = engines
        all_folders = {mount.engine_folder for mount in (*mounts.mounts, *mounts.auth_mounts)}
        self._skipped_engines |= all_folders - engines.keys()
        raise_if_damaged(source, gaps)
        _raise_if_unreadable(source, gaps)
        closed = frozenset(name for name in mount_gaps.closed if is_below(name, self._path))
        return PathContents(engines, secrets, mounts, closed)

    def restart(self) -> None:
        """Prepare for another round through the backups."""
        self.needs_restart = False
        self._expected_engines = None
        self._skipped_engines.clear()

    def _track_engines(self, mounts: MountCollector) -> dict[bytes, Mount]:
        """Start tracking the `mounts` that overlap the tracked path, and return all tracked mounts.

        The result is keyed by storage folder. If a move makes a second subpath of an engine relevant, the
        whole engine is tracked. `needs_restart` is set if earlier backups were read without the newly tracked
        secrets.
        """
        engines = {}
        for mount in filter(has_named_items, (*mounts.mounts, *mounts.auth_mounts, *mounts.policy_mounts)):
            folder = mount.engine_folder
            subpath = self._subpath_in(mount)
            tracked_subpath = self._subpaths.get(folder)
            if subpath is not None and (tracked_subpath is None or not is_below(subpath, tracked_subpath)):
                if folder in self._skipped_engines or tracked_subpath is not None:
                    self.needs_restart = True
                self._subpaths[folder] = subpath if tracked_subpath is None else ""
            if folder in self._subpaths:
                engines[folder] = mount
        return engines

    def _subpath_in(self, mount: Mount) -> str | None:
        """Return the tracked path relative to `mount`, such as "app" for "secret/app" and "secret/".

        Return "" if the whole mount is below the tracked path, and None if the two do not overlap.
        """
        if is_below(mount.full_path, self._path):
            return ""
        if not self._path.startswith(mount.full_path):
            return None
        subpath = self._path[len(mount.full_path) :]
        return subpath.lower() if mount.is_policies else subpath

    def _check_mounts(self, source: SnapshotSource, gaps: Gaps, engines: Mapping[bytes, Mount]) -> None:
        """Raise an error if a sealed namespace or an unreadable mount table may hide the tracked path.

        Otherwise, the history would wrongly report the hidden secrets as vanished.
        """
        paths = [f"{self._path}/", *(mount.full_path for mount in (self._expected_engines or {}).values())]
        for name in sorted(gaps.closed):
            if any(path.startswith(name) for path in paths):
                why = f"the namespace {name} is sealed, and its keys were not provided"
                hint = namespace_keys_hint(name)
                raise KeysUnusableError(f"read {source.name}", why, hint=hint)
        if not any(self._path.startswith(mount.full_path[:-1]) for mount in engines.values()):
            _raise_if_unreadable(source, gaps)

    def _scan(
        self, source: SnapshotSource, keyrings: Keyrings, engines: Mapping[bytes, Mount]
    ) -> tuple[list[Entry], Sorter, Gaps]:
        """Read all mount records and the secrets of `engines` in one pass. Most batches are skipped."""
        mount_records = list[Entry]()
        secrets = Sorter(keyrings.aes)
        gaps = Gaps()
        readers = deque(
            (folder, EngineReader(keyrings, mount, self._subpaths[folder], gaps, secrets, values=True))
            for folder, mount in sorted(engines.items())
        )

        def readers_up_to(last: bytes) -> Iterator[tuple[bytes, EngineReader]]:
            return takewhile(lambda entry: entry[0] <= last, readers)

        def is_range_needed(first: bytes, last: bytes) -> bool:
            """Finish the readers of the engines before `first`, and return whether to read this range."""
            while readers and readers[0][0] < first and not first.startswith(readers[0][0]):
                readers.popleft()[1].finish()
            return not _in_same_data_folder(first, last) or any(
                reader.needs_range(first, last) for _, reader in readers_up_to(last)
            )

        for batch in read_matching_batches(source, is_range_needed):
            if not _in_same_data_folder(batch[0][0], batch[-1][0]):
                mount_records += (entry for entry in batch if MountCollector.wants(entry[0]))
            for folder, reader in readers_up_to(batch[-1][0]):
                for path, value in batch:
                    if path.startswith(folder):
                        reader.feed(path, value)
        for _, reader in readers:
            reader.finish()
        return mount_records, secrets, gaps


def _in_same_data_folder(first: bytes, last: bytes) -> bool:
    """Return whether both storage paths are in the same one of a namespace's `_DATA_FOLDERS`.

    If so, no mount table is stored between them.
    """
    prefix = namespace_prefix(first)
    return any(
        first.startswith(prefix + folder) and last.startswith(prefix + folder) for folder in _DATA_FOLDERS
    )


def _is_unexpected(expected: Mount | None, mount: Mount) -> bool:
    return expected is None or expected.folder != mount.folder


def _raise_if_unreadable(source: SnapshotSource, gaps: Gaps) -> None:
    if gaps.wrapped or gaps.unknown:
        hint = "bao-backup secrets list shows what can be read; a server can restore the backup"
        raise SealUnsupportedError(f"read {source.name}", gaps.warnings[-1], hint=hint)
