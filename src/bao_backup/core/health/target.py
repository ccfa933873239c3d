"""The findings about one cluster's backups in a target, for a watchdog that has no manager to ask."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.copies import offered_by_fallback
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.selection import (
    CLOCK_TOLERANCE,
    ENCRYPTION_STOPPED,
    describe_newer,
    encryption_stopped,
)
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.copies import CopyRules, OverdueCopy, copy_rules, overdue_copies
from bao_backup.core.health.finding import Code, Finding, found, worst_first
from bao_backup.core.health.objectives import Subject, judge_objectives
from bao_backup.core.health.remedies import remedy_of_damage
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.text import count_in_words, duration_in_words, time_in_words

_OF_COPIES = {Code.SCRUB_FAILED, Code.ENCRYPTION_STOPPED}
_LOOK = "check the manager and its recent runs; bao-backup list shows the backups and their states"
_VERIFY = "bao-backup verify --all records the damage, and the next copy repairs a secondary target"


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
        why = f"the newest backup {newest.key} is in an archive tier: a restore can take hours to start"
        findings.append(found(Code.BACKUP_ARCHIVED, newest.taken, why))
    if plain := encryption_stopped(backups):
        findings.append(found(Code.ENCRYPTION_STOPPED, plain.taken, ENCRYPTION_STOPPED))
    return worst_first(findings)


class SeenTarget(NamedTuple):
    """What one target holds. The first three are the arguments of `target_findings`."""

    backups: Sequence[StoredBackup]
    newest: StoredBackup | None
    refused: Sequence[str]
    #: A line for each older backup whose receipt names another size.
    wrong_sizes: Sequence[str] = ()
    #: Both sides of the newest fork that waits for `accept`.
    fork: str = ""
    #: The loss that waits for `accept`.
    loss: str = ""
    #: Whether only signed backups count.
    signed: bool = False


def findings_across(
    seen: Mapping[str, SeenTarget | BaoBackupError],
    spec: BackupSpec | None,
    max_age: timedelta | None,
    now: datetime,
) -> tuple[StoredBackup | None, tuple[Finding, ...]]:
    """The newest backup of the primary and the fallback targets, and what is wrong with any target.

    Args:
        seen: the answer of each target, by its name.
        spec: the document's. None: there is only the primary target.
        max_age: how old the newest backup may be. None: as the document's objective or schedule says.
        now: the time.

    Raises the error of a silent primary or fallback target if the others have no fresh backup: it may have
    one.
    """
    trusted = {name: seen[name] for name in (PRIMARY, *(spec.fallback_names if spec else ()))}
    answered = {name: held for name, held in seen.items() if isinstance(held, SeenTarget)}
    backups = {name: held.newest for name, held in answered.items() if name in trusted and held.newest}
    best = max(backups, key=lambda name: backups[name].taken, default=PRIMARY)
    newest = backups.get(best)
    max_age = max_age or _max_age_of(spec, newest, now)
    own = {name: target_findings(*held[:3], max_age, now) for name, held in answered.items()}
    late = {name for name in own if any(each.code is Code.BACKUP_OVERDUE for each in own[name])}
    silent = next((each for each in trusted.values() if isinstance(each, BaoBackupError)), None)
    ahead = _newer_elsewhere(answered, newest, now)
    if silent is not None and (best in late or best not in own):
        if ahead is None:
            raise silent
        raise type(silent)(silent.doing, silent.why, hint=f"{silent.hint}; {ahead.description}") from silent
    findings = [each for each in own[best] if each.code is Code.BACKUP_OVERDUE]
    if ahead and findings:
        findings = [replace(each, message=f"{each.message}; {ahead.description}") for each in findings]
    elif ahead and silent is None and not _is_listed(ahead.backup, [answered[name] for name in trusted]):
        why = f"the primary target lacks the newest backup; {ahead.description}"
        findings.append(found(Code.PRIMARY_TARGET_FAILING, ahead.backup.taken, why, remedy=ahead.remedy))
    for name, held in answered.items():
        others = [each for each in own[name] if each.code is not Code.BACKUP_OVERDUE]
        # Copies may be archived.
        others = [each for each in others if name in {PRIMARY, best} or each.code in _OF_COPIES]
        rules = copy_rules(spec, name, now) if spec and spec.secondaries else None
        originals = _originals(
            name, held, {source: answered[source] for source in trusted if source in answered}
        )
        overdue = overdue_copies(originals, held.backups, rules, max_age, now) if rules else []
        if not any(each.code is Code.SCRUB_FAILED for each in others):
            others += _damage(held, overdue, rules, now)
        findings += (_in_target(name, finding, spec) for finding in others)
        if overdue:
            findings.append(_lacks_copies(name, overdue))
        elif (
            rules
            and rules.schedule is None
            and name in late
            and name != PRIMARY
            and PRIMARY in own.keys() - late
        ):
            why = f"the target {name} has no good backup from the last {duration_in_words(max_age)}"
            findings.append(found(Code.COPY_OVERDUE, now, why, subject=name))
    findings += _holds(answered)
    findings += _failing_targets(seen, best, newest, now)
    return newest, worst_first(findings)


class _NewerBackup(NamedTuple):
    """A good backup in a secondary target that is newer than `latest`."""

    target: str
    backup: StoredBackup

    @property
    def description(self) -> str:
        return f"the target {self.target} has {self.backup.key}: read it with --target-name {self.target}"

    @property
    def remedy(self) -> str:
        slot = f"{self.backup.taken:%Y-%m-%dT%H:%M:%SZ}"
        return (
            "take a new backup, or, if you trust this one, copy it back using the cluster's document: "
            f"bao-backup copy --target-name {self.target} --into {PRIMARY} --since {slot} --until {slot}"
        )


def _newer_elsewhere(
    answered: Mapping[str, SeenTarget], newest: StoredBackup | None, now: datetime
) -> _NewerBackup | None:
    """The newest backup of all targets, if `newest` is older."""
    newer = (
        _NewerBackup(name, held.newest)
        for name, held in answered.items()
        if held.newest and (newest is None or held.newest.taken > newest.taken)
        # One that arrived during the listings may have reached the primary target after it was listed.
        if held.newest.modified <= now
    )
    return max(newer, key=lambda candidate: candidate.backup.taken, default=None)


def _is_listed(backup: StoredBackup, targets: Sequence[SeenTarget]) -> bool:
    """Whether one of the targets has the backup in any state. A broken one has a finding of its own."""
    return any(plain_key(listed.key) == plain_key(backup.key) for held in targets for listed in held.backups)


def _in_target(name: str, finding: Finding, spec: BackupSpec | None) -> Finding:
    """Say which of several targets a finding is about: the same backup may be whole in another one."""
    subject, others = "" if name == PRIMARY else name, spec.target_names[1:] if spec else None
    if finding.remedy == remedy_of_damage(finding.message):
        finding = replace(finding, remedy=remedy_of_damage(finding.message, subject, others, spec))
    where = f"in the target {name}, " if others else ""
    return replace(finding, subject=subject, message=where + finding.message)


def _max_age_of(spec: BackupSpec | None, newest: StoredBackup | None, now: datetime) -> timedelta:
    """How old the newest backup may become by the document, as a manager judges it."""
    assert spec is not None  # noqa: S101 - without a document, the caller has an age
    done = BackupStatus(last_backup_time=newest.taken if newest else None)
    schedule = Schedule.parse(spec.schedule, spec.time_zone)
    objective = judge_objectives(spec, schedule, done, now)[Subject.BACKUP]
    jitter = timedelta(seconds=spec.jitter_seconds if objective.by_schedule else 0)
    return objective.deadline.max_age + jitter


def _originals(name: str, held: SeenTarget, trusted: Mapping[str, SeenTarget]) -> list[StoredBackup]:
    """The backups that are copied to this target, newest first."""
    originals: dict[str, StoredBackup] = {}
    for source, there in trusted.items():
        if source == name:
            continue
        offered = (
            there.backups
            if source == PRIMARY
            else offered_by_fallback(there.backups, held.backups, signed=held.signed)
        )
        for backup in offered:
            if backup.good or plain_key(backup.key) not in originals:
                originals[plain_key(backup.key)] = backup
    return sorted(originals.values(), key=age_order, reverse=True)


def _holds(answered: Mapping[str, SeenTarget]) -> Iterator[Finding]:
    """Each target's newest loss and fork. A mark that several targets have is named once, for the first."""
    named: set[tuple[Code, str]] = set()
    for name, held in answered.items():
        shrunk = [backup for backup in held.backups if backup.shrunk]
        forked = [backup for backup in held.backups if backup.forked]
        for code, marked in ((Code.INVENTORY_DROPPED, shrunk), (Code.CLUSTER_FORKED, forked)):
            if marked and (code, plain_key(marked[0].key)) not in named:
                why = held.fork if code is Code.CLUSTER_FORKED else held.loss
                where, subject = ("", "") if name == PRIMARY else (f"in the target {name}, ", name)
                yield found(code, marked[0].taken, where + why, subject=subject)
            named.update((code, plain_key(backup.key)) for backup in marked)


def _damage(
    held: SeenTarget, overdue: Sequence[OverdueCopy], rules: CopyRules | None, now: datetime
) -> Iterator[Finding]:
    """The finding about a target's older backups that are damaged or lost, and that no copy will replace."""
    replaced = {plain_key(copy.backup.key) for copy in overdue}
    window = rules.window if rules else None
    broken = [
        backup
        for backup in held.backups
        # Beyond `maxAge`, a target deletes by its own rules, and may leave receipts behind.
        if backup.damaged or (backup.lost and (window is None or now - backup.taken <= window))
        if plain_key(backup.key) not in replaced
    ]
    if broken:
        more = f"; so are {len(broken) - 1} more" if len(broken) > 1 else ""
        why = f"{broken[0].key} is damaged or lost{more}"
        yield found(Code.SCRUB_FAILED, broken[0].taken, why, remedy=remedy_of_damage(why))
    elif held.wrong_sizes:
        yield found(Code.SCRUB_FAILED, now, held.wrong_sizes[0], remedy=_VERIFY)


def _lacks_copies(name: str, overdue: Sequence[OverdueCopy]) -> Finding:
    names = [copy.backup.key.rpartition("/")[2] for copy in overdue]
    which = names[0] if len(names) == 1 else f"the newest is {names[0]}"
    why = f"the target {name} has no good copy of {count_in_words(len(names), 'backup')}: {which}"
    since = min(copy.since for copy in overdue)
    remedy = f"run bao-backup copy --into {name} with the cluster's document, and check its output"
    return found(Code.COPY_OVERDUE, since, why, remedy=remedy, subject=name, causes=names)


def _failing_targets(
    seen: Mapping[str, SeenTarget | BaoBackupError], best: str, newest: StoredBackup | None, now: datetime
) -> Iterator[Finding]:
    """The targets that did not answer, and a primary one that did not take the last backup."""
    first = seen[PRIMARY]
    if isinstance(first, BaoBackupError):
        why = f"the primary target could not be listed; {first.reason}: {first.message}"
        yield found(Code.PRIMARY_TARGET_FAILING, now, why, reason=first.reason)
    elif newest is not None and plain_key(newest.key) not in {plain_key(each.key) for each in first.backups}:
        why = f"the last backup is in the target {best}, and not in the primary one"
        yield found(Code.PRIMARY_TARGET_FAILING, newest.taken, why, remedy=_LOOK)
    for name, error in seen.items():
        if name != PRIMARY and isinstance(error, BaoBackupError):
            why = f"the target {name} could not be listed; {error.reason}: {error.message}"
            yield found(Code.COPY_FAILED, now, why, reason=error.reason, subject=name)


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
            parts.append(f"none of its {count_in_words(len(newer), 'backup')} can be used")
    else:
        limit = duration_in_words(max_age)
        since = newest.taken + max_age
        parts = [f"the last good backup was taken at {time_in_words(newest.taken)}, more than {limit} ago"]
        parts += describe_newer(newest, newer, now + CLOCK_TOLERANCE)
    return found(Code.BACKUP_OVERDUE, since, "; ".join((*parts, *refused[:1], *ahead[:1])), remedy=_LOOK)
