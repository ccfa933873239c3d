"""`convert` writes documents that `check` accepts, and secrets into separate files."""

import json
from pathlib import Path

import pytest
import yaml
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.adapters.devserver import DevelopmentServer

NEW = "new.yaml"


def test_a_converted_configuration_passes_check_and_backup_without_edits(
    command: Command, world: World, server: DevelopmentServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The token from an environment variable is written to a private file, and not into the document."""
    monkeypatch.setenv("OLD_TOKEN", server.cluster.root_token)
    old = {
        "vault": {"url": server.address, "auth": {"token": "env://OLD_TOKEN"}},
        "snapshots": {"namePrefix": "a-", "storages": {"local": {"path": str(world.target)}}},
    }
    (world.folder / "snapshots.yaml").write_text(yaml.safe_dump(old))
    answer = command("convert", "snapshots.yaml", "--file", NEW, config=None)
    assert (answer.code, answer.out) == (0, f"{NEW}\n")
    assert "snapshots.namePrefix: not carried over: " in answer.err
    assert "add encryption, or use init --production" in answer.err
    assert server.cluster.root_token not in (world.folder / NEW).read_text() + answer.err
    assert "# yaml-language-server: $schema=" in (world.folder / NEW).read_text()
    token = world.folder / "secrets" / "vault-login" / "token"
    assert token.stat().st_mode & 0o777 == 0o600
    for name in ("check", "backup", "list"):
        assert command(name, config=Path(NEW)).code == 0


def test_converting_a_chart_prints_the_command_for_its_new_role_before_kubectl(command, world):
    (world.folder / "values.yaml").write_text(yaml.safe_dump({"snapshotAgent": {"enabled": True}}))
    *_, first, last = command("convert", "values.yaml", "--file", NEW, config=None).err.splitlines()
    script = command(*first.partition("bao-backup ")[2].split(), config=None).out
    assert "auth/kubernetes/role/bao-backup " in script
    assert last.endswith(f"kubectl apply -f {NEW}")


def agent_file(auth):
    return {"vault": {"auth": auth}, "snapshots": {"storages": {"gcp": {"bucket": "b"}}}}


@pytest.mark.parametrize(
    ("old", "asks", "next_program"),
    [
        ({"snapshotAgent": {"enabled": True}}, True, "kubectl apply"),
        ({"snapshotAgent": {"enabled": True}, "global": {"namespace": "safe"}}, False, "kubectl apply"),
        ({"config": agent_file({"approle": {"role": "r", "secret": "s"}})}, True, "kubectl apply"),
        (agent_file({"kubernetes": {"role": "r"}}), True, "kubectl apply"),
        (
            {"vault_auth_method": "k8s", "k8s_auth_role": "r", "google_storage": {"bucket": "b"}},
            True,
            "kubectl apply",
        ),
        (agent_file({"token": "t"}), False, "bao-backup check"),
    ],
    ids=["chart", "chart with namespace", "chart with AppRole", "agent", "older agent", "token"],
)
def test_a_document_for_kubernetes_asks_for_its_namespace_and_is_applied_next(
    command, world, old, asks, next_program
):
    """The request is only a comment, since a placeholder would make `policy` fail."""
    (world.folder / "old.yaml").write_text(yaml.safe_dump(old))
    answer = command("convert", "old.yaml", "--file", NEW, config=None)
    text = (world.folder / NEW).read_text()
    assert (answer.code, text.count("# CHECK: metadata.namespace")) == (0, int(asks))
    assert yaml.safe_load(text)["metadata"].get("namespace") == old.get("global", {}).get("namespace")
    assert next_program in answer.err.splitlines()[-1]
    assert command("policy", "server", config=Path(NEW)).code == 0


def test_convert_lists_the_secrets_that_the_old_configuration_lacks(command: Command, world: World) -> None:
    """Vault's built-in snapshots need no login, and Vault does not print the secret key of their store."""
    old = {
        "interval": 3600,
        "path_prefix": "",
        "storage_type": "aws-s3",
        "aws_s3_bucket": "b",
        "aws_access_key_id": "A",
    }
    (world.folder / "old.json").write_text(json.dumps({"data": old}))
    answer = command("convert", "old.json", "--file", NEW, "--address", "https://vault:8200", config=None)
    assert answer.code == 0
    assert "missing: secrets/vault-token/token: " in answer.err
    assert "missing: secrets/vault-store/secretAccessKey: " in answer.err


def test_convert_refuses_to_overwrite_a_document_or_a_secret(command: Command, world: World) -> None:
    (world.folder / "old.toml").write_text(
        'addr = "https://vault:8200"\nrole_id = "r"\nsecret_id = "s"\n'
        f'[local_storage]\npath = "{world.target}"\n'
    )
    answer = command("convert", "old.toml", "--file", str(world.config), config=None)
    assert answer.error_line.endswith(
        "the file already exists; choose another name, or move the existing file"
    )
    assert command("convert", "old.toml", "--file", NEW, config=None).code == 0
    secret = world.folder / "secrets" / "vault-login" / "secret_id"
    secret.write_text("another\n")
    answer = command("convert", "old.toml", "--file", "newer.yaml", config=None)
    assert (answer.code, secret.read_text()) == (1, "another\n")
    assert "already exists with different content" in answer.error_line


def test_convert_annotates_unresolved_and_dropped_settings_in_the_new_document(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An unresolved value becomes a placeholder, with a note in the target that it belongs to.

    VAULT_ADDR does not override the old file's address.
    """
    monkeypatch.setenv("VAULT_ADDR", "https://test.example:8200")
    storages = {"local": {"path": "/a"}, "s3": {"bucket": "b", "endpoint": "env://URL"}}
    old = {"vault": {"url": "https://prod.example:8200"}, "snapshots": {"a\nb": 1, "storages": storages}}
    (world.folder / "old.yaml").write_text(yaml.safe_dump(old), encoding="utf-16")
    answer = command("convert", "old.yaml", "--file", NEW, config=None)
    text = (world.folder / NEW).read_text()
    assert (answer.code, text.count("prod.example"), "test.example" in text) == (0, 1, False)
    assert f"{NEW} is incomplete" in answer.err
    assert (
        text.count("fill in")
        == text.count("fill in spec.backup.secondaryTargets[0].target.endpoint\n        endpoint: <FILL IN>")
        == 1
    )
    assert "# CHECK: snapshots.a b: not carried over" in text
    assert [each["metadata"]["name"] for each in yaml.safe_load_all(text)] == ["vault"]


def test_a_secret_in_latin1_is_reported_instead_of_being_copied_wrongly(command, world):
    (world.folder / "old-token").write_text("hushü", "latin-1")
    old = {
        "vault": {"url": "https://127.0.0.1:9", "auth": {"token": "file://old-token"}},
        "snapshots": {"storages": {"local": {"path": str(world.target)}}},
    }
    (world.folder / "old.yaml").write_text(yaml.safe_dump(old))
    answer = command("convert", "old.yaml", "--file", NEW, config=None)
    assert "not UTF-8" in answer.err
    assert not [file for file in world.folder.glob("secrets/*/token") if "hush" in file.read_text()]
