"""Compares what is inside two snapshots, by their inventories. Needs no key."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.snapshot.areas import AREA_LIMIT, OTHER
from bao_backup.core.snapshot.contents import Area, Inventory
from bao_backup.core.snapshot.mount_kinds import (
    APPROLE,
    CUBBYHOLE,
    DYNAMIC,
    KINDS,
    KV2,
    NAMES,
    PASSING,
    PKI,
    VALUES,
    Kind,
)
from bao_backup.core.values import Moment, Value

#: Areas whose entries stay until somebody deletes them. Leases and tokens come and go by themselves.
LASTING = ("logical/", "auth/", "namespaces/", "sys/policy")
#: The share of its entries that a mount may lose without a warning.
DEFAULT_DROP_PERCENT = 50
#: A mount that lost fewer entries than this is no sign of a loss: some hold a few entries for each token.
FEWEST_LOST = 10
#: A peak is forgotten when nothing more was lost for so long.
PEAK_LASTS = timedelta(days=30)
_OTHER_ENGINE = Kind("KV 1 or another engine", "secrets, keys or roles")
_OTHER_LOGIN = Kind("auth method", "roles or users")
_NAMESPACE = Kind("namespace", "mounts and policies")
#: By the last word of their names.
_NO_MOUNTS = {
    "policy": Kind("policy store", "policies"),
    VALUES: Kind(KINDS[KV2].name, "versions of secrets"),
    NAMES: Kind(KINDS[KV2].name, "secrets"),
}


class AreaChange(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One area in two snapshots. 0 entries: the area is not there."""

    name: str
    entries_before: int
    entries_after: int
    size_before: int
    size_after: int
    #: The guessed kind of the mount, as in `Inventory.kinds`. Empty if it is not known.
    kind: str = ""

    @property
    def lost(self) -> int:
        """How many entries are gone. Negative if there are more."""
        return self.entries_before - self.entries_after

    @property
    def loss_in_words(self) -> str:
        """What was lost, for people."""
        last = self.name.rpartition("/")[2]
        other = _OTHER_LOGIN if "auth" in self.name.split("/") else _OTHER_ENGINE
        kind = _NAMESPACE if _is_namespace(self.name) else _NO_MOUNTS.get(last) or KINDS.get(self.kind, other)
        also = (
            f", with {kind.passing}"
            if kind.passing and (self.kind == APPROLE or not self.entries_after)
            else ""
        )
        what = f"{kind.name}: {kind.lasting}{also}"
        return f"{self.name} ({what}) lost {self.lost} of {self.entries_before} entries"


class Peak(Value, frozen=True, kw_only=True):
    """The most lasting entries that an area or a part held, before it began to shrink."""

    name: str
    entries: int
    size: int
    #: The last backup that held them.
    key: str
    #: When it last lost entries.
    fell: Moment


def area_changes(before: Inventory, after: Inventory) -> tuple[AreaChange, ...]:
    """The areas whose number of entries or size differs, sorted by name."""
    return _with_kinds(_changes(before.areas, after.areas), before, after)


def part_changes(before: Inventory, after: Inventory) -> tuple[AreaChange, ...]:
    """The same for the parts of areas. Empty unless both inventories have parts."""
    if before.parts is None or after.parts is None:
        return ()
    return _with_kinds(_changes(before.parts, after.parts), before, after)


def lost_areas(before: Inventory, after: Inventory, percent: int) -> tuple[AreaChange, ...]:
    """The mounts, namespaces, policies and KV 2 values that lost more than `percent` of their entries.

    What expires does not count, unless it went with its mount or its role. Empty if one of the inventories is
    incomplete.
    """
    if not (before.complete and after.complete):
        return ()
    if before.parts is None or after.parts is None:
        expiring = _expiring(after)
        changes = [each for each in area_changes(before, after) if each.name not in expiring]
        return _losses((*changes, *_values_at_least(before, after)), after, percent)
    old, new, all_old, all_new = _lasting_before(before, after), _lasting(after), _all(before), _all(after)
    for name, area in old.items():
        if name not in all_new:
            whole = not _is_empty_cubbyhole(name, before, after)
        else:
            fewer_roles = (after.kinds or {}).get(name) == APPROLE and new[name].entries < area.entries
            whole = fewer_roles or after.kinds is None
        if whole and not _is_namespace(name):  # it has its tokens and leases inside
            old[name] = all_old[name]
            new |= {name: all_new[name]} if name in all_new else {}
    return _losses(_with_kinds(_changes(old.values(), new.values()), before, after), after, percent)


def follow_peaks(
    peaks: Iterable[Peak], before: Inventory, key: str, after: Inventory, now: datetime
) -> tuple[Peak, ...]:
    """The peaks that `after` is below. `before` is the inventory of the backup `key`, which had `peaks`."""
    if before.parts is None or after.parts is None or not (before.complete and after.complete):
        return ()
    found = {peak.name: peak for peak in peaks}
    if before.kinds is None and after.kinds is not None:  # those peaks may include entries that expire
        unsure = _expiring(after) - {name for name, kind in after.kinds.items() if kind == APPROLE}
        found = {name: peak for name, peak in found.items() if not (name in unsure or _is_namespace(name))}
    held = {area.name: area.entries for area in _lasting(after).values()}
    for area in _lasting_before(before, after).values():
        if held.get(area.name, 0) < area.entries:
            first = Peak(name=area.name, entries=area.entries, size=area.size, key=key, fell=now)
            found[area.name] = replace(found.get(area.name, first), fell=now)
    return tuple(
        peak
        for name, peak in sorted(found.items())
        if peak.entries >= FEWEST_LOST and held.get(name, 0) < peak.entries and now - peak.fell <= PEAK_LASTS
    )


def lost_since(peaks: Iterable[Peak], after: Inventory, percent: int) -> tuple[AreaChange, ...]:
    """What lost more than `percent` of its peak, over any number of backups."""
    most = {peak.name: Area(name=peak.name, entries=peak.entries, size=peak.size) for peak in peaks}
    held = [area for area in _lasting(after).values() if area.name in most]
    return _losses(_with_kinds(_changes(most.values(), held), after), after, percent)


def is_loss(change: AreaChange, percent: int) -> bool:
    """Whether the area lost more than `percent` of its entries, and more than a few."""
    return change.lost >= FEWEST_LOST and change.lost * 100 > change.entries_before * percent


def outermost(changes: Iterable[AreaChange]) -> tuple[AreaChange, ...]:
    """Each loss once, sorted by name: without those of the parts of what lost entries as a whole."""
    by_name: dict[str, AreaChange] = {}
    for change in sorted(changes, key=lambda change: change.name):
        if not any(change.name == name or change.name.startswith(f"{name}/") for name in by_name):
            by_name[change.name] = change
    return tuple(by_name.values())


def _changes(before: Iterable[Area], after: Iterable[Area]) -> tuple[AreaChange, ...]:
    old, new = ({area.name: area for area in each} for each in (before, after))
    changes = []
    for name in sorted(old.keys() | new.keys()):
        was, now = old.get(name), new.get(name)
        change = AreaChange(
            name=name,
            entries_before=was.entries if was else 0,
            entries_after=now.entries if now else 0,
            size_before=was.size if was else 0,
            size_after=now.size if now else 0,
        )
        if (change.entries_before, change.size_before) != (change.entries_after, change.size_after):
            changes.append(change)
    return tuple(changes)


def _losses(changes: Iterable[AreaChange], after: Inventory, percent: int) -> tuple[AreaChange, ...]:
    # Areas beyond the limit count as "other". They are not gone.
    named = [area.name for area in after.areas if area.name != OTHER]
    last = f"{max(named)}/~" if len(after.areas) > AREA_LIMIT else "~"
    return outermost(
        change
        for change in changes
        if change.name.startswith(LASTING) and change.name < last and is_loss(change, percent)
    )


def _is_namespace(name: str) -> bool:
    return name.startswith("namespaces/") and name.count("/") == 1


def _with_kinds(changes: Iterable[AreaChange], *inventories: Inventory) -> tuple[AreaChange, ...]:
    kinds = {name: kind for each in inventories for name, kind in (each.kinds or {}).items()}
    return tuple(replace(change, kind=kinds.get(change.name, "")) for change in changes)


def _all(inventory: Inventory) -> dict[str, Area]:
    return {area.name: area for area in (*inventory.areas, *(inventory.parts or ()))}


def _lasting(inventory: Inventory) -> dict[str, Area]:
    """The areas and parts that people fill, without their passing entries."""
    every, nothing = _all(inventory), Area(name="", entries=0, size=0)
    return {
        name: _less(area, every.get(f"{name}/{PASSING}", nothing))
        for name, area in every.items()
        if name.startswith(LASTING) and not name.endswith(f"/{PASSING}")
    }


def _lasting_before(before: Inventory, after: Inventory) -> dict[str, Area]:
    """As `_lasting`. An inventory without kinds knew few passing entries, so leave out those in doubt."""
    old = _lasting(before)
    if before.kinds is not None or after.kinds is None:
        return old
    every, new = _all(before), _lasting(after)
    for name in _expiring(after) & old.keys():
        kind, known = after.kinds[name], every.get(f"{name}/{PASSING}")
        doubtful = 0 if kind == APPROLE else old[name].entries - (new[name].entries if name in new else 0)
        if (
            kind == PKI and known
        ):  # each known certificate may have had a revocation, and one in the delta log
            doubtful = min(doubtful, 2 * known.entries + 2)
        namespace = "/".join(name.split("/")[:2])
        for each in {name, namespace} & old.keys() if doubtful > 0 else ():
            old[each] = replace(old[each], entries=old[each].entries - doubtful)
    return old


def _less(area: Area, part: Area) -> Area:
    return replace(area, entries=area.entries - part.entries, size=area.size - part.size)


def _expiring(inventory: Inventory) -> set[str]:
    """The mounts whose kind is certain to have entries that expire."""
    kinds = (inventory.kinds or {}).items()
    return {name for name, kind in kinds if kind in KINDS and KINDS[kind].passing and kind != DYNAMIC}


def _is_empty_cubbyhole(name: str, before: Inventory, after: Inventory) -> bool:
    """Whether an area that is gone was a cubbyhole, which has no entries without tokens that use it."""
    above = name.rpartition("logical/")[0]
    if above and above[:-1] not in {area.name for area in after.areas}:
        return False
    if before.kinds is not None:
        return before.kinds.get(name) == CUBBYHOLE
    kinds = (after.kinds or {}).items()
    if known := [each for each, kind in kinds if kind == CUBBYHOLE and each.startswith(f"{above}logical/")]:
        return name in known
    return not _lasting(before)[name].entries


def _values_at_least(before: Inventory, after: Inventory) -> Iterator[AreaChange]:
    """The values that KV 2 engines lost since an inventory without parts.

    A secret that is deleted takes its name and its values along, so half of the lost entries were values.
    """
    parts = {part.name: part for part in after.parts or ()}
    for change in area_changes(before, after):
        if f"{change.name}/{NAMES}" in parts:
            name = f"{change.name}/{VALUES}"
            left = parts.get(name, Area(name=name, entries=0, size=0))
            yield AreaChange(
                name=name,
                entries_before=left.entries + change.lost // 2,
                entries_after=left.entries,
                size_before=left.size + (change.size_before - change.size_after) // 2,
                size_after=left.size,
            )
