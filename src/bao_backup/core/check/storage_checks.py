"""Compares a store's settings with what backups need. Each setting becomes a check line."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from datetime import timedelta
from itertools import chain

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import PRE_UPGRADE_KIND
from bao_backup.core.check.report import (
    CheckLine,
    failed_line,
    not_permitted_line,
    passed_line,
    skipped_line,
    warning_line,
)
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.formatting import format_count, format_size
from bao_backup.core.policies.lifecycle import CENTURY_PREFIX
from bao_backup.core.retention.holds import PIN_EXEMPTION_HINT, can_exempt_pin, rule_deletes_before
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy, deletes_backups
from bao_backup.core.storage.facts import ExpiryRule, StoreFacts, UnknownFact
from bao_backup.core.values import Value

#: The names of the lines that `evaluate_store_facts` returns, in order.
FACT_LINE_NAMES = ("versioning", "lock", "lifecycle", "uploads", "encryption", "space")
_SECONDS_PER_DAY = 24 * 3600
#: Backups up to this age should be readable immediately.
_RECENT_DAYS = 7
#: The maximum number of days for each unit of a keep rule.
_DAYS_PER_PERIOD = {"hourly": 1 / 24, "daily": 1, "weekly": 7, "monthly": 31, "yearly": 366}


class StoreExpectations(Value, frozen=True, kw_only=True):
    """What the configuration expects of the store."""

    #: The folder of the backups.
    prefix: str
    retention: RetentionPolicy | None = None
    #: Whether other credentials apply the retention.
    has_prune_secret: bool = False
    #: The days for which each object is locked. 0: no lock.
    lock_days: int = 0
    #: Whether the target says that the bucket's default locks objects.
    locked_by_default: bool = False
    #: The requested encryption of uploads. Empty: the store's default.
    encryption: str = ""
    #: A backup that was stored in the folder. Empty: none is known.
    known_backup: str = ""
    #: The time limit of a run, in seconds.
    deadline_seconds: float = 0
    #: The size of the largest backup in bytes. 0: there is none.
    largest_size: int = 0
    #: The backups that are pinned now.
    pinned: tuple[StoredBackup, ...] = ()
    #: Whether the store reported a lock on a new object. None: no object was written.
    lock_seen: bool | None = None
    #: Whether the identity deleted the probes, and so could prune.
    may_delete: bool = False

    @property
    def must_delete(self) -> bool:
        """Whether the identity has to delete backups, to apply the retention."""
        return deletes_backups(self.retention) and not self.has_prune_secret


def evaluate_store_facts(facts: StoreFacts, expected: StoreExpectations) -> tuple[CheckLine, ...]:
    """Return a line for each of `FACT_LINE_NAMES`."""
    return (
        _evaluate_versioning(facts, expected),
        _unreadable_lock_warning(facts, expected) or _evaluate_lock(facts, expected),
        _evaluate_lifecycle(facts, expected),
        _evaluate_upload_cleanup(facts, expected),
        _evaluate_encryption(facts, expected),
        _evaluate_space(facts, expected),
    )


def _unknown_fact_line(name: str, setting: str, why: UnknownFact) -> CheckLine:
    """Return the check line for a store setting that could not be read."""
    if why is UnknownFact.NOT_PERMITTED:
        return not_permitted_line(
            name,
            f"the identity has no permission to read {setting}",
            "backups do not need that permission; for a policy that has it, run bao-backup policy store",
        )
    return skipped_line(name, f"the store does not report {setting}")


def _evaluate_versioning(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "versioning"
    if isinstance(facts.versioning, UnknownFact):
        return _unknown_fact_line(name, "the versioning status", facts.versioning)
    if not facts.versioning:
        return passed_line(name, "off: deleted objects cannot be recovered")
    if not deletes_backups(expected.retention):
        return passed_line(name, "on")
    remedy = "add a lifecycle rule that removes old versions after a few days"
    return passed_line(name, "on: deleted backups remain as old versions", remedy)


def _unreadable_lock_warning(facts: StoreFacts, expected: StoreExpectations) -> CheckLine | None:
    """Return a warning if runs cannot see the locks that the bucket sets by default, otherwise None."""
    if expected.lock_days:
        return None
    if expected.locked_by_default and expected.lock_seen is False:
        remedy = "set a default retention on the bucket, and grant the identity s3:GetObjectRetention"
        return warning_line("lock", "s3.objectLock is set, but no lock was found on the test object", remedy)
    if not facts.locks_unreadable or facts.lock is False or not (expected.may_delete or expected.must_delete):
        return None
    remedy = "grant the identity s3:GetObjectRetention, which bao-backup policy store includes for retention"
    if facts.locks_expected or facts.lock_default:
        message = "the store locks objects, but the identity cannot read locks, so retention deletes nothing"
        return warning_line("lock", message, remedy)
    message = "the identity cannot read locks, so retention would hide a locked backup behind a delete marker"
    return warning_line("lock", message, remedy)


def _evaluate_lock(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "lock"
    if isinstance(facts.lock, UnknownFact):
        line = _unknown_fact_line(name, "the object lock configuration", facts.lock)
        if not expected.lock_days:
            return line
        return not_permitted_line(name, line.words, "the first backup will show whether objectLock works")
    if not facts.lock:
        if not expected.lock_days:
            return passed_line(name, "off: anyone with delete permission can delete backups")
        why = (
            f"objectLock is set to {format_count(expected.lock_days, 'day')}, but object lock is not "
            "enabled in the store"
        )
        hint = "create a bucket with object lock, or remove objectLock from spec.backup.target"
        return failed_line(name, StorageError("use object lock", why, hint=hint))
    default_note = (
        f"; the store also locks each object by default: {facts.lock_default}" if facts.lock_default else ""
    )
    if expected.lock_days:
        state = f"on, and each backup is locked for {format_count(expected.lock_days, 'day')}"
        return passed_line(
            name,
            f"{state}{default_note}; the first backup will show whether the identity has permission to lock",
        )
    return passed_line(name, f"on{default_note or ', but not used'}")


def _evaluate_lifecycle(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    """Report whether the store's lifecycle rules delete or archive backups earlier than retention would."""
    name = "lifecycle"
    if isinstance(facts.lifecycle, UnknownFact):
        return _unknown_fact_line(name, "the lifecycle rules", facts.lifecycle)
    rules = [rule for rule in facts.lifecycle if rule.applies_to(f"{expected.prefix}/")]
    if not rules:
        return passed_line(name, "no lifecycle rule removes backups")
    summary = ", ".join(rule.description for rule in rules)
    if risk := next(_lifecycle_risks(rules, expected), None):
        problem, remedy = risk
        return warning_line(name, f"{summary}: {problem}", remedy)
    conflicts_by_rule = {rule: _retention_conflicts(rule, expected) for rule in rules}
    early_rules = [rule for rule in rules if conflicts_by_rule[rule]]
    if not early_rules:
        return passed_line(name, f"{summary}: no earlier than retention would")
    remedy = (
        "set the rule to act later than retention, or remove the rule: it could delete the last good backup"
    )
    if all(rule.archive for rule in early_rules):
        remedy = (
            "an archived backup must be retrieved from the archive tier before a restore; keep the "
            "receipts (.json) readable"
        )
    conflicts = dict.fromkeys(chain.from_iterable(conflicts_by_rule.values()))
    return passed_line(name, f"{summary}, but {'; '.join(conflicts)}", remedy)


def _lifecycle_risks(rules: Sequence[ExpiryRule], expected: StoreExpectations) -> Iterator[tuple[str, str]]:
    """Yield a problem and its remedy for each way that the rules affect recent or pinned backups."""
    for rule in rules:
        if rule.date:
            yield "this affects even the newest backups", "use a number of days in the rule instead of a date"
        elif rule.archive and rule.days < _RECENT_DAYS:
            problem = "restoring a recent backup would have to wait for hours"
            yield problem, f"set the rule to archive after {_RECENT_DAYS} days or more"
        for backup in expected.pinned:
            until = backup.pinned_until
            if (
                until is not None
                and rule_deletes_before(rule, backup, until)
                and not can_exempt_pin(rule, until)
            ):
                yield f"this also affects the pinned backup {backup.key}", PIN_EXEMPTION_HINT


def _retention_conflicts(rule: ExpiryRule, expected: StoreExpectations) -> list[str]:
    """Return a message for each class of backups that retention keeps longer than this lifecycle rule."""
    retention = expected.retention
    classes: list[tuple[str, str, ClassPolicy | None]] = [("", CENTURY_PREFIX, retention)]
    if retention is not None and retention.pre_upgrade is not None:
        classes.append((f" of the class {PRE_UPGRADE_KIND}", f"{PRE_UPGRADE_KIND}-", retention.pre_upgrade))
    conflicts: list[str] = []
    for label, key_prefix, policy in classes:
        if not rule.applies_to(f"{expected.prefix}/{key_prefix}"):
            continue
        days = max_retention_days(policy)
        if days is None:
            conflicts.append(f"retention keeps backups{label} with no age limit")
        elif rule.days < days:
            conflicts.append(f"retention keeps backups{label} for {format_count(math.ceil(days), 'day')}")
    return conflicts


def max_retention_days(policy: ClassPolicy | None) -> float | None:
    """Return how many days the policy may keep a backup, or None if there is no limit."""
    if policy is None or not (policy.has_limit or policy.keep_rules):
        return None
    if policy.has_limit and policy.max_age is None:
        return None  # only maxCount: the age is unknown
    by_age = policy.max_age / timedelta(days=1) if policy.max_age is not None else 0.0
    return max([by_age, *(_DAYS_PER_PERIOD[rule] * count for rule, count, _ in policy.keep_rules)])


def _evaluate_upload_cleanup(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "uploads"
    if isinstance(facts.abandoned, UnknownFact):
        return _unknown_fact_line(name, "the rules for unfinished uploads", facts.abandoned)
    rule_days = [rule.days for rule in facts.abandoned if rule.applies_to(f"{expected.prefix}/")]
    if not rule_days:
        return passed_line(
            name, "no lifecycle rule removes unfinished uploads; each run removes those of its own cluster"
        )
    days = min(rule_days)
    message = f"unfinished uploads are removed after {format_count(days, 'day')}"
    if days * _SECONDS_PER_DAY < expected.deadline_seconds:
        return passed_line(
            name, message, "a run can take longer than that: set the rule to remove them later"
        )
    return passed_line(name, message)


def _evaluate_encryption(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "encryption"
    if expected.encryption:
        return passed_line(name, f"requested with each upload: {expected.encryption}")
    if isinstance(facts.encryption, UnknownFact):
        return _unknown_fact_line(name, "the encryption settings", facts.encryption)
    return passed_line(name, f"the store's default: {facts.encryption}" if facts.encryption else "none")


def _evaluate_space(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "space"
    if facts.free is None:
        return skipped_line(name, "the store does not report its free space")
    message = "; ".join(part for part in (f"{format_size(facts.free)} free", facts.access) if part)
    if facts.free < expected.largest_size:
        remedy = (
            f"the largest backup is {format_size(expected.largest_size)}: "
            "free up space, or keep fewer backups"
        )
        return passed_line(name, message, remedy)
    return passed_line(name, message)
