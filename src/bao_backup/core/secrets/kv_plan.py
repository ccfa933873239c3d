"""Decides what a secret in KV version 2 needs: a new version, metadata, both or nothing."""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import Enum, auto
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.secrets.item import Item, differing
from bao_backup.core.secrets.plan import Found, Presence

_LIFETIME = "delete_version_after"
#: What resets each setting.
_DEFAULTS: dict[str, Any] = {
    "custom_metadata": {},
    "max_versions": 0,
    "cas_required": False,
    _LIFETIME: 0,
    "metadata_cas_required": False,
}
#: A part of a duration as Go prints it. The engine keeps whole seconds.
_DURATION = re.compile(r"(\d+)([hms])")
_SECONDS = {"h": 3600, "m": 60, "s": 1}
#: The versions that a secret keeps if neither it nor its engine sets a limit.
_DEFAULT_LIMIT = 10


class EngineConfig(msgspec.Struct):
    """The settings of an engine, as the API returns them."""

    max_versions: int
    #: A negative one forbids lifetimes.
    delete_version_after: str = ""


class _Version(msgspec.Struct):
    created_time: str = ""
    deletion_time: str = ""
    destroyed: bool = False


class ServerMetadata(msgspec.Struct):
    """The metadata of a secret, as the API returns it."""

    current_version: int
    updated_time: str = ""
    versions: dict[int, _Version] | None = None
    custom_metadata: dict[str, str] | None = None
    max_versions: int = 0
    cas_required: bool = False
    delete_version_after: str = ""
    #: Only OpenBao has these two.
    metadata_cas_required: bool | None = None
    current_metadata_version: int = 0

    @property
    def settings(self) -> dict[str, Any]:
        """In the form of `Item.settings`."""
        found = {name: getattr(self, name) for name in _DEFAULTS}
        found[_LIFETIME] = _seconds(self.delete_version_after)
        return {name: value for name, value in found.items() if value}

    @property
    def written(self) -> str:
        """When the current version was written."""
        return self._current.created_time

    @property
    def deletion(self) -> str:
        """How the current version has ended, or when it will. Empty if it stays."""
        if self._current.destroyed:
            return "destroyed"
        return f"deleted as of {self._current.deletion_time}" if self._current.deletion_time else ""

    @property
    def recoverable(self) -> list[int]:
        """The sorted numbers of the versions that have a value, deleted ones included."""
        return sorted(number for number, each in (self.versions or {}).items() if not each.destroyed)

    @property
    def _current(self) -> _Version:
        return (self.versions or {}).get(self.current_version, _Version())


class Held(Enum):
    """The current version at the server."""

    #: There is none, or it is deleted or destroyed.
    NOTHING = auto()
    SAME = auto()
    OTHER = auto()


class Write(NamedTuple):
    """One request."""

    #: "data" or "metadata".
    part: str
    body: dict[str, Any]


def compare(
    item: Item, metadata: ServerMetadata | None, held: Held, engine: EngineConfig | None, *, overwrite: bool
) -> Found:
    """What the server's secret lacks. Metadata that somebody has set is replaced only with `overwrite`.

    `engine` is None if its settings are not known.
    """
    there = metadata or ServerMetadata(0, metadata_cas_required=False)
    ours, theirs = dict(item.settings), there.settings
    if there.metadata_cas_required is None:
        ours.pop("metadata_cas_required", None)
    changed = differing(ours, theirs)
    unfinished = _is_unfinished(item, there, held) and not theirs.keys() & changed
    replaces = overwrite or unfinished
    state = {
        "exists": metadata is not None,
        "version": there.current_version,
        "deletion": there.deletion,
        "metadataVersion": there.current_metadata_version,
        "settings": theirs,
        "value": held is not Held.SAME,
        "stays": there.current_version not in pushed_out(there, engine),
        "changes": changed if replaces else [],
    }
    # A deleted value cannot be read, so only its time shows whether it is the backup's.
    lost = held is Held.NOTHING and (not there.current_version or there.written == item.created)
    notes, warnings, losses = [], [], []
    if held is not Held.SAME:
        notes.append(_describe_version(there, held, lost=lost))
        warnings.append(describe_lifetime(item, _lifetime(ours if replaces else theirs, engine)))
        losses.append(_describe_pushed_out(there, engine))
    if changed and unfinished:
        notes.append(f"{'it lacks only' if held is Held.SAME else 'with'} {', '.join(changed)}")
    elif changed and (replaces or not lost):
        notes.append(f"different {', '.join(changed)} on the server")
    if changed and not replaces:
        warnings.append(f"the server keeps its own metadata {', '.join(changed)}; --overwrite replaces it")
    elif replaced := [name for name in changed if name in theirs]:
        losses.append(f"the write replaces the server's {', '.join(replaced)}")
    if lost or (changed and unfinished):
        presence = Presence.MISSING
    else:
        presence = Presence.DIFFERENT if changed or held is not Held.SAME else Presence.SAME
    guarded = metadata is None and not changed
    return Found(presence, state, _join(notes), _join(warnings), guarded, _join(losses))


def unstored_metadata(item: Item, seen: Found, metadata: ServerMetadata) -> list[str]:
    """The names of the metadata that was written after `seen`, and that the server has otherwise."""
    written = {*seen.state["changes"]}
    if metadata.metadata_cas_required is None:  # the plan has said that Vault drops it
        written.discard("metadata_cas_required")
    return [name for name in differing(item.settings, metadata.settings) if name in written]


def pushed_out(there: ServerMetadata, engine: EngineConfig | None) -> list[int]:
    """The recoverable versions that one more version destroys. Without `engine`: at worst."""
    # Servers take the higher of the two limits.
    limit = max(there.max_versions, engine.max_versions if engine else 1) or _DEFAULT_LIMIT
    return [number for number in there.recoverable if number <= there.current_version + 1 - limit]


def describe_lifetime(item: Item, seconds: int) -> str:
    """How the restored value ends otherwise than the backup's. It gets a lifetime of `seconds`; 0: none."""
    if not (seconds or item.ends):
        return ""
    new = f"is deleted {seconds} s after the write" if seconds else "has no deletion time"
    return f"the restored value {new}; deletion time in the backup: {item.ends or 'none'}"


def _describe_version(there: ServerMetadata, held: Held, *, lost: bool) -> str:
    number = there.current_version
    if not number:
        return ""
    if held is Held.OTHER:
        return f"version {number} on the server has a different value"
    state = "deleted" if number in there.recoverable else "destroyed"
    undo = f": kv undelete -versions={number} restores it" if state == "deleted" else ""
    return (
        f"version {number} on the server is {'' if lost else 'not the one in the backup, and '}{state}{undo}"
    )


def _describe_pushed_out(there: ServerMetadata, engine: EngineConfig | None) -> str:
    numbers = pushed_out(there, engine)
    if not numbers:
        return ""
    which = f"version {numbers[0]}" if len(numbers) == 1 else f"versions {numbers[0]} to {numbers[-1]}"
    if engine is None:
        return (
            f"the write may destroy {which}: the token is not allowed to read max_versions in the engine's "
            "config"
        )
    return f"the write destroys {which} (max_versions)"


def _lifetime(settings: dict[str, Any], engine: EngineConfig | None) -> int:
    """The seconds that a new version lives: the shorter of the secret's and the engine's. 0: for ever."""
    of_engine = engine.delete_version_after if engine else ""
    if of_engine.startswith("-"):
        return 0
    return min(filter(None, (settings.get(_LIFETIME, 0), _seconds(of_engine))), default=0)


def _seconds(duration: str) -> int:
    return sum(int(count) * _SECONDS[unit] for count, unit in _DURATION.findall(duration))


def _join(notes: Sequence[str]) -> str:
    return "; ".join(filter(None, notes))


def _is_unfinished(item: Item, there: ServerMetadata, held: Held) -> bool:
    """Whether the secret is new, or was written anew with the backup's value and not touched since."""
    anew = there.current_version == 1 and there.written != item.created
    return not there.current_version or (held is Held.SAME and anew and there.updated_time == there.written)


def writes_of(item: Item, found: Found) -> list[Write]:
    """The requests for one secret, in order.

    The value comes before the metadata: its check-and-set then protects both, and a lower `max_versions`
    destroys no version. Only the lifetime comes first, because a version gets it when it is written.
    """
    state = found.state
    changes = {name: item.settings.get(name, _DEFAULTS[name]) for name in state["changes"]}
    revision, writes = state["metadataVersion"], []
    if state["value"]:
        if _LIFETIME in changes:
            writes.append(Write("metadata", {_LIFETIME: changes.pop(_LIFETIME), "metadata_cas": revision}))
            revision += 1
        writes.append(Write("data", {"options": {"cas": state["version"]}, "data": item.data}))
    if changes:
        writes.append(Write("metadata", {**changes, "metadata_cas": revision}))
    return writes
