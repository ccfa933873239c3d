"""The restore of one secret claims only what the server's answer shows."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.adapters.openbao.clients import TOKEN, settings_for
from tests.adapters.scripted import HEALTHY, End, Script, ScriptedServer, reply

from bao_backup.adapters.openbao.secrets import HttpSecrets
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError

PLAIN, VERSIONED = (Mount(path="kv/", type="kv", version=version, folder=b"") for version in (1, 2))
VALUE = "a-secret-value"
WEB_PAGE = reply(200, b"<html>Sign in</html>")
UNCLEAR = {
    "closed": Script(()),
    "reset": Script((), End.RESET),
    "cut off": Script((b'HTTP/1.1 200 OK\r\nContent-Length: 90\r\n\r\n{"data"',)),
    "web page": WEB_PAGE,
    "leader lost": reply(500, b'{"errors":["leadership lost while committing a-secret-value"]}'),
    "proxy unavailable": reply(503, b"upstream reset"),
    "proxy timeout": reply(504),
}
REFUSALS = {
    "somebody else wrote it": reply(400, b'{"errors":["check-and-set parameter did not match"]}'),
    "may not do that": reply(403, b'{"errors":["permission denied"]}'),
    "is sealed": reply(503, b'{"errors":["Vault is sealed"]}'),
    "answers 307": reply(307),
}
each_engine = pytest.mark.parametrize("engine", [PLAIN, VERSIONED], ids=["plain", "versioned"])


def answering(script: Script) -> ScriptedServer:
    """A leader that gives this answer to every call about the secret `kv/db`."""
    paths = ("/v1/kv/db", "/v1/kv/data/db", "/v1/kv/metadata/db")
    return ScriptedServer({"/v1/sys/health": reply(200, HEALTHY), **dict.fromkeys(paths, script)})


def client(server: ScriptedServer, folder: Path) -> HttpSecrets:
    """A client that has found the leader."""
    (folder / "token").write_text(TOKEN, encoding="utf-8")
    return HttpSecrets(settings_for(server.url, folder=folder))


@each_engine
@pytest.mark.parametrize("answer", UNCLEAR)
def test_a_write_without_a_clear_answer_is_unknown(engine: Mount, answer: str, tmp_path: Path) -> None:
    """The server got the secret once, and may have stored it. The error does not show the value."""
    with answering(UNCLEAR[answer]) as server, pytest.raises(SecretWriteUnknownError) as caught:
        client(server, tmp_path).write(engine, "db", {"password": VALUE}, 1)
    assert len(server.posted) == 1
    assert VALUE not in caught.value.message


@pytest.mark.parametrize("why", REFUSALS)
def test_a_refused_write_changed_nothing(why: str, tmp_path: Path) -> None:
    """The error says why the server refused it."""
    with answering(REFUSALS[why]) as server, pytest.raises(SecretNotWrittenError, match=why):
        client(server, tmp_path).write(VERSIONED, "db", {"password": VALUE}, 1)


def test_a_write_that_was_never_sent_changed_nothing(tmp_path: Path) -> None:
    """The server ended before the connection."""
    with answering(reply(204)) as server:
        secrets = client(server, tmp_path)
    with pytest.raises(SecretNotWrittenError, match="connection refused"):
        secrets.write(PLAIN, "db", {"password": VALUE}, 1)


@each_engine
def test_a_web_page_is_no_version(engine: Mount, tmp_path: Path) -> None:
    """Nobody is asked to confirm a version that the server did not name."""
    with answering(WEB_PAGE) as server, pytest.raises(SecretNotWrittenError, match="not that of a server"):
        client(server, tmp_path).find_version(engine, "db")
