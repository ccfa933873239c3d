"""Decides which backups to keep: (backups, policy, now) -> a plan with the reason for each backup.

The rules, in this order, separately for each class of backups (ordinary and `pre-upgrade-`):

1. A policy without any limit or keep rule keeps everything.
2. Counts are of good backups: those with a receipt, without a doubt about it. A good one is kept when it is
   - one of the newest `min_keep` (at least the newest good one, whatever the policy says), or
   - within every limit that is set (`max_count` and `max_age` act together), or
   - the newest of its hour, day, week, month or year, for the newest `keep_...` of these that have
     a backup. Keep rules add to what the limits keep, and take nothing away.
3. Another one (unproven, or doubtful) is dropped only by `max_age`, never under 24 hours old (by its slot and
   by when it was stored), and never while fewer than `min_keep` good ones exist. It also stays if a keep rule
   wants a backup of its hour, day, ..., and there is no good one: receipts get lost, or are not copied.
4. One that is dated in the future is kept and not counted: a clock that was wrong once must not
   push out the backups of today. The same goes for a doubt that says to keep it, and for a damaged one:
   anyone who may write to the bucket may say that a backup is damaged, and must not make retention drop it.
5. One that somebody pinned stays until its pin ends, and one that is locked until its lock ends. So does one
   with an object of an unknown kind beside it: a later version may hold backups in a new way.
6. While a backup is marked because it holds far less than the one before it, no older one is dropped. While
   one is marked as a fork, none is.
7. One that came unsigned from a fallback target counts for itself alone: the good ones may push it out, but
   it pushes out none, not even another one of its kind.
8. A class that the policy does not name is neither counted nor dropped; none can name `pre-restore`.

Hours, days, ISO weeks, months and years are those of the policy's time zone. A name that is not ours is never
here.

Names and times alone justify no deletion: `Plan.evidence` names the backups whose receipts have to be read
first. What they show comes back as `doubts`, and the plan is made again (`flows.retention.plan`).

Decides whether a backup run leaves its deletions to a later run.

Before any deletion, the receipts of the kept backups are read. With hundreds of them, that is too much for a
single deletion. Waiting only keeps more, so it may rest on names alone.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from types import MappingProxyType

from msgspec.structs import replace

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.doubts import Doubt
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.names import KINDS_BY_NAME, PRE_UPGRADE_KIND, plain_key
from bao_backup.core.errors.base import InternalError
from bao_backup.core.retention.holds import describe_mark, is_held_by, marked_backups
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.values import Value

#: A new backup may wait this long for its receipt.
YOUNGEST_UNPROVEN = timedelta(hours=24)

#: A run reads this many receipts even for a single deletion.
ALWAYS_READ = 200
#: Beyond that, one deletion is worth this many receipts.
READS_PER_DELETION = 50
#: Fewer backups wait than were taken in this time. With a run a day, none does.
LONGEST_WAIT = timedelta(days=1)


class RetentionDecision(Value, frozen=True, kw_only=True):
    """The decision about one backup."""

    backup: StoredBackup
    keep: bool
    #: The reason for people, e.g. "weekly for 2026-W47".
    why: str
    #: Whether the backup has a receipt and counts as good.
    counted: bool = False
    #: Whether this backup justifies the deletion of others.
    justifies: bool = False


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
            each.backup.key for each in self.decisions if each.counted and (each.justifies or not each.keep)
        )


_NO_DOUBTS: Mapping[str, Doubt] = MappingProxyType({})


def plan_retention(
    backups: Sequence[StoredBackup],
    policy: RetentionPolicy,
    now: datetime,
    doubts: Mapping[str, Doubt] = _NO_DOUBTS,
) -> Plan:
    """Decide about each backup. The order of `backups` does not matter. Nothing is deleted here.

    `doubts` has the doubts about backups with a receipt, by key.
    """
    if now.tzinfo is None:
        raise InternalError("plan retention", "the time has no time zone")
    ordered = sorted(backups, key=age_order, reverse=True)
    classes = classes_of(policy)
    decisions: list[RetentionDecision] = []
    for kind in sorted({backup.kind for backup in ordered}):
        of_kind = [backup for backup in ordered if backup.kind == kind]
        decisions += _plan_class(of_kind, classes.get(kind), now, doubts)
    decisions = [_unless_locked(_unless_pinned(each, now), policy.locked_for, now) for each in decisions]
    decisions = [_unless_unknown(each) for each in decisions]
    if marked := marked_backups(ordered, now):
        decisions = [_unless_held(marked, decision) for decision in decisions]
    decisions.sort(key=lambda decision: age_order(decision.backup), reverse=True)
    return Plan(decisions=tuple(decisions), made=now, time_zone=policy.time_zone)


def sparing(plan: Plan, key: str) -> Plan:
    """The plan without the deletion of the backup that a run has just made or copied.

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
    """Whether a wrong clock may have caused a deletion: by a limit of age, or by the end of a pin.

    An object lock is none of these: the store itself enforces it.
    """
    aged = {
        kind for kind, each in classes_of(policy).items() if each is not None and each.max_age is not None
    }
    dropped = [decision.backup for decision in plan.dropped]
    return any(backup.kind in aged or backup.pinned_until is not None for backup in dropped)


def classes_of(policy: RetentionPolicy) -> dict[str, ClassPolicy | None]:
    """The rules of each class of backups that a policy can name."""
    return {"": policy, PRE_UPGRADE_KIND: policy.pre_upgrade}


def _unless_pinned(decision: RetentionDecision, now: datetime) -> RetentionDecision:
    until = decision.backup.pinned_until
    if decision.keep or until is None or until <= now:
        return decision
    when = "" if until == FOREVER else f" until {until:%Y-%m-%d %H:%M:%S} UTC"
    return _keep(decision.backup, f"pinned{when}, then: {decision.why}")


def _unless_unknown(decision: RetentionDecision) -> RetentionDecision:
    if decision.keep or not decision.backup.unknown:
        return decision
    name = decision.backup.unknown[0].rpartition("/")[2]
    return _keep(decision.backup, f"this release does not recognise {name}, otherwise: {decision.why}")


def _unless_held(marked: Sequence[StoredBackup], decision: RetentionDecision) -> RetentionDecision:
    """Keep a marked backup, and those that may hold what it lacks."""
    holder = None if decision.keep else next((m for m in marked if is_held_by(m, decision.backup)), None)
    if holder is None:
        return decision
    return _keep(decision.backup, f"{describe_mark(holder)} (bao-backup accept), then: {decision.why}")


def _unless_locked(
    decision: RetentionDecision, locked_for: timedelta | None, now: datetime
) -> RetentionDecision:
    """Keep a backup until its lock ends: the store refuses to delete it, or only hides it.

    The lock begins with the upload, and the object's time is never earlier.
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
    if policy is None:
        return [_keep(backup, _without_rule(backup)) for backup in backups]
    if not policy.has_limit and not policy.keep_rules:
        return [_keep(backup, "the policy has no rule") for backup in backups]
    sound = [b for b in backups if b.good and b.taken <= now and b.key not in doubts]
    good = [backup for backup in sound if not backup.relayed]
    counted = {backup.key for backup in sound}
    rule_reasons = _reasons_of_rules(good, policy)
    decisions = [
        _decide_good(backup, rank, rule_reasons[backup.key], policy, now) for rank, backup in enumerate(good)
    ]
    decisions += [_decide_relayed(backup, good, policy, now) for backup in sound if backup.relayed]
    others = [
        _decide_other(backup, doubts.get(backup.key), policy, now, len(good))
        for backup in backups
        if backup.key not in counted
    ]
    # After the good ones, so that another one only stands in where there is none.
    too_old = [each.backup for each in others if not each.keep and not each.backup.lost]
    stand_ins = _reasons_of_rules([*good, *too_old], policy)
    for each in others:
        reasons = ", ".join(stand_ins.get(each.backup.key, ()))
        decisions.append(_keep(each.backup, f"{reasons}, though {each.why}") if reasons else each)
    return decisions


def _reasons_of_rules(backups: Sequence[StoredBackup], policy: ClassPolicy) -> dict[str, list[str]]:
    """For each key, the reasons of the keep rules. The first backup of each hour, day, ... counts."""
    rule_reasons: dict[str, list[str]] = {backup.key: [] for backup in backups}
    zone = _zone(policy.time_zone)
    for name, count, bucket_of in policy.keep_rules:
        first_of: dict[str, str] = {}
        for backup in backups:
            first_of.setdefault(bucket_of(backup.taken.astimezone(zone)), backup.key)
        for bucket in sorted(first_of, reverse=True)[:count]:
            rule_reasons[first_of[bucket]].append(f"{name} for {bucket}")
    return rule_reasons


def _zone(name: str) -> tzinfo:
    if name == "UTC":
        return UTC
    from zoneinfo import ZoneInfo  # noqa: PLC0415 - most runs start without it

    return ZoneInfo(name)


def _decide_good(
    backup: StoredBackup, rank: int, rule_reasons: Sequence[str], policy: ClassPolicy, now: datetime
) -> RetentionDecision:
    within, beyond = _limits(backup, rank, policy, now)
    reasons = ["newest good backup"] if rank == 0 else []
    if policy.has_limit and not beyond:
        reasons += within
    reasons += rule_reasons
    if not reasons and rank < policy.min_keep:
        reasons = [f"one of the newest {policy.min_keep} good ones (minKeep)"]
    if reasons:
        justifies = bool(rule_reasons) or rank < max(policy.max_count, policy.min_keep, 1)
        why = ", ".join(reasons)
        return RetentionDecision(backup=backup, keep=True, why=why, counted=True, justifies=justifies)
    why = ", ".join(beyond) or "no rule keeps it"
    return RetentionDecision(backup=backup, keep=False, why=why, counted=True)


def _decide_relayed(
    backup: StoredBackup, good: Sequence[StoredBackup], policy: ClassPolicy, now: datetime
) -> RetentionDecision:
    """Decide as if this backup were the only one beside the good ones, which are newest first."""
    newer = [other for other in good if age_order(other) > age_order(backup)]
    # Older ones cannot take its place in any rule.
    reasons = _reasons_of_rules([*newer, backup], policy)[backup.key]
    decision = _decide_good(backup, len(newer), reasons, policy, now)
    return replace(decision, why=f"{decision.why} (from a fallback target, unsigned)", justifies=False)


def _limits(
    backup: StoredBackup, rank: int, policy: ClassPolicy, now: datetime
) -> tuple[list[str], list[str]]:
    """The limits that the backup is within, and those that it exceeds, in words."""
    within, beyond = [], []
    if policy.max_count > 0 and rank < policy.max_count:
        within.append(f"within the newest {policy.max_count}")
    elif policy.max_count > 0:
        beyond.append(f"not among the newest {policy.max_count}")
    if policy.max_age is not None:
        age = format_duration(policy.max_age)
        if now - backup.taken <= policy.max_age:
            within.append(f"not older than {age}")
        else:
            beyond.append(f"older than {age}")
    return within, beyond


def _decide_other(
    backup: StoredBackup, doubt: Doubt | None, policy: ClassPolicy, now: datetime, good: int
) -> RetentionDecision:
    """Decide about a backup that does not count. `good` is the number of good ones."""
    if backup.damaged:
        doubt = Doubt(why="damaged: verify it again, or delete it by hand", keep=True)
    if backup.taken > now or (doubt is not None and doubt.keep):
        return _keep(backup, doubt.why if doubt is not None else "dated in the future")
    what = doubt.why if doubt is not None else _state(backup)
    age = now - max(backup.taken, backup.modified)
    if policy.max_age is None:
        return _keep(backup, f"{what}, and only maxAge drops these")
    if age <= YOUNGEST_UNPROVEN:
        return _keep(backup, f"{what}, and younger than 24h")
    if age <= policy.max_age:
        return _keep(backup, f"{what}, and not older than {format_duration(policy.max_age)}")
    needed = max(policy.min_keep, 1)
    if good < needed:
        return _keep(backup, f"{what}, and fewer than {needed} good ones (minKeep)")
    return RetentionDecision(
        backup=backup, keep=False, why=f"{what}, and older than {format_duration(policy.max_age)}"
    )


def _state(backup: StoredBackup) -> str:
    if backup.lost:
        return "lost"
    return "dated after it was stored" if backup.proven else "unproven"


def _without_rule(backup: StoredBackup) -> str:
    way_out = "; only discard deletes it" if backup.kind in KINDS_BY_NAME else ""
    return f"the policy has no rule for the {backup.kind} class{way_out}"


def _keep(backup: StoredBackup, why: str) -> RetentionDecision:
    return RetentionDecision(backup=backup, keep=True, why=why)


def count_waiting(backups: Sequence[StoredBackup], policy: RetentionPolicy, now: datetime) -> int:
    """The number of backups whose deletion can wait. 0: the policy must be applied now.

    A backup beyond `max_age` never waits: somebody may have promised that such data is gone.
    """
    if len(backups) <= ALWAYS_READ:
        return 0
    plan, classes = plan_retention(backups, policy, now), classes_of(policy)
    dropped = [decision.backup for decision in plan.dropped]
    ages = {kind: each.max_age for kind, each in classes.items() if each and each.max_age is not None}
    if any(backup.kind in ages and now - backup.taken > ages[backup.kind] for backup in dropped):
        return 0
    reads = sum(decision.justifies for decision in plan.kept)
    recent = sum(decision.counted and now - decision.backup.taken < LONGEST_WAIT for decision in plan.kept)
    waits = reads > ALWAYS_READ and len(dropped) < min(reads // READS_PER_DELETION, recent)
    return len(dropped) if waits else 0
