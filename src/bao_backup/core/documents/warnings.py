"""Finds what is valid in a cluster's document, but probably not what its author meant."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from difflib import get_close_matches
from functools import lru_cache
from itertools import pairwise

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.schema.parsing import below, parts_of
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.duration import format_duration, parse_duration

#: Fields of Kubernetes and of the existing operator that resemble ours.
_FOREIGN = frozenset({"deletionTimestamp", "ingressRules", "image", "service", "enabled"})
#: Any fixed day: the period of a schedule does not depend on the clock.
_SOME_DAY = datetime(2001, 1, 1, tzinfo=UTC)


def find_near_misses(
    kind: type[DocumentPart], content: Mapping[str, object], path: str = ""
) -> Iterator[Problem]:
    """Unknown fields that look like a known one, or that belong one level deeper.

    Other unknown fields may be another operator's.
    """
    parts = parts_of(kind)
    for name, value in content.items():
        if name not in parts:
            if meant := _meant(kind, str(name)[:100]):
                yield Problem(
                    below(path, name), f'unknown field, ignored. Did you mean "{below(path, meant)}"?'
                )
        elif (inner := parts[name]) and isinstance(value, Mapping) and name != "status":
            yield from find_near_misses(inner, value, below(path, name))


@lru_cache(maxsize=1024)
def _meant(kind: type[DocumentPart], name: str) -> str:
    if name in _FOREIGN or not re.fullmatch(r"[\w-]+", name):
        return ""
    parts = parts_of(kind)
    known = {each.lower(): each for each in parts if abs(len(each) - len(name)) <= 2}
    near = get_close_matches(name.lower(), known, n=1, cutoff=0.8)
    deeper = (f"{each}.{name}" for each, inner in parts.items() if inner and name in parts_of(inner))
    return known[near[0]] if near else next(deeper, "")


def find_short_ages(backup: BackupSpec) -> Iterator[Problem]:
    """Each `maxAge` that is shorter than the period of its schedule. "1m" is often meant as a month."""
    name = "retention" if backup.retention else "retentionPolicy"
    retention = backup.retention or backup.retention_policy
    ages = []
    if retention:
        ages.append((name, retention.max_age, backup.schedule, "no earlier backup is kept"))
        before = retention.pre_upgrade.max_age if retention.pre_upgrade else ""
        if _is_minutes(before):
            ages.append((f"{name}.preUpgrade", before, backup.schedule, "the next backup deletes them"))
    if backup.copy:
        ages.append(("copy", backup.copy.max_age, backup.copy.schedule, "some backups may never be copied"))
    for path, age, schedule, effect in ages:
        if age and parse_duration(age) < (period := _period_of(schedule)):
            unit = '; m means minutes, and a month is "30d"' if _is_minutes(age) else ""
            message = (
                f"{age} is shorter than the schedule's interval of {format_duration(period)}: {effect}{unit}"
            )
            yield Problem(f"spec.backup.{path}.maxAge", message)


def _is_minutes(age: str) -> bool:
    return re.fullmatch(r"[0-9]+m", age) is not None


@lru_cache(maxsize=1024)
def _period_of(expression: str) -> timedelta:
    """The shortest time between the first slots."""
    slots = Schedule.parse(expression).next_starts(_SOME_DAY, 4)
    return min(later - earlier for earlier, later in pairwise(slots))
