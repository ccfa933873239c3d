"""Uploading a snapshot for a restore: each failure, and what the server has received by then."""

import random
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from tests.adapters.openbao.clients import TOKEN, settings_for
from tests.adapters.scripted import End, Script, ScriptedServer, reply
from tests.harness.process import wait_until

from bao_backup.adapters.openbao import HttpBao
from bao_backup.adapters.openbao.new_servers import HttpNewServers
from bao_backup.adapters.openbao.restore import HOLD_BACK_BYTES
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.restore import (
    RestoreCutOffError,
    RestoreDeniedError,
    RestoreRefusedError,
    RestoreUnknownError,
)
from bao_backup.core.errors.server import LeaderLostError, ServerThrottledError
from bao_backup.core.server.nodes import Leader

PLAIN, FORCE = "/v1/sys/storage/raft/snapshot", "/v1/sys/storage/raft/snapshot-force"
BODY = random.Random(3).randbytes(300_000)
ERRORS = b'{"errors":["the server\'s words"]}'
ACCEPTED = Script((b"HTTP/1.1 204 No Content\r\n\r\n",))


class SourceError(Exception):
    """An error raised by the source of the snapshot's chunks."""


class Site:
    """A scripted server, and a client that has a token for it."""

    def __init__(
        self,
        server: ScriptedServer,
        folder: Path,
        stall: float = 60.0,
        answer: float = 60.0,
        long: float = 600.0,
        connect: float = 60.0,
    ) -> None:
        folder.joinpath("token").write_text(TOKEN, encoding="utf-8")
        self.server = server
        self.leader = Leader(address=server.url)
        self.bao = HttpBao(
            settings_for(server.url, folder=folder, stall_seconds=stall, connect_seconds=connect),
            response_timeout=answer,
            slow_upload_seconds=long,
        )
        self.bao.login(self.leader)

    def restore(self, chunks: Iterator[bytes], size: int = len(BODY), *, force: bool = False) -> None:
        """Upload these chunks for a restore."""
        self.bao.restore(self.leader, chunks, size, force=force)

    def received(self) -> bytes:
        """The body that the server received before the connection ended."""
        wait_until("the request to end", lambda: bool(self.server.posted), seconds=10)
        return self.server.posted[-1].body


def pieces(body: bytes = BODY, size: int = 50_000) -> Iterator[bytes]:
    """The body in chunks."""
    for start in range(0, len(body), size):
        yield body[start : start + size]


def failure(script: Script, folder: Path, *, answer: float = 60.0, path: str = PLAIN) -> BaoBackupError:
    """Upload a complete body to a server that responds with `script`, and return the error."""
    with ScriptedServer({path: script}) as server:
        site = Site(server, folder, answer=answer)
        with pytest.raises(BaoBackupError) as caught:
            site.restore(pieces(), force=path == FORCE)
        site.received()
        assert len(server.posted) == 1, "a restore is never sent twice, and follows no redirect"
    assert TOKEN not in f"{caught.value.message} {caught.value.details}"
    return caught.value


@pytest.mark.parametrize(("force", "path"), [(False, PLAIN), (True, FORCE)])
@pytest.mark.parametrize("script", [ACCEPTED, reply(200), reply(204)])
def test_a_restore_posts_the_whole_snapshot_once_with_its_length_and_the_token(
    *, force: bool, path: str, script: Script, tmp_path: Path
) -> None:
    with ScriptedServer({path: script}) as server:
        Site(server, tmp_path).restore(pieces(), force=force)
    (seen,) = server.posted
    assert (seen.method, seen.path, seen.body) == ("POST", path, BODY)
    assert seen.headers["content-length"] == str(len(BODY))
    assert seen.headers["x-vault-token"] == TOKEN
    assert "x-vault-namespace" not in seen.headers


@settings(max_examples=25)
@given(
    sizes=st.lists(
        st.sampled_from(
            [0, 1, 7, 1000, HOLD_BACK_BYTES - 1, HOLD_BACK_BYTES, HOLD_BACK_BYTES + 1, 200_000, 1 << 20]
        ),
        min_size=1,
        max_size=8,
    )
)
@example(sizes=[0, 0])
def test_a_restore_uploads_the_same_bytes_whatever_the_chunk_sizes(
    tmp_path_factory: pytest.TempPathFactory, sizes: list[int]
) -> None:
    chunks = [bytes([number + 1]) * size for number, size in enumerate(sizes)]
    with ScriptedServer({PLAIN: ACCEPTED}) as server:
        site = Site(server, tmp_path_factory.mktemp("site"))
        site.restore(iter(chunks), sum(sizes))
    assert server.posted[0].body == b"".join(chunks)


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (reply(403, ERRORS), RestoreDeniedError),
        (reply(400, ERRORS), RestoreRefusedError),
        (reply(404, ERRORS), RestoreRefusedError),
        (reply(413, b"<html>too large</html>"), RestoreRefusedError),
        (reply(500, ERRORS), RestoreRefusedError),
        (reply(307, b"", "Location: http://127.0.0.1:1/v1/sys/storage/raft/snapshot"), LeaderLostError),
        (reply(429, ERRORS), ServerThrottledError),
        (reply(472), LeaderLostError),
        (reply(473), LeaderLostError),
        (reply(503, ERRORS), LeaderLostError),
        # From a proxy or a broken connection, which leaves the outcome unknown.
        (reply(500, b"<html>oops</html>"), RestoreUnknownError),
        (reply(502), RestoreUnknownError),
        (reply(503, b"upstream connect error or disconnect/reset before headers"), RestoreUnknownError),
        (reply(504, b"<html>time-out</html>"), RestoreUnknownError),
        (reply(202), RestoreUnknownError),
        (Script(()), RestoreUnknownError),
        (Script((), End.RESET), RestoreUnknownError),
        (Script((b"HTTP/1.1 20",)), RestoreUnknownError),
        (Script((b"SSH-2.0-OpenSSH\r\n",)), RestoreUnknownError),
        (Script((b"HTTP/1.1 400 Bad\r\nContent-Length: 100\r\n\r\n{",)), RestoreRefusedError),
    ],
)
def test_each_failure_response_to_a_complete_upload_maps_to_its_error_type(
    script: Script, expected: type[BaoBackupError], tmp_path: Path
) -> None:
    """A restore has sent its whole snapshot, so a proxy's 5xx leaves the outcome unknown."""
    assert type(failure(script, tmp_path)) is expected


def test_a_restore_error_quotes_the_server_but_not_an_echoed_token(tmp_path: Path) -> None:
    assert "the server returned 400, the server's words" in failure(reply(400, ERRORS), tmp_path).why
    echoing = reply(400, b'{"errors":["what is %s?"]}' % TOKEN.encode())
    assert "the server returned 400" in failure(echoing, tmp_path).why


def test_a_restore_refused_with_400_hints_at_force_but_with_500_at_the_servers_log(tmp_path: Path) -> None:
    """Force helps only with a snapshot sealed with other keys, not with one that the server cannot read."""
    assert "--force" in failure(reply(400, ERRORS), tmp_path).hint
    error = failure(reply(500, ERRORS), tmp_path)
    assert "--force" not in error.hint
    assert "check the server's log" in error.hint


@pytest.mark.parametrize(
    "script",
    [
        Script(reply(500, ERRORS).pieces, End.HOLD, reads=100_000),
        Script((), End.RESET, reads=100_000),
    ],
    ids=["in its own words", "without a word"],
)
def test_a_long_upload_that_the_server_stops_reading_fails_with_a_read_timeout_hint(
    script: Script, tmp_path: Path
) -> None:
    """By default, Vault and OpenBao read a request for only 30 s. Here any restore upload counts as long."""
    with ScriptedServer({PLAIN: script}) as server:
        site = Site(server, tmp_path, long=0.0)
        with pytest.raises((RestoreRefusedError, RestoreCutOffError)) as caught:
            site.restore(endless(), 1 << 30)
    assert 'http_read_timeout = "4h"' in caught.value.hint
    assert "unseal" in caught.value.hint
    assert caught.value.hint.startswith("nothing was applied")


@pytest.mark.parametrize(
    ("script", "setting"),
    [
        (reply(500, b'{"errors":["failed to read snapshot file: i/o timeout"]}'), 'http_read_timeout = "4h"'),
        (reply(413, ERRORS), "max_request_size"),
    ],
)
def test_a_listener_limit_on_a_new_server_hints_at_the_setting_not_at_unsealing(script, setting, tmp_path):
    """A restore hits the listener's read timeout or size limit.

    A new server was initialised with throwaway keys, so the user could not unseal it.
    """
    with ScriptedServer({FORCE: script}) as server:
        servers = HttpNewServers(settings_for(server.url, folder=tmp_path))
        node = servers.node(*servers.fetch_statuses())
        with pytest.raises(RestoreRefusedError) as caught:
            node.force_restore(pieces(), len(BODY))
    assert setting in caught.value.hint
    assert "unseal" not in caught.value.hint


@pytest.mark.parametrize("path", [PLAIN, FORCE])
def test_a_denied_restore_names_the_api_path_and_suggests_a_restore_login(path: str, tmp_path: Path) -> None:
    error = failure(reply(403, ERRORS), tmp_path / ".", path=path)
    assert error.why.endswith(path.removeprefix("/v1/"))
    assert ("--for restore" in error.hint, "--force" in error.hint) == (True, path.endswith("force"))


def test_a_timeout_after_the_complete_upload_leaves_a_restores_outcome_unknown(tmp_path: Path) -> None:
    error = failure(Script((), End.HOLD), tmp_path, answer=0.3)
    assert type(error) is RestoreUnknownError
    assert "no response within 0.3 s" in error.why


def test_a_refused_connection_for_a_restore_raises_leader_lost_and_closes_the_source(tmp_path: Path) -> None:
    with ScriptedServer({}) as server:
        site = Site(server, tmp_path)
    closed = threading.Event()

    def source() -> Iterator[bytes]:
        try:
            yield BODY
        finally:
            closed.set()

    chunks = source()
    next(chunks)
    with pytest.raises(LeaderLostError, match="connection refused"):
        site.restore(chunks)
    assert closed.is_set()


def test_a_restore_before_login_is_an_internal_error(tmp_path: Path) -> None:
    with ScriptedServer({}) as server:
        bao = HttpBao(settings_for(server.url, folder=tmp_path))
        with pytest.raises(InternalError):
            bao.restore(Leader(address=server.url), pieces(), len(BODY), force=False)


def raising(after: int) -> Iterator[bytes]:
    """Yield this many bytes of the body, which may be all of them, and then raise SourceError."""
    for start in range(0, after, 10_000):
        yield BODY[start : min(start + 10_000, after)]
    raise SourceError


@pytest.mark.parametrize("after", [0, 1, HOLD_BACK_BYTES, 150_000, len(BODY) - 1, len(BODY)])
def test_a_source_error_propagates_and_the_last_64_kib_are_never_sent(after: int, tmp_path: Path) -> None:
    """The source yields the snapshot that a restore uploads.

    The end is held back even if the source fails after its last byte.
    """
    with ScriptedServer({PLAIN: ACCEPTED}) as server:
        site = Site(server, tmp_path)
        with pytest.raises(SourceError):
            site.restore(raising(after))
        got = site.received()
    assert len(got) <= max(0, len(BODY) - HOLD_BACK_BYTES)
    assert BODY.startswith(got)


@pytest.mark.parametrize(
    ("source", "why"),
    [
        (lambda: pieces(BODY[:-1]), "ended at 299999 of 300000 bytes"),
        (lambda: pieces(BODY[:10]), "ended at 10 of 300000 bytes"),
        (lambda: iter(()), "ended at 0 of 300000 bytes"),
        (lambda: pieces(BODY + b"x"), "is longer than the announced 300000 bytes"),
        (lambda: pieces(BODY + b"x" * 500_000), "is longer than the announced 300000 bytes"),
    ],
)
def test_a_source_shorter_or_longer_than_announced_is_cut_off_before_its_end(
    source: Callable[[], Iterator[bytes]], why: str, tmp_path: Path
) -> None:
    """The source yields the snapshot that a restore uploads. The server must not receive a complete body."""
    with ScriptedServer({PLAIN: ACCEPTED}) as server:
        site = Site(server, tmp_path)
        with pytest.raises(RestoreCutOffError, match=why):
            site.restore(source())
        assert len(site.received()) <= len(BODY) - HOLD_BACK_BYTES


def endless() -> Iterator[bytes]:
    """Yield 1 GiB, which is more than any socket buffer holds."""
    for _ in range(1 << 10):
        yield bytes(1 << 20)


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (reply(403, ERRORS).pieces, RestoreDeniedError),
        (reply(400, ERRORS).pieces, RestoreRefusedError),
        (reply(413).pieces, RestoreRefusedError),
        (reply(307).pieces, LeaderLostError),
        (reply(503).pieces, LeaderLostError),
        (reply(502).pieces, LeaderLostError),
        (reply(204).pieces, RestoreUnknownError),
    ],
)
def test_each_response_in_the_middle_of_an_upload_maps_to_its_error_type(
    answer: tuple[bytes, ...], expected: type[BaoBackupError], tmp_path: Path
) -> None:
    """The server stops reading a restore's snapshot, so the client must notice a response while sending."""
    with ScriptedServer({PLAIN: Script(answer, End.HOLD, reads=100_000)}) as server:
        site = Site(server, tmp_path)
        with pytest.raises(expected) as caught:
            site.restore(endless(), 1 << 30)
    assert type(caught.value) is expected


@pytest.mark.parametrize("end", [End.CLOSE, End.RESET])
def test_a_connection_closed_in_mid_upload_is_reported_as_cut_off(end: End, tmp_path: Path) -> None:
    """The upload is that of a restore. The server cannot have applied an incomplete snapshot."""
    with ScriptedServer({PLAIN: Script((), end, reads=100_000)}) as server:
        site = Site(server, tmp_path)
        with pytest.raises(RestoreCutOffError, match=r"after [0-9]+ bytes"):
            site.restore(endless(), 1 << 30)


def test_a_restore_upload_that_the_server_stops_reading_times_out_as_cut_off(tmp_path: Path) -> None:
    with ScriptedServer({PLAIN: Script((), End.HOLD, reads=100_000)}) as server:
        site = Site(server, tmp_path, stall=0.3, connect=2.0)  # connect: the wait for a late response
        with pytest.raises(RestoreCutOffError, match=r"accepted no data for 0\.3 s after [0-9]+ bytes"):
            site.restore(endless(), 1 << 30)


def interrupted(site: Site, chunks: Iterator[bytes], size: int) -> BaoBackupError:
    """Interrupt a hanging restore from another thread, check that it returns soon, and return its error."""
    begun = time.monotonic()
    with site.server.when_called(site.bao.interrupt), pytest.raises(BaoBackupError) as caught:
        site.restore(chunks, size)
    assert time.monotonic() - begun < 30
    assert "bao-backup closed the connection" in caught.value.why
    return caught.value


def test_a_restore_interrupted_in_mid_upload_is_reported_as_cut_off(tmp_path: Path) -> None:
    with ScriptedServer({PLAIN: Script((), End.HOLD, reads=100_000)}) as server:
        site = Site(server, tmp_path)
        assert type(interrupted(site, endless(), 1 << 30)) is RestoreCutOffError


def test_a_restore_interrupted_after_the_last_byte_has_an_unknown_outcome(tmp_path: Path) -> None:
    with ScriptedServer({PLAIN: Script((), End.HOLD)}) as server:
        site = Site(server, tmp_path)
        assert type(interrupted(site, pieces(), len(BODY))) is RestoreUnknownError


def test_an_interrupt_between_two_chunks_cuts_off_a_restore_upload_before_its_end(tmp_path: Path) -> None:
    with ScriptedServer({PLAIN: ACCEPTED}) as server:
        site = Site(server, tmp_path)

        def source() -> Iterator[bytes]:
            yield BODY[:200_000]
            site.bao.interrupt()
            yield BODY[200_000:]

        with pytest.raises(RestoreCutOffError, match="bao-backup closed"):
            site.restore(source())
        assert len(site.received()) <= len(BODY) - HOLD_BACK_BYTES
