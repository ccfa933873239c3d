"""Chooses between a target's default region and the region of its credentials.

The CRD writes us-east-1 into each document without a region, so that value says nothing. But AWS_REGION may
be the pod's region, and not the bucket's. So the store decides.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import Any

from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageRegionError
from bao_backup.ports import Store

#: A folder without objects.
_PROBE = ".bao-backup-region"


def named_region(credentials: Mapping[str, str], environment: Mapping[str, str]) -> str:
    """The region of the Secret, or else of the environment. Empty if neither has one."""
    named = (credentials.get("region"), environment.get("AWS_REGION"), environment.get("AWS_DEFAULT_REGION"))
    return next((region.strip() for region in named if region and region.strip()), "")


class EitherRegion:
    """Stands for `preferred`, or for `default` if the bucket responds only there. Asks at the first use."""

    def __init__(self, preferred: Store, default: Store) -> None:
        self.location = preferred.location
        self._stores = (preferred, default)
        self._chosen: Store | None = None
        self._choosing = threading.Lock()

    def __getattr__(self, name: str) -> Any:
        with self._choosing:
            if self._chosen is None:
                self._chosen = _choose(*self._stores)
        return getattr(self._chosen, name)


def _choose(preferred: Store, default: Store) -> Store:
    """If neither responds, the one whose error tells more than that its region is wrong."""
    error = _failure(preferred)
    if error is None:
        return preferred
    return default if isinstance(error, StorageRegionError) or _failure(default) is None else preferred


def _failure(store: Store) -> StorageError | None:
    """None if the bucket accepts the signature. Stores check the region before the rights."""
    try:
        next(store.list_tiers(_PROBE), None)
    except StorageError as error:
        return None if isinstance(error, StorageDeniedError) else error
    return None
