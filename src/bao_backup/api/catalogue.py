"""`Catalogue`, the API's main class: lists, verifies, prunes and restores one cluster's backups."""

import os
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from functools import cache, partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.audit_trail import current_user
from bao_backup.adapters.local.restore_lock import RestoreTarget
from bao_backup.adapters.new_file import check_new_file
from bao_backup.api import tasks
from bao_backup.api.drills import Keys, drill
from bao_backup.api.operation import OnProgress, as_paths, operation
from bao_backup.api.restores import build_key_check, plan_cluster_restore, restore_cluster
from bao_backup.api.secrets import OpenBackup
from bao_backup.api.secrets_history import find_changes
from bao_backup.api.server_access import Server, build_server_access
from bao_backup.api.targets import ApiHints, ClusterTargets, OpenLocation
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.name_matching import qualify_key
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import ORDINARY_CLASS, Selection
from bao_backup.core.check.report import CheckReport
from bao_backup.core.documents.encryption import parse_recipients
from bao_backup.core.documents.signing import TrustedKey
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.drill.result import DrillResult
from bao_backup.core.restore.initialization import CompletedInit, InitProposal
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.retention.plan import Plan as RetentionPlan
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import Result, RetentionOutcome
from bao_backup.core.run.request import kind_for_trigger, trigger_for_class
from bao_backup.core.run.settings import Audience, RunSettings
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.core.verify.scrub import DEFAULT_SCRUB_INTERVAL_DAYS, ScrubPolicy
from bao_backup.executor.backup import Ports, execute_backup
from bao_backup.executor.download import download_to
from bao_backup.executor.restore import RestorePorts
from bao_backup.executor.targets.enclosing import check_not_cluster_folder
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks.check import prepare_check
from bao_backup.executor.tasks.verify import VerifyRequest
from bao_backup.executor.tasks.verify import plan as plan_verification
from bao_backup.flows.catalog.find import LATEST, OLDEST, RANDOM
from bao_backup.flows.restore.initialize import CheckKeys
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.history import History
from bao_backup.flows.storage.read import read_receipt
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.flows.targets.failover import FailoverCopies
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.flows.verify.scrub import ScrubOutcome
from bao_backup.flows.verify.verdicts import VerifiedBackup
from bao_backup.host.file_names import absolute_unless_secret
from bao_backup.ports import Reporter
from bao_backup.wiring import load_identities, open_store_at, parse_trusted_keys, read_trusted_keys


class Catalogue:
    """One cluster's backups in a target. Use `open_catalogue` to get one.

    Each operation is independent of the others, so threads may share a catalogue.
    """

    def __init__(
        self,
        namespace: str,
        name: str,
        location: BackupLocation,
        environment: Mapping[str, str],
        trusted: tuple[TrustedKey, ...],
        identities: Sequence[Path] = (),
        secondary_targets: Mapping[str, Catalogue] | None = None,
        fallbacks: Sequence[str] = (),
    ) -> None:
        self._identity_files = tuple(map(str, identities))
        self._identities = load_identities(identities)
        self._namespace = namespace
        self._name = name
        self._location = location
        self._environment = environment
        self._trusted_keys = trusted
        self._copy_warnings: tuple[str, ...] = ()
        self._trusted = parse_trusted_keys(trusted)
        self._store = open_store_at(location, environment)
        others = (secondary_targets or {}).items()
        secondaries = {name: other._targets.primary for name, other in others}  # noqa: SLF001 - its own class
        self._targets: ClusterTargets = ClusterTargets(
            OpenLocation(location, self._store), secondaries, fallbacks
        )

    @property
    def location(self) -> str:
        """The cluster's folder in the target, such as "s3://backups/team-a/default/vault"."""
        return f"{self._store.location}/{self._location.prefix}"

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings about the target, such as plain HTTP, and those of the last copy into it."""
        return self._location.target.warnings + self._copy_warnings

    # --- listing -------------------------------------------------------------------------------

    def backups(self) -> tuple[StoredBackup, ...]:
        """List the cluster's backups, newest first and without duplicates. Lists each target once."""
        with operation(None) as context:
            if lookup := self._targets.lookup(self._trusted, context):
                return tuple(copies.current.backup for copies in lookup.find_all(Selection()))
        backups = build_catalog(self._store.list(self._location.prefix), self._location.prefix)
        return with_real_times(self._store, backups, Selection())

    def find(self, key: str = "latest", *, progress: OnProgress | None = None) -> StoredBackup:
        """Find the backup that `key` names: an ID or ID prefix, a key, a URL, or "latest"."""
        with operation(progress) as context:
            copy = self._find(key, context, SelectedBackups.find).current
            return with_real_times(copy.target.store, [copy.backup], Selection())[0]

    def receipt(self, key: str = "latest") -> Receipt:
        """Return a backup's receipt: what was stored, and what it contains. Fails if it has none."""
        with operation(None) as context:
            copy = self._find(key, context, SelectedBackups.find).current
            return copy.receipt or read_receipt(copy.target.store, copy.backup.key)

    # --- reading a backup ----------------------------------------------------------------------

    def verify(
        self,
        key: str = "latest",
        *,
        read_only: bool = False,
        adopt: bool = False,
        progress: OnProgress | None = None,
    ) -> VerifiedBackup:
        """Read a backup back, and compare it with its checksums and receipt.

        Writes a missing receipt and records the result, unless `read_only` is set. In a folder that may be
        the OpenBao operator's, it does so only with `adopt`. A missing receipt also needs `adopt` if another
        target has a good copy.
        """
        with operation(progress) as context:
            selected = self._select_backups()
            backup = selected.find_backup_or_foreign(key, context.reporter)
            request = VerifyRequest(selected, [backup], self._identities, read_only=read_only, adopt=adopt)
            return plan_verification(request, context).verify(backup.key, damaged=backup.damaged)

    def download(
        self, key: str, file: Path, *, overwrite: bool = False, progress: OnProgress | None = None
    ) -> Contents:
        """Download a backup into a file, which appears only after the whole backup is verified."""
        check_new_file(file, overwrite=overwrite, overwrite_option="overwrite=True")
        with operation(progress) as context:
            return download_to(
                file, self._find(key, context), self._with_identities(context), overwrite=overwrite
            )

    def open_backup(self, key: str, keys: Keys, *, progress: OnProgress | None = None) -> OpenBackup:
        """Open a backup with its keys, to read and restore secrets.

        `progress` also receives the progress of all later operations on the open backup.
        """
        return OpenBackup(
            lambda context, warn: self._find(key, context, warn=warn),
            keys,
            progress,
            self._identities,
            self._trusted,
        )

    def history(
        self,
        path: str,
        keys: Keys,
        *,
        since: datetime | None = None,
        until: datetime | None = None,
        values: bool = False,
        progress: OnProgress | None = None,
    ) -> History:
        """Return when a secret, a folder or a policy changed, and which backup has each state.

        Check the result's `not_opened` for backups that could not be opened.
        """
        lookup = partial(self._targets.lookup, self._trusted)
        return find_changes(
            self._select_backups(), lookup, path, keys, (since, until), progress, values=values
        )

    # --- maintenance ---------------------------------------------------------------------------

    def scrub(
        self,
        *,
        every_days: int = DEFAULT_SCRUB_INTERVAL_DAYS,
        max_bytes: int = 0,
        progress: OnProgress | None = None,
    ) -> ScrubOutcome:
        """Verify the backups that were not read for `every_days`, up to `max_bytes` (0: no limit)."""
        return tasks.scrub(
            self._select_backups(), ScrubPolicy(every_days=every_days, max_bytes=max_bytes), progress
        )

    def copy(
        self, into: Catalogue, *, since: datetime | None = None, progress: OnProgress | None = None
    ) -> tuple[VerifiedBackup, ...]:
        """Copy the good backups that are missing from `into`, and return them.

        `into` is the same cluster's catalogue in another target. If it has no recipients, it inherits those
        of this catalogue. Read its `warnings` afterwards.
        """

        def save_warnings(warnings: tuple[str, ...]) -> None:
            into._copy_warnings = warnings

        # A primary target does not inherit from its secondary ones.
        is_repair = any(other.location == self._location for other in into._targets.other_sources)
        return tasks.copy(
            self._select_backups(),
            into._select_backups(),
            since,
            progress,
            save_warnings,
            inherit_recipients=not is_repair,
        )

    def plan_prune(self, policy: RetentionPolicy, *, cluster_id: str = "") -> RetentionPlan:
        """Return which backups `prune` would keep and delete, and why. Deletes nothing."""
        return tasks.plan_prune(self._select_backups(), policy, cluster_id)

    def prune(
        self, policy: RetentionPolicy, *, cluster_id: str = "", progress: OnProgress | None = None
    ) -> RetentionOutcome:
        """Delete the backups that the retention policy does not keep.

        If the folder has backups of several clusters, `cluster_id` selects one. The default is that of the
        newest backup, but if clusters took turns in the folder, nothing is deleted without `cluster_id`.
        """
        return tasks.prune(self._select_backups(), policy, cluster_id, progress)

    def drill(
        self,
        key: str = "latest",
        *,
        keys: Keys | None = None,
        canaries: Sequence[str] = (),
        server_binary: Path | None = None,
        progress: OnProgress | None = None,
    ) -> DrillResult:
        """Restore a backup into an isolated server, and check its data. A canary is "PATH[=SHA256]"."""
        return drill(self._select_backups(), key, keys, canaries, server_binary, progress)

    # --- server operations ---------------------------------------------------------------------

    def back_up(
        self, server: Server, *, kind: str = ORDINARY_CLASS, progress: OnProgress | None = None
    ) -> Result:
        """Back up the cluster now. Only a complete backup becomes visible in the target.

        `kind` is the backup's class: "ordinary" or "pre-upgrade".
        """
        trigger = trigger_for_class(kind)
        settings = RunSettings(
            namespace=self._namespace,
            name=self._name,
            kind=kind_for_trigger(trigger),
            trigger=trigger,
            audience=Audience.TERMINAL,
            bao=build_server_access(server),
            target=self._location.target,
            credentials=self._location.credentials,
            plaintext=PlaintextRule.UNLESS_ENCRYPTED,
            trusted_keys=self._trusted_keys,
        )
        with operation(progress, settings.deadline_seconds) as context:
            check_not_cluster_folder(self._select_backups().target)
            result, error = execute_backup(settings, context, self._environment, Ports())
            if error is not None:
                raise error
            return replace(result, by=current_user())

    def check(self, server: Server | None = None, *, progress: OnProgress | None = None) -> CheckReport:
        """Test whether backups will work: server, login, store, permissions and clocks.

        Failures are lines of the report, not exceptions. Without a server, only the target is tested.
        """
        bao = None if server is None else build_server_access(server)
        prepared = prepare_check(
            self._namespace, self._name, self._location, bao, plaintext=PlaintextRule.UNLESS_ENCRYPTED
        )
        prepared = prepared._replace(identities=self._identities, trusted=self._trusted)
        with operation(progress) as context:
            return prepared.build_flow(context, self._environment).run()

    def restore(
        self,
        key: str,
        server: Server,
        *,
        confirm: Callable[[Proposal], bool],
        force: bool = False,
        safety_backup: bool = True,
        progress: OnProgress | None = None,
    ) -> CompletedRestore:
        """Restore a backup into a cluster. Everything in that cluster is overwritten.

        Args:
            key: an ID or ID prefix, a key, a URL, or "latest".
            server: the cluster that is overwritten.
            confirm: gets the verified backup and what it would overwrite. Unless it returns True, nothing is
                changed.
            force: accept a snapshot of other unseal keys or of a newer version.
            safety_backup: back up the current data before overwriting it.
            progress: receives the progress.

        Raises BaoBackupError. With exit code 9, it is not known whether the server took the snapshot: do not
        send it again, but use `bao-backup restore --find-out`. With exit code 10, the backup is restored,
        but no server may restart yet: the error's `restored` has the result.
        """
        target, settings, ports = self._prepare_restore(key, server, force=force, safety_backup=safety_backup)
        return restore_cluster(target, settings, self._environment, confirm, progress, ports)

    def plan_restore(
        self,
        key: str,
        server: Server,
        *,
        force: bool = False,
        safety_backup: bool = True,
        progress: OnProgress | None = None,
    ) -> Proposal:
        """A dry run of `restore`: do all its checks, change nothing, and return what `confirm` would get.

        Raises BaoBackupError if `restore` would be refused.
        """
        target, settings, ports = self._prepare_restore(key, server, force=force, safety_backup=safety_backup)
        return plan_cluster_restore(target, settings, self._environment, progress, ports)

    def initialize(
        self,
        key: str,
        server: Server,
        *,
        confirm: Callable[[InitProposal], bool],
        unseal_keys: Path | None = None,
        progress: OnProgress | None = None,
    ) -> CompletedInit:
        """Restore a backup into new servers, none of which is initialised. It needs no login.

        Args:
            key: an ID or ID prefix, a key, a URL, or "latest".
            server: the new servers. The first one that responds gets the backup, and the others join it.
            confirm: gets the verified backup and the servers. Unless it returns True, nothing is changed.
            unseal_keys: a file or a folder with the keys from the time of the backup. Without it, a server
                with a Shamir seal waits for them afterwards.
            progress: receives the progress.

        Raises BaoBackupError. Its hint says which state the server is in, and what to do.
        """
        check_keys = build_key_check(unseal_keys)
        target, settings, ports = self._prepare_restore(key, server, initialize=True, check_keys=check_keys)
        completed = restore_cluster(
            target,
            settings,
            self._environment,
            lambda proposal: isinstance(proposal, InitProposal) and confirm(proposal),
            progress,
            ports,
        )
        assert isinstance(completed, CompletedInit)  # noqa: S101 - the settings ask for it
        return completed

    def _prepare_restore(
        self,
        key: str,
        server: Server,
        *,
        force: bool = False,
        safety_backup: bool = False,
        initialize: bool = False,
        check_keys: CheckKeys | None = None,
    ) -> tuple[RestoreTarget, Callable[[RunContext], RestoreSettings], RestorePorts]:
        """Return the restore's target, a function that builds its settings, and its ports."""
        bao = build_server_access(server)
        target = RestoreTarget(self._namespace, self._name, bao.connection.addresses, match_by_name=False)
        others = self._targets.other_sources

        def settings(context: RunContext) -> RestoreSettings:
            return RestoreSettings(
                namespace=self._namespace,
                name=self._name,
                bao=bao,
                choice=self._restore_choice(key, context),
                source=self._location,
                other_sources=others,
                unattended=True,
                force=force,
                initialize=initialize,
                safety=self._location if safety_backup else None,
                identities=self._identity_files,
                trusted_keys=self._trusted_keys,
            )

        ports = RestorePorts(store=self._targets.store_at, hints=ApiHints(), check_keys=check_keys)
        return target, settings, ports

    def _restore_choice(self, key: str, context: RunContext) -> BackupChoice:
        """Resolve `key` to the backup that a restore should use.

        The search for "latest", and that among several targets, is left to the restore, so that its checks
        apply and its proposal has the warnings.
        """
        if key == LATEST:
            return BackupChoice(latest=True)
        if not self._targets.other_sources or key in {OLDEST, RANDOM}:
            return BackupChoice(key=self._select_backups().find_backup_or_foreign(key, context.reporter).key)
        self._select_backups().check_url_matches_store(key)
        return BackupChoice(key=qualify_key(self._location.prefix, key))

    def _select_backups(self) -> SelectedBackups:
        target = OpenTarget(self._store, self._location.target, self._location.credentials)

        @cache
        def lookup() -> Lookup | None:
            with operation(None) as context:
                return self._targets.lookup(self._trusted, context)

        return SelectedBackups(
            target,
            self._namespace,
            self._name,
            trusted=self._trusted,
            identities=self._identities,
            lookup=lookup,
        )

    def _with_identities(self, context: RunContext) -> RunContext:
        return context._replace(identities=self._identities)

    def _find(
        self,
        key: str,
        context: RunContext,
        find_in_primary: Callable[
            [SelectedBackups, str, Reporter], StoredBackup
        ] = SelectedBackups.find_backup_or_foreign,
        warn: Callable[[str], None] | None = None,
    ) -> FailoverCopies:
        """Find the backup that `key` names, and its copies in all targets.

        `find_in_primary` searches the primary target alone. It is used if there is no other target, if `key`
        is "oldest" or "random", or if the search in all targets finds nothing.
        """
        lookup = None if key in {OLDEST, RANDOM} else self._targets.lookup(self._trusted, context, warn)
        selected = self._select_backups()
        if lookup and (copies := lookup.find(key)):
            return copies
        return selected.without_failover(find_in_primary(selected, key, context.reporter))


def open_catalogue(
    target: str,
    cluster: str,
    *,
    credentials: Path | Mapping[str, str] | None = None,
    trusted_keys: Sequence[Path] = (),
    identities: Sequence[Path] = (),
    encrypt_to: Sequence[str] = (),
    secondary_targets: Mapping[str, Catalogue] | None = None,
    fallbacks: Sequence[str] = (),
) -> Catalogue:
    """Open the backups of one cluster. Sends no request to the target yet.

    Args:
        target: a URL as for `--target`: "s3://BUCKET/PREFIX", "file:///FOLDER".
        cluster: "NAMESPACE/NAME".
        credentials: a folder with one file for each credential; or the credentials themselves by name, such
            as AWS_ACCESS_KEY_ID. None: the environment has them.
        trusted_keys: files with public keys in PEM. With any key here, only backups that one of them signed
            count as "latest", and only those are restored.
        identities: files with the private keys that decrypt backups.
        encrypt_to: the age or SSH public keys that new backups and copies in this target are encrypted to.
        secondary_targets: the cluster's catalogues in targets with copies, by name. Operations that read a
            backup also search these, and fail over to a copy if the backup is damaged or lost here.
        fallbacks: names of secondary targets that are trusted like this one, and so decide what "latest" is.

    Raises BaoBackupError for a target or credentials that cannot work.
    """
    namespace, _, name = cluster.rpartition("/")
    texts = [encrypt_to] if isinstance(encrypt_to, str) else map(str, encrypt_to)
    parsed = parse_target_url(target).encrypting_to(parse_recipients(texts, "encrypt_to"))
    location = BackupLocation(
        target=parsed,
        credentials=CredentialFiles(
            folder=absolute_unless_secret(credentials) if isinstance(credentials, Path) else ""
        ),
        prefix=cluster_prefix(parsed.path_prefix, namespace or "default", name),
    )
    environment = credentials if isinstance(credentials, Mapping) else os.environ
    return Catalogue(
        namespace or "default",
        name,
        location,
        environment,
        read_trusted_keys(as_paths(trusted_keys)),
        as_paths(identities),
        secondary_targets,
        fallbacks,
    )
