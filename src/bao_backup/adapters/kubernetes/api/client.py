"""Calls the Kubernetes API with objects as plain dicts, and translates failures into `KubernetesError`.

kubernetes_asyncio provides the connection: kubeconfig, in-cluster ServiceAccount, TLS and token rotation. Its
generated models are not used: they would take most of the time and memory, and drop unknown fields.
"""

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

from bao_backup.adapters.kubernetes.api.transport import check_response_size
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
from bao_backup.net.proxy import is_plain_on_network

Json = dict[str, Any]

#: The timeout of one request. The API server's own is 60 seconds.
REQUEST_TIMEOUT_SECONDS = 30.0
PAGE_SIZE = 500
#: The API server closes a watch after this time.
WATCH_TIMEOUT_SECONDS = 300
#: A watch that is idle for this long is dead, since bookmarks arrive every minute.
WATCH_IDLE_SECONDS = 90
#: A watch that closes sooner than this without any event has failed.
MIN_WATCH_SECONDS = 5.0
MAX_MESSAGE_LENGTH = 400
_WATCH_HINT = "check the API server, and that any proxy in front of it supports streaming responses"
_ACCEPT_METADATA_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
#: The API server accepts JSON nested 10,000 deep. Python's default recursion limit is 1,000, so the checks
#: that walk a document would fail on such a one.
RECURSION_LIMIT = 12_000

#: Each kind is a pair of API version and plural resource name.
CLUSTER_KINDS = tuple((version, "openbaoclusters") for version in API_VERSIONS)
RESTORE_KINDS = tuple((version, "openbaorestores") for version in API_VERSIONS)
#: The kinds of bao-backup's own CRDs.
CLUSTERS = CLUSTER_KINDS[0]
RESTORES = RESTORE_KINDS[0]
JOBS = ("batch/v1", "jobs")
PODS = ("v1", "pods")
EVENTS = ("v1", "events")
SERVICE_ACCOUNTS = ("v1", "serviceaccounts")
NETWORK_POLICIES = ("networking.k8s.io/v1", "networkpolicies")
LEASES = ("coordination.k8s.io/v1", "leases")
DEPLOYMENTS = ("apps/v1", "deployments")
CUSTOM_RESOURCE_DEFINITIONS = ("apiextensions.k8s.io/v1", "customresourcedefinitions")

Kind = tuple[str, str]

EXPIRED_HINT = "the credentials are invalid or have expired: log in again, or renew them"
PLAIN_HTTP_HINT = "credentials are not sent over plain HTTP: give the kubeconfig's server an https:// URL"
_ERRORS_BY_STATUS: Mapping[int, type[KubernetesError]] = {
    401: KubernetesDeniedError,
    403: KubernetesDeniedError,
    404: KubernetesMissingError,
    409: KubernetesConflictError,
    429: KubernetesError,
}


class KubernetesApi:
    """A thin wrapper around an open `ApiClient`.

    Every method raises a `KubernetesError` on failure, and leaves retries to the caller. No request waits
    longer than `timeout` seconds for its response.
    """

    def __init__(
        self, client: ApiClient, *, timeout: float = REQUEST_TIMEOUT_SECONDS, namespace: str = ""
    ) -> None:
        #: The namespace that kubectl would use. Empty if none is set.
        self.namespace = namespace
        self._client = client
        self._timeout = timeout
        sys.setrecursionlimit(max(RECURSION_LIMIT, sys.getrecursionlimit()))

    async def get(self, kind: Kind, namespace: str, name: str) -> Json:
        """Fetch one object."""
        return await self._request_json("GET", resource_path(kind, namespace, name))

    async def list(self, kind: Kind, namespace: str = "", **selectors: str) -> AsyncIterator[Json]:
        """Yield all objects in the namespace ("" for all namespaces). `selectors` are query parameters."""
        async for page in self.list_pages(kind, namespace, **selectors):
            for item in page.get("items") or ():
                yield item

    async def list_pages(self, kind: Kind, namespace: str = "", **selectors: str) -> AsyncIterator[Json]:
        """Yield the pages of a list. All are consistent with the resourceVersion in their metadata."""
        query = {name: value for name, value in selectors.items() if value} | {"limit": str(PAGE_SIZE)}
        while True:
            page = await self._request_json("GET", resource_path(kind, namespace), query=query)
            yield page
            token = (page.get("metadata") or {}).get("continue")
            if not token:
                return
            query["continue"] = token

    async def watch(
        self, kind: Kind, namespace: str, resource_version: str, **selectors: str
    ) -> AsyncGenerator[tuple[str, Json]]:
        """Yield the type and object of each event after `resource_version`, until the connection closes.

        With version "0", the watch starts with an event for each existing object. Raises
        KubernetesRefusedError if the watch cannot resume from that version, for example because it has
        expired.
        """
        path = resource_path(kind, namespace)
        doing = f"watch {path} in the Kubernetes API"
        query = {name: value for name, value in selectors.items() if value} | {
            "watch": "true",
            "resourceVersion": resource_version,
            # With "0", bookmarks request a streamed list, which older releases of etcd cannot serve.
            "allowWatchBookmarks": "false" if resource_version == "0" else "true",
            "timeoutSeconds": str(WATCH_TIMEOUT_SECONDS),
        }
        with self._translate_errors(doing):
            async with asyncio.timeout(self._timeout):
                response = await self._send("GET", path, query, _preload_content=False)
                if response.status != HTTPStatus.OK:
                    async with response:
                        error = error_from_response(doing, response.status, await response.read())
                    raise (
                        _watch_lost_error(doing, error.why)
                        if isinstance(error, KubernetesRefusedError)
                        else error
                    )
        async with response:
            buffer = bytearray()
            healthy_after = time.monotonic() + MIN_WATCH_SECONDS
            while chunk := await _read_watch_chunk(response):
                buffer += chunk
                with self._translate_errors(doing):
                    check_response_size(len(buffer))
                if b"\n" not in chunk:
                    continue
                *lines, buffer = buffer.split(b"\n")
                for line in filter(bytearray.strip, lines):
                    healthy_after = -inf
                    yield _parse_watch_event(doing, line)
        if time.monotonic() < healthy_after:
            raise KubernetesUnreachableError(doing, "the watch closed immediately", hint=_WATCH_HINT)

    async def list_versions(self, kind: Kind, namespace: str, selector: str) -> tuple[str, dict[str, str]]:
        """Fetch the resourceVersions of the objects that match the label `selector`, in one request.

        Returns the version of the list itself, and a mapping from each object's uid to its version.
        """
        path = resource_path(kind, namespace)
        query = {"labelSelector": selector} if selector else {}
        with self._translate_errors(f"GET {path} in the Kubernetes API"):
            response = await self._send(
                "GET", path, query, accept=_ACCEPT_METADATA_ONLY, _request_timeout=self._timeout
            )
            listing = msgspec.json.decode(response.data, type=_VersionedObject)
        by_uid = {item.metadata.uid: item.metadata.version for item in listing.items or ()}
        return listing.metadata.version, by_uid

    async def last_log_line(self, namespace: str, pod: str) -> str:
        """Return the last line of the pod's log, truncated if it is long."""
        path = f"{resource_path(PODS, namespace, pod)}/log"
        query = {"tailLines": "1", "limitBytes": "2000"}
        with self._translate_errors(f"GET {path} in the Kubernetes API"):
            response = await self._send("GET", path, query, _request_timeout=self._timeout)
            return str(response.data.decode(errors="replace"))

    async def current_resource_version(self, kind: Kind, namespace: str = "") -> str:
        """Return the current resourceVersion. It only increases, unless the server's data is restored."""
        page = await self._request_json("GET", resource_path(kind, namespace), query={"limit": "1"})
        return str(page["metadata"]["resourceVersion"])

    async def serves(self, kind: Kind) -> bool:
        """Return whether the API server serves this kind. Discovery needs no permissions."""
        try:
            group = await self._request_json("GET", f"/apis/{kind[0]}")
        except KubernetesMissingError:
            return False
        return any(resource.get("name") == kind[1] for resource in group.get("resources") or ())

    @asynccontextmanager
    async def detect_missing_crd(self, kind: Kind) -> AsyncIterator[None]:
        """Turn a denial into KubernetesMissingError if the CRD is not installed.

        The API server checks permissions first, so a missing CRD may look like a denial.
        """
        try:
            yield
        except KubernetesDeniedError as denied:
            with suppress(KubernetesDeniedError):  # authentication itself failed
                if not await self.serves(kind):
                    raise KubernetesMissingError(denied.doing, "the CRD is not installed") from None
            raise

    async def create(self, kind: Kind, namespace: str, body: Json) -> Json:
        """Create an object. Raises KubernetesConflictError if the name is taken."""
        return await self._request_json("POST", resource_path(kind, namespace), body=body)

    async def dry_run(self, kind: Kind, namespace: str, body: Json) -> None:
        """Have the API server validate the creation of an object, without storing it.

        Raises the same errors as `create`, and KubernetesRefusedError for fields that the CRD would drop.
        """
        query = {"dryRun": "All", "fieldValidation": "Strict"}
        await self._request_json("POST", resource_path(kind, namespace), body=body, query=query)

    async def patch(
        self, kind: Kind, namespace: str, name: str, body: Json, *, subresource: str = ""
    ) -> Json:
        """Apply `body` as a merge patch to the object or its subresource. Return the updated object.

        If `body` has `metadata.resourceVersion`, raises KubernetesConflictError for any other version.
        """
        path = resource_path(kind, namespace, name) + (f"/{subresource}" if subresource else "")
        return await self._request_json("PATCH", path, body=body, content_type="application/merge-patch+json")

    async def replace(self, kind: Kind, namespace: str, name: str, body: Json) -> Json:
        """Replace the object, provided that its resourceVersion matches the one in `body`."""
        return await self._request_json("PUT", resource_path(kind, namespace, name), body=body)

    async def delete(self, kind: Kind, namespace: str, name: str, uid: str, version: str) -> None:
        """Delete the object, and then the objects that it owns.

        Raises KubernetesConflictError if it has another uid or resourceVersion.
        """
        preconditions = {"uid": uid, "resourceVersion": version}
        body = {"propagationPolicy": "Background", "preconditions": preconditions}
        await self._request_json("DELETE", resource_path(kind, namespace, name), body=body)

    async def _request_json(
        self,
        method: str,
        path: str,
        *,
        body: Json | None = None,
        query: Mapping[str, str] | None = None,
        content_type: str = "application/json",
    ) -> Json:
        doing = f"{method} {path} in the Kubernetes API"
        with self._translate_errors(doing):
            response = await self._send(
                method, path, query or {}, content_type, body=body, _request_timeout=self._timeout
            )
            return _decode_json(response.data)

    async def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        content_type: str = "application/json",
        accept: str = "application/json",
        **options: Any,
    ) -> Any:
        headers = {"Accept": accept, "Content-Type": content_type, "User-Agent": "bao-backup"}
        await self._client.update_params_for_auth(headers, [], ["BearerToken"])
        url = f"{self._client.configuration.host}{path}"
        return await self._client.rest_client.request(method, url, dict(query), headers, **options)

    @contextmanager
    def _translate_errors(self, doing: str) -> Iterator[None]:
        try:
            yield
        except ApiException as error:
            failure = error_from_response(doing, error.status or 0, error.body)
            server = str(self._client.configuration.host)
            proxy = self._client.configuration.proxy
            if isinstance(failure, KubernetesDeniedError) and is_plain_on_network(server, proxy):
                failure.hint = PLAIN_HTTP_HINT
            raise failure from None
        except aiohttp.ClientResponseError as error:
            # Do not chain the library's error: it contains the request headers, including the token.
            raise KubernetesUnreachableError(doing, self._describe_error(error)) from None
        except RecursionError:
            raise KubernetesUnreachableError(doing, "the response is nested too deeply") from None
        except (TimeoutError, aiohttp.ClientError, OSError, msgspec.DecodeError) as error:
            raise KubernetesUnreachableError(doing, self._describe_error(error)) from error

    def _describe_error(self, error: BaseException) -> str:
        if isinstance(error, TimeoutError):
            return f"no response within {self._timeout:g} s"
        if isinstance(error, OSError) and error.strerror:
            return error.strerror.lower()
        return type(error).__name__


def resource_path(kind: Kind, namespace: str = "", name: str = "") -> str:
    """Return the URL path of a kind's collection, or of one object if `name` is given."""
    version, plural = kind
    parts = ["", "apis" if "/" in version else "api", version]
    if namespace:
        parts += ["namespaces", quote(namespace, safe="")]
    parts.append(plural)
    if name:
        parts.append(quote(name, safe=""))
    return "/".join(parts)


def error_from_response(doing: str, status: int, body: bytes | str | None) -> KubernetesError:
    """Build the `KubernetesError` for an error response, with the API server's message."""
    failure = _Status()
    with suppress(msgspec.DecodeError):  # not JSON, such as an error page of a proxy
        failure = msgspec.json.decode(body or b"{}", type=_Status)
    error_type = _ERRORS_BY_STATUS.get(
        status, KubernetesRefusedError if 400 <= status < 500 else KubernetesError
    )
    causes = failure.details.causes
    if any(cause.reason == "NamespaceTerminating" for cause in causes):
        error_type = KubernetesTerminatingError
    fields = ", ".join(cause.field for cause in causes if cause.field not in failure.message)
    message = one_line(failure.message)
    if fields:
        message = f"{message} ({fields})" if message else f"({fields})"
    why = (message or f"the API server returned {status}")[:MAX_MESSAGE_LENGTH]
    return error_type(doing, why, hint=_error_hint(status, failure.message))


def _error_hint(status: int, message: str) -> str | None:
    """Return a specific hint if the error type's default one would mislead, else None."""
    if status == HTTPStatus.UNAUTHORIZED:
        return EXPIRED_HINT
    if f'cannot list resource "{CLUSTERS[1]}"' in message and message.endswith("at the cluster scope"):
        return "grant access to all namespaces, or name those that are allowed with --namespace"
    if "cannot set an ownerRef on a resource you can't delete" in message:
        return "that object has lost its owner: delete it, and the next run creates it again"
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


class _VersionMetadata(msgspec.Struct):
    version: str = msgspec.field(name="resourceVersion")
    uid: str = ""


class _VersionedObject(msgspec.Struct):
    """A list or one of its items, reduced to uid and resourceVersion to save time and memory."""

    metadata: _VersionMetadata
    items: list[_VersionedObject] | None = None


def _decode_json(data: bytes) -> Json:
    return msgspec.json.decode(data, type=dict[str, Any])


async def _read_watch_chunk(response: aiohttp.ClientResponse) -> bytes:
    """Read the next chunk of a watch. Return no bytes if it has closed, broken or timed out."""
    with suppress(TimeoutError, aiohttp.ClientError, OSError):
        async with asyncio.timeout(WATCH_IDLE_SECONDS):
            return await response.content.readany()
    return b""


class _WatchEvent(msgspec.Struct):
    type: str
    object: Json


def _parse_watch_event(doing: str, line: bytearray) -> tuple[str, Json]:
    try:
        event = msgspec.json.decode(line, type=_WatchEvent)
    except msgspec.DecodeError, RecursionError:
        raise _watch_lost_error(doing, "an event could not be parsed") from None
    if event.type == "ERROR":
        message = one_line(str(event.object.get("message", "the API server sent an error event")))
        raise _watch_lost_error(doing, message[:MAX_MESSAGE_LENGTH])
    return event.type, event.object


def _watch_lost_error(doing: str, why: str) -> KubernetesRefusedError:
    return KubernetesRefusedError(doing, why, hint=_WATCH_HINT)
