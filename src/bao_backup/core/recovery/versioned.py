"""Decides what a secret in KV version 2 needs: a new version, metadata, both or nothing."""

from __future__ import annotations

import re
from enum import Enum, auto
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.recovery.item import Item, differing
from bao_backup.core.recovery.plan import Found, Presence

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


class _Version(msgspec.Struct):
    created_time: str = ""
    deletion_time: str = ""
    destroyed: bool = False


class ServerMetadata(msgspec.Struct):
    """The metadata of a secret, as the API returns it."""

    current_version: int
    updated_time: str = ""
    versions: dict[str, _Version] | None = None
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
        parts = _DURATION.findall(self.delete_version_after)
        found = {name: getattr(self, name) for name in _DEFAULTS}
        found[_LIFETIME] = sum(int(count) * _SECONDS[unit] for count, unit in parts)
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
    def _current(self) -> _Version:
        return (self.versions or {}).get(str(self.current_version), _Version())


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


def compare(item: Item, metadata: ServerMetadata | None, held: Held, *, overwrite: bool) -> Found:
    """What the server's secret lacks. Metadata that somebody has set is replaced only with `overwrite`."""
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
        "changes": changed if replaces else [],
    }
    notes = []
    if held is not Held.SAME and there.current_version:
        what = "is deleted" if held is Held.NOTHING else "has another value"
        notes.append(f"version {there.current_version} at the server {what}")
    if changed and unfinished:
        notes.append(f"{'it lacks only' if held is Held.SAME else 'with'} {', '.join(changed)}")
    elif changed and (replaces or held is not Held.NOTHING):
        notes.append(f"other {', '.join(changed)} at the server")
    kept = f"the server keeps its own metadata {', '.join(changed)}; --overwrite replaces it"
    if held is Held.NOTHING or (changed and unfinished):
        presence = Presence.MISSING
    else:
        presence = Presence.DIFFERENT if changed or held is Held.OTHER else Presence.SAME
    return Found(
        presence,
        state,
        "; ".join(notes),
        kept if changed and not replaces else "",
        guarded=metadata is None and not changed,
    )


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
