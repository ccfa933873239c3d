"""A failed test run keeps its files and logs, and a failed part of `make test-all` stops no other part."""

import re
import shutil
import tempfile
from pathlib import Path

import pytest
from tests.project.nested import run_make, run_pytest

PARTS = (
    "test",
    "test-node",
    "test-operator",
    "test-servers",
    "test-fast",
    "test-install",
    "test-newest",
    "lint",
)
PASSING = "def test_passes(tmp_path): (tmp_path / 'of-a-passed-file').touch()"
FAILING = """
import pytest
from tests.harness.process import ServerProcess, wait_until

def start(name, folder):
    command = ["sh", "-c", f"echo I am {name}; exec sleep 600"]
    server = ServerProcess(name, command, log=folder / f"{name}.log")
    server.start()
    server.wait_ready(lambda: name in server.log.read_text())
    return server

@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    server = start("shared", tmp_path_factory.mktemp("shared"))
    pods = server.log.with_name("pods")
    pods.mkdir()
    (pods / "pod.log").write_text("I am a pod")
    server.other_logs.append(pods)
    yield
    server.stop()
    (pods / "pod.log").unlink()

def test_before(shared, tmp_path):
    start("earlier", tmp_path).stop()

def test_fails(shared, tmp_path):
    start("own", tmp_path).stop()
    assert False
"""


@pytest.mark.thorough
@pytest.mark.parametrize("workers", ["0", "1"])
def test_a_failed_pytest_run_keeps_its_folder_and_the_failed_tests_server_logs(tmp_path, workers):
    """The run has `--run-name`. The folders of a test file that passed are deleted.

    The logs include those of a shared server, and of a server that the failed test already stopped.
    """
    done = run_pytest(
        tmp_path, {"test_a.py": FAILING, "test_b.py": PASSING}, "--run-name=part", "-n", workers
    )
    folder = Path(re.search(r"the files of this run stay in (\S+)", done.stdout)[1])
    try:
        logs = Path(re.search(r"The logs are in (\S+)", done.stdout)[1])
        assert (done.returncode, logs.is_relative_to(folder)) == (1, True)
        kept = {file.read_text().strip() for file in logs.rglob("*") if file.is_file()}
        assert kept == {"I am shared", "I am a pod", "I am own"}
        assert "I am shared" in done.stdout.partition("Logs of the servers")[2]
        assert list(folder.rglob("earlier.log"))
        assert not list(folder.rglob("of-a-passed-file"))
    finally:
        shutil.rmtree(folder)


@pytest.mark.thorough
def test_a_passing_pytest_run_with_run_name_removes_its_temporary_folder(tmp_path):
    """The folder must be directly below the system's temporary folder, to keep Unix socket paths short."""
    test = "def test_passes(tmp_path): print('IN', tmp_path.parent)"
    done = run_pytest(tmp_path, {"test_a.py": test}, "--run-name=part", "-s")
    folder = Path(re.search(r"IN (\S+)", done.stdout)[1])
    assert (done.returncode, folder.parent, folder.exists()) == (0, Path(tempfile.gettempdir()), False)
    assert folder.name.startswith("part-")


def test_tmp_path_does_not_contain_the_name_of_the_test(tmp_path):
    assert "does_not_contain" not in str(tmp_path)


@pytest.mark.thorough
def test_tmp_path_retention_policy_failed_keeps_only_the_folder_of_a_failed_test(tmp_path):
    """The project has its own `tmp_path` fixture, which must follow this pytest setting."""
    tests = PASSING + "\ndef test_fails(tmp_path): (tmp_path / 'of-a-failed-test').touch(); assert False"
    base = tmp_path / "base"
    run_pytest(tmp_path, {"test_a.py": tests}, f"--basetemp={base}", "-o", "tmp_path_retention_policy=failed")
    assert {file.name for file in base.rglob("of-a-*")} == {"of-a-failed-test"}


@pytest.mark.parametrize("failing", [(), ("test",), ("test-node", "lint")])
def test_make_test_all_runs_every_part_and_names_the_failed_ones(tmp_path, failing):
    """The test uses the project's Makefile, with stub recipes for the parts."""
    recipes = [f"{part}:\n\t@echo ran {part}; exit {int(part in failing)}" for part in PARTS]
    recipes += ["servers packages:\n\t@true"]
    done = run_make(tmp_path, "\n".join(recipes), "test-all")
    lines = done.stdout.splitlines()
    assert sorted(lines[: len(PARTS)]) == sorted(f"ran {part}" for part in PARTS), done.stderr
    assert lines[len(PARTS) :] == ([f"Failed parts: {' '.join(failing)}"] if failing else [])
    assert (done.returncode != 0) == bool(failing)
