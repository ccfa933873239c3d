"""The safety backup: saves the current data before a restore."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from bao_backup.core import shell
from bao_backup.core.attestations.statement import SigningKey
from bao_backup.core.catalog.backups import StoredBackup, Trigger
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, backup_key, display_id, is_encrypted, short_id
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.errors.base import BaoBackupError, InternalError, InterruptedRunError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.restore import RestoreUnknownError, SafetyBackupError
from bao_backup.core.errors.storage import StorageDeniedError, StorageError
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.records import FirstAttempt
from bao_backup.core.restore.repetition import DocumentHistory, check_not_repeated, read_history
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX
from bao_backup.core.run.settings import RunSettings
from bao_backup.flows.backup.run import BackupFlow, RetryPolicy
from bao_backup.flows.restore.compare import StoredSnapshot
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.recipients import confirmed_recipients, find_one_off_refusal
from bao_backup.flows.transfer.age import can_decrypt
from bao_backup.ports import Store

_PLAINTEXT_WARNING = (
    "safety backup: it is stored in plaintext, although the newest backup there is encrypted; set"
    " encryption.recipients in the document's target"
)
_UNREADABLE_WARNING = (
    "no given identity will decrypt the safety backup, which undoes this restore: add the identity of one of"
    " the target's recipients, or correct them"
)


class SafetyBackup:
    """One backup of the class `pre-restore`, which retention neither counts nor drops.

    Attributes:
        key: the backup's key once it is stored. Empty until then.
        warnings: warnings for the user.
    """

    def __init__(
        self,
        settings: RestoreSettings,
        store: Store | None,
        *,
        server: RestoreServer,
        context: RunContext,
        signing_key: SigningKey | None = None,
    ) -> None:
        self._settings = settings
        self._store = store
        self._server = server
        self._context = context
        self._signing_key = signing_key
        #: The encryption recipients for a target that names none. Set by `resolve_recipients`.
        self._recipients: tuple[str, ...] = ()
        #: Set by `check_history`. None for a restore by command.
        self._history: DocumentHistory | None = None
        self.key = ""
        self.warnings: tuple[str, ...] = ()

    @property
    def is_misconfigured(self) -> bool:
        """Whether only one of location and store is set."""
        return (self._settings.safety is None) != (self._store is None)

    @property
    def location(self) -> str:
        """The location, for display: "s3://bucket/prefix". Empty if there is no safety backup."""
        if self._settings.safety is None or self._store is None:
            return ""
        return f"{self._store.location}/{self._settings.safety.prefix}"

    def snapshot(self) -> StoredSnapshot | None:
        """Return the safety backup for comparisons, or None if there is none or it cannot be decrypted.

        Raises StorageError.
        """
        if self._store is None or not self.key:
            return None
        before = StoredSnapshot(self._store, self._store.head(self.key), self._context.identities)
        if is_encrypted(self.key):
            try:
                next(before.chunks(), None)
            except IdentityError:
                why = "no given identity decrypts it, so the server and its standbys are not compared with it"
                self.warnings += (f"safety backup: {why}",)
                return None
        return before

    def check_history(
        self, proposal: Proposal, listed: Sequence[StoredBackup], attempts: Sequence[FirstAttempt]
    ) -> None:
        """Look for earlier safety backups of an OpenBaoRestore, in the store and in `listed`. Writes nothing.

        Raises like `check_not_repeated`, which also judges `attempts`, and SafetyBackupError for the store.
        """
        settings = self._settings
        if settings.accepted is None:
            return
        try:
            if settings.safety is not None and self._store is not None:
                prefix = settings.safety.prefix
                listed = (*listed, *build_catalog(self._store.list(prefix), prefix))
        except StorageDeniedError as error:  # a restore by key needs no list permission
            self.warnings += (f"{NOT_CHECKED_PREFIX}whether this document has run before: {error.summary}",)
        except StorageError as error:
            raise SafetyBackupError(_describe_action(proposal), str(error)) from error
        self._history = read_history(settings, settings.accepted, listed)
        check_not_repeated(settings, settings.accepted, self._history, attempts, proposal)

    def resolve_recipients(self, proposal: Proposal) -> None:
        """Determine the encryption recipients, if the target names none. Writes nothing.

        Raises SafetyBackupError if they cannot be determined.
        """
        location = self._settings.safety
        store = self._store
        if not proposal.safety or location is None or store is None or location.target.recipients:
            return
        try:
            self._recipients = self._infer_recipients(store, proposal, location)
        except StorageError as error:
            raise SafetyBackupError(_describe_action(proposal), str(error)) from error

    def predict_warnings(self, proposal: Proposal) -> tuple[str, ...]:
        """Return a warning for the plan if no given identity will decrypt it. Needs `resolve_recipients`."""
        location = self._settings.safety
        if not proposal.safety or location is None:
            return ()
        recipients = location.target.recipients or self._recipients
        if recipients and not can_decrypt(self._context.identities, recipients):
            return (_UNREADABLE_WARNING,)
        return ()

    def take(self, proposal: Proposal) -> None:
        """Take the safety backup.

        Raises SafetyBackupError on failure, and InterruptedRunError on cancellation. Raises
        RestoreUnknownError if it already exists: another start of this run created it, and may have sent the
        snapshot.
        """
        store = self._store
        policy = self._server.retry_policy
        if store is None:
            raise InternalError("take a safety backup", "there is no store for it")
        own = self._history.own if self._history else None
        if own and own.proven:  # it may be in another target
            self.key = own.key
            raise self._second_start_error()
        self._context.reporter.report("backing up the old data")
        flow = BackupFlow(
            self._run_settings(proposal, self._context.clock.now()),
            bao=self._server.bao,
            store=store,
            context=self._context,
            log_in=self._server.login.ensure,
            find_leader=self._server.find_leader,
            signing_key=self._signing_key,
            retry=RetryPolicy(attempts=policy.attempts, pause=policy.pause),
        )
        try:
            result = flow.take()
            self.key = result.receipt.key
        except InterruptedRunError, InternalError:
            raise
        except BaoBackupError as error:
            raise SafetyBackupError(
                _describe_action(proposal), str(error), hint=self._hint_for(error, proposal)
            ) from error
        finally:
            self.warnings += tuple(f"safety backup: {warning}" for warning in flow.warnings)
        if result.already_existed:
            raise self._second_start_error()
        self._context.reporter.report(f"the safety backup is {self.key}")

    def _hint_for(self, error: BaoBackupError, proposal: Proposal) -> str:
        """Offer a fallback target before going without a safety backup, if the store is at fault."""
        others = self._settings.other_sources
        names = [other.name for other in others if other.fallback and other.location != self._settings.safety]
        hint = SafetyBackupError.default_hint
        if not (names and isinstance(error, StorageError)):
            return hint
        use_fallback = f"use the fallback target with --target-name {shell.quote(names[0])}"
        if self._settings.choice.file:
            return f"{use_fallback}; otherwise {hint}"
        # The fallback's newest backup may be an older one, and its retention may not want this one.
        backup_id = shell.quote(display_id(proposal.stored.key))
        return (
            f"{use_fallback}, and select the backup by its ID, {backup_id}; if that target lacks it, run "
            f"bao-backup download {backup_id} backup.snap, and restore that file instead; otherwise {hint}"
        )

    def _second_start_error(self) -> RestoreUnknownError:
        why = f"another start of this run took the safety backup {self.key}, and may have sent the snapshot"
        return RestoreUnknownError(f"restore {self._settings.namespace}/{self._settings.name}", why)

    def _infer_recipients(
        self, store: Store, proposal: Proposal, location: BackupLocation
    ) -> tuple[str, ...]:
        """Return the age recipients for the safety backup, or () to store it in plaintext.

        This is needed if the target names no recipients: a target given as a URL does not say whether it
        encrypts. If the backup to restore is encrypted and in the same `location`, its recipients are reused.

        Raises SafetyBackupError if encryption seems to be in use, but no recipients can be confirmed.
        """
        why = "the backups there are encrypted, and the recipients for the safety backup are unknown"
        if location == self._settings.source and is_encrypted(proposal.stored.key):
            if recipients := confirmed_recipients(proposal.receipt, self._context.identities):
                return recipients
        elif self._settings.uid:  # a document without recipients means plaintext
            with suppress(StorageError):  # the listing is only needed for a warning
                if find_one_off_refusal(store, location.prefix, PlaintextRule.UNLESS_ENCRYPTED):
                    self.warnings += (_PLAINTEXT_WARNING,)
            return ()
        elif proposal.encrypted:
            why = (
                "the backup to restore is encrypted, and no receipt names the recipients for the safety"
                " backup"
            )
        elif not find_one_off_refusal(store, location.prefix, PlaintextRule.UNLESS_ENCRYPTED):
            return ()
        hint = "name them with --encrypt-to or in the document, or give --no-safety-backup"
        raise SafetyBackupError(f"back up the old data to {self.location}", why, hint=hint)

    def _run_settings(self, proposal: Proposal, now: datetime) -> RunSettings:
        """Build the settings of the backup run that takes the safety backup."""
        settings = self._settings
        taken = (settings.accepted or now).replace(microsecond=0)
        if self._history:
            backup_id = self._history.backup_id
        else:  # each restore by command gets a new key, even within the same second
            backup_id = short_id(f"{settings.uid}/{proposal.stored.key}/{now.isoformat()}", taken, 1)
        if settings.safety is None:
            raise InternalError("take a safety backup", "it has no location")
        target = settings.safety.target
        if not target.recipients:
            target = target.encrypting_to(self._recipients)
        return RunSettings(
            namespace=settings.namespace,
            name=settings.name,
            bao=settings.bao,
            target=target,
            credentials=settings.safety.credentials,
            key=backup_key(settings.safety.prefix, taken, backup_id, PRE_RESTORE_KIND),
            trigger=Trigger.PRE_RESTORE,
        )


def _describe_action(proposal: Proposal) -> str:
    return f"take a safety backup of {proposal.leader.address}"
