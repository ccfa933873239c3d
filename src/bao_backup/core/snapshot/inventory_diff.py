"""Compares the inventories of two snapshots to detect lost data. Needs no key.

An entry is *lasting* if it stays until a user deletes it, and *transient* if it expires or is tidied.
"""

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.snapshot.areas import MAX_AREAS, OTHER
from bao_backup.core.snapshot.contents import Area, Inventory
from bao_backup.core.snapshot.mount_kinds import (
    APPROLE,
    CUBBYHOLE,
    DYNAMIC,
    KV2,
    MOUNT_KINDS,
    NAMES,
    OTHER_KIND,
    PKI,
    TRANSIENT,
    VALUES,
    MountKind,
)
from bao_backup.core.values import Moment, Value

#: Areas whose entries stay until a user deletes them, unlike leases and tokens.
LASTING_PREFIXES = ("logical/", "auth/", "namespaces/", "sys/policy")
#: The percentage of its entries that a mount may lose without a warning.
DEFAULT_DROP_PERCENT = 50
#: Smaller drops do not count as a loss: some mounts hold a few entries for each token.
MIN_LOST_ENTRIES = 10
#: A peak expires after this long without a further loss.
PEAK_TTL = timedelta(days=30)
#: The sizes of a KV 2 engine without secrets, by its number of entries, as seen on Vault 1.19 and on OpenBao
#: 2.6 and 2.7. It has `upgrading`, may have `config` and `salt`, and has two large entries for an encryption
#: key. Vault writes those two on first use.
_EMPTY_KV2_SIZES = {
    1: range(143, 148),
    2: range(271, 285),
    3: range(1500, 1920),
    4: range(1630, 2080),
    5: range(1790, 2220),
}
_OTHER_ENGINE = MountKind("KV 1 or another engine", "secrets, keys or roles")
_OTHER_AUTH_METHOD = MountKind("auth method", "roles or users")
_NAMESPACE = MountKind("namespace", "mounts and policies")
#: Areas and parts that are not mounts, by the last segment of their name.
_NON_MOUNT_KINDS = {
    "policy": MountKind("policy store", "policies"),
    VALUES: MountKind(MOUNT_KINDS[KV2].name, "versions of secrets"),
    NAMES: MountKind(MOUNT_KINDS[KV2].name, "secrets"),
}


class AreaChange(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The counts of one area in two snapshots. A missing area has 0 entries."""

    name: str
    entries_before: int
    entries_after: int
    size_before: int
    size_after: int
    #: The guessed kind of the mount, as in `Inventory.kinds`. Empty if it is not known.
    kind: str = ""

    @property
    def lost(self) -> int:
        """The number of lost entries. Negative if the area grew."""
        return self.entries_before - self.entries_after

    @property
    def loss_description(self) -> str:
        """A message that says which area lost how many entries, and of which kind."""
        last_segment = self.name.rpartition("/")[2]
        if _is_namespace(self.name):
            kind = _NAMESPACE
        elif last_segment in _NON_MOUNT_KINDS:
            kind = _NON_MOUNT_KINDS[last_segment]
        else:
            default_kind = _OTHER_AUTH_METHOD if "auth" in self.name.split("/") else _OTHER_ENGINE
            kind = MOUNT_KINDS.get(self.kind, default_kind)
        contents = f"{kind.name}: {kind.lasting}"
        if kind.transient and (self.kind == APPROLE or not self.entries_after):
            contents += f", with {kind.transient}"
        return f"{self.name} ({contents}) lost {self.lost} of {self.entries_before} entries"


class Peak(Value, frozen=True, kw_only=True):
    """The highest number of lasting entries that an area or a part held before it began to shrink."""

    name: str
    entries: int
    size: int
    #: The last backup that held them.
    key: str
    #: When it last lost entries.
    fell: Moment


def area_changes(before: Inventory, after: Inventory) -> tuple[AreaChange, ...]:
    """Return the areas whose number of entries or size differs, sorted by name."""
    return _with_kinds(_diff_areas(before.areas, after.areas), before, after)


def part_changes(before: Inventory, after: Inventory) -> tuple[AreaChange, ...]:
    """Return the parts whose number of entries or size differs. Empty unless both inventories have parts."""
    if before.parts is None or after.parts is None:
        return ()
    return _with_kinds(_diff_areas(before.parts, after.parts), before, after)


def lost_areas(before: Inventory, after: Inventory, percent: int) -> tuple[AreaChange, ...]:
    """Return the mounts, namespaces, policies and KV 2 values that lost too many entries.

    `percent` is the percentage of its entries in `before` that an area may lose. Transient entries, which
    expire by themselves, count only if they disappeared with their mount, or with more than `percent` of its
    AppRoles. The result is empty if either inventory is incomplete.
    """
    if not (before.complete and after.complete):
        return ()
    if before.parts is None or after.parts is None:
        expiring = _mounts_with_expiry(after)
        changes = [change for change in area_changes(before, after) if change.name not in expiring]
        return _select_losses((*changes, *_estimate_lost_values(before, after)), after, percent)
    old_areas = _lasting_areas_before(before, after)
    new_areas = _lasting_areas(after)
    old_totals = _areas_and_parts(before)
    new_totals = _areas_and_parts(after)
    for name, area in old_areas.items():
        if name not in new_totals:
            include_transient = not _is_empty_cubbyhole(name, before, after)
        else:
            # Storage keys do not show which role a secret id belongs to, or whether it has expired.
            has_shrunk = (area.entries - new_areas[name].entries) * 100 > area.entries * percent
            include_transient = after.kinds is None or (after.kinds.get(name) == APPROLE and has_shrunk)
        if include_transient and not _is_namespace(name):  # a namespace's total includes tokens and leases
            old_areas[name] = old_totals[name]
            if name in new_totals:
                new_areas[name] = new_totals[name]
    return _select_losses(
        _with_kinds(_diff_areas(old_areas.values(), new_areas.values()), before, after), after, percent
    )


def update_peaks(
    peaks: Iterable[Peak], before: Inventory, key: str, after: Inventory, now: datetime
) -> tuple[Peak, ...]:
    """Return the peaks to store with a new backup, whose inventory is `after`.

    A peak is the number of entries that an area had before it began to shrink. Peaks reveal a loss that is
    spread over several backups. A peak is dropped when its area has recovered, or has not shrunk for
    `PEAK_TTL`.

    `peaks`, `before` and `key` are the peaks, the inventory and the object key of the previous backup.
    """
    if before.parts is None or after.parts is None or not (before.complete and after.complete):
        return ()
    peaks_by_name = {peak.name: peak for peak in peaks}
    if before.kinds is None and after.kinds is not None:  # those peaks may include entries that expire
        unreliable = _mounts_with_expiry(after) - {
            name for name, kind in after.kinds.items() if kind == APPROLE
        }
        peaks_by_name = {
            name: peak
            for name, peak in peaks_by_name.items()
            if not (name in unreliable or _is_namespace(name))
        }
    entries_after = {area.name: area.entries for area in _lasting_areas(after).values()}
    for area in _lasting_areas_before(before, after).values():
        if entries_after.get(area.name, 0) < area.entries:
            new_peak = Peak(name=area.name, entries=area.entries, size=area.size, key=key, fell=now)
            peaks_by_name[area.name] = replace(peaks_by_name.get(area.name, new_peak), fell=now)
    return tuple(
        peak
        for name, peak in sorted(peaks_by_name.items())
        if peak.entries >= MIN_LOST_ENTRIES
        and entries_after.get(name, 0) < peak.entries
        and now - peak.fell <= PEAK_TTL
    )


def losses_since_peaks(peaks: Iterable[Peak], after: Inventory, percent: int) -> tuple[AreaChange, ...]:
    """Return the areas that lost too many entries since their peak, over any number of backups.

    `percent` is the percentage of the entries at its peak that an area may lose. `after` is the current
    inventory.
    """
    peak_areas = {peak.name: Area(name=peak.name, entries=peak.entries, size=peak.size) for peak in peaks}
    current_areas = [area for area in _lasting_areas(after).values() if area.name in peak_areas]
    return _select_losses(_with_kinds(_diff_areas(peak_areas.values(), current_areas), after), after, percent)


def count_lasting_entries(inventory: Inventory) -> int:
    """Count the entries that stay until a user deletes them. Parts lie inside areas, so they do not add."""
    lasting = _lasting_areas(inventory)
    return sum(lasting[area.name].entries for area in inventory.areas if area.name in lasting)


def count_engine_entries(inventory: Inventory) -> int:
    """Count the lasting entries of all secrets engines, except KV 2 engines without secrets.

    Without parts, a namespace counts as one engine.
    """
    areas = _lasting_areas(inventory)
    kinds = inventory.kinds or {}

    def is_counted(name: str) -> bool:
        if _is_namespace(name):
            return inventory.parts is None
        return name.split("/")[-2] == "logical" and not _is_empty_kv2(name, kinds.get(name), areas)

    return sum(areas[name].entries for name in filter(is_counted, areas))


def is_loss(change: AreaChange, percent: int) -> bool:
    """Whether the area lost more than `percent` of its entries, and at least `MIN_LOST_ENTRIES`."""
    return change.lost >= MIN_LOST_ENTRIES and change.lost * 100 > change.entries_before * percent


def outermost_changes(changes: Iterable[AreaChange]) -> tuple[AreaChange, ...]:
    """Sort changes by name, and drop duplicates and those nested inside another changed area."""
    by_name: dict[str, AreaChange] = {}
    for change in sorted(changes, key=lambda change: change.name):
        if not any(change.name == name or change.name.startswith(f"{name}/") for name in by_name):
            by_name[change.name] = change
    return tuple(by_name.values())


def _diff_areas(before: Iterable[Area], after: Iterable[Area]) -> tuple[AreaChange, ...]:
    old = {area.name: area for area in before}
    new = {area.name: area for area in after}
    changes = []
    for name in sorted(old.keys() | new.keys()):
        old_area = old.get(name)
        new_area = new.get(name)
        change = AreaChange(
            name=name,
            entries_before=old_area.entries if old_area else 0,
            entries_after=new_area.entries if new_area else 0,
            size_before=old_area.size if old_area else 0,
            size_after=new_area.size if new_area else 0,
        )
        if (change.entries_before, change.size_before) != (change.entries_after, change.size_after):
            changes.append(change)
    return tuple(changes)


def _select_losses(changes: Iterable[AreaChange], after: Inventory, percent: int) -> tuple[AreaChange, ...]:
    """Return the changes in which an area with user data lost more than `percent` of its entries.

    A loss inside another returned area is left out, such as that of a mount in a deleted namespace. `after`
    is the newer inventory.
    """
    # Areas beyond `MAX_AREAS` are counted as "other", so their absence is not a loss. They sort after the
    # last named area, and "~" sorts after every name.
    names = [area.name for area in after.areas if area.name != OTHER]
    upper_bound = f"{max(names)}/~" if len(after.areas) > MAX_AREAS else "~"
    return outermost_changes(
        change
        for change in changes
        if change.name.startswith(LASTING_PREFIXES) and change.name < upper_bound and is_loss(change, percent)
    )


def _is_namespace(name: str) -> bool:
    return name.startswith("namespaces/") and name.count("/") == 1


def _is_empty_kv2(name: str, kind: str | None, areas: Mapping[str, Area]) -> bool:
    """Whether the engine `name` is KV 2, and holds only its own bookkeeping."""
    if kind is not None:
        return kind == KV2 and areas.keys().isdisjoint({f"{name}/{NAMES}", f"{name}/{VALUES}"})
    # Receipts up to 0.10.0 give an empty KV 2 engine no kind, so only its size tells it from KV 1.
    engine = areas[name]
    namespace_prefix = name.rpartition("logical/")[0]
    size = engine.size - engine.entries * len(namespace_prefix)
    return size in _EMPTY_KV2_SIZES.get(engine.entries, ())


def _with_kinds(changes: Iterable[AreaChange], *inventories: Inventory) -> tuple[AreaChange, ...]:
    """Fill in the mount kind of each change. Later inventories take precedence."""
    kinds = {
        name: kind
        for inventory in inventories
        for name, kind in (inventory.kinds or {}).items()
        if kind != OTHER_KIND
    }
    return tuple(replace(change, kind=kinds.get(change.name, "")) for change in changes)


def _areas_and_parts(inventory: Inventory) -> dict[str, Area]:
    return {area.name: area for area in (*inventory.areas, *(inventory.parts or ()))}


def _lasting_areas(inventory: Inventory) -> dict[str, Area]:
    """Return the areas and parts with user data, by name, with their transient entries subtracted."""
    areas = _areas_and_parts(inventory)
    empty = Area(name="", entries=0, size=0)
    return {
        name: _subtract(area, areas.get(f"{name}/{TRANSIENT}", empty))
        for name, area in areas.items()
        if name.startswith(LASTING_PREFIXES) and not name.endswith(f"/{TRANSIENT}")
    }


def _lasting_areas_before(before: Inventory, after: Inventory) -> dict[str, Area]:
    """Return the lasting areas of `before`, adjusted to be comparable with those of `after`.

    An adjustment is only needed if `after` has mount kinds and `before` does not. Then `before` counted many
    transient entries as lasting. Those entries are estimated and subtracted, so that their expiry does not
    look like a loss.
    """
    old = _lasting_areas(before)
    if before.kinds is not None or after.kinds is None:
        return old
    old_totals = _areas_and_parts(before)
    new = _lasting_areas(after)
    for name in _mounts_with_expiry(after) & old.keys():
        kind = after.kinds[name]
        known_transient = old_totals.get(f"{name}/{TRANSIENT}")
        entries_after = new[name].entries if name in new else 0
        maybe_transient = 0 if kind == APPROLE else old[name].entries - entries_after
        if kind == PKI and known_transient:
            # Each known certificate may have had a revocation, and another in the delta log.
            maybe_transient = min(maybe_transient, 2 * known_transient.entries + 2)
        if maybe_transient <= 0:
            continue
        namespace = "/".join(name.split("/")[:2])
        for area_name in {name, namespace} & old.keys():
            old[area_name] = replace(old[area_name], entries=old[area_name].entries - maybe_transient)
    return old


def _subtract(area: Area, part: Area) -> Area:
    return replace(area, entries=area.entries - part.entries, size=area.size - part.size)


def _mounts_with_expiry(inventory: Inventory) -> set[str]:
    """Return the names of the mounts whose kind is certain to have entries that expire."""
    kinds = (inventory.kinds or {}).items()
    return {
        name
        for name, kind in kinds
        if kind in MOUNT_KINDS and MOUNT_KINDS[kind].transient and kind != DYNAMIC
    }


def _is_empty_cubbyhole(name: str, before: Inventory, after: Inventory) -> bool:
    """Whether the area `name`, which is in `before` but not in `after`, is just an empty cubbyhole.

    A cubbyhole has no entries while no token uses it, so its absence is not a loss. Returns False if its
    whole namespace is gone.
    """
    namespace_prefix = name.rpartition("logical/")[0]
    if namespace_prefix and namespace_prefix[:-1] not in {area.name for area in after.areas}:
        return False
    if before.kinds is not None:
        return before.kinds.get(name) == CUBBYHOLE
    kinds = (after.kinds or {}).items()
    cubbyholes = [
        mount
        for mount, kind in kinds
        if kind == CUBBYHOLE and mount.startswith(f"{namespace_prefix}logical/")
    ]
    if cubbyholes:
        return name in cubbyholes
    return not _lasting_areas(before)[name].entries


def _estimate_lost_values(before: Inventory, after: Inventory) -> Iterator[AreaChange]:
    """Estimate how many values each KV 2 engine lost, when `before` has no separate count of values.

    The estimate is a lower bound. Deleting a secret removes its name and its values, so at least half of the
    engine's lost entries were values.
    """
    parts = {part.name: part for part in after.parts or ()}
    for change in area_changes(before, after):
        if f"{change.name}/{NAMES}" in parts:
            name = f"{change.name}/{VALUES}"
            remaining = parts.get(name, Area(name=name, entries=0, size=0))
            yield AreaChange(
                name=name,
                entries_before=remaining.entries + change.lost // 2,
                entries_after=remaining.entries,
                size_before=remaining.size + (change.size_before - change.size_after) // 2,
                size_after=remaining.size,
            )
