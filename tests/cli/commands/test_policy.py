"""`policy`: prints permissions for a document or the environment, as a script to paste or as JSON."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, plain_environment
from tests.harness.process import SLOWER

from bao_backup.core.policies.registry import SUBJECTS

#: The programs that the script calls. Each is replaced by a stub that logs its arguments.
TOOLS = ("aws", "az", "bao", "gcloud", "id", "mc", "mkdir")
NOTE = '#!/bin/sh\nprintf "%s\\0" "$(basename "$0")" "$@" "" >> "$CALLS"\n'
#: `bao read` fails, because the server has no auth method or role yet.
NOTE += '[ "$1" != read ] || { echo "No value found at $2" >&2; exit 2; }\n'

S3 = {"provider": "s3", "bucket": "backups", "credentialsSecretRef": {"name": "keys"}}


def test_policy_prints_one_script_with_all_subjects_by_default(command: Command) -> None:
    """The subjects are the store, the server and the lifecycle rules."""
    answer = command("policy")
    assert (answer.code, answer.err) == (0, "")
    heads = [
        line for line in answer.out.splitlines() if line.startswith(tuple(f"# {each}: " for each in SUBJECTS))
    ]
    assert [head.split()[1] for head in heads] == [f"{each}:" for each in SUBJECTS]


@pytest.mark.parametrize("subject", SUBJECTS)
def test_policy_store_server_or_lifecycle_prints_only_that_subject_as_text_or_json(
    command: Command, subject: str
) -> None:
    text = command("policy", subject)
    assert text.code == 0
    assert text.out.startswith(f"# {subject}: ")
    assert list(command("policy", subject, "--output", "json").json) == [subject]


def test_policy_prints_repeated_subject_arguments_once_and_in_a_fixed_order(command: Command) -> None:
    answer = command("policy", "lifecycle", "store", "lifecycle", "--output", "json")
    assert list(answer.json) == ["store", "lifecycle"]


def test_policy_accepts_a_document_without_addresses_and_notes_a_missing_login(
    command: Command, world: World
) -> None:
    write(world, {"backup": {"schedule": "@daily", "target": S3}})
    answer = command("policy")
    assert answer.code == 0
    assert "The document configures no login" in answer.out


def test_the_restore_policy_has_its_own_role_and_allows_snapshot_force_only_with_force(
    command: Command, world: World
) -> None:
    """`policy server --for restore` is run with and without --force."""
    write(world, {"backup": {"schedule": "@daily", "target": S3, "jwtAuthRole": "runs"}})
    answer = command("policy", "server", "--for", "restore")
    assert "auth/jwt-operator/role/bao-restore" in answer.out
    assert "bound_subject=system:serviceaccount:default:prod-restore-serviceaccount" in answer.out
    assert 'path "sys/storage/raft/snapshot-force"' not in answer.out
    assert (
        'path "sys/storage/raft/snapshot-force"'
        in command("policy", "server", "--for", "restore", "--force").out
    )


def test_the_issuer_and_subject_options_fill_in_the_placeholders_of_the_jwt_setup(
    command: Command, world: World
) -> None:
    """Without the options, `policy server` lists the placeholder that is left to fill in."""
    write(world, {"backup": {"schedule": "@daily", "target": S3, "jwtAuthRole": "runs"}})
    assert command("policy", "server", "--output", "json").json["server"]["fillIn"].keys() == {"<ISSUER>"}
    options = ("--issuer", "https://issuer.example", "--issuer-ca", "/ca.crt", "--subject", "machine")
    answer = command("policy", "server", *options)
    for word in (
        "oidc_discovery_url=https://issuer.example",
        "bound_issuer=https://issuer.example",
        "oidc_discovery_ca_pem=@/ca.crt",
        "bound_subject=machine",
    ):
        assert word in answer.out.split()
    assert "fill in" not in answer.out


def test_policy_for_a_document_without_spec_backup_exits_1(command: Command, world: World) -> None:
    write(world, {})
    answer = command("policy")
    assert (answer.code, answer.out) == (1, "")
    assert "spec.backup: expected this field" in answer.error_line


@pytest.mark.parametrize(
    ("arguments", "why"),
    [("nothing", "'nothing' is not one of 'store', 'server', 'lifecycle'"), ("--for x", "'x' is not one of")],
)
def test_policy_with_an_unknown_subject_or_purpose_exits_1_as_an_invalid_choice(
    command: Command, arguments: str, why: str
) -> None:
    answer = command("policy", *arguments.split())
    assert answer.code == 1
    assert why in answer.error_line


TARGETS: list[dict[str, Any]] = [
    S3 | {"pathPrefix": 'it\'s $HOME & `all` "mine"'},
    S3 | {"endpoint": "https://minio.example", "pathPrefix": "END"},
    {"provider": "gcs", "bucket": "backups", "pathPrefix": 'a, b"c|d'},
    {"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "acme"}, "pathPrefix": "ü"},
    {"provider": "file", "path": "/srv/my backups"},
]


@pytest.mark.parametrize(
    "target", TARGETS, ids=lambda target: f"{target['provider']}-{target.get('endpoint', '')}"
)
def test_the_script_writes_the_same_files_and_runs_the_same_commands_as_the_json(
    command: Command, world: World, tmp_path: Path, target: dict[str, Any]
) -> None:
    """`policy` prints both. The targets' paths include special characters, which the script must quote."""
    retention = {"maxAge": "720h"}
    write(
        world,
        {"backup": {"schedule": "@daily", "target": target, "jwtAuthRole": "r", "retention": retention}},
    )
    tools, pasted = tmp_path / "tools", tmp_path / "pasted"
    tools.mkdir()
    pasted.mkdir()
    for tool in TOOLS:
        (tools / tool).write_text(NOTE)
        (tools / tool).chmod(0o755)
    printed = command("policy", "--output", "json").json

    def calls_of(log: Path, *scripts: str) -> list[str]:
        for script in scripts:
            variables = plain_environment(CALLS=str(log), PATH=f"{tools}:{os.environ['PATH']}")
            subprocess.run(
                ["sh", "-e", "-u", "-c", script], cwd=pasted, env=variables, check=True, timeout=60 * SLOWER
            )
        return log.read_text().split("\0\0")

    calls = calls_of(tmp_path / "calls", command("policy").out)
    files = {name: content for sheet in printed.values() for name, content in sheet["files"].items()}
    written = {path.name: path.read_text() for path in pasted.iterdir()}
    assert written.keys() == files.keys()
    for name, content in files.items():
        assert (json.loads(written[name]) if name.endswith(".json") else written[name]) == (
            content if name.endswith(".json") else content + "\n"
        )
    commands = [line for sheet in printed.values() for line in sheet["commands"]]
    assert calls == calls_of(tmp_path / "calls of JSON", *commands)
    assert any(call.startswith("bao\0auth\0enable\0") for call in calls)
    arguments = [word for call in calls for word in call.split("\0")]
    assert not any("$(" in word or word.endswith("\\") for word in arguments)
    if target["provider"] == "gcs":
        expression = files["store-condition.json"]["expression"]
        literal = expression.removeprefix("resource.name.startsWith(").removesuffix(")")
        assert json.loads(literal) == 'projects/_/buckets/backups/objects/a, b"c|d/default/prod/'


def write(world: World, spec: dict[str, Any]) -> None:
    """Write the document of default/prod with this spec."""
    document = {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoCluster",
        "metadata": {"name": "prod", "namespace": "default"},
        "spec": spec,
    }
    world.config.write_text(json.dumps(document), encoding="utf-8")
