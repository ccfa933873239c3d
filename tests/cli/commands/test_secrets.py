"""`secrets`: reads individual secrets from a backup, without a server."""

import json
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import Answer
from tests.core.snapshot.archives import GENUINE

FACTS = json.loads(GENUINE.with_name("snapshot.json").read_text())


@pytest.fixture
def secrets(command: Command, tmp_path: Path) -> Command:
    """A function that runs `secrets` on a real server's snapshot, with its unseal key."""
    keys = tmp_path / "keys"
    keys.write_text(FACTS["unseal_key"])

    def run(name: str, *arguments: str) -> Answer:
        return command("secrets", name, str(GENUINE), *arguments, "--unseal-keys", str(keys), config=None)

    return run


def test_secrets_list_without_a_path_lists_the_engines(secrets: Command) -> None:
    answer = secrets("list", "--output", "json")
    assert {"namespace": "", "path": "secret/", "type": "kv", "version": 2} in answer.json


def test_secrets_list_shows_paths_and_versions_but_no_values(secrets: Command) -> None:
    answer = secrets("list", "secret/app")
    assert answer.out.splitlines()[:2] == [
        "PATH           VERSION  STATE",
        "secret/app/0         1  there",
    ]
    assert len(answer.out.splitlines()) == 21
    assert "fixture-" not in answer.out


def test_secrets_get_prints_a_secret_as_a_table_as_json_or_as_a_single_field(secrets: Command) -> None:
    """The table resembles that of `kv get`, and the JSON resembles the API's response."""
    assert "\n==== Data ====\n" in secrets("get", "secret/app/7").out
    found = secrets("get", "secret/app/7", "--output", "json").json["data"]
    assert found["metadata"]["version"] == 1
    assert FACTS["canary"]["value"] in found["data"].values()
    (field,) = (name for name, value in found["data"].items() if value == FACTS["canary"]["value"])
    assert secrets("get", "secret/app/7", "--field", field).out == FACTS["canary"]["value"]


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        (("secret/app/none",), "there is no such secret; bao-backup secrets history secret/app/none --"),
        (("secret/app/7", "--version", "9"), "there is no version 9; available: 1"),
        (("secret/app/7", "--field", "none"), "has no such field"),
        (("nowhere/app",), "nothing is mounted at this path; KV engines: secret/"),
        (("auth/nowhere/role/app",), "nothing is mounted at this path; auth methods: auth/"),
        (("secret/app/7", "--namespace", "team"), "there is no namespace team/"),
        (("secret/App/7/",), "the backup has secret/app/7 "),
        (("secret/app",), "the backup has secret/app/ "),
        (("v1/Secret/app/7",), "the backup has secret/ "),
        (("identity/x",), "--raw shows its storage entries"),
        (("identity/x", "--raw"), "there is no such storage entry"),
    ],
)
def test_getting_a_missing_secret_version_or_field_exits_1_with_a_specific_error(
    secrets: Command, arguments: tuple[str, ...], why: str
) -> None:
    """Where possible, the error says what exists instead."""
    answer = secrets("get", *arguments)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line


def test_the_raw_option_lists_and_prints_the_storage_entries_of_a_non_kv_engine(secrets: Command) -> None:
    """`secrets list` and `secrets get` are run with --raw on the identity engine."""
    names = [each["path"] for each in secrets("list", "identity", "--raw", "--output", "json").json]
    assert isinstance(secrets("get", names[0], "--raw").json, dict)
