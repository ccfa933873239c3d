"""The input for a policy bundle: the cluster, the purpose, and the store operations that it needs."""

import hashlib
from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from enum import Enum, StrEnum, auto
from typing import NamedTuple

import msgspec

from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.target import Target
from bao_backup.core.retention.policy import RetentionPolicy, deletes_backups
from bao_backup.core.values import Value

#: The default audience of a pod's token for OpenBao.
DEFAULT_AUDIENCE = "openbao-internal"
_MAX_LABEL_LENGTH = 100
#: The names of receipts, and of the history's objects.
_RECEIPT_PATTERNS = ("*.snap.json", "*.snap.age.json")


class Purpose(StrEnum):
    """What the permissions are for."""

    #: A run: it backs up, removes abandoned uploads, verifies, and applies retention.
    BACKUP = "backup"
    #: A restore with its safety backup.
    RESTORE = "restore"
    #: Runs that apply the retention, with credentials of their own.
    PRUNE = "prune"
    #: Runs that copy backups: their permissions in the second target.
    COPY = "copy"
    #: Commands that read backups, and record what they found: list, show, download, verify, prove, drill.
    VERIFY = "verify"
    #: Commands that change nothing in the store: an audit, or a restore into a rehearsal's servers.
    READ = "read"


class Operation(Enum):
    """An operation of runs on a store's objects. Listing is always needed, so it has no member."""

    #: Uploading a backup, perhaps in parts.
    UPLOAD = auto()
    #: Replacing the object of an earlier attempt of the same run.
    REPLACE = auto()
    #: Writing a small object, such as a receipt.
    WRITE = auto()
    READ = auto()
    DELETE = auto()
    #: Writing tags, and reading them: `pin` changes one tag and keeps the others.
    TAG = auto()
    LOCK = auto()
    #: Reading the lock of an object: for its receipt, and before its deletion.
    READ_LOCK = auto()


#: Permission of a provider -> the operations that need it, in the order of printing.
type Permissions = Mapping[str, AbstractSet[Operation]]


class Operations(NamedTuple):
    """The store operations that one purpose needs, and the objects that they apply to."""

    #: On all objects below the prefix.
    unrestricted: AbstractSet[Operation]
    #: Allowed only on the objects below the prefix that match `restricted_patterns`.
    restricted: AbstractSet[Operation] = frozenset()
    restricted_patterns: tuple[str, ...] = ()
    #: Patterns of the only objects that may be deleted. Empty if `unrestricted` allows deleting.
    deletable_patterns: tuple[str, ...] = ()

    @property
    def all(self) -> AbstractSet[Operation]:
        """All operations that are needed on at least some objects."""
        deletes = {Operation.DELETE} if self.deletable_patterns else set()
        return self.unrestricted | self.restricted | deletes


def required_permissions(permissions: Permissions, operations: AbstractSet[Operation]) -> list[str]:
    """Return the permissions that any of these operations needs."""
    return [permission for permission, needed_by in permissions.items() if needed_by & operations]


def _attestation_patterns(*kinds: str) -> tuple[str, ...]:
    """Return an object name pattern for each kind of attestation, such as "*.verified-*.json".

    An attestation is a small object next to a backup that records a check result or a pin, for example. Each
    pattern covers both plain and encrypted backups, because Google allows too few conditions for separate
    patterns.
    """
    return tuple(f"*.{kind}-*.json" for kind in kinds)


class Accounts(NamedTuple):
    """The ServiceAccounts of a cluster's runs."""

    backup: str
    restore: str


class PolicyRequest(Value, frozen=True, kw_only=True):
    """A cluster's target and login, and the purpose of the permissions."""

    purpose: Purpose = Purpose.BACKUP
    namespace: str
    name: str
    #: The folder of the cluster's backups in the store, without a final slash.
    prefix: str
    target: Target
    retention: RetentionPolicy | None = None
    #: Whether other credentials apply the retention, so that backups and copies must not be able to delete.
    has_prune_secret: bool = False
    #: None if the document has no login.
    auth: Auth | None = None
    #: The time limit of a run, in seconds.
    deadline_seconds: float = 4 * 3600
    #: The ServiceAccount of the run.
    account: str
    #: The subject of the run's tokens, if it is not the ServiceAccount's.
    subject: str = ""
    #: For a restore: the subject of backups. Both use the target's role.
    backup_subject: str = ""
    #: URL of the issuer of the run's tokens. Empty: unknown.
    issuer: str = ""
    #: The file with the issuer's CA. Empty: a public CA.
    issuer_ca: str = ""
    #: Whether the server gets the issuer's keys from the Kubernetes cluster that it runs in.
    in_cluster: bool = False
    #: Whether the store's own keys are configured, instead of a cloud identity.
    has_static_keys: bool = False
    #: `workloadIdentity.serviceAccountAnnotations`
    annotations: dict[str, str] = msgspec.field(default_factory=dict)
    #: The Google Cloud project. Empty: unknown.
    project: str = ""
    #: The name of a secondary target.
    target_name: str = ""
    #: Whether the permissions include restores with `force`.
    force: bool = False

    @property
    def label(self) -> str:
        """The name of roles and rules that belong only to this cluster."""
        purpose = "-".join(filter(None, (self.purpose, self.target_name)))
        return f"bao-{purpose}-{self.namespace}-{self.name}"[:_MAX_LABEL_LENGTH].rstrip("-.")

    @property
    def location_digest(self) -> str:
        """A short digest of bucket and prefix. It keeps apart the roles of clusters with the same name."""
        return hashlib.sha256(f"{self.target.bucket}/{self.prefix}".encode()).hexdigest()[:10]

    @property
    def token_subject(self) -> str:
        """The claim `sub` of the run's tokens."""
        return self.subject or f"system:serviceaccount:{self.namespace}:{self.account}"

    @property
    def deletes_backups(self) -> bool:
        """Whether a run of this purpose deletes old backups."""
        if self.purpose is Purpose.PRUNE:
            return True
        return self.may_replace and deletes_backups(self.retention)

    @property
    def may_replace(self) -> bool:
        """Whether a run may replace a backup: that of an earlier attempt, or a damaged copy.

        Google requires the permission to delete for that, so it is withheld beside a `prune` Secret.
        """
        return self.purpose in {Purpose.BACKUP, Purpose.COPY} and not self.has_prune_secret

    @property
    def operations(self) -> Operations:
        """The store operations that runs of this purpose need."""
        if self.purpose is Purpose.READ:
            return Operations({Operation.READ})
        write = {Operation.WRITE}
        if self.target.tags:
            write.add(Operation.TAG)
        if self.target.object_lock:
            write.add(Operation.LOCK)
        locked = self.target.object_lock or (self.target.s3 and self.target.s3.object_lock)
        # Deleting requires reading locks, including bucket defaults that the document does not mention.
        read = {Operation.READ, Operation.READ_LOCK} if locked or self.deletes_backups else {Operation.READ}
        if self.purpose is Purpose.VERIFY:
            # These patterns allow neither creating nor removing a pin, or a `shrunk` or `forked` mark.
            result_patterns = _attestation_patterns("verified", "damaged", "opened", "drilled")
            return Operations(
                {Operation.READ},
                write,
                (*_RECEIPT_PATTERNS, *result_patterns),
                _attestation_patterns("damaged"),
            )
        if self.purpose is Purpose.PRUNE:
            # Pruning writes a probe object to read the store's clock, and rewrites the receipt of a backup
            # that it could not delete.
            writable_patterns = (*_RECEIPT_PATTERNS, ".bao-backup-check-*")
            return Operations({*read, Operation.DELETE}, write, writable_patterns)
        # The remaining purposes all upload: a restore takes a safety backup.
        replaces = {Operation.REPLACE} if self.may_replace else set()
        deletes = {Operation.DELETE} if self.deletes_backups else set()
        # Copying replicates `accept` and `unpin`, by deleting the attestations that those commands removed.
        deletes_only_marks = self.purpose is Purpose.COPY and not self.deletes_backups
        deletable_patterns = _attestation_patterns("pinned", "shrunk", "forked") if deletes_only_marks else ()
        return Operations(
            {Operation.UPLOAD, *read, *replaces, *deletes, *write}, deletable_patterns=deletable_patterns
        )

    @property
    def title(self) -> str:
        """The cluster and the purpose, for the title of a bundle."""
        target = f", target {self.target_name}" if self.target_name else ""
        return f"{self.namespace}/{self.name}, for {self.purpose}{target}"
