"""Leaves out the tests that were slow the last time: `--faster-than SECONDS`, for a quick check.

Every run notes the slow tests in pytest's cache, which is this machine's own. `slow_tests.txt` names the
slowest functions, so that the first check is quick, too. Nothing is lost: `make test` runs every test.

python -m tests.known_durations    rewrites that list from the cache, after `make test`
"""

from __future__ import annotations

import json
from collections import Counter
from pathlib import Path

import pytest

#: Below so many seconds, a duration is not worth noting.
_SLOW = 0.02
_NAME = "bao-backup/slow-tests"
_LIST = Path(__file__).with_name("slow_tests.txt")
#: The list has the functions whose slow cases take more seconds than this together.
_LISTED = 0.3


def pytest_addoption(parser: pytest.Parser) -> None:
    """The option `--faster-than`."""
    parser.addoption(
        "--faster-than", type=float, metavar="SECONDS", help="leave out tests that took longer the last time"
    )


def pytest_configure(config: pytest.Config) -> None:
    """Measure in the process that sees all results: with pytest-xdist, the controller."""
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Durations(config), "known-durations")
        if config.option.durations:
            config.pluginmanager.register(_SlowestFiles(config.option.durations), "slowest-files")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out those that were slow."""
    most: float | None = config.option.faster_than
    if most is None or config.cache is None:
        return
    known: dict[str, float] = config.cache.get(_NAME, {})
    listed = set(_LIST.read_text(encoding="utf-8").splitlines())

    def is_slow(item: pytest.Item) -> bool:
        return known.get(item.nodeid, 0) > most or _function(item.nodeid) in listed

    config.hook.pytest_deselected(items=[item for item in items if is_slow(item)])
    items[:] = [item for item in items if not is_slow(item)]


def _function(test: str) -> str:
    return test.partition("[")[0]


class _Durations:
    """The seconds that each test of this run took, with its fixtures."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._seconds: Counter[str] = Counter()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if "servers" not in report.keywords:
            self._seconds[report.nodeid] += report.duration  # type: ignore[assignment]

    def pytest_sessionfinish(self) -> None:
        cache = self._config.cache
        if cache is None or not self._seconds:
            return
        known = {test: took for test, took in cache.get(_NAME, {}).items() if test not in self._seconds}
        now = {test: round(took, 3) for test, took in self._seconds.items() if took > _SLOW}
        cache.set(_NAME, known | now)


class _SlowestFiles:
    """Adds the slowest files to the slowest tests that `--durations` prints."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._seconds: Counter[str] = Counter()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid.partition("::")[0]] += report.duration  # type: ignore[assignment]

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        terminalreporter.write_sep("=", f"slowest files, of {self._seconds.total():.0f}s in all")
        for file, seconds in self._seconds.most_common(self._count):
            terminalreporter.write_line(f"{seconds:6.1f}s {file}")


if __name__ == "__main__":
    seconds = Counter()
    for test, took in json.loads((_LIST.parents[1] / ".pytest_cache/v" / _NAME).read_bytes()).items():
        seconds[_function(test)] += took
    _LIST.write_text("".join(f"{name}\n" for name in sorted(seconds) if seconds[name] > _LISTED))
