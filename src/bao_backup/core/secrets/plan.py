"""The plan of a secrets restore: the action for each item, and the writes that a failure holds back.

A destination compares an `Item` with the server and returns a `Comparison`. `decide_action` turns both into
an `Action`.
"""

from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.secrets.item import Item
from bao_backup.core.values import Value

#: Why a planned write is skipped.
CONFLICT_REASON = "another client wrote to it during the restore"
#: The `Comparison.loss` of items for which the server keeps no versions.
UNVERSIONED_LOSS = "the write destroys the server's value: no older version is kept"


class Incomplete(str):
    """Why an item was only partly written. The restore fails, but dependent items are still written."""

    __slots__ = ()


class Presence(StrEnum):
    """How the server's item compares with the backup's."""

    #: It does not exist, or the backup's own version is deleted, or an earlier restore did not finish it.
    MISSING = "missing"
    SAME = "same"
    DIFFERENT = "different"
    #: It differs, but is never replaced, because it is a key that data depends on.
    KEPT = "kept"
    #: Everything that the server returns is equal, but it hides a part, such as a password or a key.
    NOT_COMPARED = "not compared"


class Comparison(msgspec.Struct, frozen=True, array_like=True):
    """The result of comparing an item with the server. The item is written only if this has not changed."""

    presence: Presence
    #: What the destination needs to write the item and to detect changes, as JSON types: versions, digests.
    state: dict[str, Any] = {}
    #: A remark for the plan, such as which fields differ. Never contains a value.
    note: str = ""
    #: Which parts of the item a write would not restore.
    warning: str = ""
    #: Whether check-and-set notices every change that the write could undo.
    guarded: bool = False
    #: What a write would destroy on the server. Empty if all current data stays recoverable.
    loss: str = ""
    #: Whether a write replaces what is not compared. No key is ever replaced.
    replaceable: bool = False
    #: See `Item.plan_warning`.
    plan_warning: str = ""
    #: Whether a different, kept item occupies this name. If so, every restore of the backup's item fails.
    displaced: bool = False


class PathCapability(NamedTuple):
    """A capability that a token needs on a path of the API. The path begins with its namespace."""

    path: str
    capability: str

    def __str__(self) -> str:
        """Format it like "create on secret/data/app"."""
        return f"{self.capability} on {self.path}"


class Action(StrEnum):
    """What a restore does with one item."""

    CREATE = "create"
    OVERWRITE = "overwrite"
    #: It differs, but is left alone: overwriting was not requested, or it is a key.
    CHANGED = "changed"
    UNCHANGED = "unchanged"
    #: It cannot be compared in full, and the rest is equal.
    NOT_COMPARED = "not compared"
    ONLY_ON_SERVER = "only on server"
    #: It was deleted or destroyed in the backup.
    NOT_ALIVE = "not alive"
    UNREADABLE = "unreadable"
    #: It was alive in the backup, but `secrets restore` cannot write it, or cannot write it safely.
    LEFT_OUT = "left out"

    @property
    def writes(self) -> bool:
        """Whether the item is written."""
        return self in (Action.CREATE, Action.OVERWRITE)


class Step(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One line of a plan. It holds no value."""

    action: Action
    #: The path on the server, including namespace and engine.
    path: str
    note: str = ""


def decide_action(
    item: Item, comparison: Comparison | None, *, overwrite: bool, force: bool = False
) -> Action:
    """Decide whether an item is created, overwritten or skipped.

    `comparison` is None if the item has an `absent_reason`, because such an item is not looked up on the
    server. `overwrite` replaces an item that differs. `force` also replaces an item that cannot be compared,
    but only if it was requested by name: in a bulk restore, that might undo the rotation of a password.
    """
    if item.not_compared:
        return Action.NOT_COMPARED
    action = _base_action(item, comparison, overwrite=overwrite, force=force)
    return Action.LEFT_OUT if item.withheld and action.writes else action


def _base_action(item: Item, comparison: Comparison | None, *, overwrite: bool, force: bool) -> Action:
    """Return the action for an item, ignoring `Item.withheld`."""
    if item.left_out:
        return Action.LEFT_OUT
    if item.absent_reason or comparison is None:
        return Action.UNREADABLE if item.unreadable else Action.NOT_ALIVE
    if comparison.presence is Presence.NOT_COMPARED:
        return (
            Action.OVERWRITE
            if force and item.requested_by_name and comparison.replaceable
            else Action.NOT_COMPARED
        )
    if comparison.presence in (Presence.DIFFERENT, Presence.KEPT):
        replaces = overwrite and comparison.presence is Presence.DIFFERENT and not item.implicit
        return Action.OVERWRITE if replaces else Action.CHANGED
    if comparison.presence is Presence.MISSING:
        return Action.CREATE
    return Action.NOT_COMPARED if item.unknown else Action.UNCHANGED


class Failures:
    """Tracks the items that were not restored, by server path, to hold back those that depend on them."""

    def __init__(self) -> None:
        #: The path of a failed item, or of a folder above it -> the path of the root cause.
        self._causes: dict[str, str] = {}
        #: The name prefix that a failed item guards -> its stage, and the path of the root cause.
        self._guards: dict[str, tuple[int, str]] = {}

    def add(self, item: Item, path: str, cause: str = "") -> None:
        """Record that an item was not restored, so that the items that depend on it are held back.

        `path` is the item's path on the server. If the item was itself held back, `cause` is the path of the
        failed item that blocked it.
        """
        cause = cause or path
        folders = (path[: end + 1] for end, character in enumerate(path) if character == "/")
        for needed in (path, *folders):
            self._causes.setdefault(needed, cause)
        earlier = self._guards.get(item.guards)
        if item.blocks and not item.left_out and (earlier is None or item.stage < earlier[0]):
            self._guards[item.guards] = (item.stage, cause)

    def find_blocker(self, item: Item) -> str:
        """Return the path of the failed item that blocks writing `item`, or "" if there is none."""
        for prefix, (stage, cause) in self._guards.items():
            if item.stage > stage and item.name.startswith(prefix):
                return cause
        return next((self._causes[path] for path in item.needs if path in self._causes), "")
