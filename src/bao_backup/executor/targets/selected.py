"""An open target, and one cluster's backups in it: what commands and tasks work on."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import ClusterBackups, build_catalog, build_cluster_catalogs
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.documents.backup_url import matches_target, other_store_error
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.flows.catalog.find import LATEST, OLDEST, RANDOM, find_backup, find_backup_or_foreign
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.targets.failover import BackupCopy, FailoverCopies
from bao_backup.flows.targets.listings import ListedTarget
from bao_backup.flows.verify.source import DamageRecorder
from bao_backup.ports import Reporter, Store
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import credentials_for_commands

if TYPE_CHECKING:  # runs that the environment configures do not read documents
    from bao_backup.core.documents.backup import BackupSpec
    from bao_backup.flows.targets.lookup import Lookup


@dataclass(frozen=True)
class OpenTarget:
    """An open store, with its settings."""

    store: Store
    #: The settings of the store.
    target: Target
    credentials: CredentialFiles
    #: Whether listings show which backups are archived. That is slower.
    tiers: bool = False
    #: For the destination of a copy: its name in the document, if it has one.
    name: str | None = None
    #: For a destination without recipients: when it takes plain backups, and the settings that forbid them.
    plaintext: PlaintextRule = PlaintextRule.UNLESS_ENCRYPTED
    encryption_requests: tuple[Problem, ...] = ()

    def objects(self, prefix: str) -> Iterator[Stored]:
        """List the objects below the folder."""
        return self.store.list_tiers(prefix) if self.tiers else self.store.list(prefix)

    @property
    def path_prefix(self) -> str:
        """The folders before the namespace in each key, without surrounding slashes."""
        return self.target.path_prefix.strip("/")

    @property
    def location(self) -> str:
        """The location for messages, such as "s3://bucket/prefix"."""
        return f"{self.store.location}/{self.path_prefix}".rstrip("/")

    def report_slow_listing(self, reporter: Reporter) -> AbstractContextManager[None]:
        """Report that the command is waiting for this target, if the `with` block takes long."""
        return report_long_wait(reporter, lambda: f"{self.location} to list the backups")

    def clusters(self) -> tuple[ClusterBackups, ...]:
        """List every cluster's backups with one LIST. Clusters below a longer path prefix come last."""
        return build_cluster_catalogs(self.objects(self.path_prefix), self.path_prefix)


@dataclass(frozen=True)
class SelectedBackups:
    """One cluster's backups in an open target."""

    target: OpenTarget
    namespace: str
    name: str
    #: The document's policy. None without a document or a policy.
    retention: RetentionPolicy | None = None
    #: The keys that may sign backups. Empty: receipts need no signature.
    trusted: tuple[PublicKey, ...] = ()
    #: The signing key's file. Empty if signing is not configured, or the key is not on this machine.
    signing_file: str = ""
    #: The settings of a run for this cluster. None without a document.
    settings: RunSettings | None = None
    #: The backups, if they were listed already to find the cluster.
    listed: tuple[StoredBackup, ...] | None = None
    #: The document's `spec.backup`. None without a document.
    spec: BackupSpec | None = None
    #: For the API: the private keys that decrypt the backups.
    identities: tuple[object, ...] = ()
    #: If this target was chosen among several: the keys that are damaged in the primary or a fallback one.
    damaged: tuple[str, ...] = ()
    #: The backups that a lookup across targets has already found here, by the requested name.
    resolved: Mapping[str, StoredBackup] = field(default_factory=dict)
    #: The name of this target among the cluster's.
    target_name: str = PRIMARY
    #: Opens the lookup across all targets, so that errors can name a better one. Returns None for a single
    #: target.
    lookup: Callable[[], Lookup | None] = lambda: None

    @property
    def store(self) -> Store:
        """The open store."""
        return self.target.store

    @property
    def prefix(self) -> str:
        """The folder of the backups in the store."""
        return cluster_prefix(self.target.path_prefix, self.namespace, self.name)

    @property
    def signing_key(self) -> SigningKey | None:
        """The key that signs the backups' attestations. Raises ConfigurationError if it is invalid."""
        if not self.signing_file:
            return None
        from bao_backup.adapters.keys.ed25519 import read_signing_key

        return read_signing_key(Path(self.signing_file))

    def backups(self, reporter: Reporter | None = None) -> tuple[StoredBackup, ...]:
        """Return the cluster's backups, newest first. If listing them takes long, `reporter` is notified."""
        if self.listed is not None:
            return self.listed
        with self.target.report_slow_listing(reporter) if reporter else nullcontext():
            return build_catalog(self.target.objects(self.prefix), self.prefix)

    def find(self, key: str, reporter: Reporter | None = None) -> StoredBackup:
        """Find the backup that `key` names, or "latest". Raises like `flows.catalog.find.find_backup`."""
        return self._find(find_backup, key, reporter or LogReporter())

    def find_backup_or_foreign(self, key: str, reporter: Reporter | None = None) -> StoredBackup:
        """Find a backup like `find`, or else another tool's snapshot with this key."""
        return self._find(find_backup_or_foreign, key, reporter or LogReporter())

    def without_failover(self, backup: StoredBackup) -> FailoverCopies:
        """Wrap a backup of this target as `FailoverCopies` that have no alternative copy."""
        target = ListedTarget(self.target_name, self.store, (), authoritative=True, recorder=self.recorder)
        return FailoverCopies(BackupCopy(target, backup))

    def describe_other_location(self, key: str, before: datetime | None = None) -> str:
        """Return a hint on which other target has `key` (or "latest"), and how to read it. May be empty."""
        lookup = self.lookup()
        return lookup.describe_other_location(key, self.target_name, before) if lookup else ""

    def check_url_matches_store(self, key: str) -> None:
        """Raise ConfigurationError if `key` is the URL of the backup's copy in another store."""
        if not matches_target(key, self.prefix, self.target.target):
            lookup = self.lookup()
            hint = lookup.hint_for_url(key) if lookup else ""
            raise other_store_error(key, self.prefix, self.target.target, hint)

    @property
    def recorder(self) -> DamageRecorder:
        """The settings for marking these backups as damaged."""
        credentials = credentials_for_commands(self.target.credentials)
        return DamageRecorder(
            self.target.target,
            lambda: self.signing_key,
            self.describe_repair,
            credentials,
            self.target_name,
            describe_good_copy=self.describe_good_copy,
        )

    def describe_repair(self, key: str) -> str:
        """Return a hint on repairing `key` from another target. Empty if none has a good copy."""
        lookup = self.lookup()
        return lookup.describe_repair(key, self.target_name) if lookup else ""

    def describe_good_copy(self, key: str) -> str:
        """Return the hint of `describe_repair`, once every target has responded or failed."""
        if lookup := self.lookup():
            lookup.targets.wait_for(lookup.targets.names)
        return self.describe_repair(key)

    def _find(self, find: Callable[..., StoredBackup], key: str, reporter: Reporter) -> StoredBackup:
        """Find the backup `key` in this target, by calling `find_backup` or a function like it.

        If that raises StorageError and another target has the backup, the error's hint names that target.
        """
        if key in self.resolved:
            return self.resolved[key]
        self.check_url_matches_store(key)
        try:
            with self.target.report_slow_listing(reporter):
                return find(
                    self.store, self.prefix, self.backups(), key, self.trusted, reporter, datetime.now(UTC)
                )
        except StorageError as error:
            if location_hint := self.describe_other_location(LATEST if key in {OLDEST, RANDOM} else key):
                raise type(error)(error.doing, error.why, hint=f"{error.hint}; {location_hint}") from error
            raise
