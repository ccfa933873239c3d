"""A run that is interrupted, killed, or past its deadline leaves no visible object."""

from __future__ import annotations

import signal
import time
from collections.abc import Iterator
from typing import Any

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.process import SLOWER, wait_until
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy
from tests.servers.places import BucketPlace, Place, assert_backup, assert_failed, assert_untouched
from tests.servers.program import PART, Running, Site

pytestmark = pytest.mark.servers

#: The first part is with the store by then.
IN_MID_STREAM = PART + (1 << 20)
#: So slow that the rest takes minutes.
SLOWLY = 8 << 10


@pytest.fixture
def proxy(full_openbao: RaftCluster) -> Iterator[TcpProxy]:
    """In front of the one node; it passes the snapshot fast to the named point, and slowly from there."""
    with TcpProxy(full_openbao.addresses[0]) as proxy:
        proxy.set(ByteFault(ByteFaultKind.STALL, IN_MID_STREAM))
        yield proxy


def begin(site: Site, cluster: RaftCluster, proxy: TcpProxy, place: Place, name: str, **job: Any) -> Running:
    """A run that is in mid-upload."""
    before = place.visible()
    site.describe(name, cluster, place.target(site), addresses=[proxy.url])
    run = site.begin_job(site.job(name, **job))
    assert proxy.reached.wait(60)
    proxy.throttle(SLOWLY)
    proxy.release()
    wait_until("an upload is under way", lambda: len(place.leftovers()), equals=1, seconds=10)
    assert place.visible() == before
    return run


def again(proxy: TcpProxy) -> None:
    """Fast to the named point, for the next run."""
    proxy.throttle(None)
    proxy.set(ByteFault(ByteFaultKind.STALL, IN_MID_STREAM))


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_told_to_end_in_mid_upload(
    full_openbao: RaftCluster,
    proxy: TcpProxy,
    site: Site,
    places: dict[str, Place],
    number: signal.Signals,
) -> None:
    """Exit 7 within seconds, reported as Interrupted; nothing is visible and no upload is left."""
    for name, place in places.items():
        again(proxy)
        run = begin(site, full_openbao, proxy, place, name)
        begun = time.monotonic()
        run.signal(number)
        ended = run.wait(20)
        assert time.monotonic() - begun < 20
        assert number.name in assert_failed(ended, 7, "Interrupted")
        assert_untouched(place)


def test_killed_in_mid_upload(
    full_openbao: RaftCluster, proxy: TcpProxy, site: Site, places: dict[str, Place]
) -> None:
    """Nothing is visible; the next run removes what the killed one left, and succeeds."""
    for name, place in places.items():
        again(proxy)
        run = begin(site, full_openbao, proxy, place, name)
        run.kill()
        assert run.wait().result == {}
        assert place.visible() == []
        assert len(place.leftovers()) == 1
        proxy.clear()
        # An upload to a bucket counts as dead only after a day: nobody can see who is at it.
        ended = site.begin_job(site.job(name, dead_after=0.0)).wait()
        assert "removed 1 unfinished uploads" in ended.err
        assert_backup(place, ended)


def test_upload_under_way_is_not_swept(
    full_openbao: RaftCluster, proxy: TcpProxy, site: Site, places: dict[str, Place]
) -> None:
    """A parallel run does not touch the other's upload; both succeed."""
    for name, place in places.items():
        again(proxy)
        slow = begin(site, full_openbao, proxy, place, name)
        site.describe(f"{name}-beside", full_openbao, place.target(site))
        quick = site.begin_job(site.job(f"{name}-beside")).wait()
        assert quick.code == 0, quick.err
        beside = place.visible()
        assert len(place.leftovers()) == 1
        proxy.throttle(None)
        ended = slow.wait()
        assert ended.code == 0, ended.err
        assert sorted({*place.visible()} - {*beside}) == [ended.result["key"], f"{ended.result['key']}.json"]


def test_own_deadline(full_openbao: RaftCluster, proxy: TcpProxy, site: Site, in_bucket: BucketPlace) -> None:
    """A run that exceeds its deadline aborts its upload, and reports DeadlineExceeded."""
    # An empty folder is probed first, and on MinIO that can take a whole request timeout.
    other = "default/late/notes.txt"
    in_bucket.minio.root.put(in_bucket.bucket, other, b"not a backup")
    deadline = 5.0 * SLOWER
    ended = begin(site, full_openbao, proxy, in_bucket, "late", deadline_seconds=deadline).wait(20)
    assert_failed(ended, 7, "DeadlineExceeded")
    assert ended.seconds < deadline + 30
    assert in_bucket.visible() == [other]
    assert in_bucket.leftovers() == []


def test_started_twice(full_openbao: RaftCluster, site: Site, places: dict[str, Place]) -> None:
    """A run whose backup and receipt already exist is done: nothing is written again."""
    for name, place in places.items():
        site.describe(name, full_openbao, place.target(site))
        key = f"default/{name}/2026-11-22T02-00-00Z-0123abcd.snap"
        job = site.job(name, key=key)
        first = site.begin_job(job).wait()
        assert_backup(place, first)
        body, receipt = place.read(key), place.read(f"{key}.json")
        second = site.begin_job(job).wait()
        assert_backup(place, second, tries=0)
        assert (place.read(key), place.read(f"{key}.json")) == (body, receipt)
        assert second.result["sha256"] == first.result["sha256"]
