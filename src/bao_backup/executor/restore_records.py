"""Records a restore in the cluster's targets, and reads earlier records. Nothing here fails the restore."""

from collections.abc import Callable
from functools import partial

from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.records import LaterRestore
from bao_backup.core.restore.repetition import document_id
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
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
        later: the restores that have succeeded since this document was first attempted. Set by `begin`.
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
        self.later: list[LaterRestore] = []
        self.warnings: list[str] = []

    def begin(self) -> None:
        """Look up the first attempt of an OpenBaoRestore, and record this one if there is none."""
        settings = self._settings
        created = settings.accepted
        if created is None or settings.initialize:  # `initialize` refuses a server that has data
            return

        def look_up_or_record(folder: RecordFolder) -> None:
            if attempted := folder.find_attempt(document_id(settings)):
                self.later.extend(folder.restores_since(attempted))
            else:
                folder.record_attempt(document_id(settings), settings.restore, created)

        for failure in self._in_each_target(look_up_or_record):
            self.warnings.append(f"{failure}; if this document stays in Git, it may run again")

    def record_success(self, proposal: Proposal) -> None:
        """Record that the server has the backup, or may have it."""
        settings = self._settings
        write = partial(
            RecordFolder.record_success,
            document_id=document_id(settings),
            document=settings.restore or None,
            servers=proposal.members or (),
            now=self._context.clock.now(),
        )
        failures = self._in_each_target(write)
        if failures and len(failures) == len(self._locations):  # `begin` reads them all, so one is enough
            self._context.reporter.report(failures[0])

    def _in_each_target(self, step: Callable[[RecordFolder], None]) -> list[str]:
        """Do the step in all targets at once. Returns a message for each one in which it failed."""

        def run_step(location: BackupLocation) -> None:
            store = with_own_timeout(self._open_store(location), RECORD_TIMEOUT)
            step(RecordFolder(store, location.prefix))

        def try_step(name: str) -> str | None:
            try:
                call_with_timeout(RECORD_TIMEOUT, partial(run_step, self._locations[name]))
            except Exception as error:  # noqa: BLE001 - not even a defect here may fail a restore
                return f"cannot use the restore records in {name}: {describe_error(error)}"
            return None

        return list(find_concurrently(try_step, list(self._locations)).values())
