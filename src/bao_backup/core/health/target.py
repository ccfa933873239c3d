"""The findings about one cluster's backups in a target, for a watchdog that has no manager to ask."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.selection import (
    CLOCK_TOLERANCE,
    ENCRYPTION_STOPPED,
    describe_newer,
    encryption_stopped,
)
from bao_backup.core.documents.secondary import PRIMARY, SecondaryTarget
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.finding import Code, Finding, found, worst_first
from bao_backup.core.health.objectives import Subject, judge_objectives
from bao_backup.core.health.remedies import remedy_of_damage
from bao_backup.core.text import duration_in_words, time_in_words

_OF_COPIES = {Code.SCRUB_FAILED, Code.ENCRYPTION_STOPPED}
_LOOK = "look at the manager and its last runs; bao-backup list shows the backups and their states"


def target_findings(
    backups: Sequence[StoredBackup],
    newest: StoredBackup | None,
    refused: Sequence[str],
    max_age: timedelta,
    now: datetime,
) -> tuple[Finding, ...]:
    """What is wrong with a cluster's stored backups.

    Args:
        backups: all of them, newest first.
        newest: the first of the `candidates` that its receipt confirms.
        refused: why the candidates before it do not count.
        max_age: how old `newest` may be. A copy is as old as its original.
        now: the time.
    """
    findings = []
    newer = [each for each in backups if newest is None or each.taken > newest.taken]
    done = BackupStatus(last_backup_time=newest.taken if newest else None)
    if newest is None or judge_objectives(max_age, None, done, now)[Subject.BACKUP].is_missed(now):
        findings.append(_overdue(newer, newest, refused, max_age, now))
    elif faults := (
        *refused,
        *(f"{each.key} is damaged or lost" for each in newer if each.damaged or each.lost),
    ):
        remedy = _LOOK if refused else remedy_of_damage(faults[0])
        findings.append(found(Code.SCRUB_FAILED, newer[0].taken if newer else now, faults[0], remedy=remedy))
    if newest is not None and newest.archived:
        why = f"the newest backup {newest.key} is in an archive tier: a restore has to wait for hours"
        findings.append(found(Code.BACKUP_ARCHIVED, newest.taken, why))
    if shrunk := next((each for each in backups if each.shrunk), None):
        findings.append(found(Code.INVENTORY_DROPPED, shrunk.taken, f"{shrunk.key} has shrunk"))
    if plain := encryption_stopped(backups):
        findings.append(found(Code.ENCRYPTION_STOPPED, plain.taken, ENCRYPTION_STOPPED))
    return worst_first(findings)


class SeenTarget(NamedTuple):
    """What one target holds: the first arguments of `target_findings`."""

    backups: Sequence[StoredBackup]
    newest: StoredBackup | None
    refused: Sequence[str]


def findings_across(
    seen: Mapping[str, SeenTarget | BaoBackupError],
    secondaries: Sequence[SecondaryTarget],
    max_age: timedelta,
    now: datetime,
) -> tuple[StoredBackup | None, tuple[Finding, ...]]:
    """The newest backup of the primary and the fallback targets, and what is wrong with any target.

    Raises the error of a silent one among them if the others have no fresh backup: it may have one.
    """
    trusted = {name: seen[name] for name in (PRIMARY, *(each.name for each in secondaries if each.fallback))}
    answered = {name: each for name, each in seen.items() if isinstance(each, SeenTarget)}
    own = {name: target_findings(*each, max_age, now) for name, each in answered.items()}
    late = {name for name in own if any(each.code is Code.BACKUP_OVERDUE for each in own[name])}
    backups = {name: each.newest for name, each in answered.items() if name in trusted and each.newest}
    best = max(backups, key=lambda name: backups[name].taken, default=PRIMARY)
    silent = next((each for each in trusted.values() if isinstance(each, BaoBackupError)), None)
    if silent is not None and (best in late or best not in own):
        raise silent
    findings = [each for each in own[best] if each.code is Code.BACKUP_OVERDUE]
    for name, some in own.items():
        others = (each for each in some if each.code is not Code.BACKUP_OVERDUE)
        # Copies may be archived, and a mark that a backup has shrunk travels with it.
        others = (each for each in others if name in {PRIMARY, best} or each.code in _OF_COPIES)
        findings += (each if name == PRIMARY else replace(each, subject=name) for each in others)
    newest, first = backups.get(best), seen[PRIMARY]
    if isinstance(first, BaoBackupError):
        why = f"the primary target did not answer; {first.reason}: {first.message}"
        findings.append(found(Code.PRIMARY_TARGET_FAILING, now, why, reason=first.reason))
    elif newest is not None and plain_key(newest.key) not in {plain_key(each.key) for each in first.backups}:
        why = f"the last backup is in the target {best}, and not in the primary one"
        findings.append(found(Code.PRIMARY_TARGET_FAILING, newest.taken, why, remedy=_LOOK))
    for each in secondaries:
        if isinstance(error := seen[each.name], BaoBackupError):
            why = f"the target {each.name} did not answer; {error.reason}: {error.message}"
            findings.append(found(Code.COPY_FAILED, now, why, reason=error.reason, subject=each.name))
        elif each.name in late and not each.schedule and PRIMARY in own.keys() - late:
            why = f"the target {each.name} has no good backup of the last {duration_in_words(max_age)}"
            findings.append(found(Code.COPY_OVERDUE, now, why, subject=each.name))
    return newest, worst_first(findings)


def _overdue(
    newer: Sequence[StoredBackup],
    newest: StoredBackup | None,
    refused: Sequence[str],
    max_age: timedelta,
    now: datetime,
) -> Finding:
    ahead = [f"{each.key} is dated in the future" for each in newer if each.taken > now + CLOCK_TOLERANCE]
    if newest is None:
        since, parts = now, ["the target has no good backup"]
        if newer:
            parts.append(f"none of the {len(newer)} there counts")
    else:
        limit = duration_in_words(max_age)
        since = newest.taken + max_age
        parts = [f"the last good backup is of {time_in_words(newest.taken)}, more than {limit} ago"]
        parts += describe_newer(newest, newer, now + CLOCK_TOLERANCE)
    return found(Code.BACKUP_OVERDUE, since, "; ".join((*parts, *refused[:1], *ahead[:1])), remedy=_LOOK)
