"""Records a restore in the cluster's targets, and reads earlier records. Nothing here fails the restore."""

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.adapters.audit_trail import current_user
from bao_backup.core.restore.records import FirstAttempt, RestoreRecord
from bao_backup.core.restore.repetition import document_id
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.executor.next_backup import describe_error
from bao_backup.flows.restore.records import RecordFolder
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import find_concurrently
from bao_backup.flows.transfer.fail_fast import with_own_timeout
from bao_backup.host.blocking import call_with_timeout
from bao_backup.ports import Store

#: Seconds that the targets have for each step. They are asked at the same time.
RECORD_TIMEOUT = 5.0


class RestoreRecords:
    """The records of one restore, in the cluster's primary target and its fallbacks.

    Attributes:
        attempts: this document's first attempt, from each target that has recorded it. Set by `begin`.
        warnings: for the restore's result.
    """

    def __init__(
        self, settings: RestoreSettings, open_store: Callable[[BackupLocation], Store], context: RunContext
    ) -> None:
        self._settings = settings
        self._open_store = open_store
        self._context = context
        own = settings.own_backups
        self._locations: dict[str, BackupLocation] = {}
        if own:
            self._locations["the cluster's target"] = own.location
            for number, fallback in enumerate(own.fallbacks, start=1):
                self._locations[f"fallback target {number}"] = fallback
        self._record = RestoreRecord(document=settings.restore or None, tool=f"bao-backup {__version__}")
        self.attempts: list[FirstAttempt] = []
        self.warnings: list[str] = []

    def begin(self) -> None:
        """Look up the first attempt of an OpenBaoRestore, and record this one if there is none."""
        settings = self._settings
        created = settings.accepted
        if created is None or settings.initialize:  # `initialize` refuses a server that has data
            return

        def look_up_or_record(folder: RecordFolder) -> None:
            if attempted := folder.find_attempt(document_id(settings)):
                self.attempts.append(FirstAttempt(attempted, folder.restores_since(attempted)))
            else:
                folder.record_attempt(document_id(settings), self._record, created)

        for name, why in _in_each_target(self._locations, look_up_or_record, self._open_store).items():
            self.warnings.append(
                f"cannot use the restore records in {name}: {why}; if this document stays in Git, it may run"
                " again"
            )

    def record_success(self, result: Result, servers: tuple[str, ...]) -> None:
        """Record that the `servers` have the backup, or may have it. Prints a note if that fails."""
        settings = self._settings
        record = replace(
            self._record,
            servers=servers,
            backup=Path(result.key).name if settings.choice.file else result.key,
            safety_backup=result.safety_key or None,
            by=current_user(),
            outcome=result.reason,
        )
        write = partial(
            RecordFolder.record_success,
            document_id=document_id(settings),
            record=record,
            now=self._context.clock.now(),
            has_document=bool(settings.uid),
        )
        locations = dict(self._locations)
        # It may be the only target that a disaster has left.
        source = self._find_own_source(result.source_target)
        if source is not None and source not in locations.values():
            locations["the backup's target"] = source
        failures = _in_each_target(locations, write, self._open_store)
        if len(failures) == len(locations):  # the report and `begin` read them all, so one is enough
            why = next(iter(failures.values()), "it knows no target of this cluster")
            self._context.reporter.report(
                f"note: this restore is not recorded, so no report or receiver will tell of it: {why}"
            )

    def _find_own_source(self, name: str) -> BackupLocation | None:
        """Return the target `name` that supplied the backup, if it is a secondary one of this cluster."""
        settings = self._settings
        own = settings.own_backups
        if own is None:
            return None
        # `other_sources` belong to the backup's cluster, which need not be the overwritten one.
        others = settings.other_sources if settings.source == own.location else ()
        return next((other.location for other in others if other.name == name), own.named)


def _in_each_target(
    locations: Mapping[str, BackupLocation],
    step: Callable[[RecordFolder], None],
    open_store: Callable[[BackupLocation], Store],
) -> dict[str, str]:
    """Do the step in all locations at once. Returns why it failed, by the location's name."""

    def run_step(location: BackupLocation) -> None:
        store = with_own_timeout(open_store(location), RECORD_TIMEOUT)
        step(RecordFolder(store, location.prefix))

    def try_step(name: str) -> str | None:
        try:
            call_with_timeout(RECORD_TIMEOUT, partial(run_step, locations[name]))
        except Exception as error:  # noqa: BLE001 - not even a defect here may fail a restore
            return describe_error(error)
        return None

    return find_concurrently(try_step, list(locations))
