"""Retention plans: which backups a policy keeps or drops, and the reason for each decision."""

import re
import time
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.errors.base import InternalError
from bao_backup.core.retention.plan import depends_on_time, plan_retention
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.schedule.duration import parse_duration

#: A Sunday in ISO week 47.
NOW = datetime(2026, 11, 22, 12, 0, tzinfo=UTC)

# Each case starts with "## name | policy", followed by one line per backup. A line has + (kept) or -
# (dropped), the backup's time or age, and optionally its class and state. "unproven" may be followed by the
# time since the backup was stored. The expected reason follows the colon.
TABLE = """
## An empty policy keeps everything |
+ 1h                   : the policy has no rule
+ 2026-01-01 unproven  : the policy has no rule
+ 1990-01-01           : the policy has no rule

## Every backup from before keepBefore stays | max_age=24h pre_upgrade.max_count=1 keep_before=2026-11-01
+ 1h                     : newest good backup, not older than 24h
+ 2h pre-upgrade         : newest good backup, within the newest 1
- 3h pre-upgrade         : not among the newest 1
- 2026-11-02 unproven    : unproven, and older than 24h
- 2026-11-01             : older than 24h
+ 2026-10-31             : from before 2026-11-01 00:00:00Z (keepBefore)
+ 2026-10-30 unproven    : from before 2026-11-01 00:00:00Z (keepBefore)
+ 2026-10-29 pre-upgrade : from before 2026-11-01 00:00:00Z (keepBefore)
+ 2026-10-28 lost        : from before 2026-11-01 00:00:00Z (keepBefore)

## What is locked stays until its lock ends | max_count=1 locked_for=48h
+ 1h                   : newest good backup, within the newest 1
+ 2h                   : locked until 2026-11-24 10:00:00 UTC, then: not among the newest 1
+ 47h                  : locked until 2026-11-22 13:00:00 UTC, then: not among the newest 1
- 48h                  : not among the newest 1
- 49h                  : not among the newest 1

## A lock holds unproven ones by when they were stored | max_age=24h locked_for=48h
+ 1h                   : newest good backup, not older than 24h
+ 90h unproven 30h     : locked until 2026-11-23 06:00:00 UTC, then: unproven, and older than 24h
- 90h unproven 48h     : unproven, and older than 24h

## minKeep alone is no rule | min_keep=3
+ 1h                   : the policy has no rule
+ 2026-01-01           : the policy has no rule

## The newest five | max_count=2
+ 1h                   : newest good backup, within the newest 2
+ 2h                   : within the newest 2
- 3h                   : not among the newest 2
- 4h                   : not among the newest 2

## A lost backup stays while the policy asks for it, and displaces only lost ones | max_count=2
+ 1h                   : newest good backup, within the newest 2
+ 2h lost              : lost; if it were good: within the newest 2
- 3h lost              : lost; if it were good: not among the newest 2
+ 4h                   : within the newest 2

## Keep rules ask for lost backups, too | keep_monthly=2
+ 1h                   : newest good backup, monthly for 2026-11
- 2h lost              : lost; if it were good: no rule keeps it
+ 2026-10-30 lost      : lost; if it were good: monthly for 2026-10
+ 2026-10-29           : monthly for 2026-10
- 2026-09-30 lost      : lost; if it were good: no rule keeps it

## maxAge drops a lost backup in any case | max_age=48h keep_monthly=2
+ 1h                   : newest good backup, not older than 48h, monthly for 2026-11
- 2026-10-30 lost      : lost, and older than 48h

## Lost backups are ranked even if no good one is left | max_count=1
+ 1h lost              : lost; if it were good: newest good backup, within the newest 1
- 2h lost              : lost; if it were good: not among the newest 1

## A lost backup that was dated after it was stored displaces no other lost one | max_count=2
+ 1h                   : newest good backup, within the newest 2
+ 2h lost misdated     : lost, and only maxAge drops these
+ 5h lost              : lost; if it were good: within the newest 2

## A damaged backup stays however old it is, and displaces no good one | max_count=2 max_age=48h
+ 1h damaged           : damaged: verify it again, or discard it
+ 2h                   : newest good backup, within the newest 2, not older than 48h
+ 3h                   : within the newest 2, not older than 48h
- 899h                 : not among the newest 2, older than 48h
+ 900h damaged         : damaged: verify it again, or discard it

## By age | max_age=48h
+ 1h                   : newest good backup, not older than 48h
+ 48h                  : not older than 48h
- 48h1s                : older than 48h

## Count and age act together | max_count=3 max_age=48h
+ 1h                   : newest good backup, within the newest 3, not older than 48h
+ 47h                  : within the newest 3, not older than 48h
- 49h                  : older than 48h
- 50h                  : not among the newest 3, older than 48h

## Age never takes the last good one | max_age=48h
+ 200h                 : newest good backup
- 300h                 : older than 48h

## minKeep protects more of them | max_age=48h min_keep=3
+ 200h                 : newest good backup
+ 300h                 : one of the newest 3 good ones (minKeep)
+ 400h                 : one of the newest 3 good ones (minKeep)
- 500h                 : older than 48h

## minKeep 0 still protects the newest | max_age=48h min_keep=0
+ 200h                 : newest good backup
- 300h                 : older than 48h

## The newest of each day | keep_daily=2
+ 2026-11-22T11:00     : newest good backup, daily for 2026-11-22
- 2026-11-22T05:00     : no rule keeps it
+ 2026-11-20T23:59     : daily for 2026-11-20
- 2026-11-20T00:00     : no rule keeps it
- 2026-11-18           : no rule keeps it

## Keep rules join: hours and days | keep_hourly=2 keep_daily=2
+ 2026-11-22T11:30     : newest good backup, hourly for 2026-11-22T11, daily for 2026-11-22
- 2026-11-22T11:10     : no rule keeps it
+ 2026-11-22T10:00     : hourly for 2026-11-22T10
- 2026-11-22T09:00     : no rule keeps it
+ 2026-11-21T09:00     : daily for 2026-11-21

## Keep rules join: weeks, months and years | keep_weekly=2 keep_monthly=2 keep_yearly=2
+ 2026-11-22T11:30     : newest good backup, weekly for 2026-W47, monthly for 2026-11, yearly for 2026
- 2026-11-16T00:00     : no rule keeps it
+ 2026-11-15T23:00     : weekly for 2026-W46
+ 2026-10-31T23:00     : monthly for 2026-10
- 2026-01-01           : no rule keeps it
+ 2025-06-01           : yearly for 2025
- 2024-06-01           : no rule keeps it

## A week belongs to the year that ISO 8601 says | keep_weekly=2
+ 2025-12-31           : newest good backup, weekly for 2026-W01
+ 2025-12-28           : weekly for 2025-W52
- 2025-12-27           : no rule keeps it

## Keep rules add to the limits, and take nothing away | max_count=2 keep_weekly=2
+ 2026-11-22T11:00     : newest good backup, within the newest 2, weekly for 2026-W47
+ 2026-11-22T10:00     : within the newest 2
- 2026-11-22T09:00     : not among the newest 2
+ 2026-11-14           : weekly for 2026-W46
- 2026-11-07           : not among the newest 2

## A keep rule keeps beyond the limit of age | max_age=24h keep_yearly=2
+ 1h                   : newest good backup, not older than 24h, yearly for 2026
- 30h                  : older than 24h
+ 2025-03-01           : yearly for 2025
- 2025-02-01           : older than 24h

## Unproven ones do not count, and count does not drop them | max_count=1
+ 1h unproven          : unproven, and only maxAge drops these
+ 2h                   : newest good backup, within the newest 1
+ 900h unproven        : unproven, and only maxAge drops these
- 3h                   : not among the newest 1

## Unproven ones go by age | max_age=48h
+ 1h                   : newest good backup, not older than 48h
+ 47h unproven         : unproven, and not older than 48h
+ 48h unproven         : unproven, and not older than 48h
- 49h unproven         : unproven, and older than 48h

## Unproven ones of the last day stay, however short the age is | max_age=1h
+ 10m                  : newest good backup, not older than 1h
+ 2h unproven          : unproven, and younger than 24h
+ 24h unproven         : unproven, and younger than 24h
- 24h1s unproven       : unproven, and older than 1h

## Without its receipts, a year of backups is not deleted at once | max_age=48h keep_monthly=3
+ 1h                   : newest good backup, not older than 48h, monthly for 2026-11
- 2026-11-02 unproven  : unproven, and older than 48h
+ 2026-10-20 unproven  : monthly for 2026-10, though unproven, and older than 48h
- 2026-10-10 unproven  : unproven, and older than 48h
- 2026-09-20 unproven  : unproven, and older than 48h
+ 2026-09-10           : monthly for 2026-09
- 2026-08-10 unproven  : unproven, and older than 48h
+ 2026-07-10           : monthly for 2026-07

## An old slot that was stored just now may wait for its receipt | max_age=1h
+ 10m                  : newest good backup, not older than 1h
+ 90h unproven 2h      : unproven, and younger than 24h
- 91h unproven 30h     : unproven, and older than 1h

## A bucket that another tool filled is not emptied | max_age=48h
+ 100h unproven        : unproven, and fewer than 1 good ones (minKeep)
+ 900h unproven        : unproven, and fewer than 1 good ones (minKeep)

## minKeep 0 does not empty it either | max_age=48h min_keep=0
+ 100h unproven        : unproven, and fewer than 1 good ones (minKeep)

## Nor while there are fewer than minKeep good ones | max_age=48h min_keep=3
+ 1h                   : newest good backup, not older than 48h
+ 2h                   : not older than 48h
+ 900h unproven        : unproven, and fewer than 3 good ones (minKeep)

## A clock that was ahead once pushes nothing out | max_count=1 max_age=48h keep_daily=1
+ 2036-01-01           : dated in the future
+ 2030-01-01           : dated in the future
+ 2030-01-01 unproven  : dated in the future
+ 1h                   : newest good backup, within the newest 1, not older than 48h, daily for 2026-11-22
- 49h                  : not among the newest 1, older than 48h

## Backups before upgrades are neither counted nor dropped | max_count=1 max_age=48h
+ 1h pre-upgrade       : the policy has no rule for the pre-upgrade class
+ 2h                   : newest good backup, within the newest 1, not older than 48h
- 3h                   : not among the newest 1
+ 900h pre-upgrade     : the policy has no rule for the pre-upgrade class

## unless the policy names them | pre_upgrade.max_count=1
+ 1h pre-upgrade       : newest good backup, within the newest 1
+ 2h                   : the policy has no rule
- 900h pre-upgrade     : not among the newest 1

## A relayed one pushes out none, and good ones push it out | max_count=2
+ 1h relayed           : newest good backup, within the newest 2 (from a fallback target, unsigned)
+ 2h relayed           : newest good backup, within the newest 2 (from a fallback target, unsigned)
+ 3h relayed           : newest good backup, within the newest 2 (from a fallback target, unsigned)
+ 4h                   : newest good backup, within the newest 2
+ 5h relayed           : within the newest 2 (from a fallback target, unsigned)
+ 6h                   : within the newest 2
- 7h relayed           : not among the newest 2 (from a fallback target, unsigned)

## A relayed one does not displace an unproven one from its day | max_age=24h keep_daily=2
+ 1h                   : newest good backup, not older than 24h, daily for 2026-11-22
+ 30h relayed          : daily for 2026-11-21 (from a fallback target, unsigned)
+ 32h unproven         : daily for 2026-11-21, though unproven, and older than 24h

## A relayed one does not count towards minKeep | max_age=24h min_keep=2
+ 1h                   : newest good backup, not older than 24h
+ 2h relayed           : not older than 24h (from a fallback target, unsigned)
+ 48h unproven         : unproven, and fewer than 2 good ones (minKeep)

## A relayed one does not displace a lost one | max_count=2
+ 1h                   : newest good backup, within the newest 2
+ 2h relayed           : within the newest 2 (from a fallback target, unsigned)
+ 3h lost              : lost; if it were good: within the newest 2

## A relayed one stands for its day | keep_daily=2
+ 1h                   : newest good backup, daily for 2026-11-22
- 2h relayed           : no rule keeps it (from a fallback target, unsigned)
+ 24h relayed          : daily for 2026-11-21 (from a fallback target, unsigned)
+ 48h                  : daily for 2026-11-20
- 72h relayed          : no rule keeps it (from a fallback target, unsigned)

## A class that nobody knows stays | max_count=1 pre_upgrade.max_count=1
+ 1h                   : newest good backup, within the newest 1
+ 900h by-hand         : the policy has no rule for the by-hand class

## What was there before a restore stays, and takes nobody's place | max_count=1 pre_upgrade.max_count=1
+ 1h pre-restore       : the policy has no rule for the pre-restore class
+ 2h                   : newest good backup, within the newest 1
+ 3h pre-upgrade       : newest good backup, within the newest 1
- 4h                   : not among the newest 1
+ 900h pre-restore     : the policy has no rule for the pre-restore class
"""


def cases() -> list[tuple[str, str, list[str]]]:
    """Return the name, the policy and the backup lines of each case in `TABLE`."""
    found = []
    for block in re.split(r"^## ", TABLE, flags=re.MULTILINE)[1:]:
        head, *lines = block.strip().splitlines()
        name, _, policy = head.partition("|")
        found.append((name.strip(), policy.strip(), lines))
    return found


def read_policy(text: str) -> RetentionPolicy:
    """Parse a policy from `name=value` words."""
    ordinary: dict[str, int | timedelta] = {}
    upgrade: dict[str, int | timedelta] = {}
    for word in text.split():
        name, _, value = word.partition("=")
        fields = upgrade if name.startswith("pre_upgrade.") else ordinary
        parse = parse_duration if name.endswith(("age", "for")) else int
        fields[name.removeprefix("pre_upgrade.")] = (
            read_time(value) if name == "keep_before" else parse(value)
        )
    named = ClassPolicy(**upgrade) if upgrade else None  # type: ignore[arg-type] # names from the table
    return RetentionPolicy(pre_upgrade=named, **ordinary)  # type: ignore[arg-type] # names from the table


def read_time(text: str) -> datetime:
    """Parse a UTC time, or an age relative to `NOW`."""
    if text.startswith(("19", "20")) and "-" in text:
        return datetime.fromisoformat(text).replace(tzinfo=UTC)
    return NOW - parse_duration(text)


def read_backup(text: str, number: int) -> StoredBackup:
    """Parse a backup from its part of a table line."""
    when, *words = text.split()
    taken = read_time(when)
    proven = not {"unproven", "lost", "damaged"} & set(words)
    stored = words[words.index("unproven") + 1 :] if "unproven" in words else []
    kind = next((word for word in words if word in {"pre-upgrade", "pre-restore", "by-hand"}), "")
    modified = taken - timedelta(hours=2) if "misdated" in words else taken
    return StoredBackup(
        key=backup_key("ns/c", taken, f"{number:08x}", kind),
        taken=taken,
        size=1,
        modified=read_time(stored[0]) if stored else modified,
        proven=proven,
        kind=kind,
        relayed="relayed" in words,
        lost="lost" in words,
        damaged="damaged" in words,
    )


@pytest.mark.parametrize(("name", "policy", "lines"), cases())
def test_each_retention_policy_keeps_or_drops_each_backup_for_the_expected_reason(
    name: str, policy: str, lines: list[str]
) -> None:
    """`TABLE` covers limits of count and age, keep rules, locks, classes, and unproven or lost backups.

    The result is the same when the backups are given in reverse order.
    """
    backups, wanted = [], {}
    for number, line in enumerate(lines):
        sign, what, why = line[0], *line[1:].split(" : ")
        backup = read_backup(what, number)
        backups.append(backup)
        wanted[backup.key] = (sign, why.strip())
    for ordered in (backups, backups[::-1]):
        plan = plan_retention(ordered, read_policy(policy), NOW)
        found = {each.backup.key: ("+" if each.keep else "-", each.why) for each in plan.decisions}
        assert found == wanted, name


def test_a_retention_plan_lists_backups_newest_first_and_drops_them_oldest_first() -> None:
    """People read the newest first, and an interrupted prune should leave the newest backups."""
    backups = [read_backup(f"{hours}h", hours) for hours in (3, 1, 4, 2)]
    plan = plan_retention(backups, RetentionPolicy(max_count=2), NOW)
    taken = [decision.backup.taken for decision in plan.decisions]
    assert taken == sorted(taken, reverse=True)
    assert [decision.backup.taken for decision in plan.kept] == taken[:2]
    assert [decision.backup.taken for decision in plan.dropped] == [taken[3], taken[2]]


def test_a_retention_plan_orders_backups_by_age_across_classes() -> None:
    backups = [read_backup(text, 1) for text in ("1h pre-upgrade", "2h", "3h pre-upgrade", "4h")]
    plan = plan_retention(backups[::-1], RetentionPolicy(max_count=1), NOW)
    assert [decision.backup for decision in plan.decisions] == backups


def test_keep_rules_use_utc_days_whatever_the_time_zone_of_the_machine() -> None:
    """Nine hours east of UTC, both backups are from the same day."""
    backups = [read_backup(text, 1) for text in ("2026-11-22T01:00", "2026-11-21T23:00")]
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("TZ", "JST-9")
            time.tzset()
            plan = plan_retention(backups, RetentionPolicy(keep_daily=2), NOW)
    finally:
        time.tzset()
    assert not plan.dropped


def test_an_empty_list_of_backups_gives_an_empty_retention_plan() -> None:
    """A new bucket has no backups."""
    assert plan_retention([], RetentionPolicy(max_count=1), NOW).decisions == ()


def test_planning_retention_with_a_time_without_a_zone_raises_an_internal_error() -> None:
    """The backups' ages could be wrong by hours."""
    with pytest.raises(InternalError):
        plan_retention([], RetentionPolicy(), NOW.replace(tzinfo=None))


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        ("max_count=1", False),
        ("keep_daily=1", False),
        ("max_count=1 locked_for=1h", False),
        ("max_age=48h", True),
        ("max_age=480h", False),
        ("max_count=1 max_age=480h", True),
    ],
)
def test_a_plan_that_deletes_under_a_policy_with_max_age_depends_on_the_clock(
    policy: str, expected: bool
) -> None:
    """A fast clock makes backups look older.

    A plan that deletes nothing, or whose policy has no `max_age`, does not depend on the clock here: the
    clock does not change which backups a count keeps.
    """
    rules = read_policy(policy)
    backups = [read_backup(f"{age}h", age) for age in (1, 100, 200)]
    assert depends_on_time(plan_retention(backups, rules, NOW), rules) == expected


def test_a_plan_that_drops_a_backup_with_an_expired_pin_depends_on_the_clock() -> None:
    """A fast clock would expire the pin too early."""
    rules = RetentionPolicy(max_count=1)
    newest, old = (read_backup(f"{age}h", age) for age in (1, 100))
    pinned = replace(old, pinned_until=NOW - timedelta(hours=1))
    assert depends_on_time(plan_retention([newest, pinned], rules, NOW), rules)


def test_a_pre_upgrade_max_age_makes_only_pre_upgrade_deletions_depend_on_the_clock() -> None:
    rules = RetentionPolicy(max_count=1, pre_upgrade=ClassPolicy(max_age=timedelta(hours=48)))
    ordinary = [read_backup(f"{age}h", age) for age in (1, 100)]
    upgrades = [read_backup(f"{age}h pre-upgrade", age) for age in (2, 101)]
    assert not depends_on_time(plan_retention(ordinary, rules, NOW), rules)
    assert depends_on_time(plan_retention(ordinary + upgrades, rules, NOW), rules)
