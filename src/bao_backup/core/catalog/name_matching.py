"""Decides which backups a typed name means. Every command, the API and an OpenBaoRestore use these rules.

A name is whatever the program prints for a backup: its ID or the start of that, its key, its file name or
the start of that, its URL, its time, or the name of its receipt.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    BREAK_GLASS_KIND,
    SNAPSHOT_SUFFIX,
    backup_key_of_companion,
    backup_key_of_receipt,
    parse_key,
    plain_key,
    short_name,
)
from bao_backup.core.catalog.selection import parse_instant
from bao_backup.core.text import time_in_words

#: The shortest start of a file name that selects a backup. A year alone ("2026") is too short.
_MIN_NAME_PREFIX = 5
_ID_PREFIX = re.compile(rf"(?:{BREAK_GLASS_KIND}-)?[0-9a-f]{{1,7}}", re.IGNORECASE)
_ID = re.compile(rf"(?:{BREAK_GLASS_KIND}-)?[0-9a-f]{{1,8}}", re.IGNORECASE)
#: How many candidates an error lists.
_MAX_CANDIDATES = 10


def is_id_prefix(text: str) -> bool:
    """Whether the text may be the start of an ID, and is shorter than a whole one."""
    return _ID_PREFIX.fullmatch(text) is not None


def is_id(text: str) -> bool:
    """Whether the text may be an ID, or the start of one."""
    return _ID.fullmatch(text) is not None


def backup_path(text: str) -> str:
    """The key, URL or path of the backup that the text names by its file or its receipt. Otherwise empty."""
    path = (text.partition("?")[0] if "://" in text else text).strip().rstrip("/")
    folder, slash, name = path.rpartition("/")
    key = f"/{name}"
    backup = key if parse_key(key, "") else backup_key_of_receipt(key) or backup_key_of_companion(key)
    return f"{folder}{slash}{backup[1:]}" if backup else ""


def key_in(prefix: str, text: str) -> str:
    """The typed name as a key of the cluster at `prefix`, which may still end in an ID.

    The key or the URL of an object in another folder keeps its folder.
    """
    path = backup_path(text) or (text if "://" in text else text.strip("/"))
    folder, _, name = path.rpartition("/")
    is_location = "://" in folder or folder.startswith("/")
    if not folder or (is_location and folder.endswith(f"/{prefix}")):
        return f"{prefix}/{name}"
    return path


def find_backups(backups: Iterable[StoredBackup], text: str) -> tuple[StoredBackup, ...]:
    """The backups that the text names: several if it is ambiguous. The most literal reading wins."""
    backups = tuple(backups)
    for matches in _readings(text):
        if found := tuple(filter(matches, backups)):
            return _without_break_glass_copies(found)
    return ()


def _readings(text: str) -> Iterator[Callable[[StoredBackup], bool]]:
    yield lambda backup: text in (backup.key, backup.key.rpartition("/")[2])
    # A backup has one name, whether this target encrypts it or not.
    yield lambda backup: f"/{plain_key(backup.key)}".endswith(f"/{plain_key(text)}")
    yield lambda backup: _is_part(text, _stem(backup.key))
    yield lambda backup: _is_loose_match(text, backup)
    if moment := parse_instant(text):
        yield lambda backup: backup.taken == moment.replace(microsecond=0)


def _is_loose_match(text: str, backup: StoredBackup) -> bool:
    """Whether the text is the backup's URL, key, name or the start of its ID, in any case."""
    prefix = backup.key.rpartition("/")[0]
    folder, _, name = key_in(prefix, text).lower().rpartition("/")
    if not name or not f"/{prefix.lower()}".endswith(f"/{folder}"):
        return False
    name, short = _stem(name), short_name(backup.key)
    if is_id_prefix(name):
        return (short if "-" in name else short.rpartition("-")[2]).startswith(name)
    return name == short or _is_part(name, _stem(backup.key).lower())


def _is_part(text: str, stem: str) -> bool:
    return len(text) >= _MIN_NAME_PREFIX and (stem.startswith(text) or stem.endswith(f"-{text}"))


def _stem(key: str) -> str:
    return plain_key(key).rpartition("/")[2].removesuffix(SNAPSHOT_SUFFIX)


def _without_break_glass_copies(found: Sequence[StoredBackup]) -> tuple[StoredBackup, ...]:
    """A break-glass copy has the time and the digits of its original, which then name the original."""
    copies = {f"{BREAK_GLASS_KIND}-{short_name(backup.key)}" for backup in found}
    return tuple(backup for backup in found if short_name(backup.key) not in copies)


def describe_candidates(backups: Sequence[StoredBackup]) -> str:
    """The IDs with their times, or the file names where IDs repeat."""
    keys = {plain_key(backup.key): backup for backup in backups}
    unique = len(set(map(short_name, keys))) == len(keys)
    names = [
        f"{short_name(key)} ({time_in_words(backup.taken)})" if unique else key.rpartition("/")[2]
        for key, backup in keys.items()
    ]
    more = f" and {len(names) - _MAX_CANDIDATES} more" if len(names) > _MAX_CANDIDATES else ""
    return ", ".join(names[:_MAX_CANDIDATES]) + more


def similar_backups(backups: Sequence[StoredBackup], text: str) -> tuple[StoredBackup, ...]:
    """For a name that matches nothing: the backup closest to its time, or those with nearly its digits."""
    from difflib import get_close_matches  # noqa: PLC0415 - only an error needs it

    moment = parse_instant(text)
    if moment is not None and backups:
        return (min(backups, key=lambda backup: abs(backup.taken - moment)),)
    digits = _stem(backup_path(text) or text).rpartition("-")[2].lower()
    close = get_close_matches(digits, {_stem(backup.key)[-8:] for backup in backups}, cutoff=0.75)
    return tuple(backup for backup in backups if _stem(backup.key)[-8:] in close)
