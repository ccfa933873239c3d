"""Faults in the snapshot stream: truncation, stalls, corruption and leader loss.

A partial snapshot never becomes visible in the store.
"""

from datetime import timedelta

import pytest
from tests.core.snapshot.archives import prove
from tests.fakes.server import BaoFault, MemoryBao, NodeState
from tests.fakes.server.snapshot import MemorySnapshot
from tests.flows.site import EARLIER, KEY, NODES, PIECE, QUICK, Site, snapshot

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    SnapshotCutOffError,
    SnapshotStalledError,
)
from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.server.nodes import Leader

SIZE = len(snapshot(2))
#: Offsets around the first and last byte, at chunk boundaries, and in between.
OFFSETS = sorted(
    {0, 1, 9, 10, 11, PIECE - 1, PIECE, PIECE + 1, SIZE - 9, SIZE - 8, SIZE - 2, SIZE - 1, SIZE}
    | set(range(100, SIZE, SIZE // 40))
)
CUT = SnapshotCutOffError("read the snapshot", "reset by peer")
SPOILT = SnapshotStalledError("read the snapshot", "no byte for 60 s")


def refused(site: Site, *faults: BaoFault, kind: type[BaoBackupError]) -> BaoBackupError:
    """Run a backup that must fail with `kind` and leave nothing behind, and return the error."""
    flow = site.flow((), faults)
    with pytest.raises(kind) as caught:
        flow.take()
    assert site.visible() == [EARLIER, f"{EARLIER}.json"]
    site.check()
    assert site.cluster.tokens == {}, "the token was revoked"
    assert isinstance(site.bao, MemoryBao)
    assert all(stream.closed for stream in site.bao.streams), "every stream was closed"
    return caught.value


def test_a_run_without_faults_stores_the_snapshot_and_receipt_and_revokes_its_token() -> None:
    site = Site()
    taken = site.run()
    assert site.body(KEY) == site.archive
    receipt, contents = taken.receipt, prove(site.archive)
    assert (receipt.size, receipt.sha256, receipt.snapshot) == (SIZE, contents.sha256, contents.meta)
    assert (receipt.cluster.id, receipt.cluster.server_version) == ("memory", "2.4.4")
    assert (receipt.verification.level, taken.attempts, taken.already_existed) == (VerifyLevel.HEAD, 1, False)
    assert (receipt.started, receipt.finished) == (site.clock.now(), site.clock.now())
    assert site.cluster.tokens == {}
    site.check()


def test_the_receipt_dates_the_data_from_the_start_of_the_successful_stream() -> None:
    """The start of the run is recorded separately."""
    site = Site()
    began = site.clock.now()

    class Slow(MemoryBao):
        """Takes a minute to report the leader, and half a second to start a stream."""

        def find_leader(self) -> Leader:
            site.clock.pass_(60)
            return super().find_leader()

        def snapshot(self, leader: Leader) -> MemorySnapshot:
            site.clock.pass_(0.5)
            return super().snapshot(leader)

    faults = [BaoFault(method="snapshot", after=PIECE, error=CUT)]
    receipt = site.run(bao=Slow(site.cluster, faults)).receipt
    assert receipt.started == began
    assert receipt.taken == receipt.stream_started == began + timedelta(seconds=121)
    site.check()


@pytest.mark.parametrize("offset", OFFSETS)
def test_a_stream_cut_off_once_is_retried_and_the_second_attempt_stores_the_backup(offset: int) -> None:
    """The cuts are spread over the whole snapshot, from before its first byte to after its last."""
    site = Site()
    taken = site.flow((), [BaoFault(method="snapshot", after=offset, error=CUT)]).take()
    assert taken.attempts == 2
    assert site.body(KEY) == site.archive
    site.check()


@pytest.mark.parametrize("offset", OFFSETS)
def test_a_stream_cut_off_three_times_fails_as_snapshot_cut_off_and_stores_nothing(offset: int) -> None:
    """The reason names the broken stream, not the truncated archive that results from it."""
    site = Site()
    error = refused(
        site, BaoFault(method="snapshot", after=offset, error=CUT, times=3), kind=SnapshotCutOffError
    )
    assert (error.exit_code, error.reason) == (4, "SnapshotCutOff")


@pytest.mark.parametrize("offset", [each for each in OFFSETS if each < SIZE])
def test_a_stream_that_closes_early_without_an_error_fails_as_a_truncated_archive(offset: int) -> None:
    """A proxy may close the connection cleanly in mid-stream. The partial data must not become a backup."""
    site = Site()
    whole, site.archive = site.archive, site.archive[:offset]
    error = refused(site, kind=ArchiveTruncatedError)
    assert (error.exit_code, error.reason) == (6, "ArchiveTruncated")
    site.archive = whole
    site.run()
    site.check()


@pytest.mark.parametrize("offset", [0, 1, 3, *range(10, SIZE, SIZE // 50), SIZE - 8, SIZE - 1])
def test_a_snapshot_with_one_corrupt_byte_fails_the_run_and_stores_nothing(offset: int) -> None:
    """The offsets are spread over the snapshot, but omit bytes 4 to 9 of the gzip header.

    No checksum covers those bytes.
    """
    site = Site()
    spoilt = bytearray(site.archive)
    spoilt[offset] ^= 0x20
    site.archive = bytes(spoilt)
    error = refused(site, kind=ArchiveError)
    assert error.exit_code == 6


def test_a_snapshot_that_is_corrupt_only_once_is_stored_by_the_second_attempt() -> None:
    site = Site()
    good = site.archive
    site.archive = good[:5000] + b"\0\0" + good[5002:]

    def mend() -> None:
        site.archive = good

    site.reporter.at_words = ("attempt 1 failed", mend)
    assert site.run().attempts == 2
    assert site.body(KEY) == good


def test_a_stream_of_two_concatenated_archives_fails_the_run_and_stores_nothing() -> None:
    site = Site()
    site.archive += site.archive
    refused(site, kind=ArchiveError)


@pytest.mark.parametrize("offset", [0, PIECE, SIZE // 2, SIZE])
def test_one_stalled_stream_is_retried_and_three_fail_the_run_as_snapshot_stalled(offset: int) -> None:
    site = Site()
    taken = site.flow((), [BaoFault(method="snapshot", after=offset, stall=True)]).take()
    assert taken.attempts == 2
    error = refused(
        Site(), BaoFault(method="snapshot", after=offset, stall=True, times=3), kind=SnapshotStalledError
    )
    assert (error.exit_code, error.reason) == (4, "SnapshotStalled")


@pytest.mark.parametrize("offset", [0, PIECE, SIZE // 2, SIZE - 1])
def test_a_leader_change_in_mid_stream_retries_at_the_new_leader_with_the_same_login(offset: int) -> None:
    site = Site()
    dies = BaoFault(method="snapshot", after=offset, elects=NODES[2], error=CUT)
    taken = site.flow((), [dies]).take()
    assert taken.attempts == 2
    assert isinstance(site.bao, MemoryBao)
    requests = [(method, address) for method, address in site.bao.calls if method != "find_leader"]
    assert requests == [
        ("login", NODES[0]),
        ("snapshot", NODES[0]),
        ("snapshot", NODES[2]),
        ("revoke", NODES[2]),
    ]
    assert site.cluster.tokens == {}
    site.check()


def test_a_run_waits_for_the_election_and_retries_if_the_leader_steps_down_mid_stream() -> None:
    site = Site()

    def elect_nobody() -> None:
        site.cluster.elect("")

    def elect_the_next() -> None:
        site.cluster.elect(NODES[1])

    site.reporter.at_bytes = (5000, elect_nobody)
    site.reporter.at_words = ("waiting for a leader", elect_the_next)
    assert site.run().attempts == 2
    assert any(words.startswith("waiting for a leader") for words in site.reporter.words)
    assert any(words.startswith(f"the leader is {NODES[1]}") for words in site.reporter.words)
    site.check()


def test_sealing_all_nodes_in_mid_stream_fails_as_no_leader_with_the_node_state() -> None:
    site = Site()
    site.reporter.at_bytes = (5000, lambda: site.cluster.set_all(NodeState.SEALED))
    site.reporter.at_words = ("waiting for a leader", lambda: site.clock.pass_(QUICK.leader_wait))
    flow = site.flow()
    with pytest.raises(LeaderError) as caught:
        flow.take()
    assert (caught.value.exit_code, caught.value.reason) == (3, "NoLeader")
    assert "https://bao-0:8200: sealed" in caught.value.why
    assert flow.warnings == ("the login token was not revoked: the server is no longer the leader",)
    assert KEY not in site.visible()


@pytest.mark.parametrize("tries", [1, 2, 3])
def test_a_run_survives_two_different_failures_and_after_three_reports_the_last(tries: int) -> None:
    """A backup run has three attempts. Its snapshot is cut off, then stalls, and then the leader is lost."""
    site = Site()
    faults = [
        BaoFault(method="snapshot", call=1, after=100, error=CUT),
        BaoFault(method="snapshot", call=2, after=200, error=SPOILT),
        BaoFault(method="snapshot", call=3, error=LeaderLostError("read", "503")),
    ][:tries]
    flow = site.flow((), faults)
    if tries < 3:
        assert flow.take().attempts == tries + 1
    else:
        with pytest.raises(LeaderLostError):
            flow.take()


def test_progress_messages_name_the_leader_the_destination_and_the_retry() -> None:
    site = Site()
    site.flow((), [BaoFault(method="snapshot", after=100, error=CUT)]).take()
    leader = f"the leader is {NODES[0]}, version 2.4.4"
    streaming = f"streaming into memory://bucket/{KEY}"
    again = "attempt 1 failed (reset by peer); retrying"
    assert site.reporter.words == [leader, streaming, again, leader, streaming]
