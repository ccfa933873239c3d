"""A folder: on a local disk or a mounted volume."""

from bao_backup.core.storage.providers.facts import ProviderFacts

_UNSUPPORTED_REASON = "folders do not support this option"

FOLDER = ProviderFacts(
    scheme="file",
    url="file:///FOLDER",
    url_options={"pathPrefix": "pathPrefix", "requireMount": "requireMount"},
    exclusive_fields=("path", "requireMount"),
    location_fields=("path",),
    unsupported_fields={
        "storageClass": _UNSUPPORTED_REASON,
        "tags": _UNSUPPORTED_REASON,
        "metadata": _UNSUPPORTED_REASON,
        "objectLock": "files cannot be locked; use snapshots of the volume",
        "proxy": "folders are not accessed over the network",
    },
    remote=False,
)
