"""The safety backup: saves the current data before a restore."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from bao_backup.core.attestations.statement import SigningKey
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, backup_key, is_encrypted, short_id
from bao_backup.core.errors.base import BaoBackupError, InternalError, InterruptedRunError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.restore import RestoreUnknownError, SafetyBackupError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run.settings import RunSettings
from bao_backup.flows.backup.run import BackupFlow, RetryPolicy
from bao_backup.flows.restore.compare import StoredSnapshot
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.recipients import proven_recipients, seems_encrypted
from bao_backup.ports import Store

_IN_PLAINTEXT = (
    "safety backup: it is stored in plaintext, although the newest backup there is encrypted; set"
    " encryption.recipients in the document's target"
)


class SafetyBackup:
    """One backup of the class `pre-restore`, which retention neither counts nor drops.

    Attributes:
        key: of the backup, as soon as it is proven; empty before.
        warnings: warnings for people.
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
        #: The recipients for a target that names none, once `check` has found them.
        self._recipients: tuple[str, ...] = ()
        self.key = ""
        self.warnings: tuple[str, ...] = ()

    @property
    def is_incomplete(self) -> bool:
        """Whether only one of location and store is set."""
        return (self._settings.safety is None) != (self._store is None)

    @property
    def place(self) -> str:
        """The location, for people: "s3://bucket/prefix". Empty if there is no safety backup."""
        if self._settings.safety is None or self._store is None:
            return ""
        return f"{self._store.location}/{self._settings.safety.prefix}"

    def snapshot(self) -> StoredSnapshot | None:
        """The data from before the restore, for comparisons. None if it was not backed up.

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

    def check(self, proposal: Proposal) -> None:
        """Find out whom it is encrypted to. Changes nothing. Raises SafetyBackupError if that is unknown."""
        place, store = self._settings.safety, self._store
        if not proposal.safety or place is None or store is None or place.target.recipients:
            return
        try:
            self._recipients = self._recipients_there(store, proposal, place)
        except StorageError as error:
            raise SafetyBackupError(_doing(proposal), str(error)) from error

    def take(self, proposal: Proposal) -> None:
        """Take it. Raises SafetyBackupError if that fails, InterruptedRunError if the run must end.

        Raises RestoreUnknownError if it exists: another start of this run made it, and may have sent the
        snapshot.
        """
        store, policy = self._store, self._server.retry_policy
        if store is None:
            raise InternalError("take a safety backup", "there is no store for it")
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
            taken = flow.take()
            self.key = taken.receipt.key
        except (InterruptedRunError, InternalError):
            raise
        except BaoBackupError as error:
            raise SafetyBackupError(_doing(proposal), str(error)) from error
        finally:
            self.warnings += tuple(f"safety backup: {warning}" for warning in flow.warnings)
        if taken.found:
            why = (
                f"another start of this run took the safety backup {self.key}, and may have sent the snapshot"
            )
            raise RestoreUnknownError(f"restore {self._settings.namespace}/{self._settings.name}", why)
        self._context.reporter.report(f"the safety backup is {self.key}")

    def _recipients_there(self, store: Store, proposal: Proposal, place: BackupLocation) -> tuple[str, ...]:
        """Those of the restored backup: a URL does not say that its target encrypts.

        Raises SafetyBackupError if the backup or the target is encrypted, and no recipients are proven.
        """
        why = "the backups there are encrypted, and the recipients for the safety backup are unknown"
        if place == self._settings.source and is_encrypted(proposal.stored.key):
            if recipients := proven_recipients(proposal.receipt, self._context.identities):
                return recipients
        elif self._settings.uid:  # a document says what it wants
            with suppress(StorageError):  # the listing serves only a warning
                self.warnings += (_IN_PLAINTEXT,) if seems_encrypted(store, place.prefix) else ()
            return ()
        elif proposal.encrypted:
            why = (
                "the backup to restore is encrypted, and no receipt names the recipients for the safety"
                " backup"
            )
        elif not seems_encrypted(store, place.prefix):
            return ()
        hint = "name them with --encrypt-to or in the document, or give --no-safety-backup"
        raise SafetyBackupError(f"back up the old data to {self.place}", why, hint=hint)

    def _run_settings(self, proposal: Proposal, now: datetime) -> RunSettings:
        """The safety backup as a run of its own."""
        settings = self._settings
        # Each restore by command is a new one, even within the same second.
        moment = settings.accepted or now
        taken = moment.replace(microsecond=0)
        # A document's restore is always the same one, even if "latest" is another backup at a second start.
        what = "" if settings.accepted is not None else proposal.stored.key
        which = f"{settings.uid}/{settings.restore}/{what}/{moment.isoformat()}"
        digits = short_id(which, taken, 1)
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
            key=backup_key(settings.safety.prefix, taken, digits, PRE_RESTORE_KIND),
            trigger=Trigger.PRE_RESTORE,
        )


def _doing(proposal: Proposal) -> str:
    return f"take a safety backup of {proposal.leader.address}"
