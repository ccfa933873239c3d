"""What the proxies have in common that add object locks to an emulator."""

from contextlib import closing
from datetime import UTC, datetime

from tests.harness.client import connect
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer

#: Headers that apply to a single connection, and are therefore not forwarded.
_CONNECTION_HEADERS = {"connection", "transfer-encoding", "keep-alive", "date", "server"}


class LockingProxy(HttpServer):
    """Remembers the objects' locks. A subclass decides which requests it forwards."""

    def __init__(self, emulator_url: str) -> None:
        self._emulator_url = emulator_url
        #: When each object's lock ends, by key.
        self.locks: dict[str, datetime] = {}
        super().__init__(self.answer)

    def answer(self, request: HttpRequest) -> HttpResponse:
        """Return the store's response."""
        raise NotImplementedError

    def is_locked(self, key: str) -> bool:
        """Whether the object has a lock that has not ended."""
        return key in self.locks and self.locks[key] > datetime.now(UTC)

    def forward(self, request: HttpRequest, **replaced_headers: str) -> HttpResponse:
        """Return the emulator's response."""
        with closing(connect(self._emulator_url, timeout=60)) as connection:
            headers = {**request.headers, **replaced_headers}
            connection.request(request.method, request.target, body=request.body, headers=headers)
            answer = connection.getresponse()
            content = answer.read()
        ours = _CONNECTION_HEADERS if request.method == "HEAD" else {*_CONNECTION_HEADERS, "content-length"}
        headers = {name: value for name, value in answer.getheaders() if name.lower() not in ours}
        return HttpResponse(answer.status, content, headers)
