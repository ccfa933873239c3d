"""Relates the keys of a backup that somebody moved to another path prefix, as with `rclone copy`.

Its receipt and its statements still name the folder that it was made in.
"""

from __future__ import annotations

#: Namespace, cluster and name: the parts of a key that a move must keep.
_KEPT_PARTS = 3


def folder_of(key: str) -> str:
    """The folder of an object, without the final slash."""
    return key.rpartition("/")[0]


def moved_to(folder: str, key: str) -> str:
    """The key that an object has in `folder`, if that is its cluster's folder below any path prefix.

    The key of an object of another cluster is returned as it is.
    """
    moved = f"{folder}/{key.rpartition('/')[2]}"
    return moved if moved.split("/")[-_KEPT_PARTS:] == key.split("/")[-_KEPT_PARTS:] else key
