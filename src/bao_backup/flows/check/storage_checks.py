"""Tests the store for a check: writes probe objects next to the backups, and reads the store's settings."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.check.report import (
    DEAD_AFTER,
    CheckLine,
    failed,
    judge_store_clock,
    not_permitted,
    passed,
)
from bao_backup.core.check.storage_checks import FACTS, StoreExpectations, drops, judge_facts
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import (
    ObjectLockedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
    StorageFullError,
    StorageKeyError,
)
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.core.storage.objects import PROBE, Stored, is_probe, probe_keys
from bao_backup.core.text import count_in_words
from bao_backup.flows.backup.write_probe import creates_once, missing
from bao_backup.flows.catalog.unmanaged import describe_sharing
from bao_backup.flows.check.lines import CheckLines
from bao_backup.flows.retention.plan import check_deleted
from bao_backup.ports import Clock, Store

#: How many of the newest receipts are read to identify the backups' cluster.
RECEIPTS_READ = 5
#: The lines that need the probe, and all lines, in order.
OF_PROBE = ("createOnly", "stream", "describe", "read")
NAMES = ("write", *OF_PROBE, "list", "delete", "storeClock", *FACTS)
_LIMIT = "if the same run starts twice at the same moment, one could overwrite the other's receipt"
_READ_BACK = "each backup is read back after the upload, which costs time and bandwidth"
#: These errors show that the store responds, so the other checks continue.
_ANSWERS = (StorageDeniedError, StorageFullError, StorageKeyError)


def _is_answer(error: BaoBackupError) -> bool:
    """Whether the store rejected only this request, such as with a 400 or 501 for an unsupported option."""
    return type(error) is StorageError or isinstance(error, _ANSWERS)


class StoreCheck:
    """Tests one store, and always removes its probes."""

    def __init__(
        self,
        lines: CheckLines,
        open_store: Callable[[], Store],
        expected: StoreExpectations,
        number: int,
        clock: Clock,
    ) -> None:
        self._lines = lines
        self._open = open_store
        self._expected = expected
        self._clock = clock
        self._key, self._stream = probe_keys(expected.prefix, number)
        #: The probes that may exist, and those that the store has confirmed.
        self._there: list[str] = []
        self._sent: list[str] = []
        self._streamed: Stored | None = None
        self._written: tuple[datetime, datetime] | None = None
        #: The store and the cluster's backups in it, after `run`. None: they were not listed.
        self.listed: tuple[Store, tuple[StoredBackup, ...]] | None = None

    def run(self) -> None:
        """Run the store checks, and add their lines. Raises InterruptedRunError after deleting the probes."""
        opened: list[Store] = []

        def write() -> CheckLine:
            opened.append(self._open())
            return self._write(opened[0])

        try:
            error = self._lines.attempt("write", write)
            if error is not None and not (opened and _is_answer(error)):
                self._lines.skip(NAMES[1:], "requires a store that can be opened and responds")
                return
            self._try_all(opened[0], wrote=error is None)
        finally:
            if opened:
                self._clean_up(opened[0])

    def _try_all(self, store: Store, *, wrote: bool) -> None:
        if wrote:
            self._lines.attempt("createOnly", lambda: self._create_again(store))
            self._lines.attempt("stream", lambda: self._put(store))
            self._lines.attempt("describe", lambda: self._head(store))
            self._lines.attempt("read", lambda: self._get(store))
        else:
            self._lines.skip(OF_PROBE, "requires the test object, which could not be written")
        self._lines.attempt("list", lambda: self._list(store, wrote=wrote))
        # Read before the probe is deleted, and reported afterwards.
        modified = self._modified(store) if wrote else None
        if wrote:
            self._lines.attempt("delete", lambda: self._delete(store))
        else:
            self._lines.skip(("delete",), "requires the test object, which could not be written")
        if modified is not None and self._written is not None:
            before, after = self._written
            self._lines.add(judge_store_clock(clock_offset(before, modified, after)))
        else:
            self._lines.skip(("storeClock",), "requires a test object that can be written and inspected")
        self._try_facts(store)

    def _try_facts(self, store: Store) -> None:
        lines: list[CheckLine] = []

        def read_facts() -> CheckLine:
            lines.extend(judge_facts(store.describe(), self._expected))
            return lines[0]

        if self._lines.attempt(FACTS[0], read_facts) is not None:
            self._lines.skip(FACTS[1:], "requires a store that reports its settings")
            return
        for line in lines[1:]:
            self._lines.add(line)

    # --- the probes ----------------------------------------------------------------------------

    def _write(self, store: Store) -> CheckLine:
        before = self._clock.now()
        self._there.append(self._key)  # before the request, because its response may be lost
        try:
            probe = store.create(self._key, PROBE)
        except StorageDeniedError:
            self._there.remove(self._key)
            raise
        self._sent.append(self._key)
        self._expected = replace(self._expected, lock_seen=probe.locked_until is not None)
        self._written = before, self._clock.now()
        return passed("write", f"wrote a test object to {store.location}/{self._expected.prefix}")

    def _create_again(self, store: Store) -> CheckLine:
        """Write the probe again. A store that overwrites it can be used, with a warning."""
        if not creates_once(store, self._key):
            return passed(
                "createOnly", "the store ignores conditional writes and overwrites existing objects", _LIMIT
            )
        if not store.conditional:
            return passed(
                "createOnly",
                "the store rejects conditional writes, so bao-backup checks for an existing object first",
                _LIMIT,
            )
        return passed("createOnly", "the store refuses to overwrite an existing object")

    def _put(self, store: Store) -> CheckLine:
        self._there.append(self._stream)
        half = len(PROBE) // 2
        self._streamed = store.put(self._stream, iter([PROBE[:half], PROBE[half:]]))
        self._sent.append(self._stream)
        return passed("stream", "uploaded a stream of unknown length")

    def _head(self, store: Store) -> CheckLine:
        stored = store.head(self._key)
        if stored.size != len(PROBE):
            why = f"{stored.size} bytes stored, {len(PROBE)} sent"
            raise StoredDiffersError(f"verify the size of {store.location}/{self._key}", why)
        message = "the stored size matches the upload"
        if self._streamed is not None:
            etags = {self._streamed.etag, store.head(self._stream).etag} - {None}
            if len(etags) > 1:
                return passed("describe", f"{message}; the ETag changes after an upload", _READ_BACK)
        return passed("describe", message)

    def _get(self, store: Store) -> CheckLine:
        for key in self._sent:
            if b"".join(store.get(key)) != PROBE:
                raise StoredDiffersError(
                    f"read {store.location}/{key}", "the content differs from the upload"
                )
        return passed("read", "the content matches the upload")

    def _list(self, store: Store, *, wrote: bool) -> CheckLine:
        """List the backups, and fail if any are lost. Also keeps the listing, and deletes stale probes."""
        prefix = self._expected.prefix
        objects = list(store.list(prefix))
        if wrote and self._key not in {stored.key for stored in objects}:
            why = "the object that was just written is missing from the listing"
            raise StorageError(
                f"list {store.location}/{prefix}", why, hint="use a store that lists new objects immediately"
            )
        backups = catalogue(objects, prefix)
        self.listed = store, backups
        if self._expected.earlier and not backups:
            raise missing(store, prefix, self._expected.earlier)
        largest = max((backup.size for backup in backups), default=0)
        now = self._clock.now()
        pinned = tuple(backup for backup in backups if backup.pinned_until and backup.pinned_until > now)
        self._expected = replace(self._expected, largest=largest, pinned=pinned)
        self._check_missing_object(store)
        deleted = self._sweep(store, objects)
        note = (
            f"; removed {count_in_words(deleted, 'test object')} left by interrupted checks"
            if deleted
            else ""
        )
        lost = [backup.key for backup in backups if backup.lost]
        if lost:
            count = count_in_words(len(lost), "backup")
            why = f"{count} lost: the receipt exists but the backup does not, for example {lost[0]}"
            hint = (
                "find out what deletes objects in this bucket; if the bucket is versioned, recover the "
                "backups from old versions"
            )
            raise StorageError(f"list {store.location}/{prefix}", why, hint=hint)
        return passed(
            "list",
            f"{count_in_words(len(backups), 'backup')} found{note}",
            describe_sharing(store, [backup for backup in backups if backup.good][:RECEIPTS_READ]),
        )

    def _check_missing_object(self, store: Store) -> None:
        """Request an object that does not exist. Runs do that, so the store must report it as missing."""
        with suppress(ObjectNotFoundError):
            store.head(f"{self._key}-missing")

    def _sweep(self, store: Store, found: list[Stored]) -> int:
        """Delete the probes of killed checks, and return how many. Their age is by the store's clock."""
        store_now = next((stored.modified for stored in found if stored.key == self._key), None)
        if store_now is None:
            return 0
        stale = [
            stored.key
            for stored in found
            if is_probe(stored.key, self._expected.prefix) and store_now - stored.modified > DEAD_AFTER
        ]
        if not stale:
            return 0
        failures = store.delete_many(stale)
        return len(stale) - len(failures)

    def _modified(self, store: Store) -> datetime | None:
        try:
            return store.head(self._key).modified
        except BaoBackupError:
            return None  # the "describe" line reports this error

    def _delete(self, store: Store) -> CheckLine:
        try:
            for key in tuple(self._there):
                store.delete(key)
                check_deleted(store, key)
                self._there.remove(key)
        except ObjectLockedError as error:
            message = f"the test object remains until its lock expires: {error.why}"
            return not_permitted(
                "delete", message, "no action is needed: a later check will remove the test object"
            )
        except StorageDeniedError as error:
            if drops(self._expected.retention):
                return failed("delete", error)
            message = f"{error.summary}; the test object remains, but nothing else needs deleting here"
            return not_permitted(
                "delete",
                message,
                f"delete permission is needed only for retention; to use retention, {error.hint}",
            )
        self._expected = replace(self._expected, may_delete=True)
        return passed("delete", "removed the test objects")

    def _clean_up(self, store: Store) -> None:
        """Delete remaining probes. A later check removes those that stay."""
        for key in self._there:
            with suppress(StorageError):
                store.delete(key)
