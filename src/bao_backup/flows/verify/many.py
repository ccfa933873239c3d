"""Verifies or copies many backups. Small ones overlap, but the verdicts are those of one at a time."""

import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.storage import ObjectNotFoundError, ReadingsDifferError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.storage.settings import MIB
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.prefetch import MAX_CALLS, is_transient, prefetch
from bao_backup.flows.verify.source import DamageRecorder
from bao_backup.flows.verify.verdicts import VerifiedBackup, failed_verdict

#: The most bytes of backups that are worked on at a time. Each is in memory up to twice: as it was read, and
#: as it is unpacked or sent.
MAX_OVERLAPPING_BYTES = 60 * MIB


class DeferredError(Exception):
    """Ends an attempt in the background. The backup gets another, with the store to itself."""


class Attempt(NamedTuple):
    """How one attempt reports its progress, and records damage."""

    context: RunContext
    recorder: DamageRecorder
    #: Whether it runs in the background, beside others.
    is_ahead: bool = False


class _HeldReports:
    """The reporter of an attempt in the background. It keeps the messages for that backup's turn."""

    def __init__(self) -> None:
        self.messages: list[str] = []

    def report(self, message: str) -> None:
        self.messages.append(message)

    def progress(self, size: int, total: int | None = None) -> None:
        """Do nothing: only small backups are read in the background."""

    def waiting(self, peer: str) -> None:
        """Do nothing: the user sees which backup's turn it is."""


@dataclass(frozen=True)
class ManyBackups:
    """Does the same work for each of many backups."""

    work: Callable[[StoredBackup, Attempt], VerifiedBackup]
    #: For an attempt that has the store to itself.
    attempt: Attempt
    #: Returns the message that begins a backup's turn.
    announce: Callable[[str], str]
    #: Whether a backup must have the store to itself, however small it is.
    goes_alone: Callable[[StoredBackup], bool]
    #: See `prefetch`.
    concurrency: int = MAX_CALLS
    grace: float = 0.0

    def verdicts(self, backups: Sequence[StoredBackup]) -> Iterator[VerifiedBackup]:
        """Yield a verdict for each backup, in order. A failure does not stop the others, but a signal does.

        The first backup goes alone, so that the store's client has its credentials and settings.
        """

        def size(backup: StoredBackup) -> int:
            is_alone = backup is backups[0] or self.goes_alone(backup)
            return MAX_OVERLAPPING_BYTES + 1 if is_alone else backup.size

        def fetch(backup: StoredBackup) -> tuple[VerifiedBackup, list[str]]:
            if size(backup) > MAX_OVERLAPPING_BYTES:
                raise DeferredError
            return self._work_ahead(backup)

        reporter, cancellation = self.attempt.context.reporter, self.attempt.context.cancellation
        calls = prefetch(
            fetch,
            backups,
            cancellation,
            size,
            max_bytes=MAX_OVERLAPPING_BYTES,
            concurrency=self.concurrency,
            grace=self.grace,
        )

        def take_turn(backup: StoredBackup) -> VerifiedBackup:
            reporter.report(self.announce(backup.key))
            with suppress(DeferredError, StorageError, VerificationError):
                verdict, messages = next(calls)[1].result()
                for message in messages:
                    reporter.report(message)
                return verdict
            return self.work(backup, self.attempt)

        with closing(calls):
            for backup in backups:
                try:
                    yield take_turn(backup)
                except InterruptedRunError:
                    raise
                except BaoBackupError as error:
                    # A transfer's threads store the error, so that its frames and their chunks form a cycle.
                    traceback.clear_frames(error.__traceback__)
                    yield failed_verdict(backup.key, error)

    def _work_ahead(self, backup: StoredBackup) -> tuple[VerifiedBackup, list[str]]:
        """Make an attempt in the background, and return its verdict and messages.

        Raises an error that needs a second attempt, with no other request in flight: a failure that the
        concurrency may have caused, and damage or loss, for which this writes no mark and looks for no copy.
        """
        held = _HeldReports()
        recorder = replace(self.attempt.recorder, describe_repair=lambda _key: "", read_only=True)
        ahead = Attempt(self.attempt.context._replace(reporter=held), recorder, is_ahead=True)
        try:
            return self.work(backup, ahead), held.messages
        except InterruptedRunError:
            raise
        except BaoBackupError as caught:
            error = caught.detached()
            traceback.clear_frames(caught.__traceback__)
        # A good second attempt would hide that a disk or network corrupts data.
        may_be_throttled = is_transient(error) and not isinstance(error, ReadingsDifferError)
        if may_be_throttled or isinstance(error, VerificationError | ObjectNotFoundError):
            raise error
        return failed_verdict(backup.key, error), held.messages
