"""The small objects that checks and runs write to test a store."""

from __future__ import annotations

import re

from bao_backup.core.storage.settings import check_prefix

#: The content of a probe: an explanation for people who find one.
PROBE = b"Written by bao-backup check, which removes it again. It may be deleted at any time.\n"

_PROBE = re.compile(r"\.bao-backup-check-[0-9a-f]{8}(?:-stream)?")


def probe_keys(prefix: str, number: int) -> tuple[str, str]:
    """The keys of a check's two probes: a small object, and a streamed one.

    Probes have other names than backups, so listings never confuse them. `number` has at most 32 bits.
    """
    key = f"{check_prefix(prefix)}/.bao-backup-check-{number:08x}"
    return key, f"{key}-stream"


def is_probe(key: str, prefix: str) -> bool:
    """Whether this is the key of any check's probe directly in the folder `prefix`."""
    folder, _, name = key.rpartition("/")
    return folder == prefix and _PROBE.fullmatch(name) is not None
