"""Uploads a snapshot to a server, holding back its end until the whole snapshot is known to be intact.

A server does not need the last bytes of a snapshot: Vault 1.21 accepts one without them
(docs/decisions/0011-how-a-restore-ends.md). So the last 64 KiB, which contain the checksums, are only sent
after the source has ended without an error. If the connection breaks from then on, it is unknown whether the
server accepted the snapshot.
"""

import http.client
import io
import selectors
import socket
import ssl
import time
from collections.abc import Iterator
from typing import cast

from bao_backup.adapters.openbao.calls import ApiResponse, connect_to_leader, default_headers
from bao_backup.adapters.openbao.connection import ServerConnection, describe_connection_error
from bao_backup.adapters.openbao.responses import classify_error_response, is_proxy_rejection, listener_hint
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.restore import (
    RestoreCutOffError,
    RestoreDeniedError,
    RestoreRefusedError,
    RestoreUnknownError,
    restore_denied_hint,
)
from bao_backup.core.errors.server import (
    READ_TIMEOUT_SETTING,
    ROLLING_RESTART_HINT,
    LeaderLostError,
    ServerThrottledError,
)

PATH = "sys/storage/raft/snapshot"
FORCE_PATH = "sys/storage/raft/snapshot-force"
#: How much to hold back until the source has ended. Even without compression, this covers the archive's last
#: member and the longest tar trailer (20 blocks).
HOLD_BACK_BYTES = 64 << 10
_MAX_UPLOAD_RESPONSE_BYTES = 1 << 16
_TOO_LARGE = 413
_UNREADABLE_HINT = "nothing was applied; check the server's log for why it could not read the snapshot"
_ABORTED_MESSAGE = "bao-backup closed the connection"
#: By default, a server stops reading a request after 30 s (the listener's `http_read_timeout`), with or
#: without an error message. If a restore is cut off after nearly this time, the hint explains the remedy.
SLOW_UPLOAD_SECONDS = 25.0
_TOO_SLOW_HINT = (
    "nothing was applied; by default a server stops reading a request after 30 s: restore from a machine near"
    f" the server (bao-backup download, then restore --from FILE), or set {READ_TIMEOUT_SETTING} in every"
    " server's listener"
)


def upload_snapshot(
    connection: ServerConnection,
    token: str,
    chunks: Iterator[bytes],
    size: int,
    *,
    force: bool,
    response_timeout: float,
    slow_upload_seconds: float = SLOW_UPLOAD_SECONDS,
    restart_hint: str = ROLLING_RESTART_HINT,
) -> None:
    """Upload `size` bytes from `chunks`, and return when the server has accepted them.

    `response_timeout` is the seconds to wait after the last byte. If the connection breaks after
    `slow_upload_seconds`, the hint mentions the server's read timeout. `restart_hint` says how to apply a
    changed listener setting. The connection is closed afterwards, and `connection.shut_down` aborts it from
    any thread. Raises the errors of `Bao.restore`.
    """
    path = FORCE_PATH if force else PATH
    upload = _SnapshotUpload(
        connection, token, size, path, response_timeout, slow_upload_seconds, restart_hint=restart_hint
    )
    try:
        upload.connect()
        upload.send_body(chunks)
        response = upload.wait_for_response()
    except _EarlyResponseError as early:
        response = early.response
    finally:
        upload.close()
    upload.raise_unless_accepted(response)


class _EarlyResponseError(Exception):
    """The server responded before the end of the body."""

    def __init__(self, response: ApiResponse) -> None:
        self.response = response


class _SnapshotUpload:
    """One restore request in progress."""

    def __init__(
        self,
        connection: ServerConnection,
        token: str,
        size: int,
        path: str,
        response_timeout: float,
        slow_upload_seconds: float,
        *,
        restart_hint: str,
    ) -> None:
        self._connection = connection
        self._doing = f"restore a snapshot to {connection.address}"
        self._token = token
        self._size = size
        self._path = path
        self._response_timeout = response_timeout
        self._slow_upload_seconds = slow_upload_seconds
        self._restart_hint = restart_hint
        self._stall_seconds = connection.settings.stall_seconds
        self._bytes_sent = 0
        self._started = time.monotonic()
        #: Whether the server may have received enough to apply the snapshot.
        self._tail_started = not size
        self._selector = selectors.DefaultSelector()
        self._reader_to_close: io.BufferedReader | None = None

    def connect(self) -> None:
        """Connect, and send the request's headers. Raises LeaderLostError."""
        connection = self._connection
        content_headers = {"Content-Type": "application/gzip", "Content-Length": str(self._size)}
        try:
            connect_to_leader(connection)
            if connection.aborted:
                raise ConnectionAbortedError
            self._socket: socket.socket = connection.sock
            self._socket.settimeout(self._stall_seconds)
            connection.putrequest("POST", f"/v1/{self._path}", skip_accept_encoding=True)
            for name, value in (default_headers(self._token) | content_headers).items():
                connection.putheader(name, value)
            connection.endheaders()
            self._started = time.monotonic()
        except (OSError, http.client.HTTPException) as error:
            why = self._describe_error(error, connection.settings.connect_seconds)
            raise LeaderLostError(self._doing, why) from error
        self._reader_to_close = self._reader = self._socket.makefile("rb")
        self._socket.settimeout(0)  # non-blocking: `_wait_until_writable` waits
        self._selector.register(self._socket, selectors.EVENT_READ | selectors.EVENT_WRITE)

    def close(self) -> None:
        """Close the connection, starting with the reader, which would keep the socket open."""
        if self._reader_to_close is not None:
            self._reader_to_close.close()
        self._selector.close()
        self._connection.close()

    def send_body(self, chunks: Iterator[bytes]) -> None:
        """Send the body, holding back its tail until `chunks` has ended at the announced size."""
        held: list[bytes] = []
        held_bytes = 0
        total = 0
        for chunk in chunks:
            total += len(chunk)
            if total > self._size:
                why = f"the snapshot is longer than the announced {self._size} bytes"
                raise self._cut_off_error(why)
            held.append(chunk)
            held_bytes += len(chunk)
            # Send the oldest chunks, as long as the remaining ones are enough to hold back.
            while len(held) > 1 and held_bytes - len(held[0]) >= HOLD_BACK_BYTES:
                held_bytes -= len(held[0])
                self._send_chunk(held.pop(0))
        if total != self._size:
            raise self._cut_off_error(f"the snapshot ended at {total} of {self._size} bytes")
        rest = b"".join(held)
        tail_start = max(len(rest) - HOLD_BACK_BYTES, 0)
        if tail_start:
            self._send_chunk(rest[:tail_start])
        self._send_tail(rest[tail_start:])

    def wait_for_response(self) -> ApiResponse:
        """Wait for the response after the last byte. Raises RestoreUnknownError if there is none."""
        try:
            self._socket.settimeout(self._response_timeout)
            return self._read_response()
        except (OSError, http.client.HTTPException) as error:
            raise self._unknown_outcome_error(self._describe_error(error, self._response_timeout)) from error

    def raise_unless_accepted(self, response: ApiResponse) -> None:
        """Raise unless the response means that the snapshot was accepted."""
        why = f"the server returned {response.describe((self._token,))}"
        if response.status in (200, 204) and self._tail_started:
            return
        if response.status < 300:
            raise self._unknown_outcome_error(f"{why}, which is not a valid response to a restore")
        if is_proxy_rejection(response):
            raise ServerThrottledError(self._doing, why, retry_after=0.0)
        if (
            response.status >= 500
            and self._tail_started
            and not isinstance(response.decode().get("errors"), list)
        ):
            # Not a response of the server: a proxy replaced it, so the outcome is unknown.
            raise self._unknown_outcome_error(why)
        raise self._rejection_error(response, why)

    def _rejection_error(self, response: ApiResponse, why: str) -> BaoBackupError:
        """Build the error for a response that means that nothing was applied."""
        error = classify_error_response(self._doing, response, (self._token,))
        if response.status == 403 and error is None:
            hint = restore_denied_hint(force=self._path == FORCE_PATH)
            why = f"{why}; it takes a token of the root namespace that may update {self._path}"
            return RestoreDeniedError(self._doing, why, hint=hint)
        if limit_hint := listener_hint(response, self._restart_hint):
            return RestoreRefusedError(self._doing, why, hint=f"nothing was applied; {limit_hint}")
        if response.status == _TOO_LARGE:
            hint = (
                "raise the body size limit of any proxy (client_max_body_size), or raise max_request_size in"
                f" every server's listener; {self._restart_hint}"
            )
            return RestoreRefusedError(self._doing, why, hint=hint)
        # A server also responds with 500 to a body that it cannot read.
        if error is not None and response.status != 500:
            return error
        if response.status == 500:
            # The server could not read a snapshot that was verified before. Other unseal keys would give a
            # 400.
            return RestoreRefusedError(self._doing, why, hint=self._slow_upload_hint() or _UNREADABLE_HINT)
        return RestoreRefusedError(self._doing, why)

    def _send_chunk(self, content: bytes) -> None:
        """Send data that precedes the held-back tail. Raises RestoreCutOffError."""
        self._check_for_early_response()
        try:
            self._write(content)
        except OSError as error:
            self._raise_if_response_arrives(self._connection.settings.connect_seconds)
            raise self._cut_off_error(self._describe_send_error(error), self._slow_upload_hint()) from error

    def _send_tail(self, content: bytes) -> None:
        """Send the held-back tail, with which the server can apply the snapshot.

        Raises RestoreUnknownError.
        """
        self._check_for_early_response()
        self._tail_started = True
        try:
            self._write(content)
        except OSError as error:
            self._raise_if_response_arrives(self._connection.settings.connect_seconds)
            raise self._unknown_outcome_error(self._describe_send_error(error)) from error

    def _write(self, content: bytes) -> None:
        view = memoryview(content)
        while view:
            try:
                count = self._socket.send(view)
            except BlockingIOError, ssl.SSLWantWriteError, ssl.SSLWantReadError:
                self._wait_until_writable()
                continue
            self._bytes_sent += count
            view = view[count:]

    def _wait_until_writable(self) -> None:
        """Wait until the socket accepts more data. Raises TimeoutError, or _EarlyResponseError."""
        deadline = time.monotonic() + self._stall_seconds
        interest = selectors.EVENT_READ | selectors.EVENT_WRITE
        while True:
            self._selector.modify(self._socket, interest)
            ready = self._selector.select(max(0.0, deadline - time.monotonic()))
            if not ready:
                raise TimeoutError
            if ready[0][1] & selectors.EVENT_WRITE:
                return
            self._check_for_early_response()
            interest = selectors.EVENT_WRITE  # the readable data was TLS-internal, or the connection's end

    def _check_for_early_response(self) -> None:
        """Raise _EarlyResponseError if the server has responded before the end of the body."""
        if self._connection.aborted:
            raise (
                self._unknown_outcome_error(_ABORTED_MESSAGE)
                if self._tail_started
                else self._cut_off_error(_ABORTED_MESSAGE)
            )
        try:
            has_data = bool(self._reader.peek(1))
        except OSError, ValueError:
            return  # nothing yet, or the end of the connection, which the next write reports
        if has_data:
            self._raise_if_response_arrives(self._stall_seconds)

    def _raise_if_response_arrives(self, timeout: float) -> None:
        """Raise _EarlyResponseError if a response arrives within `timeout` seconds."""
        if self._connection.aborted:
            return
        try:
            self._socket.settimeout(timeout)
            response = self._read_response()
        except OSError, ValueError, http.client.HTTPException:
            return
        raise _EarlyResponseError(response)

    def _read_response(self) -> ApiResponse:
        sock = cast("socket.socket", _ReaderAsSocket(self._reader))
        with http.client.HTTPResponse(sock, method="POST") as response:
            response.begin()
            return ApiResponse(response.status, response.headers, response.read(_MAX_UPLOAD_RESPONSE_BYTES))

    def _describe_error(self, error: OSError | http.client.HTTPException, timeout: float) -> str:
        return _ABORTED_MESSAGE if self._connection.aborted else describe_connection_error(error, timeout)

    def _describe_send_error(self, error: OSError) -> str:
        if isinstance(error, TimeoutError) and not self._connection.aborted:
            return f"the server accepted no data for {self._stall_seconds:g} s"
        return self._describe_error(error, self._stall_seconds)

    def _cut_off_error(self, why: str, hint: str | None = None) -> RestoreCutOffError:
        return RestoreCutOffError(self._doing, f"{why} after {self._bytes_sent} bytes", hint=hint)

    def _slow_upload_hint(self) -> str | None:
        """Return a hint about the server's read timeout if the upload was slow, or else None."""
        was_slow = time.monotonic() - self._started >= self._slow_upload_seconds
        return f"{_TOO_SLOW_HINT}; {self._restart_hint}" if was_slow else None

    def _unknown_outcome_error(self, why: str) -> RestoreUnknownError:
        return RestoreUnknownError(self._doing, f"{why}, after all or nearly all of the snapshot was sent")


class _ReaderAsSocket:
    """Gives http.client the existing reader, which may already have the first byte of the response."""

    def __init__(self, reader: io.BufferedReader) -> None:
        self._reader = reader

    def makefile(self, mode: str) -> io.BufferedReader:
        del mode
        return self._reader
