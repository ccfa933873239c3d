"""With a CRD that prunes the status, saved state and triggers survive refusals by policies and Roles."""

import json
from dataclasses import replace as changed_request

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.api.in_memory import with_api
from tests.adapters.kubernetes.job_outcome.jobs import START
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.adapters.kubernetes.runtime.site import NAME, NAMESPACE, OUR_LOCK, UNDER_WAY, Site, cluster
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import JOBS, LEASES
from bao_backup.adapters.kubernetes.api.objects import STATE_ANNOTATION, TRIGGER_ANNOTATION
from bao_backup.adapters.kubernetes.api.status_patch import encode_saved_state
from bao_backup.adapters.kubernetes.cache.reader import find_cluster, list_clusters
from bao_backup.adapters.kubernetes.cache.state_lease import state_lease_name
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError
from bao_backup.flows.manager.reconcile import reconcile

KEPT = ("lastAttemptTime", "consecutiveFailures")
LATER = replace(UNDER_WAY, last_attempt_time=START, successful_backups=2)


def foreign(site, *, document=0, leases=0):
    """Simulate a foreign CRD, which prunes `status.backup`, and return the site.

    `document` is the status code for patches of the document itself, and `leases` for all requests about
    Leases. With 0, they succeed.
    """

    async def inject_fault(request):
        if request.resource == "leases" and leases:
            return leases, failure(leases)
        if (request.method, request.resource) != ("PATCH", "openbaoclusters"):
            return None
        if not request.subresource:
            return (document, failure(document)) if document else None
        body = request.json()
        if "backup" in body["status"]:
            body["status"]["backup"] = {k: v for k, v in body["status"]["backup"].items() if k in KEPT}
        return site.server._answer(changed_request(request, body=json.dumps(body).encode()))

    site.server.inject_fault = inject_fault
    return site


def annotate(site, annotations):
    """Replace the document's annotations."""
    site.put({"metadata": {"annotations": annotations}})


def save(site, status, lock=None):
    """Save the status with a newly started manager."""

    async def work(site):
        assert await site.runtime.save(site.uid, await site.version(), status, lock)

    site.run(work)


def seen(site):
    """Return the status as read by a new manager, by `find_cluster` and by `list_clusters`."""
    found = []

    async def work(site):
        found.append((await site.see()).status)

    async def read(api):
        clusters = [await find_cluster(api, NAMESPACE, NAME), *await list_clusters(api, NAMESPACE)]
        found.extend(each.read_status() for each in clusters)

    site.server.put(
        site.runtime.cache.get_cluster(site.uid).kind,
        site.there() | {"metadata": site.there()["metadata"] | {"creationTimestamp": "2026-01-01T00:00:00Z"}},
    )
    site.run(work)
    with_api(site.server, read)
    return found


@pytest.mark.parametrize(
    "refusals",
    [{}, {"document": 422}, {"document": 403}, {"document": 500}, {"leases": 403}],
    ids=["nothing", "a policy", "a policy that forbids", "a webhook that is down", "an older Role"],
)
def test_a_pruned_status_survives_if_either_the_annotation_or_the_lease_is_writable(refusals):
    """If another program's CRD drops status fields, the manager saves them in an annotation and a Lease.

    A stale annotation is ignored.
    """
    site = foreign(Site(), **refusals)
    annotate(site, {STATE_ANNOTATION: encode_saved_state(site.uid, BackupStatus(successful_backups=1))})
    save(site, UNDER_WAY)
    save(site, LATER)
    assert seen(site) == [LATER] * 3


def test_a_state_annotation_written_after_the_lease_wins_over_the_lease():
    """Both hold the saved backup status, but an earlier release writes only the annotation.

    This therefore happens after a rollback and a new upgrade.
    """
    site = foreign(Site())
    save(site, UNDER_WAY)
    annotate(site, {STATE_ANNOTATION: encode_saved_state(site.uid, LATER)})
    assert seen(site) == [LATER] * 3


@pytest.mark.parametrize("annotations", [{}, {STATE_ANNOTATION: encode_saved_state("another", UNDER_WAY)}])
def test_the_saved_state_is_read_from_the_lease_after_the_annotation_was_replaced(annotations):
    """`kubectl replace` drops the annotation, or brings in another cluster's."""
    site = foreign(Site())
    save(site, LATER)
    annotate(site, annotations)
    assert seen(site) == [LATER] * 3


def test_a_deleted_state_lease_is_recreated_by_the_next_save():
    """The Lease holds the backup status if the installed CRD drops some of its fields."""
    site = foreign(Site(), document=422)

    async def work(site):
        for status in (UNDER_WAY, LATER):
            site.server.remove(LEASES, NAMESPACE, state_lease_name(site.uid))
            assert await site.runtime.save(site.uid, await site.version(), status, None)

    site.run(work)
    assert seen(site) == [LATER] * 3


def test_with_our_crd_saving_a_status_creates_neither_a_lease_nor_an_annotation():
    """Our CRD's status has all the fields."""
    site = Site()
    save(site, LATER)
    assert (site.server.all(LEASES), site.there()["metadata"].get("annotations")) == ([], None)


def test_a_save_refused_for_both_annotation_and_lease_leaves_no_lock_and_records_an_event():
    """The CRD drops status fields, and neither of the two other places for the status can be written.

    A lock without a Job would also block the OpenBao operator.
    """
    site = foreign(Site(), document=422, leases=403)
    with pytest.raises(KubernetesDeniedError):
        save(site, UNDER_WAY, OUR_LOCK)
    assert "operationLock" not in site.there()["status"]
    assert [(each.reason, "leases" in each.message) for each in site.recorded_events] == [
        ("KubernetesDenied", True)
    ]


def test_a_command_denied_the_state_lease_fails_with_a_hint_instead_of_an_old_status():
    """The hint names the missing permission."""
    site = foreign(Site(), document=422)
    save(site, replace(LATER, last_attempt_time=START.replace(year=2020)))
    foreign(site, leases=403)
    with pytest.raises(KubernetesDeniedError, match="part of the status is stored in a Lease") as raised:
        with_api(site.server, lambda api: find_cluster(api, NAMESPACE, NAME))
    assert "grant get and list on leases" in raised.value.hint


@pytest.mark.parametrize(("code", "attempts"), [(422, 1), (500, 3)])
def test_a_trigger_that_cannot_be_cleared_starts_one_backup_and_is_reported_once(code, attempts):
    """The manager stops trying to clear the trigger after one refusal, or after three server errors."""
    site = foreign(Site(cluster()), document=code)
    annotate(site, {TRIGGER_ANNOTATION: "please"})

    async def work(site):
        failures = 0
        for _ in range(6):
            try:
                await reconcile(site.runtime, HandClock(START), site.uid)
            except KubernetesError:
                failures += 1
        assert failures == attempts - 1

    site.run(work)
    assert len(site.server.all(JOBS)) == 1
    assert [each.reason for each in site.recorded_events].count("TriggerNotCleared") == 1
    assert site.server.request_summaries("PATCH").count(("PATCH", "openbaoclusters")) == 1 + attempts, (
        "and one memory"
    )


@pytest.mark.parametrize("code", [422, 0])
def test_each_new_trigger_value_of_either_api_group_is_accepted_exactly_once(code):
    """This holds whether or not the annotations can be cleared, and with a new manager after each change."""
    site, second = foreign(Site(cluster()), document=code), "kubebao.org/trigger-backup"
    clock = HandClock(START)

    async def work(site):
        for _ in range(8):
            await reconcile(site.runtime, clock, site.uid)
            cached = site.runtime.cache.get_cluster(site.uid)
            ended = replace(cached.read_status(), attempt=None)
            assert await site.runtime.save(site.uid, cached.resource_version, ended, None)
            for job in site.server.all(JOBS):
                site.runtime.cache.remove_job(job)
                site.server.remove(JOBS, NAMESPACE, job["metadata"]["name"])

    for change in (
        {TRIGGER_ANNOTATION: "a"},
        {second: "b"},
        {second: "c\nd"},
        {TRIGGER_ANNOTATION: "e", second: "f"},
        {},
    ):
        annotate(site, site.there()["metadata"].get("annotations", {}) | change)
        site.recorded_events.clear()
        site.run(work)
        accepted = [
            each.message for each in site.recorded_events if each.reason == "BackupManualTriggerAccepted"
        ]
        assert accepted == [f"requested by {value!r}" for value in change.values()]
