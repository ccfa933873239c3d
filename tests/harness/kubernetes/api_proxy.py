"""A reverse proxy between a Kubernetes client and the API server that records requests and injects faults.

The client uses plain HTTP on loopback without credentials, and the proxy adds them. Upgraded connections
(exec, port-forward) are not supported.
"""

import asyncio
import contextlib
import json
import ssl
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Any

from aiohttp import (
    ClientConnectionError,
    ClientConnectorError,
    ClientError,
    ClientResponse,
    ClientSession,
    ClientTimeout,
    TCPConnector,
    web,
)
from tests.harness.certificates import Certificate
from tests.harness.kubernetes.api_request import ANY, WRITES, ApiRequest, Match, parse
from tests.harness.kubernetes.api_rules import (
    Action,
    After,
    Answer,
    Before,
    Drop,
    Hold,
    Rule,
    Rules,
    answer,
    failure,
)
from tests.harness.kubernetes.api_watches import CutError, Event, Loss, Watches, expired
from tests.harness.loop_thread import LoopThread
from tests.harness.running import Running
from yarl import URL

#: Headers that apply to a single connection, and are therefore not forwarded.
CONNECTION_HEADERS = frozenset(
    {"connection", "content-length", "host", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"}
)
HOLD_STEP = 0.02
LONGEST_SHUTDOWN = 5.0


class ApiProxy(Running):
    """A proxy on loopback in front of one API server. Rules can be added and removed while it runs.

    Rules apply to requests in the order in which they were added. Without a rule, the proxy never changes a
    response, drops a request or ends a watch, with one exception: while the server is down, requests get a
    502, or are dropped if `drops_when_down` is set.
    """

    def __init__(self, server: str, ca_file: Path, owner: Certificate | str) -> None:
        """`server` is the API server's URL, and `owner` is the certificate or token that the proxy uses.

        If a client sends its own token, the proxy forwards that token instead.
        """
        self.server = server.rstrip("/")
        self.drops_when_down = False
        #: Exceptions raised in the proxy itself or in a rule's action. `stop` re-raises the first.
        self.defects: list[BaseException] = []
        self._context = ssl.create_default_context(cafile=str(ca_file))
        self._token = owner if isinstance(owner, str) else ""
        if isinstance(owner, Certificate):
            self._context.load_cert_chain(owner.certificate, owner.key)
        self._seen: list[ApiRequest] = []
        self._rules = Rules()
        self._watches = Watches()
        self._loop = LoopThread("api-proxy")
        self._session, self._runner, self.port = self._loop.call(self._start())
        self.url = f"http://127.0.0.1:{self.port}"

    async def _start(self) -> tuple[ClientSession, web.ServerRunner, int]:
        session = ClientSession(
            connector=TCPConnector(limit=0, ssl=self._context),
            timeout=ClientTimeout(total=None),
            auto_decompress=False,
            skip_auto_headers=("Accept", "Accept-Encoding", "Content-Type", "User-Agent"),
        )
        server = web.Server(self._handle, auto_decompress=False, access_log=None)
        runner = web.ServerRunner(server, shutdown_timeout=LONGEST_SHUTDOWN)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0, backlog=1024)
        await site.start()
        return session, runner, int(runner.addresses[0][1])

    # --- inspecting requests -------------------------------------------------------------------

    def requests(self, match: Match = ANY, *, since: float = 0.0) -> list[ApiRequest]:
        """Return the matching requests since `since` (a time.monotonic value), in order of arrival."""
        return [request for request in list(self._seen) if request.at >= since and match.fits(request)]

    def writes(
        self, match: Match = ANY, *, since: float = 0.0, without: Collection[str] = ()
    ) -> list[ApiRequest]:
        """Return the matching write requests, except those for the resources in `without`, like "leases"."""
        found = self.requests(match, since=since)
        return [each for each in found if each.method in WRITES and each.resource not in without]

    def open_watches(self, match: Match = ANY) -> list[ApiRequest]:
        """Return the requests of the matching watches that are currently open."""
        return self._watches.open(match)

    def clear(self) -> None:
        """Forget all requests, remove all rules, and stop dropping watch events."""
        self._rules.clear()
        self._watches.clear()
        self._seen = []

    def kubeconfig(self, path: Path, namespace: str = "default") -> Path:
        """Write a kubeconfig that points to this proxy, and return its path."""
        context = {"cluster": "test", "user": "nobody", "namespace": namespace}
        document = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": {"server": self.url}}],
            "users": [{"name": "nobody", "user": {}}],
            "contexts": [{"name": "test", "context": context}],
            "current-context": "test",
        }
        path.write_text(json.dumps(document, indent=1), encoding="utf-8")
        return path

    # --- injecting faults ----------------------------------------------------------------------

    def before(
        self, match: Match, action: Action, *, forward: bool = False, nth: int = 1, times: int | None = 1
    ) -> Rule:
        """Run the action before the server sees the request, then drop the request unless `forward`."""
        return self._rules.add(Rule(match, Before(action, forward), nth, times))

    def after(self, match: Match, action: Action, *, nth: int = 1, times: int | None = 1) -> Rule:
        """Run the action after the server has responded, then drop the connection."""
        return self._rules.add(Rule(match, After(action), nth, times))

    def answer(
        self,
        match: Match,
        status: int,
        body: Mapping[str, Any] | bytes | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        nth: int = 1,
        times: int | None = 1,
    ) -> Rule:
        """Respond in place of the server. The default body is the Status object for the status code."""
        return self._rules.add(Rule(match, answer(status, body, headers), nth, times))

    def drop(self, match: Match, *, nth: int = 1, times: int | None = 1) -> Rule:
        """Close the connection before the server sees the request."""
        return self._rules.add(Rule(match, Drop(), nth, times))

    def hold(self, match: Match, seconds: float | None, *, nth: int = 1, times: int | None = 1) -> Rule:
        """Delay the request for `seconds`, or until the rule is removed. None sets no time limit."""
        return self._rules.add(Rule(match, Hold(seconds), nth, times))

    def expire_watches(self, match: Match = ANY) -> int:
        """End the matching watches with a 410 Gone event, wait until they close, and return their number."""
        return self._loop.call(self._watches.end(match, expired()))

    def end_watches(self, match: Match = ANY, *, cut: bool = False) -> int:
        """End the matching watches cleanly, as a timeout does. With `cut`, abort their connections."""
        return self._loop.call(self._watches.end(match, None if cut else b""))

    def lose_events(self, predicate: Callable[[Event], bool], match: Match = ANY) -> Loss:
        """Drop the watch events ({"type": ..., "object": ...}) for which the predicate returns true."""
        return self._watches.add_loss(Loss(predicate, match))

    # --- serving -------------------------------------------------------------------------------

    async def _handle(self, incoming: web.BaseRequest) -> web.StreamResponse:
        try:
            body = await incoming.content.read()
        except ClientError, OSError, asyncio.IncompleteReadError:
            return _dropped(incoming)  # the client disconnected in mid-request
        headers = {name.lower(): value for name, value in incoming.headers.items()}
        request = parse(incoming.method, incoming.raw_path, headers, body)
        try:
            self._seen.append(request)
            return await self._serve(request, incoming)
        except ConnectionError:
            return _dropped(incoming)  # the client disconnected, which is not an error
        except Exception as error:  # noqa: BLE001 - `stop` re-raises it
            self.defects.append(error)
            return _dropped(incoming)
        finally:
            request.over = True

    async def _serve(self, request: ApiRequest, incoming: web.BaseRequest) -> web.StreamResponse:
        rule = self._rules.of(request)
        deed = rule.deed if rule else None
        if isinstance(deed, Before):
            await asyncio.to_thread(deed.action, request)
        if rule and not isinstance(deed, After):
            rule.reached.set()
        match deed:
            case Drop() | Before(forward=False):
                return _dropped(incoming)
            case Answer():
                request.status = deed.status
                return web.Response(status=deed.status, body=deed.body, headers=deed.headers)
            case Hold() if rule:
                await _held(rule, deed.seconds)
        return await self._forward(request, incoming, rule if isinstance(deed, After) else None)

    async def _forward(
        self, request: ApiRequest, incoming: web.BaseRequest, after: Rule | None
    ) -> web.StreamResponse:
        try:
            request.forwarded = True
            upstream = await self._send_upstream(request)
        except ClientConnectionError as error:
            request.forwarded = not isinstance(error, ClientConnectorError)
            if self.drops_when_down:
                return _dropped(incoming)
            request.status = 502
            body = json.dumps(failure(502, "", f"the API server does not answer: {error}")).encode()
            return web.Response(status=502, body=body, content_type="application/json")
        async with upstream:
            request.status = upstream.status
            if after and isinstance(after.deed, After):
                await asyncio.to_thread(after.deed.action, request)
                after.reached.set()
                return _dropped(incoming)
            try:
                return await self._pass_back(request, upstream, incoming)
            except ClientError, CutError:
                return _dropped(incoming)  # the server or the test aborted the response

    async def _send_upstream(self, request: ApiRequest) -> ClientResponse:
        headers = {name: value for name, value in request.headers.items() if name not in CONNECTION_HEADERS}
        if request.watch:
            headers.pop("accept-encoding", None)  # the proxy must be able to parse the events
        if self._token:
            headers.setdefault("authorization", f"Bearer {self._token}")
        url = URL(self.server + request.path, encoded=True)
        return await self._session.request(
            request.method,
            url,
            headers=headers,
            data=request.body or (b"" if request.method in WRITES else None),
            allow_redirects=False,
        )

    async def _pass_back(
        self, request: ApiRequest, upstream: ClientResponse, incoming: web.BaseRequest
    ) -> web.StreamResponse:
        response = web.StreamResponse(status=upstream.status, reason=upstream.reason)
        for name, value in upstream.headers.items():
            if name.lower() not in CONNECTION_HEADERS:
                response.headers.add(name, value)
        response.content_length = upstream.content_length
        if request.watch and upstream.status == 200 and upstream.content_type == "application/json":
            with self._watches.opened(request) as watch:
                await response.prepare(incoming)
                await self._watches.pass_on(
                    watch, upstream.content.readany, response.write, lambda: incoming.transport is None
                )
                await response.write_eof()
            return response
        await response.prepare(incoming)
        async for piece in upstream.content.iter_any():
            await response.write(piece)
        await response.write_eof()
        return response

    # --- shutdown ------------------------------------------------------------------------------

    def stop(self) -> None:
        """Close all connections, and re-raise the first exception from the proxy or a rule's action."""
        self.clear()
        self._loop.call(self._stop())
        self._loop.stop()
        if self.defects:
            raise self.defects[0]

    async def _stop(self) -> None:
        await self._watches.end(ANY, b"")
        await self._runner.cleanup()
        await self._session.close()


def _dropped(incoming: web.BaseRequest) -> web.Response:
    """Abort the client's connection, and return a dummy response that aiohttp requires but never sends."""
    if incoming.transport is not None:
        incoming.transport.abort()
    return web.Response()


async def _held(rule: Rule, seconds: float | None) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while not rule.removed.is_set():  # noqa: ASYNC110 - another thread sets it
                await asyncio.sleep(HOLD_STEP)
