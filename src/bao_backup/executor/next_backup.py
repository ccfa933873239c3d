"""The steps around a restore that concern the cluster's next backup. None of them can fail the restore."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from msgspec.structs import replace

from bao_backup.core.errors.base import wrap_if_unexpected
from bao_backup.core.errors.restore import NodesNotJoinedError, RestoreSealedError, RestoreUnknownError
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import BackupLocation, OwnBackups
from bao_backup.flows.restore.next_backup import find_newest_backup, inventory_drop_warning, record_restore
from bao_backup.flows.run_context import RunContext
from bao_backup.host.blocking import call_with_timeout
from bao_backup.ports import Store
from bao_backup.wiring import load_signing_key

#: Seconds that the target has for each step. In a disaster it may be down, and the restore must not wait.
STEP_TIMEOUT = 10.0


class NextBackup:
    """Warns if a restore will shrink the next backup, and records the restore as the cause of that loss.

    Attributes:
        warnings: for the result of a restore that was sent.
    """

    def __init__(
        self, own: OwnBackups | None, open_store: Callable[[BackupLocation], Store], context: RunContext
    ) -> None:
        self._own_backups = own
        self._open_store = open_store
        self._context = context
        #: The proposal, once a target has responded.
        self._proposal: Proposal | None = None
        #: That target, and the fallbacks after it.
        self._locations: tuple[BackupLocation, ...] = ()
        self._forecast: tuple[str, ...] = ()
        self.warnings: tuple[str, ...] = ()

    def with_forecast[P: Proposal](self, proposal: P) -> P:
        """Return the proposal, with a warning added if the restore will make the next backup shrink.

        The backup to restore is compared with the cluster's newest backup, in the first target that responds.
        That target and the fallbacks after it are remembered for `record`.
        """
        if (own_backups := self._own_backups) is None:
            return proposal

        def compare(location: BackupLocation) -> str:
            newest = find_newest_backup(self._open_store(location), location.prefix)
            return inventory_drop_warning(newest, proposal, own_backups.drop_percent) if newest else ""

        # The next backup goes to the first target that responds.
        locations = (own_backups.location, *own_backups.fallbacks)
        for index, location in enumerate(locations):
            try:
                forecast = call_with_timeout(STEP_TIMEOUT, partial(compare, location))
            except Exception as error:  # noqa: BLE001 - not even a defect here may stop a restore
                where = " in a fallback target" if index else ""
                self._context.reporter.report(
                    f"not compared with the cluster's newest backup{where}: {describe_error(error)}"
                )
                continue
            self._proposal = proposal
            self._locations = locations[index:]
            self._forecast = (forecast,) if forecast else ()
            return replace(proposal, warnings=(*proposal.warnings, *self._forecast))
        return proposal

    def record(self) -> None:
        """Record the restore in the cluster's targets. A failure is reported, and never raised."""
        own_backups = self._own_backups
        proposal = self._proposal
        if own_backups is None or proposal is None:
            return

        def write(location: BackupLocation) -> None:
            store = self._open_store(location)
            # Look it up again: a backup may have run while the user read the proposal.
            if newest := find_newest_backup(store, location.prefix):
                record_restore(
                    store, newest, proposal, self._context.clock.now(), load_signing_key(own_backups)
                )

        self.warnings = self._forecast
        for index, location in enumerate(self._locations):
            try:
                call_with_timeout(STEP_TIMEOUT, partial(write, location))
            except Exception as error:  # noqa: BLE001 - the server has the backup
                where = "a fallback target" if index else "the cluster's target"
                unrecorded = f"the restore was not recorded in {where}: {describe_error(error)}"
                if self._forecast and not index:
                    self.warnings += (f"the finding will not name this restore as its cause; {unrecorded}",)
                elif self._forecast:  # this record only explains a loss
                    self._context.reporter.report(unrecorded)


@contextmanager
def after_restore(step: Callable[[], None]) -> Iterator[None]:
    """Do the step after the restore in the `with` block, if the server may have applied it."""
    try:
        yield
    except RestoreSealedError, NodesNotJoinedError, RestoreUnknownError:
        step()
        raise
    step()


def describe_error(error: Exception) -> str:
    """Return why a step failed."""
    if isinstance(error, TimeoutError):
        return str(error.strerror)
    return wrap_if_unexpected("restore", error).why
