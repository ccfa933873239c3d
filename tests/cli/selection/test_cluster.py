"""Commands find the cluster, and explain wrong selections."""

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
def test_a_config_file_without_a_valid_cluster_exits_1_and_says_what_is_wrong(
    command: Command, world: World, text: bytes, why: str
) -> None:
    """The error also names the file."""
    world.config.write_bytes(text)
    answer = command("list")
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line
    assert world.config.name in answer.error_line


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
def test_all_invalid_fields_of_a_document_are_reported_in_one_error(
    command: Command, world: World, change: dict[str, Any], whys: list[str]
) -> None:
    world.configure(world.document(**change))
    answer = command("list")
    assert answer.code == 1
    assert answer.error_line.startswith(
        "bao-backup: InvalidDocument: cannot read the document default/prod: "
    )
    assert all(why in answer.error_line for why in whys)


@pytest.mark.parametrize("place", ["nowhere.yaml", "nowhere/clusters.yaml"])
def test_a_missing_config_file_exits_1_and_shows_the_path_as_given(command: Command, place: str) -> None:
    answer = command("list", config=Path(place))
    assert (answer.code, answer.out) == (1, "")
    assert f"read {place}: no such file or folder" in answer.error_line


def test_an_empty_config_folder_exits_1_and_names_the_supported_extensions(
    command: Command, tmp_path: Path
) -> None:
    (tmp_path / "empty").mkdir()
    answer = command("list", config=tmp_path / "empty")
    assert answer.code == 1
    assert ".yaml, .yml or .json" in answer.error_line


def test_list_without_any_configuration_exits_1_and_suggests_config_or_target(command: Command) -> None:
    answer = command("list", config=None)
    assert (answer.code, answer.out) == (1, "")
    assert "give --config ./clusters.yaml, or --target with a folder or a URL" in answer.error_line


def test_a_backup_with_only_the_openbao_operators_variables_exits_1_and_asks_for_config(command, monkeypatch):
    for name in ("CLUSTER_NAMESPACE", "CLUSTER_NAME", "BACKUP_BUCKET", "BACKUP_JWT_AUTH_ROLE"):
        monkeypatch.setenv(name, "prod")
    answer = command("backup", config=None)
    assert answer.code == 1
    assert "--config is missing" in answer.error_line


def test_the_config_file_can_be_given_in_bao_backup_config(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("BAO_BACKUP_CONFIG", str(world.config))
    assert command("list", config=None).code == 0


def test_a_config_with_several_clusters_lists_them_and_requires_choosing_one(
    command: Command, world: World
) -> None:
    """--cluster takes the name with or without its namespace."""
    world.configure(world.document(), world.document("test"))
    answer = command("list")
    assert answer.code == 1
    assert "it has default/prod, default/test; name one with --cluster" in answer.error_line
    assert command("list", "--cluster", "test").code == 0
    assert command("list", "--cluster", "default/prod").code == 0


@pytest.mark.parametrize(("name", "hint"), [("prdo", "did you mean default/prod?"), ("zzz", "--cluster")])
def test_an_unknown_cluster_name_lists_the_clusters_and_suggests_a_close_match_if_any(
    command: Command, name: str, hint: str
) -> None:
    answer = command("list", "--cluster", name)
    assert answer.code == 1
    assert f"find the cluster {name} in" in answer.error_line
    assert "it has only default/prod" in answer.error_line
    assert hint in answer.error_line


def test_a_cluster_defined_in_two_files_exits_1_and_names_both_files(command: Command, world: World) -> None:
    """Asking the user to name the cluster again would not help."""
    folder = world.folder / "documents"
    folder.mkdir()
    for file in ("a.yaml", "b.yaml"):
        (folder / file).write_text(yaml.safe_dump(world.document()))
    answer = command("list", "--cluster", "prod", config=folder)
    assert answer.code == 1
    assert f"2 documents have this name, in {folder / 'a.yaml'} and {folder / 'b.yaml'}" in answer.error_line


def test_an_invalid_document_of_another_cluster_does_not_affect_the_chosen_one(
    command: Command, world: World
) -> None:
    world.configure(world.document(), world.document("broken", schedule="never"))
    assert command("list", "--cluster", "prod").code == 0
    assert command("list", "--cluster", "broken").code == 1


def test_the_cluster_option_without_a_config_exits_1(command: Command) -> None:
    answer = command("list", "--cluster", "prod", config=None)
    assert answer.code == 1
    assert "--cluster needs --config" in answer.error_line


def test_a_missing_target_folder_exits_5_and_is_not_created(command: Command, world: World) -> None:
    """The folder may be on a volume that is not mounted."""
    world.target.rmdir()
    answer = command("list")
    assert (answer.code, answer.out) == (5, "")
    assert answer.error_line.startswith(f"bao-backup: BucketNotFound: cannot open file://{world.target}: ")
    assert not world.target.exists()


def test_a_missing_credentials_secret_exits_1_naming_its_folder_and_expected_file(
    command: Command, world: World
) -> None:
    s3 = {"provider": "s3", "bucket": "b", "endpoint": "http://127.0.0.1:1"}
    world.configure(world.document(target={**s3, "credentialsSecretRef": {"name": "keys"}}))
    answer = command("list")
    assert answer.code == 1
    assert f"{world.folder / 'secrets' / 'keys'}: no such file or directory" in answer.error_line
    assert "accessKeyId" in answer.error_line


@pytest.mark.parametrize("line", ["backup", "check", "list --all-clusters", "restore --latest --yes"])
def test_the_error_for_a_missing_field_has_the_line_number_of_its_parent(
    command: Command, world: World, line: str
) -> None:
    document = world.document()
    del document["spec"]["backup"]["tokenSecretRef"]
    world.configure(document)
    number = world.config.read_text().splitlines().index("  backup:") + 1
    assert f"clusters.yaml:{number}: spec.backup.auth: " in command(*line.split()).error_line


def test_serve_refuses_standard_input_as_its_config(command: Command) -> None:
    assert "cannot use standard input" in command("serve", config=Path("-")).error_line


def test_a_named_pipe_as_config_is_refused_with_a_hint_not_reported_as_missing(command, world):
    """`--config <(...)` passes such a pipe."""
    os.mkfifo(pipe := world.folder / "pipe")
    answer = command("list", config=pipe)
    assert (answer.code, "--config -" in answer.err, "no such file" in answer.err) == (1, True, False)
