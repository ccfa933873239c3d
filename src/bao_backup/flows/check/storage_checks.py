"""Tests the store for a check: writes probe objects next to the backups, and reads the store's settings."""

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.check.report import (
    CheckLine,
    LineState,
    evaluate_store_clock,
    failed_line,
    not_permitted_line,
    passed_line,
    skipped_line,
    warning_line,
)
from bao_backup.core.check.storage_checks import (
    FACT_LINE_NAMES,
    StoreExpectations,
    evaluate_store_facts,
    may_need_exemptions,
)
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectLockedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
    StorageFullError,
    StorageKeyError,
)
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.formatting import format_count
from bao_backup.core.policies.bundle import ACCESS_TABLE
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.core.storage.objects import PROBE_CONTENT, Stored, probe_keys, stale_probes
from bao_backup.flows.backup.write_probe import backups_missing_error, enforces_conditional_create
from bao_backup.flows.catalog.unmanaged import describe_shared_folder
from bao_backup.flows.check.lines import CheckLines
from bao_backup.flows.retention.exemptions import find_threatened_pins
from bao_backup.flows.retention.plan import check_deleted, measure_store_clock_offset
from bao_backup.ports import Clock, Store

#: How many of the newest receipts are read to identify the backups' cluster.
MAX_RECEIPTS_READ = 5
#: The lines that need the probe, and all lines, in order.
PROBE_LINE_NAMES = ("createOnly", "stream", "describe", "read")
LINE_NAMES = ("write", *PROBE_LINE_NAMES, "list", "delete", "storeClock", *FACT_LINE_NAMES)
_OVERWRITE_WARNING = (
    "if the same run starts twice at the same moment, one could overwrite the other's receipt"
)
_READ_BACK_WARNING = "each backup is read back after the upload, which costs time and bandwidth"
#: These errors show that the store responds, so the other checks continue.
_REJECTION_ERRORS = (StorageDeniedError, StorageFullError, StorageKeyError)


def _is_rejection(error: BaoBackupError) -> bool:
    """Whether the store rejected only this request, such as with a 400 or 501 for an unsupported option."""
    return type(error) is StorageError or isinstance(error, _REJECTION_ERRORS)


def _locked_probe_line(error: ObjectLockedError) -> CheckLine:
    message = f"the test object remains until its lock expires: {error.why}"
    return not_permitted_line(
        "delete", message, "no action is needed: a later check will remove the test object"
    )


class StoreCheck:
    """Tests one store, and removes its probes.

    `open_prune_store` opens the store with its `prune` Secret. None: there is no such Secret on this machine.
    """

    def __init__(
        self,
        lines: CheckLines,
        open_store: Callable[[], Store],
        expected: StoreExpectations,
        probe_id: int,
        clock: Clock,
        open_prune_store: Callable[[], Store] | None = None,
    ) -> None:
        self._lines = lines
        self._open_store = open_store
        self._open_prune_store = open_prune_store
        self._expected = expected
        self._clock = clock
        self._probe_id = probe_id
        self._probe_key, self._stream_key = probe_keys(expected.prefix, probe_id)
        #: The probes that may exist, and those that the store has confirmed.
        self._cleanup_keys: list[str] = []
        self._confirmed_keys: list[str] = []
        self._streamed: Stored | None = None
        self._write_interval: tuple[datetime, datetime] | None = None
        #: The store and the cluster's backups in it, after `run`. None: they were not listed.
        self.listing: tuple[Store, tuple[StoredBackup, ...]] | None = None

    def run(self) -> None:
        """Run the store checks, and add their lines. Raises InterruptedRunError after deleting the probes."""
        opened: list[Store] = []

        def write() -> CheckLine:
            opened.append(self._open_store())
            return self._check_write(opened[0])

        try:
            error = self._lines.attempt("write", write)
            if error is not None and not (opened and _is_rejection(error)):
                self._lines.skip(LINE_NAMES[1:], "requires a store that can be opened and responds")
                return
            self._run_remaining_checks(opened[0], wrote=error is None)
        finally:
            if opened:
                self._clean_up(opened[0])

    def _run_remaining_checks(self, store: Store, *, wrote: bool) -> None:
        """Run all checks that follow the write check. `wrote` says whether the probe object was written."""
        if wrote:
            self._lines.attempt("createOnly", lambda: self._check_create_only(store))
            self._lines.attempt("stream", lambda: self._check_stream(store))
            self._lines.attempt("describe", lambda: self._check_metadata(store))
            self._lines.attempt("read", lambda: self._check_read(store))
        else:
            self._lines.skip(PROBE_LINE_NAMES, "requires the test object, which could not be written")
        self._lines.attempt("list", lambda: self._check_list(store, wrote=wrote))
        # Read before the probe is deleted, and reported afterwards.
        modified = self._read_probe_time(store) if wrote else None
        if wrote:
            if self._expected.has_expiry_tag or self._expected.exempts_by_hold:
                self._lines.attempt("pins", lambda: self._check_exemption(store))
            self._lines.attempt("delete", lambda: self._check_delete(store))
        else:
            self._lines.skip(("delete",), "requires the test object, which could not be written")
        if modified is not None and self._write_interval is not None:
            before, after = self._write_interval
            self._lines.add(evaluate_store_clock(clock_offset(before, modified, after)))
        else:
            self._lines.skip(("storeClock",), "requires a test object that can be written and inspected")
        self._check_facts(store)

    def _check_facts(self, store: Store) -> None:
        """Read the store's settings, such as versioning and object lock, and add a check line for each.

        If the settings cannot be read, the first of these lines fails, and the rest are skipped.
        """
        lines: list[CheckLine] = []

        def read_facts() -> CheckLine:
            facts, expected = store.describe(), self._expected
            threatened = find_threatened_pins(store, expected.pinned, facts, expected.tags)
            key, _ = next(threatened, (None, None))
            lines.extend(evaluate_store_facts(facts, replace(expected, threatened_pin=key)))
            return lines[0]

        if self._lines.attempt(FACT_LINE_NAMES[0], read_facts) is not None:
            self._lines.skip(FACT_LINE_NAMES[1:], "requires a store that reports its settings")
            return
        for line in lines[1:]:
            self._lines.add(line)

    # --- the probes ----------------------------------------------------------------------------

    def _check_write(self, store: Store) -> CheckLine:
        before = self._clock.now()
        self._cleanup_keys.append(self._probe_key)  # before the request, because its response may be lost
        try:
            probe = store.create(self._probe_key, PROBE_CONTENT)
        except StorageDeniedError:
            self._cleanup_keys.remove(self._probe_key)
            raise
        self._confirmed_keys.append(self._probe_key)
        self._expected = replace(self._expected, lock_seen=probe.locked_until is not None)
        self._write_interval = before, self._clock.now()
        return passed_line("write", f"wrote a test object to {store.location}/{self._expected.prefix}")

    def _check_create_only(self, store: Store) -> CheckLine:
        """Check that the store refuses to overwrite the existing probe object.

        A store that overwrites it is still usable, so the line passes with a note.
        """
        if not enforces_conditional_create(store, self._probe_key):
            return passed_line(
                "createOnly",
                "the store ignores conditional writes and overwrites existing objects",
                _OVERWRITE_WARNING,
            )
        if not store.conditional:
            return passed_line(
                "createOnly",
                "the store rejects conditional writes, so bao-backup checks for an existing object first",
                _OVERWRITE_WARNING,
            )
        return passed_line("createOnly", "the store refuses to overwrite an existing object")

    def _check_stream(self, store: Store) -> CheckLine:
        self._cleanup_keys.append(self._stream_key)
        half = len(PROBE_CONTENT) // 2
        self._streamed = store.put(self._stream_key, iter([PROBE_CONTENT[:half], PROBE_CONTENT[half:]]))
        self._confirmed_keys.append(self._stream_key)
        return passed_line("stream", "uploaded a stream of unknown length")

    def _check_metadata(self, store: Store) -> CheckLine:
        stored = store.head(self._probe_key)
        if stored.size != len(PROBE_CONTENT):
            why = f"{stored.size} bytes stored, {len(PROBE_CONTENT)} sent"
            raise StoredDiffersError(f"verify the size of {store.location}/{self._probe_key}", why)
        message = "the stored size matches the upload"
        if self._streamed is not None:
            etags = {self._streamed.etag, store.head(self._stream_key).etag} - {None}
            if len(etags) > 1:
                return passed_line(
                    "describe", f"{message}; the ETag changes after an upload", _READ_BACK_WARNING
                )
        return passed_line("describe", message)

    def _check_read(self, store: Store) -> CheckLine:
        for key in self._confirmed_keys:
            if b"".join(store.get(key)) != PROBE_CONTENT:
                raise StoredDiffersError(
                    f"read {store.location}/{key}", "the content differs from the upload"
                )
        return passed_line("read", "the content matches the upload")

    def _check_exemption(self, store: Store) -> CheckLine:
        """Exempt the probe from lifecycle rules as `pin` does, and undo that.

        The printed roles allow no object holds, so a denied hold fails only if a backup needs one already.
        """
        expected = self._expected
        has_rule = may_need_exemptions(store.describe(), expected)
        if expected.exempts_by_hold and not has_rule:
            return skipped_line("pins", "no known lifecycle rule deletes backups, so no hold was tried")
        try:
            try:
                store.exempt(self._probe_key, FOREVER)
            finally:  # a hold would keep the probe forever, even if its response was lost
                store.exempt(self._probe_key, None)
        except StorageError as error:
            needs_hold = any(backup.pinned_until == FOREVER for backup in expected.pinned)
            if has_rule and (expected.has_expiry_tag or needs_hold):
                raise
            message = f"pinned backups cannot be exempted from a lifecycle rule: {error.summary}"
            return warning_line("pins", message, error.hint)
        return passed_line("pins", "pinned backups can be exempted from a lifecycle rule")

    def _check_list(self, store: Store, *, wrote: bool) -> CheckLine:
        """List the backups, and raise an error if any are lost.

        If the probe object was written (`wrote`), it must appear in the listing. Also saves the listing for
        later checks, and deletes the probe objects of interrupted checks.
        """
        prefix = self._expected.prefix
        objects = list(store.list(prefix))
        if wrote and self._probe_key not in {stored.key for stored in objects}:
            why = "the object that was just written is missing from the listing"
            raise StorageError(
                f"list {store.location}/{prefix}", why, hint="use a store that lists new objects immediately"
            )
        backups = build_catalog(objects, prefix)
        self.listing = store, backups
        if self._expected.known_backup and not backups:
            raise backups_missing_error(store, prefix, self._expected.known_backup)
        largest = max((backup.size for backup in backups), default=0)
        now = self._clock.now()
        pinned = tuple(backup for backup in backups if backup.is_pinned(now))
        self._expected = replace(self._expected, largest_size=largest, pinned=pinned, backups=backups)
        self._check_missing_object(store)
        deleted = self._delete_stale_probes(store, objects)
        note = (
            f"; removed {format_count(deleted, 'test object')} left by interrupted checks" if deleted else ""
        )
        lost = [backup.key for backup in backups if backup.lost]
        if lost:
            count = format_count(len(lost), "backup")
            why = f"{count} lost: the receipt exists but the backup does not, for example {lost[0]}"
            hint = (
                "find out what deletes objects in this bucket; if the bucket is versioned, recover the "
                "backups from old versions"
            )
            raise StorageError(f"list {store.location}/{prefix}", why, hint=hint)
        return passed_line(
            "list",
            f"{format_count(len(backups), 'backup')} found{note}",
            describe_shared_folder(store, [backup for backup in backups if backup.good][:MAX_RECEIPTS_READ]),
        )

    def _check_missing_object(self, store: Store) -> None:
        """Request an object that does not exist. Runs do that, so the store must report it as missing."""
        with suppress(ObjectNotFoundError):
            store.head(f"{self._probe_key}-missing")

    def _delete_stale_probes(self, store: Store, objects: list[Stored]) -> int:
        """Delete the probe objects that interrupted checks left behind, and return how many were deleted.

        A probe's age is measured against the timestamp of this check's own probe, so that clock skew does not
        matter.
        """
        store_now = next((stored.modified for stored in objects if stored.key == self._probe_key), None)
        if store_now is None:
            return 0
        stale = stale_probes(objects, self._expected.prefix, store_now)
        if not stale:
            return 0
        failures = store.delete_many(stale)
        return len(stale) - len(failures)

    def _read_probe_time(self, store: Store) -> datetime | None:
        try:
            return store.head(self._probe_key).modified
        except BaoBackupError:
            return None  # the "describe" line reports this error

    def _check_delete(self, store: Store) -> CheckLine:
        """Try deleting with the backups' credentials, and then with the `prune` Secret."""
        line = self._check_own_delete(store)
        if self._open_prune_store is None:
            return line
        prune = self._check_prune_secret(self._open_prune_store)
        if line.state is not LineState.WARNING:
            return prune
        remedy = "; ".join(filter(None, (line.remedy, prune.remedy)))
        return warning_line("delete", f"{line.words}; {prune.words}", remedy)

    def _check_own_delete(self, store: Store) -> CheckLine:
        try:
            self._delete_probes(store)
        except ObjectLockedError as error:
            return _locked_probe_line(error)
        except StorageDeniedError as error:
            if self._expected.must_delete:
                return failed_line("delete", error)
            message = (
                "backups need no permission to delete; the test objects remain until a prune removes them"
            )
            return not_permitted_line("delete", message)
        self._expected = replace(self._expected, may_delete=True)
        if self._expected.has_prune_secret and self._expected.uses_credentials:
            message = "the backups' credentials can delete, although only the prune Secret needs to"
            remedy = (
                "give them a user of their own, with only the permissions that bao-backup policy store prints"
                f"; if the store lets every writer delete, see {ACCESS_TABLE}"
            )
            return warning_line("delete", message, remedy)
        return passed_line("delete", "removed the test objects")

    def _check_prune_secret(self, open_store: Callable[[], Store]) -> CheckLine:
        """List, write and delete probes with the `prune` Secret. A failure only warns."""
        try:
            store = open_store()
            self._delete_stale_probes(store, list(store.list(self._expected.prefix)))
            self._delete_probes(store)
            # A prune reads the store's clock from a probe of its own.
            self._cleanup_keys.append(self._probe_key)
            measure_store_clock_offset(store, self._expected.prefix, self._clock, self._probe_id)
            self._delete_probes(store)
        except ObjectLockedError as error:
            return _locked_probe_line(error)
        except (StorageError, ConfigurationError) as error:
            remedy = "check its keys and CA; bao-backup policy store --for prune prints its permissions"
            return warning_line("delete", f"the prune Secret does not work: {error.summary}", remedy)
        return passed_line("delete", "the prune Secret can list, write and delete test objects")

    def _delete_probes(self, store: Store) -> None:
        for key in tuple(self._cleanup_keys):
            store.delete(key)
            check_deleted(store, key)
            self._cleanup_keys.remove(key)

    def _clean_up(self, store: Store) -> None:
        """Try to delete this check's remaining probe objects. If that fails, a later check removes them."""
        for key in self._cleanup_keys:
            with suppress(StorageError):
                store.delete(key)
