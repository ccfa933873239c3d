"""Notification receivers on loopback: a webhook and a real SMTP server."""

import asyncio
import json
import threading
from email import message_from_bytes, policy

from aiosmtpd.smtp import SMTP, AuthResult
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.running import Running

#: Part of every receiver's URL. It must not appear in any log, error or page.
SECRET = "s3cr3t-of-the-url"


class Hook(HttpServer):
    """A webhook that responds with `status`. If that is None, requests hang until the server is stopped.

    A truncated request, whose sender was killed while sending it, is not added to `accepted`.
    """

    def __init__(self, status=200):
        self.status, self.accepted = status, []
        self._stopped = threading.Event()
        super().__init__(self._take)
        self.address = f"{self.url}/{SECRET}"

    def _take(self, request):
        status = self.status
        if status is None:
            self._stopped.wait()
        elif status == 200 and len(request.body) == int(request.headers.get("content-length", 0)):
            self.accepted.append(request)
        return HttpResponse(status or 500, request.target, {"Location": "/elsewhere"})

    def stop(self):
        """Release the hanging requests, and stop the server."""
        self._stopped.set()
        super().stop()

    def findings(self):
        """Return the findings in the accepted messages."""
        return [each for request in self.accepted for each in json.loads(request.body)["data"]["findings"]]

    def notifications(self):
        """Return the state, code and cluster of each of those findings."""
        return [(each["state"], each["code"], each["cluster"]) for each in self.findings()]


class Mailbox(Running):
    """An SMTP server. `status` works as in `Hook`. With a TLS `context`, it accepts the password SECRET.

    It offers STARTTLS. With `implicit_tls`, it uses TLS from the start instead, as on port 465.
    """

    def __init__(self, status=200, context=None, *, implicit_tls=False):
        self.status, self.accepted = status, []
        self._context, self._implicit_context = (None, context) if implicit_tls else (context, None)
        self._ready = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()), daemon=True)
        self._thread.start()
        self._ready.wait()
        self.address = f"mailto://127.0.0.1:{self.port}?from={SECRET}@example.com&to=ops@example.com"

    async def _serve(self):
        self._loop, self._stopped, sessions = asyncio.get_running_loop(), asyncio.Event(), []

        def login(_server, _session, _envelope, _mechanism, given):
            return AuthResult(success=given.password == SECRET.encode(), handled=False)

        def session():
            sessions.append(SMTP(self, hostname="localhost", tls_context=self._context, authenticator=login))
            return sessions[-1]

        server = await self._loop.create_server(session, "127.0.0.1", 0, ssl=self._implicit_context)
        self.port = server.sockets[0].getsockname()[1]
        self._ready.set()
        await self._stopped.wait()
        server.close()
        for each in sessions:
            if each.transport and not each.transport.is_closing():
                each.transport.abort()
        await asyncio.sleep(0)

    async def handle_DATA(self, _server, _session, envelope):  # noqa: N802 - the library's name
        """Accept or reject a message, depending on `status`."""
        if self.status is None:
            await self._stopped.wait()
        if self.status != 200:
            return f"554 no mail from {envelope.mail_from}"
        self.accepted.append(message_from_bytes(envelope.content, policy=policy.default))
        return "250 OK"

    def stop(self):
        """Close all sessions, and stop the server."""
        if self._thread.is_alive():
            self._loop.call_soon_threadsafe(self._stopped.set)
            self._thread.join()
