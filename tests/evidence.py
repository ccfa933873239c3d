"""Keeps what explains a failure: the run's temporary folder, and the servers' logs as they were then.

With `--run-name`, a run gets a folder that no other run cleans up, and removes it if it passes.
"""

from __future__ import annotations

import hashlib
import re
import shutil
import tempfile
from collections import defaultdict
from collections.abc import Generator, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from tests.harness import process

_own_folder = pytest.StashKey[Path]()
_failed = pytest.StashKey[bool]()
#: The `tmp_path` of each test, by its file.
_folders: dict[Path, list[Path]] = defaultdict(list)
_failed_files: set[Path] = set()


def pytest_addoption(parser: pytest.Parser) -> None:
    """The option `--run-name`."""
    parser.addoption(
        "--run-name", help="use a new temporary folder of this name, and keep it after a failure"
    )


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Make the folder. Workers of pytest-xdist get a `basetemp` inside it."""
    if config.option.run_name and not config.option.basetemp:
        config.option.basetemp = tempfile.mkdtemp(prefix=f"{config.option.run_name}-")
        config.stash[_own_folder] = Path(config.option.basetemp)


@pytest.fixture
def tmp_path(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Like pytest's own fixture, but the folder is not named after the test.

    Commands print paths, so the name of a test could make `"warning" in err` pass.
    """
    folder = tmp_path_factory.mktemp(hashlib.sha256(request.node.nodeid.encode()).hexdigest()[:8])
    yield folder
    if request.config.getini("tmp_path_retention_policy") == "failed" and _failed not in request.node.stash:
        shutil.rmtree(folder, ignore_errors=True)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    """Servers that ended before a test cannot explain its failure."""
    for server in [server for server in list(process.started) if not server.running]:
        del process.started[server]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Copy the logs at once: shared servers write on, and the kubelet deletes a pod's log with the pod."""
    report = yield
    if report.when == "setup" and (folder := (getattr(item, "funcargs", None) or {}).get("tmp_path")):
        _folders[item.path].append(folder)
    if report.failed:
        item.stash[_failed] = True
        _failed_files.add(item.path)
        if process.started:
            report.sections.append(("Logs of the servers", _copy_logs(item)))
    return report


def _copy_logs(item: pytest.Item) -> str:
    """Copy the logs of this test's servers. Returns their place and their last lines, which CI can show."""
    factory: pytest.TempPathFactory = item.config._tmp_path_factory
    folder = factory.mktemp("logs-of-" + re.sub(r"\W", "_", item.name)[:60])
    ends = []
    for server in list(process.started):
        for log in filter(Path.exists, (server.log, *server.other_logs)):
            copy = folder / "-".join(log.parts[-4:]).lstrip("/-")
            with suppress(OSError):  # a pod has just been deleted
                (shutil.copytree if log.is_dir() else shutil.copyfile)(log, copy)
            if copy.is_file():
                ends.append(f"{server.name}{process.tail(copy, 8)}")
    return "\n".join([*ends, f"The logs are in {folder}"])


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Free the disk. A failed file keeps all its folders, since its tests may share a witness or a server."""
    if not session.config.option.run_name:
        return
    for file in _folders.keys() - _failed_files:
        for folder in _folders[file]:
            shutil.rmtree(folder, ignore_errors=True)
    if exitstatus == pytest.ExitCode.OK and _own_folder in session.config.stash:
        shutil.rmtree(session.config.stash[_own_folder], ignore_errors=True)


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, exitstatus: int, config: pytest.Config
) -> None:
    """Say where a failed run's files are."""
    if exitstatus != pytest.ExitCode.OK and _own_folder in config.stash:
        terminalreporter.write_line(f"the files of this run stay in {config.stash[_own_folder]}")
