"""Starts a restore as a separate process, and interrupts it at a named point."""

import json
import signal
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.cli.world import plain_environment
from tests.harness import forks
from tests.harness.process import SLOWER, wait_until
from tests.harness.running import Running

from bao_backup.core.restore.settings import RestoreSettings, to_environment
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import decode_result

PROGRAM = Path(__file__).with_name("restore_program.py")
QUICK = {"pause": 0.02, "leader_wait": 120.0, "settle_wait": 120.0}


class RestoreProcess(Running):
    """A restore in a subprocess. At the point `where`, `what` happens: KILL, TERM or HOLD (a pause)."""

    def __init__(
        self,
        folder: Path,
        settings: RestoreSettings,
        where: str,
        what: str,
        retry: Mapping[str, Any] | None = None,
    ) -> None:
        self._log, self._file, self._go = folder / "restore.log", folder / "result.json", folder / "go"
        for left in (self._file, self._go, self._go.with_suffix(".reached")):
            left.unlink(missing_ok=True)
        interruption = str(self._go) if what == "HOLD" else what
        options = json.dumps(dict(retry or QUICK))
        with self._log.open("wb") as log:
            self._process = forks.start(
                [sys.executable, str(PROGRAM), where, interruption, options, str(self._file)],
                env=plain_environment(**to_environment(settings)),
                stdout=log,
                stderr=log,
            )

    def stop(self) -> None:
        """Kill the process if it is still running."""
        self._process.kill()
        self._process.wait()

    def until_held(self) -> None:
        """Wait until the process has paused at its interruption point."""
        reached = self._go.with_suffix(".reached")
        wait_until("its point", reached.exists, seconds=60, every=0.01, log=self._log)

    def go_on(self) -> None:
        """Let the paused process continue."""
        self._go.touch()

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process."""
        self._process.send_signal(number)

    def wait(self, seconds: float = 60) -> int:
        """Wait for the process to exit. Returns its exit code, which is negative if a signal killed it."""
        return self._process.wait(seconds * SLOWER)

    @property
    def stderr(self) -> str:
        """The process's output so far, both stdout and stderr."""
        return self._log.read_text(encoding="utf-8", errors="replace")

    @property
    def result(self) -> Result | None:
        """The result that the process wrote, or None if there is no result file."""
        return decode_result(self._file.read_bytes()) if self._file.exists() else None
