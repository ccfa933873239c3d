"""Compares a store's settings with what backups need. Each setting becomes a check line."""

import math
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta

from msgspec import field

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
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
from bao_backup.core.retention.holds import can_exempt_pin, pin_exemption_hint
from bao_backup.core.retention.policy import KEEP_PERIODS, ClassPolicy, RetentionPolicy, deletes_backups
from bao_backup.core.storage.facts import (
    EXPIRY_TAG,
    NO_DEFAULT_LOCK,
    NO_DEFAULT_LOCK_HINT,
    ExpiryRule,
    StoreFacts,
    UnknownFact,
)
from bao_backup.core.values import Value

#: The names of the lines that `evaluate_store_facts` returns, in order.
FACT_LINE_NAMES = ("versioning", "lock", "lifecycle", "uploads", "encryption", "space")
_SECONDS_PER_DAY = 24 * 3600
#: Backups up to this age should be readable immediately.
_RECENT_DAYS = 7
_CONFLICT_REMEDY = "set the rule to act later than retention, or remove the rule"


class StoreExpectations(Value, frozen=True, kw_only=True):
    """What the configuration expects of the store."""

    #: The folder of the backups.
    prefix: str
    retention: RetentionPolicy | None = None
    #: The average time between two backups. Zero: unknown.
    backup_interval: timedelta = timedelta()
    #: Whether other credentials apply the retention.
    has_prune_secret: bool = False
    #: Whether credentials decide who may delete. In a folder, file permissions do.
    uses_credentials: bool = True
    #: The days for which each object is locked. 0: no lock.
    lock_days: int = 0
    #: Whether the target says that the bucket's default locks objects.
    locked_by_default: bool = False
    #: The requested encryption of uploads. Empty: the store's default.
    encryption: str = ""
    #: The tags that the target gives its objects.
    tags: dict[str, str] = field(default_factory=dict)
    #: Whether the store exempts objects by a hold, instead of `EXPIRY_TAG`.
    exempts_by_hold: bool = False
    #: A backup that was stored in the folder. Empty: none is known.
    known_backup: str = ""
    #: The time limit of a run, in seconds.
    deadline_seconds: float = 0
    #: The size of the largest backup in bytes. 0: there is none.
    largest_size: int = 0
    #: The backups that are pinned now.
    pinned: tuple[StoredBackup, ...] = ()
    #: The key of one of them that a lifecycle rule may delete.
    threatened_pin: str | None = None
    #: The folder's backups, for comparing lifecycle rules with `keepBefore`.
    backups: tuple[StoredBackup, ...] = ()
    #: Whether the store reported a lock on a new object. None: no object was written.
    lock_seen: bool | None = None
    #: Whether the identity deleted the probes, and so could prune.
    may_delete: bool = False

    @property
    def has_expiry_tag(self) -> bool:
        """Whether the target's objects get `EXPIRY_TAG`."""
        return EXPIRY_TAG in self.tags

    @property
    def must_delete(self) -> bool:
        """Whether the identity has to delete backups, to apply the retention."""
        return deletes_backups(self.retention) and not self.has_prune_secret


def evaluate_store_facts(facts: StoreFacts, expected: StoreExpectations) -> tuple[CheckLine, ...]:
    """Return a line for each of `FACT_LINE_NAMES`."""
    return (
        _evaluate_versioning(facts, expected),
        _default_lock_problem(facts, expected) or _evaluate_lock(facts, expected),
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
        words = "off" if facts.soft_deletes_by_default else "off: deleted objects cannot be recovered"
        return passed_line(name, words)
    if not deletes_backups(expected.retention):
        return passed_line(name, "on")
    if f"{expected.prefix}/{CENTURY_PREFIX}".startswith(facts.version_expiry_prefixes):
        return passed_line(name, "on, and a lifecycle rule removes old versions")
    remedy = "make sure that a lifecycle rule removes old versions and, on S3, expired delete markers"
    return passed_line(name, "on: deleted backups remain as old versions", remedy)


def _default_lock_problem(facts: StoreFacts, expected: StoreExpectations) -> CheckLine | None:
    """Return a line if the declared default lock is missing, or runs cannot see the bucket's locks."""
    if expected.lock_days:
        return None
    if expected.locked_by_default and expected.lock_seen is False:
        if facts.lacks_default_lock:
            error = StorageError("use object lock", NO_DEFAULT_LOCK, hint=NO_DEFAULT_LOCK_HINT)
            return failed_line("lock", error)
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
    if any(rule.archive for rule in rules):
        remedy = (
            "an archived backup must be retrieved from the archive tier before a restore; keep the "
            "receipts (.json) readable"
        )
        return passed_line(name, summary, remedy)
    if not max_retention_days(expected.retention, expected.backup_interval):
        remedy = "prefer a retention policy with an age limit: the rule could delete the last good backup"
        return passed_line(name, f"{summary}, but retention keeps backups with no age limit", remedy)
    return passed_line(name, f"{summary}: no earlier than retention would")


def _lifecycle_risks(rules: Sequence[ExpiryRule], expected: StoreExpectations) -> Iterator[tuple[str, str]]:
    """Yield a problem and its remedy for each way that the rules affect recent, kept or pinned backups."""
    for rule in rules:
        if rule.date:
            yield "this affects even the newest backups", "use a number of days in the rule instead of a date"
        elif rule.archive and rule.days < _RECENT_DAYS:
            problem = "restoring a recent backup would have to wait for hours"
            yield problem, f"set the rule to archive after {_RECENT_DAYS} days or more"
    if expected.threatened_pin:
        yield f"this also affects the pinned backup {expected.threatened_pin}", pin_exemption_hint()
    for rule in rules:
        for conflict in _retention_conflicts(rule, expected):
            yield conflict, _CONFLICT_REMEDY


def may_need_exemptions(facts: StoreFacts, expected: StoreExpectations) -> bool:
    """Whether a rule exists that pins can be exempted from. If that is unknown, the target's tag decides."""
    if isinstance(facts.lifecycle, UnknownFact):
        return expected.has_expiry_tag
    return any(
        rule.applies_to(f"{expected.prefix}/") and not rule.archive and can_exempt_pin(rule, FOREVER)
        for rule in facts.lifecycle
    )


def describe_lifecycle_conflicts(
    facts: StoreFacts, expected: StoreExpectations, tags: Mapping[str, str]
) -> Iterator[str]:
    """Yield a warning wherever a lifecycle rule deletes what retention keeps, if it is known.

    `tags` are those of the backups. A rule for other tags is somebody else's.
    """
    if isinstance(facts.lifecycle, UnknownFact):
        return
    for rule in facts.lifecycle:
        if not rule.tags <= tags.items():
            continue
        for conflict in _retention_conflicts(rule, expected):
            yield f"in the store's lifecycle rules, {rule.description}, but {conflict}: {_CONFLICT_REMEDY}"


def _retention_conflicts(rule: ExpiryRule, expected: StoreExpectations) -> Iterator[str]:
    """Yield a message for each class of backups that the rule deletes earlier than retention would."""
    retention = expected.retention or RetentionPolicy()
    # Upgrades follow no schedule.
    classes = (
        ("", CENTURY_PREFIX, max_retention_days(retention, expected.backup_interval)),
        (
            f" of the class {PRE_UPGRADE_KIND}",
            f"{PRE_UPGRADE_KIND}-",
            max_retention_days(retention.pre_upgrade),
        ),
    )
    for label, key_prefix, days in classes:
        if not rule.archive and rule.days < days and rule.applies_to(f"{expected.prefix}/{key_prefix}"):
            yield f"retention keeps backups{label} for {format_count(days, 'day')}"
    earlier = (backup for backup in expected.backups if retention.keeps_forever(backup.taken))
    if not rule.archive and any(rule.applies_to(backup.key) for backup in earlier):
        yield "retention keeps the backups from before keepBefore forever"


def max_retention_days(policy: ClassPolicy | None, interval: timedelta = timedelta()) -> int:
    """Return for how many days the policy's rules keep a backup. 0: there is no rule, or that is unknown.

    `interval` is the time between two backups, or zero if it is unknown.
    """
    if policy is None:
        return 0
    day = timedelta(days=1)
    interval_days = interval / day
    by_count = round(policy.max_count * interval_days)
    by_age = math.ceil((policy.max_age or timedelta()) / day)
    # The oldest period's backup is its last one, and stays until the first backup of a new period.
    by_keep_rules = (
        max(
            (count - 1) * KEEP_PERIODS[rule].days + interval_days, max(count, policy.min_keep) * interval_days
        )
        for rule, count, _ in policy.keep_rules
    )
    by_limits = min(filter(None, (by_count, by_age)), default=0)
    return round(max((by_limits, *by_keep_rules)))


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
    return passed_line(name, f"the bucket's own encryption: {facts.encryption or 'none'}")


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
