"""Finds settings in a cluster's document that are valid, but probably mistakes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from difflib import get_close_matches
from functools import lru_cache
from itertools import pairwise

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.schema.parsing import field_path, nested_part_types
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.schedule.duration import format_duration, parse_duration

#: Fields of Kubernetes and of the existing operator that resemble ours.
_FOREIGN_FIELDS = frozenset({"deletionTimestamp", "ingressRules", "image", "service", "enabled"})
#: Any fixed day: the period of a schedule does not depend on the clock.
_REFERENCE_DATE = datetime(2001, 1, 1, tzinfo=UTC)


def find_misspelt_fields(
    part_type: type[DocumentPart], content: Mapping[str, object], path: str = ""
) -> Iterator[Problem]:
    """Yield a problem for each unknown field that resembles a known one, or belongs one level deeper.

    Other unknown fields are not reported: they may belong to another operator.
    """
    parts = nested_part_types(part_type)
    for name, value in content.items():
        if name not in parts:
            if suggestion := _suggest_field(part_type, str(name)[:100]):
                yield Problem(
                    field_path(path, name),
                    f'unknown field, ignored. Did you mean "{field_path(path, suggestion)}"?',
                )
        elif (nested_type := parts[name]) and isinstance(value, Mapping) and name != "status":
            yield from find_misspelt_fields(nested_type, value, field_path(path, name))


@lru_cache(maxsize=1024)
def _suggest_field(part_type: type[DocumentPart], name: str) -> str:
    """Return the relative path of the field that `name` was probably meant to be, or ""."""
    if name in _FOREIGN_FIELDS or not re.fullmatch(r"[\w-]+", name):
        return ""
    parts = nested_part_types(part_type)
    candidates = {field.lower(): field for field in parts if abs(len(field) - len(name)) <= 2}
    matches = get_close_matches(name.lower(), candidates, n=1, cutoff=0.8)
    if matches:
        return candidates[matches[0]]
    for field, nested_type in parts.items():
        if nested_type and name in nested_part_types(nested_type):
            return f"{field}.{name}"
    return ""


def find_short_max_ages(backup: BackupSpec) -> Iterator[Problem]:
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
        if age and parse_duration(age) < (period := _shortest_interval(schedule)):
            unit_hint = '; m means minutes, and a month is "30d"' if _is_minutes(age) else ""
            interval = format_duration(period)
            message = f"{age} is shorter than the schedule's interval of {interval}: {effect}{unit_hint}"
            yield Problem(f"spec.backup.{path}.maxAge", message)


def _is_minutes(age: str) -> bool:
    return re.fullmatch(r"[0-9]+m", age) is not None


@lru_cache(maxsize=1024)
def _shortest_interval(expression: str) -> timedelta:
    """Return the shortest interval between a schedule's first four slots."""
    slots = Schedule.parse(expression).next_starts(_REFERENCE_DATE, 4)
    return min(later - earlier for earlier, later in pairwise(slots))
