"""The cache has the newest objects, in whatever order their events arrive."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.adapters.kubernetes.cache.updates import LONG, ObservedCache, cluster, job, restore

from bao_backup.core.errors.base import InternalError

Json = dict[str, Any]


def in_any_order(events: list[Json]) -> st.SearchStrategy[list[Json]]:
    """All events in any order, some of them several times."""
    more = st.lists(st.sampled_from(events), max_size=6)
    return more.flatmap(lambda repeated: st.permutations([*events, *repeated]))


# --- clusters ----------------------------------------------------------------------------------


def test_an_unknown_cluster_is_a_defect() -> None:
    """Asking for an unknown uid is an internal error."""
    observed = ObservedCache()
    with pytest.raises(InternalError):
        observed.cache.get_cluster("u-1")
    observed.cache.store_cluster(cluster(1))
    observed.cache.remove_cluster(cluster(2))
    with pytest.raises(InternalError):
        observed.cache.get_cluster("u-1")
    assert observed.gone == ["u-1"]


@given(in_any_order([cluster(version) for version in range(8, 13)]))
def test_the_newest_cluster_is_known(events: list[Json]) -> None:
    """The newest version stays, whatever the order of events. Only real changes are reported."""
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
def test_a_cluster_that_was_made_anew_is_the_new_one(events: list[Json], deleted_at: int) -> None:
    """Late events of a deleted cluster do not affect the new one with the same name."""
    observed = ObservedCache()
    for number, event in enumerate(events):
        if number == deleted_at:
            observed.cache.remove_cluster(cluster(9))
        observed.cache.store_cluster(event)
    assert observed.clusters() == {"u-2": "11"}
    assert set(observed.gone) <= {"u-1"}


def test_nobody_is_told_of_our_own_writes() -> None:
    """Nor of the event that repeats them."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_cluster(cluster(2), own_write=True)
    observed.cache.store_cluster(cluster(2))
    assert observed.changed == ["u-1"]
    observed.cache.store_cluster(cluster(3))
    assert observed.changed == ["u-1", "u-1"]


def test_a_late_answer_does_not_revive_what_is_gone() -> None:
    """The object was deleted before the answer to our patch arrived."""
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
def test_the_newest_job_is_known(events: list[Json], deleted_at: int) -> None:
    """The newest Job stays, even if it was deleted and created again."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    for number, event in enumerate(events):
        if number == deleted_at:
            observed.cache.remove_job(job(10))
        observed.cache.store_job(event)
    (found,) = observed.cache.jobs.for_cluster("vault", "bao")
    assert (found["metadata"]["uid"], found["metadata"]["resourceVersion"]) == ("j-2", "12")
    assert observed.cache.jobs.get("vault", "bao", "backup-bao-1") == found


def test_jobs_are_news_for_their_cluster() -> None:
    """Ours by the cluster's uid; another manager's, and of an earlier cluster of the name, by the label."""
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


def test_jobs_are_kept_small() -> None:
    """Of a Job whose end is in the status, little more than the name is kept."""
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


def test_what_was_asked_for_just_now_counts_whatever_its_version() -> None:
    """After a restore of the API server's own data, versions are lower. Late events are still ignored."""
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
def test_a_restore_that_is_over_blocks_nothing(events: list[Json]) -> None:
    """Late events of a finished restore have no effect."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(2))
    for event in events:
        (observed.cache.store_restore if "cluster" in event["spec"] else observed.cache.store_cluster)(event)
    assert observed.restore() == ""


@pytest.mark.parametrize("phase", [None, "Pending", "Validating", "Running", "Unknown", "Later"])
@pytest.mark.parametrize("end", ["Completed", "Failed", "deleted"])
def test_an_unfinished_restore_is_news_twice(phase: str | None, end: str) -> None:
    """A restore is reported when it appears, and when it ends."""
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
def test_a_restore_that_is_kept_while_it_is_deleted(phase: str | None, name: str) -> None:
    """A restore that is deleted before it begins blocks nothing. Later it blocks until its end."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2, phase))
    observed.changed.clear()
    leaving = restore(3, phase)
    leaving["metadata"]["deletionTimestamp"] = "2026-11-26T02:00:00Z"
    observed.cache.store_restore(leaving)
    assert (observed.restore(), observed.changed) == (name, [] if name else ["u-1"])


def test_restores_of_several_and_of_none() -> None:
    """Each blocks its own cluster; a wrong document, or one of a cluster that is not there, none."""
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


def test_a_restore_that_was_made_anew_blocks() -> None:
    """A late event of the old restore does not unblock the cluster."""
    observed = ObservedCache()
    observed.cache.store_cluster(cluster(1))
    observed.cache.store_restore(restore(2, "Running", uid="r-1"))
    observed.cache.store_restore(restore(5, uid="r-2"))
    observed.cache.remove_restore(restore(4, "Running", uid="r-1"))
    assert observed.restore() == "back"
