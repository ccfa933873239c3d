"""Fails over to another copy of a backup when one turns out to be damaged, lost or unreadable.

A reader may find damage only at the last byte, so the whole work is repeated with the next copy.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import ObjectChangedError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError, VerificationError
from bao_backup.flows.catalog.latest_checks import ClusterReplacement, Fork
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.listings import ListedTarget
from bao_backup.flows.verify.reader import verify_whole_snapshot
from bao_backup.flows.verify.source import SnapshotSource, find_object, open_source

_REPAIRABLE_ERRORS = (ArchiveError, StoredDiffersError, ObjectNotFoundError)


class BackupCopy(NamedTuple):
    """A backup in one target."""

    target: ListedTarget
    backup: StoredBackup
    #: For a failover copy: the receipt that was compared with the original's.
    receipt: Receipt | None = None
    #: For a failover copy: whether a trusted target or a trusted key confirms its digest.
    digest_confirmed: bool = True

    def open(self, context: RunContext) -> SnapshotSource:
        """Open this copy with its receipt, ready to be read."""
        store = self.target.store
        recorder = self.target.recorder
        return open_source(store, find_object(store, self.backup.key, recorder), context, recorder)


class CopyFault(NamedTuple):
    """Why a copy cannot be used."""

    why: str
    #: Whether the listing of its target shows the fault, so that `copy` repairs it.
    repairable: bool = False


class FailoverCopies:
    """The copies of one backup, of which one is read at a time.

    Args:
        original: the copy that the lookup chose.
        alternatives: the other copies with the same digest, best first. They are consumed lazily.
        on_failover: called at each switch with the failed copy, its fault, and the next copy.
    """

    def __init__(
        self,
        original: BackupCopy,
        alternatives: Iterable[BackupCopy] = (),
        on_failover: Callable[[BackupCopy, CopyFault, BackupCopy], None] = lambda _failed, _fault, _next: (
            None
        ),
    ) -> None:
        self.original = self.current = original
        #: For "latest": an unaccepted fork, if the backup may be on either side of it.
        self.fork: Fork | None = None
        #: For "latest": set if a former cluster's backup has more data.
        self.replacement: ClusterReplacement | None = None
        #: For "latest": the targets that responded, in order of preference.
        self.available: Sequence[ListedTarget] = ()
        self._alternatives: Iterator[BackupCopy] = iter(alternatives)
        self._on_failover = on_failover
        #: The errors of the current copy, from its readers.
        self._failures: list[BaoBackupError] = []
        #: The target name and the error of each copy that was abandoned.
        self._abandoned: list[tuple[str, BaoBackupError]] = []
        self._verified: BackupCopy | None = None

    @property
    def failed(self) -> bool:
        """Whether a read of the current copy failed."""
        return bool(self._failures)

    def open(
        self, open_copy: Callable[[BackupCopy], SnapshotSource], *, partial_read: bool = False
    ) -> SnapshotSource:
        """Open the current copy. Call it from the `work` of `read_with_failover`.

        Pass `partial_read` if the caller may stop before the end, where the digest is compared. A failover
        copy is then verified first: anybody who can write to its target could have put other bytes next to
        the right receipt.
        """
        copy = self.current
        try:
            source = open_copy(copy)
            if copy.receipt is not None and source.receipt != copy.receipt:
                raise ObjectChangedError(f"read {source.name}", "the receipt was replaced during the read")
        except (StorageError, VerificationError) as error:
            self._failures.append(error)
            raise
        source = replace(source, failures=self._failures)
        if partial_read and copy is not self.original and self._verified is not copy:
            verify_whole_snapshot(source)
            self._verified = copy
        return source

    def try_failover(self, fault: CopyFault) -> bool:
        """Switch to the next copy, and report that. Returns False if there is none."""
        next_copy = next(self._alternatives, None)
        if next_copy is None:
            return False
        self.switch_to(next_copy, fault)
        return True

    def switch_to(self, copy: BackupCopy, fault: CopyFault) -> None:
        """Switch to this copy, and report that."""
        self._on_failover(self.current, fault, copy)
        self.current = copy
        self._failures = []

    def fail_over_or_raise(self) -> None:
        """Switch to the next copy after a failed read.

        If there is none, raise the first copy's error, with the later errors in its hint.
        """
        error = self._failures[-1]
        self._failures.clear()
        # A missing private key is not the copy's fault, and its error must not wait for other targets.
        if isinstance(error, IdentityError) and self.current is self.original:
            raise error
        name = self.current.target.name
        if self.try_failover(CopyFault(error.why, isinstance(error, _REPAIRABLE_ERRORS))):
            self._abandoned.append((name, error.detached()))
            return
        (_, first), *later = *self._abandoned, (name, error)
        if not later:
            raise first
        notes = (f"the copy in the target {name} also failed: {failure.message}" for name, failure in later)
        hint = "; ".join((first.hint, *notes))
        raise type(first)(first.doing, first.why, hint=hint, details=first.details) from error


def read_with_failover[T](backups: Sequence[FailoverCopies], work: Callable[[], T]) -> T:
    """Call `work`, and return its result. If a copy that it opened fails, retry with the next copy.

    `work` opens the copies with `FailoverCopies.open`, and may add to `backups`. It must be safe to repeat.
    """
    while True:
        try:
            return work()
        except InterruptedRunError:
            raise
        except BaoBackupError:
            failed = [copies for copies in backups if copies.failed]
            if not failed:
                raise
        for copies in failed:
            copies.fail_over_or_raise()
