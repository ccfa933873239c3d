"""`bao-backup operator` as a separate process, with its log."""

import json
import os
import signal
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any

from tests.core.admission.lists import ALLOW_EVERYTHING
from tests.harness import client
from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import TIMEOUT
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess, complete_lines, wait_until
from tests.harness.running import Running

IMAGE = "registry.example/bao-backup:test"
#: Texts that appear in a log only after an unexpected exception.
DEFECTS = ("Traceback", '"InternalError"')


class Operator(Running):
    """A manager that can be killed and restarted. Stopping it checks its log for unexpected exceptions."""

    def __init__(
        self,
        kubeconfig: Path,
        log: Path,
        *,
        namespaces: Sequence[str] = (),
        lease: str = "",
        name: str = "operator",
        options: Sequence[str] = (),
        variables: Mapping[str, str] | None = None,
        forked: bool = False,
    ) -> None:
        """The manager watches `namespaces`, or all if empty.

        `lease` is the namespace of its Lease, if any.
        """
        (self.port,) = free_ports(1)
        self.name = name
        self.log = log
        leasing = ["--lease-namespace", lease] if lease else ["--no-lease"]
        self._process = ServerProcess(
            name,
            [
                *(sys.executable, "-m", "bao_backup", "operator", "--image", IMAGE, ALLOW_EVERYTHING),
                *("--kubeconfig", kubeconfig, "--listen", f"127.0.0.1:{self.port}"),
                *(each for namespace in namespaces for each in ("--namespace", namespace)),
                *(*leasing, *options),
            ],
            log=log,
            variables={"POD_NAME": name, **(variables or {})},
            forked=forked,
        )

    @property
    def running(self) -> bool:
        """Whether the process runs."""
        return self._process.running

    def start(self, *, wait: bool = True) -> None:
        """Start the process, and wait until it is ready: managing, or waiting for the Lease."""
        self._process.start()
        if wait:
            self._process.wait_ready(self.is_ready, seconds=60)

    def kill(self) -> None:
        """Kill the process, as in a crash."""
        self._process.kill()

    def terminate(self) -> None:
        """Send SIGTERM."""
        os.kill(self._process.pid, signal.SIGTERM)

    def wait_ended(self, seconds: float = TIMEOUT) -> None:
        """Wait until the process has exited, for whatever reason."""
        wait_until(f"{self.name} to end", lambda: not self.running, seconds=seconds, log=self.log)

    def stop(self) -> None:
        """Stop it normally, and check its log."""
        if self.running:
            self.terminate()
            self.wait_ended()
        self.check_log()

    # --- probes, metrics and log ---------------------------------------------------------------

    def is_ready(self) -> bool:
        """Return whether /readyz succeeds."""
        return self._probe("/readyz")

    def is_alive(self) -> bool:
        """Return whether /healthz succeeds."""
        return self._probe("/healthz")

    def _probe(self, path: str) -> bool:
        try:
            return client.request("GET", f"http://127.0.0.1:{self.port}{path}").status == 200
        except HarnessError:
            return False

    def metrics(self) -> str:
        """Return the body of /metrics."""
        return client.request("GET", f"http://127.0.0.1:{self.port}/metrics").body.decode()

    def lines(self) -> list[dict[str, Any]]:
        """Return the JSON records that it has logged so far."""
        if not self.log.exists():
            return []
        return [json.loads(line) for line in complete_lines(self.log) if line.startswith("{")]

    def logged(self, reason: str, cluster: str = "") -> list[str]:
        """The logged messages with this reason, optionally about one cluster ("namespace/name")."""
        return [
            line["message"]
            for line in self.lines()
            if line.get("reason") == reason and (not cluster or line.get("cluster") == cluster)
        ]

    def leads(self) -> bool:
        """Return whether it is running and, according to its log, the current leader."""
        words = [line["message"] for line in self.lines()]
        began = max((n for n, word in enumerate(words) if word.startswith("managing ")), default=-1)
        lost = max((n for n, word in enumerate(words) if word.startswith("the Lease was lost")), default=-1)
        return self.running and began > lost

    def check_log(self) -> None:
        """Raise HarnessError with the first unexpected exception in the log, if there is one."""
        text = self.log.read_text(encoding="utf-8") if self.log.exists() else ""
        at = min((at for word in DEFECTS if (at := text.find(word)) >= 0), default=-1)
        if at >= 0:
            raise HarnessError(f"{self.name} has a defect: {text[max(0, at - 500) : at + 3000]}")

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is not None and self.running:
            self.kill()
        else:
            self.stop()
