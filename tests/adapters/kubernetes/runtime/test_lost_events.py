"""A new leader writes the Events that a status implies, once. tests/cluster/operator covers crashes."""

from datetime import timedelta

from tests.adapters.kubernetes.api.in_memory import with_api
from tests.adapters.kubernetes.job_outcome.jobs import START
from tests.adapters.kubernetes.runtime.site import NAME, NAMESPACE, Site

from bao_backup.adapters.kubernetes.api.client import EVENTS, RESTORES
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.runtime.events import MAX_BACKFILL_AGE, EventBackfill

AT = f"{START:%Y-%m-%dT%H:%M:%SZ}"
BACKUP = {
    "observedGeneration": 1,
    "lastFailureTime": AT,
    "lastFailureReason": "StorageFull",
    "lastFailureMessage": "no room",
    "restoreTest": {
        "last": {"name": "drill-1", "finishedAt": AT, "outcome": "Passed", "message": "it works"}
    },
}
RESTORE = {"phase": "Failed", "completionTime": AT, "reason": "OtherKeys", "message": "they were changed"}


def lead(site, after):
    """Backfill Events as a new leader that starts `after` the recorded outcomes. Return all Events."""

    async def work(api):
        cache, errors = ObjectCache(lambda _: None, lambda _: None), []
        await cache.relist(api, [NAMESPACE])
        await EventBackfill(cache, START + after).run(api, [NAMESPACE], errors.append)
        assert errors == []

    with_api(site.server, work)
    return sorted((each["type"], each["reason"], each["message"]) for each in site.server.all(EVENTS))


def test_a_new_leader_backfills_events_for_recent_outcomes_once_and_not_for_old_ones():
    """The Events of older outcomes have expired, so the leader does not even list Events for them."""
    site = Site(status={"backup": BACKUP})
    restore = {
        "metadata": {"namespace": NAMESPACE, "name": "r"},
        "spec": {"cluster": NAME},
        "status": RESTORE,
    }
    site.server.put(RESTORES, restore)
    assert lead(site, MAX_BACKFILL_AGE) == []
    assert ("GET", "events") not in site.server.request_summaries()
    for minutes in (1, 2):
        assert lead(site, timedelta(minutes=minutes)) == [
            ("Normal", "DrillCompleted", "it works"),
            ("Warning", "BackupFailed", "StorageFull: no room"),
            ("Warning", "RestoreFailed", "OtherKeys: they were changed"),
        ]
