"""Suggests similar paths for one that is not in a backup: other case, other slashes, or the API's form."""

from collections.abc import Iterable
from itertools import islice

from bao_backup.core.barrier.mounts import Mount

#: The segments that the HTTP API of a versioned engine puts between the mount and the name.
_API_FOLDERS = ("data", "metadata")
#: The maximum number of paths in a hint.
_MAX_SUGGESTIONS = 5


def _normalized_segments(path: str) -> list[str]:
    return [part for part in path.casefold().split("/") if part]


def similar_name(stored: str, wanted: str) -> str:
    """Return the path to suggest if the user may have meant the secret `stored` by `wanted`, or "".

    Case, extra slashes and a leading "data/" or "metadata/" in `wanted` are ignored. If `wanted` matches a
    parent folder of `stored`, return that folder with a trailing slash.
    """
    parts = _normalized_segments(wanted)
    stored_parts = _normalized_segments(stored)
    spellings = [parts, parts[1:]] if parts and parts[0] in _API_FOLDERS else [parts]
    for spelling in filter(None, spellings):
        if stored_parts == spelling:
            return stored
        if stored_parts[: len(spelling)] == spelling:
            return "/".join(stored.split("/")[: len(spelling)]) + "/"
    return ""


def similar_mounts(mounts: Iterable[Mount], path: str) -> list[str]:
    """Return the full paths of the mounts that the user may have meant by `path`.

    A mount matches if its path occurs anywhere in `path`, ignoring case. That also covers a wrong namespace
    and a leading "v1/".
    """
    normalized = f"/{'/'.join(_normalized_segments(path))}/"
    return [mount.full_path for mount in mounts if f"/{mount.path.casefold()}" in normalized]


def describe_similar(paths: Iterable[str]) -> str:
    """Return a hint that lists these full paths, or "" if there are none."""
    suggestions = list(islice(dict.fromkeys(paths), _MAX_SUGGESTIONS))
    return f"the backup has {', '.join(suggestions)} (from the root namespace)" if suggestions else ""
