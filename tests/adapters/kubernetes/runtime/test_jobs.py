"""Backup runs on Kubernetes from start to deletion, with injected faults."""

import pytest
from tests.adapters.kubernetes.api.in_memory import Answer
from tests.adapters.kubernetes.job_outcome.jobs import KEY, at, complete_job, message, pod, result, terminated
from tests.adapters.kubernetes.runtime.site import NAMESPACE, RUN, THE_RUN, Site, cluster
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import JOBS, PODS
from bao_backup.adapters.kubernetes.runtime.counters import RunCounts
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.reconcile.backup.observed import DeleteRun, RunState
from bao_backup.core.run.outcome import RetentionOutcome


@pytest.mark.parametrize(
    ("code", "reason"), [(403, "KubernetesDenied"), (422, "KubernetesRefused"), (400, "KubernetesRefused")]
)
@pytest.mark.parametrize("resource", ["jobs", "serviceaccounts", "networkpolicies"])
def test_a_refusal_to_create_a_backups_job_or_its_prerequisites_fails_the_run(
    resource: str, code: int, reason: str
) -> None:
    """The API server refuses to create a backup's Job, ServiceAccount or NetworkPolicy.

    The refusal is the run's result. The failure is counted when the run is deleted.
    """

    async def work(site: Site) -> None:
        site.failing("POST", resource, code)
        await site.runtime.start(site.uid, THE_RUN)
        (run,) = (await site.see()).runs
        assert (run.name, run.state, run.is_managed) == (RUN, RunState.FINISHED, True)
        assert run.result is not None
        assert (run.result.reason, run.result.exit_code, run.result.key) == (reason, 1, KEY)
        assert site.changed == [site.uid]
        await site.runtime.delete_run(site.uid, DeleteRun(name=RUN))
        assert (await site.see()).runs == ()
        assert site.runtime.counts == {site.uid: RunCounts(failed=1)}

    Site().run(work)


@pytest.mark.parametrize("code", [429, 500, 503])
def test_a_transient_api_error_creating_a_backup_job_raises_and_the_next_start_succeeds(code: int) -> None:
    async def work(site: Site) -> None:
        site.failing("POST", "jobs", code)
        with pytest.raises(KubernetesError):
            await site.runtime.start(site.uid, THE_RUN)
        seen = await site.see()
        assert seen.runs == ()
        assert seen.start_error is not None
        assert (seen.start_error.reason, seen.terminating) == ("KubernetesFailed", False)
        site.well()
        await site.runtime.start(site.uid, THE_RUN)
        assert (await site.see()).start_error is None
        (run,) = (await site.see()).runs
        assert (run.name, run.state) == (RUN, RunState.UNFINISHED)

    Site().run(work)


def test_a_start_in_a_terminating_namespace_fails_and_marks_it_as_terminating() -> None:
    """The API server names this cause when it refuses the backup's Job.

    The runtime reports it, since the manager should start no further run there.
    """

    async def terminating(request: ApiRequest) -> Answer | None:
        causes = [{"reason": "NamespaceTerminating", "message": f"namespace {NAMESPACE} is being terminated"}]
        answer = failure(403) | {"details": {"causes": causes}}
        return (403, answer) if (request.method, request.resource) == ("POST", "jobs") else None

    async def work(site: Site) -> None:
        site.server.inject_fault = terminating
        await site.runtime.start(site.uid, THE_RUN)
        seen = await site.see()
        assert seen.terminating
        result = seen.runs[0].result
        assert result is not None
        assert result.reason == "NamespaceTerminating"

    Site().run(work)


def test_starting_a_run_whose_job_exists_but_is_not_cached_adopts_the_job() -> None:
    """A manager may have created the Job just before it crashed."""

    async def work(site: Site) -> None:
        site.put_job(complete_job())
        await site.runtime.start(site.uid, THE_RUN)
        (run,) = (await site.see()).runs
        assert (run.name, run.state) == (RUN, RunState.FINISHED)
        assert site.changed == [site.uid]

    Site().run(work)


def test_starting_a_run_of_an_invalid_document_names_the_field_and_creates_nothing() -> None:
    async def work(site: Site) -> None:
        with pytest.raises(DocumentError) as caught:
            await site.runtime.start(site.uid, THE_RUN)
        assert [each.path for each in caught.value.problems] == ["spec.backup.historyLimit"]
        assert site.server.request_summaries("POST") == []

    Site(cluster(historyLimit=-1)).run(work)


def test_a_finished_runs_pods_are_read_once_and_the_run_is_counted_once_on_deletion() -> None:
    site = Site()
    reported = result()
    reported = type(reported)(
        **{name: getattr(reported, name) for name in reported.__struct_fields__}
        | {"retention": RetentionOutcome(kept=2, dropped=("a", "b"), more_dropped=3)}
    )
    site.put_job(complete_job())
    ended = pod(terminated(0, message=message(reported)), phase="Succeeded")
    ended["metadata"] |= {"labels": {"batch.kubernetes.io/controller-uid": RUN}}
    ended["metadata"]["ownerReferences"][0] |= {"uid": RUN}
    site.server.put(PODS, ended)

    async def work(site: Site) -> None:
        for _ in range(3):
            (run,) = (await site.see()).runs
            assert run.result == reported
        assert site.server.request_summaries("GET").count(("GET", "pods")) == 1
        await site.runtime.delete_run(site.uid, DeleteRun(name=RUN))
        assert (await site.see()).runs == ()
        assert site.runtime.counts == {site.uid: RunCounts(succeeded=1, dropped=5)}
        await site.runtime.delete_run(site.uid, DeleteRun(name=RUN))
        assert site.runtime.counts[site.uid].succeeded == 1

    site.run(work)


@pytest.mark.parametrize(("limit", "kept"), [(0, 0), (2, 2), (5, 5), (100, 6)])
def test_only_the_newest_jobs_within_the_history_limit_get_a_nonzero_ttl(limit: int, kept: int) -> None:
    """The other Jobs get a TTL of zero, so that Kubernetes deletes them at once."""
    site = Site(cluster(historyLimit=limit))
    names = [f"backup-prod-{number}" for number in range(6)]
    for number, name in enumerate(names):
        done = complete_job()
        done["status"]["conditions"][-1]["lastTransitionTime"] = at(number)
        done["status"]["conditions"][0]["lastTransitionTime"] = at(0)
        site.put_job(done, name)

    async def work(site: Site) -> None:
        await site.see()
        for name in names:
            await site.runtime.delete_run(site.uid, DeleteRun(name=name))
        lives = {}
        for name in names:
            found = site.server.find(JOBS, NAMESPACE, name)
            assert found is not None
            lives[name] = found["spec"]["ttlSecondsAfterFinished"]
        assert [name for name, seconds in lives.items() if seconds] == names[6 - kept :]

    site.run(work)
