"""One thing that can be restored by its name: a secret, a policy, a role, a key or a mount.

Decides about an item whose lifetime has ended: it comes back only if somebody names it.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from decimal import Decimal
from typing import Any

import msgspec
from msgspec.structs import replace

EXPIRED = (
    "secrets that have expired since the backup are not restored (see the notes in the plan); to restore one "
    "anyway, give its own path, without --recursive"
)
_RENEWED = (
    "a restored secret does not keep its deletion time: its lifetime starts over, or it has none (see the "
    "notes in the plan)"
)


class Stage:
    """The order of writes: lower numbers first. Namespaces have their depth. A kind may add its own."""

    MOUNT = 100
    #: Configuration, and whatever limits what other items allow.
    RESTRICTION = 200
    #: What other items refer to, such as a CA.
    BASIS = 300
    ITEM = 400
    #: What would hinder the other writes, such as a rate limit.
    LAST = 900


class Item(msgspec.Struct, frozen=True, array_like=True):
    """An item as the backup has it. Printing it shows no value."""

    #: Below the folder that is restored.
    name: str
    #: The value, as the API takes it.
    data: dict[str, Any] = {}
    #: What belongs to it beside the value, by the API's names. Defaults are left out.
    settings: dict[str, Any] = {}
    #: When its version was written, as the server prints that. Empty without versions.
    created: str = ""
    #: The deletion time of its version, in the same form. Empty if it has none.
    ends: str = ""
    #: Why it is not restored, such as "version 2 was deleted in the backup". Empty if it is alive.
    absent: str = ""
    #: Whether it was alive, but the backup's value cannot be read. `absent` says so.
    unreadable: bool = False
    #: For the plan, such as what cannot be restored of it.
    note: str = ""
    #: Whether it was alive, but no restore can write it. `absent` says why.
    left_out: bool = False
    stage: int = Stage.ITEM
    #: If it is not restored, no item of a later stage is whose name begins like this.
    guards: str = ""
    #: Whether nobody named it: it comes along with another item, and leaves what the server has.
    beside: bool = False
    #: Whether the request names it alone.
    named: bool = False
    #: Whether `guards` applies. If not, it holds back only the items that need it.
    blocks: bool = True
    #: The paths at the server of items of earlier stages. If one is not restored, this one is held back.
    #: A path that ends in a slash stands for all items below it.
    needs: tuple[str, ...] = ()
    #: What a write means for the whole restore. A plan shows each such text once.
    plan_warning: str = ""
    #: Why a write would grant more than the backup did. Then it is left out, unless the server has it.
    withheld: str = ""
    #: Names the fields that this program does not know. It is written without them, and is never unchanged.
    unknown: str = ""

    def __repr__(self) -> str:
        """Only the name."""
        return f"Item({self.name!r})"


def differing(ours: Mapping[str, Any], theirs: Mapping[str, Any]) -> list[str]:
    """The sorted names of the fields that differ, or that only one side has."""
    shared = ours.keys() & theirs.keys()
    return sorted(
        name for name in {*ours, *theirs} if name not in shared or not same_value(ours[name], theirs[name])
    )


def same_value(ours: Any, theirs: Any, *, rounded: bool = False) -> bool:
    """Whether two values from JSON are equal. Unlike in Python, true is not 1.

    `rounded`: the server returns each number as a 64-bit float, as KV version 2 does.
    """
    if isinstance(ours, dict) and isinstance(theirs, dict):
        return ours.keys() == theirs.keys() and all(
            same_value(value, theirs[name], rounded=rounded) for name, value in ours.items()
        )
    if isinstance(ours, list) and isinstance(theirs, list):
        return len(ours) == len(theirs) and all(
            same_value(*pair, rounded=rounded) for pair in zip(ours, theirs, strict=True)
        )
    left, right = _number(ours), _number(theirs)
    if left is not None and right is not None:
        return float(left) == float(right) if rounded else left == right
    return type(ours) is type(theirs) and bool(ours == theirs)


def _number(value: Any) -> Decimal | None:
    if isinstance(value, msgspec.Raw):  # a fraction, as it was written
        return Decimal(bytes(value).decode())
    return Decimal(str(value)) if type(value) in (int, float) else None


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
