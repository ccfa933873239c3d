"""Refuses an installation that would fill the disk."""

import shutil
from pathlib import Path

from tests.harness.errors import HarnessError


def require_space(folder: Path, needed: int, name: str) -> None:
    """Raise HarnessError if the disk of `folder` has fewer than `needed` bytes left for `name`."""
    free = shutil.disk_usage(folder).free
    if free < needed:
        raise HarnessError(f"{folder}: {free >> 20} MiB free, {name} needs {needed >> 20} MiB")
