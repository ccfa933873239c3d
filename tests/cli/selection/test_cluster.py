"""Commands find the cluster, and explain wrong selections."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest
import yaml
from tests.cli.conftest import Command
from tests.cli.world import World

RIGHT = "apiVersion: openbao.org/v1alpha1\nkind: OpenBaoCluster\n"


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (b"a: [1\nb: {", "invalid YAML: did not find expected ',' or ']' (line 2, column 2)"),
        (b"hello", "a document in the file is not a mapping of keys to values"),
        (b"\xff\xfe\x00", "the file is not UTF-8 text"),
        (b"", "it contains no documents"),
        (b"kind: Secret\n---\nkind: ConfigMap\n", "its documents have the kind ConfigMap, Secret"),
        (b"kind: OpenBaoCluster\napiVersion: v1", "apiVersion: expected openbao.org/v1alpha1"),
        (RIGHT.encode() + b"metadata: {name: prod}\nspec: {}", "spec.backup: expected this field"),
    ],
)
def test_a_file_that_describes_no_cluster(command: Command, world: World, text: bytes, why: str) -> None:
    """The error names the file, and describes its content."""
    world.config.write_bytes(text)
    answer = command("list")
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line


@pytest.mark.parametrize(
    ("change", "whys"),
    [
        (
            {"scedule": "0 2 * * *"},
            ["spec.backup.scedule", 'unknown field "scedule". Did you mean "schedule"?'],
        ),
        ({"schedule": "0 25 * * *", "retention": {"maxCount": "two"}}, ["schedule: Bad hour", "maxCount"]),
        ({"target": {"provider": "tape"}}, ["spec.backup.target.provider"]),
        ({"tokenSecretRef": None}, ["spec.backup.auth: expected a login"]),
    ],
)
def test_wrong_fields_are_all_told_at_once(
    command: Command, world: World, change: dict[str, Any], whys: list[str]
) -> None:
    """Each problem has its path and the expected value."""
    world.configure(world.document(**change))
    answer = command("list")
    assert answer.code == 1
    assert answer.error_line.startswith(
        "bao-backup: InvalidDocument: cannot read the document default/prod: "
    )
    assert all(why in answer.error_line for why in whys)


@pytest.mark.parametrize("place", ["nowhere.yaml", "nowhere/clusters.yaml"])
def test_a_configuration_that_is_not_there(command: Command, place: str) -> None:
    """The path as it was given."""
    answer = command("list", config=Path(place))
    assert (answer.code, answer.out) == (1, "")
    assert f"read {place}: no such file or folder" in answer.error_line


def test_a_folder_without_documents(command: Command, tmp_path: Path) -> None:
    """The error names the supported file names."""
    (tmp_path / "empty").mkdir()
    answer = command("list", config=tmp_path / "empty")
    assert answer.code == 1
    assert ".yaml, .yml or .json" in answer.error_line


def test_no_configuration_at_all(command: Command) -> None:
    """Without options and variables, the error says what to give."""
    answer = command("list", config=None)
    assert (answer.code, answer.out) == (1, "")
    assert "give --config ./clusters.yaml, or --target with a folder or a URL" in answer.error_line
    assert "BACKUP_JWT_AUTH_ROLE" not in answer.error_line


def test_a_job_with_missing_variables(command: Command, monkeypatch: pytest.MonkeyPatch) -> None:
    """If one variable is set, the error names all missing ones."""
    monkeypatch.setenv("CLUSTER_NAME", "prod")
    answer = command("backup", config=None)
    assert answer.code == 1
    assert "CLUSTER_NAMESPACE is not set" in answer.error_line
    assert "BACKUP_BUCKET is not set" in answer.error_line


def test_the_configuration_may_be_a_variable(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As for a shell in which one works for a while."""
    monkeypatch.setenv("BAO_BACKUP_CONFIG", str(world.config))
    assert command("list", config=None).code == 0


def test_several_clusters_need_a_choice(command: Command, world: World) -> None:
    """All are named; one is chosen with or without its namespace."""
    world.configure(world.document(), world.document("test"))
    answer = command("list")
    assert answer.code == 1
    assert "it has default/prod, default/test; name one with --cluster" in answer.error_line
    assert command("list", "--cluster", "test").code == 0
    assert command("list", "--cluster", "default/prod").code == 0


@pytest.mark.parametrize(("name", "hint"), [("prdo", "did you mean default/prod?"), ("zzz", "--cluster")])
def test_a_misspelt_cluster(command: Command, name: str, hint: str) -> None:
    """The error lists the clusters, and suggests the most similar one."""
    answer = command("list", "--cluster", name)
    assert answer.code == 1
    assert f"find the cluster {name} in" in answer.error_line
    assert "it has only default/prod" in answer.error_line
    assert hint in answer.error_line


def test_a_name_that_is_there_twice(command: Command, world: World) -> None:
    """Naming it again would not help: the files are named."""
    folder = world.folder / "documents"
    folder.mkdir()
    for file in ("a.yaml", "b.yaml"):
        (folder / file).write_text(yaml.safe_dump(world.document()))
    answer = command("list", "--cluster", "prod", config=folder)
    assert answer.code == 1
    assert f"2 documents have this name, in {folder / 'a.yaml'} and {folder / 'b.yaml'}" in answer.error_line


def test_another_wrong_document_does_not_matter(command: Command, world: World) -> None:
    """One works on the chosen cluster, whatever the others are."""
    world.configure(world.document(), world.document("broken", schedule="never"))
    assert command("list", "--cluster", "prod").code == 0
    assert command("list", "--cluster", "broken").code == 1


def test_a_cluster_without_a_configuration(command: Command) -> None:
    """--cluster alone is not enough."""
    answer = command("list", "--cluster", "prod", config=None)
    assert answer.code == 1
    assert "--cluster needs --config" in answer.error_line


def test_a_target_that_is_not_there(command: Command, world: World) -> None:
    """A missing folder is never created: it may be an unmounted volume."""
    world.target.rmdir()
    answer = command("list")
    assert (answer.code, answer.out) == (5, "")
    assert answer.error_line.startswith(f"bao-backup: BucketNotFound: cannot open file://{world.target}: ")
    assert not world.target.exists()


def test_a_secret_that_is_not_there(command: Command, world: World) -> None:
    """The error names its folder and the expected files."""
    s3 = {"provider": "s3", "bucket": "b", "endpoint": "http://127.0.0.1:1"}
    world.configure(world.document(target={**s3, "credentialsSecretRef": {"name": "keys"}}))
    answer = command("list")
    assert answer.code == 1
    assert f"{world.folder / 'secrets' / 'keys'}: no such file or directory" in answer.error_line
    assert "accessKeyId" in answer.error_line


@pytest.mark.parametrize("line", ["backup", "check", "list --all-clusters", "restore --latest --yes"])
def test_a_missing_field_has_a_line(command: Command, world: World, line: str) -> None:
    """That of the part which should contain it."""
    document = world.document()
    del document["spec"]["backup"]["tokenSecretRef"]
    world.configure(document)
    number = world.config.read_text().splitlines().index("  backup:") + 1
    assert f"clusters.yaml:{number}: spec.backup.auth: " in command(*line.split()).error_line


def test_a_manager_reads_no_standard_input(command: Command) -> None:
    """It says why, and does not look for a file of that name."""
    assert "cannot use standard input" in command("serve", config=Path("-")).error_line


def test_a_named_pipe_is_not_called_missing(command, world):
    """Such as that of `--config <(...)`."""
    os.mkfifo(pipe := world.folder / "pipe")
    answer = command("list", config=pipe)
    assert (answer.code, "--config -" in answer.err, "no such file" in answer.err) == (1, True, False)
