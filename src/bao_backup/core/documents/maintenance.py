"""Scheduled maintenance: `spec.backup.scrub`, `prune`, `copy` and `restoreTest`.

`core.reconcile.backup.maintenance` decides when it starts.
"""

from datetime import timedelta
from enum import StrEnum
from typing import Annotated, Any, ClassVar

import msgspec
from msgspec import Meta

from bao_backup.core.documents.schema.checks import check_age, check_schedule
from bao_backup.core.documents.schema.part import SIZE, DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import IsSet, Rule
from bao_backup.core.documents.target import SecretName, Target
from bao_backup.core.verify.scrub import DEFAULT_SCRUB_INTERVAL_DAYS

#: A PiB.
_MAX_SCRUB_BYTES = 2**50

# The keys of the Secret in `restoreTest.unseal`.
#: Shamir seal: the unseal keys, one per line or as `operator init` printed them.
UNSEAL_KEYS = "unseal-keys"
#: Static seal: its key.
STATIC_KEY = "static-key"
#: Transit seal: the URL of the key, a token for it, and the CA of its server.
TRANSIT_URL = "transit-url"
TRANSIT_TOKEN = "transit-token"  # noqa: S105 - a file name
TRANSIT_CA = "transit-ca"
#: Cloud KMS seal: the key, and the service's private endpoint.
KMS_KEY = "kms-key"
KMS_ENDPOINT = "kms-endpoint"

#: Shipped in `deploy/seccomp`. The kubelet looks for it in its `seccomp` folder.
DRILL_SECCOMP_PROFILE = "bao-backup-drill.json"


class _ScheduledSpec(DocumentPart, frozen=True, kw_only=True):
    """Base of the maintenance tasks that only run on a schedule."""

    @property
    def every_successful_backups(self) -> int:
        """The number of backups after which the task is due. Always 0: the schedule decides."""
        return 0


class ScrubSpec(_ScheduledSpec, frozen=True, kw_only=True):
    """Settings of scrubs, which verify the stored backups in rotation."""

    schedule: Annotated[
        str,
        Meta(min_length=1),
        with_rule(
            check_schedule, "When to verify stored backups, in the same format as the backup schedule."
        ),
    ]
    every_days: Annotated[
        int, Meta(ge=1, le=3650, description="Verify each backup at least once in this many days.")
    ] = DEFAULT_SCRUB_INTERVAL_DAYS
    max_bytes_per_run: Annotated[
        int,
        SIZE,
        Meta(
            ge=0,
            le=_MAX_SCRUB_BYTES,
            description="Read at most this many bytes in one run; 0 means no limit.",
        ),
    ] = 0

    @property
    def valid_for(self) -> timedelta:
        """How long a successful scrub remains valid."""
        return timedelta(days=self.every_days)


class PruneSpec(_ScheduledSpec, frozen=True, kw_only=True):
    """Settings of prune runs. They have their own credentials, so backups need no delete permission."""

    schedule: Annotated[
        str,
        Meta(min_length=1),
        with_rule(check_schedule, "When to apply retention, in the same format as the backup schedule."),
    ]
    credentials_secret_ref: Annotated[
        SecretName, Meta(description="Secret with storage credentials that are allowed to delete.")
    ]

    @property
    def valid_for(self) -> timedelta:
        """How long a successful prune remains valid: practically forever, as a late one only costs space."""
        return timedelta(days=36500)


class CopySpec(_ScheduledSpec, frozen=True, kw_only=True):
    """Settings for copying good backups to a secondary target."""

    schedule: Annotated[
        str,
        Meta(min_length=1),
        with_rule(check_schedule, "When to copy missing backups, in the same format as the backup schedule."),
    ]
    target: Annotated[
        Target, Meta(description="The secondary target. Copies keep their keys, including the path prefix.")
    ]
    max_age: Annotated[
        str,
        with_rule(
            check_age,
            "Do not copy backups older than this, e.g. 2d. Default: copy all. Set it if the secondary "
            "target deletes backups by its own policy, or they are copied again.",
        ),
    ] = ""

    @property
    def valid_for(self) -> None:
        """None: the schedule determines how long a successful copy remains valid."""
        return


class DrillChoice(StrEnum):
    """Which backup a drill restores."""

    LATEST = "Latest"
    OLDEST = "Oldest"
    RANDOM = "Random"


class Canary(DocumentPart, frozen=True, kw_only=True):
    """A secret that a restored server must return."""

    path: Annotated[
        str,
        Meta(
            min_length=1,
            max_length=1024,
            description="Path of the secret, including its namespace and engine.",
        ),
    ]
    #: As computed by `core.drill.canary.secret_digest`. Empty: any value is accepted.
    sha256: Annotated[
        str,
        Meta(
            pattern="^([0-9a-f]{64})?$",
            description="SHA-256 of the secret's fields as JSON, as jq -cjS prints them.",
        ),
    ] = ""


class DrillServer(DocumentPart, frozen=True, kw_only=True):
    """The server that a drill starts: a local binary, or on Kubernetes an image."""

    binary: Annotated[
        str,
        Meta(
            max_length=4096,
            description="Outside Kubernetes: path of the server binary. Default: bao or vault on the PATH.",
        ),
    ] = ""
    image: Annotated[
        str, Meta(max_length=1024, description="On Kubernetes: an image with bao or vault on its PATH.")
    ] = ""
    seccomp_profile: Annotated[
        str,
        Meta(
            min_length=1,
            max_length=1024,
            description="On Kubernetes: a seccomp profile on the nodes that allows creating namespaces.",
        ),
    ] = DRILL_SECCOMP_PROFILE
    resources: Annotated[
        dict[str, Any],
        Meta(
            description="On Kubernetes: resources of the server's container. "
            "Default: limits of 2 CPUs and 2 GiB."
        ),
    ] = msgspec.field(default_factory=dict)


class DrillUnseal(DocumentPart, frozen=True, kw_only=True):
    """The keys of the backups' seal."""

    secret_ref: Annotated[
        SecretName,
        Meta(
            description=(
                "Secret with unseal-keys (Shamir), static-key, transit-url and transit-token, or kms-key."
            )
        ),
    ]


class RestoreTestSpec(DocumentPart, frozen=True, kw_only=True, forbid_unknown_fields=False):
    """Settings of scheduled drills. The OpenBao operator has additional fields here."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule(
            "schedule",
            ~IsSet("server") | IsSet("schedule") | IsSet("everySuccessfulBackups"),
            "expected a schedule, or everySuccessfulBackups",
        ),
        Rule(
            "everySuccessfulBackups",
            ~IsSet("schedule") | ~IsSet("everySuccessfulBackups"),
            "expected either schedule or everySuccessfulBackups",
        ),
        Rule(
            "canaries",
            IsSet("unseal") | ~IsSet("canaries"),
            "expected unseal to be set too: without keys, the server stays sealed",
        ),
    )

    schedule: Annotated[
        str, with_rule(check_schedule, "When to run a drill, in the same format as the backup schedule.")
    ] = ""
    every_successful_backups: Annotated[
        int,
        Meta(
            ge=0,
            le=10_000,
            description="Run a drill after this many successful backups, instead of on a schedule.",
        ),
    ] = 0
    select: Annotated[DrillChoice, Meta(description="Which backup a manager's drill restores.")] = (
        DrillChoice.LATEST
    )
    server: Annotated[
        DrillServer | None,
        Meta(description="The server that loads backups. Without it, no drills run."),
    ] = None
    unseal: Annotated[
        DrillUnseal | None, Meta(description="The seal's keys. Without them, a drill checks less.")
    ] = None
    identity_secret_ref: Annotated[
        SecretName | None, Meta(description="Secret with the identities (private keys) that decrypt backups.")
    ] = None
    canaries: Annotated[
        tuple[Canary, ...],
        Meta(max_length=64, description="Secrets that the server must return; requires unseal."),
    ] = ()
    deadline_seconds: Annotated[
        int, Meta(ge=60, le=24 * 3600, description="Timeout for a manager's drill.")
    ] = 3600
    valid_days: Annotated[
        int, Meta(ge=1, le=3650, description="Days for which a successful drill remains valid.")
    ] = 30

    @property
    def identity_secret(self) -> str:
        """The name of the Secret with the identities. Empty if there is none."""
        return self.identity_secret_ref.name if self.identity_secret_ref else ""

    @property
    def valid_for(self) -> timedelta:
        """How long a successful drill remains valid."""
        return timedelta(days=self.valid_days)
