"""The files that the API's callers name."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path


def paths_of(given: Iterable[Path] | Path | str) -> tuple[Path, ...]:
    """The paths of an argument that takes several. A single one is not split into its characters."""
    return (Path(given),) if isinstance(given, str | os.PathLike) else tuple(map(Path, given))
