"""Streaming a snapshot from the server, and each way in which the stream can fail."""

import http.client
import socket
import threading
import time
from pathlib import Path

import pytest
from tests.adapters.openbao.clients import TOKEN, logged_in, settings_for
from tests.adapters.scripted import CHUNKED, GZIP_HEAD, End, Script, ScriptedServer, reply

from bao_backup.adapters.openbao import HttpBao
from bao_backup.adapters.openbao.snapshot.stream import HttpSnapshot
from bao_backup.core.errors.server import (
    LeaderLostError,
    NoSnapshotsError,
    SnapshotCutOffError,
    SnapshotDeniedError,
    SnapshotError,
    SnapshotStalledError,
)
from bao_backup.core.server.nodes import Leader

PATH = "/v1/sys/storage/raft/snapshot"
WHOLE = CHUNKED + b"5\r\nhello\r\n6;extension=1\r\n world\r\n0\r\n"


def read(script: Script, folder: Path, stall_seconds: float = 60.0) -> bytes:
    """Return the bytes that a client reads from a snapshot response with this script."""
    with ScriptedServer({PATH: script}) as server:
        bao, leader = logged_in(server.url, folder, stall_seconds)
        return b"".join(bao.snapshot(leader))


@pytest.mark.parametrize(
    "answer",
    [
        WHOLE + b"\r\n",
        WHOLE + b"Trailer: 1\r\n\r\n",
        GZIP_HEAD + b"Content-Length: 11\r\n\r\nhello world",
        GZIP_HEAD + b"Content-Length: 11\r\nConnection: close\r\n\r\nhello world",
        GZIP_HEAD + b"Connection: close\r\n\r\nhello world",
    ],
)
@pytest.mark.parametrize("size", [1, 7, 1000])
def test_a_snapshot_arrives_intact_in_each_http_framing_and_piece_size(
    answer: bytes, size: int, tmp_path: Path
) -> None:
    pieces = tuple(answer[at : at + size] for at in range(0, len(answer), size))
    assert read(Script(pieces), tmp_path) == b"hello world"


def test_a_reentrant_close_of_the_snapshot_stream_does_not_deadlock() -> None:
    """A signal handler may call `close` while the same thread is already inside it."""
    here, there = socket.socketpair()

    class Interrupted(http.client.HTTPResponse):
        times = 0

        def close(self) -> None:
            self.times += 1
            if self.times == 1:
                snapshot.close()
            super().close()

    response = Interrupted(here)
    snapshot = HttpSnapshot("read", here, response, stall_seconds=1.0)
    closing = threading.Thread(target=snapshot.close, daemon=True)
    with here, there:
        closing.start()
        closing.join(60)
        assert not closing.is_alive()
        assert response.times == 2
        assert here.fileno() == -1


def test_the_last_chunk_ends_a_snapshot_stream_although_the_connection_stays_open(tmp_path: Path) -> None:
    begun = time.monotonic()
    assert read(Script((WHOLE + b"\r\n",), End.HOLD), tmp_path, stall_seconds=60) == b"hello world"
    assert time.monotonic() - begun < 30


def test_a_snapshots_small_http_chunks_are_merged_into_chunks_of_up_to_1_mib(tmp_path: Path) -> None:
    """The server sends 80 chunks of 32 KiB, and http.client reads several of them with the headers."""
    part = bytes(range(256)) * 128
    answer = CHUNKED + (b"8000\r\n" + part + b"\r\n") * 80 + b"0\r\n\r\n"
    with ScriptedServer({PATH: Script((answer,))}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        chunks = list(bao.snapshot(leader))
    assert all(1 << 19 < len(chunk) <= 1 << 20 for chunk in chunks[:-1])
    assert b"".join(chunks) == part * 80


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(CHUNKED + b"5\r\nhello\r\n", id="no last chunk"),
        pytest.param(CHUNKED + b"5\r\nhello\r\n1", id="in a chunk's header"),
        pytest.param(CHUNKED + b"5\r\nhello\r\n10\r\n", id="behind a chunk's header"),
        pytest.param(CHUNKED + b"5\r\nhello\r\n10\r\nfew", id="in a chunk"),
        pytest.param(CHUNKED + b"5\r\nhello", id="before a chunk's line end"),
        pytest.param(CHUNKED + b"5\r\nhello\r\n0\r\n", id="in the last chunk"),
        pytest.param(CHUNKED + b"5\r\nhello\r\n0\r\nTrailer: 1\r\n", id="behind a trailer"),
        pytest.param(CHUNKED + b"5\r\nhello!\r\n", id="longer than its header says"),
        pytest.param(CHUNKED + b"+5\r\nhello\r\n0\r\n\r\n", id="a size with a sign"),
        pytest.param(CHUNKED + b"5;" + b"x" * 5000 + b"\r\nhello\r\n0\r\n\r\n", id="a header without end"),
        pytest.param(CHUNKED, id="behind the head"),
        pytest.param(CHUNKED + b"5\r\nhello\r\nnonsense\r\n", id="no chunk's header"),
        pytest.param(GZIP_HEAD + b"Content-Length: 11\r\n\r\nhello", id="shorter than announced"),
        pytest.param(GZIP_HEAD + b"Content-Length: 11\r\n\r\n", id="nothing of what was announced"),
    ],
)
def test_a_truncated_or_badly_chunked_snapshot_is_reported_as_cut_off(answer: bytes, tmp_path: Path) -> None:
    with pytest.raises(SnapshotCutOffError, match=r"after [0-9]+ bytes"):
        read(Script((answer,)), tmp_path)


def test_a_connection_reset_in_mid_snapshot_is_reported_as_cut_off(tmp_path: Path) -> None:
    with pytest.raises(SnapshotCutOffError, match=r"connection reset by peer|the connection ended"):
        read(Script((CHUNKED, b"5\r\nhello\r\n"), End.RESET, pause=0.1), tmp_path)


@pytest.mark.parametrize("sent", [b"", b"HTTP/1.1 200", CHUNKED, CHUNKED + b"5\r\nhe"])
def test_a_server_that_goes_silent_in_headers_or_body_raises_snapshot_stalled(
    sent: bytes, tmp_path: Path
) -> None:
    with pytest.raises(SnapshotStalledError, match=r"0\.2 s"):
        read(Script((sent,), End.HOLD), tmp_path, stall_seconds=0.2)


def test_an_interrupt_aborts_the_wait_for_the_snapshots_response_headers(tmp_path: Path) -> None:
    """An unresponsive server must not delay a cancelled run."""
    begun = time.monotonic()
    with ScriptedServer({PATH: Script((b"HTTP/1.1 200",), End.HOLD)}) as server:
        bao, leader = logged_in(server.url, tmp_path, 60.0)
        with server.when_called(bao.interrupt), pytest.raises((LeaderLostError, SnapshotError)):
            bao.snapshot(leader)
    assert time.monotonic() - begun < 30
    bao.interrupt()


def test_a_slow_but_steady_snapshot_stream_may_outlast_the_stall_timeout() -> None:
    """All data is in the socket beforehand, so that a busy machine cannot make any of it late."""

    class Slow(socket.socket):
        def recv_into(self, buffer):
            time.sleep(0.02)
            return super().recv_into(buffer, 2)

    here, there = socket.socketpair()
    with Slow(fileno=here.detach()) as slow, there:
        there.sendall(WHOLE + b"\r\n")
        slow.settimeout(0.1)
        response = http.client.HTTPResponse(slow)
        response.begin()
        begun = time.monotonic()
        assert b"".join(HttpSnapshot("read", slow, response, stall_seconds=0.1)) == b"hello world"
    assert time.monotonic() - begun > 0.1


def test_a_200_response_with_an_html_content_type_is_not_accepted_as_a_snapshot(tmp_path: Path) -> None:
    """A proxy may send such a page."""
    with pytest.raises(SnapshotError, match="text/html"):
        read(reply(200, b"<html>hello</html>", "Content-Type: text/html; charset=utf-8"), tmp_path)


@pytest.mark.parametrize(
    "framing", [b"Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n", b"Content-Length: 0\r\n\r\n"]
)
def test_an_empty_snapshot_body_is_an_error(framing: bytes, tmp_path: Path) -> None:
    with pytest.raises(SnapshotError, match="empty"):
        read(Script((GZIP_HEAD + framing,)), tmp_path)


@pytest.mark.parametrize(
    "answer",
    [
        b"HTTP/1.1 200 OK\r\nX: " + b"x" * 100_000 + b"\r\n\r\n",
        b"HTTP/1.1 200 OK\r\n" + b"X: x\r\n" * 1000 + b"\r\n",
        b"SSH-2.0-OpenSSH_9.2\r\n",
    ],
)
def test_oversized_headers_or_another_protocol_are_reported_as_not_http(
    answer: bytes, tmp_path: Path
) -> None:
    """The server answers a snapshot request in this way."""
    with pytest.raises(SnapshotError, match="not HTTP"):
        read(Script((answer,)), tmp_path)


@pytest.mark.parametrize("status", [301, 302, 307, 308, 429, 472, 473, 500, 502, 503])
def test_a_redirect_standby_or_5xx_status_for_a_snapshot_raises_leader_lost(
    status: int, tmp_path: Path
) -> None:
    with pytest.raises(LeaderLostError, match=str(status)):
        read(reply(status, b'{"errors":["Vault is sealed"]}'), tmp_path)


def test_a_closed_or_refused_connection_for_a_snapshot_raises_leader_lost(tmp_path: Path) -> None:
    with pytest.raises(LeaderLostError, match="without a response"):
        read(Script(()), tmp_path)
    bao, leader = logged_in("http://127.0.0.1:1", tmp_path)
    with pytest.raises(LeaderLostError, match="connection refused"):
        bao.snapshot(leader)


def test_a_403_for_a_snapshot_raises_snapshot_denied_and_mentions_the_root_namespace(tmp_path: Path) -> None:
    with pytest.raises(SnapshotDeniedError, match="permission denied") as caught:
        read(reply(403, b'{"errors":["1 error occurred:\\n\\t* permission denied\\n\\n"]}'), tmp_path)
    assert "root namespace" in caught.value.message
    assert "\n" not in caught.value.message
    assert TOKEN not in caught.value.message


def test_a_token_echoed_by_the_server_is_kept_out_of_the_snapshot_error(tmp_path: Path) -> None:
    with pytest.raises(SnapshotDeniedError, match="403") as caught:
        read(reply(403, b'{"errors":["no such token: %b"]}' % TOKEN.encode()), tmp_path)
    assert TOKEN not in caught.value.message


@pytest.mark.parametrize("status", [400, 404, 405])
def test_a_400_404_or_405_for_a_snapshot_raises_an_error_that_quotes_the_server(
    status: int, tmp_path: Path
) -> None:
    with pytest.raises(SnapshotError, match="unsupported path") as caught:
        read(reply(status, b'{"errors":["unsupported path"]}'), tmp_path)
    # Only a server without Raft storage lacks this path.
    assert type(caught.value) is (NoSnapshotsError if status == 404 else SnapshotError)


def test_a_redirect_of_the_snapshot_request_is_not_followed(tmp_path: Path) -> None:
    """The token may be sent only to a configured host."""
    with ScriptedServer({}) as elsewhere, ScriptedServer({}) as server:
        server.scripts[PATH] = reply(307, b"", f"Location: {elsewhere.url}{PATH}")
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(LeaderLostError):
            bao.snapshot(leader)
        # The request may be retried: behind a load balancer, the next connection may reach the leader.
        assert {(seen.path, seen.headers["x-vault-token"]) for seen in server.calls} == {(PATH, TOKEN)}
        assert elsewhere.seen == []


def test_the_snapshot_request_has_the_token_no_namespace_and_ignores_http_proxy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The server has a host name, since a loopback address would bypass the proxy in any case."""
    (tmp_path / "token").write_text(TOKEN, encoding="utf-8")
    with ScriptedServer({PATH: Script((WHOLE + b"\r\n",))}) as server, ScriptedServer({}) as proxy:
        monkeypatch.setenv("http_proxy", proxy.url)
        leader = Leader(address=f"http://bao.test:{server.port}", ip="127.0.0.1")
        bao = HttpBao(settings_for(leader.address, folder=tmp_path), lambda *_: [leader.ip])
        bao.login(leader)
        assert list(bao.snapshot(leader)) == [b"hello world"]
    assert proxy.seen == []
    (seen,) = server.calls
    assert (seen.method, seen.path) == ("GET", PATH)
    assert seen.headers["x-vault-token"] == TOKEN
    assert seen.headers["x-vault-request"] == "true"
    assert "x-vault-namespace" not in seen.headers
