"""The slow tests: the committed list of those that `make test` leaves out, and the slowest files of a run.

`make slow-tests` measures the tests without servers, and writes `slow_tests.txt` anew.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

_LIST = Path(__file__).with_name("slow_tests.txt")
#: A case that takes more seconds than this is slow.
_SLOW_CASE = 0.02
#: The list has the functions whose slow cases take more seconds than this together.
_SLOW_FUNCTION = 0.3


def slow_functions() -> frozenset[str]:
    """The functions on the committed list."""
    return frozenset(_LIST.read_text(encoding="utf-8").splitlines())


def function_of(test: str) -> str:
    """The id of a test without its parameters."""
    return test.partition("[")[0]


def pytest_addoption(parser: pytest.Parser) -> None:
    """The option `--write-slow-tests`."""
    parser.addoption("--write-slow-tests", action="store_true", help=f"write {_LIST.name} from this run")


def pytest_configure(config: pytest.Config) -> None:
    """Measure in the process that sees all results: with pytest-xdist, the controller."""
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Durations(config), "durations-of-tests")


class _Durations:
    """The seconds that each test of this run took, with its fixtures."""

    def __init__(self, config: pytest.Config) -> None:
        self._options = config.option
        self._seconds: Counter[str] = Counter()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid] += report.duration

    def pytest_sessionfinish(self, exitstatus: int) -> None:
        """Write the list, unless the run failed or was interrupted."""
        if not self._options.write_slow_tests or exitstatus != pytest.ExitCode.OK:
            return
        functions: Counter[str] = Counter()
        for test, seconds in self._seconds.items():
            if seconds > _SLOW_CASE:
                functions[function_of(test)] += seconds
        slow = sorted(name for name, seconds in functions.items() if seconds > _SLOW_FUNCTION)
        _LIST.write_text("".join(f"{name}\n" for name in slow), encoding="utf-8")

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """Add the slowest files to the slowest tests that `--durations` prints."""
        if not self._options.durations:
            return
        files: Counter[str] = Counter()
        for test, seconds in self._seconds.items():
            files[test.partition("::")[0]] += seconds
        terminalreporter.write_sep("=", f"slowest files, of {files.total():.0f}s in all")
        for file, seconds in files.most_common(self._options.durations):
            terminalreporter.write_line(f"{seconds:6.1f}s {file}")
