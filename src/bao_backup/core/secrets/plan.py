"""The plan of a restore: what happens to each item, and why.

Which writes must not happen, because an item that they depend on is not restored.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.secrets.item import Item
from bao_backup.core.values import Value

#: Why an item is not written after all.
CONFLICT = "another client wrote to it during the restore"
#: The loss where the server keeps no versions.
REPLACED = "the write destroys the server's value: no older version is kept"


class Incomplete(str):
    """Why an item is written only in part. The restore fails, but what depends on the item goes on."""

    __slots__ = ()


class Presence(StrEnum):
    """How the server's item compares with the backup's."""

    #: It is not there, or the backup's own version is deleted, or an earlier restore did not finish it.
    MISSING = "missing"
    SAME = "same"
    DIFFERENT = "different"
    #: It differs, and is never replaced: a key, without which data is lost.
    KEPT = "kept"
    #: All that the server returns is equal, but it does not return all: a password, or a key.
    NOT_COMPARED = "not compared"


class Found(msgspec.Struct, frozen=True, array_like=True):
    """What a server has under an item's name. An item is written only while this stays equal."""

    presence: Presence
    #: What its destination needs for the write and to notice a change, as JSON types: versions, digests.
    state: dict[str, Any] = {}
    #: For the plan, such as what differs. Never a value.
    note: str = ""
    #: What a write would not restore of the item.
    warning: str = ""
    #: Whether check-and-set notices every change that the write could undo.
    guarded: bool = False
    #: What a write would destroy at the server. Empty if all that it has now stays recoverable.
    loss: str = ""
    #: Whether a write replaces what is not compared. No key is ever replaced.
    replaceable: bool = False
    #: As that of an item.
    plan_warning: str = ""
    #: Whether what is kept has taken the name of the backup's item. Then every restore of it fails.
    displaced: bool = False


class Right(NamedTuple):
    """A capability that a token needs on a path of the API. The path begins with its namespace."""

    path: str
    capability: str

    def __str__(self) -> str:
        """Such as "create on secret/data/app"."""
        return f"{self.capability} on {self.path}"


class Action(StrEnum):
    """What a restore does with one item."""

    CREATE = "create"
    OVERWRITE = "overwrite"
    #: It differs, and stays as it is: overwriting was not asked for, or it is a key.
    CHANGED = "changed"
    UNCHANGED = "unchanged"
    #: The server does not return all of it, and the rest is equal.
    NOT_COMPARED = "not compared"
    ONLY_ON_SERVER = "only on server"
    #: It was deleted or destroyed in the backup.
    NOT_ALIVE = "not alive"
    UNREADABLE = "unreadable"
    #: It was alive in the backup, and no restore of items can write it, or not safely.
    LEFT_OUT = "left out"

    @property
    def writes(self) -> bool:
        """Whether the item is written."""
        return self in (Action.CREATE, Action.OVERWRITE)


class Step(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One line of a plan. It holds no value."""

    action: Action
    #: At the server, with namespace and engine.
    path: str
    note: str = ""


def decide(item: Item, found: Found | None, *, overwrite: bool, force: bool = False) -> Action:
    """The action for an item of the backup. The server is not asked about one that is absent.

    `force` also overwrites one that is not compared, if it is named alone: in bulk, that might undo a
    rotation.
    """
    action = _decide(item, found, overwrite=overwrite, force=force)
    return Action.LEFT_OUT if item.withheld and action.writes else action


def _decide(item: Item, found: Found | None, *, overwrite: bool, force: bool) -> Action:
    if item.left_out:
        return Action.LEFT_OUT
    if item.absent or found is None:
        return Action.UNREADABLE if item.unreadable else Action.NOT_ALIVE
    if found.presence is Presence.NOT_COMPARED:
        return Action.OVERWRITE if force and item.named and found.replaceable else Action.NOT_COMPARED
    if found.presence in (Presence.DIFFERENT, Presence.KEPT):
        replaces = overwrite and found.presence is Presence.DIFFERENT and not item.beside
        return Action.OVERWRITE if replaces else Action.CHANGED
    if found.presence is Presence.MISSING:
        return Action.CREATE
    return Action.NOT_COMPARED if item.unknown else Action.UNCHANGED


class Failures:
    """The items that are not restored. Paths are those at the server."""

    def __init__(self) -> None:
        #: The path of such an item, or of a folder above it -> the path of the first cause.
        self._causes: dict[str, str] = {}
        #: What such an item guards -> its stage, and the path of the first cause.
        self._guards: dict[str, tuple[int, str]] = {}

    def add(self, item: Item, path: str, cause: str = "") -> None:
        """Record that an item is not restored. One that was held back has the `cause` of that."""
        cause = cause or path
        folders = (path[: end + 1] for end, character in enumerate(path) if character == "/")
        for needed in (path, *folders):
            self._causes.setdefault(needed, cause)
        earlier = self._guards.get(item.guards)
        if item.blocks and not item.left_out and (earlier is None or item.stage < earlier[0]):
            self._guards[item.guards] = (item.stage, cause)

    def holding_back(self, item: Item) -> str:
        """The path of the item for whose lack this one must not be written. Empty if there is none."""
        for guarded, (stage, cause) in self._guards.items():
            if item.stage > stage and item.name.startswith(guarded):
                return cause
        return next((self._causes[path] for path in item.needs if path in self._causes), "")
