"""Credentials are read and sent, refusals are explained, and tokens are revoked."""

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
    """A folder with the credentials of all methods. Each file ends in a newline, as handwritten ones do."""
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
    """Return a successful login response."""
    return reply(200, json.dumps({"auth": {"client_token": token, **more}}).encode())


def client(server: ScriptedServer, folder: Path, method: AuthMethod) -> tuple[HttpBao, Leader]:
    """A client of this server."""
    bao = HttpBao(settings_for(server.url, folder=folder, method=method))
    bao.set_rate_limit_handler(no_pause)
    return bao, Leader(address=server.url)


@pytest.mark.parametrize("method", PATHS)
def test_a_login_posts_the_methods_credentials_and_its_token_can_be_revoked(
    method: AuthMethod, folder: Path
) -> None:
    """The auth methods are JWT, Kubernetes, AppRole, userpass and LDAP."""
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
def test_a_refused_login_names_method_and_mount_and_quotes_the_server(
    method: AuthMethod, status: int, folder: Path
) -> None:
    with ScriptedServer({PATHS[method]: reply(status, b'{"errors":["not\\nyou"]}')}) as server:
        bao, leader = client(server, folder, method)
        with pytest.raises(LoginError, match=f"returned {status}, not you") as caught:
            bao.login(leader)
    assert caught.value.exit_code == 2
    mount = PATHS[method].removeprefix("/v1/").partition("/login")[0]
    assert caught.value.doing.endswith(f"with {method} at {mount}")
    assert not any(secret in caught.value.message for secret in SECRETS)
    assert ("root namespace" in caught.value.hint) == (status == 403)


@pytest.mark.parametrize("status", [400, 500, 503])
@pytest.mark.parametrize("method", PATHS)
def test_a_credential_echoed_by_the_server_is_kept_out_of_the_login_error(
    method: AuthMethod, status: int, folder: Path
) -> None:
    words = json.dumps({"errors": [f"no good: {value}" for value in SENT[method].values()]}).encode()
    with ScriptedServer({PATHS[method]: reply(status, words)}) as server:
        bao, leader = client(server, folder, method)
        with pytest.raises((LoginError, LeaderLostError), match=str(status)) as caught:
            bao.login(leader)
    assert not any(secret in caught.value.message + caught.value.details for secret in SECRETS)


@pytest.mark.parametrize("status", [302, 307, 429, 472, 473, 500, 503])
def test_a_redirect_or_unavailable_node_at_login_is_a_lost_leader_not_a_refusal(
    status: int, folder: Path
) -> None:
    """The redirect is not followed."""
    with ScriptedServer({}) as elsewhere, ScriptedServer({}) as server:
        path = PATHS[AuthMethod.APPROLE]
        server.scripts[path] = reply(status, b"{}", f"Location: {elsewhere.url}{path}")
        bao, leader = client(server, folder, AuthMethod.APPROLE)
        with pytest.raises(LeaderLostError, match=str(status)):
            bao.login(leader)
        assert elsewhere.seen == []


def test_a_refused_connection_at_login_is_a_lost_leader(folder: Path) -> None:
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
def test_a_200_response_without_a_token_is_a_login_error(
    answer: Script, expected_text: str, folder: Path
) -> None:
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
def test_a_binary_or_empty_credential_file_fails_the_login_before_any_request(
    method: AuthMethod, name: str, folder: Path
) -> None:
    """The error names the file. A missing file fails in the same way, except an AppRole's `secret_id`."""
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
def test_a_token_with_whitespace_or_non_ascii_is_refused_unsent_and_not_echoed(
    content: str, folder: Path
) -> None:
    """The token is refused because it would have to be sent in an HTTP header."""
    (folder / "token").write_text(content, encoding="utf-8")
    with ScriptedServer({}) as server:
        bao, leader = client(server, folder, AuthMethod.TOKEN)
        with pytest.raises(LoginError, match="contains white space") as caught:
            bao.login(leader)
        assert content.split(maxsplit=1)[0] not in caught.value.message
        assert server.seen == []


@pytest.mark.parametrize("content", ['"s.quoted"', "'s.quoted'", "token=s.named", "VAULT_TOKEN = s.named"])
def test_a_quoted_token_or_one_after_a_variable_name_is_refused_and_not_echoed(
    content: str, folder: Path
) -> None:
    (folder / "token").write_text(content, encoding="utf-8")
    with ScriptedServer({}) as server:
        bao, leader = client(server, folder, AuthMethod.TOKEN)
        with pytest.raises(
            LoginError, match="the value contains quotes, or a name before the token"
        ) as caught:
            bao.login(leader)
        assert "s.quoted" not in caught.value.message
        assert "s.named" not in caught.value.message


def test_a_byte_order_mark_in_a_jwt_file_is_stripped(folder: Path) -> None:
    """Some editors write one."""
    (folder / "jwt").write_text("the.jwt.itself", encoding="utf-8-sig")
    with ScriptedServer({PATHS[AuthMethod.JWT]: given()}) as server:
        bao, leader = client(server, folder, AuthMethod.JWT)
        bao.login(leader)
    assert json.loads(server.seen[0].body)["jwt"] == "the.jwt.itself"


def test_approle_logs_in_without_a_secret_id_and_a_refusal_hints_at_the_file(folder: Path) -> None:
    """Some roles need no secret id."""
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


def test_each_login_rereads_the_credential_file(folder: Path) -> None:
    """Credentials may be rotated between logins."""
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
def test_a_failed_login_keeps_the_token_of_the_earlier_login(refused: Script, folder: Path) -> None:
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
def test_the_earlier_token_is_kept_if_the_token_file_becomes_invalid(
    content: str | None, folder: Path
) -> None:
    """The file may be invalid for a moment while it is being replaced."""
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
def test_a_configured_token_or_a_batch_token_is_forgotten_without_being_revoked(
    method: AuthMethod, folder: Path
) -> None:
    """A configured token is not ours to revoke, and a batch token cannot be revoked."""
    with ScriptedServer({PATHS[AuthMethod.JWT]: given("b.batch", token_type="batch")}) as server:
        bao, leader = client(server, folder, method)
        bao.login(leader)
        bao.revoke(leader)
        assert all(seen.path != REVOKE for seen in server.seen)
        with pytest.raises(InternalError):
            bao.snapshot(leader)


@pytest.mark.parametrize("answer", [reply(403, b'{"errors":["permission denied"]}'), reply(307), Script(())])
def test_a_failed_revocation_raises_a_login_error_but_still_forgets_the_token(
    answer: Script, folder: Path
) -> None:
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
