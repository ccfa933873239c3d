"""Splits the tests in two: `--part quick` is what `make test` runs, and `--part rest` is all the others.

Only marks and `slow_tests.txt` decide, so a commit runs the same tests on every machine that can get MinIO.
`--files` splits the rest further, before any test module is imported. `--no-repeats` leaves out the repeats,
which are the tests with the mark `repeat`.
"""

import os
from pathlib import Path
from typing import Any

import pytest
from tests import durations
from tests.harness import build, quick

_NOT_QUICK = ("servers", "system", "thorough")
_MINIO_FIXTURES = frozenset(("minio", "minio_tls", "minio_roles"))
#: The contract tests get the mark `servers` from shared parameters, so their files do not mention it.
_CONTRACTS = Path(__file__).with_name("contracts")
_left_out = pytest.StashKey[int]()
_why_no_minio = pytest.StashKey[str]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that select tests."""
    parser.addoption("--part", choices=("quick", "rest"), help="the tests of `make test`, or all the others")
    parser.addoption("--files", choices=("with-servers", "without-servers"), help="collect only these files")
    parser.addoption(
        "--no-repeats", metavar="FILE", help="leave the repeats out of the rest; append how many"
    )


def pytest_configure(config: pytest.Config) -> None:
    """Check whether MinIO is available to the quick part, and fail if it is missing but required."""
    if config.option.part == "quick":
        os.environ[quick.VARIABLE] = "1"
        if reason := build.why_no_minio():
            if quick.demands_minio():
                raise pytest.UsageError(f"{reason}, but this run needs it: see requirements/minio.lock")
            config.stash[_why_no_minio] = reason


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Ignore the test files that `--files` does not select.

    Each file belongs to exactly one value of `--files`, so a wrong guess moves its tests but loses none.
    """
    if config.option.files is None or not collection_path.match("test_*.py"):
        return None
    has_servers = _CONTRACTS in collection_path.parents or b"mark.servers" in collection_path.read_bytes()
    # Returning False would override `--ignore`.
    return True if has_servers != (config.option.files == "with-servers") else None


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the other part, and count what only `make test-all` would run."""
    if config.option.part is None:
        return
    slow = durations.slow_functions()
    has_minio = build.MINIO.is_locked_here() and _why_no_minio not in config.stash
    parts: dict[bool, list[pytest.Item]] = {True: [], False: []}
    for item in items:
        parts[_is_quick(item, slow, has_minio=has_minio)].append(item)
    wants_quick = config.option.part == "quick"
    items[:], others = parts[wants_quick], parts[not wants_quick]
    config.hook.pytest_deselected(items=others)
    if wants_quick:
        _count(config, others)
    elif config.option.no_repeats:
        repeats = [item for item in items if item.get_closest_marker("repeat")]
        items[:] = [item for item in items if not item.get_closest_marker("repeat")]
        config.hook.pytest_deselected(items=repeats)
        _count(config, repeats)


def _count(config: pytest.Config, left_out: list[pytest.Item]) -> None:
    config.stash[_left_out] = len(left_out)
    getattr(config, "workeroutput", {})["left_out"] = len(left_out)


def _is_quick(item: pytest.Item, slow: frozenset[str], *, has_minio: bool) -> bool:
    if item.get_closest_marker("smoke"):
        return has_minio or _MINIO_FIXTURES.isdisjoint(item.fixturenames)
    is_marked = any(item.get_closest_marker(name) for name in _NOT_QUICK)
    return not is_marked and durations.function_of(item.nodeid) not in slow


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Take the count of omitted tests from a pytest-xdist worker, because the controller collects none."""
    if "left_out" in getattr(node, "workeroutput", {}):
        node.config.stash[_left_out] = node.workeroutput["left_out"]


def pytest_unconfigure(config: pytest.Config) -> None:
    """Report how many tests were left out.

    The quick part prints the number below pytest's own summary. The rest appends its number of repeats to a
    file, which `make` adds up.
    """
    if _left_out not in config.stash or hasattr(config, "workerinput"):
        return
    if config.option.part == "rest":
        with open(config.option.no_repeats, "a", encoding="utf-8") as counts:
            print(config.stash[_left_out], file=counts)
        return
    line = f'Left out {config.stash[_left_out]:,} tests, which "make test-all" runs.'
    if _why_no_minio in config.stash:
        line += f" {config.stash[_why_no_minio]}, so the tests on MinIO are among them."
    config.get_terminal_writer().line(line)
