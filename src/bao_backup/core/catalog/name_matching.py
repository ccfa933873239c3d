"""Matches a name from the user to backups. Every command, the API and an OpenBaoRestore use these rules.

A name is anything the program prints for a backup: its ID or file name (or a prefix of either), its key, its
URL, its time, or the name of its receipt.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    BREAK_GLASS_KIND,
    SNAPSHOT_SUFFIX,
    backup_key_of_companion,
    backup_key_of_receipt,
    display_id,
    parse_key,
    plain_key,
)
from bao_backup.core.catalog.selection import parse_instant
from bao_backup.core.formatting import format_names, format_time

#: The shortest prefix of a file name that selects a backup. A year alone ("2026") is too short.
_MIN_NAME_PREFIX = 5
_ID_PREFIX_PATTERN = re.compile(rf"(?:{BREAK_GLASS_KIND}-)?[0-9a-f]{{1,7}}", re.IGNORECASE)
_ID_PATTERN = re.compile(rf"(?:{BREAK_GLASS_KIND}-)?[0-9a-f]{{1,8}}", re.IGNORECASE)
#: How many candidates an error lists.
_MAX_CANDIDATES = 10


def is_id_prefix(text: str) -> bool:
    """Whether the text looks like a prefix of an ID, shorter than a full one."""
    return _ID_PREFIX_PATTERN.fullmatch(text) is not None


def is_id(text: str) -> bool:
    """Whether the text looks like an ID, or a prefix of one."""
    return _ID_PATTERN.fullmatch(text) is not None


def parse_backup_path(text: str) -> str:
    """Return a backup's key, URL or path, given that of its snapshot, receipt or other companion object.

    Returns "" for any other text.
    """
    without_query = text.partition("?")[0] if "://" in text else text
    path = without_query.strip().rstrip("/")
    folder, slash, name = path.rpartition("/")
    key = f"/{name}"
    backup = key if parse_key(key, "") else backup_key_of_receipt(key) or backup_key_of_companion(key)
    return f"{folder}{slash}{backup[1:]}" if backup else ""


def qualify_key(prefix: str, text: str) -> str:
    """Expand a name from the user into a key below the cluster's `prefix`. It may still end in an ID.

    The key or the URL of an object in another folder keeps its folder.
    """
    path = parse_backup_path(text) or (text if "://" in text else text.strip("/"))
    folder, _, name = path.rpartition("/")
    is_absolute = "://" in folder or folder.startswith("/")
    if not folder or (is_absolute and folder.endswith(f"/{prefix}")):
        return f"{prefix}/{name}"
    return path


def find_backups(backups: Iterable[StoredBackup], text: str) -> tuple[StoredBackup, ...]:
    """Return the backups that the text names: several if it is ambiguous. The strictest match wins."""
    backups = tuple(backups)
    for matcher in _matchers(text):
        if matching := tuple(filter(matcher, backups)):
            return _without_break_glass_copies(matching)
    return ()


def _matchers(text: str) -> Iterator[Callable[[StoredBackup], bool]]:
    """Yield predicates that match the text against a backup, from the strictest to the loosest."""
    yield lambda backup: text in (backup.key, backup.key.rpartition("/")[2])
    # A backup has one name, whether this target encrypts it or not.
    yield lambda backup: f"/{plain_key(backup.key)}".endswith(f"/{plain_key(text)}")
    yield lambda backup: _is_prefix_or_suffix(text, _stem(backup.key))
    yield lambda backup: _is_loose_match(text, backup)
    if moment := parse_instant(text):
        yield lambda backup: backup.taken == moment.replace(microsecond=0)
        yield lambda backup: backup.real_time.replace(microsecond=0) == moment.replace(microsecond=0)


def _is_loose_match(text: str, backup: StoredBackup) -> bool:
    """Whether the text is the backup's URL, key, name or ID prefix, ignoring case."""
    prefix = backup.key.rpartition("/")[0]
    folder, _, name = qualify_key(prefix, text).lower().rpartition("/")
    if not name or not f"/{prefix.lower()}".endswith(f"/{folder}"):
        return False
    stem = _stem(name)
    backup_id = display_id(backup.key)
    if is_id_prefix(stem):
        digits = backup_id.rpartition("-")[2]
        return (backup_id if "-" in stem else digits).startswith(stem)
    return stem == backup_id or _is_prefix_or_suffix(stem, _stem(backup.key).lower())


def _is_prefix_or_suffix(text: str, stem: str) -> bool:
    """Whether `text` starts the file name `stem`, or ends it after a dash.

    A very short text never matches.
    """
    return len(text) >= _MIN_NAME_PREFIX and (stem.startswith(text) or stem.endswith(f"-{text}"))


def _stem(key: str) -> str:
    """Return the file name in a key, without ".snap" and ".age"."""
    return plain_key(key).rpartition("/")[2].removesuffix(SNAPSHOT_SUFFIX)


def _without_break_glass_copies(matches: Sequence[StoredBackup]) -> tuple[StoredBackup, ...]:
    """Drop each break-glass copy whose original backup is also among the matches.

    A copy has the same time and hex digits as its original. A user who gives only those means the original.
    """
    copy_ids = {f"{BREAK_GLASS_KIND}-{display_id(backup.key)}" for backup in matches}
    return tuple(backup for backup in matches if display_id(backup.key) not in copy_ids)


def describe_candidates(backups: Sequence[StoredBackup]) -> str:
    """Format ambiguous matches for an error: IDs with their times, or file names if IDs repeat."""
    by_key = {plain_key(backup.key): backup for backup in backups}
    ids_are_unique = len(set(map(display_id, by_key))) == len(by_key)
    names = [
        f"{display_id(key)} ({format_time(backup.taken)})" if ids_are_unique else key.rpartition("/")[2]
        for key, backup in by_key.items()
    ]
    return format_names(names, _MAX_CANDIDATES)


def similar_backups(backups: Sequence[StoredBackup], text: str) -> tuple[StoredBackup, ...]:
    """Suggest backups for a name without a match: the closest in time, or those with a similar ID."""
    from difflib import get_close_matches  # noqa: PLC0415 - only an error needs it

    moment = parse_instant(text)
    if moment is not None and backups:
        return (min(backups, key=lambda backup: abs(backup.taken - moment)),)
    digits = _stem(parse_backup_path(text) or text).rpartition("-")[2].lower()
    close_ids = get_close_matches(digits, {_stem(backup.key)[-8:] for backup in backups}, cutoff=0.75)
    return tuple(backup for backup in backups if _stem(backup.key)[-8:] in close_ids)
