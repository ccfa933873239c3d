"""Vault 1.21, by a snapshot and the answers that a real one gave: tests/data/vault-1.21.2."""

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
#: The answers of a leader that allows everything.
WELL = ("health active", "leader active", "seal-status unsealed", "login userpass", "snapshot", "revoke-self")


@pytest.fixture
def keys(tmp_path):
    """Options with the unseal key."""
    (tmp_path / "keys").write_text(FACTS["unseal_key"])
    return "--unseal-keys", str(tmp_path / "keys")


def response(name):
    """A recorded answer."""
    given = ANSWERS[name]
    body = SNAPSHOT.read_bytes() if name == "snapshot" else json.dumps(given["body"]) if given["body"] else ""
    return HttpResponse(given["status"], body, given["headers"])


def vault(world, *instead):
    """A server with the answers `WELL`, or these for their paths. The world's document logs in there."""
    by_path = {ANSWERS[name]["request"]["path"]: name for name in (*WELL, *instead)}
    server = HttpServer(lambda request: response(by_path[request.path]))
    (world.folder / "secrets/token/username").write_text("backup")
    (world.folder / "secrets/token/password").write_text("fixture-password")
    world.spec["connection"] = {"addresses": [server.url]}
    document = world.document(auth={"method": "userpass", "secretRef": {"name": "token"}})
    del document["spec"]["backup"]["tokenSecretRef"]
    world.configure(document)
    return server


def test_the_inventory(command):
    """Without keys."""
    contents = command("inspect", str(SNAPSHOT), "--output", "json", config=None).json["contents"]
    assert (contents["size"], contents["sha256"]) == (FACTS["size"], FACTS["sha256"])
    inventory = contents["inventory"]
    assert (inventory["product"], inventory["serverVersion"]) == ("Vault", "1.21.2")
    assert (inventory["seal"], inventory["barrierTerm"]) == (
        {"type": "shamir", "shares": 1, "threshold": 1},
        2,
    )
    assert sum(area["entries"] for area in inventory["areas"]) == inventory["entries"] == 70


def test_the_key_opens_every_record(command, keys):
    """Of both barrier keys."""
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
def test_secrets(command, keys, secret, value):
    """As they were written."""
    answer = command("secrets", "get", str(SNAPSHOT), *secret.split(), "--field", "value", *keys, config=None)
    assert answer.out.strip() == value


def test_a_backup(command, world):
    """From the leader's health to the revoked token."""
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
def test_refusals_that_end_a_backup(command, world, name, code, reason):
    """Each has its own reason, and nothing is stored."""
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
def test_refusals_that_are_tried_again(name, error):
    """A run waits, and finds the leader anew."""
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
def test_health(world, name, state):
    """Only the active node is a leader."""
    with vault(world, name) as server:
        settings = settings_for(server.url, folder=world.folder)
        answer = probe_health(
            ServerAddress(parse_address(server.url)), settings, ssl.create_default_context()
        )
    assert answer.state is state
    assert (answer.leader and answer.leader.product) == ("Vault" if state is NodeState.ACTIVE else None)
