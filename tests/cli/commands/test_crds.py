"""`crds`: printed for kubectl, or written into a folder."""

from pathlib import Path

import yaml
from tests.cli.conftest import Command

from bao_backup.adapters.kubernetes.crds.crds import build_crds, to_yaml


def test_crds_prints_exactly_the_crds_as_yaml(command: Command) -> None:
    answer = command("crds", config=None)
    assert (answer.code, answer.err) == (0, "")
    assert list(yaml.safe_load_all(answer.out)) == list(build_crds().values())


def test_output_folder_gets_one_file_per_crd_and_an_old_file_is_replaced(
    command: Command, tmp_path: Path
) -> None:
    folder = tmp_path / "deploy" / "crds"
    folder.mkdir(parents=True)
    (folder / "openbaoclusters.yaml").write_text("old")
    answer = command("crds", "--output-folder", str(folder), config=None)
    assert (answer.code, answer.out) == (0, "")
    found = {path.name: path.read_text() for path in folder.iterdir()}
    assert found == {f"{plural}.yaml": to_yaml(crd) for plural, crd in build_crds().items()}


def test_an_output_folder_that_cannot_be_created_exits_1_with_one_error_line(
    command: Command, tmp_path: Path
) -> None:
    (tmp_path / "file").write_text("")
    answer = command("crds", "--output-folder", str(tmp_path / "file" / "below"), config=None)
    assert answer.code == 1
    assert answer.err.startswith(f"bao-backup: InvalidConfiguration: cannot write the CRDs to {tmp_path}")
    assert answer.err.count("\n") == 1
