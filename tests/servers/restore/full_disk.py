"""A node that cannot store a second copy of its data."""

import shutil
from contextlib import contextmanager


@contextmanager
def without_room_for_snapshots(node):
    """Replace the node's snapshot folder with a file, so that snapshots fail but its Raft log works."""
    folder = node.folder / "data/raft/snapshots"
    shutil.rmtree(folder)
    folder.touch()
    try:
        yield
    finally:
        folder.unlink()
        folder.mkdir()
