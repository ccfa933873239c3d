"""Searches a cluster's backups for when the secrets below a path appeared, changed and vanished."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from bao_backup.core.attestations.opened import KeyCheck, describe_keys
from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import POLICIES, MountCollector
from bao_backup.core.catalog.names import BREAK_GLASS_KIND, display_id
from bao_backup.core.catalog.unsigned import unsigned_keys
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import KeysRefusedError, KeysUnusableError, SecretNotInBackupError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.api_paths import has_named_items
from bao_backup.core.secrets.changes import SecretChange, UnopenedBackup
from bao_backup.core.secrets.gaps import namespace_keys_hint
from bao_backup.flows.secrets.get import find_mount, is_below
from bao_backup.flows.secrets.path_tracker import PathContents, PathTracker
from bao_backup.flows.secrets.series import SeriesBackup, SeriesReader
from bao_backup.flows.secrets.timeline import Timeline
from bao_backup.flows.verify.source import SnapshotSource

#: How many of the newest backups are tried one by one, to get the keys before the long part begins.
_FIRST_TRIES = 8
_OLD_KEYS_HINT = "to pass both the old and the current keys of one kind of seal, repeat the key option"


@dataclass(frozen=True)
class History:
    """The history of a path across a cluster's backups."""

    #: The keys of the backups that were opened and verified, oldest first.
    backups: tuple[str, ...]
    #: The other backups, oldest first.
    not_opened: tuple[UnopenedBackup, ...]
    #: Sorted by time and path. There may be millions, so each iteration rereads an encrypted file.
    changes: Iterable[SecretChange]
    #: What was skipped below the path.
    warnings: tuple[str, ...]
    #: The keys of those in `not_opened` whose missing signature is no failure, as before signing began.
    unsigned: frozenset[str] = frozenset()
    #: The full paths of the engines that were searched, in any of the backups.
    engines: tuple[str, ...] = ()


class HistoryFlow:
    """Builds the history of a path from a cluster's backups.

    Args:
        reader: opens the backups.
        backups: at least one, newest first.
        warn: called for each backup that unexpectedly is not opened, even if the search ends with an error.
    """

    def __init__(
        self, reader: SeriesReader, backups: Sequence[SeriesBackup], warn: Callable[[str], None]
    ) -> None:
        self._reader = reader
        self._context = reader.context
        self._newest_first = backups
        self._warn = warn
        #: The keys of the backups that need a signature, and are not expected to have one.
        self._unsigned = (
            unsigned_keys([backup.stored for backup in backups]) if reader.trusted else frozenset()
        )

    def find(self, path: str, *, values: bool = False) -> History:
        """Return the history of `path`, which includes its namespace.

        Raises SecretNotInBackupError if no opened backup has the path, and the newest backup's error if none
        can be opened.
        """
        self._check_all()
        oldest_first = list(reversed(self._newest_first))
        oldest_first.sort(key=lambda backup: (backup.times.latest, backup.raft_index))
        tracker = PathTracker(path)
        # Start from the newest mounts, so that a moved engine needs no second round.
        is_any_open = self._open_first(reversed(oldest_first), tracker.track_root_mounts)
        errors = [backup.error for backup in self._newest_first if backup.error is not None]
        if not is_any_open and len({error.why for error in errors}) == 1:
            raise errors[0]  # such as wrong keys: report that only once
        for backup in oldest_first:
            self._explain_failure(backup, is_any_open=is_any_open)
        while True:
            tracker.restart()
            history = self._build_history(oldest_first, tracker, path, values=values)
            if history is not None:
                return history
            self._context.reporter.report("an engine was moved to this path: starting over to follow it")

    def _check_all(self) -> None:
        """Date and check all backups.

        The newest is opened first, so that the user is prompted immediately, and for the current keys.
        """
        self._context.reporter.report(f"opening {format_count(len(self._newest_first), 'backup')}")
        unchecked = deque(
            sorted(self._newest_first, key=lambda backup: backup.stored.kind == BREAK_GLASS_KIND)
        )
        for _ in range(min(_FIRST_TRIES, len(unchecked))):
            newest = [unchecked.popleft()]
            self._reader.check(newest)
            if self._open_first(newest, lambda _source, _keyrings: None):
                break
        self._reader.check(unchecked)

    def _open_first(
        self, backups: Iterable[SeriesBackup], work: Callable[[SnapshotSource, Keyrings], None]
    ) -> bool:
        """Call `work` on the first backup that opens, and return whether there is one."""
        tried = self._reader.read(_usable(backups), lambda _backup, source, keyrings: work(source, keyrings))
        return any(backup.error is None for backup, _ in tried)

    def _build_history(
        self, backups: list[SeriesBackup], tracker: PathTracker, path: str, *, values: bool
    ) -> History | None:
        """Read the backups, oldest first, and return the history.

        Return None if the tracker discovers an engine that it skipped earlier. The caller must start over.
        """
        timeline: Timeline | None = None
        newest_mounts = MountCollector()
        numbers = {backup.stored.key: number for number, backup in enumerate(backups, 1)}
        last_read = 0
        warnings: set[str] = set()
        engines: set[str] = set()

        def read(
            backup: SeriesBackup, source: SnapshotSource, keyrings: Keyrings
        ) -> tuple[AesGcm, PathContents]:
            key = backup.stored.key
            self._context.reporter.report(
                f"reading backup {numbers[key]} of {len(backups)}: {display_id(key)}"
            )
            return keyrings.aes, tracker.read(source, keyrings)

        for backup, result in self._reader.read(_usable(backups), read):
            self._explain_failure(backup, is_any_open=True)
            if tracker.needs_restart:
                return None
            if result is None:
                continue
            aes, contents = result
            key = backup.stored.key
            timeline = timeline or Timeline(aes, self._context.cancellation, values=values)
            timeline.add(key, backup.times, contents, not_opened=numbers[key] - last_read - 1)
            last_read = numbers[key]
            newest_mounts = contents.mounts
            engines.update(mount.full_path for mount in contents.engines.values())
            warnings.update(_skipped_warnings(newest_mounts, contents.closed, path))

        for warning in _wrong_key_warnings(self._reader.key_checks):
            self._warn(warning)
        errors = [backup.error for backup in backups if backup.error is not None]
        if timeline is None:
            raise errors[-1]

        opened_keys = tuple(backup.stored.key for backup in _usable(backups))
        changes = timeline.finish()
        if not changes:
            for warning in sorted(warnings):
                self._warn(warning)
            raise _not_found_error(path, newest_mounts, len(opened_keys), len(errors))

        not_opened = tuple(
            _as_unopened(backup, backup.error) for backup in backups if backup.error is not None
        )
        return History(
            opened_keys, not_opened, changes, tuple(sorted(warnings)), self._unsigned, tuple(sorted(engines))
        )

    def _explain_failure(self, backup: SeriesBackup, *, is_any_open: bool) -> None:
        """Warn if the backup has failed. If its keys were refused but open another backup, say so."""
        error = backup.error
        if is_any_open and not backup.unsealed and isinstance(error, KeysRefusedError | KeysUnusableError):
            why = f"the backup needs different keys ({error.why})"
            error = backup.error = type(error)(error.doing, why, hint=f"{error.hint}; {_OLD_KEYS_HINT}")
        if error is not None and backup.stored.key not in self._unsigned:
            self._warn(f"{backup.stored.key} was not opened: {error.reason}: {error.why}")


def _usable(backups: Iterable[SeriesBackup]) -> list[SeriesBackup]:
    return [backup for backup in backups if backup.error is None]


def _as_unopened(backup: SeriesBackup, error: BaoBackupError) -> UnopenedBackup:
    key = backup.stored.key
    time = backup.times.latest
    return UnopenedBackup(key=key, time=time, reason=error.reason, why=error.why, hint=error.hint)


def _wrong_key_warnings(checks: set[KeyCheck]) -> Iterator[str]:
    """Yield warnings about the keys that are wrong for every opened backup.

    After a rekey, it is normal for a key to be wrong for some backups.
    """
    for namespace in sorted({check.namespace for check in checks}):
        wrong = set.intersection(*(set(check.wrong) for check in checks if check.namespace == namespace))
        if wrong:
            scope = f" of the namespace {namespace}" if namespace else ""
            yield f"{describe_keys(sorted(wrong), 'wrong')} for every opened backup{scope}"


def _skipped_warnings(mounts: MountCollector, closed: Iterable[str], path: str) -> Iterator[str]:
    """Yield a warning for each sealed namespace, and each mount below `path` that has no history."""
    for name in closed:
        yield f"the sealed namespace {name} is skipped; to open it, {namespace_keys_hint(name)}"
    for mount in (*mounts.mounts, *mounts.auth_mounts):
        if has_named_items(mount) or not is_below(mount.full_path, path):
            continue
        if mount.type == "identity":
            yield (
                f"the entities, groups, MFA rules, quotas and other settings of {mount.namespace or '/'} "
                "have no history; bao-backup secrets diff shows whether they differ between two backups"
            )
        elif not (mount.is_built_in or mount.type == "token"):
            yield f"{mount.full_path} is skipped: history is not available for the type {mount.type}"


def _not_found_error(
    path: str, mounts: MountCollector, opened_count: int, unopened_count: int
) -> BaoBackupError:
    """Return the error for a path without a history. `mounts` are those of the newest opened backup."""
    doing = f"find the history of {path}"
    why = f"the path is not in the {format_count(opened_count, 'opened backup')}"
    if unopened_count:
        why += f", but may be in the {format_count(unopened_count, 'backup')} that could not be opened"
    hint = "check the path and the namespace with bao-backup secrets list, and check --since and --until"
    try:
        mount, name = find_mount(mounts, "", path)
    except SecretNotInBackupError as error:
        return SecretNotInBackupError(doing, f"{why}; in the newest, {error.why}", hint=hint)
    if not has_named_items(mount):
        why = f"the engine at {mount.full_path} is of type {mount.type}, which has no history"
        return ConfigurationError(doing, why, hint=f"policies are under {POLICIES}")
    if mount.version == 2 and name.startswith(("data/", "metadata/")):
        hint = f"use the same path as for kv get: {mount.full_path}{name.partition('/')[2]}"
    return SecretNotInBackupError(doing, why, hint=hint)
