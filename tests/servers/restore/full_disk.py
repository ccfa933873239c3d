"""A node that cannot store a second copy of its data."""

import shutil
from contextlib import contextmanager


@contextmanager
def without_room_for_snapshots(node):
    """A file takes the place of the node's snapshot folder. Its Raft log keeps working."""
    folder = node.folder / "data/raft/snapshots"
    shutil.rmtree(folder)
    folder.touch()
    try:
        yield
    finally:
        folder.unlink()
        folder.mkdir()
