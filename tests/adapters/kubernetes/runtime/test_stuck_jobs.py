"""Jobs that get no watch events are polled, with no more requests than necessary."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

import pytest
from tests.adapters.kubernetes.api.in_memory import Answer, ApiInMemory, client_of, served
from tests.adapters.kubernetes.job_outcome.jobs import (
    CLUSTER_UID,
    NAME,
    PULL,
    START,
    UID,
    active_job,
    complete_job,
    condition,
    event,
    failed_job,
    job,
    lost,
    pod,
    running,
    waiting,
)
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import EVENTS, JOBS, PODS
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.api.objects import ENDED_BECAUSE_ANNOTATION, MANAGED_BY
from bao_backup.adapters.kubernetes.job_outcome.outcome import is_finished
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.adapters.kubernetes.runtime.stuck_jobs import (
    JOB_RESYNC_SECONDS,
    POD_CHECK_INTERVAL_SECONDS,
    StuckJobMonitor,
)
from bao_backup.core.errors.kubernetes import KubernetesError

Json = dict[str, Any]
CONTROLLER = {"batch.kubernetes.io/controller-uid": UID}
AT_PODS = [("GET", "pods"), ("GET", "events"), ("GET", "events")]
READ = [("GET", "jobs")]
ENDED = [("PATCH", "jobs")]

Step = Callable[["Site"], Awaitable[None]]


class Site:
    """A manager that has one cluster and one Job in its cache, and receives no watch events."""

    def __init__(self, first: Json, *pods: Json, events: tuple[Json, ...] = ()) -> None:
        self.server = ApiInMemory()
        self.clock = HandClock(START)
        self.changed: list[str] = []
        self.shown = self.show(first)
        for each in pods:
            labels = each["metadata"].get("labels", {}) | CONTROLLER
            self.server.put(PODS, each | {"metadata": each["metadata"] | {"labels": labels}})
        for each in events:
            self.server.put(EVENTS, each)
        self.runtime: KubernetesRuntime
        self.watch: StuckJobMonitor

    def show(self, body: Json, name: str = NAME) -> Json:
        """Store the Job in the API server, and return it."""
        metadata = {name: value for name, value in body["metadata"].items() if name != "resourceVersion"}
        return self.server.put(JOBS, body | {"metadata": metadata | {"name": name}})

    def cached_job(self, name: str = NAME) -> Json | None:
        """Return the Job from the manager's cache, or None."""
        jobs = {each["metadata"]["name"]: each for each in self.runtime.cache.jobs.all()}
        return jobs.get(name)

    async def check_runs(self) -> list[tuple[str, str]]:
        """Check the runs once, and return the requests that this caused."""
        before = len(self.server.requests)
        await self.watch.check_runs()
        return self.server.request_summaries()[before:]

    def run(self, step: Step) -> None:
        """Start the manager, and run `step`."""

        async def whole() -> None:
            async with served(self.server.handle) as url, client_of(url) as api:
                self.runtime = KubernetesRuntime(
                    api,
                    clock=self.clock,
                    options=JobOptions(image="x"),
                    report=lambda *_: None,
                    on_change=self.changed.append,
                    on_delete=lambda _: None,
                )
                metadata = self.shown["metadata"]
                names = {"namespace": metadata["namespace"], "name": "bao"}
                own = {"metadata": names | {"uid": CLUSTER_UID, "resourceVersion": "1"}}
                self.runtime.cache.store_cluster(own)
                self.runtime.cache.store_job(self.shown)
                self.changed.clear()
                self.watch = StuckJobMonitor(api, self.runtime, self.clock)
                await step(self)

        asyncio.run(whole())


def others_job() -> Json:
    """Return an active Job of another manager."""
    made = active_job()
    return made | {"metadata": made["metadata"] | {"labels": {MANAGED_BY: "other"}}}


@pytest.mark.parametrize("first", [complete_job(), failed_job(), others_job()])
def test_finished_jobs_and_other_managers_jobs_are_not_polled(first: Json) -> None:
    site = Site(first)

    async def step(site: Site) -> None:
        for _ in range(100):
            assert await site.check_runs() == []
            site.clock.advance(60)

    site.run(step)


def test_a_running_job_is_read_once_per_resync_interval_until_it_finishes() -> None:
    """The watch event for its completion may be lost."""
    site = Site(active_job(ready=1), pod(running(), phase="Running"))

    async def step(site: Site) -> None:
        requests = []
        for _ in range(0, 2 * int(JOB_RESYNC_SECONDS) + 5, 5):
            requests += await site.check_runs()
            site.clock.advance(5)
        assert requests == 2 * READ
        assert site.changed == []
        site.show(complete_job())
        site.clock.advance(JOB_RESYNC_SECONDS)
        assert await site.check_runs() == READ
        assert is_finished(site.cached_job() or {})
        site.clock.advance(JOB_RESYNC_SECONDS)
        assert await site.check_runs() == []

    site.run(step)


def test_a_job_deleted_without_a_watch_event_leaves_the_cache_at_the_next_resync() -> None:
    site = Site(active_job(ready=1))

    async def step(site: Site) -> None:
        await site.check_runs()
        site.server.remove(JOBS, "vault", NAME)
        site.clock.advance(JOB_RESYNC_SECONDS)
        assert await site.check_runs() == READ
        assert site.cached_job() is None

    site.run(step)


def test_a_job_that_cannot_pull_its_image_is_terminated_after_two_minutes() -> None:
    """The monitor sets a deadline of one second, and records the reason in an annotation.

    Once the Job has failed, it is not polled again.
    """
    pulling = waiting("ImagePullBackOff", "Back-off pulling image")
    site = Site(active_job(), pod(pulling), events=(event("Failed", PULL, first=10, last=100),))

    async def step(site: Site) -> None:
        site.clock.advance(2)
        assert await site.check_runs() == []
        site.clock.advance(120)
        assert await site.check_runs() == AT_PODS
        site.clock.advance(POD_CHECK_INTERVAL_SECONDS - 1)
        assert await site.check_runs() == []
        site.clock.advance(1)
        assert await site.check_runs() == AT_PODS + ENDED
        cached = site.cached_job() or {}
        assert cached["spec"]["activeDeadlineSeconds"] == 1
        assert cached["metadata"]["annotations"][ENDED_BECAUSE_ANNOTATION].startswith("ImageNotFound: ")
        found = site.server.find(JOBS, "vault", NAME)
        assert found is not None
        assert (
            found["metadata"]["annotations"][ENDED_BECAUSE_ANNOTATION]
            == cached["metadata"]["annotations"][ENDED_BECAUSE_ANNOTATION]
        )
        site.runtime.cache.store_job(site.show(failed_job("DeadlineExceeded")))
        site.clock.advance(JOB_RESYNC_SECONDS)
        assert await site.check_runs() == []

    site.run(step)


@pytest.mark.parametrize("reason", ["ImageNotFound", "PodRefused", "Unschedulable"])
def test_the_reason_why_a_pod_cannot_start_is_reported_within_five_seconds(reason) -> None:
    """The Job is not terminated yet, and the reason is dropped as soon as its pod is ready."""
    no_node = condition("PodScheduled", "Unschedulable", 1) | {"status": "False", "message": "0/1 nodes"}
    unplaced = pod(waiting("ContainerCreating"))
    unplaced["status"] = {"phase": "Pending", "conditions": [no_node]}
    quota = event("FailedCreate", "Error creating: exceeded quota", first=1, last=1)
    quota["involvedObject"] = {"kind": "Job", "name": NAME, "uid": UID, "namespace": "vault"}
    site = {
        "ImageNotFound": lambda: Site(active_job(), pod(waiting("ErrImagePull", PULL))),
        "PodRefused": lambda: Site(job(), events=(quota,)),
        "Unschedulable": lambda: Site(active_job(), unplaced),
    }[reason]()

    async def step(site: Site) -> None:
        site.clock.advance(5)
        assert ENDED[0] not in await site.check_runs()
        assert site.changed == [CLUSTER_UID]
        run = await site.runtime.runs.observe(site.cached_job(), CLUSTER_UID)
        assert run.cannot_start.reason == reason
        assert run.cannot_start.message.startswith(f"cannot start {NAME}: ")
        site.clock.advance(POD_CHECK_INTERVAL_SECONDS)
        await site.check_runs()
        assert site.changed == [CLUSTER_UID], "the same cause is no news"
        run = await site.runtime.runs.observe(site.show(active_job(ready=1)), CLUSTER_UID)
        assert run.cannot_start is None

    site.run(step)


def test_terminating_a_job_that_was_already_deleted_drops_it_from_the_cache() -> None:
    site = Site(active_job(), pod(waiting("ImagePullBackOff")), events=(event("Failed", PULL),))

    async def step(site: Site) -> None:
        site.server.remove(JOBS, "vault", NAME)
        site.clock.advance(200)
        assert await site.check_runs() == AT_PODS + ENDED
        assert site.cached_job() is None

    site.run(step)


@pytest.mark.parametrize("uid", [UID, "another"], ids=["changed", "replaced"])
def test_a_job_that_changes_or_is_replaced_during_the_check_is_not_terminated(uid: str) -> None:
    """Its pod may have started, or another Job may have taken the name."""
    site = Site(active_job(), pod(waiting("ImagePullBackOff")), events=(event("Failed", PULL),))
    started = active_job(ready=1)

    async def change(request: ApiRequest) -> Answer | None:
        if request.method == "PATCH":
            site.server.inject_fault = allow
            site.show(started | {"metadata": started["metadata"] | {"uid": uid}})
        return None

    async def allow(_: ApiRequest) -> Answer | None:
        return None

    async def step(site: Site) -> None:
        site.clock.advance(200)
        site.server.inject_fault = change
        assert await site.check_runs() == AT_PODS + ENDED + READ
        found = site.server.find(JOBS, "vault", NAME)
        assert found is not None
        assert found["metadata"]["uid"] == uid
        assert ENDED_BECAUSE_ANNOTATION not in found["metadata"].get("annotations", {})
        assert found["spec"].get("activeDeadlineSeconds") != 1
        assert site.cached_job() == found

    site.run(step)


def test_a_job_hung_on_a_lost_node_triggers_a_reconcile_of_its_cluster() -> None:
    """Kubernetes itself would wait for the pod for ever."""
    ending = job(condition("FailureTarget", "BackoffLimitExceeded", 300), terminating=1, ready=0)
    site = Site(ending, lost(deleted=360))

    async def step(site: Site) -> None:
        site.clock.advance(419)
        assert await site.check_runs() == []
        site.clock.advance(1)
        site.changed.clear()
        assert await site.check_runs() == AT_PODS
        assert site.changed == [CLUSTER_UID]

    site.run(step)


def test_an_api_error_for_one_job_is_raised_after_the_other_job_was_checked() -> None:
    site = Site(active_job(), events=())

    async def fail(request: ApiRequest) -> Answer | None:
        return (503, failure(503)) if request.resource == "pods" and UID in request.path else None

    async def step(site: Site) -> None:
        second = active_job()
        second["metadata"] |= {"uid": "j-2"}
        site.runtime.cache.store_job(site.show(second, "second"))
        site.server.inject_fault = fail
        site.clock.advance(timedelta(minutes=3).total_seconds())
        with pytest.raises(KubernetesError):
            await site.check_runs()
        assert [each for each in site.server.requests if "controller-uid%3Dj-2" in each.path]

    site.run(step)
