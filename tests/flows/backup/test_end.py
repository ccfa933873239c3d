"""A backup run that is stopped by a signal or its deadline: during a wait, an upload, or any other step."""

import threading
import time
from collections.abc import Iterator

import pytest
from tests.fakes.server import BaoFault, MemoryBao, NodeState
from tests.fakes.store import FaultyStore
from tests.flows.site import EARLIER, KEY, NODES, Site, snapshot

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.errors.base import DeadlineError, InterruptedRunError
from bao_backup.core.errors.server import LeaderError
from bao_backup.core.server.nodes import Leader
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.backup.run import RetryPolicy
from bao_backup.flows.cancellation import Cancellation

SIZE = len(snapshot(2))
STEPS_DOWN = BaoFault(method="snapshot", after=9, elects=NODES[1])


def ended(site: Site, *faults: BaoFault, verify: VerifyLevel = VerifyLevel.HEAD) -> InterruptedRunError:
    """Run a backup that must be interrupted, and return the error.

    Also asserts that every visible object is complete, and that no token is left.
    """
    flow = site.flow((), faults, verify=verify)
    with pytest.raises(InterruptedRunError) as caught:
        flow.take()
    site.check()
    assert caught.value.exit_code == 7
    assert site.cluster.tokens == {}
    return caught.value


@pytest.mark.parametrize("offset", [1, 512, SIZE // 2, SIZE - 600])
def test_a_signal_in_mid_stream_aborts_the_upload_and_reports_the_signal(offset: int) -> None:
    site = Site()
    site.reporter.at_bytes = (offset, lambda: site.stop.cancel("ended by SIGTERM"))
    error = ended(site)
    assert KEY not in site.visible()
    assert (error.reason, error.why) == ("Interrupted", "ended by SIGTERM")


def test_a_signal_interrupts_a_stalled_stream_without_waiting_for_the_stall_timeout() -> None:
    site = Site()
    flow = site.flow(
        bao=MemoryBao(site.cluster, [BaoFault(method="snapshot", after=1000, stall=True)], stall_seconds=600),
        retry=RetryPolicy(abort=60),
    )
    site.reporter.at_bytes = (
        1000,
        lambda: threading.Timer(0.05, site.stop.cancel, ["ended by SIGTERM"]).start(),
    )
    begun = time.monotonic()
    with pytest.raises(InterruptedRunError):
        flow.take()
    assert time.monotonic() - begun < 30
    assert KEY not in site.visible()


def test_a_signal_while_waiting_for_a_leader_interrupts_the_run_and_stores_nothing() -> None:
    site = Site()
    site.cluster.set_all(NodeState.SEALED)
    site.reporter.at_words = ("waiting for a leader", lambda: site.stop.cancel("ended by SIGINT"))
    assert ended(site).why == "ended by SIGINT"
    assert site.visible() == [EARLIER, f"{EARLIER}.json"]


@pytest.mark.parametrize(
    "words", ["the leader is", "streaming into", "attempt 1 failed", "reading the backup back"]
)
def test_a_signal_before_the_upload_is_verified_leaves_no_receipt_and_a_rerun_succeeds(words: str) -> None:
    """The signal arrives before the login, before the first byte, between attempts, or at the read-back."""
    site = Site()
    site.reporter.at_words = (words, lambda: site.stop.cancel("ended by SIGTERM"))
    faults = [STEPS_DOWN] if words.startswith("attempt") else []
    ended(site, *faults, verify=VerifyLevel.FULL)
    assert f"{KEY}.json" not in site.visible()
    site.stop, site.reporter.at_words = Cancellation(site.clock), None
    site.run()
    site.check()


def test_a_run_cancelled_before_it_starts_neither_logs_in_nor_takes_a_snapshot() -> None:
    site = Site()
    site.stop.cancel("ended by SIGTERM")
    ended(site)
    assert isinstance(site.bao, MemoryBao)
    assert [method for method, _ in site.bao.calls] == ["find_leader"]


def test_a_signal_after_the_upload_lets_a_run_with_default_verification_finish() -> None:
    """The snapshot is complete and lacks only its receipt, so it is worth keeping."""
    site = Site()

    class LateSignal(FaultyStore):
        def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
            stored = super().put(key, chunks)
            site.stop.cancel("ended by SIGTERM")
            return stored

    assert site.run(store=LateSignal(site.store)).receipt.key == KEY
    assert site.proven() == {EARLIER, KEY}
    site.check()


def test_a_deadline_in_mid_stream_aborts_the_upload_with_deadline_exceeded() -> None:
    """The run enforces the deadline itself, so that it can still report the reason."""
    site = Site()
    site.stop = Cancellation(site.clock, seconds=60)
    site.reporter.at_bytes = (5000, lambda: site.clock.pass_(60))
    error = ended(site)
    assert isinstance(error, DeadlineError)
    assert (error.reason, error.why) == ("DeadlineExceeded", "timed out after 60 s")
    assert KEY not in site.visible()


def test_a_deadline_between_two_attempts_fails_the_run_without_a_second_snapshot() -> None:
    site = Site()
    site.stop = Cancellation(site.clock, seconds=60)
    site.reporter.at_words = ("attempt 1 failed", lambda: site.clock.pass_(60))
    error = ended(site, STEPS_DOWN)
    assert error.reason == "DeadlineExceeded"
    assert isinstance(site.bao, MemoryBao)
    assert [method for method, _ in site.bao.calls].count("snapshot") == 1


def test_a_signal_after_a_leader_change_revokes_the_token_at_the_new_leader() -> None:
    """The backup run is interrupted between two attempts, after its first leader has stepped down."""
    site = Site()
    site.reporter.at_words = ("attempt 1 failed", lambda: site.stop.cancel("ended by SIGTERM"))
    ended(site, STEPS_DOWN)
    assert isinstance(site.bao, MemoryBao)
    assert site.bao.calls[-1] == ("revoke", NODES[1])


@pytest.mark.parametrize("lookup_seconds", [100, 1], ids=["while it asks", "while it pauses"])
def test_a_deadline_while_waiting_for_a_leader_fails_with_the_no_leader_exit_code(
    lookup_seconds: float,
) -> None:
    """The backup run reports exit code 3, which names the cause, and not the deadline's exit code 7."""
    site = Site()
    site.stop = Cancellation(site.clock, seconds=100)
    site.cluster.set_all(NodeState.UNREACHABLE)
    site.reporter.at_words = ("waiting for a leader", lambda: site.clock.pass_(100))

    class Slow(MemoryBao):
        def find_leader(self) -> Leader:
            site.clock.pass_(lookup_seconds)
            return super().find_leader()

    flow = site.flow(bao=Slow(site.cluster), retry=RetryPolicy(pause=0.001, leader_wait=10_000))
    with pytest.raises(LeaderError) as caught:
        flow.take()
    assert caught.value.exit_code == 3
    assert site.visible() == [EARLIER, f"{EARLIER}.json"]
