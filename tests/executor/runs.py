"""Runs the executor's backup against an in-memory site, and reads its result file."""

from collections.abc import Callable, Mapping
from pathlib import Path

from msgspec.structs import replace
from tests.fakes.server import MemoryBao
from tests.flows.site import KEY, SLOT, Site

from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result, decode_result
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.executor.backup import Ports, RunOutcome, execute_backup
from bao_backup.executor.runner import run_with_result
from bao_backup.ports import Bao, Clock, Store

SECRET = "hvs.do-not-tell"
SETTINGS = RunSettings(
    namespace="default",
    name="prod",
    key=KEY,
    slot=SLOT,
    trigger=Trigger.MANUAL,
    bao=ServerAccess(
        connection=ConnectionSpec(addresses=("https://bao-0:8200",)), auth=Auth(method=AuthMethod.TOKEN)
    ),
    target=Target(),
)


class Run:
    """A backup run with its site and its result file."""

    def __init__(self, folder: Path, name: str = "result.json") -> None:
        self.site = Site()
        self.file = folder / name
        self.store: Store = self.site.store
        self.bao: Bao = MemoryBao(self.site.cluster)
        self.settings = SETTINGS
        self.clock: Clock = SystemClock()
        # The run uses the system clock, so set the store's and the server's clock to match it.
        self.site.clock.pass_((self.clock.now() - self.site.clock.now()).total_seconds())

    def end(self, load: Callable[[], RunSettings] | None = None) -> RunOutcome:
        """Run the backup and return the outcome. `load` replaces the function that loads the settings."""
        environment = {"AWS_SECRET_ACCESS_KEY": SECRET}
        ports = Ports(self._open, lambda _settings: self.bao)
        return run_with_result(
            load or (lambda: self.settings),
            lambda settings, context: execute_backup(settings, context, environment, ports),
            lambda error, start, end: RunOutcome(
                build_failure_result(error, started=start, finished=end), error
            ),
            doing="take a backup",
            result_file=self.file,
            exits_after=False,
            clock=self.clock,
            reporter=self.site.reporter,
        )

    @property
    def written(self) -> Result:
        """The result in the result file."""
        result = decode_result(self.file.read_bytes())
        assert result is not None
        return result

    def _open(self, settings: RunSettings, environment: Mapping[str, str]) -> Store:
        target = self.settings.target.with_patient_retries()
        assert settings == replace(self.settings, key=settings.key, target=target)
        assert environment["AWS_SECRET_ACCESS_KEY"] == SECRET
        return self.store
