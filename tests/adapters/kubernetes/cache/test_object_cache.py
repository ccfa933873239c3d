"""The cache has the newest objects, in whatever order their events arrive."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.adapters.kubernetes.cache.updates import LONG, ObservedCache, cluster, job, restore

from bao_backup.core.errors.base import InternalError

Json = dict[str, Any]


def in_any_order(events: list[Json]) -> st.SearchStrategy[list[Json]]:
    """Return a strategy for the events in any order, with some of them repeated."""
    more = st.lists(st.sampled_from(events), max_size=6)
    return more.flatmap(lambda repeated: st.permutations([*events, *repeated]))


# --- clusters ----------------------------------------------------------------------------------


def test_getting_an_unknown_or_deleted_cluster_from_the_cache_raises_an_internal_error() -> None:
    observed = ObservedCache()
    with pytest.raises(InternalError):
        observed.cache.get_cluster("u-1")
    observed.cache.store_cluster(cluster(1))
    observed.cache.remove_cluster(cluster(2))
    with pytest.raises(InternalError):
        observed.cache.get_cluster("u-1")
    assert observed.gone == ["u-1"]


@given(in_any_order([cluster(version) for version in range(8, 13)]))
def test_the_newest_cluster_version_is_kept_whatever_the_order_of_events(events: list[Json]) -> None:
    """Only an event with a newer version is reported as a change."""
    observed = ObservedCache()
    highest, news = 0, 0
    for event in events:
        observed.cache.store_cluster(event)
        news += int(event["metadata"]["resourceVersion"]) > highest
        highest = max(highest, int(event["metadata"]["resourceVersion"]))
    assert observed.clusters() == {"u-1": "12"}
    assert observed.cache.get_cluster("u-1").spec == msgspec.json.encode({"replicas": 12})
    assert (observed.changed, observed.gone) == (["u-1"] * news, [])


@given(in_any_order([cluster(8), cluster(9), cluster(10, "u-2"), cluster(11, "u-2")]), st.integers(0, 4))
def test_late_events_of_a_deleted_cluster_do_not_affect_its_same_named_successor(
    events: list[Json], deleted_at: int
) -> None:
    observed = ObservedCache()
    for number, event in enumerate(events):
        if number == deleted_at:
            observed.cache.remove_cluster(cluster(9))
        observed.cache.store_cluster(event)
    assert observed.clusters() == {"u-2": "11"}
    assert set(observed.gone) <= {"u-1"}


def test_the_cache_reports_neither_our_own_write_nor_its_watch_event_as_a_change() -> None:
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_cluster(cluster(2), own_write=True)
    observed.cache.store_cluster(cluster(2))
    assert observed.changed == ["u-1"]
    observed.cache.store_cluster(cluster(3))
    assert observed.changed == ["u-1", "u-1"]


def test_a_late_response_to_our_write_does_not_revive_a_deleted_cluster() -> None:
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.remove_cluster(cluster(3))
    observed.cache.store_cluster(cluster(2), own_write=True)
    assert observed.clusters() == {}


# --- Jobs --------------------------------------------------------------------------------------


@given(
    in_any_order(
        [job(8), job(9), job(10, done=True), job(11, uid="j-2"), job(12, uid="j-2", done=True, kept=9)]
    ),
    st.integers(0, 5),
)
def test_the_newest_version_of_a_recreated_job_is_kept_whatever_the_order_of_events(
    events: list[Json], deleted_at: int
) -> None:
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    for number, event in enumerate(events):
        if number == deleted_at:
            observed.cache.remove_job(job(10))
        observed.cache.store_job(event)
    (found,) = observed.cache.jobs.for_cluster("vault", "bao")
    assert (found["metadata"]["uid"], found["metadata"]["resourceVersion"]) == ("j-2", "12")
    assert observed.cache.jobs.get("vault", "bao", "backup-bao-1") == found


def test_a_job_event_is_reported_as_a_change_of_the_jobs_cluster() -> None:
    """This also holds for Jobs of another manager, or of an earlier cluster with the same name.

    Our own writes are not reported.
    """
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_cluster(cluster(2, "u-9", LONG))
    observed.changed.clear()
    observed.cache.store_job(job(3))
    observed.cache.store_job(job(4, "other", "j-2", of=""))
    observed.cache.store_job(job(5, "long", "j-3", of="", of_name=LONG))
    observed.cache.store_job(job(6, "older", "j-4", of="u-0"))
    observed.cache.store_job(job(7, "mine", "j-5"), own_write=True)
    assert observed.changed == ["u-1", "u-1", "u-9", "u-1"]
    observed.cache.remove_job(job(8, "other", "j-2", of=""))
    assert observed.changed[4:] == ["u-1"]
    names = {each["metadata"]["name"] for each in observed.cache.jobs.for_cluster("vault", "bao")}
    assert names == {"backup-bao-1", "older", "mine"}
    assert [each["metadata"]["name"] for each in observed.cache.jobs.for_cluster("vault", LONG)] == ["long"]


def test_a_cached_job_drops_its_pod_template_once_its_outcome_is_recorded() -> None:
    """This keeps the cache small. Unrecorded Jobs and those of other managers keep their template."""
    observed = ObservedCache()
    observed.cache.store_job(job(1))
    (under_way,) = observed.cache.jobs.all()
    assert "managedFields" not in under_way["metadata"]
    assert under_way["spec"] == job(1)["spec"]
    observed.cache.store_job(job(2, done=True, kept=600))
    (not_recorded,) = observed.cache.jobs.all()
    assert "template" in not_recorded["spec"], "somebody else may have set a time to live"
    observed.cache.store_job(job(3, done=True, kept=86400, recorded=True))
    (forgotten,) = observed.cache.jobs.all()
    assert forgotten["spec"] == {"ttlSecondsAfterFinished": 86400}
    assert len(msgspec.json.encode(forgotten)) < 500
    observed.cache.store_job(job(4, done=True, kept=0, of=""))
    (of_others,) = observed.cache.jobs.all()
    assert of_others["spec"] == job(4, kept=0)["spec"]


def test_a_lower_resource_version_replaces_the_cached_cluster_only_if_it_is_forced() -> None:
    """Forcing is needed because resource versions are lower after a restore of etcd."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1000))
    observed.cache.store_cluster(cluster(50))
    assert observed.cache.get_cluster("u-1").resource_version == "1000"
    observed.cache.store_cluster(cluster(50), force=True)
    assert observed.cache.get_cluster("u-1").resource_version == "50"


# --- restores ----------------------------------------------------------------------------------


@given(
    in_any_order(
        [restore(8), restore(9, "Validating"), restore(10, "Running"), restore(11, "Failed"), cluster(3)]
    )
)
def test_a_finished_restore_does_not_block_its_cluster_whatever_the_order_of_events(
    events: list[Json],
) -> None:
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(2))
    for event in events:
        (observed.cache.store_restore if "cluster" in event["spec"] else observed.cache.store_cluster)(event)
    assert observed.restore() == ""


@pytest.mark.parametrize("phase", [None, "Pending", "Validating", "Running", "Unknown", "Later"])
@pytest.mark.parametrize("end", ["Completed", "Failed", "deleted"])
def test_the_cache_reports_a_cluster_as_changed_when_its_restore_appears_or_ends(
    phase: str | None, end: str
) -> None:
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.changed.clear()
    observed.cache.store_restore(restore(2, phase))
    assert (observed.restore(), observed.changed) == ("back", ["u-1"])
    observed.cache.store_restore(restore(3, phase, more="x"))
    assert observed.changed == ["u-1"]
    if end == "deleted":
        observed.cache.remove_restore(restore(4, phase))
    else:
        observed.cache.store_restore(restore(4, end))
    assert (observed.restore(), observed.changed) == ("", ["u-1", "u-1"])


@pytest.mark.parametrize(("phase", "name"), [(None, ""), ("Validating", ""), ("Running", "back")])
def test_a_restore_that_is_being_deleted_blocks_its_cluster_only_if_it_is_running(
    phase: str | None, name: str
) -> None:
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2, phase))
    observed.changed.clear()
    leaving = restore(3, phase)
    leaving["metadata"]["deletionTimestamp"] = "2026-11-26T02:00:00Z"
    observed.cache.store_restore(leaving)
    assert (observed.restore(), observed.changed) == (name, [] if name else ["u-1"])


def test_an_unfinished_restore_blocks_only_the_cluster_that_it_names() -> None:
    """If two restores name the cluster, it stays blocked after one of them has completed."""
    observed = ObservedCache()
    for uid, name in (("u-1", "bao"), ("u-2", "other")):
        observed.cache.store_cluster(cluster(1, uid, name))
    observed.cache.store_restore(restore(2, name="b", uid="r-1"))
    observed.cache.store_restore(restore(3, name="a", uid="r-2"))
    observed.cache.store_restore(restore(4, name="c", uid="r-3", cluster="nowhere"))
    observed.cache.store_restore(restore(5, name="d", uid="r-4", cluster=["bao"]))
    assert (observed.restore("u-1"), observed.restore("u-2")) == ("a", "")
    observed.cache.store_restore(restore(6, "Completed", name="a", uid="r-2"))
    assert observed.restore("u-1") == "b"


def test_a_late_deletion_event_of_a_replaced_restore_does_not_unblock_the_cluster() -> None:
    """A new restore with the same name is unfinished, so the cluster must still wait."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2, "Running", uid="r-1"))
    observed.cache.store_restore(restore(5, uid="r-2"))
    observed.cache.remove_restore(restore(4, "Running", uid="r-1"))
    assert observed.restore() == "back"
