"""A folder: on a local disk or a mounted volume."""

from __future__ import annotations

from bao_backup.core.storage.providers.facts import ProviderFacts

_NONE = "folders do not support this option"

FOLDER = ProviderFacts(
    scheme="file",
    url="file:///FOLDER",
    url_options={"pathPrefix": "pathPrefix", "requireMount": "requireMount"},
    own_fields=("path", "requireMount"),
    place=("path",),
    lacks={
        "storageClass": _NONE,
        "tags": _NONE,
        "metadata": _NONE,
        "objectLock": "files cannot be locked; use snapshots of the volume",
        "proxy": "folders are not accessed over the network",
    },
    remote=False,
)
