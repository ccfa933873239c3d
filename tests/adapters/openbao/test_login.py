"""Credentials are read and sent, refusals are explained, and tokens are revoked."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from tests.adapters.openbao.clients import TOKEN, no_pause, settings_for
from tests.adapters.scripted import Script, ScriptedServer, reply

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.server import LeaderLostError, LoginError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader

REVOKE, LOOKUP = "/v1/auth/token/revoke-self", "/v1/auth/token/lookup-self"
SNAPSHOT = "/v1/sys/storage/raft/snapshot"
PATHS = {
    AuthMethod.JWT: "/v1/auth/jwt-operator/login",
    AuthMethod.KUBERNETES: "/v1/auth/kubernetes/login",
    AuthMethod.APPROLE: "/v1/auth/approle/login",
    AuthMethod.USERPASS: "/v1/auth/userpass/login/a%2Fb%20c",
    AuthMethod.LDAP: "/v1/auth/ldap/login/a%2Fb%20c",
}
SENT = {
    AuthMethod.JWT: {"role": "backup", "jwt": "the.jwt.itself"},
    AuthMethod.KUBERNETES: {"role": "backup", "jwt": "the.jwt.itself"},
    AuthMethod.APPROLE: {"role_id": "the-role-id", "secret_id": "the-secret-id"},
    AuthMethod.USERPASS: {"password": "the-password"},
    AuthMethod.LDAP: {"password": "the-password"},
}
SECRETS = ("the.jwt.itself", "the-secret-id", "the-password")


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder with all credentials, each with a line end as people write them."""
    files = {
        "jwt": "the.jwt.itself",
        "role_id": "the-role-id",
        "secret_id": "the-secret-id",
        "username": "a/b c",
        "password": "the-password",
        "token": TOKEN,
    }
    for name, content in files.items():
        (tmp_path / name).write_text(f"{content}\n", encoding="utf-8")
    return tmp_path


def given(token: str = "s.obtained", **more: object) -> Script:
    """A good answer to a login."""
    return reply(200, json.dumps({"auth": {"client_token": token, **more}}).encode())


def client(server: ScriptedServer, folder: Path, method: AuthMethod) -> tuple[HttpBao, Leader]:
    """A client of this server."""
    bao = HttpBao(settings_for(server.url, folder=folder, method=method))
    bao.set_rate_limit_handler(no_pause)
    return bao, Leader(address=server.url)


@pytest.mark.parametrize("method", PATHS)
def test_each_method(method: AuthMethod, folder: Path) -> None:
    """Each method posts its credentials to its mount, and the token it gets opens the snapshot."""
    with ScriptedServer({PATHS[method]: given(), REVOKE: reply(204)}) as server:
        bao, leader = client(server, folder, method)
        bao.login(leader)
        bao.revoke(leader)
    login, revoke = server.seen
    assert (login.method, login.path) == ("POST", PATHS[method])
    assert json.loads(login.body) == SENT[method]
    assert "x-vault-token" not in login.headers
    assert "x-vault-namespace" not in login.headers
    assert (revoke.method, revoke.path) == ("POST", REVOKE)
    assert revoke.headers["x-vault-token"] == "s.obtained"


@pytest.mark.parametrize("method", PATHS)
@pytest.mark.parametrize("status", [400, 403, 404])
def test_refused(method: AuthMethod, status: int, folder: Path) -> None:
    """The error names the mount, and quotes the server."""
    with ScriptedServer({PATHS[method]: reply(status, b'{"errors":["not\\nyou"]}')}) as server:
        bao, leader = client(server, folder, method)
        with pytest.raises(LoginError, match=f"returned {status}, not you") as caught:
            bao.login(leader)
    assert caught.value.exit_code == 2
    assert f"with {method}" in caught.value.doing
    assert not any(secret in caught.value.message for secret in SECRETS)


@pytest.mark.parametrize("status", [400, 500, 503])
@pytest.mark.parametrize("method", PATHS)
def test_a_server_that_repeats_secrets(method: AuthMethod, status: int, folder: Path) -> None:
    """Messages that repeat a credential are not quoted, whatever the status."""
    words = json.dumps({"errors": [f"no good: {value}" for value in SENT[method].values()]}).encode()
    with ScriptedServer({PATHS[method]: reply(status, words)}) as server:
        bao, leader = client(server, folder, method)
        with pytest.raises((LoginError, LeaderLostError), match=str(status)) as caught:
            bao.login(leader)
    assert not any(secret in caught.value.message + caught.value.details for secret in SECRETS)


@pytest.mark.parametrize("status", [302, 307, 429, 472, 473, 500, 503])
def test_cannot_serve(status: int, folder: Path) -> None:
    """If a node is not the leader (any more), this is not a refusal. Redirects are not followed."""
    with ScriptedServer({}) as elsewhere, ScriptedServer({}) as server:
        path = PATHS[AuthMethod.APPROLE]
        server.scripts[path] = reply(status, b"{}", f"Location: {elsewhere.url}{path}")
        bao, leader = client(server, folder, AuthMethod.APPROLE)
        with pytest.raises(LeaderLostError, match=str(status)):
            bao.login(leader)
        assert elsewhere.seen == []


def test_gone(folder: Path) -> None:
    """A lost connection is not a refusal either."""
    bao = HttpBao(settings_for("http://127.0.0.1:1", folder=folder, method=AuthMethod.JWT))
    with pytest.raises(LeaderLostError, match="connection refused"):
        bao.login(Leader(address="http://127.0.0.1:1"))


@pytest.mark.parametrize(
    ("answer", "expected_text"),
    [
        (reply(200, b"<html>"), "the response contains no token"),
        (reply(200, b'{"auth":null}'), "the response contains no token"),
        (reply(200, b'{"auth":{"client_token":""}}'), "the response contains no token"),
        (given("", mfa_requirement={"mfa_request_id": "1"}), "the login requires a second factor"),
    ],
)
def test_no_token(answer: Script, expected_text: str, folder: Path) -> None:
    """A success without a token is a LoginError."""
    with ScriptedServer({PATHS[AuthMethod.JWT]: answer}) as server:
        bao, leader = client(server, folder, AuthMethod.JWT)
        with pytest.raises(LoginError, match=expected_text):
            bao.login(leader)


@pytest.mark.parametrize(
    ("method", "name"),
    [
        (AuthMethod.TOKEN, "token"),
        (AuthMethod.JWT, "jwt"),
        (AuthMethod.KUBERNETES, "jwt"),
        (AuthMethod.APPROLE, "role_id"),
        (AuthMethod.APPROLE, "secret_id"),
        (AuthMethod.USERPASS, "username"),
        (AuthMethod.USERPASS, "password"),
    ],
)
def test_files(method: AuthMethod, name: str, folder: Path) -> None:
    """The error names a missing, empty or unreadable file, and nothing is sent."""
    with ScriptedServer({}) as server:
        bao, leader = client(server, folder, method)
        (folder / name).write_bytes(b"\xff\xfe secret")
        with pytest.raises(LoginError, match=f"{name}: the file is not UTF-8 text") as caught:
            bao.login(leader)
        assert caught.value.__cause__ is None
        (folder / name).write_text(" \n", encoding="utf-8")
        with pytest.raises(LoginError, match=f"{name}: the file is empty") as caught:
            bao.login(leader)
        assert caught.value.hint == "create the file and make it readable, or correct spec.backup.auth"
        (folder / name).unlink()
        if name != "secret_id":  # an AppRole may have none
            with pytest.raises(LoginError, match=f"{name}: no such file"):
                bao.login(leader)
        assert server.seen == []


@pytest.mark.parametrize("content", ["s.one\ns.two", "s.one\r\nX-Injected: 1", "s.tok en", "s.töken"])
def test_a_token_is_one_word(content: str, folder: Path) -> None:
    """A text that is not valid in a header is refused at once, and not repeated."""
    (folder / "token").write_text(content, encoding="utf-8")
    with ScriptedServer({}) as server:
        bao, leader = client(server, folder, AuthMethod.TOKEN)
        with pytest.raises(LoginError, match="contains white space") as caught:
            bao.login(leader)
        assert content.split(maxsplit=1)[0] not in caught.value.message
        assert server.seen == []


@pytest.mark.parametrize("content", ['"s.quoted"', "'s.quoted'", "token=s.named", "VAULT_TOKEN = s.named"])
def test_a_token_stands_alone(content: str, folder: Path) -> None:
    """Quotes and names beside the token are recognised."""
    (folder / "token").write_text(content, encoding="utf-8")
    with ScriptedServer({}) as server:
        bao, leader = client(server, folder, AuthMethod.TOKEN)
        with pytest.raises(
            LoginError, match="the value contains quotes, or a name before the token"
        ) as caught:
            bao.login(leader)
        assert "s.quoted" not in caught.value.message
        assert "s.named" not in caught.value.message


def test_a_byte_order_mark(folder: Path) -> None:
    """A byte order mark of an editor is ignored."""
    (folder / "jwt").write_text("the.jwt.itself", encoding="utf-8-sig")
    with ScriptedServer({PATHS[AuthMethod.JWT]: given()}) as server:
        bao, leader = client(server, folder, AuthMethod.JWT)
        bao.login(leader)
    assert json.loads(server.seen[0].body)["jwt"] == "the.jwt.itself"


def test_an_approle_without_a_secret_id(folder: Path) -> None:
    """Some roles need no secret id. For others, the error says that it is missing."""
    (folder / "secret_id").unlink()
    path = PATHS[AuthMethod.APPROLE]
    with ScriptedServer({path: given()}) as server:
        bao, leader = client(server, folder, AuthMethod.APPROLE)
        bao.login(leader)
        assert json.loads(server.seen[0].body) == {"role_id": "the-role-id"}
        server.scripts[path] = reply(400, b'{"errors":["missing secret_id"]}')
        with pytest.raises(LoginError, match="missing secret_id") as caught:
            bao.login(leader)
    assert "put it in the file secret_id" in caught.value.hint


def test_rotation(folder: Path) -> None:
    """Each login reads the credentials again."""
    path = PATHS[AuthMethod.JWT]
    with ScriptedServer({path: given()}) as server:
        bao, leader = client(server, folder, AuthMethod.JWT)
        bao.login(leader)
        (folder / "jwt").write_text("another.jwt", encoding="utf-8")
        bao.login(leader)
    assert [json.loads(seen.body)["jwt"] for seen in server.seen] == ["the.jwt.itself", "another.jwt"]


@pytest.mark.parametrize(
    "refused", [reply(400, b'{"errors":["invalid role"]}'), reply(403), reply(503), reply(200), Script(())]
)
def test_a_failed_login_leaves_the_earlier_one(refused: Script, folder: Path) -> None:
    """The earlier token may still be needed."""
    path = PATHS[AuthMethod.JWT]
    with ScriptedServer({path: given(), LOOKUP: reply(200, b'{"data":{}}')}) as server:
        bao, leader = client(server, folder, AuthMethod.JWT)
        bao.login(leader)
        server.scripts[path] = refused
        with pytest.raises((LoginError, LeaderLostError)):
            bao.login(leader)
        assert bao.look_up_token(leader).valid is True
    assert server.seen[-1].headers["x-vault-token"] == "s.obtained"


@pytest.mark.parametrize("content", ["", "s.one s.two", None])
def test_a_token_file_that_turned_bad_leaves_the_earlier_one(content: str | None, folder: Path) -> None:
    """The file may be invalid while it is replaced."""
    with ScriptedServer({LOOKUP: reply(200, b'{"data":{}}')}) as server:
        bao, leader = client(server, folder, AuthMethod.TOKEN)
        bao.login(leader)
        token = (folder / "token").read_text(encoding="utf-8").strip()
        if content is None:
            (folder / "token").unlink()
        else:
            (folder / "token").write_text(content, encoding="utf-8")
        with pytest.raises(LoginError):
            bao.login(leader)
        bao.look_up_token(leader)
    assert server.seen[-1].headers["x-vault-token"] == token


@pytest.mark.parametrize("method", [AuthMethod.TOKEN, AuthMethod.JWT])
def test_what_is_not_revoked(method: AuthMethod, folder: Path) -> None:
    """A configured token is not ours to revoke, a batch token cannot be; both are forgotten."""
    with ScriptedServer({PATHS[AuthMethod.JWT]: given("b.batch", token_type="batch")}) as server:
        bao, leader = client(server, folder, method)
        bao.login(leader)
        bao.revoke(leader)
        assert all(seen.path != REVOKE for seen in server.seen)
        with pytest.raises(InternalError):
            bao.snapshot(leader)


@pytest.mark.parametrize("answer", [reply(403, b'{"errors":["permission denied"]}'), reply(307), Script(())])
def test_a_token_that_is_not_revoked(answer: Script, folder: Path) -> None:
    """That it could not be revoked is a LoginError; it is forgotten all the same."""
    with ScriptedServer({PATHS[AuthMethod.JWT]: given(), REVOKE: answer}) as server:
        bao, leader = client(server, folder, AuthMethod.JWT)
        bao.login(leader)
        with pytest.raises(LoginError, match="revoke the login token") as caught:
            bao.revoke(leader)
        assert "expire on its own" in caught.value.hint
        assert "s.obtained" not in caught.value.message
        request_count = len(server.seen)
        bao.revoke(leader)
        assert len(server.seen) == request_count
