"""The rules of a retention policy. `core.retention.plan` explains and applies them."""

from collections.abc import Callable
from datetime import datetime, timedelta

from bao_backup.core.values import Moment, Value

#: How long the history keeps the evidence of a deleted backup: a year, and the time to audit it.
EVIDENCE_DAYS = 400


class KeepPeriod(Value, frozen=True, kw_only=True):
    """The period of a keep rule, which keeps one backup of each."""

    unit: str
    #: The average length.
    days: float
    #: Names the period that a time is in.
    bucket: Callable[[datetime], str]


#: The keep rules. Each has a field `keep_NAME` in `ClassPolicy`, and in the document's `ClassRetention`.
KEEP_PERIODS = {
    "hourly": KeepPeriod(unit="hour", days=1 / 24, bucket=lambda taken: f"{taken:%Y-%m-%dT%H}"),
    "daily": KeepPeriod(unit="day", days=1, bucket=lambda taken: f"{taken:%Y-%m-%d}"),
    "weekly": KeepPeriod(unit="week", days=7, bucket=lambda taken: f"{taken:%G-W%V}"),
    "monthly": KeepPeriod(unit="month", days=30.44, bucket=lambda taken: f"{taken:%Y-%m}"),
    "yearly": KeepPeriod(unit="year", days=365.25, bucket=lambda taken: f"{taken:%Y}"),
}
KEEP_FIELDS = {f"keep_{name}": period for name, period in KEEP_PERIODS.items()}


class ClassPolicy(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The rules for one class of backups. 0 and None mean that a rule is not set."""

    max_count: int = 0
    max_age: timedelta | None = None
    keep_hourly: int = 0
    keep_daily: int = 0
    keep_weekly: int = 0
    keep_monthly: int = 0
    keep_yearly: int = 0
    #: The number of good backups that are never dropped. 0 still protects the newest.
    min_keep: int = 1
    #: The time zone of days, weeks, months and years.
    time_zone: str = "UTC"

    @property
    def has_limit(self) -> bool:
        """Whether a limit of count or age is set."""
        return self.max_count > 0 or self.max_age is not None

    @property
    def keep_rules(self) -> tuple[tuple[str, int, Callable[[datetime], str]], ...]:
        """The keep rules that are set: name, count, and the function that names a time's bucket."""
        rules = (
            (name, getattr(self, f"keep_{name}"), period.bucket) for name, period in KEEP_PERIODS.items()
        )
        return tuple(rule for rule in rules if rule[1] > 0)


class RetentionPolicy(ClassPolicy, frozen=True, kw_only=True):
    """The rules for ordinary backups, and optionally for backups before upgrades."""

    #: None: keep all backups that were taken before upgrades.
    pre_upgrade: ClassPolicy | None = None
    #: How long each backup is locked from the beginning of its upload; None: it is not.
    locked_for: timedelta | None = None
    #: Whether to count backups that `verify` adopted.
    count_adopted: bool = False
    #: How long the history keeps the evidence of a deleted backup.
    evidence_days: int = EVIDENCE_DAYS
    #: Every backup from before this time stays, whatever the rules say.
    keep_before: Moment | None = None

    def keeps_forever(self, taken: datetime) -> bool:
        """Whether `keep_before` protects a backup with this slot."""
        return self.keep_before is not None and taken < self.keep_before


def deletes_backups(retention: RetentionPolicy | None) -> bool:
    """Whether the retention policy ever deletes a backup."""
    if retention is None:
        return False
    policies = (retention, retention.pre_upgrade)
    return any(policy is not None and (policy.has_limit or policy.keep_rules) for policy in policies)
