"""Everything is listed again while events arrive, and deleted objects are removed."""

from __future__ import annotations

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
    """List everything."""
    with_api(server, lambda api: observed.cache.relist(api, namespaces))


def filled() -> ApiInMemory:
    """A server with two clusters, a Job and a restore of one."""
    server = ApiInMemory()
    server.put(CLUSTERS, cluster(1))
    server.put(CLUSTERS, cluster(1, "u-2", "other"))
    server.put(JOBS, job(1))
    server.put(RESTORES, restore(1))
    return server


def test_everything_is_listed() -> None:
    """Clusters, restores, and Jobs of backups only."""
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
def test_the_objects_of_one_watch_can_be_dropped(kind, left):
    """A watch that lists again drops no object of another kind or namespace."""
    observed = ObservedCache()
    relist(observed, filled())
    assert observed.cache.objects_in((kind, "elsewhere")) == {}
    for body in observed.cache.objects_in((kind, "vault")).values():
        observed.cache.apply_event(kind, body, deleted=True)
    assert [len(observed.cache.objects_in((each, ""))) for each in (CLUSTERS, JOBS, RESTORES)] == left


def test_named_namespaces_are_listed_one_by_one() -> None:
    """And no others."""
    server, observed = filled(), ObservedCache()
    elsewhere = cluster(1, "u-3")
    elsewhere["metadata"]["namespace"] = "elsewhere"
    server.put(CLUSTERS, elsewhere)
    relist(observed, server, ("vault", "empty"))
    assert set(observed.clusters()) == {"u-1", "u-2"}
    assert {each.namespace for each in server.requests} == {"vault", "empty"}


@pytest.mark.parametrize("code", [403, 404])
def test_a_namespace_that_refuses_keeps_no_other_from_being_managed(code: int) -> None:
    """One namespace that cannot be listed does not affect the others. If all fail, that is an error."""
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
def test_a_cluster_is_known_with_its_jobs_and_restores_or_not_at_all(resource: str) -> None:
    """Otherwise a run could start beside an invisible one."""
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


def test_what_is_gone_is_dropped() -> None:
    """Objects that were deleted without an event are removed. Unchanged objects are not reported."""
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


def test_a_cluster_without_the_kind_of_restores() -> None:
    """Without the CRD there are no restores."""
    server, observed = filled(), ObservedCache()
    relist(observed, server)
    server.inject_fault = answering("openbaorestores", (404, failure(404)))
    relist(observed, server)
    assert observed.restore() == ""


@pytest.mark.parametrize(
    ("resource", "code"), [("openbaoclusters", 404), ("openbaorestores", 403), ("jobs", 500)]
)
def test_a_list_that_fails_drops_nothing(resource: str, code: int) -> None:
    """A failed list is an error, and the cache stays unchanged."""
    server, observed = filled(), ObservedCache()
    relist(observed, server)
    server.inject_fault = answering(resource, (code, failure(code)))
    with pytest.raises(KubernetesError):
        relist(observed, server)
    assert (set(observed.clusters()), observed.restore(), observed.gone) == ({"u-1", "u-2"}, "back", [])
    assert len(list(observed.cache.jobs.all())) == 1


def test_events_go_on_while_everything_is_listed() -> None:
    """Events that arrive during the lists are not overwritten by older lists."""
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
    """This answer to requests for the resource."""

    async def inject_fault(request: ApiRequest) -> Answer | None:
        return answer if request.resource == resource else None

    return inject_fault


def once(resource: str, happens: Callable[[], None]) -> Callable[[ApiRequest], Awaitable[Answer | None]]:
    """Do something just before the resource is listed, so that the list does not contain it."""

    async def inject_fault(request: ApiRequest) -> Answer | None:
        if request.resource == resource:
            happens()
        return None

    return inject_fault


def test_a_list_of_many_pages() -> None:
    """None is lost between two pages."""
    server, observed = ApiInMemory(), ObservedCache()
    for number in range(1201):
        server.put(CLUSTERS, cluster(1, f"u-{number}", f"bao-{number}"))

    async def work(api: KubernetesApi) -> None:
        await observed.cache.relist(api, ("",))

    with_api(server, work)
    assert len(observed.clusters()) == 1201
    # Three pages; Jobs, Leases and restores; and both kinds of the other group.
    assert len(server.request_summaries()) == 3 + 3 + 2
