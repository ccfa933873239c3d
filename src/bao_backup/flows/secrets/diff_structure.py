"""Compares the structure of two backups: namespaces, mounts, audit devices and areas."""

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.api_paths import has_named_items
from bao_backup.core.secrets.item import differing_keys
from bao_backup.core.secrets.roles import is_auth
from bao_backup.flows.secrets.diff import Change, ComparedBackup
from bao_backup.flows.secrets.get import is_below

#: The token type of an untuned token store. Vault stores it only when it next writes its auth methods.
_DEFAULT_SERVICE_TOKEN_TYPE = 3


class Subject(StrEnum):
    """What a difference is about."""

    #: A secret, policy, key, CA, connection or role.
    ITEM = "item"
    ENGINE = "engine"
    AUTH_METHOD = "auth method"
    NAMESPACE = "namespace"
    AUDIT_DEVICE = "audit device"
    #: Records that are not compared one by one.
    AREA = "area"


class Location(NamedTuple):
    """A path of the API."""

    namespace: str
    path: str

    def __str__(self) -> str:
        """The path with its namespace."""
        return self.namespace + self.path

    def is_below(self, folder: str) -> bool:
        """Return whether it is below a path, which may be written with or without its namespace."""
        return is_below(str(self), folder) or is_below(self.path, folder)

    def contains(self, path: str) -> bool:
        """Return whether `path`, with or without its namespace, is below this location."""
        return is_below(path, str(self)) or is_below(path, self.path)


class StructuralChange(NamedTuple):
    """A namespace, mount, audit device or area that differs between two backups. It holds no value."""

    change: Change
    subject: Subject
    #: Where it was last seen.
    location: Location
    note: str
    moved_from: Location | None = None


class _Node(NamedTuple):
    """A namespace, mount or audit device of one backup."""

    subject: Subject
    location: Location
    title: str
    settings: dict[str, Any]
    #: Whether it is created and deleted with its namespace.
    built_in: bool = False


def compare_structure(old: ComparedBackup, new: ComparedBackup, below: str = "") -> list[StructuralChange]:
    """Return the changes to namespaces, mounts, audit devices and areas, sorted by location.

    Only changes inside the path `below`, or to something that contains it, are returned. Call
    `compare_secrets` first, because it collects the areas and audit devices while it reads the backups.
    """
    changes = [*_compare_nodes(old, new), *_compare_areas(old, new)]
    relevant = []
    for change in changes:
        locations = filter(None, (change.location, change.moved_from))
        if any(location.is_below(below) or location.contains(below) for location in locations):
            relevant.append(change)
    return sorted(relevant, key=lambda change: (change.location, change.change is not Change.REMOVED))


def has_path(backup: ComparedBackup, path: str) -> bool:
    """Return whether a path names something in a backup, even if there is no item below it."""
    # These are compared only as a whole, so any path inside them may exist.
    opaque = [
        Location(area.namespace, area.path) for area in backup.non_items.areas.values() if not area.mount
    ]
    opaque += (
        Location(mount.namespace, mount.path)
        for mount in backup.mounts.values()
        if not has_named_items(mount) and mount.type != "system"
    )
    locations = [
        *(node.location for node in _collect_nodes(backup).values()),
        *(Location(area.namespace, area.path) for area in backup.non_items.areas.values()),
        *(Location(mount.namespace, mount.path) for mount in backup.compared_mounts.values()),
    ]
    if any(location.contains(path) for location in opaque):
        return True
    return any(location.is_below(path) for location in locations)


def _compare_nodes(old: ComparedBackup, new: ComparedBackup) -> Iterator[StructuralChange]:
    """Yield the namespaces, mounts and audit devices that were added, removed, moved or changed."""
    before = _collect_nodes(old)
    after = _collect_nodes(new)
    for key, node in (before | after).items():
        subject = node.subject
        location = node.location
        if key in before and key in after:
            moved_from = before[key].location if before[key].location != location else None
            if changed := differing_keys(before[key].settings, node.settings):
                note = f"{node.title}: different {', '.join(changed)}"
                yield StructuralChange(Change.CHANGED, subject, location, note, moved_from)
            elif moved_from and not node.built_in:
                yield StructuralChange(Change.MOVED, subject, location, node.title, moved_from)
            continue
        change = Change.ADDED if key in after else Change.REMOVED
        present_in, missing_from = (new, old) if key in after else (old, new)
        hidden = subject is Subject.AUDIT_DEVICE and missing_from.non_items.audit_table_unreadable
        if node.built_in or hidden or missing_from.may_hide_mounts_in(location.namespace):
            continue
        # A mount's key is its storage folder. Count its records that are not compared as items.
        areas = present_in.non_items.areas
        count = sum(area.count for (folder, _), area in areas.items() if folder == key)
        note = node.title
        if count and key in present_in.mounts:
            note += f"; not compared: {format_count(count, 'record')}"
        yield StructuralChange(change, subject, location, note)


def _collect_nodes(backup: ComparedBackup) -> dict[bytes, _Node]:
    """Return a backup's namespaces, mounts and audit devices, by a key that survives a move.

    The key is the storage folder. Audit devices cannot move, and use their path.
    """
    nodes = {}
    collector = backup.collector
    for path, folder in collector.namespaces.items():
        if path:
            parent, slash, name = path[:-1].rpartition("/")
            settings = _non_empty({"custom_metadata": collector.metadata[path]})
            nodes[folder] = _Node(
                Subject.NAMESPACE, Location(parent + slash, f"{name}/"), "namespace", settings
            )
    for folder, entry in collector.all_settings().items():
        mount = backup.mounts[folder]
        subject = Subject.AUTH_METHOD if is_auth(mount) else Subject.ENGINE
        location = Location(mount.namespace, mount.path)
        settings = _non_empty(entry | entry["config"])
        settings.pop("config", None)
        if mount.type == "token" and settings.get("token_type") == _DEFAULT_SERVICE_TOKEN_TYPE:
            del settings["token_type"]
        built_in = mount.is_built_in or mount.type == "token"
        nodes[folder] = _Node(subject, location, f"{mount.type} {subject}", settings, built_in)
    for (namespace, path), device in backup.non_items.audit_devices.items():
        title = f"{device.type} audit device"
        settings = _non_empty(msgspec.structs.asdict(device))
        nodes[(namespace + path).encode()] = _Node(
            Subject.AUDIT_DEVICE, Location(namespace, path), title, settings
        )
    return nodes


def _non_empty(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Drop the empty settings, because an upgraded server adds such fields."""
    return {name: value for name, value in settings.items() if value}


def _compare_areas(old: ComparedBackup, new: ComparedBackup) -> Iterator[StructuralChange]:
    """Yield a change for each area whose content differs."""
    for key in old.non_items.changed_areas(new.non_items):
        before = old.non_items.areas.get(key)
        after = new.non_items.areas.get(key)
        area = after or before
        assert area is not None  # noqa: S101 - it differs, so one backup has it
        if not (before and after):
            missing_from = old if after else new
            if missing_from.may_hide_mounts_in(area.namespace):
                continue
        old_count = before.count if before else 0
        new_count = after.count if after else 0
        mounted_in_both = key.folder in old.mounts and key.folder in new.mounts
        if area.mount and not mounted_in_both:
            needs_own_row = area.mount.is_built_in and (old_count or new_count)
            if not needs_own_row:
                continue  # the row of its mount or namespace covers it
        if mount := new.mounts.get(key.folder):
            location = Location(mount.namespace, mount.path + key.path)
        else:
            location = Location(area.namespace, area.path)
        counts = f" ({old_count:,} before, {new_count:,} after)" if old_count != new_count else ""
        note = f"{area.title}{counts}; not compared individually"
        yield StructuralChange(Change.CHANGED, Subject.AREA, location, note)
