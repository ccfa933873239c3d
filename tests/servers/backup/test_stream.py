"""A snapshot that is truncated, changed in transit or stalled is never kept."""

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.servers.places import Place, assert_backup, assert_failed, assert_untouched
from tests.servers.program import Ended, Site

pytestmark = pytest.mark.servers

SPOILED = [
    pytest.param(CallFaultKind.CLOSE, 0.01, 4, "SnapshotCutOff", id="closed-at-1%"),
    pytest.param(CallFaultKind.RESET, 0.5, 4, "SnapshotCutOff", id="reset-at-50%", marks=pytest.mark.smoke),
    pytest.param(CallFaultKind.CLOSE, 0.99, 4, "SnapshotCutOff", id="closed-at-99%"),
    pytest.param(CallFaultKind.CLOSE, 0.9999, 4, "SnapshotCutOff", id="closed-at-99.99%"),
    pytest.param(CallFaultKind.CLOSE, 1.0, 4, "SnapshotCutOff", id="closed-without-last-chunk"),
    # These streams end with a proper last chunk, as when a server fails in mid-stream, so only the archive
    # itself reveals the truncation.
    pytest.param(CallFaultKind.END_EARLY, 0.01, 6, "ArchiveTruncated", id="ended-at-1%"),
    pytest.param(
        CallFaultKind.END_EARLY, 0.9999, 6, "ArchiveTruncated", id="ended-at-99.99%", marks=pytest.mark.smoke
    ),
    pytest.param(CallFaultKind.FLIP, 0.5, 6, "ArchiveCorrupt", id="flipped-at-50%", marks=pytest.mark.smoke),
    pytest.param(CallFaultKind.FLIP, 1.0, 6, "ArchiveCorrupt", id="flipped-at-its-end"),
]
#: The stall limit in seconds, instead of the default minute. On a busy machine, the server needs one or two
#: seconds before it sends the first byte.
STALL = 4.0


@pytest.fixture
def proxy(full_openbao: RaftCluster, authority: Authority) -> Iterator[FaultyProxy]:
    """A proxy in front of the single-node cluster that can inject faults into its streams."""
    with FaultyProxy(full_openbao.addresses[0], authority) as proxy:
        yield proxy


def back_up(
    site: Site, cluster: RaftCluster, proxy: FaultyProxy, places: dict[str, Place], **bao: Any
) -> dict[str, Ended]:
    """Back up the cluster into each of the places at the same time, through the proxy."""
    auth = site.token(cluster)
    for name, place in places.items():
        site.describe(name, cluster, place.target(site), addresses=[proxy.url], auth=auth)
    runs = {name: site.begin_job(site.job(name, bao=bao)) for name in places}
    return {name: run.wait() for name, run in runs.items()}


@pytest.mark.parametrize(("kind", "at", "code", "reason"), SPOILED)
def test_a_truncated_or_corrupt_stream_fails_after_3_attempts_and_stores_nothing(
    full_openbao: RaftCluster,
    proxy: FaultyProxy,
    site: Site,
    places: dict[str, Place],
    kind: CallFaultKind,
    at: float,
    code: int,
    reason: str,
) -> None:
    """A backup exits 4 if the snapshot's connection breaks, and 6 if the archive is damaged."""
    proxy.set(CallFault(kind, Call.SNAPSHOT, at=at, times=None))
    for name, ended in back_up(site, full_openbao, proxy, places).items():
        assert_failed(ended, code, reason)
        assert ended.result["tries"] == 3
        assert_untouched(places[name])
    assert proxy.count(Call.SNAPSHOT) == 6


def test_a_backup_whose_snapshot_stream_stalls_times_out_three_times_and_exits_4(
    full_openbao: RaftCluster, proxy: FaultyProxy, site: Site, places: dict[str, Place]
) -> None:
    proxy.set(CallFault(CallFaultKind.STALL, Call.SNAPSHOT, at=0.9, times=None))
    for name, ended in back_up(site, full_openbao, proxy, places, stall_seconds=STALL).items():
        message = assert_failed(ended, 4, "SnapshotStalled")
        assert f"no data for {STALL:g} s" in message
        assert ended.result["tries"] == 3
        assert 3 * STALL < ended.seconds < 3 * 60
        assert_untouched(places[name])


@pytest.mark.parametrize("kind", [CallFaultKind.CLOSE, CallFaultKind.END_EARLY, CallFaultKind.STALL])
def test_one_cut_or_stalled_stream_is_retried_and_the_second_attempt_is_stored(
    full_openbao: RaftCluster, authority: Authority, site: Site, places: dict[str, Place], kind: CallFaultKind
) -> None:
    """A proxy cuts or stalls only the first snapshot stream of a backup."""
    auth = site.token(full_openbao)
    bao = {"stall_seconds": STALL} if kind is CallFaultKind.STALL else {}
    with ExitStack() as stack:
        for name, place in places.items():
            # Each run gets its own proxy, or the quicker run might get both faults.
            proxy = stack.enter_context(FaultyProxy(full_openbao.addresses[0], authority))
            proxy.set(CallFault(kind, Call.SNAPSHOT, at=0.9))
            site.describe(name, full_openbao, place.target(site), addresses=[proxy.url], auth=auth)
        runs = {name: site.begin_job(site.job(name, bao=bao)) for name in places}
        for name, run in runs.items():
            assert_backup(places[name], run.wait(), tries=2)


def test_a_proxys_502_for_the_snapshot_exits_4_with_leader_lost_after_3_attempts(
    full_openbao: RaftCluster, proxy: FaultyProxy, site: Site, places: dict[str, Place]
) -> None:
    proxy.set(CallFault(CallFaultKind.ANSWER, Call.SNAPSHOT, status=502, code="bad gateway", times=None))
    for name, ended in back_up(site, full_openbao, proxy, places).items():
        assert "502" in assert_failed(ended, 4, "LeaderLost")
        assert ended.result["tries"] == 3
        assert_untouched(places[name])
