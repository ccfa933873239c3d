"""Takes one backup: finds the leader, logs in, streams and verifies the snapshot, and writes the receipt.

A backup becomes visible after all checksums in the snapshot were verified, and counts as soon as its receipt
is written.
"""

from collections.abc import Callable
from contextlib import closing, suppress
from datetime import datetime
from math import inf

from msgspec.structs import replace

from bao_backup.core.attestations.statement import SigningKey
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import stored_key
from bao_backup.core.catalog.plaintext import PlaintextRule, plaintext_refusal
from bao_backup.core.catalog.receipt import Receipt, stored_fingerprint
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    LoginError,
    ServerThrottledError,
    SnapshotDeniedError,
    SnapshotError,
    UnknownTokenError,
)
from bao_backup.core.errors.storage import ObjectChangedError, ObjectExistsError, StorageError
from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.formatting import format_count
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.nodes import Leader
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Value
from bao_backup.flows.backup.backup_object import BackupObject, confirm_listed
from bao_backup.flows.leader import LeaderRetryPolicy, diagnose_truncation, wait_for_leader
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.transfer.chunk_queue import threaded_reader
from bao_backup.flows.transfer.pipeline import ABORT_GRACE_SECONDS, Throttle, VerifiedStream, create_throttle
from bao_backup.flows.transfer.writer import SnapshotWriter
from bao_backup.ports import Bao, Detail, Store
from bao_backup.ports.bao import CheckedSnapshot

#: Seconds to wait after a quota rejects a request, if the server sends no Retry-After.
THROTTLED_RETRY_DELAY = 15.0


class RetryPolicy(LeaderRetryPolicy, frozen=True, kw_only=True):
    """How often and how long the flow retries, in seconds. The run's deadline limits everything."""

    #: The maximum number of attempts to stream the snapshot.
    attempts: int = 3
    #: How long the store may take to abort an upload when the run is cancelled.
    abort: float = ABORT_GRACE_SECONDS


class CompletedBackup(Value, frozen=True, kw_only=True):
    """A backup that is stored and verified."""

    receipt: Receipt
    attempts: int
    #: Whether another instance of this run had already stored it.
    already_existed: bool = False
    warnings: tuple[str, ...] = ()
    #: The objects of the folder after the receipt was written. None: the store did not list them.
    listed: tuple[Stored, ...] | None = None


class BackupFlow:
    """Takes one backup: `take` returns it, or raises a BaoBackupError.

    A caller that has its own session can pass `log_in`, which is called instead of `bao.login`. The flow then
    does not revoke the token. Likewise, `find_leader` replaces the flow's own wait for a leader. `watch`
    compares the new backup with earlier ones, to detect a loss or a fork.
    """

    def __init__(  # noqa: PLR0913 - all but one are keyword-only
        self,
        settings: RunSettings,
        *,
        bao: Bao,
        store: Store,
        context: RunContext,
        retry: RetryPolicy | None = None,
        signing_key: SigningKey | None = None,
        log_in: Callable[[Leader], None] | None = None,
        find_leader: Callable[[], Leader] | None = None,
        watch: InventoryWatch | None = None,
    ) -> None:
        # Only the target decides on encryption, whatever suffix the given key has.
        settings = replace(settings, key=stored_key(settings.key, encrypted=bool(settings.target.recipients)))
        self._settings = settings
        self._bao = bao
        self._store = store
        self._context = context
        self._retry = retry or RetryPolicy()
        self._logged_in = False
        self._login_is_borrowed = log_in is not None
        self._call_login = log_in or bao.login
        self._call_find_leader = find_leader or self._wait_for_leader
        self._leader_may_have_changed = False
        self._stream_started = context.clock.now()
        self._backup_object = BackupObject(settings, store, context, signing_key, watch)
        #: The number of attempts so far.
        self.attempts = 0

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings so far."""
        return tuple(self._backup_object.warnings)

    def take(self) -> CompletedBackup:
        """Take the backup. Transient failures are retried, within the retry policy."""
        with report_long_wait(self._context.reporter, lambda: f"{self._store.location} to respond"):
            receipt = self._backup_object.find_completed()
            if receipt is None:
                self._check_plaintext()
                self._sweep()
                self._backup_object.probe_write()
        already_existed = receipt is not None
        if receipt is None:
            receipt, already_existed = self._take_with_retries()
        if already_existed:
            self._context.reporter.report(f"{receipt.key} already exists and has a receipt")
        listed = confirm_listed(self._store, self._settings.prefix, receipt.key, self._context.cancellation)
        return CompletedBackup(
            receipt=receipt,
            attempts=self.attempts,
            already_existed=already_existed,
            warnings=self.warnings,
            listed=listed,
        )

    def _take_with_retries(self) -> tuple[Receipt, bool]:
        """Take the backup, and return its receipt and whether another instance of this run wrote it."""
        started = self._context.clock.now()
        leader: Leader | None = None
        try:
            while True:
                try:
                    leader = self._find_leader()
                    return self._try_once(leader, started), False
                except ObjectExistsError, ObjectChangedError:
                    existing = self._backup_object.find_completed()
                    if existing is None:
                        raise
                    return existing, True
                except StorageError as error:
                    if not error.restartable or self.attempts >= self._retry.attempts:
                        raise
                    self._wait_for_retry(error)
                except (SnapshotError, ArchiveError) as failure:
                    explained = self._explain_truncation(failure, leader)
                    self._leader_may_have_changed = True
                    self._context.cancellation.raise_if_cancelled()
                    if not explained.transient or self.attempts >= self._retry.attempts:
                        raise explained from failure.__cause__
                    self._wait_for_retry(explained)
        finally:
            self._revoke_token(leader)

    def _wait_for_retry(self, error: BaoBackupError) -> None:
        """Report the failure, and wait. After a rejection by a quota, the server sets the delay."""
        self._context.reporter.report(f"attempt {self.attempts} failed ({error.why}); retrying")
        delay = self._retry.pause
        if isinstance(error, ServerThrottledError):
            delay = error.retry_after or THROTTLED_RETRY_DELAY
        self._context.cancellation.wait(delay)

    def _explain_truncation(
        self, error: SnapshotError | ArchiveError, leader: Leader | None
    ) -> BaoBackupError:
        """Replace the error of a truncated snapshot by a diagnosis of its cause. Other errors stay."""
        if leader is not None and isinstance(error, ArchiveTruncatedError):
            return diagnose_truncation(error, self._bao, leader)
        return error

    def _check_plaintext(self) -> None:
        """Raise ConfigurationError if the backup would be plain by accident. A failed listing only warns."""
        settings = self._settings
        if settings.target.recipients or settings.plaintext is PlaintextRule.ALWAYS:
            return
        try:
            backups = build_catalog(self._store.list(settings.prefix), settings.prefix)
        except StorageError as error:
            self._backup_object.warnings.append(
                f"cannot check whether earlier backups are encrypted: {error.why}"
            )
            return
        if refusal := plaintext_refusal(settings.plaintext, backups):
            raise refusal

    def _sweep(self) -> None:
        """Remove unfinished uploads of killed runs. A failure is a warning."""
        try:
            swept = self._store.sweep(self._settings.prefix, self._settings.dead_after)
        except (StorageError, InternalError) as error:
            self._backup_object.warnings.append(
                f"cannot remove unfinished uploads of killed runs: {error.why}"
            )
        else:
            if swept:
                self._context.reporter.report(f"removed {swept} unfinished uploads of killed runs")

    def _find_leader(self) -> Leader:
        leader = self._call_find_leader()
        self._leader_may_have_changed = False
        return leader

    def _wait_for_leader(self) -> Leader:
        """Wait for a leader, within the retry policy."""
        # After the first attempt the addresses are known to be right, so keep waiting on refused connections.
        policy = replace(self._retry, refused_wait=inf) if self.attempts else self._retry
        return wait_for_leader(self._bao, self._context, policy)

    def _try_once(self, leader: Leader, started: datetime) -> Receipt:
        """Make one attempt: stream the snapshot into the store, check the object, and write its receipt."""
        self._context.cancellation.raise_if_cancelled()
        self.attempts += 1
        stream = self._open_stream(leader)
        self._stream_started = self._context.clock.now()
        with closing(stream), self._context.cancellation.close_on_cancel(stream.close):
            location = f"{self._store.location}/{self._settings.key}"
            self._context.reporter.report(Detail(f"streaming into {location}"))
            recipients = self._settings.target.recipients
            writer = SnapshotWriter(self._store, recipients, self._context, self._bandwidth_limit())
            stored, contents = writer.write_stream(
                self._settings.key, self._verified_chunks(stream), self._retry.abort
            )
        stored = self._backup_object.verify_upload(stored, stored_fingerprint(contents))
        self._backup_object.warnings += stream.leader_check.warnings
        return self._backup_object.write_receipt(
            leader,
            stored,
            contents,
            started=started,
            stream_started=self._stream_started,
            leader_check=stream.leader_check,
        )

    def _bandwidth_limit(self) -> Throttle | None:
        target = self._settings.target
        return create_throttle(
            target.max_bytes_per_second or 0,
            target.part_size,
            self._context.clock,
            self._context.cancellation.wait,
        )

    def _open_stream(self, leader: Leader) -> CheckedSnapshot:
        """Log in if necessary, and request the snapshot. If an earlier token is rejected, log in again."""
        is_fresh_login = not self._logged_in
        if is_fresh_login:
            self._log_in(leader)
        self._context.cancellation.raise_if_cancelled()
        with self._context.cancellation.close_on_cancel(self._bao.interrupt):
            try:
                return self._bao.snapshot(leader)
            except SnapshotDeniedError, UnknownTokenError:
                if is_fresh_login:
                    raise
        self._context.reporter.report("the server no longer accepts the token; logging in again")
        self._log_in(leader)
        with self._context.cancellation.close_on_cancel(self._bao.interrupt):
            return self._bao.snapshot(leader)

    def _log_in(self, leader: Leader) -> None:
        self._logged_in = False
        try:
            self._call_login(leader)
        except LeaderLostError as error:
            if self.attempts < self._retry.attempts or type(error) is not LeaderLostError:
                raise
            hint = "the leader is not serving logins: check the server's log"
            raise LoginError(error.doing, error.why, hint=hint) from error
        self._logged_in = True

    def _verified_chunks(self, stream: CheckedSnapshot) -> VerifiedStream:
        """Yield the stream's chunks, each checked by the archive reader, then the verified contents."""
        with threaded_reader() as reader:
            for chunk in stream:
                self._context.cancellation.raise_if_cancelled()
                if stream.dropped and not reader.size:
                    self._stream_started = self._context.clock.now()  # this snapshot was requested later
                    dropped = format_count(stream.dropped, "snapshot")
                    self._context.reporter.report(f"dropped {dropped} without the leader's data")
                reader.feed(chunk)
                self._context.reporter.progress(reader.size)
                yield chunk
            contents = reader.finish()
        self._raise_if_already_stored()
        yield contents

    def _raise_if_already_stored(self) -> None:
        """Raise ObjectExistsError if another instance of this run has finished: its backup is kept."""
        if self._backup_object.find_completed() is not None:
            raise ObjectExistsError(
                f"complete {self._settings.key}",
                "another instance of this run finished first; its backup is kept",
            )

    def _revoke_token(self, leader: Leader | None) -> None:
        """Revoke the token, or renew a configured one. A failure is a warning."""
        if leader is None or not self._logged_in or self._login_is_borrowed:
            return
        if self._leader_may_have_changed:
            with suppress(LeaderError):
                leader = self._bao.find_leader()
        try:
            self._bao.revoke(leader)
        except BaoBackupError as error:
            self._backup_object.warnings.append(f"the login token was not revoked: {error.why}")
        self._backup_object.warnings.extend(map(str, self._bao.lifetimes().warnings))
