"""Pins a backup for 30 days on behalf of `restore` and `accept`, in a target that has it.

One target is enough: the next copy passes a pin on before it applies retention.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

import msgspec

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, plain_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.formatting import format_time
from bao_backup.core.retention.holds import Pin
from bao_backup.flows.retention.exemptions import exempt_pinned
from bao_backup.flows.retention.pins import pin_backup
from bao_backup.ports import Store

PIN_DAYS = 30
#: The options with which `pin` sets the same pin.
PIN_OPTIONS = ("--until", f"{PIN_DAYS}d")
#: The errors of `ensure_pinned`.
PIN_ERRORS = (StorageError, ConfigurationError)
#: A pin that ends at most this much earlier is enough, so a repeated command adds none.
_SLACK = timedelta(days=1)


class TargetBackups(NamedTuple):
    """A cluster's backups in one target, newest first."""

    name: str
    store: Store
    settings: Target
    backups: Sequence[StoredBackup]


class Copy(NamedTuple):
    """A backup in one target."""

    target: TargetBackups
    backup: StoredBackup


class PinNotes(NamedTuple):
    """What to tell the user about the pins."""

    messages: list[str]
    warnings: list[str]


def backup_name(key: str) -> str:
    """Return the backup's file name without the encryption suffix. It is the same in every target."""
    return plain_key(key).rpartition("/")[2]


def copies_by_name(targets: Iterable[TargetBackups]) -> dict[str, list[Copy]]:
    """Return the copies of each backup that retention may delete: good ones first, in the targets' order."""
    stored = (
        Copy(target, backup)
        for target in targets
        for backup in target.backups
        if not backup.lost and backup.kind not in EXPLICIT_ONLY_KINDS
    )
    copies: dict[str, list[Copy]] = {}
    for copy in sorted(stored, key=lambda copy: not copy.backup.good):
        copies.setdefault(backup_name(copy.backup.key), []).append(copy)
    return copies


def ensure_pinned(copies: Sequence[Copy], notes: PinNotes, *, by: str, reason: str, now: datetime) -> None:
    """Pin the first of a backup's copies that can be pinned, unless one has a pin that lasts long enough.

    A broken copy counts only if there is no good one. Adds the outcome to `notes`. If no copy can be pinned,
    raises the first one's error, which is among `PIN_ERRORS`.
    """
    until = now.replace(microsecond=0) + timedelta(days=PIN_DAYS)
    usable = [copy for copy in copies if copy.backup.good] or copies
    if any(copy.backup.is_pinned(until - _SLACK) for copy in usable):
        return
    errors = []
    for target, backup in usable:
        body = msgspec.json.encode(Pin(key=backup.key, time=now, by=by, reason=reason, automatic=True))
        try:
            pin_backup(target.store, backup, until, body + b"\n")
        except PIN_ERRORS as error:
            errors.append(error)
            continue
        notes.messages.append(f"pinned {backup.id}, {reason}, until {format_time(until)}")
        # The target may come from a URL. A mere doubt is not reported, or Azure would always warn.
        exemption = exempt_pinned(target.store, target.settings, backup, until, tags_are_known=False)
        if exemption.error:
            notes.warnings.append(exemption.error.message)
        return
    raise errors[0]
