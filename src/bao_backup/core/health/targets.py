"""The findings about one cluster's backups in a target, for a watchdog that has no manager to ask.

Which copies a target should have by now, as far as listings tell.

A listing does not show whether a manager or cron makes the copies, or whether a copy is running. So a copy is
overdue only once both would have finished it, or once the target shows that a run has passed it over.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.names import is_encrypted, plain_key
from bao_backup.core.catalog.selection import (
    CLOCK_TOLERANCE,
    ENCRYPTION_STOPPED,
    Selection,
    describe_newer,
    encryption_stopped,
)
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.finding import Code, Finding, found, worst_first
from bao_backup.core.health.objectives import LEAST_GRACE, MOST_GRACE, Subject, judge_objectives
from bao_backup.core.health.remedies import remedy_of_damage
from bao_backup.core.resolve.overrides import copies_with
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.targets.copies import kept_there, missing_copies, offered_by_fallback
from bao_backup.core.text import count_in_words, duration_in_words, time_in_words

_OF_COPIES = {Code.SCRUB_FAILED, Code.ENCRYPTION_STOPPED}
_LOOK = "check the manager and its recent runs; bao-backup list shows the backups and their states"
_VERIFY = "bao-backup verify --all records the damage, and the next copy repairs a secondary target"

#: A copy may be this slow, in bytes a second, before it counts as overdue.
MIN_COPY_RATE = 2**20
#: What the age format adds at least: a header with one recipient and a nonce, and a tag for each chunk.
_MIN_AGE_HEADER, _AGE_TAG, _AGE_CHUNK = 184, 16, 64 * 1024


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


class CopyRules(NamedTuple):
    """When a target gets copies, and which ones it keeps."""

    #: The schedule of the backups, and that of the copies. None: after every backup.
    backups: Schedule
    schedule: Schedule | None
    policy: RetentionPolicy | None
    #: `spec.backup.copy.maxAge`: older backups are not copied.
    window: timedelta | None
    #: How long one run may take.
    timeout: timedelta
    bytes_per_second: int


class OverdueCopy(NamedTuple):
    """A backup that has no good copy, and since when it should have one."""

    backup: StoredBackup
    since: datetime


def copy_rules(spec: BackupSpec, name: str, now: datetime) -> CopyRules:
    """The rules of the document's target of this name."""
    there = spec.at(name)
    expression = next((target.schedule for target in spec.secondaries if target.name == name), "")
    since = copies_with(spec, Selection(), now).since if name == COPY else None
    return CopyRules(
        backups=Schedule.parse(spec.schedule, spec.time_zone),
        schedule=Schedule.parse(expression, spec.time_zone) if expression else None,
        policy=there.policy,
        window=now - since if since else None,
        timeout=timedelta(seconds=spec.active_deadline_seconds),
        bytes_per_second=min(there.target.max_bytes_per_second or MIN_COPY_RATE, MIN_COPY_RATE),
    )


def overdue_copies(
    originals: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    rules: CopyRules,
    max_age: timedelta,
    now: datetime,
) -> list[OverdueCopy]:
    """The backups that the target should have a good copy of by now, and has none. The newest comes first.

    Args:
        originals: the backups that are copied to the target, newest first.
        copies: all that the target holds, newest first.
        rules: the target's.
        max_age: the longest time between two backups. No grace time is longer.
        now: the time.
    """
    # `copy` cannot read an archived backup, and leaves it out.
    missing = [backup for backup in missing_copies(originals, copies) if not backup.archived]
    if not missing:
        return []
    good = [copy for copy in copies if copy.good]
    broken = {plain_key(copy.key) for copy in copies if copy.damaged or copy.lost}
    is_gap = _gap_test(good, rules)
    deadlines = {}
    for backup, deadline in _deadlines(missing, originals, good, rules, max_age, now):
        if deadline <= now or is_gap(backup.taken) or plain_key(backup.key) in broken:
            deadlines[backup.key] = min(deadline, now)
    if not deadlines and (since := _stopped_since(originals, good, rules, max_age)) and since <= now:
        deadlines[missing[0].key] = since
    # Only the due ones are planned: a newer backup that is not due yet has replaced none of them there.
    due = _within_window([backup for backup in missing if backup.key in deadlines], good, rules, now)
    if rules.policy is not None:
        due = kept_there(due, copies, rules.policy, now)
    return [OverdueCopy(backup, deadlines[backup.key]) for backup in due]


def _deadlines(
    missing: Sequence[StoredBackup],
    originals: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    rules: CopyRules,
    max_age: timedelta,
    now: datetime,
) -> Iterator[tuple[StoredBackup, datetime]]:
    """Each missing backup, with the time by which its copy must be complete."""
    schedule, grace = rules.schedule, MOST_GRACE
    if schedule is not None:
        slot = schedule.next_after(now)
        grace = min(max(schedule.next_after(slot) - slot, LEAST_GRACE), MOST_GRACE)
    grace = min(grace, max_age)
    runs = sorted(backup.modified for backup in originals)
    writes = sorted(copy.modified for copy in copies)
    size = 0
    for backup in missing:
        size += backup.size  # a run copies the newest first
        start = stored = _stored_at(backup, rules)
        if schedule is not None:
            start = max(
                schedule.next_after(stored), _start_from_cron(stored, runs, writes, schedule, max_age)
            )
        yield backup, start + grace + min(timedelta(seconds=size // rules.bytes_per_second), rules.timeout)


def _stopped_since(
    originals: Sequence[StoredBackup], copies: Sequence[StoredBackup], rules: CopyRules, max_age: timedelta
) -> datetime | None:
    """When a scheduled run should have followed the newest copy, if retention has deleted its original.

    A short retention deletes each backup before its copy is overdue, so no single one shows that copies
    have stopped.
    """
    if rules.schedule is None or not copies or originals[-1].taken <= copies[0].taken:
        return None
    # The next backup came within `max_age`, and cron needs another one after the slot.
    slot = rules.schedule.next_after(max(copies[0].taken + max_age, copies[0].modified))
    return slot + max_age + MOST_GRACE


def _stored_at(backup: StoredBackup, rules: CopyRules) -> datetime:
    """When its run stored the backup. A repair or a move writes it again, and earns no new grace time."""
    if backup.modified <= backup.taken + rules.timeout:
        return backup.modified
    return min(backup.modified, rules.backups.next_after(backup.taken) + rules.timeout)


def _start_from_cron(
    stored: datetime,
    runs: Sequence[datetime],
    writes: Sequence[datetime],
    schedule: Schedule,
    max_age: timedelta,
) -> datetime:
    """When `backup --config` copies: with the first backup after a slot that follows the previous copy."""
    earlier = bisect_left(writes, stored)
    slot = schedule.next_after(writes[earlier - 1]) if earlier else stored
    if slot <= stored or _follows_slot(writes[earlier - 1], runs, schedule):
        return stored
    following = bisect_left(runs, slot)
    return min([*runs[following : following + 1], slot + max_age])


def _follows_slot(written: datetime, runs: Sequence[datetime], schedule: Schedule) -> bool:
    """Whether a slot started this copy, and no backup: then the next copy waits for no backup either."""
    slot = schedule.latest_between(written - MOST_GRACE, written)
    return slot is not None and not any(slot - MOST_GRACE <= run <= written for run in runs)


def _gap_test(copies: Sequence[StoredBackup], rules: CopyRules) -> Callable[[datetime], bool]:
    """Tells whether the copies show that a run has passed over the backup of this time."""
    if not copies:
        return lambda _taken: False
    newest = copies[0].taken
    if rules.schedule is None:
        return lambda taken: taken < newest
    # A scheduled run has many backups to copy, the newest first. It may still be busy with those between
    # the one that it wrote last and the copies of the previous run.
    last = max(reversed(copies), key=lambda copy: copy.modified).taken
    previous = next((copy.taken for copy in copies if copy.taken < last), None)
    return lambda taken: last < taken < newest or (previous is not None and taken < previous)


def _within_window(
    due: Sequence[StoredBackup], copies: Sequence[StoredBackup], rules: CopyRules, now: datetime
) -> Sequence[StoredBackup]:
    """The due backups without those that `maxAge` leaves out: the target may have deleted them by itself."""
    window, schedule = rules.window, rules.schedule
    if window is None or schedule is None or not due:
        return due
    if recent := [backup for backup in due if now - backup.taken <= window]:
        return recent
    # A short window closes before a copy is overdue. Copies that have stopped must be noticed anyway.
    newest = due[0]
    was_wanted = schedule.next_after(_stored_at(newest, rules)) - newest.taken <= window
    return [newest] if was_wanted and not any(copy.taken > newest.taken for copy in copies) else []


def of_doubtful_size(held: Mapping[str, Sequence[StoredBackup]]) -> dict[str, list[StoredBackup]]:
    """By target, the good backups whose size does not fit that of another target's copy.

    Only their receipts tell which one is wrong, if any: no two encryptions have the same size.
    """
    by_key: dict[str, list[tuple[str, StoredBackup]]] = {}
    for name, backups in held.items():
        for backup in backups:
            if backup.good:
                by_key.setdefault(plain_key(backup.key), []).append((name, backup))
    doubtful: dict[str, list[StoredBackup]] = {}
    for copies in by_key.values():
        plain = {copy.size for _, copy in copies if not is_encrypted(copy.key)}
        encrypted = {copy.size for _, copy in copies if is_encrypted(copy.key)}
        if not _sizes_fit(plain, encrypted):
            for name, copy in copies:
                doubtful.setdefault(name, []).append(copy)
    return doubtful


def _sizes_fit(plain: set[int], encrypted: set[int]) -> bool:
    if len(plain) != 1:
        return not plain and len(encrypted) == 1
    (size,) = plain
    least = size + _MIN_AGE_HEADER + _AGE_TAG * -(-size // _AGE_CHUNK)
    return min(encrypted, default=least) >= least
