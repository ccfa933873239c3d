"""`accept` and `unpin` delete only the holds that the user named, and record who did so."""

from datetime import timedelta

import pytest
from tests.fakes.store import Fault, FaultyStore
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.held_target import NOW, HeldTarget, ObjectHoldStore
from tests.flows.site import EARLIER, PREFIX, Site

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import parse_attestation_key, parse_attestation_keys, pin_key, receipt_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectNotFoundError,
    StorageDeniedError,
    StorageFullError,
    StorageUnavailableError,
)
from bao_backup.core.retention.holds import ReleasedBackup
from bao_backup.flows.attestations.statements import read_attestation
from bao_backup.flows.retention.automatic_pins import TargetBackups
from bao_backup.flows.retention.holds import read_releases
from bao_backup.flows.retention.release import accept_everywhere, release_hold, unique_backup_names
from bao_backup.flows.storage.read import read_receipt

ACCEPTED, UNPINNED = AttestationKind.ACCEPTED, AttestationKind.UNPINNED
DENIED = StorageDeniedError("change", "denied")


def releases(target, trusted=()):
    """Return the target's releases as `report` reads them, oldest first."""
    names = parse_attestation_keys(target.objects(ACCEPTED, UNPINNED), {ACCEPTED, UNPINNED})
    found, rejected = read_releases(target.store, names, trusted)
    assert rejected == {}
    return found


def accept(key, signing_key=None, **targets):
    listings = [
        TargetBackups(name, target.store, Target(bucket="bucket"), target.backups())
        for name, target in targets.items()
    ]
    return accept_everywhere(
        listings, key, 50, by="alice", reason="why", now=NOW, signing_key=signing_key, pin=False
    )


def places(entries):
    return [(entry.target, entry.name) for entry in entries]


@pytest.mark.parametrize("kind", [ACCEPTED, UNPINNED])
def test_accept_deletes_all_of_a_backups_marks_and_unpin_all_of_its_pins_and_nothing_else(kind):
    target = HeldTarget()
    held = {
        ACCEPTED: {target.shrink(1, since=0), target.fork(1, since=0)},
        UNPINNED: {target.pin(1), target.pin(1, NOW + timedelta(days=1))},
    }
    target.shrink(3, since=2)
    target.pin(3)
    before = target.holds()
    assert target.release(1, kind, reason="why") == ""
    assert target.holds() == before - held[kind]
    (release,) = releases(target)
    assert (release.kind, release.backup, release.by, release.reason) == (kind, target.key(1), "alice", "why")
    assert len(release.ended) == 2


def test_the_record_of_a_release_names_the_backups_digest():
    site = Site()
    site.store.create(pin_key(EARLIER, FOREVER), b"{}")
    release_hold(site.store, site.catalogue()[0], UNPINNED, by="alice", reason="", now=NOW)
    (name,) = parse_attestation_keys((stored.key for stored in site.store.list(PREFIX)), {UNPINNED})
    record = read_attestation(site.store, name, ReleasedBackup)
    assert record.sha256 == read_receipt(site.store, EARLIER).sha256


@pytest.mark.parametrize("state", ["receipt is gone", "receipt is archived", "mark is archived"])
def test_a_mark_is_accepted_and_recorded_even_if_it_or_the_receipt_is_unreadable(state):
    target = HeldTarget()
    mark, receipt = target.shrink(1, since=0), receipt_key(target.key(1))
    if state == "receipt is gone":
        target.store.delete(receipt)
    else:
        target.store.archived.add(mark if state == "mark is archived" else receipt)
    assert target.release(1, ACCEPTED) == ""
    assert (target.holds(), len(releases(target))) == (set(), 1)


def test_unpin_writes_a_valid_record_if_another_user_deletes_the_pin_at_the_same_time():
    target = HeldTarget()
    gone = Fault("get", ObjectNotFoundError("read", "gone"), key=target.pin(1), call=2)
    target.store = FaultyStore(target.store, [gone])
    assert (target.release(1, UNPINNED), len(releases(target))) == ("", 1)


def test_releases_within_one_second_are_all_recorded_in_their_order():
    target = HeldTarget()
    for reason in ("first", "second", "third"):
        target.pin(1, body=b'{"reason": "%s"}' % reason.encode())
        target.release(1, UNPINNED, reason=reason)
    assert [release.reason for release in releases(target)] == ["first", "second", "third"]


@pytest.mark.parametrize("kind", [ACCEPTED, UNPINNED])
@pytest.mark.parametrize("deleted_by_first", [0, 1])
def test_a_failed_release_counts_only_for_what_no_later_one_deleted(kind, deleted_by_first):
    target = HeldTarget()
    if kind is ACCEPTED:
        target.shrink(1, since=0)
        target.fork(1, since=0)
    else:
        target.pin(1)
        target.pin(1, NOW + timedelta(days=1))
    store = target.store
    target.store = FaultyStore(store, [Fault("delete", DENIED, call=deleted_by_first + 1)])
    with pytest.raises(StorageDeniedError):
        target.release(1, kind, reason="failed")
    target.store = store
    target.release(1, kind, reason="succeeded")
    expected = [("failed", 1), ("succeeded", 1)] if deleted_by_first else [("succeeded", 2)]
    assert [(release.reason, len(release.ended)) for release in releases(target)] == expected


@pytest.mark.parametrize("error", [DENIED, StorageFullError("write", "no space")], ids=["denied", "full"])
def test_accept_ends_the_hold_and_warns_if_its_record_is_denied_or_does_not_fit(error):
    """Otherwise a hold would keep a full disk full."""
    target = HeldTarget()
    target.shrink(1, since=0)
    target.store = FaultyStore(target.store, [Fault("create", error)])
    (warning,) = accept(target.key(1), primary=target).warnings
    assert (error.why in warning, target.holds()) == (True, set())


def test_accept_fails_and_keeps_the_mark_if_the_store_is_down_when_it_writes_the_record():
    target = HeldTarget()
    mark = target.shrink(1, since=0)
    target.store = FaultyStore(target.store, [Fault("create", StorageUnavailableError("write", "down"))])
    with pytest.raises(StorageUnavailableError):
        accept(target.key(1), primary=target)
    assert target.holds() == {mark}


def test_accept_and_unpin_lift_the_object_hold_on_what_they_delete():
    target = HeldTarget(ObjectHoldStore)
    mark, pin = target.shrink(1, since=0), target.pin(1)
    target.store.exempted.update({mark, pin})
    target.release(1, ACCEPTED)
    assert target.holds() == target.store.exempted == {pin}
    target.release(1, UNPINNED)
    assert target.holds() == target.store.exempted == set()


@pytest.mark.parametrize(
    "other_event",
    [
        lambda target: {target.shrink(4, since=3)},
        lambda target: {target.shrink(2, since=0, lost=1000), target.fork(2, since=0)},
        lambda target: {target.fork(2, since=0)},
    ],
    ids=["a later loss", "the same loss and a fork", "a fork at the same time"],
)
@pytest.mark.parametrize("where", ["primary", "offsite"])
def test_accepting_a_loss_keeps_the_marks_of_a_backup_with_another_event(other_event, where):
    targets = {"primary": HeldTarget(), "offsite": HeldTarget()}
    targets["primary"].shrink(1, since=0)
    marks = other_event(targets[where])
    result = accept(targets["primary"].key(1), **targets)
    assert targets["primary"].holds() | targets["offsite"].holds() == marks
    (marked,) = {parse_attestation_key(mark).backup for mark in marks}
    assert [(entry.target, entry.backup.key) for entry in result.remaining] == [(where, marked)]
    assert result.warnings == []


@pytest.mark.parametrize(("lost", "stays"), [(700, False), (701, True)])
def test_accept_keeps_another_targets_mark_only_if_the_rest_of_its_loss_would_be_marked(lost, stays):
    primary, offsite = HeldTarget(), HeldTarget()
    primary.shrink(1, since=0, lost=200)
    offsite.shrink(2, since=0, lost=lost)
    accept(primary.key(1), primary=primary, offsite=offsite)
    assert offsite.backup(2).shrunk is stays


@pytest.mark.parametrize("losses", [(100, 1000), (1000, 100)])
def test_accept_clears_the_backups_mark_in_an_encrypted_target_and_signs_each_record(tmp_path, losses):
    """The user named this backup, so the size of its loss in each target does not matter."""
    primary, offsite = HeldTarget(), HeldTarget(encrypted=True)
    for target, lost in zip((primary, offsite), losses, strict=True):
        target.shrink(1, since=0, lost=lost)
    key, pem = make_key(tmp_path)
    result = accept(primary.key(1), key, primary=primary, offsite=offsite)
    assert places(result.released) == [("primary", primary.name(1)), ("offsite", offsite.name(1))]
    assert unique_backup_names(result.released) == [primary.name(1)]
    for target in (primary, offsite):
        (release,) = releases(target, [read_public_key(pem, "of the test")])
        assert (target.holds(), release.reason, bool(release.signed_by)) == (set(), "why", True)


def test_a_target_that_denies_accept_is_reported_as_still_marked_and_the_next_one_is_cleared():
    primary, spare, offsite = HeldTarget(), HeldTarget(), HeldTarget()
    (mark,) = {target.shrink(1, since=0) for target in (primary, spare, offsite)}
    spare.store = FaultyStore(spare.store, [Fault("delete", DENIED)])
    result = accept(primary.key(1), primary=primary, spare=spare, offsite=offsite)
    assert [target.holds() for target in (primary, spare, offsite)] == [set(), {mark}, set()]
    assert places(result.remaining) == [("spare", spare.name(1))]
    (warning,) = result.warnings
    assert (spare.name(1) in warning, "spare" in warning) == (True, True)


def test_accepting_an_unmarked_backup_changes_nothing_and_names_the_marked_ones():
    target = HeldTarget()
    marks = {target.shrink(1, since=0), target.fork(3, since=2)}
    with pytest.raises(ConfigurationError) as raised:
        accept(target.key(2), primary=target)
    assert [hour for hour in range(6) if target.name(hour) in raised.value.hint] == [1, 3]
    assert target.holds() == marks
