"""Exempts an object from the bucket's lifecycle rules, by a temporary hold.

Source: Cloud Storage documentation, "Object holds", and JSON API, "Objects: patch".
"""

from __future__ import annotations

from datetime import datetime

import msgspec

from bao_backup.adapters.storage.gcs.client import GcsClient
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.errors.storage import StorageError

#: The metadata key that marks a hold as set by `pin`. Other holds are never released.
HOLD_METADATA_KEY = "bao_backup_hold"


class _HoldState(msgspec.Struct, rename="camel"):
    temporary_hold: bool = False
    metadata: dict[str, str | None] = msgspec.field(default_factory=dict)


def exempt(client: GcsClient, key: str, until: datetime | None) -> bool:
    """Implement `Store.exempt` by setting or releasing a temporary hold.

    Only indefinite pins are supported: a hold never expires, so it would block retention after the pin has
    expired.
    """
    if until not in (None, FOREVER):
        return False
    path = client.object_path(key)
    try:
        state = msgspec.json.decode(client.get("inspect", path).body, type=_HoldState)
    except msgspec.MsgspecError as error:
        raise StorageError(
            client.translator.format_action("inspect", key), "the response is not valid object metadata"
        ) from error
    if until is not None and not state.temporary_hold:
        client.patch(
            "hold",
            path,
            msgspec.json.encode(_HoldState(temporary_hold=True, metadata={HOLD_METADATA_KEY: "pin"})),
        )
    elif until is None and state.metadata.get(HOLD_METADATA_KEY):
        client.patch(
            "hold",
            path,
            msgspec.json.encode(_HoldState(temporary_hold=False, metadata={HOLD_METADATA_KEY: None})),
        )
    return True
