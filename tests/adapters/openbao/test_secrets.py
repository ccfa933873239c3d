"""Restoring a single secret reports only an outcome that the server's response proves."""

from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

import pytest
from tests.adapters.openbao.clients import TOKEN, settings_for
from tests.adapters.scripted import HEALTHY, End, Script, ScriptedServer, reply

from bao_backup.adapters.openbao.secrets.kv import KvV1Folder, KvV2Folder
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Comparison, Presence

PLAIN = partial(KvV1Folder, mismatch="")
VERSIONED = partial(KvV2Folder, mismatch="", overwrite=False, skip_value_read=True)
VALUE = "a-secret-value"
ITEM = Item("db", {"password": VALUE})
FOUND = Comparison(Presence.DIFFERENT, {"version": 1, "value": True, "changes": [], "metadataVersion": 0})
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
    "permission denied: the token is unknown": reply(403, b'{"errors":["permission denied"]}'),
    "needs create and update on kv/data/db": reply(
        403, b'{"errors":["1 error occurred: permission denied"]}'
    ),
    "is sealed": reply(503, b'{"errors":["Vault is sealed"]}'),
    "returned 307": reply(307),
}
OF_ONE_SECRET = {
    "another client wrote to it during the restore": reply(
        400, b'{"errors":["check-and-set parameter did not match"]}'
    ),
    "the server rejected the content (400)": reply(400, b'{"errors":["bad a-secret-value"]}'),
    "the item is too large for the server": reply(413),
}
each_engine = pytest.mark.parametrize("engine", [PLAIN, VERSIONED], ids=["plain", "versioned"])


def answering(script: Script) -> ScriptedServer:
    """Return a leader that responds with `script` to every request for the secret `kv/db`."""
    paths = ("/v1/kv/db", "/v1/kv/data/db", "/v1/kv/metadata/db")
    config = reply(200, b'{"data":{"max_versions":0}}')
    return ScriptedServer(
        {"/v1/sys/health": reply(200, HEALTHY), "/v1/kv/config": config, **dict.fromkeys(paths, script)}
    )


@contextmanager
def client(server: ScriptedServer, folder: Path, engine):
    """Yield the engine at `kv/`, in a session with this server."""
    (folder / "token").write_text(TOKEN, encoding="utf-8")
    with closing(Session(settings_for(server.url, folder=folder))) as session:
        yield engine(session, "kv/", "")


@each_engine
@pytest.mark.parametrize("answer", UNCLEAR)
def test_a_secret_write_without_a_clear_response_has_an_unknown_outcome(
    engine, answer: str, tmp_path: Path
) -> None:
    """The server received the secret once, and may have stored it. The error does not show the value."""
    with (
        answering(UNCLEAR[answer]) as server,
        client(server, tmp_path, engine) as secrets,
        pytest.raises(SecretWriteUnknownError) as caught,
    ):
        secrets.write(ITEM, FOUND)
    assert len(server.posted) == 1
    assert VALUE not in caught.value.message


@pytest.mark.parametrize("why", REFUSALS)
def test_a_denied_sealed_or_redirected_write_raises_not_written_with_the_reason(
    why: str, tmp_path: Path
) -> None:
    """The write is that of a restore of one KV secret."""
    with (
        answering(REFUSALS[why]) as server,
        client(server, tmp_path, VERSIONED) as secrets,
        pytest.raises(SecretNotWrittenError, match=why),
    ):
        secrets.write(ITEM, FOUND)


@pytest.mark.parametrize("why", OF_ONE_SECRET)
def test_a_refusal_specific_to_one_secret_is_returned_instead_of_raised(why: str, tmp_path: Path) -> None:
    """A restore's write of a KV secret gets a version conflict, a 400 or a 413.

    The reason is returned so that the other secrets can still be written. It does not quote the server.
    """
    with answering(OF_ONE_SECRET[why]) as server, client(server, tmp_path, VERSIONED) as secrets:
        assert secrets.write(ITEM, FOUND) == why


def test_a_secret_write_whose_connection_is_refused_raises_not_written(tmp_path: Path) -> None:
    with ExitStack() as stack:
        with answering(reply(204)) as server:
            secrets = stack.enter_context(client(server, tmp_path, PLAIN))
        with pytest.raises(SecretNotWrittenError, match="connection refused"):
            secrets.write(ITEM, FOUND)


@each_engine
def test_comparing_a_secret_fails_if_the_response_is_a_web_page(engine, tmp_path: Path) -> None:
    """The user must not be asked to confirm a version that the server did not report."""
    with (
        answering(WEB_PAGE) as server,
        client(server, tmp_path, engine) as secrets,
        pytest.raises(SecretNotWrittenError, match="not from OpenBao or Vault"),
    ):
        secrets.compare(ITEM)
