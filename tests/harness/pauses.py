"""`--pause-servers` freezes random Raft nodes for a second at a time, as a busy machine does.

This exposes races in the tests and in the product. `--seed` reproduces the random choices, but not what the
servers are doing when they are paused.
"""

import random
import threading
from collections.abc import Iterable
from contextlib import ExitStack
from typing import Any

import pytest
from tests.harness.process import ServerProcess
from tests.harness.running import Running


class Pauser(Running):
    """Repeatedly pauses a random subset of its servers. `count` is the total number of process pauses."""

    def __init__(self, seed: str, *, seconds: float = 1, gaps: tuple[float, float] = (1, 5)) -> None:
        """Each pause lasts `seconds`. The time between two pauses is within `gaps`."""
        self.servers: list[ServerProcess] = []
        self.count = 0
        self._rng = random.Random(seed)
        self._seconds, self._gaps = seconds, gaps
        self._ending = threading.Event()
        self._thread = threading.Thread(target=self._run, name="pauses-servers", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Resume the paused servers, and stop pausing."""
        self._ending.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._ending.wait(self._rng.uniform(*self._gaps)):
            with ExitStack() as stack:
                for server in self.servers:
                    if self._rng.random() < 0.5:
                        self.count += stack.enter_context(server.paused())
                self._ending.wait(self._seconds)


_pausers: list[Pauser] = []
_count_of_workers = pytest.StashKey[int]()


def expose(servers: Iterable[ServerProcess]) -> None:
    """Let `--pause-servers` pause these servers. Without the option, nothing happens."""
    for pauser in _pausers:
        pauser.servers.extend(servers)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option `--pause-servers`."""
    parser.addoption("--pause-servers", action="store_true", help="pause Raft nodes for a second at random")


def pytest_sessionstart(session: pytest.Session) -> None:
    """Start pausing if the option is set. Each pytest-xdist worker pauses its own servers."""
    config = session.config
    if config.option.pause_servers:
        worker = getattr(config, "workerinput", {}).get("workerid", "")
        _pausers.append(Pauser(f"{config.option.seed} {worker}"))
        _pausers[0].start()


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Stop pausing, and pass a worker's count to the controller."""
    for pauser in _pausers:
        pauser.stop()
        getattr(session.config, "workeroutput", {})["pauses"] = pauser.count


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Add up the workers' counts."""
    count = getattr(node, "workeroutput", {}).get("pauses", 0)
    node.config.stash[_count_of_workers] = node.config.stash.get(_count_of_workers, 0) + count


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Print the count and the seed."""
    for pauser in _pausers:
        count = pauser.count + config.stash.get(_count_of_workers, 0)
        terminalreporter.write_line(
            f"paused a server {count} times: --pause-servers --seed {config.option.seed}"
        )
