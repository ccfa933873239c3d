"""The metadata of stored objects, and the probe objects that checks and runs write to test a store."""

import re
from collections.abc import Iterable
from datetime import datetime, timedelta

from bao_backup.core.storage.settings import check_prefix
from bao_backup.core.values import Value

#: The content of a probe: an explanation for anyone who finds one.
PROBE_CONTENT = b"Written by bao-backup check, which removes it again. It may be deleted at any time.\n"

#: No check is still using a probe that is older than this.
STALE_PROBE_AGE = timedelta(minutes=15)

_PROBE_NAME_PATTERN = re.compile(r"\.bao-backup-check-[0-9a-f]{8}(?:-stream)?")


class Stored(Value, frozen=True, kw_only=True):
    """An object as a store describes it."""

    key: str
    size: int
    modified: datetime
    etag: str | None = None
    version: str | None = None
    #: When the object's lock expires. Only set for a newly uploaded object, if the target locks objects.
    locked_until: datetime | None = None
    #: Whether it must be thawed before it can be read. Only `Store.list_tiers` reports this.
    archived: bool = False


def probe_keys(prefix: str, number: int) -> tuple[str, str]:
    """Return the keys of the two objects that a check writes to test a store: a small and a streamed one.

    These probes are named differently from backups, so a listing never mistakes one for a backup. `number`
    makes the names unique, and has at most 32 bits.
    """
    key = f"{check_prefix(prefix)}/.bao-backup-check-{number:08x}"
    return key, f"{key}-stream"


def is_probe(key: str, prefix: str) -> bool:
    """Return whether `key` names a probe directly in the folder `prefix`."""
    folder, _, name = key.rpartition("/")
    return folder == prefix and _PROBE_NAME_PATTERN.fullmatch(name) is not None


def stale_probes(objects: Iterable[Stored], prefix: str, store_now: datetime) -> list[str]:
    """Return the keys of the probes that earlier checks left behind. `store_now` is by the store's clock."""
    return [
        stored.key
        for stored in objects
        if is_probe(stored.key, prefix) and store_now - stored.modified > STALE_PROBE_AGE
    ]
