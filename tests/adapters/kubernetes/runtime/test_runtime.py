"""The Kubernetes runtime for backups, with faults injected between it and the API server."""

from typing import Any

import pytest
from tests.adapters.kubernetes.job_outcome.jobs import at
from tests.adapters.kubernetes.runtime.site import (
    NAME,
    NAMESPACE,
    OUR_LOCK,
    RUN,
    STATUS,
    UNDER_WAY,
    Site,
    cluster,
)

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, EVENTS
from bao_backup.adapters.kubernetes.api.objects import TRIGGER_ANNOTATION
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.reconcile.backup.observed import ClearTrigger, RecordEvent

# --- save --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "lock",
    [
        {"operation": "Upgrade", "holder": "openbaocluster/upgrade", "acquiredAt": at(0)},
        {
            "operation": "Restore",
            "holder": "x",
            "acquiredAt": "2026-11-22T02:00:00.123456+01:00",
            "more": {"a": 1},
        },
        {"operation": "Backup", "holder": "another/backup", "message": RUN, "renewedAt": at(5)},
        {"holder": 5},
        "locked",
    ],
)
def test_saving_a_status_leaves_another_holders_lock_unchanged_whatever_its_format(lock: Any) -> None:
    site = Site(status={"operationLock": lock, "phase": "Running"})

    async def work(site: Site) -> None:
        for status in (STATUS, BackupStatus()):
            seen, version = await site.runtime.observe(site.uid)
            assert await site.runtime.save(site.uid, version, status, seen.lock)
        assert site.there()["status"]["operationLock"] == lock
        assert site.there()["status"]["phase"] == "Running"
        patches = [each for each in site.server.requests if each.method == "PATCH"]
        assert len(patches) == 2
        assert not [each for each in patches if b"operationLock" in each.body]

    site.run(work)


def test_saving_an_unchanged_status_sends_no_request() -> None:
    async def work(site: Site) -> None:
        assert await site.runtime.save(site.uid, await site.version(), STATUS, OUR_LOCK)
        before = len(site.server.requests)
        assert await site.runtime.save(site.uid, await site.version(), STATUS, OUR_LOCK)
        assert len(site.server.requests) == before
        assert site.changed == []

    Site().run(work)


def test_saving_a_status_over_an_unseen_change_is_refused_and_refreshes_the_cache() -> None:
    async def work(site: Site) -> None:
        version = await site.version()
        site.put(cluster(schedule="0 3 * * *"), {"operationLock": {"operation": "Upgrade", "holder": "x"}})
        assert not await site.runtime.save(site.uid, version, STATUS, OUR_LOCK)
        seen = await site.see()
        assert seen.document is not None
        assert seen.document.spec.backup is not None
        assert seen.document.spec.backup.schedule == "0 3 * * *"
        assert seen.lock is not None
        assert seen.lock.holder == "x"
        assert "backup" not in site.there()["status"]

    Site().run(work)


def test_saving_the_status_of_a_cluster_deleted_unseen_fails_and_forgets_the_cluster() -> None:
    """No watch event announced the deletion."""

    async def work(site: Site) -> None:
        version = await site.version()
        site.server.remove(CLUSTERS, NAMESPACE, NAME)
        assert not await site.runtime.save(site.uid, version, STATUS, OUR_LOCK)
        assert site.gone == [site.uid]
        with pytest.raises(InternalError):
            await site.see()

    Site().run(work)


def test_a_failed_save_of_a_new_attempt_leaves_run_capacity_for_another_cluster() -> None:
    """The API server responds with 503 and stores nothing. Only one run at a time is allowed."""

    async def work(site: Site) -> None:
        site.failing("PATCH", "openbaoclusters", 503)
        with pytest.raises(KubernetesError):
            await site.runtime.save(site.uid, await site.version(), UNDER_WAY, OUR_LOCK)
        site.well()
        other = cluster()
        other["metadata"] |= {"name": "other", "uid": "u-2", "resourceVersion": "900"}
        site.runtime.cache.store_cluster(other)
        assert (await site.runtime.observe("u-2"))[0].has_capacity

    Site(most_runs=1).run(work)


# --- triggers and events -----------------------------------------------------------------------


def test_a_trigger_that_changed_meanwhile_is_not_cleared_and_is_then_observed() -> None:
    """The trigger is the annotation that requests a backup. Its new value is seen without a watch event."""
    document = cluster()
    document["metadata"]["annotations"] = {TRIGGER_ANNOTATION: "first"}
    newer = cluster()
    newer["metadata"]["annotations"] = {TRIGGER_ANNOTATION: "second"}

    async def work(site: Site) -> None:
        site.put(newer)
        await site.runtime.clear_trigger(site.uid, ClearTrigger(value="first"))
        assert site.there()["metadata"]["annotations"] == {TRIGGER_ANNOTATION: "second"}
        assert (await site.see()).trigger == "second"

    Site(document).run(work)


def test_an_event_that_the_api_refuses_is_still_logged_and_followed_by_a_warning() -> None:
    """The next Event is written normally, with its message truncated to at most 1,024 characters."""

    async def work(site: Site) -> None:
        site.failing("POST", "events", 403)
        event = RecordEvent(reason="BackupStarted", message="it began")
        await site.runtime.record_event(site.uid, event)
        assert site.recorded_events[0] == event
        assert (site.recorded_events[1].reason, site.recorded_events[1].warning) == ("EventNotWritten", True)
        site.well()
        await site.runtime.record_event(
            site.uid, RecordEvent(reason="BackupFailed", message="x" * 5000, warning=True)
        )
        (written,) = [each for each in site.server.requests if each.resource == EVENTS[1]][1:]
        body = written.json()
        assert (body["type"], body["reason"], body["involvedObject"]["uid"]) == (
            "Warning",
            "BackupFailed",
            site.uid,
        )
        assert len(body["message"]) <= 1024

    Site().run(work)
