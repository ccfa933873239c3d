"""Relisting refreshes the cache while events arrive, and removes deleted objects."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from tests.adapters.kubernetes.api.in_memory import Answer, ApiInMemory, with_api
from tests.adapters.kubernetes.cache.updates import ObservedCache, cluster, job, restore
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, JOBS, RESTORES, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import COMPONENT
from bao_backup.core.errors.kubernetes import KubernetesError

Json = dict[str, Any]


def relist(observed: ObservedCache, server: ApiInMemory, namespaces: tuple[str, ...] = ("",)) -> None:
    """List all objects from the server into the cache."""
    with_api(server, lambda api: observed.cache.relist(api, namespaces))


def filled() -> ApiInMemory:
    """Return a server with two clusters, one of which has a Job and a restore."""
    server = ApiInMemory()
    server.put(CLUSTERS, cluster(1))
    server.put(CLUSTERS, cluster(1, "u-2", "other"))
    server.put(JOBS, job(1))
    server.put(RESTORES, restore(1))
    return server


def test_a_relist_caches_clusters_restores_and_backup_jobs_but_not_unrelated_jobs() -> None:
    server, observed = filled(), ObservedCache()
    others = job(1, "of-another-program", "j-9")
    others["metadata"]["labels"][COMPONENT] = "else"
    server.put(JOBS, others)
    relist(observed, server)
    assert set(observed.clusters()) == {"u-1", "u-2"}
    assert [each["metadata"]["name"] for each in observed.cache.jobs.all()] == ["backup-bao-1"]
    assert observed.restore() == "back"
    assert set(observed.changed) == {"u-1", "u-2"}


@pytest.mark.parametrize(("kind", "left"), [(CLUSTERS, [0, 1, 1]), (JOBS, [2, 0, 1]), (RESTORES, [2, 1, 0])])
def test_dropping_the_objects_of_one_watch_leaves_the_other_kinds_cached(kind, left):
    """A watch that relists must not drop objects of another kind or namespace."""
    observed = ObservedCache()
    relist(observed, filled())
    assert observed.cache.objects_in((kind, "elsewhere")) == {}
    for body in observed.cache.objects_in((kind, "vault")).values():
        observed.cache.apply_event(kind, body, deleted=True)
    assert [len(observed.cache.objects_in((each, ""))) for each in (CLUSTERS, JOBS, RESTORES)] == left


def test_a_relist_of_named_namespaces_requests_only_those_namespaces() -> None:
    server, observed = filled(), ObservedCache()
    elsewhere = cluster(1, "u-3")
    elsewhere["metadata"]["namespace"] = "elsewhere"
    server.put(CLUSTERS, elsewhere)
    relist(observed, server, ("vault", "empty"))
    assert set(observed.clusters()) == {"u-1", "u-2"}
    assert {each.namespace for each in server.requests} == {"vault", "empty"}


@pytest.mark.parametrize("code", [403, 404])
def test_a_namespace_that_cannot_be_listed_is_reported_and_the_others_are_cached(code: int) -> None:
    """If no namespace can be listed, the relist raises an error."""
    server, observed = filled(), ObservedCache()

    async def refuse(request: ApiRequest) -> tuple[int, Json] | None:
        return (code, failure(code)) if request.namespace == "gone" else None

    server.inject_fault = refuse
    refused = with_api(server, lambda api: observed.cache.relist(api, ("gone", "vault")))
    assert list(refused) == ["gone"]
    assert set(observed.clusters()) == {"u-1", "u-2"}
    with pytest.raises(KubernetesError):
        relist(observed, server, ("gone",))


@pytest.mark.parametrize("resource", ["jobs", "openbaorestores", "openbaoclusters"])
def test_a_namespaces_clusters_are_left_out_if_one_of_its_lists_is_forbidden(resource: str) -> None:
    """Otherwise a run could start alongside a Job or restore that the manager cannot see."""
    server, observed = filled(), ObservedCache()
    elsewhere = cluster(1, "u-3")
    elsewhere["metadata"]["namespace"] = "elsewhere"
    server.put(CLUSTERS, elsewhere)
    relist(observed, server, ("elsewhere", "vault"))

    async def refuse(request: ApiRequest) -> Answer | None:
        refused = (request.namespace, request.resource) == ("vault", resource)
        return (403, failure(403)) if refused else None

    server.inject_fault = refuse
    for manager in (observed, ObservedCache()):
        relist(manager, server, ("elsewhere", "vault"))
        assert set(manager.clusters()) == {"u-3"}


def test_a_relist_drops_deleted_objects_and_does_not_report_unchanged_ones() -> None:
    server, observed = filled(), ObservedCache()
    relist(observed, server)
    observed.changed.clear()
    relist(observed, server)
    assert observed.changed == []
    server.remove(JOBS, "vault", "backup-bao-1")
    server.remove(RESTORES, "vault", "back")
    server.remove(CLUSTERS, "vault", "other")
    relist(observed, server)
    assert (observed.gone, set(observed.changed)) == (["u-2"], {"u-1"})
    assert (list(observed.cache.jobs.all()), observed.restore()) == ([], "")


def test_a_relist_without_the_restore_crd_succeeds_and_drops_cached_restores() -> None:
    server, observed = filled(), ObservedCache()
    relist(observed, server)
    server.inject_fault = answering("openbaorestores", (404, failure(404)))
    relist(observed, server)
    assert observed.restore() == ""


@pytest.mark.parametrize(
    ("resource", "code"), [("openbaoclusters", 404), ("openbaorestores", 403), ("jobs", 500)]
)
def test_a_failed_relist_raises_and_leaves_the_cache_unchanged(resource: str, code: int) -> None:
    server, observed = filled(), ObservedCache()
    relist(observed, server)
    server.inject_fault = answering(resource, (code, failure(code)))
    with pytest.raises(KubernetesError):
        relist(observed, server)
    assert (set(observed.clusters()), observed.restore(), observed.gone) == ({"u-1", "u-2"}, "back", [])
    assert len(list(observed.cache.jobs.all())) == 1


def test_a_relist_does_not_overwrite_newer_events_that_arrive_during_it() -> None:
    server, observed = filled(), ObservedCache()
    relist(observed, server)

    def meanwhile() -> None:
        observed.cache.store_cluster(cluster(900, "u-3", "new"))
        observed.cache.store_job(job(901, "new", "j-3", of="u-3", of_name="new"))
        observed.cache.store_restore(restore(902, name="new", uid="r-3", cluster="new"))
        observed.cache.store_restore(restore(903, "Completed"))
        observed.cache.remove_cluster(cluster(904, "u-2", "other"))
        observed.cache.remove_job(job(905))

    for resource in ("openbaoclusters", "openbaorestores", "jobs"):
        observed = ObservedCache()
        server.inject_fault = answering("", None)
        relist(observed, server)
        server.inject_fault = once(resource, meanwhile)
        relist(observed, server)
        assert set(observed.clusters()) == {"u-1", "u-3"}
        assert [each["metadata"]["name"] for each in observed.cache.jobs.all()] == ["new"]
        assert (observed.restore("u-1"), observed.restore("u-3")) == ("", "new")
        assert observed.gone == ["u-2"]


def answering(resource: str, answer: Answer | None) -> Callable[[ApiRequest], Awaitable[Answer | None]]:
    """Return a fault hook that gives this response to requests for the resource."""

    async def inject_fault(request: ApiRequest) -> Answer | None:
        return answer if request.resource == resource else None

    return inject_fault


def once(resource: str, happens: Callable[[], None]) -> Callable[[ApiRequest], Awaitable[Answer | None]]:
    """Return a fault hook that calls `happens` just before the resource is listed.

    The list does not reflect what `happens` did.
    """

    async def inject_fault(request: ApiRequest) -> Answer | None:
        if request.resource == resource:
            happens()
        return None

    return inject_fault


def test_a_relist_caches_all_1201_clusters_from_three_pages() -> None:
    server, observed = ApiInMemory(), ObservedCache()
    for number in range(1201):
        server.put(CLUSTERS, cluster(1, f"u-{number}", f"bao-{number}"))

    async def work(api: KubernetesApi) -> None:
        await observed.cache.relist(api, ("",))

    with_api(server, work)
    assert len(observed.clusters()) == 1201
    # Three pages of clusters; Jobs, Leases and restores; and both kinds of the other API group.
    assert len(server.request_summaries()) == 3 + 3 + 2
