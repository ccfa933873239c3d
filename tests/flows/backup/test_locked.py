"""Backups that their target locks: the receipt records it, and retention keeps them until then."""

from __future__ import annotations

from datetime import timedelta

from tests.fakes.store import MemoryStore
from tests.flows.site import EARLIER, KEY, PREFIX, Site, plan_of

from bao_backup.core.catalog.names import parse_attestation_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.flows.retention import prune
from bao_backup.flows.verify.verify import VerifyFlow

LOCKED_FOR = timedelta(days=3)
LATER = f"{PREFIX}/2020-11-22T03-00-00Z-00000003.snap"


class LockingSite(Site):
    """Two backups in a bucket that locks its objects."""

    def __init__(self) -> None:
        super().__init__()
        self.store = MemoryStore(now=self.clock.now, locked_for=LOCKED_FOR)
        self.run(key=KEY)
        self.clock.pass_(timedelta(hours=1).total_seconds())
        self.run(key=LATER)

        self.locked: list[str] = []

    def pruned(self, policy: RetentionPolicy) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """The dropped and the refused backups."""
        plan = plan_of(self.store, policy, self.clock.now())
        outcome = prune.execute_plan(
            self.store, plan, self.stop, on_locked=lambda error: self.locked.append(error.message)
        )
        assert outcome.kept == 2 - len(outcome.dropped)
        return outcome.dropped, outcome.failed


def test_the_receipt_says_until_when() -> None:
    """As the store answered the upload; a target without locks has none."""
    site = LockingSite()
    receipt = decode_receipt(site.body(f"{KEY}.json"), KEY)
    assert receipt.locked_until == site.store.head(KEY).modified + LOCKED_FOR
    plain = Site()
    assert decode_receipt(plain.body(f"{EARLIER}.json"), EARLIER).locked_until is None


def test_the_plan_keeps_what_is_locked() -> None:
    """No deletion is tried, nothing fails; after the end of the lock it is deleted."""
    site = LockingSite()
    policy = RetentionPolicy(max_count=1, locked_for=LOCKED_FOR)
    plan = plan_of(site.store, policy, site.clock.now())
    assert [decision.why.partition(" until")[0] for decision in plan.decisions][1:] == ["locked"]
    assert site.pruned(policy) == ((), ())
    site.clock.pass_(LOCKED_FOR.total_seconds())
    assert site.pruned(policy) == ((KEY,), ())


def test_a_lock_that_the_document_does_not_know_any_more() -> None:
    """The receipt shows it: no deletion is tried, both objects stay, and the time is reported."""
    site = LockingSite()
    assert site.pruned(RetentionPolicy(max_count=1)) == ((), ())
    (message,) = site.locked
    assert f"{KEY}: the backup is locked until 2020-11-25 02:00:07 UTC" in message
    assert site.proven() == {KEY, LATER}


def test_a_lock_ends_at_its_time() -> None:
    """A second before it the backup stays; at the time that its receipt names it goes."""
    site = LockingSite()
    until = decode_receipt(site.body(f"{KEY}.json"), KEY).locked_until
    assert until is not None
    site.clock.pass_((until - site.clock.now()).total_seconds() - 1)
    assert site.pruned(RetentionPolicy(max_count=1)) == ((), ())
    site.clock.pass_(1)
    assert site.clock.now() == until
    assert site.pruned(RetentionPolicy(max_count=1)) == ((KEY,), ())


def test_a_store_that_keeps_no_locks() -> None:
    """Only the receipt knows the lock: the store would delete the object."""
    site = LockingSite()
    lax = MemoryStore(now=site.clock.now)
    for key in site.visible():
        lax.put(key, site.store.get(key))
    site.store = lax
    assert site.pruned(RetentionPolicy(max_count=1)) == ((), ())
    assert site.proven() == {KEY, LATER}


def test_a_store_that_refuses() -> None:
    """A lock from elsewhere: the refusal is reported, and the receipt is written back."""
    site = LockingSite()
    locking = MemoryStore(now=site.clock.now, locked_for=LOCKED_FOR)
    for key in (KEY, LATER):
        unlocked = site.body(f"{key}.json").replace(b'"lockedUntil"', b'"unlockedUntil"')
        locking.put(key, iter([site.body(key)]))
        locking.create(f"{key}.json", unlocked)
    site.store = locking
    dropped, (failed,) = site.pruned(RetentionPolicy(max_count=1))
    assert dropped == ()
    assert failed.startswith(f"{KEY}: it is locked until")
    assert len(list(site.store.list(PREFIX))) == 4


def test_a_statement_that_is_locked_for_longer_keeps_no_backup() -> None:
    """Each reading writes another one. It is deleted by a later prune."""
    site = LockingSite()
    policy = RetentionPolicy(max_count=1)
    site.clock.pass_(timedelta(days=2).total_seconds())
    verifier = VerifyFlow("default", "prod", site.store, site.context)
    verifier.verify(KEY)
    site.clock.pass_(timedelta(days=2).total_seconds())
    assert site.pruned(policy) == ((KEY,), ())
    (left,) = (name for name in site.visible() if name.startswith(KEY))
    assert parse_attestation_key(left) is not None
    assert [backup.key for backup in site.catalogue()] == [LATER]
    verifier.verify(LATER)
    site.clock.pass_(timedelta(days=2).total_seconds())
    site.run(key=f"{PREFIX}/2020-11-28T03-00-00Z-00000004.snap")
    assert site.pruned(policy)[0] == (LATER,)
    assert not [name for name in site.visible() if name.startswith(KEY)]
