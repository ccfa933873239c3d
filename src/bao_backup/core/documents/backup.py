"""`spec.backup`: the schedule, the target and the retention of backups.

Names, defaults and bounds of `schedule`, `target`, `jwtAuthRole`, `tokenSecretRef`, `retention`
(`maxCount`, `maxAge`) and `image` are the existing operator's; the others are optional additions.
"""

from collections.abc import Iterable
from datetime import datetime, timedelta
from functools import reduce
from typing import Annotated, Any, ClassVar, Self

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.documents.auth import SINGLE_LOGIN_RULES, Auth, JwtAuthRole, TokenSecretRef
from bao_backup.core.documents.maintenance import CopySpec, PruneSpec, RestoreTestSpec, ScrubSpec
from bao_backup.core.documents.recipients import with_recipients
from bao_backup.core.documents.retention import RetentionSpec
from bao_backup.core.documents.schema.checks import TextRule, check_age, check_object_name, check_schedule
from bao_backup.core.documents.schema.part import AnyText, DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import (
    Condition,
    Contains,
    IsSet,
    Matches,
    OneOf,
    Rule,
    Same,
    only_if,
)
from bao_backup.core.documents.secondary_targets import (
    COPY,
    LOCATION_FIELDS,
    MAX_SECONDARY_TARGETS,
    PRIMARY,
    SecondaryTarget,
    find_recipient_conflicts,
    find_target_conflicts,
)
from bao_backup.core.documents.signing import SigningSpec, TrustedKey
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.schedule import cron
from bao_backup.core.snapshot.inventory_diff import DEFAULT_DROP_PERCENT

_YEAR_SECONDS = 366 * 24 * 3600

check_time_zone = TextRule(
    expected='expected an IANA time zone, such as "UTC" or "Europe/Berlin"',
    pattern=r"[A-Za-z0-9_+-]+(?:/[A-Za-z0-9_+-]+)*",
    max_length=100,
    check=cron.check_time_zone,
)


class Objectives(DocumentPart, frozen=True, kw_only=True):
    """The maximum ages of the last successes. An empty field is derived from the schedule."""

    max_age: Annotated[
        str, with_rule(check_age, "Maximum age of the last good backup, e.g. 26h. Default: by the schedule.")
    ] = ""
    max_verify_age: Annotated[
        str,
        with_rule(
            check_age,
            "Maximum time since a stored backup was last verified, e.g. 8d. Default: by the schedule.",
        ),
    ] = ""
    max_drill_age: Annotated[
        str,
        with_rule(
            check_age, "Maximum time since the last successful drill, e.g. 35d. Default: by the schedule."
        ),
    ] = ""


class JobTemplate(DocumentPart, frozen=True, kw_only=True):
    """Additions to the Jobs and pods of runs. Only on Kubernetes."""

    resources: Annotated[
        dict[str, Any],
        Meta(description="Resources of the container. Default: limits of 1 CPU and at least 512 MiB."),
    ] = msgspec.field(default_factory=dict)
    node_selector: Annotated[dict[str, str], Meta(max_length=64, description="Node selector.")] = (
        msgspec.field(default_factory=dict)
    )
    tolerations: Annotated[tuple[dict[str, Any], ...], Meta(max_length=64, description="Tolerations.")] = ()
    affinity: Annotated[dict[str, Any], Meta(description="Affinity.")] = msgspec.field(default_factory=dict)
    labels: Annotated[dict[str, str], Meta(max_length=64, description="Additional labels.")] = msgspec.field(
        default_factory=dict
    )
    annotations: Annotated[dict[str, AnyText], Meta(max_length=64, description="Additional annotations.")] = (
        msgspec.field(default_factory=dict)
    )
    service_account_name: Annotated[
        str, with_rule(check_object_name, "ServiceAccount to use. Default: the manager creates one.")
    ] = ""
    priority_class_name: Annotated[str, with_rule(check_object_name, "Priority class.")] = ""
    env: Annotated[
        tuple[dict[str, Any], ...],
        Meta(max_length=64, description="Additional environment variables, written as in a container's env."),
    ] = ()
    volumes: Annotated[
        tuple[dict[str, Any], ...],
        Meta(
            max_length=64,
            description="Additional volumes of the pod, e.g. the backup volume for provider file.",
        ),
    ] = ()
    volume_mounts: Annotated[
        tuple[dict[str, Any], ...], Meta(max_length=64, description="Where the container mounts the volumes.")
    ] = ()

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Yield a problem for each environment variable without a name."""
        for index, variable in enumerate(self.env):
            if not isinstance(variable.get("name"), str) or not variable["name"]:
                yield f"env[{index}].name", "expected a non-empty string"


_SAME_FIELDS: list[Condition] = [Same(f"copy.target.{field}", f"target.{field}") for field in LOCATION_FIELDS]
#: Whether `copy` points at the primary target. A copy run also compares the locations that the stores report.
_SAME_LOCATION = reduce(Condition.__and__, _SAME_FIELDS)


class BackupSpec(DocumentPart, frozen=True, kw_only=True):
    """`spec.backup`."""

    rules: ClassVar[tuple[Rule, ...]] = (
        only_if(
            "retentionPolicy",
            ~IsSet("retention"),
            "expected either retention or its alias retentionPolicy, not both",
        ),
        only_if(
            "trustedKeys",
            IsSet("signing"),
            "expected signing to be set too: this cluster's own backups are not trusted unless they are "
            "signed",
        ),
        only_if(
            "prune",
            IsSet("retention") | IsSet("retentionPolicy"),
            "expected retention to be set too: without rules, nothing is deleted",
        ),
        Rule(
            "copy",
            ~IsSet("copy.target.pathPrefix") | Same("copy.target.pathPrefix", "target.pathPrefix"),
            "expected target.pathPrefix to be empty or to match the primary target's: copies keep their keys",
        ),
        Rule(
            "copy",
            ~IsSet("copy") | ~_SAME_LOCATION,
            "expected a different bucket or folder from the primary target's",
        ),
        *SINGLE_LOGIN_RULES,
        Rule(
            "timeZone",
            ~Matches("schedule", r"^ *(CRON_)?TZ=")
            | OneOf("timeZone", ("UTC",))
            | Contains("schedule", "TZ=", "timeZone", " "),
            "expected one time zone, but the schedule specifies a different one",
        ),
    )

    schedule: Annotated[
        str,
        Meta(min_length=1),
        with_rule(
            check_schedule, 'A cron expression with five fields, a name such as @daily, or "@every 5m".'
        ),
    ]
    target: Annotated[Target, Meta(description="Where backups are stored.")]
    suspend: Annotated[bool, Meta(description="While this is true, no backups are scheduled.")] = False
    time_zone: Annotated[
        str, Meta(min_length=1), with_rule(check_time_zone, "IANA time zone of the schedule.")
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
        Annotated[int, Meta(ge=1, le=_YEAR_SECONDS)] | None,
        Meta(description="How late a missed backup may still start. Default: until the next one is due."),
    ] = None
    active_deadline_seconds: Annotated[
        int, Meta(ge=10, le=7 * 24 * 3600, description="Timeout for one attempt.")
    ] = 4 * 3600
    verify: Annotated[
        VerifyLevel,
        Meta(description="After the upload, Head compares the stored size, and Full reads the backup back."),
    ] = VerifyLevel.HEAD
    retention: Annotated[
        RetentionSpec | None,
        Meta(
            description="How long backups are kept: once a rule is set, those that no rule keeps are "
            "deleted. Default: forever."
        ),
    ] = None
    retention_policy: Annotated[RetentionSpec | None, Meta(description="Alias of retention.")] = None
    prune: Annotated[
        PruneSpec | None,
        Meta(description="Apply retention in separate runs, with separate storage credentials."),
    ] = None
    copy: Annotated[CopySpec | None, Meta(description="Copy good backups to a secondary target.")] = None
    secondary_targets: Annotated[
        tuple[SecondaryTarget, ...],
        Meta(
            max_length=MAX_SECONDARY_TARGETS,
            description="Additional targets. Each gets a verified copy of every backup.",
        ),
    ] = ()
    scrub: Annotated[
        ScrubSpec | None, Meta(description="Read stored backups back on a schedule, and verify them.")
    ] = None
    restore_test: Annotated[
        RestoreTestSpec | None, Meta(description="Restore backups into an isolated server, as a drill.")
    ] = None
    objectives: Annotated[
        Objectives | None, Meta(description="When backups, scrubs and drills are overdue.")
    ] = None
    notify: Annotated[
        tuple[Annotated[str, Meta(min_length=1, max_length=63)], ...],
        Meta(
            max_length=16,
            description="Names of the manager's receivers to notify. Default: its default receivers.",
        ),
    ] = ()
    inventory_drop_percent: Annotated[
        int,
        Meta(
            ge=1,
            le=100,
            description=(
                "Warn, and keep older backups, if a mount loses more than this percentage of its entries. "
                "100 disables the check."
            ),
        ),
    ] = DEFAULT_DROP_PERCENT
    signing: Annotated[SigningSpec | None, Meta(description="Sign each backup.")] = None
    trusted_keys: Annotated[
        tuple[TrustedKey, ...],
        Meta(max_length=16, description="Trust only backups signed by one of these keys; requires signing."),
    ] = ()
    auth: Annotated[Auth | None, Meta(description="How to log in.")] = None
    jwt_auth_role: JwtAuthRole = ""
    token_secret_ref: TokenSecretRef = None
    job_template: Annotated[
        JobTemplate | None, Meta(description="Additional settings for the cluster's Jobs.")
    ] = None
    check_on_create: Annotated[
        bool,
        Meta(description="Check new and changed configurations. See the condition ConfigurationProven."),
    ] = False
    history_limit: Annotated[int, Meta(ge=0, le=100, description="Number of finished runs to keep.")] = 3
    image: Annotated[
        str, Meta(max_length=1024, description="Container image for runs. Default: the manager's image.")
    ] = ""

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Yield rule violations, and conflicts between the targets' names, locations and recipients."""
        yield from super().find_problems()
        yield from find_target_conflicts(self.target, self.copy, self.secondary_targets)
        yield from find_recipient_conflicts(self.target, self.copy, self.secondary_targets)

    def canonical(self) -> Self:
        """Return a copy in which targets without recipients inherit those of the primary target."""
        copy = self.copy
        return replace(
            self,
            copy=replace(copy, target=with_recipients(copy.target, self.target)) if copy else None,
            secondary_targets=tuple(
                replace(secondary, target=with_recipients(secondary.target, self.target))
                for secondary in self.secondary_targets
            ),
        )

    @property
    def secondaries(self) -> tuple[SecondaryTarget, ...]:
        """Every target but the primary one. `copy` is the last of them."""
        copy = self.copy
        if not copy:
            return self.secondary_targets
        copy_target = SecondaryTarget(name=COPY, target=copy.target, schedule=copy.schedule)
        return (*self.secondary_targets, copy_target)

    @property
    def target_names(self) -> tuple[str, ...]:
        """The names of all targets, the primary one first."""
        return (PRIMARY, *(secondary.name for secondary in self.secondaries))

    @property
    def fallback_names(self) -> tuple[str, ...]:
        """The names of the targets that take a backup when the primary one fails, in order."""
        return tuple(secondary.name for secondary in self.secondary_targets if secondary.fallback)

    @property
    def trusted_targets(self) -> list[Target]:
        """The targets that decide what `latest` is: the primary one, then the fallbacks."""
        return [self.target, *(self.for_target(name).target for name in self.fallback_names)]

    def arrival_schedule(self, name: str, now: datetime) -> str:
        """Return the schedule on which backups arrive in this target. Copies may be rarer than backups."""
        copies = (secondary.schedule for secondary in self.secondaries if secondary.name == name)
        schedules = filter(None, (self.schedule, *copies))
        return max(
            schedules, key=lambda text: cron.Schedule.parse(text, self.time_zone).average_interval(now)
        )

    def has_secondary_at(self, place: str) -> bool:
        """Whether a secondary target is at this saved place."""
        return bool(place) and any(
            self.for_target(secondary.name).target.is_at(place) for secondary in self.secondaries
        )

    def for_target(self, name: str) -> Self:
        """Return a spec whose only target is the one called `name`, with its `retention` and `prune`.

        The chosen target becomes the primary target of the returned spec, so that code written for the
        primary target works on any target. Raises ConfigurationError for an unknown name.
        """
        primary_only = replace(self, secondary_targets=(), copy=None)
        if name == PRIMARY:
            return primary_only
        chosen = next((secondary for secondary in self.secondaries if secondary.name == name), None)
        if chosen is None:
            hint = f"use one of {', '.join(self.target_names)}"
            raise ConfigurationError(
                f"find the target {name[:63]}", "the document has no target with this name", hint=hint
            )
        target = replace(chosen.target, path_prefix=self.target.path_prefix)
        return replace(
            primary_only, target=target, retention=chosen.retention, retention_policy=None, prune=chosen.prune
        )

    @property
    def drills(self) -> RestoreTestSpec | None:
        """The drill settings, or None. A `restoreTest` without `server` belongs to the OpenBao operator."""
        return self.restore_test if self.restore_test and self.restore_test.server else None

    def with_prune_credentials(self) -> Self:
        """Return a copy whose target uses the credentials of `prune`, for runs that apply retention."""
        if self.prune is None:
            return self
        target = replace(self.target, credentials_secret_ref=self.prune.credentials_secret_ref, role_arn="")
        return replace(self, target=target, prune=None)

    @property
    def run_policy(self) -> RetentionPolicy | None:
        """The retention policy that each backup run applies after its upload.

        None if no retention is configured, or if separate prune runs apply it.
        """
        return self.policy if self.prune is None else None

    @property
    def starting_deadline(self) -> timedelta | None:
        """How late a backup may still start. None: until the next slot."""
        seconds = self.starting_deadline_seconds
        return None if seconds is None else timedelta(seconds=seconds)

    @property
    def policy(self) -> RetentionPolicy | None:
        """The policy from `retention` or its alias `retentionPolicy`.

        None means that all backups are kept.
        """
        retention = self.retention or self.retention_policy
        if retention is None:
            return None
        locked_for = timedelta(days=self.target.lock_days) or None
        return replace(retention.policy(self.time_zone), locked_for=locked_for)

    @property
    def token_secret(self) -> str:
        """The name of the Secret in `tokenSecretRef`. Empty if there is none."""
        return self.token_secret_ref.name if self.token_secret_ref else ""
