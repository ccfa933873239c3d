"""Runs the executor's restore against an in-memory site, and reads its result file."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.fakes.server import BaoFault, MemoryBao
from tests.flows.restore.site import PLACE, RestoreSite

from bao_backup.adapters.system import SystemClock
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import decode_result
from bao_backup.executor.restore import RestoreOutcome, RestorePorts, run_restore
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.ports import Bao, Clock, Store

SECRET = "hvs.do-not-tell"
QUICK = RestoreRetryPolicy(attempts=3, pause=0.001, leader_wait=0.3, settle_wait=120)


class RestoreRun:
    """A restore of the old data into a cluster that has the new data."""

    def __init__(self, folder: Path) -> None:
        self.site = RestoreSite()
        self.file = folder / "result.json"
        self.bao: Bao = MemoryBao(self.site.cluster)
        self.store: Store = self.site.store
        self.clock: Clock = SystemClock()
        self.retry = QUICK
        #: Called when the proposal is shown, to simulate the user's answer or a signal.
        self.on_proposal: Callable[[Proposal], object] = lambda _proposal: None
        self.held: list[str] = []
        self.opened: list[BackupLocation] = []

    def end(self, load: Callable[[], RestoreSettings] | None = None, **changes: Any) -> RestoreOutcome:
        """Run the restore with `changes` applied to its settings, and return the outcome."""

        def agree(proposal: Proposal, stop: Cancellation) -> None:
            self.on_proposal(proposal)
            stop.raise_if_cancelled()

        return run_restore(
            load or (lambda: self.site.settings(**changes)),
            environment={"AWS_SECRET_ACCESS_KEY": SECRET},
            result_file=self.file,
            reporter=self.site.reporter,
            confirm=agree,
            hold=self._hold,
            ports=RestorePorts(self._open, lambda _settings: self.bao, self.retry, lambda: self.clock),
        )

    def inject_faults(self, *faults: BaoFault) -> None:
        """Make the server fail with these faults."""
        self.bao = MemoryBao(self.site.cluster, faults, stall_seconds=0.05)

    @property
    def written(self) -> Result:
        """The result in the result file."""
        result = decode_result(self.file.read_bytes())
        assert result is not None
        return result

    @contextmanager
    def _hold(self) -> Iterator[None]:
        self.held.append("taken")
        try:
            yield
        finally:
            self.held.append("given back")

    def _open(self, place: BackupLocation, environment: Mapping[str, str]) -> Store:
        assert place.target == PLACE.target
        assert environment["AWS_SECRET_ACCESS_KEY"] == SECRET
        self.opened.append(place)
        return self.store
