"""Pins the backups that a restore puts at risk, in the cluster's targets. Nothing here fails the restore."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from bao_backup.adapters.audit_trail import current_user
from bao_backup.core import shell
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import display_id
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.restore.pin_places import Place, find_places
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.executor.next_backup import STEP_TIMEOUT, after_restore, describe_error
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.restore.pins import choose_pins, share_backups
from bao_backup.flows.retention.automatic_pins import (
    PIN_ERRORS,
    PIN_OPTIONS,
    PinNotes,
    TargetBackups,
    copies_by_name,
    ensure_pinned,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.printed_target import folder_options
from bao_backup.flows.storage.read import find_concurrently
from bao_backup.flows.transfer.fail_fast import with_own_timeout
from bao_backup.host.blocking import BackgroundCall, call_with_timeout
from bao_backup.ports import Store

#: Not a warning: the file may be the only backup, in no target at all.
_NO_TARGET_NOTE = (
    "note: this restore knows no target, so it pinned nothing; if one has later backups of this cluster, "
    f"before the next backup run: bao-backup pin --config FILE latest {shell.join(PIN_OPTIONS)}"
)


class RestorePins:
    """Pins the restored backup and the last one of its cluster, if the restore needs that.

    Attributes:
        warnings: for the restore's result. Each pin that failed has one, with the command that sets it.
        unpinned: the IDs of those backups.
    """

    def __init__(
        self, settings: RestoreSettings, open_store: Callable[[BackupLocation], Store], context: RunContext
    ) -> None:
        self._settings = settings
        self._open_store = open_store
        self._context = context
        self._notes = PinNotes([], [])
        self.warnings = self._notes.warnings
        self.unpinned: list[str] = []

    @contextmanager
    def pinning(self, proposal: Proposal) -> Iterator[None]:
        """Set the pins for the restore in the `with` block.

        A running server may refuse the backup, so its pins come afterwards. New servers get theirs at once:
        a backup on another host may be waiting for a leader, and would start while the other nodes join.
        """
        pin = partial(self._pin_or_warn, proposal)
        try:
            with _meanwhile(pin) if self._settings.initialize else after_restore(pin):
                yield
        finally:
            for message in self._notes.messages:
                self._context.reporter.report(message)

    def _pin_or_warn(self, proposal: Proposal) -> None:
        try:
            self._pin(proposal)
        except Exception as error:  # noqa: BLE001 - not even a defect here may fail a restore
            self.warnings.append(
                f"pin the restored backup and the last one of its cluster yourself: {describe_error(error)}"
            )

    def _pin(self, proposal: Proposal) -> None:
        key = proposal.stored.key
        stored_key = key if self._settings.source and is_backup_key(key) else None
        # A restore does not know its targets' names.
        places = {str(index): place for index, place in enumerate(find_places(self._settings, stored_key))}
        if not places:
            self._notes.messages.append(_NO_TARGET_NOTE)
        listed = find_concurrently(lambda name: self._list(name, places[name], stored_key), list(places))
        sources = [target for name, target in listed.items() if places[name].is_source]
        others = [target for name, target in listed.items() if not places[name].is_source]
        if stored_key and not share_backups(sources, others):  # as when staging gets production's backup
            places = {name: place for name, place in places.items() if place.is_source}
        has_safety_backup = any(place.is_at(self._settings.safety) for place in places.values())
        copies = copies_by_name(target for name, target in listed.items() if name in places)
        now = self._context.clock.now()
        for name, reason in choose_pins(proposal, copies, has_safety_backup=has_safety_backup).items():
            try:
                ensure_pinned(copies[name], self._notes, by=current_user(), reason=reason, now=now)
            except PIN_ERRORS as error:
                target, backup = copies[name][0]
                self.unpinned.append(backup.id)
                command = self._pin_command(places[target.name], backup.id)
                self.warnings.append(
                    f"retention may delete {backup.id}, {reason}, which was not pinned: {error.why}; "
                    f"with write access to the target, run: {command}"
                )

    def _list(self, name: str, place: Place, stored_key: str | None) -> TargetBackups | None:
        """List the place's backups. Returns None if that fails."""

        def list_backups() -> TargetBackups:
            store = with_own_timeout(self._open_store(place.location), STEP_TIMEOUT)
            backups = build_catalog(store.list(place.folder), place.folder)
            return TargetBackups(name, store, place.location.target, backups)

        try:
            return call_with_timeout(STEP_TIMEOUT, list_backups)
        except (BaoBackupError, TimeoutError) as error:
            if not place.is_optional:
                command = self._pin_command(place, display_id(stored_key) if stored_key else LATEST)
                self.warnings.append(
                    f"nothing was pinned in a target that cannot be listed: {describe_error(error)}; "
                    "unless it is lost, pin the cluster's last backup from before this restore there, "
                    f"and run: {command}"
                )
            return None

    def _pin_command(self, place: Place, backup: str) -> str:
        # Nobody can reach the Secrets that a Job has mounted.
        credentials = "" if self._settings.restore else place.location.credentials.folder
        options = folder_options(place.location.target, place.folder, credentials)
        return shell.join(("bao-backup", "pin", *options, backup, *PIN_OPTIONS))


@contextmanager
def _meanwhile(work: Callable[[], None]) -> Iterator[None]:
    """Do the work while the `with` block runs, and then wait for its end."""
    call = BackgroundCall(work)
    try:
        yield
    finally:
        while not call.wait():
            pass
