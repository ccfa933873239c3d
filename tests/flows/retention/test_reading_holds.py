"""What `show`, `report` and the warnings learn about a target's holds and releases."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.held_target import DIGEST, NOW, HeldTarget, at
from tests.flows.retention.test_release import ACCEPTED, DENIED, UNPINNED, releases
from tests.flows.site import PREFIX

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.attestations.predicates import DamagedBackup, PastRestore
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import extract_backup_names, parse_attestation_key
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.continuity import RESTORE_CAUSE_PHRASE
from bao_backup.core.retention.holds import HoldKind
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.retention.holds import (
    describe_fork,
    describe_loss,
    read_holds,
    read_known_breaks,
    read_releases,
)

RESTORE = PastRestore(time=at(0), restored="the-restored-backup")


@pytest.fixture
def target():
    return HeldTarget()


def damage(target, found=NOW, message=""):
    """Mark the backup of hour 1 as damaged, and return the mark's key."""
    mark = DamagedBackup(time=found, found=found, reason="SnapshotCorrupt", message=message, tool="")
    return attest(target.store, AttestationKind.DAMAGED, target.key(1), DIGEST, mark)


#: Each function puts a hold on the backup of hour 1, and returns the key of its object.
HOLDS = {
    HoldKind.PINNED: lambda target: target.pin(1),
    HoldKind.SHRUNK: lambda target: target.shrink(1, since=0),
    HoldKind.FORKED: lambda target: target.fork(1, since=0),
    HoldKind.DAMAGED: damage,
}


@pytest.mark.parametrize("kind", HOLDS)
@pytest.mark.parametrize(
    "body",
    [b"garbage", b'{"by": "\xff"}', b'{"x": ' + b"[" * 20_000, None],
    ids=["not JSON", "not UTF-8", "deeply nested", "archived"],
)
def test_a_hold_whose_object_is_unreadable_is_still_listed(target, kind, body):
    key = HOLDS[kind](target)
    if body is None:
        target.store.archived.add(key)
    else:
        target.overwrite(key, body)
    (hold,) = read_holds(target.store, target.backup(1), NOW)
    assert (hold.kind, hold.backup, bool(hold.reason)) == (kind, target.key(1), True)


@pytest.mark.parametrize("kind", HOLDS)
def test_a_hold_that_was_released_since_the_listing_is_left_out(target, kind):
    key = HOLDS[kind](target)
    backup = target.backup(1)
    target.store.delete(key)
    assert list(read_holds(target.store, backup, NOW)) == []


def test_a_pin_is_listed_until_it_expires_and_a_mark_with_its_time(target):
    now = at(24)
    expiries = [now + timedelta(seconds=seconds) for seconds in (-1, 0, 1)]
    for until in expiries:
        target.pin(1, until)
    target.shrink(1, since=0)
    mark, pin = read_holds(target.store, target.backup(1), now)
    assert (mark.kind, mark.time, pin.kind, pin.until) == ("shrunk", at(1), "pinned", expiries[-1])


def test_a_damaged_backup_is_listed_with_its_newest_finding(target):
    damage(target, NOW + timedelta(hours=1), "first")
    damage(target, NOW + timedelta(hours=2), "second")
    (hold,) = read_holds(target.store, target.backup(1), NOW)
    assert (hold.kind, hold.backup) == (HoldKind.DAMAGED, target.key(1))
    assert (hold.time, hold.reason) == (NOW + timedelta(hours=2), "second")


@pytest.mark.parametrize(("kind", "is_held"), [("pre-restore", True), ("break-glass", True), ("", False)])
def test_a_safety_backup_or_break_glass_copy_is_listed_as_held_by_its_class(target, kind, is_held):
    holds = read_holds(target.store, replace(target.backup(1), kind=kind), NOW)
    assert [(hold.kind, hold.backup) for hold in holds] == [(HoldKind.CLASS, target.key(1))] * is_held


def test_of_two_forks_the_newest_is_described_with_the_backup_before_it(target):
    target.fork(1, since=0)
    target.fork(3, since=2)
    target.shrink(5, since=4)
    described = describe_fork(target.store, target.backups())
    assert extract_backup_names(described) == [target.name(3), target.name(2)]


@pytest.mark.parametrize(
    ("restored", "described"), [((), 5), ((5,), 3), ((5, 3), 1), ((3, 1), 5), ((5, 3, 1), 5)]
)
def test_the_newest_loss_is_described_but_one_from_a_restore_hides_no_other(target, restored, described):
    for hour in (1, 3, 5):
        target.shrink(hour, since=hour - 1, restore=RESTORE if hour in restored else None)
    loss = describe_loss(target.store, target.backups())
    assert extract_backup_names(loss) == [target.name(described), target.name(described - 1)]
    assert "logical/kv" in loss
    assert (RESTORE_CAUSE_PHRASE in loss) is (described in restored)


@pytest.mark.parametrize(("kind", "describe"), [("shrunk", describe_loss), ("forked", describe_fork)])
def test_a_loss_or_fork_is_described_even_if_the_store_denies_reading_its_mark(target, kind, describe):
    HOLDS[kind](target)
    store = FaultyStore(target.store, [Fault("get", DENIED)])
    assert extract_backup_names(describe(store, target.backups())) == [target.name(1)]


def test_marked_unreadable_and_accepted_breaks_are_all_known(target):
    target.fork(1, since=0)
    target.release(1, ACCEPTED)
    target.overwrite(target.fork(3, since=2), b"garbage")
    target.shrink(5, since=4)
    known = read_known_breaks(target.store, PREFIX, target.backups(), ())
    assert {(each.kind, each.backup, each.previous) for each in known} == {
        ("forked", target.key(1), target.key(0)),
        ("forked", target.key(3), ""),
        ("shrunk", target.key(5), target.key(4)),
    }


def test_with_trusted_keys_an_unsigned_release_is_listed_too_but_without_a_signer(target, tmp_path):
    key, pem = make_key(tmp_path)
    trusted = read_public_key(pem, "of the test")
    for hour, signing_key in ((1, key), (2, None)):
        target.pin(hour)
        target.release(hour, UNPINNED, signing_key=signing_key)
    assert [release.signed_by for release in releases(target, [trusted])] == [trusted.key_id, ""]


@pytest.mark.parametrize(
    "copy_key", [f"moved/{PREFIX}/{{}}", f"{PREFIX}/{{}}.age"], ids=["moved", "encrypted"]
)
def test_a_release_of_a_moved_or_encrypted_backup_counts_only_once_the_pin_is_gone(target, copy_key):
    """The record still names the pin by its original key."""
    pin = target.pin(1)
    target.release(1, UNPINNED)
    (record,) = target.objects(UNPINNED)
    store = MemoryStore()
    pin_copy, record_copy = (
        store.create(key.replace(target.key(1), copy_key.format(target.name(1))), body).key
        for key, body in ((pin, b"{}"), (record, target.body(record)))
    )
    name = parse_attestation_key(record_copy)
    releases, rejected = read_releases(store, [name], ())
    assert (releases, type(rejected[name])) == ([], VerificationError)
    store.delete(pin_copy)
    assert [release.by for release in read_releases(store, [name], ())[0]] == ["alice"]


def test_an_acceptance_does_not_count_while_the_store_denies_reading_a_mark_that_is_still_there(target):
    mark = target.shrink(1, since=0)
    body = target.body(mark)
    target.release(1, AttestationKind.ACCEPTED)
    target.store.create(mark, body)
    store = FaultyStore(target.store, [Fault("get", StorageDeniedError("read", "denied"), key=mark, times=9)])
    with pytest.raises(StorageDeniedError):
        read_known_breaks(store, PREFIX, (), ())
