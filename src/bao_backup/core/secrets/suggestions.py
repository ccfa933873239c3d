"""Finds what a path that is not in a backup nearly names: another case, slashes, or the API's form."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from bao_backup.core.barrier.mounts import Mount

#: What the HTTP API of a versioned engine has between the mount and the name.
_API_FOLDERS = ("data", "metadata")
#: How many paths a hint names.
_MAX_NAMED = 5


def _loose_parts(path: str) -> list[str]:
    return [part for part in path.casefold().split("/") if part]


def similar_name(stored: str, wanted: str) -> str:
    """The stored secret, or its folder with a final slash, if `wanted` nearly names it. Otherwise empty."""
    parts, have = _loose_parts(wanted), _loose_parts(stored)
    spellings = [parts, parts[1:]] if parts and parts[0] in _API_FOLDERS else [parts]
    for spelling in filter(None, spellings):
        if have == spelling:
            return stored
        if have[: len(spelling)] == spelling:
            return "/".join(stored.split("/")[: len(spelling)]) + "/"
    return ""


def similar_mounts(mounts: Iterable[Mount], path: str) -> list[str]:
    """The full paths of the mounts that `path` would be in with another case or namespace, or without v1/."""
    typed = f"/{'/'.join(_loose_parts(path))}/"
    return [mount.full_path for mount in mounts if f"/{mount.path.casefold()}" in typed]


def describe_similar(paths: Iterable[str]) -> str:
    """The hint that names these full paths. Empty without any."""
    named = list(islice(dict.fromkeys(paths), _MAX_NAMED))
    return f"the backup has {', '.join(named)} (from the root namespace)" if named else ""
