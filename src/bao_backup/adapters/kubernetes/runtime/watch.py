"""Watches clusters, restores and Jobs with kopf, in all namespaces or in named ones.

kopf writes nothing: no finalizers, no timers, no events of its own. It watches the kinds that were listed
before it starts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from http import HTTPStatus
from itertools import chain, repeat
from typing import Any

import kopf
from kubernetes_asyncio.client import Configuration

from bao_backup.adapters.kubernetes.api.client import CLUSTER_KINDS
from bao_backup.adapters.kubernetes.cache.jobs import SELECTOR
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.kubernetes import KubernetesMissingError

#: A watch is opened again after this number of seconds: a proxy may have cut it silently.
WATCH_SECONDS = 300
#: A watch without any event for this number of seconds is dead: bookmarks come every minute.
SILENT_SECONDS = 90.0
#: How many objects of a kind are handled at once, and how long the task of each waits for more events of
#: the same object, in seconds. With a second, ten thousand objects would take minutes.
WORKERS = 50
LINGER = 0.01
PAGE = 500
#: After so many seconds, an object that kopf has not listed counts as deleted before the watches began.
LISTED_WITHIN = 30.0


class _Forever:
    """An endless sequence of pauses between attempts, in seconds: an API server may be down for long."""

    def __iter__(self) -> Iterator[float]:
        return chain((0.5, 1.0, 2.0), repeat(5.0))


class _NoMemory(kopf.DiffBaseStorage):
    """Keeps kopf from copying each object to compare it later: the cache does that."""

    def build(self, **_: Any) -> kopf.BodyEssence:
        return kopf.BodyEssence()

    def fetch(self, **_: Any) -> None:
        return None

    def store(self, **_: Any) -> None:
        pass


def settings_for(namespaces: Sequence[str]) -> kopf.OperatorSettings:
    """The settings of kopf."""
    settings = kopf.OperatorSettings()
    settings.posting.enabled = False
    settings.scanning.disabled = True
    settings.watching.server_timeout = WATCH_SECONDS
    settings.watching.client_timeout = WATCH_SECONDS + 30
    settings.watching.connect_timeout = 10
    settings.watching.inactivity_timeout = SILENT_SECONDS
    settings.watching.chunk_size = PAGE
    settings.watching.label_selectors["batch", "v1", "jobs"] = SELECTOR
    settings.networking.request_timeout = 30
    settings.networking.error_backoffs = _Forever()
    settings.queueing.worker_limit = WORKERS
    settings.queueing.idle_timeout = LINGER
    settings.persistence.diffbase_storage = _NoMemory()
    settings.persistence.progress_storage = kopf.MultiProgressStorage([])
    settings.peering.standalone = True
    settings.peering.clusterwide = not namespaces
    return settings


def handlers_for(
    cache: ObjectCache, configuration: Configuration, listed: set[str], listed_again: Callable[[], None]
) -> kopf.OperatorRegistry:
    """The handlers that put what kopf sees into the cache.

    Args:
        cache: where changes are stored.
        configuration: how the API server is reached.
        listed: gets the uids that kopf has listed.
        listed_again: called when a kind is listed again after a lost watch: there are no events for objects
            that were deleted meanwhile.
    """
    registry = kopf.OperatorRegistry()

    async def log_in(**_: Any) -> kopf.ConnectionInfo:
        return await connection_info(configuration)

    def see(event: Mapping[str, Any]) -> tuple[Mapping[str, Any], bool]:
        """The object, and whether it is gone."""
        body: Mapping[str, Any] = event["object"]
        uid = body["metadata"]["uid"]
        if event["type"] == "DELETED":
            listed.discard(uid)
        elif event["type"] is None:
            if uid in listed:
                listed_again()
            listed.add(uid)
        return body, event["type"] == "DELETED"

    def is_news(event: Mapping[str, Any], **_: Any) -> bool:
        """Skip the clusters that the manager has just listed itself: each call of a handler is slow."""
        if event["type"] is None and cache.has_version(event["object"]):
            see(event)
            return False
        return True

    async def see_cluster(event: Mapping[str, Any], **_: Any) -> None:
        body, gone = see(event)
        (cache.drop_cluster if gone else cache.store_cluster)(body)

    async def see_restore(event: Mapping[str, Any], **_: Any) -> None:
        body, gone = see(event)
        (cache.drop_restore if gone else cache.store_restore)(body)

    async def see_job(event: Mapping[str, Any], **_: Any) -> None:
        body, gone = see(event)
        (cache.drop_job if gone else cache.store_job)(body)

    kopf.on.login(registry=registry)(log_in)
    for kind in sorted(cache.kinds):
        group, version = kind[0].split("/")
        handler = see_cluster if kind in CLUSTER_KINDS else see_restore
        name = f"{kind[1]}.{group}"
        kopf.on.event(group, version, kind[1], id=name, when=is_news, registry=registry)(handler)
    kopf.on.event("batch", "v1", "jobs", registry=registry)(see_job)
    return registry


async def watch(
    cache: ObjectCache,
    configuration: Configuration,
    namespaces: Sequence[str],
    listed_again: Callable[[], None],
) -> None:
    """Watch until a signal ends kopf, or this is cancelled. `listed_again` is called for missed deletions.

    Raises KubernetesMissingError when a CRD is deleted, InternalError when kopf fails otherwise.
    """
    doing = "watch the Kubernetes API"
    known, listed = cache.uids(), set[str]()

    def notice_deleted() -> None:
        if (known - listed) & cache.uids():
            listed_again()
        known.clear()

    timer = asyncio.get_running_loop().call_later(LISTED_WITHIN, notice_deleted)
    try:
        await kopf.operator(
            registry=handlers_for(cache, configuration, listed, listed_again),
            settings=settings_for(namespaces),
            standalone=True,
            clusterwide=not namespaces,
            namespaces=list(namespaces),
        )
    except Exception as error:
        if getattr(error, "status", None) == HTTPStatus.NOT_FOUND:  # the type of kopf's errors is not public
            raise KubernetesMissingError(doing, "the API server does not serve a kind any more") from error
        raise InternalError.unforeseen(doing, error) from error
    finally:
        timer.cancel()


async def connection_info(configuration: Configuration) -> kopf.ConnectionInfo:
    """The same connection, for kopf. Rotated tokens are read again."""
    # This calls the hook that reads the token.
    bearer = (await configuration.auth_settings()).get("BearerToken", {}).get("value") or ""
    scheme, _, token = bearer.partition(" ")
    return kopf.ConnectionInfo(
        server=str(configuration.host),
        ca_path=configuration.ssl_ca_cert,
        insecure=not configuration.verify_ssl,
        scheme=scheme if token else None,
        token=token or scheme or None,
        certificate_path=configuration.cert_file,
        private_key_path=configuration.key_file,
        proxy_url=configuration.proxy,
    )
