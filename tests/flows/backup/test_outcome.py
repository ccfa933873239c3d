"""A run's result matches the store's content, whatever happened during the run."""

import threading
import time
from collections.abc import Iterator

import pytest
from msgspec.structs import replace
from tests.fakes.server import BaoFault
from tests.fakes.store import Fault, MemoryStore
from tests.flows.site import EARLIER, KEY, QUICK, Site, snapshot

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.server import LeaderLostError, LoginError, SnapshotDeniedError, UnknownTokenError
from bao_backup.core.errors.storage import StorageDeniedError, StorageUnavailableError
from bao_backup.core.errors.verification import ReceiptVersionError
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.verify.verify import VerifyFlow


class Overtaken(MemoryStore):
    """A store in which another writer replaces the snapshot just as its receipt is written."""

    def __init__(self, inner: MemoryStore, body: bytes) -> None:
        super().__init__()
        self.__dict__.update(inner.__dict__)
        self._other: bytes | None = body

    def create(self, key: str, body: bytes) -> Stored:
        other, self._other = self._other, None
        if other is not None:
            self.put(key.removesuffix(".json"), iter([other]))
        return super().create(key, body)


class Hanging(MemoryStore):
    """A store whose upload blocks after the first chunk until the test releases it."""

    def __init__(self) -> None:
        super().__init__()
        self.reached, self.go = threading.Event(), threading.Event()

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        def hang() -> Iterator[bytes]:
            yield next(chunks)
            self.reached.set()
            self.go.wait(60)
            yield from chunks

        return super().put(key, hang())


def test_a_snapshot_replaced_just_before_the_receipt_gets_a_receipt_that_matches_it() -> None:
    """Another process of the same run replaced the snapshot after it was checked, and then died."""
    site = Site()
    store = Overtaken(site.store, snapshot(7))
    assert site.run(store=store).receipt.size == len(site.body(KEY))
    assert site.body(KEY) == snapshot(7)
    assert site.proven() == {EARLIER, KEY}
    site.check()


@pytest.mark.parametrize("error", [SnapshotDeniedError("read", "403"), UnknownTokenError("read", "403")])
def test_a_backup_run_logs_in_again_if_its_token_is_rejected_on_the_second_attempt(
    error: BaoBackupError,
) -> None:
    """The first stream breaks off with a lost leader, and a new leader may not know the token."""
    site = Site()
    lost = BaoFault(method="snapshot", after=1000, error=LeaderLostError("read", "it stepped down"))
    ended = BaoFault(method="snapshot", call=2, error=error)
    taken = site.flow(bao_faults=[lost, ended]).take()
    assert taken.attempts == 2
    calls = [method for method, *_ in site.bao.calls]  # type: ignore[attr-defined] # MemoryBao's
    assert (calls.count("login"), calls.count("find_leader")) == (2, 2)
    site.check()


def test_a_fresh_token_without_snapshot_permission_fails_without_a_second_login() -> None:
    site = Site()
    denied = BaoFault(method="snapshot", times=9, error=SnapshotDeniedError("read", "permission denied"))
    with pytest.raises(SnapshotDeniedError):
        site.flow(bao_faults=[denied]).take()
    assert sum(method == "login" for method, *_ in site.bao.calls) == 1  # type: ignore[attr-defined] # MemoryBao's


def test_a_leader_that_fails_three_logins_gives_the_exit_code_of_a_failed_login() -> None:
    site = Site()
    broken = BaoFault(method="login", times=9, error=LeaderLostError("log in", "it answers 500"))
    flow = site.flow(bao_faults=[broken])
    with pytest.raises(LoginError) as caught:
        flow.take()
    assert (caught.value.exit_code, flow.attempts) == (2, 3)


def test_a_rerun_accepts_a_receipt_whose_write_response_was_lost() -> None:
    """The first run fails. The second finds the finished backup, and needs no permission to delete."""
    site = Site()
    exists = StorageUnavailableError("create", "the answer was lost")
    denied = StorageDeniedError("delete", "not allowed")
    faults = [
        Fault("create", exists, key=receipt_key(KEY), lost_answer=True),
        Fault("delete", denied, times=9),
    ]
    with pytest.raises(StorageUnavailableError):
        site.flow(faults).take()
    assert site.flow(faults[1:]).take().already_existed
    site.check()


def test_a_rerun_fails_and_keeps_a_backup_whose_receipt_has_a_newer_version() -> None:
    site = Site()
    site.run()
    body, where = site.body(KEY), receipt_key(KEY)
    site.store.delete(where)
    site.store.create(where, b'{"receipt": 2}')
    site.archive = snapshot(3)
    with pytest.raises(ReceiptVersionError):
        site.run()
    assert (site.body(KEY), site.body(where)) == (body, b'{"receipt": 2}')


def test_after_a_signal_a_run_abandons_a_hanging_upload_and_fails_as_interrupted() -> None:
    """The run waits for the store only during a short grace period."""
    site = Site()
    store = Hanging()
    flow = site.flow(store=store, retry=replace(QUICK, abort=0.5))

    def cancel_when_blocked() -> None:
        store.reached.wait(30)
        site.stop.cancel("SIGTERM")

    threading.Thread(target=cancel_when_blocked, daemon=True).start()
    begun = time.monotonic()
    try:
        with pytest.raises(InterruptedRunError):
            flow.take()
    finally:
        store.go.set()
    assert time.monotonic() - begun < 20
    assert list(store.list("")) == []


def test_a_backup_that_fails_verification_is_kept_but_no_longer_counts_as_good() -> None:
    """This matters because retention could otherwise keep the damaged backup instead of a good one."""
    site = Site()
    site.store.put(EARLIER, iter([site.earlier[:-20] + bytes(20)]))
    verifier = VerifyFlow("default", "prod", site.store, site.context)
    with pytest.raises(Exception, match=r".") as caught:
        verifier.verify(EARLIER)
    assert getattr(caught.value, "exit_code", None) == 6
    assert EARLIER in site.visible()
    assert site.proven() == set()
