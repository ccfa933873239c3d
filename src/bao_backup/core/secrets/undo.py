"""Chooses the restore that undoes the last change in the history of a path."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from bao_backup.core.secrets.changes import PRESENT, ChangeKind, SecretChange


class Undo(NamedTuple):
    """A change, with the full path and the options of the `secrets restore` that undoes it."""

    change: SecretChange
    path: str
    options: tuple[str, ...]


def choose_undo(
    changes: Iterable[SecretChange], backups: Sequence[str], engines: tuple[str, ...], searched: str
) -> Undo | None:
    """Return the restore that undoes the last change, or None if no change can be undone.

    It names a folder only if that was lost whole. A recursive restore writes whatever the server lacks, so
    in a folder that is still in use it would also bring back what was deleted on purpose since.

    Args:
        changes: the rows of the history, in order. They are read twice.
        backups: the keys of the opened backups, oldest first.
        engines: the full paths of the engines that were searched.
        searched: the path of the history. Nothing is known about the folders above it.
    """
    order: dict[str | None, int] = {key: number for number, key in enumerate(backups)}
    # A folder also takes along the secrets that were deleted long before. They are not the accident.
    last = max(
        (change for change in changes if change.undo_from),
        key=lambda change: (order[change.backup], order[change.undo_from], change.namespace, change.path),
        default=None,
    )
    if last is None:
        return None
    for folder in sorted(_lost_folders(last, changes, order), key=len):
        was_searched = folder.startswith(f"{searched.rstrip('/')}/".lstrip("/"))
        # The common prefix of several engines is not a path that can be restored.
        is_restorable = folder.startswith(engines) or last.namespace.startswith(folder)
        if was_searched and is_restorable:
            return Undo(last, folder, (*last.undo_options, "--recursive"))
    return Undo(last, last.namespace + last.path, last.undo_options)


def _lost_folders(
    last: SecretChange, changes: Iterable[SecretChange], order: Mapping[str | None, int]
) -> set[str]:
    """Return the folders above `last` in which other secrets were lost with it, and none was left."""
    if {*last.undo_options} - {"--enable"}:  # an overwrite or a version applies to one secret
        return set()
    lost: set[str] = set()
    in_use: set[str] = set()
    folders = _folders_above(last)
    loss = (last.backup, last.undo_from, last.undo_options)
    for other in changes:
        shared = folders & _folders_above(other)
        if _outlives(other, order[last.undo_from], order):
            in_use |= shared
        elif other != last and (other.backup, other.undo_from, other.undo_options) == loss:
            lost.add(max(shared, key=len))
    return lost - in_use


def _outlives(change: SecretChange, backup: int, order: Mapping[str | None, int]) -> bool:
    """Whether the row shows that a secret of the backup with this number has a value in the next one."""
    existed_in = order[change.backup] if change.change is ChangeKind.APPEARED else order[change.backup] - 1
    return change.state == PRESENT and existed_in <= backup < order[change.restore_from]


def _folders_above(change: SecretChange) -> set[str]:
    """Return the full paths of all folders that contain the secret. The root is ""."""
    folders = [""]
    for name in (change.namespace + change.path).split("/")[:-1]:
        folders.append(f"{folders[-1]}{name}/")
    return set(folders)
