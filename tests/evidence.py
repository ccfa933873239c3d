"""Keeps the evidence of a failure: the run's temporary folder, and the servers' logs at that moment.

With `--run-name`, a run gets a folder that no other run cleans up, and removes it if it passes.
"""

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
    """Add the option `--run-name`."""
    parser.addoption(
        "--run-name", help="use a new temporary folder of this name, and keep it after a failure"
    )


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Create the run's folder. Workers of pytest-xdist get a `basetemp` inside it."""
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
    """Forget the servers that exited before this test, because their logs cannot explain its failure."""
    for server in [server for server in list(process.started) if not server.running]:
        del process.started[server]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Record a test's folder, and copy the servers' logs as soon as the test fails.

    The copy cannot wait: shared servers keep writing, and the kubelet deletes a pod's log with the pod.
    """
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
    """Copy the logs of this test's servers. Return their location and last lines, which CI can show."""
    factory: pytest.TempPathFactory = item.config._tmp_path_factory
    folder = factory.mktemp("logs-of-" + re.sub(r"\W", "_", item.name)[:60])
    ends = []
    for server in list(process.started):
        for log in filter(Path.exists, (server.log, *server.other_logs)):
            copy = folder / "-".join(log.parts[-4:]).lstrip("/-")
            with suppress(OSError):  # a pod may just have been deleted
                (shutil.copytree if log.is_dir() else shutil.copyfile)(log, copy)
            if copy.is_file():
                ends.append(f"{server.name}{process.tail(copy, 8)}")
    return "\n".join([*ends, f"The logs are in {folder}"])


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Delete the folders of the test files that passed, and the run's folder if the whole run passed.

    A file with a failure keeps all its folders, because its tests may share a leak checker or a server.
    """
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
    """Print where the files of a failed run are kept."""
    if exitstatus != pytest.ExitCode.OK and _own_folder in config.stash:
        terminalreporter.write_line(f"the files of this run stay in {config.stash[_own_folder]}")
