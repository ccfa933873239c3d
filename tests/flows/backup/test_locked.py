"""Backups under an object lock: the receipt records the lock, and retention keeps them until it expires."""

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
        """Prune, and return the keys of the deleted backups and the messages of the failures."""
        plan = plan_of(self.store, policy, self.clock.now())
        outcome = prune.execute_plan(
            self.store, plan, self.stop, on_locked=lambda error: self.locked.append(error.message)
        )
        assert outcome.kept == 2 - len(outcome.dropped)
        return outcome.dropped, outcome.failed


def test_the_receipt_records_the_lock_expiry_or_none_on_a_store_without_locks() -> None:
    site = LockingSite()
    receipt = decode_receipt(site.body(f"{KEY}.json"), KEY)
    assert receipt.locked_until == site.store.head(KEY).modified + LOCKED_FOR
    plain = Site()
    assert decode_receipt(plain.body(f"{EARLIER}.json"), EARLIER).locked_until is None


def test_retention_keeps_a_locked_backup_without_error_and_deletes_it_after_expiry() -> None:
    site = LockingSite()
    policy = RetentionPolicy(max_count=1, locked_for=LOCKED_FOR)
    plan = plan_of(site.store, policy, site.clock.now())
    assert [decision.why.partition(" until")[0] for decision in plan.decisions][1:] == ["locked"]
    assert site.pruned(policy) == ((), ())
    site.clock.pass_(LOCKED_FOR.total_seconds())
    assert site.pruned(policy) == ((KEY,), ())


def test_a_prune_keeps_and_reports_a_locked_backup_although_the_policy_has_no_lock() -> None:
    """The receipt records the lock, which matters if the lock was since removed from the document."""
    site = LockingSite()
    assert site.pruned(RetentionPolicy(max_count=1)) == ((), ())
    (message,) = site.locked
    assert f"{KEY}: the backup is locked until 2020-11-25 02:00:07 UTC" in message
    assert site.proven() == {KEY, LATER}


def test_a_locked_backup_is_kept_until_the_exact_second_in_its_receipt() -> None:
    site = LockingSite()
    until = decode_receipt(site.body(f"{KEY}.json"), KEY).locked_until
    assert until is not None
    site.clock.pass_((until - site.clock.now()).total_seconds() - 1)
    assert site.pruned(RetentionPolicy(max_count=1)) == ((), ())
    site.clock.pass_(1)
    assert site.clock.now() == until
    assert site.pruned(RetentionPolicy(max_count=1)) == ((KEY,), ())


def test_a_prune_honours_a_lock_in_the_receipt_even_if_the_store_does_not_enforce_it() -> None:
    site = LockingSite()
    lax = MemoryStore(now=site.clock.now)
    for key in site.visible():
        lax.put(key, site.store.get(key))
    site.store = lax
    assert site.pruned(RetentionPolicy(max_count=1)) == ((), ())
    assert site.proven() == {KEY, LATER}


def test_a_lock_unknown_to_the_receipt_fails_the_deletion_and_keeps_both_objects() -> None:
    """Something other than bao-backup locked the snapshot. The backup must not lose its receipt."""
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


def test_an_attestation_locked_for_longer_does_not_stop_the_deletion_of_its_backup() -> None:
    """Each verification writes a new, locked attestation. A later prune deletes the leftover one."""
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
