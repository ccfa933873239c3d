"""Decides what a secret in KV version 2 needs: a new version, metadata, both or nothing."""

import re
from collections.abc import Sequence
from enum import Enum, auto
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.secrets.item import Item, differing_keys
from bao_backup.core.secrets.plan import Comparison, Presence

_LIFETIME_FIELD = "delete_version_after"
#: The value that resets each setting.
_DEFAULTS: dict[str, Any] = {
    "custom_metadata": {},
    "max_versions": 0,
    "cas_required": False,
    _LIFETIME_FIELD: 0,
    "metadata_cas_required": False,
}
#: A part of a duration as Go prints it. The engine keeps whole seconds.
_DURATION_PART_PATTERN = re.compile(r"(\d+)([hms])")
_SECONDS_PER_UNIT = {"h": 3600, "m": 60, "s": 1}
#: The number of versions that a secret keeps if neither it nor its engine sets a limit.
_DEFAULT_MAX_VERSIONS = 10


class EngineConfig(msgspec.Struct):
    """The settings of an engine, as the API returns them."""

    max_versions: int = 0
    #: A negative duration disables automatic deletion.
    delete_version_after: str = ""


class _Version(msgspec.Struct):
    created_time: str = ""
    deletion_time: str = ""
    destroyed: bool = False


class ServerMetadata(msgspec.Struct):
    """The metadata of a secret, as the API returns it."""

    current_version: int
    created_time: str = ""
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
        """The non-default settings, in the format of `Item.settings`."""
        settings = {name: getattr(self, name) for name in _DEFAULTS}
        settings[_LIFETIME_FIELD] = _parse_duration(self.delete_version_after)
        return {name: value for name, value in settings.items() if value}

    @property
    def current_created_time(self) -> str:
        """When the current version was written."""
        return self._current.created_time

    @property
    def deletion(self) -> str:
        """The deletion state of the current version: "destroyed", "deleted as of TIME", or ""."""
        if self._current.destroyed:
            return "destroyed"
        return f"deleted as of {self._current.deletion_time}" if self._current.deletion_time else ""

    @property
    def recoverable_versions(self) -> list[int]:
        """The sorted numbers of the versions that have a value, deleted ones included."""
        return sorted(number for number, version in (self.versions or {}).items() if not version.destroyed)

    @property
    def _current(self) -> _Version:
        return (self.versions or {}).get(self.current_version, _Version())


class ValueMatch(Enum):
    """How the server's current version compares with the backup's value."""

    #: There is none, or it is deleted or destroyed.
    ABSENT = auto()
    SAME = auto()
    DIFFERENT = auto()


class _Eviction(NamedTuple):
    """The recoverable versions that one more write destroys, due to `max_versions`."""

    #: Destroyed by every server.
    certain: list[int]
    #: Destroyed only by servers that prefer the secret's limit to a higher one of its engine.
    possible: list[int]


class KvWrite(NamedTuple):
    """One write request to a KV version 2 engine."""

    #: "data" or "metadata".
    part: str
    body: dict[str, Any]


def compare_secret(
    item: Item,
    metadata: ServerMetadata | None,
    current: ValueMatch,
    engine: EngineConfig,
    *,
    overwrite: bool,
) -> Comparison:
    """Compare an item with the server's KV version 2 secret, and work out what a write would change.

    `metadata` is None if the server has no such secret. `current` says whether the server's current version
    has the item's value.

    User-defined metadata is replaced only with `overwrite`. `plan_writes` turns the result into requests.
    """
    server = metadata or ServerMetadata(0, metadata_cas_required=False)
    backup_settings = dict(item.settings)
    server_settings = server.settings
    if server.metadata_cas_required is None:
        backup_settings.pop("metadata_cas_required", None)
    changed = differing_keys(backup_settings, server_settings)
    unfinished = _is_unfinished(item, server, current) and not server_settings.keys() & changed
    writes_metadata = overwrite or unfinished
    changes = changed if writes_metadata else []
    # A version gets its lifetime only when it is written.
    writes_value = current is not ValueMatch.SAME or _LIFETIME_FIELD in changes
    eviction = _predict_eviction(server, engine)
    state = {
        "exists": metadata is not None,
        "version": server.current_version,
        "deletion": server.deletion,
        "metadataVersion": server.current_metadata_version,
        "settings": server_settings,
        "value": writes_value,
        "stays": server.current_version not in (*eviction.certain, *eviction.possible),
        "atRisk": server.current_version in eviction.possible,
        "changes": changes,
    }
    # A deleted value cannot be read, so only its time shows whether it is the backup's.
    lost = current is ValueMatch.ABSENT and (
        not server.current_version or server.current_created_time == item.created
    )
    notes = []
    warnings = []
    losses = []
    if writes_value:
        notes.append(_describe_version(server, current, lost=lost))
        effective_settings = backup_settings if writes_metadata else server_settings
        warnings.append(describe_lifetime(item, _effective_lifetime(effective_settings, engine)))
        losses.append(_describe_evicted("destroys", eviction.certain))
        losses.append(_describe_evicted("may destroy", eviction.possible))
    if changed and unfinished:
        notes.append(f"{'it lacks only' if current is ValueMatch.SAME else 'with'} {', '.join(changed)}")
    elif changed and (writes_metadata or not lost):
        notes.append(f"different {', '.join(changed)} on the server")
    if changed and not writes_metadata:
        warnings.append(f"the server keeps its own metadata {', '.join(changed)}; --overwrite replaces it")
    elif replaced := [name for name in changed if name in server_settings]:
        losses.append(f"the write replaces the server's {', '.join(replaced)}")
    if lost or (changed and unfinished):
        presence = Presence.MISSING
    elif changed or current is not ValueMatch.SAME:
        presence = Presence.DIFFERENT
    else:
        presence = Presence.SAME
    guarded = metadata is None and not changed
    return Comparison(
        presence,
        state,
        note=_join_notes(notes),
        warning=_join_notes(warnings),
        guarded=guarded,
        loss=_join_notes(losses),
    )


def unstored_metadata(item: Item, planned: Comparison, metadata: ServerMetadata) -> list[str]:
    """Return the names of the metadata fields that were written, but still differ on the server."""
    written = {*planned.state["changes"]}
    if metadata.metadata_cas_required is None:  # the plan has warned that Vault drops it
        written.discard("metadata_cas_required")
    return [name for name in differing_keys(item.settings, metadata.settings) if name in written]


def _predict_eviction(server: ServerMetadata, engine: EngineConfig) -> _Eviction:
    """Work out which versions one more write destroys.

    From OpenBao 2.7.3 on, the secret's limit overrides the engine's (openbao#3998). Earlier versions and
    Vault take the higher of the two.
    """
    by_higher_limit = _versions_beyond(server, max(server.max_versions, engine.max_versions))
    by_own_limit = _versions_beyond(server, server.max_versions or engine.max_versions)
    return _Eviction(certain=by_higher_limit, possible=sorted({*by_own_limit} - {*by_higher_limit}))


def _versions_beyond(server: ServerMetadata, max_versions: int) -> list[int]:
    """Return the recoverable versions that exceed a limit after one more write. 0 means the default."""
    limit = max_versions or _DEFAULT_MAX_VERSIONS
    return [number for number in server.recoverable_versions if number <= server.current_version + 1 - limit]


def describe_lifetime(item: Item, seconds: int) -> str:
    """Return a warning that says when a restored value will be deleted, and when the original was to be.

    `seconds` is the lifetime that the server gives the restored value, or 0 for no limit. Return "" if
    neither value has a deletion time.
    """
    if not (seconds or item.deletion_time):
        return ""
    deletion = f"is deleted {seconds} s after the write" if seconds else "has no deletion time"
    return f"the restored value {deletion}; deletion time in the backup: {item.deletion_time or 'none'}"


def _describe_version(server: ServerMetadata, current: ValueMatch, *, lost: bool) -> str:
    """Return a note on why the server's current version does not provide the backup's value.

    `lost` means that the current version is the same one as in the backup, but has since been deleted or
    destroyed. Return "" if the secret has no version on the server, or has the backup's value.
    """
    number = server.current_version
    if not number or current is ValueMatch.SAME:
        return ""
    if current is ValueMatch.DIFFERENT:
        return f"version {number} on the server has a different value"
    state = "deleted" if number in server.recoverable_versions else "destroyed"
    undo = f": kv undelete -versions={number} restores it" if state == "deleted" else ""
    mismatch = "" if lost else "not the one in the backup, and "
    return f"version {number} on the server is {mismatch}{state}{undo}"


def _describe_evicted(verb: str, numbers: Sequence[int]) -> str:
    """Return a warning that the write "destroys" or "may destroy" these versions, or "" if there are none."""
    if not numbers:
        return ""
    versions = f"version {numbers[0]}" if len(numbers) == 1 else f"versions {numbers[0]} to {numbers[-1]}"
    return f"the write {verb} {versions} (max_versions)"


def _effective_lifetime(settings: dict[str, Any], engine: EngineConfig) -> int:
    """Return a new version's lifetime in seconds: the shorter of the secret's and the engine's, or 0."""
    engine_lifetime = engine.delete_version_after
    if engine_lifetime.startswith("-"):
        return 0
    return min(filter(None, (settings.get(_LIFETIME_FIELD, 0), _parse_duration(engine_lifetime))), default=0)


def _parse_duration(duration: str) -> int:
    return sum(
        int(count) * _SECONDS_PER_UNIT[unit] for count, unit in _DURATION_PART_PATTERN.findall(duration)
    )


def _join_notes(notes: Sequence[str]) -> str:
    return "; ".join(filter(None, notes))


def may_lack_metadata(item: Item, server: ServerMetadata) -> bool:
    """Return whether the server's secret was recreated after the item's version, and last got a value.

    An earlier restore may then have written only that value. Vault does not date writes of metadata, so only
    OpenBao's are noticed.
    """
    recreated = server.created_time > item.created  # both are RFC 3339 in UTC
    return recreated and server.updated_time == server.current_created_time


def _is_unfinished(item: Item, server: ServerMetadata, current: ValueMatch) -> bool:
    """Return whether the server's secret has no version yet, or looks like an interrupted restore."""
    return not server.current_version or (current is ValueMatch.SAME and may_lack_metadata(item, server))


def plan_writes(item: Item, comparison: Comparison) -> list[KvWrite]:
    """Return the write requests for one secret, in order.

    The value comes before the metadata: its check-and-set then protects both, and a lower `max_versions`
    destroys no version. Only the lifetime comes first, because a version gets it when it is written.
    """
    state = comparison.state
    changes = {name: item.settings.get(name, _DEFAULTS[name]) for name in state["changes"]}
    revision = state["metadataVersion"]
    writes = []
    if state["value"]:
        if _LIFETIME_FIELD in changes:
            writes.append(
                KvWrite("metadata", {_LIFETIME_FIELD: changes.pop(_LIFETIME_FIELD), "metadata_cas": revision})
            )
            revision += 1
        writes.append(KvWrite("data", {"options": {"cas": state["version"]}, "data": item.data}))
    if changes:
        writes.append(KvWrite("metadata", {**changes, "metadata_cas": revision}))
    return writes
