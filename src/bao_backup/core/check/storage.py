"""Compares the facts of a store with what backups need. Each fact becomes a line of a check."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from datetime import timedelta
from itertools import chain

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.expiry import SPARE_PINS, expires, spares
from bao_backup.core.catalog.names import PRE_UPGRADE_KIND
from bao_backup.core.catalog.retention_policy import ClassPolicy, RetentionPolicy
from bao_backup.core.check.report import CheckLine, failed, not_permitted, passed, skipped, warned
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.policies.lifecycle import CENTURY
from bao_backup.core.storage.facts import ExpiryRule, StoreFacts, UnknownFact
from bao_backup.core.text import count_in_words, size_in_words
from bao_backup.core.values import Value

#: The lines about facts, in order.
FACTS = ("versioning", "lock", "lifecycle", "uploads", "encryption", "space")
_DAY = 24 * 3600
#: Backups up to this age should be readable at once.
_RECENT_DAYS = 7
#: The maximum number of days for each unit of a keep rule.
_LENGTHS = {"hourly": 1 / 24, "daily": 1, "weekly": 7, "monthly": 31, "yearly": 366}


class StoreExpectations(Value, frozen=True, kw_only=True):
    """What the configuration expects of the store."""

    #: The folder of the backups.
    prefix: str
    retention: RetentionPolicy | None = None
    #: The days for which each object is locked. 0: no lock.
    lock_days: int = 0
    #: Whether the target says that the bucket's default locks objects.
    locked_by_default: bool = False
    #: The requested encryption of uploads. Empty: the store's default.
    encryption: str = ""
    #: A backup that was stored in the folder. Empty: none is known.
    earlier: str = ""
    #: The time limit of a run, in seconds.
    deadline_seconds: float = 0
    #: The size of the largest backup in bytes. 0: there is none.
    largest: int = 0
    #: The backups that are pinned now.
    pinned: tuple[StoredBackup, ...] = ()
    #: Whether the store told the lock of a new object. None: no object was written.
    lock_seen: bool | None = None
    #: Whether the identity deleted the probes, and so could prune.
    may_delete: bool = False


def judge_facts(facts: StoreFacts, expected: StoreExpectations) -> tuple[CheckLine, ...]:
    """A line for each fact."""
    return (
        _versioning(facts, expected),
        _unknown_lock(facts, expected) or _lock(facts, expected),
        _lifecycle(facts, expected),
        _uploads(facts, expected),
        _encryption(facts, expected),
        _space(facts, expected),
    )


def _unseen(name: str, what: str, why: UnknownFact) -> CheckLine:
    if why is UnknownFact.NOT_PERMITTED:
        return not_permitted(
            name,
            f"the identity may not see {what}",
            "only this check needs it; ask the owner of the store",
        )
    return skipped(name, f"the store does not tell {what}")


def _versioning(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "versioning"
    if isinstance(facts.versioning, UnknownFact):
        return _unseen(name, "whether it keeps old versions", facts.versioning)
    if not facts.versioning:
        return passed(name, "off: deleted objects are lost")
    stays = "on: dropped backups stay as old versions" if drops(expected.retention) else "on"
    remedy = (
        "let a rule of the store remove old versions after some days" if drops(expected.retention) else ""
    )
    return passed(name, stays, remedy)


def _unknown_lock(facts: StoreFacts, expected: StoreExpectations) -> CheckLine | None:
    """A warning if runs do not know the locks that the bucket sets by default."""
    if expected.lock_days:
        return None
    if expected.locked_by_default and expected.lock_seen is False:
        remedy = "give the bucket a default retention, and the identity the right s3:GetObjectRetention"
        return warned("lock", "s3.objectLock is set, but the probe has no known lock", remedy)
    if (
        not facts.locks_unreadable
        or facts.lock is False
        or not (expected.may_delete or drops(expected.retention))
    ):
        return None
    remedy = "allow the identity s3:GetObjectRetention, as bao-backup policy store prints it for retention"
    if facts.locks_expected or facts.lock_default:
        words = "the store locks objects, and the identity may not read locks: retention deletes nothing"
        return warned("lock", words, remedy)
    words = "the identity may not read locks: retention would hide a locked backup behind a delete marker"
    return warned("lock", words, remedy)


def _lock(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "lock"
    if isinstance(facts.lock, UnknownFact):
        line = _unseen(name, "whether objects can be locked", facts.lock)
        if not expected.lock_days:
            return line
        return not_permitted(name, line.words, "the first backup shows whether objectLock works there")
    if not facts.lock:
        if not expected.lock_days:
            return passed(name, "off: anybody with permission to delete can delete backups")
        why = f"objectLock asks for {count_in_words(expected.lock_days, 'day')}, and the store locks nothing"
        hint = "make a bucket with object lock, or take objectLock out of spec.backup.target"
        return failed(name, StorageError("look at the store's object lock", why, hint=hint))
    by_itself = f"; by itself the store locks each object: {facts.lock_default}" if facts.lock_default else ""
    if expected.lock_days:
        asked = f"on, and each backup is locked for {count_in_words(expected.lock_days, 'day')}"
        return passed(name, f"{asked}{by_itself}; the permission to lock is shown by the first backup")
    return passed(name, f"on{by_itself or ', and nothing asks for it'}")


def _lifecycle(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "lifecycle"
    if isinstance(facts.lifecycle, UnknownFact):
        return _unseen(name, "its rules for old objects", facts.lifecycle)
    concerned = [rule for rule in facts.lifecycle if rule.concerns(f"{expected.prefix}/")]
    if not concerned:
        return passed(name, "no rule of the store removes backups")
    told = ", ".join(rule.words for rule in concerned)
    if danger := next(_dangers(concerned, expected), None):
        return warned(name, f"{told}: {danger[0]}", danger[1])
    early = {rule: words for rule in concerned if (words := _too_early(rule, expected))}
    if not early:
        return passed(name, f"{told}: not before the retention does")
    remedy = "let the rule act later than the retention, or remove it: it may delete the last good backup"
    if all(rule.archive for rule in early):
        remedy = "an archived backup must be thawed before a restore; keep the receipts (.json) readable"
    return passed(name, f"{told}, and {'; '.join(dict.fromkeys(chain(*early.values())))}", remedy)


def _dangers(rules: Sequence[ExpiryRule], expected: StoreExpectations) -> Iterator[tuple[str, str]]:
    """What the rules do to the newest backups and to pinned ones, each with its remedy."""
    for rule in rules:
        if rule.date:
            yield "the age of a backup does not protect it", "give the rule a number of days instead"
        elif rule.archive and rule.days < _RECENT_DAYS:
            hours = "a restore of a recent backup has to wait for hours"
            yield hours, f"let the rule archive after {_RECENT_DAYS} days or later"
        for backup in expected.pinned:
            until = backup.pinned_until
            if until is not None and expires(rule, backup, until) and not spares(rule, until):
                yield f"the pin of {backup.key} does not protect it", SPARE_PINS


def _too_early(rule: ExpiryRule, expected: StoreExpectations) -> list[str]:
    """The backups that a rule of the store deletes before the policy does, for each class."""
    retention = expected.retention
    classes: list[tuple[str, str, ClassPolicy | None]] = [("", CENTURY, retention)]
    if retention is not None and retention.pre_upgrade is not None:
        classes.append((f" of the class {PRE_UPGRADE_KIND}", f"{PRE_UPGRADE_KIND}-", retention.pre_upgrade))
    found: list[str] = []
    for whose, beginning, policy in classes:
        if not rule.concerns(f"{expected.prefix}/{beginning}"):
            continue
        kept = kept_days(policy)
        if kept is None:
            found.append(f"backups{whose} are to be kept without a limit of age")
        elif rule.days < kept:
            found.append(f"backups{whose} are to be kept for {count_in_words(math.ceil(kept), 'day')}")
    return found


def kept_days(policy: ClassPolicy | None) -> float | None:
    """How many days the policy may keep a backup. None: no limit."""
    if policy is None or not (policy.has_limit or policy.keep_rules):
        return None
    if policy.has_limit and policy.max_age is None:
        return None  # only maxCount: the age is unknown
    by_age = policy.max_age / timedelta(days=1) if policy.max_age is not None else 0.0
    return max([by_age, *(_LENGTHS[rule] * count for rule, count, _ in policy.keep_rules)])


def _uploads(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "uploads"
    if isinstance(facts.abandoned, UnknownFact):
        return _unseen(name, "its rules for unfinished uploads", facts.abandoned)
    concerned = [rule.days for rule in facts.abandoned if rule.concerns(f"{expected.prefix}/")]
    if not concerned:
        return passed(name, "no rule removes unfinished uploads: each run removes those of its own cluster")
    days = min(concerned)
    words = f"unfinished uploads are removed after {count_in_words(days, 'day')}"
    if days * _DAY < expected.deadline_seconds:
        return passed(name, words, "a run may take longer: let the rule remove them later")
    return passed(name, words)


def _encryption(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "encryption"
    if expected.encryption:
        return passed(name, f"requested with each upload: {expected.encryption}")
    if isinstance(facts.encryption, UnknownFact):
        return _unseen(name, "how it encrypts", facts.encryption)
    return passed(name, f"by the store itself: {facts.encryption}" if facts.encryption else "none")


def _space(facts: StoreFacts, expected: StoreExpectations) -> CheckLine:
    name = "space"
    if facts.free is None:
        return skipped(name, "the store does not tell how much is free")
    words = "; ".join(part for part in (f"{size_in_words(facts.free)} are free", facts.access) if part)
    if facts.free < expected.largest:
        needed = f"the largest backup has {size_in_words(expected.largest)}: free space, or keep fewer"
        return passed(name, words, needed)
    return passed(name, words)


def drops(retention: RetentionPolicy | None) -> bool:
    """Whether the policy ever drops a backup."""
    if retention is None:
        return False
    policies = (retention, retention.pre_upgrade)
    return any(policy is not None and (policy.has_limit or policy.keep_rules) for policy in policies)
