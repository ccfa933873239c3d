"""Compares what is inside two snapshots, by their inventories. Needs no key."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.snapshot.areas import AREA_LIMIT, NAMES, OTHER, PASSING, VALUES
from bao_backup.core.snapshot.contents import Area, Inventory
from bao_backup.core.values import Moment, Value

#: Areas whose entries stay until somebody deletes them. Leases and tokens come and go by themselves.
LASTING = ("logical/", "auth/", "namespaces/", "sys/policy")
#: The share of its entries that a mount may lose without a warning.
DEFAULT_DROP_PERCENT = 50
#: A mount that lost fewer entries than this is no sign of a loss: some hold a few entries for each token.
FEWEST_LOST = 10
#: A peak is forgotten when nothing more was lost for so long.
PEAK_LASTS = timedelta(days=30)


class AreaChange(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One area in two snapshots. 0 entries: the area is not there."""

    name: str
    entries_before: int
    entries_after: int
    size_before: int
    size_after: int

    @property
    def lost(self) -> int:
        """How many entries are gone. Negative if there are more."""
        return self.entries_before - self.entries_after

    @property
    def loss_in_words(self) -> str:
        """What was lost, for people."""
        return f"{self.name} lost {self.lost} of {self.entries_before} entries"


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
    return _changes(before.areas, after.areas)


def part_changes(before: Inventory, after: Inventory) -> tuple[AreaChange, ...]:
    """The same for the parts of areas. Empty unless both inventories have parts."""
    return () if before.parts is None or after.parts is None else _changes(before.parts, after.parts)


def lost_areas(before: Inventory, after: Inventory, percent: int) -> tuple[AreaChange, ...]:
    """The mounts, namespaces, policies and KV 2 values that lost more than `percent` of their entries.

    Empty if one of the inventories is incomplete.
    """
    if not (before.complete and after.complete):
        return ()
    if before.parts is None or after.parts is None:
        changes = (*area_changes(before, after), *_values_at_least(before, after))
    else:
        # A namespace has its tokens and leases inside. A mount that is deleted loses passing entries, too.
        changes = _changes(_counts(before, _is_namespace), _counts(after, _is_namespace))
    return _losses(changes, after, percent)


def follow_peaks(
    peaks: Iterable[Peak], before: Inventory, key: str, after: Inventory, now: datetime
) -> tuple[Peak, ...]:
    """The peaks that `after` is below. `before` is the inventory of the backup `key`, which had `peaks`."""
    if before.parts is None or after.parts is None or not (before.complete and after.complete):
        return ()
    found = {peak.name: peak for peak in peaks}
    held = {area.name: area.entries for area in _counts(after)}
    for area in _counts(before):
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
    held = [area for area in _counts(after) if area.name in most]
    return _losses(_changes(most.values(), held), after, percent)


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
        if change.name.startswith(LASTING)
        and change.name < last
        and change.lost >= FEWEST_LOST
        and change.lost * 100 > change.entries_before * percent
    )


def _is_namespace(name: str) -> bool:
    return name.startswith("namespaces/") and name.count("/") == 1


def _counts(inventory: Inventory, only_lasting: Callable[[str], bool] = lambda _: True) -> Iterator[Area]:
    """The areas and parts that people fill. Those that `only_lasting` names are without passing entries."""
    every = {area.name: area for area in (*inventory.areas, *(inventory.parts or ()))}
    for name, area in every.items():
        passing = every.get(f"{name}/{PASSING}") if only_lasting(name) else None
        if name.startswith(LASTING) and not name.endswith(f"/{PASSING}"):
            entries, size = (passing.entries, passing.size) if passing else (0, 0)
            yield Area(name=name, entries=area.entries - entries, size=area.size - size)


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
