"""Finds the separate credentials for deleting in a target whose backup runs may not delete."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path

from bao_backup.cli.selection.cluster import ClusterSelection, load_document
from bao_backup.core.catalog.names import Task
from bao_backup.ports import Store
from bao_backup.wiring import open_run_store


def prune_store_opener(source: ClusterSelection, target: str) -> Callable[[], Store] | None:
    """Return a function that opens the target with its `prune` Secret, or None if that is unavailable."""
    if source.config is None or source.target is not None:
        return None
    settings, spec = load_document(source.config, source.cluster, source.secrets, Task.PRUNE, target)
    if spec is None or spec.prune is None or not Path(settings.credentials.folder).is_dir():
        return None
    return partial(open_run_store, settings)
