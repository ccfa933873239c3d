"""Calls to the Kubernetes API that get no response, or an unusable one."""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from typing import Any

import pytest
from aiohttp import web
from tests.adapters.kubernetes.api.in_memory import client_of, served
from tests.harness.kubernetes.api_rules import failure
from tests.harness.ports import free_ports

from bao_backup.adapters.kubernetes.api import transport
from bao_backup.adapters.kubernetes.api.client import LEASES, KubernetesApi
from bao_backup.core.errors.kubernetes import (
    KubernetesDeniedError,
    KubernetesError,
    KubernetesUnreachableError,
)

Json = dict[str, Any]
TOKEN = "token-of-the-manager"


def failing(
    handle: Callable[[web.BaseRequest], Coroutine[Any, Any, web.StreamResponse]], *, seconds: float = 5.0
) -> KubernetesError:
    """Return the error of a call to a server that responds with `handle`."""

    async def whole() -> KubernetesError:
        async with served(handle) as url, client_of(url, token=TOKEN, seconds=seconds) as api:
            return await error_of(api)

    return asyncio.run(whole())


async def error_of(api: KubernetesApi) -> KubernetesError:
    """Return the error of a failing call, after checking that neither it nor its causes contain the token."""
    with pytest.raises(KubernetesError) as caught:
        await api.get(LEASES, "vault", "a")
    error: BaseException | None = caught.value
    while error is not None:
        assert (
            TOKEN not in f"{error} {error!r} {getattr(error, 'message', '')} {getattr(error, 'details', '')}"
        )
        error = error.__cause__
    return caught.value


def test_the_token_is_sent_but_is_not_in_the_error_when_a_response_header_echoes_it() -> None:
    """The Kubernetes API server refuses the request with 403, and repeats the bearer token in a header."""
    seen: list[str] = []

    async def refuse(request: web.BaseRequest) -> web.StreamResponse:
        seen.append(request.headers["Authorization"])
        return web.json_response(failure(403, "", "no"), status=403, headers={"X-Echo": seen[0]})

    error = failing(refuse)
    assert seen == [f"Bearer {TOKEN}"]
    assert type(error) is KubernetesDeniedError
    assert error.message.startswith(
        "cannot GET /apis/coordination.k8s.io/v1/namespaces/vault/leases/a in the Kubernetes API: no; "
    )


@pytest.mark.parametrize("status", [200, 502])
def test_a_response_over_the_size_limit_fails_both_a_call_and_a_watch(monkeypatch, status):
    """Without the limit, an endless response from the Kubernetes API would use up all memory."""
    monkeypatch.setattr(transport, "MAX_RESPONSE_BYTES", 100_000)

    async def endless(request):
        answer = web.StreamResponse(status=status)
        await answer.prepare(request)
        await answer.write(b" " * 200_000)
        await asyncio.sleep(60)

    async def watch():
        async with served(endless) as url, client_of(url, seconds=60) as api:
            await anext(api.watch(LEASES, "vault", "1"))

    assert "limit of 100,000 bytes" in failing(endless, seconds=60).why
    with pytest.raises(KubernetesUnreachableError, match="limit of 100,000 bytes"):
        asyncio.run(watch())


def test_a_hanging_kubernetes_api_call_fails_as_unreachable_and_names_the_timeout() -> None:
    async def hang(_: web.BaseRequest) -> web.StreamResponse:
        await asyncio.sleep(30)
        raise AssertionError("it was waited for")

    error = failing(hang, seconds=0.2)
    assert type(error) is KubernetesUnreachableError
    assert error.why == "no response within 0.2 s"


def test_a_truncated_kubernetes_api_response_fails_as_unreachable() -> None:
    async def half(request: web.BaseRequest) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Length": "100"})
        await response.prepare(request)
        await response.write(b'{"metadata": ')
        if request.transport is not None:
            request.transport.close()
        return response

    assert type(failing(half)) is KubernetesUnreachableError


@pytest.mark.parametrize("body", [b"", b"{", b"[]", b"null", b"<html></html>", b"\xff", b'"text"'])
def test_a_response_that_is_not_a_json_object_fails_as_unreachable(body: bytes) -> None:
    """Such a server is either broken or not a Kubernetes API server."""

    async def broken(_: web.BaseRequest) -> web.StreamResponse:
        return web.Response(body=body)

    assert type(failing(broken)) is KubernetesUnreachableError


def test_a_response_nested_9000_levels_deep_is_parsed() -> None:
    """Documents may be nested as deeply as the Kubernetes API server accepts."""

    async def nested(_: web.BaseRequest) -> web.StreamResponse:
        return web.Response(body=b'{"spec": ' + b'{"a":' * 9_000 + b"1" + b"}" * 9_001)

    async def whole() -> Json:
        async with served(nested) as url, client_of(url) as api:
            return await api.get(LEASES, "vault", "a")

    assert list(asyncio.run(whole())) == ["spec"]


def test_a_response_nested_too_deeply_fails_as_unreachable_instead_of_crashing() -> None:
    """The Kubernetes API client receives JSON that is nested 50,000 levels deep."""

    async def nested(_: web.BaseRequest) -> web.StreamResponse:
        return web.Response(body=b'{"spec": ' + b'{"a":' * 50_000 + b"1" + b"}" * 50_001)

    error = failing(nested)
    assert (type(error), error.why) == (KubernetesUnreachableError, "the response is nested too deeply")


def test_a_kubernetes_api_connection_dropped_before_the_response_fails_as_unreachable() -> None:
    async def drop(request: web.BaseRequest) -> web.StreamResponse:
        if request.transport is not None:
            request.transport.abort()
        return web.Response()

    assert type(failing(drop)) is KubernetesUnreachableError


def test_a_refused_connection_to_the_kubernetes_api_fails_as_unreachable() -> None:
    async def whole() -> KubernetesError:
        (port,) = free_ports(1)
        async with client_of(f"http://127.0.0.1:{port}", token=TOKEN) as api:
            return await error_of(api)

    error = asyncio.run(whole())
    assert type(error) is KubernetesUnreachableError
    assert "connect" in error.why


def test_a_kubernetes_api_call_to_a_non_http_server_fails_as_unreachable() -> None:
    async def whole() -> KubernetesError:
        async def speak(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(b"SSH-2.0-OpenSSH\r\n")
            writer.close()

        server = await asyncio.start_server(speak, "127.0.0.1", 0, family=socket.AF_INET)
        async with server:
            port = server.sockets[0].getsockname()[1]
            async with client_of(f"http://127.0.0.1:{port}", token=TOKEN) as api:
                return await error_of(api)

    assert type(asyncio.run(whole())) is KubernetesUnreachableError
