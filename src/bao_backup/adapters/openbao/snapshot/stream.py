"""Reads a snapshot as a stream of chunks. A stalled or incomplete stream is an error."""

import http.client
import socket
import threading
from collections.abc import Callable, Generator, Iterator

from bao_backup.adapters.openbao.calls import SNAPSHOT_API_PATH, ApiResponse, RetryState, default_headers
from bao_backup.adapters.openbao.connection import ServerConnection, describe_connection_error, shut_down
from bao_backup.adapters.openbao.responses import classify_error_response
from bao_backup.adapters.openbao.snapshot.chunked import ChunkedBody
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import (
    LeaderLostError,
    SnapshotCutOffError,
    SnapshotDeniedError,
    SnapshotError,
    SnapshotStalledError,
    WrongNodeError,
)

_CHUNK_BYTES = 1 << 20
#: The maximum size of a TLS record. With a smaller buffer, a record takes two reads.
_MAX_TLS_RECORD_BYTES = 1 << 14
#: The last bytes of every chunked body.
_BODY_END = b"\r\n\r\n"
_MAX_ERROR_BYTES = 1 << 16

_Receive = Callable[[memoryview], int]


class HttpSnapshot:
    """The stream of one successful snapshot call. Iterate it once, or close it."""

    def __init__(
        self, doing: str, stream: socket.socket, response: http.client.HTTPResponse, stall_seconds: float
    ) -> None:
        self._doing = doing
        self._socket = stream
        self._response = response
        self._stall_seconds = stall_seconds
        self._received = 0
        # Reentrant: a signal handler may call `close` while the same thread is in it.
        self._lock = threading.RLock()
        self._closed = False
        self._reading = False

    def __iter__(self) -> Generator[bytes]:
        """Yield newly allocated chunks of at most 1 MiB.

        Raises SnapshotStalledError, SnapshotCutOffError, and SnapshotError for an empty body.
        """
        with self._lock:
            self._reading = True
        read = self._read_chunked if self._response.chunked else self._read_plain
        empty = True
        try:
            for chunk in read(bytearray(_CHUNK_BYTES)):
                empty = False
                yield chunk
        finally:
            with self._lock:
                self._reading = False
                self._closed = True
                self._release()
        if empty:
            raise SnapshotError(self._doing, "the server sent an empty response")

    def close(self) -> None:
        """Close the connection. A blocked read in another thread returns immediately.

        During a read, the socket is only shut down: if it were closed, its file descriptor could be reused
        while the other thread still reads from it.
        """
        with self._lock:
            self._closed = True
            if self._reading:
                shut_down(self._socket)  # the reading thread closes it
            else:
                self._release()

    # Both readers return copies, since an upload may keep its chunks for long.

    def _read_plain(self, buffer: bytearray) -> Iterator[bytes]:
        """Read a body with a known length, or one that ends with the connection."""
        view = memoryview(buffer)
        while count := self._receive(self._response.readinto, view):
            yield bytes(view[:count])
        if self._response.length:  # http.client does not report a body that is shorter than announced
            raise self._cut_off_error("the connection ended")

    def _read_chunked(self, buffer: bytearray) -> Iterator[bytes]:
        """Read a body in chunked transfer coding: fill the buffer, then extract the payload from it."""
        body = ChunkedBody()
        view = memoryview(buffer)
        receive: _Receive = self._receive_buffered
        parts: list[memoryview] = []
        filled = 0
        parsed = 0
        while not body.ended:
            count = self._receive(receive, view[filled:])
            if not count:
                raise self._cut_off_error("the connection ended")
            receive = self._socket.recv_into
            filled += count
            full = _CHUNK_BYTES - filled < _MAX_TLS_RECORD_BYTES
            # Parse only if the buffer is full, or if the body may have ended, which it does with an empty
            # line.
            if full or filled < len(_BODY_END) or buffer.endswith(_BODY_END, 0, filled):
                parts += self._parse(body, buffer, parsed, filled)
                parsed = filled
            if full or body.ended:
                if chunk := b"".join(parts):
                    yield chunk
                parts = []
                filled = 0
                parsed = 0

    def _receive_buffered(self, buffer: memoryview) -> int:
        """Fill `buffer` with the bytes that http.client read past the headers. Returns their count."""
        if self._response.isclosed():
            return 0  # closed before the first read
        # Take all that http.client has read ahead, up to 128 KiB. The socket has only the rest.
        read_ahead = self._response.fp.read1(len(buffer))
        buffer[: len(read_ahead)] = read_ahead
        return len(read_ahead)

    def _parse(self, body: ChunkedBody, buffer: bytearray, start: int, end: int) -> list[memoryview]:
        try:
            return body.feed(buffer, start, end)
        except ValueError as error:
            raise self._cut_off_error(str(error)) from error

    def _receive(self, receive: _Receive, buffer: memoryview) -> int:
        """Receive the next bytes. Returns 0 at the end of the body or connection, and translates errors."""
        try:
            count = receive(buffer)
        except TimeoutError as error:
            why = f"no data for {self._stall_seconds:g} s"
            raise SnapshotStalledError(self._doing, f"{why}, after {self._received} bytes") from error
        except http.client.IncompleteRead as error:
            self._received += len(error.partial)
            raise self._cut_off_error("the connection ended") from error
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise self._cut_off_error(_describe_read_error(error)) from error
        if self._closed:
            raise self._cut_off_error("the connection ended")
        self._received += count
        return count

    def _cut_off_error(self, why: str) -> SnapshotCutOffError:
        why = "bao-backup closed the connection" if self._closed else why
        return SnapshotCutOffError(self._doing, f"{why} after {self._received} bytes")

    def _release(self) -> None:
        self._response.close()
        self._socket.close()


def _describe_read_error(error: OSError | ValueError | http.client.HTTPException) -> str:
    """Describe the error. A ValueError comes from an invalid chunk header, or from a closed file."""
    return "the connection ended" if isinstance(error, ValueError) else describe_connection_error(error, 0)


def request_snapshot(connection: ServerConnection, token: str, stall_seconds: float) -> HttpSnapshot:
    """Request a snapshot, and return its stream after the status 200.

    Raises SnapshotDeniedError, LeaderLostError, SnapshotStalledError or SnapshotError.
    """
    doing = f"take a snapshot of {connection.address}"
    retries = RetryState(connection, "GET", SNAPSHOT_API_PATH, token)
    while True:
        try:
            connection.connect()
        except OSError as error:
            raise LeaderLostError(
                doing, describe_connection_error(error, connection.settings.connect_seconds)
            ) from error
        stream_socket: socket.socket = connection.sock
        try:
            if connection.aborted:
                raise LeaderLostError(doing, "bao-backup closed the connection")
            response = _send_request(doing, connection, token, stall_seconds)
            if response.status == 200:
                _check_content_type(doing, response)
                # From here on the stream owns the socket, and closes it only when no read is under way.
                connection.sock = None
                return HttpSnapshot(doing, stream_socket, response, stall_seconds)
            error_response = _read_error_response(response)
        except BaseException:
            connection.close()
            raise
        connection.close()
        if not retries.prepare_retry(error_response):
            raise _response_error(
                doing,
                error_response,
                token,
                balanced=error_response.status == 307 and connection.is_balanced(),
            )


def _send_request(
    doing: str, connection: ServerConnection, token: str, stall_seconds: float
) -> http.client.HTTPResponse:
    connection.sock.settimeout(stall_seconds)
    connection.response_class = http.client.HTTPResponse  # a stream may take until the deadline of its run
    try:
        connection.request("GET", SNAPSHOT_API_PATH, headers=default_headers(token))
        response = connection.getresponse()
    except TimeoutError as error:
        raise SnapshotStalledError(doing, describe_connection_error(error, stall_seconds)) from error
    except OSError as error:  # includes RemoteDisconnected
        raise LeaderLostError(doing, describe_connection_error(error, stall_seconds)) from error
    except http.client.HTTPException as error:
        raise SnapshotError(doing, describe_connection_error(error, stall_seconds)) from error
    return response


def _check_content_type(doing: str, response: http.client.HTTPResponse) -> None:
    content_type = response.headers.get_content_type()
    if content_type != "application/gzip":
        response.close()
        raise SnapshotError(
            doing,
            f"the server sent {content_type}, not a snapshot",
            hint="check for a proxy between bao-backup and the server",
        )


def _read_error_response(response: http.client.HTTPResponse) -> ApiResponse:
    with response:
        try:
            return ApiResponse(response.status, response.headers, response.read(_MAX_ERROR_BYTES))
        except OSError, http.client.HTTPException:
            return ApiResponse(response.status, response.headers, b"")


def _response_error(doing: str, response: ApiResponse, token: str, *, balanced: bool) -> BaoBackupError:
    """Build the error for a response that is not a snapshot."""
    why = f"the server returned {response.describe((token,))}"
    if balanced:
        return WrongNodeError(doing, f"a load balancer sent every request to a standby: {why}")
    if error := classify_error_response(doing, response, (token,)):
        return error
    if response.status == 403:
        hint = f"{SnapshotDeniedError.default_hint}, and the token must belong to the root namespace"
        return SnapshotDeniedError(doing, why, hint=hint)
    return SnapshotError(doing, why)
