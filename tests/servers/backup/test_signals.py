"""A run that is interrupted, killed, or past its deadline leaves no visible object."""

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

#: At this offset of the stream, the first part has reached the store.
IN_MID_STREAM = PART + (1 << 20)
#: Bytes per second, so slow that the rest of the stream takes minutes.
SLOWLY = 8 << 10


@pytest.fixture
def proxy(full_openbao: RaftCluster) -> Iterator[TcpProxy]:
    """A proxy in front of the single node that stalls the snapshot at `IN_MID_STREAM`."""
    with TcpProxy(full_openbao.addresses[0]) as proxy:
        proxy.set(ByteFault(ByteFaultKind.STALL, IN_MID_STREAM))
        yield proxy


def begin(site: Site, cluster: RaftCluster, proxy: TcpProxy, place: Place, name: str, **job: Any) -> Running:
    """Start a backup, and return it once it is in mid-upload with a throttled stream."""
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
    """Reset the proxy, so that the next run streams at full speed up to `IN_MID_STREAM`."""
    proxy.throttle(None)
    proxy.set(ByteFault(ByteFaultKind.STALL, IN_MID_STREAM))


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_sigterm_or_sigint_during_a_backups_upload_exits_7_and_aborts_the_upload(
    full_openbao: RaftCluster,
    proxy: TcpProxy,
    site: Site,
    places: dict[str, Place],
    number: signal.Signals,
) -> None:
    for name, place in places.items():
        again(proxy)
        run = begin(site, full_openbao, proxy, place, name)
        begun = time.monotonic()
        run.signal(number)
        ended = run.wait(20)
        assert time.monotonic() - begun < 20
        assert number.name in assert_failed(ended, 7, "Interrupted")
        assert_untouched(place)


def test_sigkill_mid_upload_leaves_only_an_unfinished_upload_that_a_later_run_removes(
    full_openbao: RaftCluster, proxy: TcpProxy, site: Site, places: dict[str, Place]
) -> None:
    """Both runs are backups. The later one treats an unfinished upload of any age as abandoned."""
    for name, place in places.items():
        again(proxy)
        run = begin(site, full_openbao, proxy, place, name)
        run.kill()
        assert run.wait().result == {}
        assert place.visible() == []
        assert len(place.leftovers()) == 1
        proxy.clear()
        # By default an upload to a bucket counts as dead only after a day, because the store does not show
        # whether its writer is still alive.
        ended = site.begin_job(site.job(name, dead_after=0.0)).wait()
        assert "removed 1 unfinished uploads" in ended.err
        assert_backup(place, ended)


def test_a_parallel_backup_leaves_an_upload_in_progress_alone_and_both_succeed(
    full_openbao: RaftCluster, proxy: TcpProxy, site: Site, places: dict[str, Place]
) -> None:
    """Both runs back up the same cluster, because a run removes dead uploads only in its own folder."""
    for name, place in places.items():
        again(proxy)
        slow = begin(site, full_openbao, proxy, place, name)
        site.describe(name, full_openbao, place.target(site))
        quick = site.begin_job(site.job(name)).wait()
        assert quick.code == 0, quick.err
        beside = place.visible()
        assert len(place.leftovers()) == 1
        proxy.throttle(None)
        ended = slow.wait()
        assert ended.code == 0, ended.err
        assert sorted({*place.visible()} - {*beside}) == [ended.result["key"], f"{ended.result['key']}.json"]


def test_a_backup_past_its_deadline_exits_7_and_aborts_its_upload(
    full_openbao: RaftCluster, proxy: TcpProxy, site: Site, in_bucket: BucketPlace
) -> None:
    # A run first probes an empty folder, which on MinIO can take a whole request timeout.
    other = "default/late/notes.txt"
    in_bucket.minio.root.put(in_bucket.bucket, other, b"not a backup")
    deadline = 5.0 * SLOWER
    ended = begin(site, full_openbao, proxy, in_bucket, "late", deadline_seconds=deadline).wait(20)
    assert_failed(ended, 7, "DeadlineExceeded")
    assert ended.seconds < deadline + 30
    assert in_bucket.visible() == [other]
    assert in_bucket.leftovers() == []


def test_a_job_whose_backup_already_exists_succeeds_without_rewriting_it(
    full_openbao: RaftCluster, site: Site, places: dict[str, Place]
) -> None:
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
