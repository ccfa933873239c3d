"""Decides which backups to keep: (backups, policy, now) -> a plan with the reason for each backup.

The rules, in this order, separately for each class of backups (ordinary and `pre-upgrade-`):

1. A policy without any limit or keep rule keeps everything.
2. Counts are of good backups: those with a receipt, without a doubt about it. A good one is kept when it is
   - one of the newest `min_keep` (at least the newest good one, whatever the policy says), or
   - within every limit that is set (`max_count` and `max_age` act together), or
   - the newest of its hour, day, week, month or year, for the newest `keep_...` of these that have
     a backup. Keep rules add to what the limits keep, and take nothing away.
3. Any other backup (unproven or doubtful) is dropped only by `max_age`, never under 24 hours old (by its slot
   and by its modification time), and never while fewer than `min_keep` good ones exist. It also stays if a
   keep rule needs a backup of its hour, day, ..., and there is no good one: receipts get lost, or are not
   copied. The receipt of a lost backup is also dropped once rule 2 would drop the backup if no backup were
   lost. A lost backup never displaces one that has a snapshot.
4. A backup dated in the future is kept and not counted: a clock that was wrong once must not displace current
   backups. The same goes for a doubt with `keep`, and for a damaged backup: anyone with write access to the
   bucket can mark a backup as damaged, and that must not make retention drop it.
5. A pinned or locked backup stays until its pin or lock expires. A backup with a companion object of an
   unknown kind stays, too: a later version may have new kinds of holds.
6. While a backup is marked `shrunk`, no older one is dropped. While one is marked `forked`, none is.
7. A relayed backup, which came unsigned from a fallback target, counts only for itself: good backups may
   displace it, but it displaces none, not even another relayed one.
8. A class that the policy does not name is neither counted nor dropped. No policy can name `pre-restore`.
9. A backup from before `keep_before` stays, whatever its class and its state.

Hours, days, ISO weeks, months and years are those of the policy's time zone. Foreign objects never get here.

Names and times alone justify no deletion: `Plan.evidence` lists the backups whose receipts must be read
first. `flows.retention.plan` reads them, and plans again with the resulting `doubts`.

Reading hundreds of receipts costs too much for a single deletion, so `count_deferred_deletions` lets a backup
or a copy leave its deletions to a later run. Deferring only keeps more, so it may rely on names alone.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from types import MappingProxyType

from msgspec.structs import replace

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.doubts import Doubt
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import PRE_UPGRADE_KIND, plain_key
from bao_backup.core.errors.base import InternalError
from bao_backup.core.formatting import format_time
from bao_backup.core.retention.holds import describe_mark, is_held_by, marked_backups
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.values import Value

#: A new backup may wait this long for its receipt.
UNPROVEN_GRACE_PERIOD = timedelta(hours=24)

#: A run reads this many receipts even for a single deletion.
RECEIPT_READ_ALLOWANCE = 200
#: Beyond that, one deletion is worth this many receipts.
READS_PER_DELETION = 50
#: With only one backup in this period, runs are too rare for their reads to matter, and nothing is deferred.
FREQUENT_RUNS_PERIOD = timedelta(days=1)


class RetentionDecision(Value, frozen=True, kw_only=True):
    """The decision about one backup."""

    backup: StoredBackup
    keep: bool
    #: The human-readable reason, e.g. "weekly for 2026-W47".
    why: str
    #: Whether the backup has a receipt and counts as good.
    counted: bool = False
    #: Whether this backup justifies the deletion of others.
    justifies: bool = False
    #: If no rule will ever delete the backup: the options of `discard --good` that select it, if any do.
    discard: tuple[str, ...] = ()


class Plan(Value, frozen=True, kw_only=True):
    """The decisions about all backups, newest first."""

    decisions: tuple[RetentionDecision, ...]
    #: The time of the plan. None if it does not matter.
    made: datetime | None = None
    #: The time zone of its hours, days, weeks, months and years.
    time_zone: str = "UTC"

    @property
    def kept(self) -> tuple[RetentionDecision, ...]:
        """The decisions to keep a backup."""
        return tuple(decision for decision in self.decisions if decision.keep)

    @property
    def dropped(self) -> tuple[RetentionDecision, ...]:
        """The decisions to delete, oldest first, so that an interrupted prune keeps the newest backups."""
        return tuple(decision for decision in reversed(self.decisions) if not decision.keep)

    @property
    def evidence(self) -> tuple[str, ...]:
        """Keys of the backups whose receipts must be read before the deletions. Empty without deletions."""
        if not self.dropped:
            return ()
        return tuple(
            decision.backup.key
            for decision in self.decisions
            if decision.justifies or (not decision.keep and (decision.counted or decision.backup.lost))
        )


_NO_DOUBTS: Mapping[str, Doubt] = MappingProxyType({})


def plan_retention(
    backups: Sequence[StoredBackup],
    policy: RetentionPolicy,
    now: datetime,
    doubts: Mapping[str, Doubt] = _NO_DOUBTS,
) -> Plan:
    """Decide whether to keep each backup. The order of `backups` does not matter. Nothing is deleted here.

    `doubts` maps the keys of backups with a receipt to the reason why they do not count.
    """
    if now.tzinfo is None:
        raise InternalError("plan retention", "the time has no time zone")
    ordered = sorted(backups, key=age_sort_key, reverse=True)
    classes = policies_by_class(policy)
    decisions: list[RetentionDecision] = []
    for kind in sorted({backup.kind for backup in ordered}):
        class_backups = [backup for backup in ordered if backup.kind == kind]
        decisions += _plan_class(class_backups, classes.get(kind), now, doubts)
    decisions = [_keep_if_earlier(decision, policy) for decision in decisions]
    decisions = [_keep_if_pinned(decision, now) for decision in decisions]
    decisions = [_keep_if_locked(decision, policy.locked_for, now) for decision in decisions]
    decisions = [_keep_if_unknown_companion(decision) for decision in decisions]
    if marked := marked_backups(ordered, now):
        decisions = [_keep_if_held(marked, decision) for decision in decisions]
    decisions.sort(key=lambda decision: age_sort_key(decision.backup), reverse=True)
    return Plan(decisions=tuple(decisions), made=now, time_zone=policy.time_zone)


def spare_backup(plan: Plan, key: str) -> Plan:
    """Return the plan, changed to keep the backup `key` that this run has just created or copied.

    Within one second, backups are ordered by the store's times, and those may be wrong.
    """
    decisions = (
        _keep(decision.backup, f"created by this run, otherwise: {decision.why}")
        if plain_key(decision.backup.key) == plain_key(key) and not decision.keep
        else decision
        for decision in plan.decisions
    )
    return replace(plan, decisions=tuple(decisions))


def depends_on_time(plan: Plan, policy: RetentionPolicy) -> bool:
    """Whether a wrong clock may have caused a deletion, through an age limit or a pin's expiry.

    Object locks do not matter here: the store itself enforces them.
    """
    age_limited_kinds = {
        kind
        for kind, rules in policies_by_class(policy).items()
        if rules is not None and rules.max_age is not None
    }
    dropped = [decision.backup for decision in plan.dropped]
    return any(backup.kind in age_limited_kinds or backup.pinned_until is not None for backup in dropped)


def policies_by_class(policy: RetentionPolicy) -> dict[str, ClassPolicy | None]:
    """Map each backup class that a policy can name to its rules."""
    return {"": policy, PRE_UPGRADE_KIND: policy.pre_upgrade}


def _keep_if_earlier(decision: RetentionDecision, policy: RetentionPolicy) -> RetentionDecision:
    """Turn a decision to delete into one to keep, if the backup is from before `keep_before`."""
    if decision.keep or not policy.keeps_forever(decision.backup.taken):
        return decision
    return _keep(decision.backup, f"from before {format_time(policy.keep_before)} (keepBefore)")


def _keep_if_pinned(decision: RetentionDecision, now: datetime) -> RetentionDecision:
    """Turn a decision to delete into one to keep, if the backup has a pin that has not expired."""
    until = decision.backup.pinned_until
    if decision.keep or until is None or until <= now:
        return decision
    expiry = "" if until == FOREVER else f" until {until:%Y-%m-%d %H:%M:%S} UTC"
    return _keep(decision.backup, f"pinned{expiry}, then: {decision.why}")


def _keep_if_unknown_companion(decision: RetentionDecision) -> RetentionDecision:
    """Turn a decision to delete into one to keep, if the backup has an attestation of an unknown kind.

    A later version may have written it as a new kind of hold.
    """
    if decision.keep or not decision.backup.unknown:
        return decision
    name = decision.backup.unknown[0].rpartition("/")[2]
    return _keep(decision.backup, f"this release does not recognise {name}, otherwise: {decision.why}")


def _keep_if_held(marked: Sequence[StoredBackup], decision: RetentionDecision) -> RetentionDecision:
    """Turn a decision to delete into one to keep, if a mark on one of `marked` protects the backup."""
    if decision.keep:
        return decision
    holder = next((backup for backup in marked if is_held_by(backup, decision.backup)), None)
    if holder is None:
        return decision
    return _keep(decision.backup, f"{describe_mark(holder)} (bao-backup accept), then: {decision.why}")


def _keep_if_locked(
    decision: RetentionDecision, locked_for: timedelta | None, now: datetime
) -> RetentionDecision:
    """Keep a backup until its lock expires: the store would refuse to delete it, or only hide it.

    The lock starts with the upload, and the object's modification time is never earlier.
    """
    until = None if locked_for is None else decision.backup.modified + locked_for
    if decision.keep or until is None or until <= now:
        return decision
    return _keep(decision.backup, f"locked until {until:%Y-%m-%d %H:%M:%S} UTC, then: {decision.why}")


def _plan_class(
    backups: Sequence[StoredBackup],
    policy: ClassPolicy | None,
    now: datetime,
    doubts: Mapping[str, Doubt],
) -> list[RetentionDecision]:
    """Apply the limits and keep rules to the backups of one class, which are newest first."""
    if policy is None:
        return [
            _keep(backup, f"the policy has no rule for the {backup.kind} class", ("--class", backup.kind))
            for backup in backups
        ]
    if not policy.has_limit and not policy.keep_rules:
        return [_keep(backup, "the policy has no rule") for backup in backups]
    candidates = [backup for backup in backups if backup.taken <= now and backup.key not in doubts]
    countable = [backup for backup in candidates if backup.good]
    good = [backup for backup in countable if not backup.relayed]
    countable_keys = {backup.key for backup in countable}
    decisions = _decide_all_good(good, policy, now)
    decisions += [_decide_relayed(backup, good, policy, now) for backup in countable if backup.relayed]
    uncounted = [
        _decide_uncounted(backup, doubts.get(backup.key), policy, now, len(good))
        for backup in backups
        if backup.key not in countable_keys
    ]
    # The good backups go first, so that an uncounted one fills only a bucket that has no good one.
    too_old = [decision.backup for decision in uncounted if not decision.keep and not decision.backup.lost]
    substitute_reasons = _keep_rule_reasons([*good, *too_old], policy)
    lost_decisions = _decide_lost(
        [backup for backup in candidates if backup.lost and not backup.misdated], good, policy, now
    )
    for decision in uncounted:
        if reasons := ", ".join(substitute_reasons.get(decision.backup.key, ())):
            decisions.append(_keep(decision.backup, f"{reasons}, though {decision.why}"))
        else:
            decisions.append(lost_decisions.get(decision.backup.key, decision) if decision.keep else decision)
    return decisions


def _decide_lost(
    lost: Sequence[StoredBackup], good: Sequence[StoredBackup], policy: ClassPolicy, now: datetime
) -> dict[str, RetentionDecision]:
    """Decide about the `lost` backups as if they were good. Returns the decisions by key.

    The receipt stays, and raises an alarm, only while the policy asks for the backup.
    """
    if not lost:
        return {}
    ranked = sorted((*good, *lost), key=age_sort_key, reverse=True)
    return {
        decision.backup.key: RetentionDecision(
            backup=decision.backup, keep=decision.keep, why=f"lost; if it were good: {decision.why}"
        )
        for decision in _decide_all_good(ranked, policy, now)
        if decision.backup.lost
    }


def _decide_all_good(
    good: Sequence[StoredBackup], policy: ClassPolicy, now: datetime
) -> list[RetentionDecision]:
    """Decide about the good backups of one class, which are newest first."""
    rule_reasons = _keep_rule_reasons(good, policy)
    return [
        _decide_good(backup, rank, rule_reasons[backup.key], policy, now) for rank, backup in enumerate(good)
    ]


def _keep_rule_reasons(backups: Sequence[StoredBackup], policy: ClassPolicy) -> dict[str, list[str]]:
    """Map each backup's key to the keep rules that select it, such as "weekly for 2026-W47".

    A rule divides time into buckets (hours, days, weeks, ...), and keeps one backup in each of its newest
    buckets. Within a bucket, the backup that comes first in `backups` is selected.
    """
    rule_reasons: dict[str, list[str]] = {backup.key: [] for backup in backups}
    zone = _load_time_zone(policy.time_zone)
    for name, count, bucket_name in policy.keep_rules:
        first_in_bucket: dict[str, str] = {}
        for backup in backups:
            first_in_bucket.setdefault(bucket_name(backup.taken.astimezone(zone)), backup.key)
        for bucket in sorted(first_in_bucket, reverse=True)[:count]:
            rule_reasons[first_in_bucket[bucket]].append(f"{name} for {bucket}")
    return rule_reasons


def _load_time_zone(name: str) -> tzinfo:
    if name == "UTC":
        return UTC
    from zoneinfo import ZoneInfo  # noqa: PLC0415 - most runs start without it

    return ZoneInfo(name)


def _decide_good(
    backup: StoredBackup, rank: int, rule_reasons: Sequence[str], policy: ClassPolicy, now: datetime
) -> RetentionDecision:
    """Decide whether to keep a good backup. `rank` is the number of newer good backups."""
    within, exceeded = _check_limits(backup, rank, policy, now)
    reasons = ["newest good backup"] if rank == 0 else []
    if policy.has_limit and not exceeded:
        reasons += within
    reasons += rule_reasons
    if not reasons and rank < policy.min_keep:
        reasons = [f"one of the newest {policy.min_keep} good ones (minKeep)"]
    if reasons:
        justifies = bool(rule_reasons) or rank < max(policy.max_count, policy.min_keep, 1)
        why = ", ".join(reasons)
        return RetentionDecision(backup=backup, keep=True, why=why, counted=True, justifies=justifies)
    why = ", ".join(exceeded) or "no rule keeps it"
    return RetentionDecision(backup=backup, keep=False, why=why, counted=True)


def _decide_relayed(
    backup: StoredBackup, good: Sequence[StoredBackup], policy: ClassPolicy, now: datetime
) -> RetentionDecision:
    """Decide whether to keep a relayed backup, which came unsigned from a fallback target.

    The backup is ranked only against `good`, the target's other good backups without relayed ones, newest
    first. It never justifies the deletion of another backup.
    """
    newer = [other for other in good if age_sort_key(other) > age_sort_key(backup)]
    # Older backups cannot displace it in any rule.
    reasons = _keep_rule_reasons([*newer, backup], policy)[backup.key]
    decision = _decide_good(backup, len(newer), reasons, policy, now)
    return replace(decision, why=f"{decision.why} (from a fallback target, unsigned)", justifies=False)


def _check_limits(
    backup: StoredBackup, rank: int, policy: ClassPolicy, now: datetime
) -> tuple[list[str], list[str]]:
    """Return descriptions of the limits that the backup is within, and of those that it exceeds."""
    within = []
    exceeded = []
    if policy.max_count > 0 and rank < policy.max_count:
        within.append(f"within the newest {policy.max_count}")
    elif policy.max_count > 0:
        exceeded.append(f"not among the newest {policy.max_count}")
    if policy.max_age is not None:
        age = format_duration(policy.max_age)
        if now - backup.taken <= policy.max_age:
            within.append(f"not older than {age}")
        else:
            exceeded.append(f"older than {age}")
    return within, exceeded


def _decide_uncounted(
    backup: StoredBackup, doubt: Doubt | None, policy: ClassPolicy, now: datetime, good_count: int
) -> RetentionDecision:
    """Decide whether to keep a backup that does not count as good."""
    if backup.damaged:
        doubt = Doubt(why="damaged: verify it again, or discard it", keep=True)
    elif doubt is None and backup.taken > now:
        doubt = Doubt(why="dated in the future", keep=True)
    doubt = doubt or Doubt(why=_describe_uncounted(backup))
    state = doubt.why
    if doubt.keep or backup.taken > now:
        return _keep(backup, state, doubt.discard)
    age = now - max(backup.taken, backup.modified)
    if policy.max_age is None:
        return _keep(backup, f"{state}, and only maxAge drops these", doubt.discard)
    if age <= UNPROVEN_GRACE_PERIOD:
        return _keep(backup, f"{state}, and younger than 24h")
    if age <= policy.max_age:
        return _keep(backup, f"{state}, and not older than {format_duration(policy.max_age)}")
    needed = max(policy.min_keep, 1)
    if good_count < needed:
        return _keep(backup, f"{state}, and fewer than {needed} good ones (minKeep)")
    return RetentionDecision(
        backup=backup, keep=False, why=f"{state}, and older than {format_duration(policy.max_age)}"
    )


def _describe_uncounted(backup: StoredBackup) -> str:
    if backup.lost:
        return "lost"
    return "dated after it was stored" if backup.proven else "unproven"


def _keep(backup: StoredBackup, why: str, discard: tuple[str, ...] = ()) -> RetentionDecision:
    return RetentionDecision(backup=backup, keep=True, why=why, discard=discard)


def count_deferred_deletions(backups: Sequence[StoredBackup], policy: RetentionPolicy, now: datetime) -> int:
    """Return how many deletions can be left to a later run. 0 means that the policy must be applied now.

    Before deleting anything, a prune reads the receipts of the backups that justify the deletion. If there
    are hundreds of these, a few deletions are not worth the reads, and wait until more are due.

    A backup older than `max_age` is never deferred: somebody may have promised that such data is gone.
    """
    if len(backups) <= RECEIPT_READ_ALLOWANCE:
        return 0
    plan = plan_retention(backups, policy, now)
    classes = policies_by_class(policy)
    dropped = [decision.backup for decision in plan.dropped]
    max_ages = {kind: rules.max_age for kind, rules in classes.items() if rules and rules.max_age is not None}
    if any(backup.kind in max_ages and now - backup.taken > max_ages[backup.kind] for backup in dropped):
        return 0
    receipt_reads = sum(decision.justifies for decision in plan.kept)
    recent_count = sum(
        decision.counted and now - decision.backup.taken < FREQUENT_RUNS_PERIOD for decision in plan.kept
    )
    is_costly = receipt_reads > RECEIPT_READ_ALLOWANCE and recent_count > 1
    return len(dropped) if is_costly and len(dropped) < receipt_reads // READS_PER_DELETION else 0
