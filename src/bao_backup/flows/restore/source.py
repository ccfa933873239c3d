"""Finds the backup to restore, verifies it, and reads the same object a second time."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence

from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import describe_newer
from bao_backup.core.documents.backup_url import fits_target, other_store_error
from bao_backup.core.errors.base import BaoBackupError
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
    candidates,
    check_backup_choice,
    fitting,
    is_in_folder,
    taken_later_error,
    taken_too_late,
)
from bao_backup.core.restore.compatibility import check_expected
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.snapshot.blocks import BLOCK, Blocks
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Value
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.catalog.find import (
    checked_receipt,
    complete_key,
    describe_nearby,
    find_twin,
    native_first,
)
from bao_backup.flows.catalog.hints import Advice, DocumentAdvice
from bao_backup.flows.catalog.latest_checks import (
    Fork,
    Replacement,
    describe_fuller,
    find_fork,
    find_replacement,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import announcing_wait
from bao_backup.flows.storage.read import Readable, needs_identity, read_receipt, snapshot_chunks
from bao_backup.flows.targets.failover import Copies, Found, read_any
from bao_backup.flows.verify.damage import recorded_damage
from bao_backup.flows.verify.reader import read_chunks, read_contents
from bao_backup.flows.verify.source import Recorder, SnapshotSource, find_receipt

#: How many receipts are read at most to find a backup of the server's own cluster.
_READ_OF_OTHERS = 50


class ProvenBackup(Value, frozen=True, kw_only=True):
    """A completely read object that matches its receipt and the expected values."""

    stored: Stored
    #: For people: "s3://bucket/key".
    location: str
    contents: Contents
    #: None for a file, and for a backup without a receipt.
    receipt: Receipt | None
    #: Whether it is in the folder of the cluster that is overwritten.
    own: bool
    #: Whether it is an age file, whatever its name.
    encrypted: bool = False
    #: Warnings about unreadable receipts.
    warnings: tuple[str, ...] = ()


class BackupSource:
    """Finds, verifies and streams the selected backup.

    Args:
        settings: the selection.
        source: where it is: the store of `settings.source`, or the file `settings.choice.file`.
        context: of the run.
        trusted: with any key here, only a backup that one of them signed counts.
        signing_key: signs a record of damage.
        copies: the backup as the lookup among several targets found it, in place of a search in `source`.
        advice: words the next steps.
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
        copies: Copies | None = None,
        advice: Advice | None = None,
        block: int = BLOCK,
    ) -> None:
        self._copies = copies
        self._advice = advice or DocumentAdvice()
        self._trusted = trusted
        self._signing_key = signing_key
        self._block = block
        self._settings = settings
        self._source = source
        self._context = context
        #: Whether the last chunk was yielded: the receiver may have the whole snapshot.
        self.whole = False
        #: The SHA-256 of the verified data up to the end of each block.
        self._sums: list[bytes] = []
        self._warnings: list[str] = []
        self._verified: SnapshotSource | None = None

    @property
    def store(self) -> Readable:
        """Where the backup is read. After `prove`, that is the target of the copy that was whole."""
        return self._source

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings so far, also if `prove` failed."""
        return tuple(self._warnings)

    def prove(self) -> ProvenBackup:
        """Find and verify the backup.

        Raises ConfigurationError, StorageError, or VerificationError (BackupUnexpectedError if it does not
        have the expected values).
        """
        check_backup_choice(self._settings)
        source, contents = read_any([self._copies] if self._copies else [], self._read)
        stored, receipt = source.stored, source.receipt
        key, location = stored.key, self._location(stored.key)
        check_expected(location, self._settings.choice, contents, receipt)
        place = self._settings.source
        own = place is not None and is_in_folder(key, place.prefix)
        return ProvenBackup(
            stored=stored,
            location=location,
            contents=contents,
            receipt=receipt,
            own=own,
            encrypted=needs_identity(source.store, key, self._context.identities),
            warnings=tuple(self._warnings),
        )

    def check_clusters(self, backup: ProvenBackup, cluster_id: str) -> tuple[str, ...]:
        """Warn if the newest backup is not of this cluster, and an older one is of a third.

        Raise BackupUnexpectedError if an older one is of this cluster.

        Two clusters share the folder then. Where their servers also share an automatic seal, nothing else
        would keep the data of one from replacing that of the other.
        """
        choice, place, receipt = self._settings.choice, self._settings.source, backup.receipt
        if place is None or receipt is None or choice.key or choice.cluster_id:
            return ()
        other = receipt.cluster.id
        if not other or not cluster_id or other == cluster_id:
            return ()
        third = ""
        home = self._copies.original.target.store if self._copies else self._source
        backups = catalogue(home.list(place.prefix), place.prefix)
        for each in fitting(choice, backups)[:_READ_OF_OTHERS]:
            try:
                found = read_receipt(home, each.key).cluster.id
            except (ObjectNotFoundError, ObjectArchivedError, VerificationError):
                continue
            if found == cluster_id:
                raise BackupUnexpectedError(
                    f"restore {backup.location}",
                    f"the backup is from the cluster {other}, but {each.key} is from this server's cluster"
                    f" {cluster_id}",
                    hint=f"restore that one by its key, or accept this one with --expect-cluster-id {other}",
                )
            if found not in {"", other} and not third:
                third = f"the folder also has backups of the cluster {found}, as {each.key}"
        return (third,) if third else ()

    def find(self) -> tuple[Stored, str]:
        """Find the object, and its location for people. Does not read it.

        Raises ConfigurationError, StorageError, VerificationError.
        """
        check_backup_choice(self._settings)
        key, _ = self._resolve()
        return self._source.head(key), self._location(key)

    def _location(self, key: str) -> str:
        return f"{self._source.location}/{key}" if not self._settings.choice.file else key

    def _open(self) -> SnapshotSource:
        if self._copies is not None:
            self._refuse_unattended(self._copies.fork, self._copies.replacement)
            return self._copies.open(self._open_copy)
        place = self._settings.source
        where = self._source.location or self._settings.choice.file
        with announcing_wait(self._context.reporter, lambda: f"{where} to find the backup"):
            try:
                key, receipt = self._resolve()
                stored = self._source.head(key)
            except (ObjectNotFoundError, UntrustedBackupError):  # a missing backup has no signature
                key = find_twin(self._source, place.prefix, self._settings.choice.key) if place else ""
                if not key:
                    raise
                receipt, stored = self._receipt_of(key), self._source.head(key)
        recorder = Recorder(place.target if place else None, lambda: self._signing_key)
        return SnapshotSource(self._source, stored, self._context, receipt, recorder)

    def _refuse_unattended(self, fork: Fork | None, replacement: Replacement | None) -> None:
        """Only a person chooses a side of a fork, or the backup of a new cluster over a fuller one.

        They do so by confirming the warning, or by what they expect of the backup.
        """
        settings, choice = self._settings, self._settings.choice
        if not (settings.unattended or settings.restore) or choice.sha256:
            return
        if replacement is not None and not (
            choice.cluster_id and choice.cluster_id == replacement.cluster_id
        ):
            raise replacement.refusal(self._advice)
        if fork is not None:
            raise fork.refusal(self._advice)

    def _open_copy(self, copy: Found) -> SnapshotSource:
        self._source, key = copy.target.store, copy.backup.key
        if self._settings.choice.key:
            receipt = self._receipt_of(key)
        else:  # the lookup has checked the signature; an archived receipt raises here
            receipt = copy.receipt or read_receipt(self._source, key)
        return SnapshotSource(
            self._source, self._source.head(key), self._context, receipt, copy.target.recorder
        )

    def _read(self) -> tuple[SnapshotSource, Contents]:
        """Verify the object, and store the digests that a second reading is compared with."""
        source = self._open()
        self._context.reporter.report(f"verifying {self._location(source.stored.key)}")
        blocks, reader = Blocks(self._block), ArchiveReader()
        self._sums = [block.sum for chunk in read_chunks(source, reader) for block in blocks.feed(chunk)]
        self._verified = source
        if source.receipt is not None and self._settings.choice.key:  # only a key selects a damaged backup
            self._warn_of_damage(source)
            if source.receipt.moved:
                self._warnings.append(f"the backup was moved here from {source.receipt.moved_from}")
        return source, reader.finish()

    def _warn_of_damage(self, source: SnapshotSource) -> None:
        """Whole bytes do not rule out what `prove` or a drill found."""
        try:
            damaged = recorded_damage(source)
        except (StorageError, VerificationError) as error:
            self._warnings.append(f"cannot check whether the backup is marked as damaged: {error.why}")
            return
        if damaged is not None:
            self._warnings.append(
                f"the backup has been marked as damaged since {damaged.found:%Y-%m-%d}: {damaged.reason}"
            )

    def explain(self, error: StoredDiffersError) -> ReadingsDifferError:
        """The error after `again` found other bytes. Raises as `read_chunks` if the object itself is bad."""
        assert self._verified is not None  # noqa: S101 - `again` follows `prove`
        read_contents(self._verified)
        return ReadingsDifferError(error.doing, f"{error.why}, but the stored backup is intact")

    def again(self, stored: Stored, proven: Contents) -> Generator[bytes, None, None]:
        """Read the same object again. Each chunk is compared with the verified data before it is yielded.

        The comparison uses SHA-256. The archive is not unpacked again. The last chunk is only yielded after
        the whole object was read. Raises ObjectChangedError, StoredDiffersError, or what ends the run.
        """
        doing = f"read {stored.key} again"
        blocks, size, number, last = Blocks(self._block), 0, 0, b""
        for chunk in self._unverified(stored, doing):
            self._context.cancellation.raise_if_cancelled()
            size += len(chunk)
            if size > proven.size:
                raise StoredDiffersError(
                    doing, f"it is now longer than the {proven.size} bytes that were verified"
                )
            self._context.reporter.progress(size, proven.size)
            for block in blocks.feed(chunk):
                if block.sum != self._sums[number]:
                    end = (number + 1) * self._block
                    why = f"its SHA-256 up to byte {end} differs from the first reading"
                    raise StoredDiffersError(doing, why)
                number += 1
                if last:
                    yield last
                last = block.content
        rest = blocks.rest()
        if rest.sum.hex() != proven.sha256:
            raise StoredDiffersError(doing, "its SHA-256 differs from the first reading")
        self._context.cancellation.raise_if_cancelled()
        self._context.reporter.waiting("the server")
        if last and rest.content:
            yield last
        self.whole = True
        yield rest.content or last

    def _unverified(self, stored: Stored, doing: str) -> Iterator[bytes]:
        try:
            yield from snapshot_chunks(self._source, stored, self._context.identities)
        except (ArchiveError, IdentityError) as error:
            raise StoredDiffersError(doing, "it no longer decrypts as in the first reading") from error

    def _resolve(self) -> tuple[str, Receipt | None]:
        """Find the key of the selected backup, and its receipt."""
        choice, place = self._settings.choice, self._settings.source
        if choice.file:
            if self._trusted and not choice.sha256:
                self._warnings.append("a file has no signature, so the trusted keys were not checked")
            return choice.file, None
        assert place is not None  # noqa: S101 - check_backup_choice saw to it
        if choice.key:
            if not fits_target(choice.key, place.prefix, place.target):
                raise other_store_error(choice.key, place.prefix, place.target)
            reporter = self._context.reporter
            key = complete_key(self._source, place.prefix, choice.key, self._trusted, reporter)
            return key, self._receipt_of(key)
        return self._newest(place)

    def _receipt_of(self, key: str) -> Receipt | None:
        """The receipt of a backup that a person selected by key. None if it cannot be had."""
        if self._trusted:
            return self._signed_receipt(key)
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

    def _signed_receipt(self, key: str) -> Receipt:
        """The backup's signed receipt. Raises UntrustedBackupError if no trusted key signed it."""
        doing = f"check the signature of {key}"
        try:
            receipt = read_receipt(self._source, key)
        except ObjectNotFoundError as error:
            self._source.head(key)  # a mistyped key is not an untrusted backup
            raise UntrustedBackupError(doing, "it has no receipt") from error
        except ReceiptVersionError:
            raise
        except VerificationError as error:
            raise UntrustedBackupError(doing, f"its receipt is damaged: {error.why}") from error
        signer_of(self._source, receipt, self._trusted)
        return receipt

    def _newest(self, place: BackupLocation) -> tuple[str, Receipt]:
        """The newest backup that matches the settings, and its receipt.

        Backups with a damaged or untrusted receipt are skipped with a warning.
        """
        choice, damaged = self._settings.choice, list[BaoBackupError]()
        backups = catalogue(self._source.list(place.prefix), place.prefix)
        if not backups and (nearby := describe_nearby(self._source, place.prefix)):
            doing = f"find the newest good backup below {place.prefix}/"
            raise ObjectNotFoundError(doing, "there is no backup in this folder", hint=nearby)
        newest_first = candidates(choice, place.prefix, backups)
        for backup, read in native_first(self._source, newest_first, self._warnings.append):
            try:
                if self._trusted and isinstance(read, BaoBackupError):
                    receipt = self._signed_receipt(backup.key)  # it words the error as one of trust
                else:
                    receipt = checked_receipt(self._source, read, self._trusted)
            except ReceiptVersionError:
                raise
            except ObjectArchivedError as error:  # an older backup is not what was asked for
                way = "" if self._trusted else f" (--key {backup.key} needs no receipt)"
                raise ObjectArchivedError(error.doing, f"{error.why}{way}", hint=error.hint) from error
            except (ObjectNotFoundError, VerificationError) as error:
                way = "" if self._trusted else f"; --key {backup.key} restores it"
                self._warnings.append(f"{backup.key} is newer and was passed over: {error.why}{way}")
                damaged.append(error)
                continue
            if not taken_too_late(choice, receipt):
                self._warnings += describe_newer(backup, backups, choice.before)
                if fuller := describe_fuller(self._source, backup, backups):
                    self._warnings.append(fuller)
                if fork := find_fork(self._source, backup, backups):
                    self._warnings.append(fork.warning)
                replacement = find_replacement(self._source, backup, backups, self._trusted, receipt)
                self._refuse_unattended(fork, replacement)
                return backup.key, receipt
            self._context.reporter.report(
                f"{backup.key} was skipped: its run was late, and took it after the requested time"
            )
        if damaged:
            raise damaged[0]
        raise taken_later_error(choice, place.prefix)
