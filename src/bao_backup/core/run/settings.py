"""The settings of one run. `environment` passes them to its executor."""

from datetime import datetime
from enum import StrEnum

import msgspec

from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.names import check_run_hash, cluster_prefix
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.documents.maintenance import RestoreTestSpec
from bao_backup.core.documents.signing import TrustedKey
from bao_backup.core.documents.target import Target
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.snapshot.inventory_diff import DEFAULT_DROP_PERCENT
from bao_backup.core.storage.settings import ABANDONED_AFTER_SECONDS, CredentialFiles
from bao_backup.core.values import Value
from bao_backup.core.verify.scrub import VerifyObjective

DEFAULT_JWT_FILE = "/var/run/secrets/tokens/openbao-token"
DEFAULT_TOKEN_FOLDER = "/etc/bao/backup/token"  # noqa: S105 - a path
DEFAULT_CA_FILE = "/etc/bao/tls/ca.crt"
#: Four hours, as `spec.backup.activeDeadlineSeconds`; the run's own deadline is a minute before.
DEFAULT_DEADLINE_SECONDS = 4 * 3600 - 60


class DrillSettings(RestoreTestSpec, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The document's drill configuration. A run rejects unknown fields."""


class SecondaryRules(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The retention and fallback settings of one of `secondaryTargets`, for a copy run."""

    name: str
    #: The target's retention policy. None keeps all backups.
    policy: RetentionPolicy | None = None
    #: Whether the copy applies the policy. Otherwise runs with other credentials do.
    prunes: bool = False
    #: Whether the target is a fallback, and so may have backups that the primary target never had.
    fallback: bool = False
    #: For a fallback: the primary target's policy, if other runs apply it and so `retention` is empty.
    primary_policy: RetentionPolicy | None = None


class ExpectedRetention(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A target's policy and the backups' schedule, which say how long backups stay. No run applies it."""

    policy: RetentionPolicy
    schedule: str
    time_zone: str


class Audience(StrEnum):
    """Who learns of a backup's warnings."""

    #: A manager, or the receivers of a cron job.
    RECEIVERS = "receivers"
    #: Receivers to whom the last announcement of a restore could not be delivered.
    UNREACHED_RECEIVERS = "unreached"
    #: Only the caller.
    TERMINAL = "terminal"


class RunSettings(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The settings that an executor needs. They hold no secret."""

    #: The cluster, with the uid of its document.
    namespace: str
    name: str
    uid: str = ""
    #: The class prefix for a key that the executor creates itself.
    kind: str = ""
    #: Empty: the executor creates the key from the time.
    key: str = ""
    #: Identifies a receipt at the key as written by this run: see `core.catalog.names.run_nonce`.
    nonce: str = ""
    slot: datetime | None = None
    trigger: Trigger = Trigger.SCHEDULED
    number: int = 1
    #: For a Job's scheduled backup: the manager retries a run that fails before this time.
    retried_until: datetime | None = None
    #: A backup that the target has: see `core.documents.status.StartRun`.
    earlier: str = ""
    #: Command line and API only.
    audience: Audience = Audience.RECEIVERS
    #: For prunes and copies: the cluster's ID, if the manager knows it from its last backup.
    cluster_id: str = ""
    bao: ServerAccess
    target: Target
    credentials: CredentialFiles = CredentialFiles()
    plaintext: PlaintextRule = PlaintextRule.ALWAYS
    verify: VerifyLevel = VerifyLevel.HEAD
    retention: RetentionPolicy | None = None
    #: File with the private key that signs the backup. Empty: do not sign.
    signing_key: str = ""
    #: If there is a key here, only backups with a signature of one of these keys count.
    trusted_keys: tuple[TrustedKey, ...] = ()
    #: For drills: their configuration, and the folder of the Secret with the seal's keys.
    drills: DrillSettings | None = None
    unseal_folder: str = ""
    #: For drills: the folder of the Secret with the identities that decrypt backups.
    identity_folder: str = ""
    #: For checks: the folder of the `prune` Secret, which need not exist here. Empty: the target has none.
    prune_folder: str = ""
    #: For scrubs: the maximum age of a backup's last verification.
    reading_goal: VerifyObjective | None = None
    #: For scrubs: what the store's lifecycle rules must not delete earlier. None: the target has no policy.
    expected_retention: ExpectedRetention | None = None
    #: For copies: the destination.
    copies: BackupLocation | None = None
    secondary: SecondaryRules | None = None
    #: Whether another target takes the backup if this one fails. If so, an unresponsive store times out
    #: early.
    has_fallback: bool = False
    #: The name of `target` if it is a fallback: for a backup into it, and for copies of such backups.
    fallback: str = ""
    #: A backup is marked as shrunk if a mount lost more than this share of its entries. 100: never.
    inventory_drop_percent: int = DEFAULT_DROP_PERCENT
    deadline_seconds: float = DEFAULT_DEADLINE_SECONDS
    #: Seconds without progress after which uploads of killed runs are removed.
    dead_after: float = ABANDONED_AFTER_SECONDS

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings to report with every run: about its connections to the server and to the store."""
        return self.bao.connection.warnings + self.target.warnings

    @property
    def trusted_keys_digest(self) -> str:
        """A digest of the trusted keys and their validity. Empty without any."""
        return check_run_hash(msgspec.json.encode(self.trusted_keys).decode()) if self.trusted_keys else ""

    @property
    def prefix(self) -> str:
        """The folder of this cluster's backups in the store."""
        return cluster_prefix(self.target.path_prefix, self.namespace, self.name)
