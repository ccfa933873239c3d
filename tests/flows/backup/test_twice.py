"""The same run is started twice, in sequence or in parallel. Neither start damages the other's backup."""

import threading
from collections.abc import Callable, Iterator
from hashlib import sha256

import pyrage
import pytest
from tests.fakes.server import MemoryBao
from tests.fakes.store import Fault, FaultyStore
from tests.flows.site import EARLIER, KEY, Site, snapshot

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectChangedError, ObjectExistsError, ObjectNotFoundError
from bao_backup.core.errors.verification import ReceiptVersionError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import MIB
from bao_backup.flows.backup.backup_object import RECEIPT_ATTEMPTS
from bao_backup.flows.backup.run import CompletedBackup
from bao_backup.flows.storage.read import read_receipt


class Gated(FaultyStore):
    """A store that calls `hook(when, method)` before and after each `put`, `head` and `create`."""

    def __init__(self, site: Site, hook: Callable[[str, str], object]) -> None:
        super().__init__(site.store)
        self._hook = hook

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        def gathered() -> Iterator[bytes]:
            yield from chunks
            self._hook("before", "put")  # all bytes have arrived, and the object appears next

        stored = super().put(key, gathered())
        self._hook("after", "put")
        return stored

    def head(self, key: str) -> Stored:
        self._hook("before", "head")
        stored = super().head(key)
        self._hook("after", "head")
        return stored

    def create(self, key: str, body: bytes) -> Stored:
        self._hook("before", "create")
        stored = super().create(key, body)
        self._hook("after", "create")
        return stored


def test_a_rerun_returns_its_existing_backup_without_contacting_the_server() -> None:
    site = Site()
    first = site.run()
    site.archive = snapshot(3)
    second = site.run()
    assert (second.receipt, second.already_existed, second.attempts) == (first.receipt, True, 0)
    assert isinstance(site.bao, MemoryBao)
    assert site.bao.calls == []
    assert [method for method, _ in site.faulty.calls] == ["get", "head", "get", "list"]


def test_a_rerun_takes_a_new_snapshot_if_the_stored_one_has_no_receipt() -> None:
    """This happens if the first run died before it wrote the receipt."""
    site = Site()
    site.run()
    site.store.delete(receipt_key(KEY))
    site.archive = snapshot(3)
    assert not site.run().already_existed
    assert site.body(KEY) == snapshot(3)
    site.check()


@pytest.mark.parametrize("spoil", ["no body", "another body", "junk", "empty", "a receipt of another key"])
def test_a_rerun_takes_a_new_backup_if_the_existing_receipt_is_invalid_or_mismatched(spoil: str) -> None:
    """Otherwise every retry of the slot would fail."""
    site = Site()
    site.run()
    where = receipt_key(KEY)
    if spoil == "no body":
        site.store.delete(KEY)
    elif spoil == "another body":
        site.store.put(KEY, iter([snapshot(3) + b"x"]))
    else:
        body = {"junk": b"junk", "empty": b""}.get(spoil, site.body(receipt_key(EARLIER)))
        site.store.delete(where)
        site.store.create(where, body)
    taken = site.run()
    assert (taken.already_existed, taken.attempts) == (False, 1)
    site.check()
    assert site.proven() == {EARLIER, KEY}


def test_a_rerun_replaces_a_snapshot_of_the_wrong_size_without_reading_it() -> None:
    """The snapshot may be large, and its size already shows that it does not match the receipt."""
    site = Site()
    site.run()
    site.store.put(KEY, iter([b"x"]))
    assert not site.run().already_existed
    calls = site.faulty.calls
    replaced = len(calls) - calls[::-1].index(("put", KEY))
    assert ("get", KEY) not in calls[:replaced]


def test_a_run_stops_reading_an_endless_receipt_and_takes_a_new_backup() -> None:
    """A user with write access to the store must not be able to exhaust a run's memory."""
    site = Site()
    read = 0

    class Endless(FaultyStore):
        def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
            nonlocal read
            if key != receipt_key(KEY):
                yield from super().get(key, etag=etag)
                return
            while True:
                read += MIB
                assert read < 100 * MIB
                yield bytes(MIB)

    assert not site.run(store=Endless(site.store)).already_existed
    assert read
    site.check()


def test_a_run_overtaken_in_mid_stream_returns_the_other_backup_without_overwriting() -> None:
    """A second start of the same backup run finishes while the first is still streaming."""
    site = Site()
    site.archive = snapshot(2)
    other: list[CompletedBackup] = []

    def be_faster() -> None:
        site.archive = snapshot(3)
        mine, site.reporter.at_bytes = site.faulty, None
        other.append(site.run())
        site.faulty = mine

    site.reporter.at_bytes = (1000, be_faster)
    taken = site.run()
    assert (taken.already_existed, taken.receipt) == (True, other[0].receipt)
    assert site.body(KEY) == snapshot(3)
    site.check()


def test_an_overtaken_run_still_warns_that_its_token_was_not_revoked() -> None:
    """A second start of the same backup run finishes first, and a leader change prevents the revocation."""
    site = Site()

    def be_faster() -> None:
        site.run()
        site.cluster.elect("https://bao-1:8200")

    flow = site.flow()
    site.reporter.at_words = ("streaming into", lambda: None)
    site.reporter.at_bytes = (len(site.archive), be_faster)
    taken = flow.take()
    assert taken.already_existed
    assert taken.warnings == ("the login token was not revoked: the server is no longer the leader",)


POINTS = [("before", "put"), ("after", "put"), ("after", "head"), ("before", "create"), ("after", "create")]


def overlapping(site: Site, first: tuple[str, str], second: tuple[str, str], **settings) -> dict:
    """Start the run twice, and return the result or error of each start.

    The slow start pauses at the point `first` until the fast one reaches `second` or finishes.
    """
    halted, go_on = threading.Event(), threading.Event()
    ends: dict[str, CompletedBackup | BaoBackupError] = {}

    def halt(*point: str) -> None:
        if point == first and not halted.is_set():
            halted.set()
            go_on.wait(10)

    def let_go(*point: str) -> None:
        if point == second:
            go_on.set()

    def start(name: str, hook: Callable[..., None], archive: bytes) -> None:
        own = Site()
        own.store, own.archive = site.store, archive
        try:
            ends[name] = own.flow(store=Gated(own, hook), **settings).take()
        except BaoBackupError as error:
            ends[name] = error

    slow = threading.Thread(target=start, args=("slow", halt, snapshot(2)))
    slow.start()
    assert halted.wait(10)
    start("fast", let_go, snapshot(3))
    go_on.set()
    slow.join(10)
    assert not slow.is_alive()
    return ends


@pytest.mark.parametrize("first", POINTS, ids=" ".join)
@pytest.mark.parametrize("second", [*POINTS, ("at", "its end")], ids=" ".join)
def test_two_overlapping_encrypted_runs_leave_a_receipt_that_matches_the_snapshot(
    first: tuple[str, str], second: tuple[str, str]
) -> None:
    """The runs hold only the public key, so neither can decrypt the other's upload."""
    site, identity = Site(), pyrage.x25519.Identity.generate()
    ends = overlapping(site, first, second, recipients=(str(identity.to_public()),))
    receipt, body = read_receipt(site.store, f"{KEY}.age"), site.body(f"{KEY}.age")
    assert sha256(body).hexdigest() == receipt.sha256
    assert sha256(pyrage.decrypt(body, [identity])).hexdigest() == receipt.plain.sha256
    assert any(isinstance(end, CompletedBackup) and end.receipt == receipt for end in ends.values())


@pytest.mark.parametrize("first", POINTS, ids=" ".join)
@pytest.mark.parametrize("second", [*POINTS, ("at", "its end")], ids=" ".join)
@pytest.mark.parametrize("verify", VerifyLevel)
def test_two_overlapping_runs_leave_one_complete_backup_and_at_least_one_succeeds(
    first: tuple[str, str], second: tuple[str, str], verify: VerifyLevel
) -> None:
    """One run pauses at a chosen store call until the other reaches another one."""
    site = Site()
    ends = overlapping(site, first, second, verify=verify)
    site.check()
    assert site.proven() == {EARLIER, KEY}
    good = [end for end in ends.values() if isinstance(end, CompletedBackup)]
    assert good
    for end in ends.values():
        assert isinstance(end, CompletedBackup | ObjectChangedError), end
    assert any(end.receipt.size == len(site.body(KEY)) for end in good)


def test_a_run_whose_new_backup_is_overwritten_keeps_and_returns_the_other_receipt() -> None:
    """The first run writes its receipt. The second then replaces both the snapshot and the receipt."""
    site = Site()
    waits, receipt_is_there, other_is_done = threading.Event(), threading.Event(), threading.Event()
    ends: list[CompletedBackup] = []

    def other(*point: str) -> None:
        if point == ("before", "put"):
            waits.set()
            receipt_is_there.wait(10)

    def first(*point: str) -> None:
        if point == ("after", "create"):
            receipt_is_there.set()
            other_is_done.wait(10)

    def start_other() -> None:
        own = Site()
        own.store, own.archive = site.store, snapshot(3)
        ends.append(own.run(store=Gated(own, other)))
        other_is_done.set()

    thread = threading.Thread(target=start_other)
    thread.start()
    assert waits.wait(10)
    taken = site.run(store=Gated(site, first))
    thread.join(10)
    assert taken.receipt == ends[0].receipt
    assert site.body(KEY) == snapshot(3)
    assert site.proven() == {EARLIER, KEY}
    site.check()


@pytest.mark.parametrize("number", [2, 3], ids=["the same snapshot", "another snapshot"])
@pytest.mark.parametrize("moment", [("after", "put"), ("before", "create")], ids=" ".join)
def test_a_run_returns_the_receipt_of_a_faster_run_without_replacing_it(
    number: int, moment: tuple[str, str]
) -> None:
    """If the run replaced the receipt even briefly and then died, a wrong receipt would remain."""
    site, others = Site(), Site()
    others.store, others.archive = site.store, snapshot(number)
    others.clock.pass_(1)
    ended: list[CompletedBackup] = []

    def be_faster(*point: str) -> None:
        if point == moment and not ended:
            ended.append(others.run())

    taken = site.run(store=Gated(site, be_faster))
    assert (taken.already_existed, taken.receipt) == (True, ended[0].receipt)
    assert "replace" not in {method for method, _ in site.faulty.calls}
    site.check()


def test_a_run_writes_its_receipt_if_a_conflicting_one_disappears_while_being_read() -> None:
    """A concurrent verification may delete the invalid receipt."""
    site, where = Site(), receipt_key(KEY)
    site.store.create(where, b"junk")
    gone = Fault("head", ObjectNotFoundError("look at", "there is no such object"), key=where)
    assert not site.flow([gone]).take().already_existed
    assert site.proven() == {EARLIER, KEY}


@pytest.mark.parametrize("changes", [False, True], ids=["the other finished first", "it changes each time"])
def test_a_run_that_fails_on_a_conflicting_receipt_does_not_delete_the_snapshot(changes: bool) -> None:
    """The snapshot may belong to the other run, even if that run's receipt has just been deleted."""
    site, others, where = Site(), Site(), receipt_key(KEY)
    others.store = site.store
    others.clock.pass_(1)

    class Withdrawn(FaultyStore):
        """The other run's receipt exists for `create`, and is gone after this run fails."""

        def create(self, key: str, body: bytes) -> Stored:
            if key == where and not changes:
                others.run()
            return super().create(key, body)

        def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
            yield from super().get(key, etag=etag)
            if key == where and not changes:
                site.store.delete(where)

        def replace(self, stored: Stored, _body: bytes) -> Stored:
            replaced.append(stored)
            if len(replaced) == RECEIPT_ATTEMPTS:
                site.store.delete(where)
            raise ObjectChangedError(f"replace {stored.key}", "it was replaced meanwhile")

    replaced: list[Stored] = []
    if changes:
        site.store.create(where, b"junk")
    with pytest.raises(ObjectChangedError if changes else ObjectExistsError):
        site.run(store=Withdrawn(site.store))
    assert site.body(KEY) == snapshot(2)


def test_a_run_fails_and_keeps_a_receipt_that_a_newer_version_wrote_just_before() -> None:
    site, where = Site(), receipt_key(KEY)

    def be_faster(*point: str) -> None:
        if point == ("before", "create"):
            site.store.create(where, b'{"receipt": 2}')

    with pytest.raises(ReceiptVersionError):
        site.run(store=Gated(site, be_faster))
    assert site.body(where) == b'{"receipt": 2}'


def test_a_normal_backup_run_makes_the_store_calls_at_which_the_overlap_tests_pause() -> None:
    """These calls are `put`, `head` and `create`.

    The tests of overlapping runs would prove nothing at a point that a run never reaches.
    """
    site = Site()
    passed: list[tuple[str, str]] = []
    site.run(store=Gated(site, lambda *point: passed.append(point)))
    assert set(POINTS) <= set(passed)


def test_a_run_takes_a_new_backup_if_a_planted_receipt_has_another_nonce() -> None:
    """An attacker can predict the key of a future run, but not its nonce."""
    site = Site()
    site.run(key=KEY)
    planted = site.body(receipt_key(KEY)).replace(b'"nonce": ""', b'"nonce": "0123"')
    site.store.delete(receipt_key(KEY))
    site.store.create(receipt_key(KEY), planted)
    taken = site.run(key=KEY)
    assert not taken.already_existed
    site.check()


def test_a_rerun_takes_a_new_backup_if_the_snapshot_has_other_bytes_of_the_same_size() -> None:
    site = Site()
    site.run(key=KEY)
    site.store.put(KEY, iter([bytes(len(site.body(KEY)))]))
    assert not site.run(key=KEY).already_existed
    site.check()
