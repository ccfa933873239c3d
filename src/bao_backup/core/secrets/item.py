"""`Item`, the unit of `secrets restore`: a secret, a policy, a role, a key or a mount.

Also compares the values of items, and handles expiry: an expired item is restored only if it is requested by
name.
"""

from collections.abc import Mapping
from datetime import datetime
from decimal import Decimal
from typing import Any

import msgspec
from msgspec.structs import replace

EXPIRED_WARNING = (
    "secrets that have expired since the backup are not restored (see the notes in the plan); to restore one "
    "anyway, give its own path, without --recursive"
)
_LIFETIME_RESET_WARNING = (
    "a restored secret does not keep its deletion time: its lifetime starts over, or it has none (see the "
    "notes in the plan)"
)


class Stage:
    """The order of writes, lowest first. A namespace's stage is its depth. A kind may define more stages."""

    MOUNT = 100
    #: Configuration, and anything that restricts other items.
    RESTRICTION = 200
    #: Items that others refer to, such as a CA.
    DEPENDENCY = 300
    ITEM = 400
    #: Items that would hinder the other writes, such as a rate limit.
    LAST = 900


class Item(msgspec.Struct, frozen=True, array_like=True):
    """A restorable object from a backup. Its repr shows no value."""

    #: The path relative to the folder that is restored.
    name: str
    #: The value, in the API's format.
    data: dict[str, Any] = {}
    #: Its metadata, under the API's field names. Defaults are omitted.
    settings: dict[str, Any] = {}
    #: When its version was created, in the server's time format. Empty for unversioned items.
    created: str = ""
    #: The deletion time of its version, in the same form. Empty if it has none.
    deletion_time: str = ""
    #: Why it is not restored, such as "version 2 was deleted in the backup". Empty if it is alive.
    absent_reason: str = ""
    #: Whether it was alive, but the backup's value cannot be read. `absent_reason` says so.
    unreadable: bool = False
    #: A remark for the plan, such as which parts cannot be restored.
    note: str = ""
    #: Whether it was alive, but no restore can write it. `absent_reason` says why.
    left_out: bool = False
    #: Whether no restore can write it, but the server may well still have it. `absent_reason` says why.
    not_compared: bool = False
    stage: int = Stage.ITEM
    #: A name prefix. If this item is not restored, items of later stages with this prefix are held back.
    guards: str = ""
    #: Whether it is included implicitly with another item. If so, it never overwrites the server's item.
    implicit: bool = False
    #: Whether it was requested individually, by name.
    requested_by_name: bool = False
    #: Whether `guards` applies. If not, a failure holds back only the items that list this one in `needs`.
    blocks: bool = True
    #: The server paths of its dependencies, from earlier stages. If one is not restored, this item is held
    #: back. A path that ends in a slash stands for all items below it.
    needs: tuple[str, ...] = ()
    #: A warning about the whole restore if this item is written. The plan shows each distinct text once.
    plan_warning: str = ""
    #: Why writing the item would grant more access than existed at the time of the backup. If set, the item
    #: is compared with the server, but never written.
    withheld: str = ""
    #: A message naming its unsupported fields. It is written without them, and never counts as unchanged.
    unknown: str = ""
    #: A remark that is the same for most items of its kind and needs no action. A brief plan omits it.
    detail: str = ""
    #: A label for many similar items. A brief plan has one row for all of them.
    group: str = ""

    def __repr__(self) -> str:
        """Show only the name."""
        return f"Item({self.name!r})"


def differing_keys(left: Mapping[str, Any], right: Mapping[str, Any]) -> list[str]:
    """Return the sorted keys whose values differ, or that only one mapping has."""
    shared = left.keys() & right.keys()
    return sorted(
        name for name in {*left, *right} if name not in shared or not same_value(left[name], right[name])
    )


def same_value(left: Any, right: Any, *, rounded: bool = False) -> bool:
    """Return whether two JSON values are equal. Unlike in Python, true is not 1.

    With `rounded`, numbers are compared as 64-bit floats, which is how KV version 2 returns them.
    """
    if isinstance(left, dict) and isinstance(right, dict):
        return left.keys() == right.keys() and all(
            same_value(value, right[name], rounded=rounded) for name, value in left.items()
        )
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(
            same_value(*pair, rounded=rounded) for pair in zip(left, right, strict=True)
        )
    left_number = _as_decimal(left)
    right_number = _as_decimal(right)
    if left_number is not None and right_number is not None:
        return float(left_number) == float(right_number) if rounded else left_number == right_number
    return type(left) is type(right) and bool(left == right)


def _as_decimal(value: Any) -> Decimal | None:
    if isinstance(value, msgspec.Raw):  # a fraction, as it was written
        return Decimal(bytes(value).decode())
    return Decimal(str(value)) if type(value) in (int, float) else None


def skip_if_expired(item: Item, now: datetime) -> Item:
    """Mark an item of a recursive restore as absent if it has expired since the backup.

    It would be gone by now even without the data loss. An item that expires later gets a warning that its
    lifetime is reset.
    """
    if not item.deletion_time or item.absent_reason:
        return item
    if datetime.fromisoformat(item.deletion_time) > now:
        return replace(item, plan_warning=item.plan_warning or _LIFETIME_RESET_WARNING)
    return Item(
        item.name,
        deletion_time=item.deletion_time,
        absent_reason=f"expired at {item.deletion_time}, after the backup",
    )


def note_if_expired(item: Item, now: datetime) -> Item:
    """Add a note to an item that was requested by name, if it has expired. It is still restored."""
    if not item.deletion_time or datetime.fromisoformat(item.deletion_time) > now:
        return item
    note = f"this version expired or was deleted at {item.deletion_time}; the restore makes it readable again"
    return replace(item, note="; ".join(filter(None, (note, item.note))))
