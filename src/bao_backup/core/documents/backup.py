"""`spec.backup`: the schedule, the target and the retention of backups.

Names, defaults and bounds of `schedule`, `target`, `jwtAuthRole`, `tokenSecretRef`, `retention`
(`maxCount`, `maxAge`) and `image` are the existing operator's; the others are optional additions.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from functools import reduce
from typing import Annotated, Any, ClassVar, Self

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.retention_policy import EVIDENCE_DAYS, ClassPolicy, RetentionPolicy
from bao_backup.core.documents.auth import ONE_LOGIN, Auth, JwtAuthRole, TokenSecretRef
from bao_backup.core.documents.schema.checks import TextRule, check_age, check_object_name, check_schedule
from bao_backup.core.documents.schema.part import AnyText, DocumentPart, checked
from bao_backup.core.documents.schema.rules import (
    Condition,
    Contains,
    Given,
    Matches,
    OneOf,
    Rule,
    Same,
    only_if,
)
from bao_backup.core.documents.signing import SigningSpec, TrustedKey
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.upkeep import CopySpec, PruneSpec, RestoreTestSpec, ScrubSpec
from bao_backup.core.schedule import cron
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.snapshot.inventory_change import DEFAULT_DROP_PERCENT
from bao_backup.core.storage.providers import Provider

_LARGEST_INT32 = 2**31 - 1
_YEAR = 366 * 24 * 3600

check_time_zone = TextRule(
    expected='expected a name of the IANA time zone database, as "UTC" or "Europe/Berlin"',
    pattern=r"[A-Za-z0-9_+-]+(?:/[A-Za-z0-9_+-]+)*",
    max_length=100,
    check=cron.check_time_zone,
)

_Count = Annotated[int, Meta(ge=0, le=_LARGEST_INT32)]


def _newest_of_each(units: str) -> Meta:
    return Meta(description=f"Also keep the newest backup of each of this number of {units}.")


class ClassRetention(DocumentPart, frozen=True, kw_only=True):
    """How long one class of backups is kept. Without a rule, backups are kept for ever."""

    max_count: Annotated[
        _Count,
        Meta(description="Keep this many newest backups; 0: no limit. Over 200, 2% more may stay for a day."),
    ] = 0
    max_age: Annotated[
        str, checked(check_age, "Drop backups older than this duration, e.g. 30d; empty: no limit.")
    ] = ""
    keep_hourly: Annotated[_Count, _newest_of_each("hours")] = 0
    keep_daily: Annotated[_Count, _newest_of_each("days")] = 0
    keep_weekly: Annotated[_Count, _newest_of_each("ISO weeks")] = 0
    keep_monthly: Annotated[_Count, _newest_of_each("months")] = 0
    keep_yearly: Annotated[_Count, _newest_of_each("years")] = 0
    min_keep: Annotated[
        _Count, Meta(description="Number of good backups that are always kept. The newest is never dropped.")
    ] = 1

    def policy_fields(self) -> dict[str, Any]:
        """The fields of `ClassPolicy`."""
        fields = {name: getattr(self, name) for name in ClassRetention.__struct_fields__}
        return fields | {"max_age": parse_duration(self.max_age) if self.max_age else None}


class RetentionSpec(ClassRetention, frozen=True, kw_only=True):
    """How long backups are kept."""

    pre_upgrade: Annotated[
        ClassRetention | None,
        Meta(description="Rules for backups before upgrades. Without rules, they are kept for ever."),
    ] = None
    count_adopted: Annotated[
        bool, Meta(description="Also count backups that verify adopted; otherwise only age drops them.")
    ] = False
    evidence_days: Annotated[
        int, Meta(ge=1, le=36_600, description="Days to keep the evidence of a deleted backup, for report.")
    ] = EVIDENCE_DAYS

    def policy(self, time_zone: str = "UTC") -> RetentionPolicy:
        """The policy for `plan_retention`. Days and weeks are those of `time_zone`."""
        named = (
            ClassPolicy(**self.pre_upgrade.policy_fields(), time_zone=time_zone) if self.pre_upgrade else None
        )
        fields = self.policy_fields() | {"time_zone": time_zone, "count_adopted": self.count_adopted}
        return RetentionPolicy(pre_upgrade=named, evidence_days=self.evidence_days, **fields)


class Objectives(DocumentPart, frozen=True, kw_only=True):
    """How old the last success may become before it is a finding. An empty field follows the schedule."""

    max_age: Annotated[str, checked(check_age, "Of the last good backup, e.g. 26h.")] = ""
    max_verify_age: Annotated[
        str, checked(check_age, "Of the last full reading of a stored backup, e.g. 8d.")
    ] = ""
    max_drill_age: Annotated[str, checked(check_age, "Of the last drill that passed, e.g. 35d.")] = ""


class JobTemplate(DocumentPart, frozen=True, kw_only=True):
    """Additions to the Jobs and pods of runs. Only on Kubernetes."""

    resources: Annotated[dict[str, Any], Meta(description="Resources of the container.")] = msgspec.field(
        default_factory=dict
    )
    node_selector: Annotated[dict[str, str], Meta(max_length=64, description="Node selector.")] = (
        msgspec.field(default_factory=dict)
    )
    tolerations: Annotated[tuple[dict[str, Any], ...], Meta(max_length=64, description="Tolerations.")] = ()
    affinity: Annotated[dict[str, Any], Meta(description="Affinity.")] = msgspec.field(default_factory=dict)
    labels: Annotated[dict[str, str], Meta(max_length=64, description="Further labels.")] = msgspec.field(
        default_factory=dict
    )
    annotations: Annotated[dict[str, AnyText], Meta(max_length=64, description="Further annotations.")] = (
        msgspec.field(default_factory=dict)
    )
    service_account_name: Annotated[
        str, checked(check_object_name, "ServiceAccount to use; empty: the manager creates one.")
    ] = ""
    priority_class_name: Annotated[str, checked(check_object_name, "Priority class.")] = ""
    env: Annotated[
        tuple[dict[str, Any], ...], Meta(max_length=64, description="Further environment variables.")
    ] = ()
    volumes: Annotated[
        tuple[dict[str, Any], ...],
        Meta(
            max_length=64,
            description="Further volumes of the pod, e.g. the volume for backups with provider file.",
        ),
    ] = ()
    volume_mounts: Annotated[
        tuple[dict[str, Any], ...], Meta(max_length=64, description="Where the container mounts the volumes.")
    ] = ()

    def faults(self) -> Iterable[tuple[str, str]]:
        """Each environment variable needs a name."""
        for number, variable in enumerate(self.env):
            if not isinstance(variable.get("name"), str) or not variable["name"]:
                yield f"env[{number}].name", "expected a text that is not empty"


#: The fields that say where a target's backups are.
_PLACE = dict.fromkeys(["provider", *(field for provider in Provider for field in provider.facts.place)])
_SAME_FIELDS: list[Condition] = [Same(f"copy.target.{field}", f"target.{field}") for field in _PLACE]
#: Whether copies would go where the backups are. `copy` itself compares what the stores say of themselves.
_SAME_PLACE = reduce(Condition.__and__, _SAME_FIELDS)


class BackupSpec(DocumentPart, frozen=True, kw_only=True):
    """`spec.backup`."""

    rules: ClassVar[tuple[Rule, ...]] = (
        only_if(
            "retentionPolicy",
            ~Given("retention"),
            "expected either retention or retentionPolicy: they are the same",
        ),
        only_if(
            "trustedKeys",
            Given("signing"),
            "expected signing beside it: without a signature this cluster's own backups do not count",
        ),
        only_if(
            "prune",
            Given("retention") | Given("retentionPolicy"),
            "expected retention beside it: without rules nothing is deleted",
        ),
        Rule(
            "copy",
            ~Given("copy.target.pathPrefix") | Same("copy.target.pathPrefix", "target.pathPrefix"),
            "expected no other target.pathPrefix than that of the backups: copies keep their keys",
        ),
        Rule(
            "copy",
            ~Given("copy") | ~_SAME_PLACE,
            "expected another bucket or folder than that of the backups",
        ),
        *ONE_LOGIN,
        Rule(
            "timeZone",
            ~Matches("schedule", r"^ *(CRON_)?TZ=")
            | OneOf("timeZone", ("UTC",))
            | Contains("schedule", "TZ=", "timeZone", " "),
            "expected one time zone, and the schedule names another beside it",
        ),
    )

    schedule: Annotated[
        str,
        Meta(min_length=1),
        checked(check_schedule, 'Five fields of cron, a name as @daily, or "@every 5m".'),
    ]
    target: Annotated[Target, Meta(description="Where backups go.")]
    suspend: Annotated[bool, Meta(description="While this is true, no backups are scheduled.")] = False
    time_zone: Annotated[
        str, Meta(min_length=1), checked(check_time_zone, "IANA time zone of the schedule.")
    ] = "UTC"
    jitter_seconds: Annotated[
        int,
        Meta(
            ge=0,
            le=24 * 3600,
            description="Maximum delay of a backup's start. The delay differs between clusters.",
        ),
    ] = 0
    starting_deadline_seconds: Annotated[
        Annotated[int, Meta(ge=1, le=_YEAR)] | None,
        Meta(description="How long a delayed backup may still start. Default: until the next one is due."),
    ] = None
    active_deadline_seconds: Annotated[
        int, Meta(ge=10, le=7 * 24 * 3600, description="How long one attempt may take.")
    ] = 4 * 3600
    verify: Annotated[VerifyLevel, Meta(description="How the stored object is checked after its upload.")] = (
        VerifyLevel.HEAD
    )
    retention: Annotated[RetentionSpec | None, Meta(description="How long backups are kept.")] = None
    retention_policy: Annotated[RetentionSpec | None, Meta(description="The same as retention.")] = None
    prune: Annotated[
        PruneSpec | None,
        Meta(description="Apply the retention by runs of their own, with other credentials of the store."),
    ] = None
    copy: Annotated[CopySpec | None, Meta(description="Copy good backups into a secondary target.")] = None
    scrub: Annotated[ScrubSpec | None, Meta(description="Read stored backups again, and verify them.")] = None
    restore_test: Annotated[
        RestoreTestSpec | None, Meta(description="Restore backups into an isolated server, as a drill.")
    ] = None
    objectives: Annotated[
        Objectives | None, Meta(description="When backups, scrubs and drills are overdue.")
    ] = None
    notify: Annotated[
        tuple[Annotated[str, Meta(min_length=1, max_length=63)], ...],
        Meta(
            max_length=16, description="Names of the manager's receivers to notify; empty: its default ones."
        ),
    ] = ()
    inventory_drop_percent: Annotated[
        int,
        Meta(
            ge=1,
            le=100,
            description="Warn, and drop no older backups, if a mount lost more than this share of its"
            " entries. 100: never.",
        ),
    ] = DEFAULT_DROP_PERCENT
    signing: Annotated[SigningSpec | None, Meta(description="Sign each backup.")] = None
    trusted_keys: Annotated[
        tuple[TrustedKey, ...],
        Meta(max_length=16, description="If set, only backups that one of these keys signed count."),
    ] = ()
    auth: Annotated[Auth | None, Meta(description="How to log in.")] = None
    jwt_auth_role: JwtAuthRole = ""
    token_secret_ref: TokenSecretRef = None
    job_template: Annotated[JobTemplate | None, Meta(description="Additions to the runs' Jobs.")] = None
    check_on_create: Annotated[
        bool,
        Meta(description="Check new and changed configurations. See the condition ConfigurationProven."),
    ] = False
    history_limit: Annotated[int, Meta(ge=0, le=100, description="Number of finished runs to keep.")] = 3
    image: Annotated[
        str, Meta(max_length=1024, description="Image of the runs; empty: the manager's own.")
    ] = ""

    @property
    def drills(self) -> RestoreTestSpec | None:
        """The drills to carry out. A `restoreTest` without `server` is the existing operator's."""
        return self.restore_test if self.restore_test and self.restore_test.server else None

    def as_pruner(self) -> Self:
        """The same with the credentials of `prune`, for runs that apply the retention."""
        if self.prune is None:
            return self
        target = replace(self.target, credentials_secret_ref=self.prune.credentials_secret_ref, role_arn="")
        return replace(self, target=target, prune=None)

    @property
    def run_policy(self) -> RetentionPolicy | None:
        """The rules that each backup applies itself. None: there are none, or `prune` applies them."""
        return self.policy if self.prune is None else None

    @property
    def starting_deadline(self) -> timedelta | None:
        """How long a slot may wait. None: until the next slot."""
        seconds = self.starting_deadline_seconds
        return None if seconds is None else timedelta(seconds=seconds)

    @property
    def policy(self) -> RetentionPolicy | None:
        """The retention policy from either of its fields. None: keep everything."""
        retention = self.retention or self.retention_policy
        if retention is None:
            return None
        locked_for = timedelta(days=self.target.lock_days) or None
        return replace(retention.policy(self.time_zone), locked_for=locked_for)

    @property
    def token_secret(self) -> str:
        """The name of the Secret in `tokenSecretRef`. Empty if there is none."""
        return self.token_secret_ref.name if self.token_secret_ref else ""
