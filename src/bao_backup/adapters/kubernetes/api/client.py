"""Calls the Kubernetes API, with JSON as plain dicts, and translates its failures into our errors.

kubernetes_asyncio brings the connection: kubeconfig, the pod's own account, TLS, rotated tokens. Its
generated models are left out: they take most of the time and memory, and prune what they do not know.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, suppress
from http import HTTPStatus
from math import inf
from typing import Any
from urllib.parse import quote

import aiohttp
import msgspec
from kubernetes_asyncio.client import ApiClient, ApiException

from bao_backup.adapters.kubernetes.api.credentials import check_size
from bao_backup.core.documents.api_groups import API_VERSIONS
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
    KubernetesTerminatingError,
    KubernetesUnreachableError,
)

Json = dict[str, Any]

#: Seconds for one call; the API server itself gives up after 60.
TIMEOUT = 30.0
PAGE = 500
#: The API server ends a watch after so many seconds. A silent one is dead: bookmarks come each minute.
WATCH_SECONDS, SILENT_SECONDS = 300, 90
#: A watch that ends without an event in fewer seconds has failed.
SHORTEST_WATCH = 5.0
LONGEST_ANSWER = 400
_WATCH_HINT = "check the API server, and that any proxy in front of it supports streaming responses"
_METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
#: The API server takes JSON that is nested 10,000 deep. Python alone gives up at 1,000, and one such
#: document would hide all others.
DEEPEST = 12_000

#: group and version of each kind's path; "" is the core group.
CLUSTER_KINDS = tuple((version, "openbaoclusters") for version in API_VERSIONS)
RESTORE_KINDS = tuple((version, "openbaorestores") for version in API_VERSIONS)
#: Those of our own CRDs.
CLUSTERS, RESTORES = CLUSTER_KINDS[0], RESTORE_KINDS[0]
JOBS = ("batch/v1", "jobs")
PODS = ("v1", "pods")
EVENTS = ("v1", "events")
SERVICE_ACCOUNTS = ("v1", "serviceaccounts")
NETWORK_POLICIES = ("networking.k8s.io/v1", "networkpolicies")
LEASES = ("coordination.k8s.io/v1", "leases")
DEPLOYMENTS = ("apps/v1", "deployments")
DEFINITIONS = ("apiextensions.k8s.io/v1", "customresourcedefinitions")

Kind = tuple[str, str]

EXPIRED_HINT = "the credentials are invalid or have expired: log in again, or renew them"
_ERRORS: Mapping[int, type[KubernetesError]] = {
    401: KubernetesDeniedError,
    403: KubernetesDeniedError,
    404: KubernetesMissingError,
    409: KubernetesConflictError,
    429: KubernetesError,
}


class KubernetesApi:
    """The API server, through a client that is open.

    Every method raises a KubernetesError type. It never retries: callers do.
    No call waits longer than `timeout` seconds for its answer.
    """

    def __init__(self, client: ApiClient, *, timeout: float = TIMEOUT, namespace: str = "") -> None:
        #: The namespace that kubectl would use. Empty if none is set.
        self.namespace = namespace
        self._client = client
        self._timeout = timeout
        sys.setrecursionlimit(max(DEEPEST, sys.getrecursionlimit()))

    async def get(self, kind: Kind, namespace: str, name: str) -> Json:
        """One object."""
        return await self._call("GET", path_of(kind, namespace, name))

    async def list(self, kind: Kind, namespace: str = "", **selectors: str) -> AsyncIterator[Json]:
        """Yield all objects of the namespace ("": of all), page by page. Selectors are options."""
        async for page in self.pages(kind, namespace, **selectors):
            for each in page.get("items") or ():
                yield each

    async def pages(self, kind: Kind, namespace: str = "", **selectors: str) -> AsyncIterator[Json]:
        """Yield the pages of `list`. All show the data at the version in their metadata."""
        query = {name: value for name, value in selectors.items() if value} | {"limit": str(PAGE)}
        while True:
            page = await self._call("GET", path_of(kind, namespace), query=query)
            yield page
            token = (page.get("metadata") or {}).get("continue")
            if not token:
                return
            query["continue"] = token

    async def watch(
        self, kind: Kind, namespace: str, since: str, **selectors: str
    ) -> AsyncGenerator[tuple[str, Json]]:
        """Yield the type and the object of each event after the version `since`, until the connection ends.

        From the version "0", it begins with an event for each object that exists.
        Raises KubernetesRefusedError if the watch cannot go on from there, as when the version has expired.
        """
        path = path_of(kind, namespace)
        doing = f"watch {path} in the Kubernetes API"
        query = {name: value for name, value in selectors.items() if value} | {
            "watch": "true",
            "resourceVersion": since,
            # With "0", bookmarks ask for a streamed list, which older releases of etcd cannot serve.
            "allowWatchBookmarks": "false" if since == "0" else "true",
            "timeoutSeconds": str(WATCH_SECONDS),
        }
        with self._translated(doing):
            async with asyncio.timeout(self._timeout):
                answer = await self._send("GET", path, query, _preload_content=False)
                if answer.status != HTTPStatus.OK:
                    async with answer:
                        error = translate(doing, answer.status, await answer.read())
                    raise _lost(doing, error.why) if isinstance(error, KubernetesRefusedError) else error
        async with answer:
            rest, works_from = bytearray(), time.monotonic() + SHORTEST_WATCH
            while piece := await _next_piece(answer):
                rest += piece
                with self._translated(doing):
                    check_size(len(rest))
                *lines, rest = rest.split(b"\n") if b"\n" in piece else [rest]
                for line in filter(bytearray.strip, lines):
                    works_from = -inf
                    yield _event(doing, line)
        if time.monotonic() < works_from:
            raise KubernetesUnreachableError(doing, "the watch closed immediately", hint=_WATCH_HINT)

    async def versions(self, kind: Kind, namespace: str, selector: str) -> tuple[str, dict[str, str]]:
        """The version of the data, and that of each object by uid. One request, for metadata alone."""
        path, query = path_of(kind, namespace), {"labelSelector": selector} if selector else {}
        with self._translated(f"GET {path} in the Kubernetes API"):
            answer = await self._send("GET", path, query, accept=_METADATA, _request_timeout=self._timeout)
            listed = msgspec.json.decode(answer.data, type=_Versions)
        return listed.metadata.version, {e.metadata.uid: e.metadata.version for e in listed.items or ()}

    async def last_log_line(self, namespace: str, pod: str) -> str:
        """The last line that the pod has logged, or its beginning."""
        path, query = f"{path_of(PODS, namespace, pod)}/log", {"tailLines": "1", "limitBytes": "2000"}
        with self._translated(f"GET {path} in the Kubernetes API"):
            answer = await self._send("GET", path, query, _request_timeout=self._timeout)
            return str(answer.data.decode(errors="replace"))

    async def data_version(self, kind: Kind, namespace: str = "") -> str:
        """The version of the API server's data. It only increases, unless older data are restored."""
        page = await self._call("GET", path_of(kind, namespace), query={"limit": "1"})
        return str(page["metadata"]["resourceVersion"])

    async def serves(self, kind: Kind) -> bool:
        """Whether the CRD of this kind is installed. Every account may ask that."""
        try:
            group = await self._call("GET", f"/apis/{kind[0]}")
        except KubernetesMissingError:
            return False
        return any(each.get("name") == kind[1] for each in group.get("resources") or ())

    @asynccontextmanager
    async def if_served(self, kind: Kind) -> AsyncIterator[None]:
        """Turn a denial into KubernetesMissingError if the CRD is not installed: rights are checked first."""
        try:
            yield
        except KubernetesDeniedError as denied:
            with suppress(KubernetesDeniedError):  # the identity itself is not accepted
                if not await self.serves(kind):
                    raise KubernetesMissingError(denied.doing, "the CRD is not installed") from None
            raise

    async def create(self, kind: Kind, namespace: str, body: Json) -> Json:
        """Create an object. Raises KubernetesConflictError if the name is taken."""
        return await self._call("POST", path_of(kind, namespace), body=body)

    async def dry_run(self, kind: Kind, namespace: str, body: Json) -> None:
        """Raise what `create` would, and KubernetesRefusedError for fields that the CRD would drop."""
        query = {"dryRun": "All", "fieldValidation": "Strict"}
        await self._call("POST", path_of(kind, namespace), body=body, query=query)

    async def patch(self, kind: Kind, namespace: str, name: str, body: Json, *, part: str = "") -> Json:
        """Merge `body` into the object, or into its subresource `part`. Returns the new object.

        If `body` has `metadata.resourceVersion`, raises KubernetesConflictError for any other version.
        """
        path = path_of(kind, namespace, name) + (f"/{part}" if part else "")
        return await self._call("PATCH", path, body=body, form="application/merge-patch+json")

    async def replace(self, kind: Kind, namespace: str, name: str, body: Json) -> Json:
        """Replace the object that has the given resourceVersion."""
        return await self._call("PUT", path_of(kind, namespace, name), body=body)

    async def delete(self, kind: Kind, namespace: str, name: str, uid: str, version: str) -> None:
        """Delete the object, and then the objects that it owns.

        Raises KubernetesConflictError if it has another uid or resourceVersion.
        """
        conditions = {"uid": uid, "resourceVersion": version}
        body = {"propagationPolicy": "Background", "preconditions": conditions}
        await self._call("DELETE", path_of(kind, namespace, name), body=body)

    async def _call(
        self,
        method: str,
        path: str,
        *,
        body: Json | None = None,
        query: Mapping[str, str] | None = None,
        form: str = "application/json",
    ) -> Json:
        doing = f"{method} {path} in the Kubernetes API"
        with self._translated(doing):
            answer = await self._send(
                method, path, query or {}, form, body=body, _request_timeout=self._timeout
            )
            return _decoded(answer.data)

    async def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        form: str = "application/json",
        accept: str = "application/json",
        **options: Any,
    ) -> Any:
        headers = {"Accept": accept, "Content-Type": form, "User-Agent": "bao-backup"}
        await self._client.update_params_for_auth(headers, [], ["BearerToken"])
        url = f"{self._client.configuration.host}{path}"
        return await self._client.rest_client.request(method, url, dict(query), headers, **options)

    @contextmanager
    def _translated(self, doing: str) -> Iterator[None]:
        try:
            yield
        except ApiException as error:
            raise translate(doing, error.status or 0, error.body) from None
        except aiohttp.ClientResponseError as error:
            # The library's error has the request's headers in it, with the token.
            raise KubernetesUnreachableError(doing, self._why(error)) from None
        except RecursionError:
            raise KubernetesUnreachableError(doing, "the response is nested too deeply") from None
        except (TimeoutError, aiohttp.ClientError, OSError, msgspec.DecodeError) as error:
            raise KubernetesUnreachableError(doing, self._why(error)) from error

    def _why(self, error: BaseException) -> str:
        if isinstance(error, TimeoutError):
            return f"no response within {self._timeout:g} s"
        if isinstance(error, OSError) and error.strerror:
            return error.strerror.lower()
        return type(error).__name__


def path_of(kind: Kind, namespace: str = "", name: str = "") -> str:
    """The path of a kind's objects, or of one of them."""
    version, plural = kind
    parts = ["", "apis" if "/" in version else "api", version]
    parts += ["namespaces", quote(namespace, safe="")] if namespace else []
    parts += [plural, *([quote(name, safe="")] if name else [])]
    return "/".join(parts)


def translate(doing: str, status: int, body: bytes | str | None) -> KubernetesError:
    """Translate a failed answer into one of our errors, with the API server's message."""
    answer = _Status()
    with suppress(msgspec.DecodeError):  # not JSON, such as an error page of a proxy
        answer = msgspec.json.decode(body or b"{}", type=_Status)
    kind = _ERRORS.get(status, KubernetesRefusedError if 400 <= status < 500 else KubernetesError)
    causes = answer.details.causes
    if any(cause.reason == "NamespaceTerminating" for cause in causes):
        kind = KubernetesTerminatingError
    fields = ", ".join(cause.field for cause in causes if cause.field not in answer.message)
    words = " ".join(part for part in (one_line(answer.message), f"({fields})" if fields else "") if part)
    why = (words or f"the API server returned {status}")[:LONGEST_ANSWER]
    return kind(doing, why, hint=_hint_for(status, answer.message))


def _hint_for(status: int, message: str) -> str | None:
    """The next step where the error type's own would mislead."""
    if status == HTTPStatus.UNAUTHORIZED:
        return EXPIRED_HINT
    if f'cannot list resource "{CLUSTERS[1]}"' in message and message.endswith("at the cluster scope"):
        return "grant access to all namespaces, or name those that are allowed with --namespace"
    return None


class _Cause(msgspec.Struct):
    reason: str = ""
    field: str = ""


class _Details(msgspec.Struct):
    causes: tuple[_Cause, ...] = ()


class _Status(msgspec.Struct):
    """The fields of a failure (`meta/v1.Status`) that are reported."""

    message: str = ""
    details: _Details = msgspec.field(default_factory=_Details)


class _Version(msgspec.Struct):
    version: str = msgspec.field(name="resourceVersion")
    uid: str = ""


class _Versions(msgspec.Struct):
    """A list, or one of its items, without the fields that take time and memory."""

    metadata: _Version
    items: list[_Versions] | None = None


def _decoded(data: bytes) -> Json:
    return msgspec.json.decode(data, type=dict[str, Any])


async def _next_piece(answer: aiohttp.ClientResponse) -> bytes:
    """More of a watch. Empty if it has ended, was cut, or is silent."""
    with suppress(TimeoutError, aiohttp.ClientError, OSError):
        async with asyncio.timeout(SILENT_SECONDS):
            return await answer.content.readany()
    return b""


class _Event(msgspec.Struct):
    type: str
    object: Json


def _event(doing: str, line: bytearray) -> tuple[str, Json]:
    try:
        event = msgspec.json.decode(line, type=_Event)
    except (msgspec.DecodeError, RecursionError):
        raise _lost(doing, "an event could not be parsed") from None
    if event.type == "ERROR":
        raise _lost(
            doing,
            one_line(str(event.object.get("message", "the API server sent an error event")))[:LONGEST_ANSWER],
        )
    return event.type, event.object


def _lost(doing: str, why: str) -> KubernetesRefusedError:
    return KubernetesRefusedError(doing, why, hint=_WATCH_HINT)
