"""Opens many backups one after the other, with their requests sent ahead. A failure leaves only a gap.

Background threads only read from the store. Prompts, failovers and marks stay in the caller's thread.
"""

import traceback
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import takewhile

from bao_backup.core.attestations.opened import KeyCheck
from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import ExtraMissingError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import StoredDiffersError, VerificationError
from bao_backup.core.secrets.changes import BackupTimes
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.prefetch import MAX_PREFETCHED_BYTES, is_transient, prefetch
from bao_backup.flows.storage.read import check_against_receipt, needs_identity, read_receipt
from bao_backup.flows.targets.failover import FailoverCopies, read_with_failover
from bao_backup.flows.transfer.age import StreamMeter
from bao_backup.flows.verify.source import SnapshotSource, find_receipt, open_source


@dataclass
class SeriesBackup:
    """One backup of a series, and what is known about it so far."""

    stored: StoredBackup
    copies: FailoverCopies
    #: Of the current copy.
    receipt: Receipt | None = None
    #: The metadata of the current copy's object, once that copy has passed the checks.
    checked: Stored | None = None
    #: Whether the keys have opened it.
    unsealed: bool = False
    #: Why it is a gap.
    error: BaoBackupError | None = None

    @property
    def times(self) -> BackupTimes:
        """When its data was captured. The receipt dates it even if the snapshot is lost."""
        return BackupTimes.from_backup(self.stored, self.receipt)

    @property
    def raft_index(self) -> int:
        """Its Raft index, if its receipt is known. It orders backups of the same second."""
        return self.receipt.snapshot.index if self.receipt else 0


@dataclass(frozen=True)
class SeriesReader:
    """Checks and reads the backups of a series. It keeps no backup's keys or bytes after reading it."""

    #: If not empty, only backups signed by one of these keys are opened.
    trusted: Sequence[PublicKey]
    unseal: Callable[[SnapshotSource], Unsealed]
    context: RunContext
    #: The distinct results of checking the given keys, from all backups that were unsealed.
    key_checks: set[KeyCheck] = field(default_factory=set)

    def check(self, backups: Sequence[SeriesBackup]) -> None:
        """Read the backups' receipts, and give an error to each that is lost, damaged or not trusted."""
        cancellation = self.context.cancellation
        for backup, found in prefetch(_find_receipt, backups, cancellation):
            backup.receipt = self._receipt_or_warn(backup) if found.exception() else found.result()
        for backup, checked in prefetch(self._check_copy, backups, cancellation):
            first = partial(self._check_copy, backup) if is_transient(checked.exception()) else checked.result
            with _record_error(backup):
                self._with_failover(backup, first, lambda _source: None)

    def read[T](
        self, backups: Iterable[SeriesBackup], work: Callable[[SeriesBackup, SnapshotSource, Keyrings], T]
    ) -> Iterator[tuple[SeriesBackup, T | None]]:
        """Unseal each backup, and yield it with the result of `work`, or with None if it got an error.

        The backups must have passed `check`. If a copy fails, `work` is repeated with the next one.
        """

        def unseal_and_work(backup: SeriesBackup, source: SnapshotSource) -> T:
            unsealed = self.unseal(source)
            backup.unsealed = True
            self.key_checks.update(unsealed.key_checks)
            return work(backup, source, unsealed.keyrings)

        for backup, fetched in prefetch(self._fetch, backups, self.context.cancellation, _size):
            result = None
            with _record_error(backup):
                first = partial(self._with_fetched, backup, fetched)
                result = self._with_failover(backup, first, partial(unseal_and_work, backup))
            if not fetched.exception():
                fetched.result().clear()  # the traceback of a failover's error still refers to the source
            yield backup, result

    def _with_failover[T](
        self, backup: SeriesBackup, first: Callable[[], SnapshotSource], work: Callable[[SnapshotSource], T]
    ) -> T:
        """Call `work` with the current copy, which `first` opens, and then with others until it succeeds."""
        first_copy = backup.copies.current

        def open_next() -> SnapshotSource:
            backup.receipt = self._receipt_or_warn(backup)
            return self._check_copy(backup)

        def attempt() -> T:
            return work(backup.copies.open(lambda copy: first() if copy is first_copy else open_next()))

        return read_with_failover([backup.copies], attempt)

    def _receipt_or_warn(self, backup: SeriesBackup) -> Receipt | None:
        copy = backup.copies.current
        return open_source(copy.target.store, _as_listed(copy.backup), self.context).receipt

    def _check_copy(self, backup: SeriesBackup) -> SnapshotSource:
        """Open the current copy. Raises an error if it is lost, marked as damaged or not trusted."""
        target, listed, *_ = backup.copies.current
        # A backup that is streamed needs its ETag, since it is requested several times.
        is_listing_enough = not listed.lost and listed.size <= MAX_PREFETCHED_BYTES
        backup.checked = _as_listed(listed) if is_listing_enough else target.store.head(listed.key)
        source = self._source(backup)
        if listed.damaged:
            hint = "verify it again with bao-backup verify; secrets get may still read individual secrets"
            raise VerificationError(f"read {source.name}", "the backup is recorded as damaged", hint=hint)
        if self.trusted:
            receipt = source.receipt or read_receipt(target.store, listed.key)
            verify_receipt_signature(target.store, receipt, self.trusted)
        return source

    def _source(self, backup: SeriesBackup) -> SnapshotSource:
        target = backup.copies.current.target
        assert backup.checked is not None  # noqa: S101 - `check` comes first
        return SnapshotSource(target.store, backup.checked, self.context, backup.receipt, target.recorder)

    def _fetch(self, backup: SeriesBackup) -> list[bytes]:
        """Return the chunks of a small backup, or none. Raises StoredDiffersError if they are not right."""
        source = self._source(backup)
        stored = source.stored
        cannot_decrypt = not self.context.identities and needs_identity(source.store, stored.key, ())
        if stored.size > MAX_PREFETCHED_BYTES or cannot_decrypt:
            return []
        meter = StreamMeter()
        # The object may have grown since the listing.
        chunks = list(
            takewhile(lambda _: meter.size <= stored.size, meter.count(source.store.get(stored.key)))
        )
        if meter.size != stored.size:
            raise StoredDiffersError(f"read {source.name}", "its size differs from the listing")
        if source.receipt:
            check_against_receipt(source.receipt, meter.fingerprint)
        return chunks

    def _with_fetched(self, backup: SeriesBackup, fetched: Future[list[bytes]]) -> SnapshotSource:
        """Return the source with its fetched chunks, or without them if the transfer may be at fault.

        The reader then streams the backup, and tells damage from a bad transfer as usual.
        """
        source = self._source(backup)
        error = fetched.exception()
        if isinstance(error, StoredDiffersError) or is_transient(error):
            return replace(source, stored=source.store.head(source.stored.key))
        return replace(source, prefetched=fetched.result())


def _find_receipt(backup: SeriesBackup) -> Receipt | None:
    copy = backup.copies.current
    return find_receipt(copy.target.store, copy.backup.key)


def _as_listed(backup: StoredBackup) -> Stored:
    return Stored(key=backup.key, size=backup.size, modified=backup.modified)


def _size(backup: SeriesBackup) -> int:
    return backup.checked.size if backup.checked else 0


@contextmanager
def _record_error(backup: SeriesBackup) -> Iterator[None]:
    """Store an error on `backup` instead of raising it, which makes the backup a gap."""
    try:
        yield
    except ExtraMissingError:
        raise
    except (StorageError, VerificationError, ConfigurationError) as error:
        backup.error = error.detached()
        traceback.clear_frames(error.__traceback__)  # they refer to the error, so their buffers would linger
