"""Finds settings in a cluster's document that are valid, but probably mistakes."""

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
    """Yield a problem for each unknown field that resembles a known one, or belongs one level deeper.

    Other unknown fields are not reported: they may belong to another operator.
    """
    parts = parts_of(kind)
    for name, value in content.items():
        if name not in parts:
            if suggestion := _meant(kind, str(name)[:100]):
                yield Problem(
                    below(path, name), f'unknown field, ignored. Did you mean "{below(path, suggestion)}"?'
                )
        elif (nested_type := parts[name]) and isinstance(value, Mapping) and name != "status":
            yield from find_near_misses(nested_type, value, below(path, name))


@lru_cache(maxsize=1024)
def _meant(kind: type[DocumentPart], name: str) -> str:
    """Return the relative path of the field that `name` was probably meant to be, or ""."""
    if name in _FOREIGN or not re.fullmatch(r"[\w-]+", name):
        return ""
    parts = parts_of(kind)
    candidates = {field.lower(): field for field in parts if abs(len(field) - len(name)) <= 2}
    matches = get_close_matches(name.lower(), candidates, n=1, cutoff=0.8)
    if matches:
        return candidates[matches[0]]
    for field, nested_type in parts.items():
        if nested_type and name in parts_of(nested_type):
            return f"{field}.{name}"
    return ""


def find_short_ages(backup: BackupSpec) -> Iterator[Problem]:
    """Yield a problem for each `maxAge` below its schedule's interval. "1m" is often meant as a month."""
    name = "retention" if backup.retention else "retentionPolicy"
    retention = backup.retention or backup.retention_policy
    ages = []
    if retention:
        ages.append((name, retention.max_age, backup.schedule, "no earlier backup is kept"))
        pre_upgrade_age = retention.pre_upgrade.max_age if retention.pre_upgrade else ""
        if _is_minutes(pre_upgrade_age):
            ages.append(
                (f"{name}.preUpgrade", pre_upgrade_age, backup.schedule, "the next backup deletes them")
            )
    if backup.copy:
        ages.append(("copy", backup.copy.max_age, backup.copy.schedule, "some backups may never be copied"))
    for path, age, schedule, effect in ages:
        if age and parse_duration(age) < (period := _period_of(schedule)):
            unit_hint = '; m means minutes, and a month is "30d"' if _is_minutes(age) else ""
            interval = format_duration(period)
            message = f"{age} is shorter than the schedule's interval of {interval}: {effect}{unit_hint}"
            yield Problem(f"spec.backup.{path}.maxAge", message)


def _is_minutes(age: str) -> bool:
    return re.fullmatch(r"[0-9]+m", age) is not None


@lru_cache(maxsize=1024)
def _period_of(expression: str) -> timedelta:
    """Return the shortest interval between a schedule's first four slots."""
    slots = Schedule.parse(expression).next_starts(_SOME_DAY, 4)
    return min(later - earlier for earlier, later in pairwise(slots))
