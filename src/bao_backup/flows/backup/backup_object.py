"""Checks the backup that a run has uploaded, and writes its receipt.

A run may have two instances, for example if Kubernetes restarts a pod. The first complete backup stays, and
the receipt describes the object next to it, unless an instance is killed between overwriting the two.
"""

from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core.attestations.statement import AttestationKind, SigningKey
from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import parse_key, receipt_key
from bao_backup.core.catalog.receipt import (
    Fingerprint,
    Receipt,
    Verification,
    build_cluster_identity,
    encode_receipt,
)
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.errors.verification import ReceiptVersionError, StoredDiffersError, VerificationError
from bao_backup.core.run.settings import Audience, RunSettings
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.signatures import sign_receipt
from bao_backup.flows.attestations.statements import record_fallback, record_verification
from bao_backup.flows.backup.write_probe import probe_empty_folder
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import (
    check_against_receipt,
    read_contents_once,
    read_fingerprint,
    read_receipt,
)
from bao_backup.ports import Store

#: Attempts to replace a receipt that other instances of the run change concurrently.
RECEIPT_ATTEMPTS = 5

#: Attempts to find a new backup in a listing, and seconds between them: some stores list objects late.
LIST_ATTEMPTS = 5
LIST_RETRY_DELAY = 1.0

NO_LOCK_WARNING = (
    "s3.objectLock is set, but the backup has no known lock: set a default retention on the bucket, and"
    " grant the identity s3:GetObjectRetention"
)


class BackupObject:
    """The stored snapshot of one backup run. Checks it after the upload, and writes its receipt."""

    def __init__(
        self,
        settings: RunSettings,
        store: Store,
        context: RunContext,
        signing_key: SigningKey | None = None,
        watch: InventoryWatch | None = None,
    ) -> None:
        self._settings = settings
        self._store = store
        self._context = context
        self._signing_key = signing_key
        self._watch = watch
        #: Whether `find_completed` saw an unusable backup with a receipt under this key.
        self._replaces_existing = False
        #: Warnings for the user.
        self.warnings: list[str] = []

    def find_completed(self) -> Receipt | None:
        """Return the receipt that another instance of this run wrote, if its backup exists and is intact.

        A receipt that is damaged, or does not match the backup, will be replaced by this run.
        """
        try:
            receipt = read_receipt(self._store, self._settings.key)
            head = self._store.head(self._settings.key)
        except ObjectNotFoundError:
            return None
        except ReceiptVersionError:
            raise
        except VerificationError as error:
            self._context.reporter.report(f"{error}: it will be replaced")
            self._replaces_existing = True
            return None
        self._replaces_existing = True
        if head.size != receipt.size:
            self._context.reporter.report(
                f"{head.key} has {head.size} bytes, its receipt says {receipt.size}: both will be replaced"
            )
            return None
        if receipt.nonce != self._settings.nonce:
            self._context.reporter.report(
                f"{head.key} has a receipt from a different run: it will be replaced"
            )
            return None
        return receipt if self._is_intact(head, receipt) else None

    def _is_intact(self, stored: Stored, receipt: Receipt) -> bool:
        """Read back the other instance's backup, which somebody may have replaced, and check its digest."""
        try:
            check_against_receipt(receipt, read_fingerprint(self._store, stored, self._context))
        except VerificationError as error:
            self._context.reporter.report(f"{error.message}: it will be replaced")
            return False
        return True

    def probe_write(self) -> None:
        """If the folder is empty, test whether a receipt can be written. See `write_probe`."""
        name = parse_key(self._settings.key, self._settings.prefix)
        probe_number = int(name.id, 16) if name is not None else 0
        if warning := probe_empty_folder(
            self._store, self._settings.prefix, probe_number, self._settings.earlier
        ):
            self.warnings.append(warning)

    def verify_upload(self, stored: Stored, sent: Fingerprint) -> Stored:
        """Compare the stored object with the uploaded data, and return its current metadata.

        The object is read back if `verify` requires that, and if its ETag has changed since the upload: some
        stores change it later.
        """
        doing = f"verify {self._store.location}/{self._settings.key}"
        if self._settings.target.relies_on_default_lock and stored.locked_until is None:
            self.warnings.append(NO_LOCK_WARNING)
        head = self._store.head(self._settings.key)
        if not _etags_match(stored, head):
            self._check_same_data(head, sent, doing)
            return replace(head, locked_until=stored.locked_until)
        try:
            if head.size != sent.size:
                raise StoredDiffersError(doing, f"{head.size} bytes stored, {sent.size} sent")
            if self._settings.verify is VerifyLevel.FULL:
                self._context.reporter.report("reading the backup back to verify it")
                if read_fingerprint(self._store, head, self._context) != sent:
                    raise StoredDiffersError(doing, "the stored SHA-256 does not match the uploaded data")
        except VerificationError as error:
            self._delete_own_object(stored, "is damaged")
            raise StoredDiffersError(doing, error.why) from error
        return stored

    def _check_same_data(self, head: Stored, sent: Fingerprint, doing: str) -> None:
        """Read back an object whose ETag changed. Raises ObjectChangedError unless it has the sent data."""
        has_same_data = False
        if head.size == sent.size:
            self._context.reporter.report("the object's ETag changed after the upload: reading it back")
            with suppress(VerificationError):
                has_same_data = read_fingerprint(self._store, head, self._context) == sent
        if not has_same_data:
            raise ObjectChangedError(doing, "the object was replaced after the upload")

    def _delete_own_object(self, stored: Stored, why: str) -> None:
        """Delete the object that this run uploaded, unless another instance of the run has replaced it.

        A failure becomes a warning, in which `why` follows the key, as in "KEY is damaged".
        """
        try:
            self._store.delete_if_unchanged(stored)
        except ObjectChangedError:
            return  # another instance has replaced it
        except StorageError as error:
            self.warnings.append(f"{stored.key} {why} and could not be deleted: {error.why}")

    def write_receipt(
        self,
        leader: Leader,
        stored: Stored,
        contents: Contents,
        *,
        started: datetime,
        stream_started: datetime,
        leader_check: LeaderCheck,
    ) -> Receipt:
        """Write and return the backup's receipt. This is the last step, and makes the backup count.

        `started` is when the run started, and `stream_started` when the server began to send the snapshot. If
        another instance of this run replaces the object meanwhile, the receipt is rewritten for the new
        object.

        Receipts are never deleted here, only created or replaced conditionally, so another instance's receipt
        is never lost.
        """
        while True:
            finished = self._context.clock.now()
            receipt = Receipt(
                key=self._settings.key,
                size=contents.size,
                sha256=contents.sha256,
                started=started,
                stream_started=stream_started,
                finished=finished,
                slot=self._settings.slot,
                nonce=self._settings.nonce,
                trigger=self._settings.trigger,
                cluster=build_cluster_identity(self._settings.namespace, self._settings.name, leader),
                snapshot=contents.meta,
                leader_check=leader_check,
                members=contents.members,
                inventory=contents.inventory,
                verification=Verification(level=self._settings.verify, time=finished),
                compared=False,
                trust=self._settings.trusted_keys_digest,
                unannounced=self._settings.audience is Audience.TERMINAL,
                locked_until=stored.locked_until,
                tool=f"bao-backup {__version__}",
            ).of_object(contents)
            receipt = self._compare_and_sign(receipt)
            if self._settings.fallback:
                record_fallback(self._store, AttestationKind.FALLBACK, receipt.key, receipt, finished)
            self._put_receipt_or_delete_backup(receipt, stored)
            head = self._store.head(receipt.key)
            if _etags_match(stored, head):
                if self._replaces_existing:
                    self._verify_replacement(head, receipt)
                return receipt
            # Another instance replaced the object after this one checked it, and may have exited since. The
            # receipt now describes the old object, so verify the current one and write its receipt.
            if receipt.encryption:  # that would need a private key, so retry with a new snapshot
                replaced = StorageError(
                    f"verify {head.key}", "another instance of this run replaced the object"
                )
                replaced.restartable = True
                raise replaced
            self._context.reporter.report(
                f"{head.key} was replaced by another instance of this run: reading it"
            )
            stored = head
            contents = read_contents_once(self._store, head, self._context)

    def _compare_and_sign(self, receipt: Receipt) -> Receipt:
        """Check for losses and forks, set `previous`, and sign the receipt. All three share one listing."""
        backups = None
        if self._watch is not None:
            receipt = self._watch.compare(receipt)
            backups = self._watch.backups
        if backups is None and self._signing_key is not None:
            backups = build_catalog(self._store.list(self._settings.prefix), self._settings.prefix)
        if backups is not None:
            other_keys = (backup.key for backup in good_backups(backups) if backup.key != receipt.key)
            receipt = replace(receipt, previous=next(other_keys, ""))
            if self._signing_key is not None:
                sign_receipt(self._store, receipt, backups, self._signing_key)
        return receipt

    def _verify_replacement(self, stored: Stored, receipt: Receipt) -> None:
        """Read back an object that replaced an earlier one under the same key, and attest that it is intact.

        Without that attestation, any `damaged` mark of the earlier object would still apply. A failure is
        only a warning.
        """
        try:
            check_against_receipt(receipt, read_fingerprint(self._store, stored, self._context))
            now = max(self._context.clock.now(), stored.modified)  # the store's clock may be ahead
            record_verification(self._store, stored, receipt.sha256, now, self._signing_key)
        except (StorageError, VerificationError) as error:
            self.warnings.append(
                f"{stored.key} replaced a backup, but was not verified: {error.why}; run bao-backup verify"
            )

    def _put_receipt_or_delete_backup(self, receipt: Receipt, stored: Stored) -> None:
        """Write the receipt. If that fails, delete the object: each retry would leave another one."""
        try:
            self._put_receipt(receipt, stored)
        except ObjectExistsError, ObjectChangedError:
            raise
        except StorageError:
            if not self._may_have_receipt():
                self._delete_own_object(stored, "has no receipt")
            raise

    def _may_have_receipt(self) -> bool:
        """Whether a receipt may exist: from a write whose response was lost, or from another instance."""
        try:
            self._store.head(receipt_key(self._settings.key))
        except ObjectNotFoundError:
            return False
        except StorageError:
            return True
        return True

    def _put_receipt(self, receipt: Receipt, stored: Stored) -> None:
        """Create the receipt, or replace one that does not describe the current object.

        Raises ObjectExistsError if another instance of the run has written a valid receipt.
        """
        key = receipt_key(receipt.key)
        body = encode_receipt(receipt)
        doing = f"create {self._store.location}/{key}"
        for _ in range(RECEIPT_ATTEMPTS):
            with suppress(ObjectExistsError):
                self._store.create(key, body)
                return
            with suppress(ObjectNotFoundError, ObjectChangedError):  # it has changed: read it again
                receipt_head = self._store.head(key)
                existing = self._existing_receipt()
                if existing == receipt:
                    return  # it was written, but the response was lost
                if existing is not None and _is_same_run_and_data(existing, receipt):
                    raise ObjectExistsError(doing, "another instance of this run finished first")
                if not _etags_match(stored, self._store.head(receipt.key)):
                    raise ObjectExistsError(
                        doing, "the existing receipt belongs to a backup that replaced this one"
                    )
                self._store.replace(receipt_head, body)
                return
        raise ObjectChangedError(doing, f"the receipt changed {RECEIPT_ATTEMPTS} times during the update")

    def _existing_receipt(self) -> Receipt | None:
        """Read the existing receipt. Returns None if it is invalid."""
        try:
            return read_receipt(self._store, self._settings.key)
        except ReceiptVersionError:
            raise
        except VerificationError:
            return None


def _is_same_run_and_data(first: Receipt, second: Receipt) -> bool:
    """Whether two instances of one run wrote these receipts, for the same data."""
    return (first.nonce, first.size, first.sha256) == (second.nonce, second.size, second.sha256)


def _etags_match(stored: Stored, head: Stored) -> bool:
    """Whether the ETags are equal. A missing ETag counts as a match."""
    return stored.etag is None or head.etag is None or stored.etag == head.etag


def confirm_listed(store: Store, prefix: str, key: str, stop: Cancellation) -> tuple[Stored, ...] | None:
    """Wait until the backup appears in the folder's listing, and return that listing.

    No other command could find the backup otherwise. Returns None if the listing fails, and raises
    StorageError if the backup never appears.
    """
    for _ in range(LIST_ATTEMPTS):
        try:
            listed = tuple(store.list(prefix))
        except StorageError:
            return None
        if any(stored.key == key for stored in listed):
            return listed
        stop.wait(LIST_RETRY_DELAY)
    raise StorageError(
        f"list {store.location}/{prefix}",
        f"{key} was stored, but is missing from the listing, so no command can find it",
        hint="check spec.backup.target: the endpoint must be the store's own, without the bucket",
    )
