"""Maintains the list of slow tests that `make test` leaves out, and records each test's CPU time.

`make slow-tests` measures the tests without servers, and rewrites `slow_tests.txt`.
"""

from collections import Counter
from collections.abc import Generator
from pathlib import Path

import pytest
from tests.harness import cpu_time

_LIST = Path(__file__).with_name("slow_tests.txt")
#: A test case is slow if it takes more than this many seconds.
_SLOW_CASE = 0.02
#: A function is listed if its slow cases together take more than this many seconds.
_SLOW_FUNCTION = 0.3
_cpu_before = pytest.StashKey[float]()


def slow_functions() -> frozenset[str]:
    """Return the test functions listed in `slow_tests.txt`."""
    return frozenset(_LIST.read_text(encoding="utf-8").splitlines())


def function_of(test: str) -> str:
    """Return a test's id without its parameters."""
    return test.partition("[")[0]


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option `--write-slow-tests`."""
    parser.addoption("--write-slow-tests", action="store_true", help=f"write {_LIST.name} from this run")


def pytest_configure(config: pytest.Config) -> None:
    """Register the recorder in the process that sees all results: with pytest-xdist, the controller."""
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Durations(config), "durations-of-tests")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """With `--durations`, add the CPU time since the previous test to a test's teardown report."""
    report = yield
    if report.when == "teardown" and item.config.option.durations:
        now = cpu_time.seconds()
        report.cpu_seconds = now - item.config.stash[_cpu_before]
        item.config.stash[_cpu_before] = now
    return report


def pytest_collection_finish(session: pytest.Session) -> None:
    """Start counting CPU time here, so that the first test is not charged for the collection."""
    session.config.stash[_cpu_before] = cpu_time.seconds()


class _Durations:
    """Records the wall time and CPU time of each test, including its fixtures."""

    def __init__(self, config: pytest.Config) -> None:
        self._options = config.option
        self._seconds: Counter[str] = Counter()
        self._cpu_seconds: Counter[str] = Counter()
        self._table = config.rootpath / f"build/times/{config.option.run_name or 'pytest'}.tsv"
        if config.option.durations:
            self._table.parent.mkdir(parents=True, exist_ok=True)
            self._table.write_text("cpu\tclock\ttest\n", encoding="utf-8")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        test = report.nodeid
        self._seconds[test] += report.duration
        if hasattr(report, "cpu_seconds"):
            self._cpu_seconds[test] += report.cpu_seconds
            with self._table.open("a", encoding="utf-8") as table:
                print(f"{report.cpu_seconds:.2f}\t{self._seconds[test]:.2f}\t{test}", file=table)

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
        """Print the files with the most CPU time, in addition to the slowest tests of `--durations`."""
        if not self._options.durations:
            return
        files: Counter[str] = Counter()
        for test, seconds in self._cpu_seconds.items():
            files[test.partition("::")[0]] += seconds
        terminalreporter.write_sep("=", f"files with the most CPU time, of {files.total():.0f}s in all")
        for file, seconds in files.most_common(self._options.durations):
            terminalreporter.write_line(f"{seconds:6.1f}s {file}")
        terminalreporter.write_line(f"the times of all tests are in {self._table}")
