"""A folder that the user may not enter causes a clear error, never an internal one."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.cli.world import Answer, World
from tests.harness.process import OBEYS_FILE_MODES, SLOWER
from tests.harness.storage.azure_identities import Machine

pytestmark = pytest.mark.servers  # each case starts a process


@pytest.fixture
def closed(world: World) -> Iterator[Path]:
    """A folder named `closed` with mode 000, beside the configuration."""
    folder = world.folder / "closed"
    folder.mkdir(mode=0)
    yield folder
    folder.chmod(0o700)


def run(line: str) -> Answer:
    """Run a command without root's ability to bypass file permissions."""
    command = [*OBEYS_FILE_MODES, sys.executable, "-m", "bao_backup", *line.split()]
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=120 * SLOWER)
    return Answer(done.returncode, done.stdout, done.stderr)


@pytest.mark.parametrize(
    "line",
    [
        "serve --config closed/a",
        "serve --config clusters.yaml --state closed/a",
        "list --config closed/a",
        "check --config closed/a",
        "status --state closed/a",
        "init --non-interactive --file closed/a",
        "convert --file new.yaml closed/a",
        "operator --image a --kubeconfig closed/a",
        "backup --config clusters.yaml --result closed/a/result",
        "verify closed/a",
        "verify closed/a --config clusters.yaml",
        "inspect closed/a",
        "restore closed/a --config clusters.yaml --yes",
        "restore latest --config clusters.yaml --state closed/a --yes",
        "download latest closed/a --config clusters.yaml",
        "dev-server --certificate closed/a",
    ],
)
def test_a_path_in_an_inaccessible_folder_exits_1_with_permission_denied(
    closed: Path, world: World, line: str
) -> None:
    world.add(0)
    answer = run(line)
    assert answer.code == 1, answer.err
    assert f"{closed.name}/a" in answer.error_line
    assert "permission denied" in answer.error_line.lower()


@pytest.mark.parametrize("target", ["s3://bucket?region=a", "azure://container?account=account"])
def test_an_inaccessible_home_gives_the_same_result_as_one_without_a_cloud_login(
    closed: Path, world: World, monkeypatch: pytest.MonkeyPatch, target: str
) -> None:
    """`sudo -u` may keep HOME, which the new user cannot read."""
    answers = []
    with Machine(client="another") as machine:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        for home in (world.folder, closed):
            monkeypatch.setenv("HOME", str(home))
            answers.append(run(f"list --target {target}&endpoint=https://127.0.0.1:1"))
    assert answers[0] == answers[1]


def test_a_stored_backup_is_found_from_an_inaccessible_working_directory(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`sudo -u` keeps the working directory, where no file of the backup's name can be ruled out."""
    key = world.add(0)
    folder = world.folder / "home"
    folder.mkdir()
    monkeypatch.chdir(folder)
    folder.chmod(0)
    try:
        for line in ("verify latest", f"verify {key}", f"inspect {key}"):
            answer = run(f"{line} --config {world.config}")
            assert answer.code == 0, answer.err
    finally:
        folder.chmod(0o700)


def test_a_key_names_the_stored_backup_although_it_leads_into_an_inaccessible_folder(world: World) -> None:
    key = world.add(0)
    (world.folder / key.partition("/")[0]).mkdir(mode=0)
    answer = run(f"verify {key} --config clusters.yaml")
    assert answer.code == 0, answer.err
