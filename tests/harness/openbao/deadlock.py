"""Detects Vault's autopilot deadlock, and reruns the affected test once.

New servers need autopilot to become voters, so a restore into them can hang Vault permanently
(docs/decisions/0011-how-a-restore-ends.md). No other failure is retried.
"""

import os
import signal
import threading
from collections.abc import Generator, Iterable
from contextlib import suppress

import pytest
from _pytest.runner import runtestprotocol
from tests.harness.errors import HarnessError
from tests.harness.process import ServerProcess

_STOPPING = "stopping raft active node"
_NO_LONGER_STOPPING = ("pre-seal teardown complete", "Vault server started")
#: Vault logs this before the stacks of its goroutines, and keeps running.
_DUMP = "Received SIGUSR2, dumping goroutines"
#: The user property that marks the reports of the second attempt.
_RETRIED = ("retried", "Vault's autopilot deadlock")


def is_deadlocked(dump: str) -> bool:
    """Whether a goroutine dump shows the deadlock, in either of its forms.

    Usually, `StopAutopilot` holds the backend's lock, and waits for an autopilot round that is waiting for
    that lock. Rarely, it is still waiting for the lock, which blocks a round's `KnownServers` that holds the
    read lock and takes it again.
    """
    stacks = dump.split("\n\n")

    def some_stack_has(*parts: str) -> bool:
        return any(all(part in stack for part in parts) for stack in stacks)

    stop_waits = some_stack_has("[chan receive", "(*RaftBackend).StopAutopilot(")
    round_waits = some_stack_has("[sync.RWMutex.", "vault/physical/raft.(*", "raft-autopilot.(*Autopilot).")
    stop_locks = some_stack_has("[sync.RWMutex.Lock", "(*RaftBackend).StopAutopilot(")
    round_relocks = some_stack_has("[sync.RWMutex.RLock", "(*RaftBackend).", "(*Delegate).KnownServers(")
    return (stop_waits and round_waits) or (stop_locks and round_relocks)


def _hangs(server: ServerProcess) -> bool:
    """Whether the server's last goroutine dump shows the deadlock.

    If it does not, but the server is still stepping down, request a new dump for the next call.
    """
    _, stopping, since = server.log.read_text(encoding="utf-8", errors="replace").rpartition(_STOPPING)
    if not stopping or any(line in since for line in _NO_LONGER_STOPPING):
        return False
    if is_deadlocked(since.rpartition(_DUMP)[2]):
        return True
    os.kill(server.pid, signal.SIGUSR2)
    return False


class _Watchdog:
    """Fails the running test as soon as one of its servers hangs, since a restore would wait ten minutes."""

    def __init__(self) -> None:
        self.servers: list[ServerProcess] = []
        self.hung: ServerProcess | None = None
        self._ending = threading.Event()
        self._thread = threading.Thread(target=self._run, name="watches-autopilot", daemon=True)

    def watch(self, servers: Iterable[ServerProcess]) -> None:
        self.servers.extend(servers)
        if self._thread.ident is None:
            self._thread.start()

    def stop(self) -> None:
        self._ending.set()
        if self._thread.ident is not None:
            self._thread.join()

    def _run(self) -> None:
        while not self._ending.wait(2):
            for server in self.servers:
                with suppress(OSError, HarnessError):  # the server is not running
                    if _hangs(server):
                        self.hung = server
                        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
                        return

    def fail(self, *_: object) -> None:
        if self.hung and not self._ending.is_set():
            pytest.fail(f"Vault's autopilot is deadlocked: see the goroutines in {self.hung.log}")


#: Holds the watchdog of the running test, if there is one.
_watchdogs: list[_Watchdog] = []
_met_deadlock = pytest.StashKey[bool]()


def watch(servers: Iterable[ServerProcess]) -> None:
    """Watch these Vault servers until the test ends. This works only in the body of a `servers` test."""
    for watchdog in _watchdogs:
        watchdog.watch(servers)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Give a `servers` test a watchdog, whose signal interrupts whatever the test is waiting for."""
    if item.get_closest_marker("servers") is None:
        return (yield)
    watchdog = _Watchdog()
    handler = signal.signal(signal.SIGUSR1, watchdog.fail)
    _watchdogs.append(watchdog)
    try:
        return (yield)
    finally:
        watchdog.stop()
        _watchdogs.clear()
        signal.signal(signal.SIGUSR1, handler)
        item.stash[_met_deadlock] = watchdog.hung is not None


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    """Run a `servers` test as pytest does, and rerun it once if the deadlock was its only failure."""
    if item.get_closest_marker("servers") is None:
        return None
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    reports = runtestprotocol(item, log=False, nextitem=nextitem)
    failed_in = [report.when for report in reports if report.failed]
    if item.stash.get(_met_deadlock, False) and failed_in == ["call"]:
        item.user_properties.append(_RETRIED)
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """List the tests that were retried."""
    for outcome in ("passed", "failed", "error"):
        for report in terminalreporter.stats.get(outcome, ()):
            if _RETRIED in getattr(report, "user_properties", ()):
                terminalreporter.write_line(f"RETRIED once after {_RETRIED[1]}: {report.nodeid}", yellow=True)
