"""`retention`: how long a target keeps its backups."""

from typing import Annotated, Any

from msgspec import Meta

from bao_backup.core.documents.schema.checks import check_age
from bao_backup.core.documents.schema.part import DocumentPart, with_rule
from bao_backup.core.retention.policy import EVIDENCE_DAYS, ClassPolicy, RetentionPolicy
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.values import Moment

_MAX_INT32 = 2**31 - 1
_Count = Annotated[int, Meta(ge=0, le=_MAX_INT32)]


def _keep_description(units: str) -> Meta:
    return Meta(description=f"Keep the newest backup of each of the last N {units} that have one.")


class ClassRetention(DocumentPart, frozen=True, kw_only=True):
    """How long one class of backups is kept. Without a rule, backups are kept forever."""

    max_count: Annotated[
        _Count,
        Meta(
            description="Keep the newest N backups, if they are also within maxAge; 0 sets no count. "
            "Above 200, 2% more may stay."
        ),
    ] = 0
    max_age: Annotated[
        str,
        with_rule(
            check_age,
            "Delete backups older than this, e.g. 30d, unless minKeep or a rule such as keepDaily keeps "
            "them. Default: no limit.",
        ),
    ] = ""
    keep_hourly: Annotated[_Count, _keep_description("hours")] = 0
    keep_daily: Annotated[_Count, _keep_description("days")] = 0
    keep_weekly: Annotated[_Count, _keep_description("ISO weeks")] = 0
    keep_monthly: Annotated[_Count, _keep_description("months")] = 0
    keep_yearly: Annotated[_Count, _keep_description("years")] = 0
    min_keep: Annotated[
        _Count, Meta(description="Minimum number of good backups to keep. The newest is never deleted.")
    ] = 1

    def policy_fields(self) -> dict[str, Any]:
        """Return these settings as keyword arguments for `ClassPolicy`."""
        fields = {name: getattr(self, name) for name in ClassRetention.__struct_fields__}
        return fields | {"max_age": parse_duration(self.max_age) if self.max_age else None}


class RetentionSpec(ClassRetention, frozen=True, kw_only=True):
    """How long backups are kept."""

    pre_upgrade: Annotated[
        ClassRetention | None,
        Meta(description="How long pre-upgrade backups are kept. Default: forever."),
    ] = None
    count_adopted: Annotated[
        bool,
        Meta(description="Also count backups that verify adopted. Otherwise, they are only deleted by age."),
    ] = False
    evidence_days: Annotated[
        int,
        Meta(
            ge=1,
            le=36_600,
            description="Days to keep the evidence of a deleted backup, for the report command.",
        ),
    ] = EVIDENCE_DAYS
    keep_before: Annotated[
        Moment | None,
        Meta(description="Keep every backup from before this time, whatever the rules say."),
    ] = None

    def policy(self, time_zone: str = "UTC") -> RetentionPolicy:
        """Build the policy for `plan_retention`. Days and weeks are counted in `time_zone`."""
        pre_upgrade = (
            ClassPolicy(**self.pre_upgrade.policy_fields(), time_zone=time_zone) if self.pre_upgrade else None
        )
        return RetentionPolicy(
            **self.policy_fields(),
            time_zone=time_zone,
            count_adopted=self.count_adopted,
            pre_upgrade=pre_upgrade,
            evidence_days=self.evidence_days,
            keep_before=self.keep_before,
        )
