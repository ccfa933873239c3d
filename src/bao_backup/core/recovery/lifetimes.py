"""Decides about an item whose lifetime has ended: it comes back only if somebody names it."""

from __future__ import annotations

from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.recovery.item import Item

EXPIRED = (
    "secrets that have expired since the backup are not restored (see the notes in the plan); to restore one "
    "anyway, give its own path, without --recursive"
)
_RENEWED = (
    "a restored secret does not keep its deletion time: its lifetime starts over, or it has none (see the "
    "notes in the plan)"
)


def in_folder(item: Item, now: datetime) -> Item:
    """An item that comes with its folder. Without the accident, an expired one would be gone, too."""
    if not item.ends or item.absent:
        return item
    if datetime.fromisoformat(item.ends) > now:
        return replace(item, plan_warning=item.plan_warning or _RENEWED)
    return Item(item.name, ends=item.ends, absent=f"expired at {item.ends}, after the backup")


def named_alone(item: Item, now: datetime) -> Item:
    """An item that was asked for by its name. It is restored even if it has expired, with a note."""
    if not item.ends or datetime.fromisoformat(item.ends) > now:
        return item
    note = f"this version expired or was deleted at {item.ends}; the restore makes it readable again"
    return replace(item, note="; ".join(filter(None, (note, item.note))))
