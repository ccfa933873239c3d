"""Finds the backup to restore, verifies it, and reads the same object a second time."""

from collections.abc import Generator, Iterator, Sequence

from bao_backup.core import shell
from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.latest import is_taken_after
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.old_latest import old_latest_warnings
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.documents.backup_url import matches_target, other_store_error
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.restore import BackupUnexpectedError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectNotFoundError,
    ReadingsDifferError,
    StorageError,
)
from bao_backup.core.errors.verification import (
    ArchiveError,
    ReceiptVersionError,
    StoredDiffersError,
    UntrustedBackupError,
    VerificationError,
)
from bao_backup.core.restore.backup_choice import (
    check_backup_choice,
    eligible_backups,
    is_in_folder,
    require_eligible_backups,
    taken_too_late_error,
)
from bao_backup.core.restore.compatibility import check_expected_backup
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.snapshot.blocks import BLOCK_SIZE, BlockSplitter
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Value
from bao_backup.flows.attestations.signatures import require_signed_receipt
from bao_backup.flows.catalog.earlier_clusters import SearchedTarget, search_earlier_clusters
from bao_backup.flows.catalog.find import (
    complete_key,
    describe_nearby_folders,
    find_encryption_variant,
)
from bao_backup.flows.catalog.hints import DocumentLookupHints, LookupHints
from bao_backup.flows.catalog.latest import find_latest
from bao_backup.flows.catalog.latest_checks import (
    ClusterReplacement,
    Fork,
    find_replacement,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.storage.read import Readable, needs_identity, read_receipt, snapshot_chunks
from bao_backup.flows.targets.failover import BackupCopy, FailoverCopies, read_with_failover
from bao_backup.flows.verify.damage import read_damage_mark
from bao_backup.flows.verify.reader import read_contents
from bao_backup.flows.verify.source import DamageRecorder, SnapshotSource, find_receipt

#: How many receipts are read at most to find a backup of the server's own cluster.
_MAX_RECEIPTS_TO_SEARCH = 50


class VerifiedSource(Value, frozen=True, kw_only=True):
    """A completely read object that matches its receipt and the expected values."""

    stored: Stored
    #: For display: "s3://bucket/key".
    location: str
    contents: Contents
    #: None for a file, and for a backup without a receipt.
    receipt: Receipt | None
    #: Whether it is in the folder of the cluster that is overwritten.
    in_own_folder: bool
    #: Whether it is an age file, whatever its name.
    encrypted: bool = False
    #: Warnings about unreadable receipts.
    warnings: tuple[str, ...] = ()


class BackupSource:
    """Finds, verifies and streams the selected backup.

    Args:
        settings: the restore's settings, which select the backup.
        source: the store of `settings.source`, or the file `settings.choice.file`.
        context: the run's context.
        trusted: if not empty, only a backup signed by one of these keys is accepted.
        signing_key: signs a record of damage.
        copies: the copies that the lookup across targets found. If set, `source` is not searched.
        hints: formats the hints in errors.
        block: the size of the blocks in which the two readings are compared, in bytes.
    """

    def __init__(
        self,
        settings: RestoreSettings,
        source: Readable,
        context: RunContext,
        *,
        trusted: Sequence[PublicKey] = (),
        signing_key: SigningKey | None = None,
        copies: FailoverCopies | None = None,
        hints: LookupHints | None = None,
        block: int = BLOCK_SIZE,
    ) -> None:
        self._copies = copies
        self._hints = hints or DocumentLookupHints()
        self._trusted = trusted
        self._signing_key = signing_key
        self._block_size = block
        self._settings = settings
        self._source = source
        self._context = context
        #: Whether the last chunk was yielded: the receiver may have the whole snapshot.
        self.fully_streamed = False
        #: The SHA-256 of the verified data up to the end of each block.
        self._block_digests: list[bytes] = []
        self._warnings: list[str] = []
        self._verified: SnapshotSource | None = None
        #: The folder's backups, if `source` was listed to find the newest one.
        self._listing: Sequence[StoredBackup] | None = None

    @property
    def store(self) -> Readable:
        """The store to read the backup from. After `verify`, the one whose copy was intact."""
        return self._source

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings so far, even if `verify` failed."""
        return tuple(self._warnings)

    def verify(self) -> VerifiedSource:
        """Find and verify the backup.

        Raises ConfigurationError, StorageError, or VerificationError (BackupUnexpectedError if it does not
        have the expected values).
        """
        check_backup_choice(self._settings)
        source, contents = read_with_failover([self._copies] if self._copies else [], self._read_and_verify)
        stored = source.stored
        receipt = source.receipt
        key = stored.key
        location = self._location(key)
        check_expected_backup(location, self._settings.choice, contents, receipt)
        if self._settings.choice.latest and receipt and receipt.taken:
            now = self._context.clock.now()
            self._warnings += old_latest_warnings(receipt.taken, self._settings.schedule, now)
        folder = self._settings.source
        in_own_folder = folder is not None and is_in_folder(key, folder.prefix)
        return VerifiedSource(
            stored=stored,
            location=location,
            contents=contents,
            receipt=receipt,
            in_own_folder=in_own_folder,
            encrypted=needs_identity(source.store, key, self._context.identities),
            warnings=tuple(self._warnings),
        )

    def check_shared_folder(self, backup: VerifiedSource, cluster_id: str) -> tuple[str, ...]:
        """Guard against `latest` or `before` selecting another cluster's backup from a shared folder.

        `cluster_id` identifies the cluster that is overwritten. If the selected `backup` is from a different
        cluster, the receipts of the folder's other backups are read. Raises BackupUnexpectedError if one of
        them is from `cluster_id`. Returns a warning if one is from a third cluster.

        If two clusters share both a folder and an automatic seal, only this check keeps the data of one from
        replacing that of the other.
        """
        choice = self._settings.choice
        folder = self._settings.source
        receipt = backup.receipt
        if folder is None or receipt is None or choice.key or choice.cluster_id:
            return ()
        selected_id = receipt.cluster.id
        if not selected_id or not cluster_id or selected_id == cluster_id:
            return ()
        store = self._copies.original.target.store if self._copies else self._source
        waiting_for = f"{store.location} to send receipts, to check for backups of this server's cluster"
        warning = ""
        with report_long_wait(self._context.reporter, lambda: waiting_for):
            backups = build_catalog(store.list(folder.prefix), folder.prefix)
            for candidate in eligible_backups(choice, backups)[:_MAX_RECEIPTS_TO_SEARCH]:
                try:
                    candidate_receipt = read_receipt(store, candidate.key)
                except ObjectNotFoundError, ObjectArchivedError, VerificationError:
                    continue
                if is_taken_after(candidate_receipt, choice.before):
                    continue
                candidate_id = candidate_receipt.cluster.id
                if candidate_id == cluster_id:
                    raise BackupUnexpectedError(
                        f"restore {backup.location}",
                        f"the backup is from the cluster {selected_id}, but {candidate.key} is from this"
                        f" server's cluster {cluster_id}",
                        hint="restore that one by its key, or accept this one with"
                        f" --expect-cluster-id {shell.quote(selected_id)}",
                    )
                if candidate_id not in {"", selected_id} and not warning:
                    warning = f"the folder also has backups of the cluster {candidate_id}, as {candidate.key}"
        return (warning,) if warning else ()

    def check_earlier_clusters(self, backup: VerifiedSource) -> tuple[str, ...]:
        """Return warnings if `latest` or `before` selected a backup with less data than an earlier cluster's.

        All targets are searched, since the disaster may have emptied the primary target, too. Raises
        BackupUnexpectedError for a recent loss in an unattended restore, and the cancellation's error.
        """
        choice = self._settings.choice
        if backup.receipt is None or choice.key or choice.cluster_id:
            return ()
        if self._copies:
            targets = [SearchedTarget(target.store, target.backups) for target in self._copies.available]
        else:
            targets = [SearchedTarget(self._source, self._listing)]
        earlier = search_earlier_clusters(targets, backup.receipt, self._trusted, self._hints, self._context)
        self._reject_ambiguous_if_unattended(None, earlier.replacement)
        return earlier.warnings

    def find(self) -> tuple[Stored, str]:
        """Return the selected object and its display location, without reading it.

        Raises ConfigurationError, StorageError, VerificationError.
        """
        check_backup_choice(self._settings)
        key, _ = self._resolve()
        return self._source.head(key), self._location(key)

    def _location(self, key: str) -> str:
        return f"{self._source.location}/{key}" if not self._settings.choice.file else key

    def _open(self) -> SnapshotSource:
        """Locate the selected backup and its receipt, and open it for reading."""
        if self._copies is not None:
            self._reject_ambiguous_if_unattended(self._copies.fork, self._copies.replacement)
            return self._copies.open(self._open_copy)
        folder = self._settings.source
        origin = self._source.location or self._settings.choice.file
        with report_long_wait(self._context.reporter, lambda: f"{origin} to find the backup"):
            try:
                key, receipt = self._resolve()
                stored = self._source.head(key)
            except ObjectNotFoundError, UntrustedBackupError:  # a missing backup has no signature
                key = (
                    find_encryption_variant(self._source, folder.prefix, self._settings.choice.key)
                    if folder
                    else ""
                )
                if not key:
                    raise
                receipt = self._load_receipt(key)
                stored = self._source.head(key)
        recorder = DamageRecorder(folder.target if folder else None, lambda: self._signing_key)
        return SnapshotSource(self._source, stored, self._context, receipt, recorder)

    def _reject_ambiguous_if_unattended(
        self, fork: Fork | None, replacement: ClusterReplacement | None
    ) -> None:
        """Raise if the restore is unattended, and the newest backup may not be the one that the user wants.

        With a `fork`, the cluster's history has split into two branches. With a `replacement`, the newest
        backup is from a new cluster, and has less data than a backup of the previous one. Only the user may
        decide these cases: by confirming the warning, or by setting the expected SHA-256 or cluster id.
        """
        settings = self._settings
        choice = settings.choice
        if not (settings.unattended or settings.restore) or choice.sha256:
            return
        if replacement is not None:
            is_expected = bool(choice.cluster_id) and choice.cluster_id == replacement.cluster_id
            if not is_expected:
                raise replacement.to_error(self._hints)
        if fork is not None:
            raise fork.to_error(self._hints)

    def _open_copy(self, copy: BackupCopy) -> SnapshotSource:
        """Open one copy of the backup, and switch to its store for all further reads."""
        self._source = copy.target.store
        key = copy.backup.key
        if self._settings.choice.key:
            receipt = self._load_receipt(key)
        else:  # the lookup has checked the signature; an archived receipt raises here
            receipt = copy.receipt or read_receipt(self._source, key)
        return SnapshotSource(
            self._source, self._source.head(key), self._context, receipt, copy.target.recorder
        )

    def _read_and_verify(self) -> tuple[SnapshotSource, Contents]:
        """Verify the object, and store the digests that a second reading is compared with."""
        source = self._open()
        self._context.reporter.report(f"verifying {self._location(source.stored.key)}")
        blocks = BlockSplitter(self._block_size)
        digests: list[bytes] = []
        contents = read_contents(
            source, lambda chunk: digests.extend(block.digest for block in blocks.feed(chunk))
        )
        self._block_digests = digests
        self._verified = source
        if source.receipt is not None and self._settings.choice.key:  # only a key selects a damaged backup
            self._warn_if_marked_damaged(source)
            if source.receipt.moved:
                self._warnings.append(f"the backup was moved here from {source.receipt.moved_from}")
        return source, contents

    def _warn_if_marked_damaged(self, source: SnapshotSource) -> None:
        """Add a warning if the backup is marked as damaged.

        Intact bytes do not rule out damage that the `verify` command or a drill found.
        """
        try:
            damaged = read_damage_mark(source)
        except (StorageError, VerificationError) as error:
            self._warnings.append(f"cannot check whether the backup is marked as damaged: {error.why}")
            return
        if damaged is not None:
            self._warnings.append(
                f"the backup has been marked as damaged since {damaged.found:%Y-%m-%d}: {damaged.reason}"
            )

    def explain_mismatch(self, error: StoredDiffersError) -> ReadingsDifferError:
        """Find out why `stream_verified` read other bytes than `verify`, by reading the backup a third time.

        If the stored backup is intact, returns the error to report. If it is damaged, raises the error of
        that third reading.
        """
        assert self._verified is not None  # noqa: S101 - `verify` ran first
        read_contents(self._verified)
        return ReadingsDifferError(error.doing, f"{error.why}, but the stored backup is intact")

    def stream_verified(self, stored: Stored, verified: Contents) -> Generator[bytes]:
        """Stream the object again, checking each block against the first reading before yielding it.

        The check uses SHA-256, without unpacking the archive again. The last chunk is held back until the
        whole object has been read. Raises ObjectChangedError, StoredDiffersError, or the cancellation's
        error.
        """
        doing = f"read {stored.key} again"
        blocks = BlockSplitter(self._block_size)
        size = 0
        block_index = 0
        held_back = b""
        for chunk in self._unverified_chunks(stored, doing):
            self._context.cancellation.raise_if_cancelled()
            size += len(chunk)
            if size > verified.size:
                raise StoredDiffersError(
                    doing, f"it is now longer than the {verified.size} bytes that were verified"
                )
            self._context.reporter.progress(size, verified.size)
            for block in blocks.feed(chunk):
                if block.digest != self._block_digests[block_index]:
                    end = (block_index + 1) * self._block_size
                    why = f"its SHA-256 up to byte {end} differs from the first reading"
                    raise StoredDiffersError(doing, why)
                block_index += 1
                if held_back:
                    yield held_back
                held_back = block.content
        rest = blocks.flush()
        if rest.digest.hex() != verified.sha256:
            raise StoredDiffersError(doing, "its SHA-256 differs from the first reading")
        self._context.cancellation.raise_if_cancelled()
        self._context.reporter.waiting("the server")
        if held_back and rest.content:
            yield held_back
        self.fully_streamed = True
        yield rest.content or held_back

    def _unverified_chunks(self, stored: Stored, doing: str) -> Iterator[bytes]:
        try:
            yield from snapshot_chunks(self._source, stored, self._context.identities)
        except (ArchiveError, IdentityError) as error:
            raise StoredDiffersError(doing, "it no longer decrypts as in the first reading") from error

    def _resolve(self) -> tuple[str, Receipt | None]:
        """Find the key of the selected backup, and its receipt."""
        choice = self._settings.choice
        folder = self._settings.source
        if choice.file:
            if self._trusted and not choice.sha256:
                self._warnings.append("a file has no signature, so the trusted keys were not checked")
            return choice.file, None
        assert folder is not None  # noqa: S101 - ensured by check_backup_choice
        if choice.key:
            if not matches_target(choice.key, folder.prefix, folder.target):
                raise other_store_error(choice.key, folder.prefix, folder.target)
            key = complete_key(self._source, folder.prefix, choice.key, self._trusted, self._context)
            return key, self._load_receipt(key)
        return self._find_latest(folder)

    def _load_receipt(self, key: str) -> Receipt | None:
        """Read the receipt of a backup selected by key. Returns None if it is missing or unusable.

        With trusted keys, a signed receipt is required.
        """
        if self._trusted:
            return require_signed_receipt(self._source, key, self._trusted)
        try:
            return find_receipt(self._source, key)
        except ReceiptVersionError:
            raise  # a good backup, whose receipt only a newer version can read
        except VerificationError as error:
            self._warnings.append(f"the backup's receipt is damaged, and was ignored: {error.why}")
            return None
        except ObjectArchivedError:
            self._warnings.append("the backup's receipt is archived, so only its own checksums were verified")
            return None

    def _find_latest(self, location: BackupLocation) -> tuple[str, Receipt]:
        """Return the key and receipt of the backup that `latest` or `before` selects. Raises if none does."""
        choice = self._settings.choice
        store = self._source
        backups = self._listing = build_catalog(store.list(location.prefix), location.prefix)
        if not backups and (nearby := describe_nearby_folders(store, location.prefix)):
            doing = f"find the newest good backup below {location.prefix}/"
            raise ObjectNotFoundError(doing, "there is no backup in this folder", hint=nearby)
        require_eligible_backups(choice, location.prefix, backups)
        now = self._context.clock.now()
        latest = find_latest(store, backups, self._trusted, self._warnings.append, now, choice.before)
        if latest is None:
            raise taken_too_late_error(choice, location.prefix)
        backup = latest.backup
        try:
            receipt = latest.receipt or read_receipt(store, backup.key)
        except ObjectArchivedError as error:
            why = f"{error.why} (--key {shell.quote(backup.key)} needs no receipt)"
            raise ObjectArchivedError(error.doing, why, hint=error.hint) from error
        replacement = find_replacement(store, backup, backups, self._trusted, receipt)
        self._reject_ambiguous_if_unattended(latest.fork, replacement)
        return backup.key, receipt
