"""Vault 1.21, tested with a real server's snapshot and recorded responses in tests/data/vault-1.21.2."""

import json
import ssl
from email.message import Message

import pytest
from tests.adapters.openbao.clients import settings_for
from tests.harness.http_server import HttpResponse, HttpServer
from tests.project.tree import ROOT

from bao_backup.adapters.openbao.calls import ApiResponse
from bao_backup.adapters.openbao.connection import ServerAddress
from bao_backup.adapters.openbao.health import probe_health
from bao_backup.adapters.openbao.responses import classify_error_response
from bao_backup.core.errors.server import LeaderLostError, ServerThrottledError
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.nodes import NodeState

DATA = ROOT / "tests" / "data" / "vault-1.21.2"
SNAPSHOT = DATA / "snapshot.snap"
FACTS = json.loads((DATA / "snapshot.json").read_text())
ANSWERS = json.loads((DATA / "answers.json").read_text())
#: The responses of a leader that allows everything.
WELL = ("health active", "leader active", "seal-status unsealed", "login userpass", "snapshot", "revoke-self")


@pytest.fixture
def keys(tmp_path):
    """The options that give the snapshot's unseal key."""
    (tmp_path / "keys").write_text(FACTS["unseal_key"])
    return "--unseal-keys", str(tmp_path / "keys")


def response(name):
    """Return the recorded response of this name."""
    given = ANSWERS[name]
    body = SNAPSHOT.read_bytes() if name == "snapshot" else json.dumps(given["body"]) if given["body"] else ""
    return HttpResponse(given["status"], body, given["headers"])


def vault(world, *instead):
    """Return a server that replays the responses `WELL`, and configure the world to log in there.

    The responses named in `instead` replace those for the same paths.
    """
    by_path = {ANSWERS[name]["request"]["path"]: name for name in (*WELL, *instead)}
    server = HttpServer(lambda request: response(by_path[request.path]))
    (world.folder / "secrets/token/username").write_text("backup")
    (world.folder / "secrets/token/password").write_text("fixture-password")
    world.spec["connection"] = {"addresses": [server.url]}
    document = world.document(auth={"method": "userpass", "secretRef": {"name": "token"}})
    del document["spec"]["backup"]["tokenSecretRef"]
    world.configure(document)
    return server


def test_inspect_reads_the_inventory_of_a_vault_1_21_snapshot_without_keys(command):
    contents = command("inspect", str(SNAPSHOT), "--output", "json", config=None).json["contents"]
    assert (contents["size"], contents["sha256"]) == (FACTS["size"], FACTS["sha256"])
    inventory = contents["inventory"]
    assert (inventory["product"], inventory["serverVersion"]) == ("Vault", "1.21.2")
    assert (inventory["seal"], inventory["barrierTerm"]) == (
        {"type": "shamir", "shares": 1, "threshold": 1},
        2,
    )
    assert sum(area["entries"] for area in inventory["areas"]) == inventory["entries"] == 70


def test_prove_decrypts_all_encrypted_records_of_a_vault_1_21_snapshot(command, keys):
    """The records are encrypted with two barrier keys, from before and after a rotation."""
    answer = command("prove", str(SNAPSHOT), *keys, "--output", "json", config=None)
    records = answer.json["records"]
    assert (answer.code, records["opened"], records["plain"]) == (0, 66, 4)


@pytest.mark.parametrize(
    ("secret", "value"),
    [
        ("kv/app/3", "second-3"),
        ("kv/app/3 --version 1", "fixture-3"),
        ("secret/plain", "without versions"),
        ("secret/after-rotation", "under the second key"),
    ],
)
def test_secrets_get_returns_the_written_values_from_a_vault_1_21_snapshot(command, keys, secret, value):
    answer = command("secrets", "get", str(SNAPSHOT), *secret.split(), "--field", "value", *keys, config=None)
    assert answer.out.strip() == value


def test_a_backup_of_vault_1_21_stores_the_snapshot_and_revokes_its_token(command, world):
    with vault(world) as server:
        result = command("backup", "--output", "json").json
    assert (result["reason"], result["warnings"]) == ("BackupSucceeded", [])
    assert (world.target / result["key"]).read_bytes() == SNAPSHOT.read_bytes()
    assert command("show", "latest", "--output", "json").json["cluster"]["serverVersion"] == "1.21.2"
    assert server.requests[-1].path == "/v1/auth/token/revoke-self"


@pytest.mark.parametrize(
    ("name", "code", "reason"),
    [
        ("login userpass refused", 2, "LoginFailed"),
        ("snapshot without token", 2, "TokenUnknown"),
        ("snapshot with a wrong token", 2, "TokenUnknown"),
        ("snapshot after revoke", 2, "TokenUnknown"),
        ("snapshot with a token that may not", 4, "SnapshotDenied"),
    ],
)
def test_a_backup_whose_login_or_token_vault_refuses_fails_and_stores_nothing(
    command, world, name, code, reason
):
    """Each recorded refusal gives the matching exit code and reason."""
    with vault(world, name):
        answer = command("backup", "--output", "json")
    assert (answer.code, answer.json["reason"], world.files()) == (code, reason, set())


@pytest.mark.parametrize(
    ("name", "error"),
    [
        ("snapshot standby", LeaderLostError),
        ("snapshot sealed", LeaderLostError),
        ("login over a quota", ServerThrottledError),
    ],
)
def test_vaults_standby_sealed_and_quota_responses_map_to_transient_errors(name, error):
    """This matters because a transient error makes a run wait and look for the leader again."""
    answer = response(name)
    refusal = classify_error_response("ask", ApiResponse(answer.status, Message(), answer.body.encode()))
    assert type(refusal) is error
    assert refusal.transient


@pytest.mark.parametrize(
    ("name", "state"),
    [
        ("health active", NodeState.ACTIVE),
        ("health standby", NodeState.STANDBY),
        ("health sealed", NodeState.SEALED),
        ("health uninitialised", NodeState.NOT_INITIALISED),
    ],
)
def test_vaults_health_responses_map_to_node_states_and_only_active_is_leader(world, name, state):
    with vault(world, name) as server:
        settings = settings_for(server.url, folder=world.folder)
        answer = probe_health(
            ServerAddress(parse_address(server.url)), settings, ssl.create_default_context()
        )
    assert answer.state is state
    assert (answer.leader and answer.leader.product) == ("Vault" if state is NodeState.ACTIVE else None)
