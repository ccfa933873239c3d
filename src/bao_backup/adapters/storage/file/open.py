"""Opens a target's folder as a store."""

import os
from collections.abc import Mapping

from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError


def open_folder(target: Target, _credentials: Mapping[str, str], _reload: object = None) -> FolderStore:
    """Open the folder `target.path`. A missing folder is an error at the first use.

    Raises:
        ConfigurationError: the path is not absolute.
    """
    if not os.path.isabs(target.path):
        raise ConfigurationError(
            "open the target folder",
            f"spec.backup.target.path must be an absolute path, but is {target.path!r}",
        )
    return FolderStore(target.path, require_mount=target.require_mount)


ADAPTER = StoreAdapter(open_folder)
