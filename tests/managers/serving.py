"""A `bao-backup serve` in a separate process, and the commands that talk to it."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families
from tests.harness import client, forks
from tests.harness.process import SLOWER
from tests.managers.site import Site

LABELS = (("name", "bao"), ("namespace", "default"))
#: How long a process may take to exit, in seconds.
TIMEOUT = 60 * SLOWER
#: Extends the timeout of `health` for slow machines.
PATIENT = ("--timeout", f"{25 * SLOWER}s")


def command(*arguments: str | Path) -> list[str]:
    """Return the command line that runs bao-backup with these arguments."""
    return [sys.executable, "-m", "bao_backup", *map(str, arguments)]


def run_command(site: Site, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a command that talks to the manager."""
    name, *rest = arguments
    line = command(name, "--state", site.state, *(PATIENT if name == "health" else ()), *rest)
    return forks.run(line, timeout=TIMEOUT)


class Serving:
    """A `bao-backup serve` in a separate process."""

    def __init__(self, site: Site, process: subprocess.Popen[bytes] | forks.Forked) -> None:
        self.site = site
        self.process = process
        self.url = ""

    def get(self, path: str) -> tuple[int, str]:
        """Return the HTTP status and body of one of the manager's pages."""
        answer = client.request("GET", f"{self.url}{path}")
        return answer.status, answer.body.decode()

    def metrics(self) -> dict[str, float]:
        """The values of the cluster's metrics."""
        status, body = self.get("/metrics")
        assert status == 200
        samples = [sample for family in text_string_to_metric_families(body) for sample in family.samples]
        return {
            sample.name: sample.value for sample in samples if tuple(sorted(sample.labels.items())) == LABELS
        }

    def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        """Send a signal, wait for the process to exit, and return its exit code."""
        self.process.send_signal(number)
        return self.process.wait(TIMEOUT)


@contextmanager
def serving(
    site: Site, *options: str, variables: Mapping[str, str] | None = None, forked: bool = True
) -> Iterator[Serving]:
    """Start `serve`, yield once it manages its clusters, and kill it afterwards.

    If it is `forked`, `/proc` shows the fork server's arguments and environment instead of its own.
    """
    start = forks.start if forked else subprocess.Popen
    line = command("serve", "--config", site.config, "--secrets", site.secrets, "--state", site.state)
    line += ["--listen", "127.0.0.1:0", *options]
    with site.log.open("wb") as log:
        process = start(line, stdout=log, stderr=log, env={**os.environ, **(variables or {})})
    try:
        serving = Serving(site, process)
        site.until("it manages", lambda: process.poll() is not None or "managing" in site.log.read_text())
        found = re.search(r"http://127\.0\.0\.1:\d+", site.log.read_text())
        assert found is not None, site.log.read_text()
        serving.url = found[0]
        yield serving
    finally:
        process.kill()
        process.wait()
