"""`copy` repeats a user's `accept` or `unpin` in a secondary target, and ends no other hold there."""

from datetime import timedelta
from hashlib import sha256

import pytest
from tests.fakes.store import Fault, FaultyStore
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.held_target import DIGEST, NOW, HeldTarget
from tests.flows.retention.test_release import ACCEPTED, DENIED, UNPINNED, releases
from tests.flows.site import PREFIX, Site

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.catalog.names import companion_key_for
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.retention.holds import ClearedMark, ReleasedBackup
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.retention.release import propagate_acceptances, propagate_releases, was_released

TOMORROW = NOW + timedelta(days=1)


class Route:
    """Two targets with the same backups. Each method is a step of `copy`, and returns its warnings."""

    def __init__(self, *, encrypted=False):
        self.source, self.destination = HeldTarget(), HeldTarget(encrypted=encrypted)
        self.site = Site(earlier=False)
        self.trusted = []

    def copy_hold(self, hour, key):
        """Copy a mark or pin of this backup to the destination, and return its key there."""
        copy_key = companion_key_for(self.destination.key(hour), key)
        return self.destination.store.create(copy_key, self.source.body(key)).key

    def trust_new_key(self, folder):
        key, pem = make_key(folder)
        self.trusted.append(read_public_key(pem, "of the test"))
        return key

    def repeat_releases(self, *faults):
        store, copies = FaultyStore(self.destination.store, faults), self.destination.backups()
        return list(propagate_releases(self.source.store, store, copies, self.trusted, self.site.context))

    def repeat_acceptances(self, *faults):
        store, copies = FaultyStore(self.destination.store, faults), self.destination.backups()
        context = self.site.context
        return list(
            propagate_acceptances(self.source.store, store, PREFIX, copies, 50, self.trusted, context)
        )

    def accept_loss(self, hour, **release):
        """Mark and accept a loss of 200 entries in the source, and return the key of the record."""
        self.source.shrink(hour, since=hour - 1, lost=200)
        self.source.release(hour, ACCEPTED, **release)
        return max(self.source.objects(ACCEPTED), key=lambda key: key.startswith(self.source.key(hour)))


@pytest.fixture
def route():
    return Route()


def plant_release(target, hour, kind, key, body):
    """Write an unsigned release of this backup, which claims to have deleted the object `key`."""
    mark = ClearedMark(key=key, sha256=sha256(body).hexdigest(), said="")
    released = ReleasedBackup(time=NOW, by="mallory", reason="", marks=(mark,), tool="")
    return attest(target.store, kind, target.key(hour), DIGEST, released)


@pytest.mark.parametrize("encrypted", [False, True])
def test_the_copies_of_released_holds_are_deleted_and_the_destinations_own_pin_stays(encrypted):
    """The oldest release is unreadable, but needs no warning, since that backup's copy has no hold."""
    route = Route(encrypted=encrypted)
    source = route.source
    source.pin(0)
    route.copy_hold(1, source.shrink(1, since=0))
    route.copy_hold(2, source.pin(2))
    route.copy_hold(2, source.pin(2, TOMORROW))
    own = route.destination.pin(2, TOMORROW + timedelta(days=1))
    for seconds, (hour, kind) in enumerate([(0, UNPINNED), (1, ACCEPTED), (2, UNPINNED)]):
        source.release(hour, kind, now=NOW + timedelta(seconds=seconds))
    source.overwrite(min(source.objects(UNPINNED)), b"garbage")
    assert route.repeat_releases() == []
    assert route.destination.holds() == {own}
    assert [(release.kind, release.backup) for release in releases(route.destination)] == [
        (ACCEPTED, route.destination.key(1)),
        (UNPINNED, route.destination.key(2)),
    ]


def test_an_unpin_in_the_source_leaves_no_trace_on_a_copy_with_another_pin_of_the_same_name(route):
    route.source.pin(1, body=b'{"by": "alice"}')
    own = route.destination.pin(1, body=b'{"by": "bob"}')
    route.source.release(1, UNPINNED)
    assert route.repeat_releases() == []
    assert (route.destination.holds(), route.destination.objects(UNPINNED)) == ({own}, [])
    assert route.site.reporter.words == []


def test_an_unpin_whose_pin_still_exists_in_the_source_does_not_touch_the_copys_pin(route):
    """Write permission must not be enough to release a hold, even until the pin is copied again."""
    pin = route.copy_hold(1, route.source.pin(1))
    plant_release(route.source, 1, UNPINNED, pin, b"{}")
    assert route.repeat_releases(Fault("create", DENIED, key=pin)) == []
    assert (route.destination.holds(), route.destination.objects(UNPINNED)) == ({pin}, [])


def test_repeating_a_release_lists_only_the_clusters_own_folder(route):
    """The source's credentials may be limited to that folder."""
    route.copy_hold(1, route.source.pin(1))
    route.source.release(1, UNPINNED)
    store = route.source.store = FaultyStore(route.source.store)
    assert (route.repeat_releases(), route.destination.holds()) == ([], set())
    assert {prefix for method, prefix in store.calls if method == "list"} == {PREFIX}


def test_a_backup_that_was_unpinned_and_pinned_again_stays_pinned_in_the_destination(route):
    """The same run may apply the destination's retention next."""
    pin = route.copy_hold(1, route.source.pin(1, body=b'{"reason": "first"}'))
    route.source.release(1, UNPINNED)
    route.source.pin(1, body=b'{"reason": "second"}')
    assert route.repeat_releases() == []
    assert route.destination.body(pin) == b'{"reason": "second"}'


def test_a_denied_release_warns_with_the_command_and_succeeds_in_the_next_run(route):
    mark = route.copy_hold(1, route.source.shrink(1, since=0))
    route.source.release(1, ACCEPTED)
    (warning,) = route.repeat_releases(Fault("delete", DENIED))
    assert f"bao-backup accept {route.source.name(1)}" in warning
    assert route.destination.holds() == {mark}
    assert (route.repeat_releases(), route.destination.holds()) == ([], set())


@pytest.mark.parametrize(("hour", "kind"), [(2, UNPINNED), (1, ACCEPTED)], ids=["other backup", "other kind"])
def test_a_release_deletes_no_pin_unless_it_is_an_unpin_of_that_backup(route, hour, kind):
    """Anybody with write access to the source may have written the release."""
    pins = {route.destination.pin(1), route.destination.pin(2)}
    plant_release(route.source, hour, kind, min(pins), b"{}")
    assert (route.repeat_releases(), route.destination.holds()) == ([], pins)


def test_an_unsigned_release_that_is_swapped_for_a_signed_one_between_two_reads_deletes_no_pin(
    route, tmp_path
):
    """The signed release is of another pin."""
    source, own = route.source, route.destination.pin(1)
    source.pin(1, TOMORROW)
    source.release(1, UNPINNED, signing_key=route.trust_new_key(tmp_path))
    (record,) = source.objects(UNPINNED)
    signed = source.body(record)
    source.store.delete(record)
    plant_release(source, 1, UNPINNED, own, b"{}")

    class SwappingStore(FaultyStore):
        def get(self, key, *, etag=None):
            if key == record and ("get", record) in self.calls:
                return iter([signed])
            return super().get(key, etag=etag)

    source.store = SwappingStore(source.store)
    assert (len(route.repeat_releases()), route.destination.holds()) == (1, {own})


@pytest.mark.parametrize("step", [Route.repeat_releases, Route.repeat_acceptances])
def test_a_cancelled_run_releases_no_more_holds(route, step):
    mark = route.copy_hold(1, route.source.shrink(1, since=0))
    route.source.release(1, ACCEPTED)
    route.site.stop.cancel("ended by SIGTERM")
    with pytest.raises(InterruptedRunError):
        step(route)
    assert route.destination.holds() == {mark}


def test_the_destinations_own_mark_is_released_in_the_name_of_the_user_who_accepted_that_loss(route):
    """The later acceptance is of another loss, and the destination's newest mark of a third one."""
    route.destination.shrink(2, since=0, lost=700)
    unaccepted = route.destination.shrink(5, since=4)
    route.accept_loss(1, by="alice", reason="engine retired")
    route.accept_loss(4, by="bob", reason="cleaned up", now=TOMORROW)
    assert (route.repeat_acceptances(), route.destination.holds()) == ([], {unaccepted})
    (release,) = releases(route.destination)
    assert (release.backup, release.by, release.reason) == (route.source.key(2), "alice", "engine retired")


@pytest.mark.parametrize("difference", ["larger loss", "also forked", "unsigned", "mark still in the source"])
def test_the_destinations_own_mark_stays_unless_a_valid_acceptance_covers_it(route, tmp_path, difference):
    marks = {route.destination.shrink(2, since=0, lost=701 if difference == "larger loss" else 700)}
    key = route.trust_new_key(tmp_path)
    route.accept_loss(1, signing_key=None if difference == "unsigned" else key)
    if difference == "also forked":
        marks.add(route.destination.fork(2, since=0))
    if difference == "mark still in the source":
        route.source.shrink(1, since=0, lost=200)
    assert (route.repeat_acceptances(), route.destination.holds()) == ([], marks)


def test_an_acceptance_that_lists_another_backups_mark_releases_nothing(route):
    own = route.destination.shrink(2, since=1)
    other = route.source.shrink(4, since=3)
    plant_release(route.source, 2, ACCEPTED, other, route.source.body(other))
    assert (route.repeat_acceptances(), route.destination.holds()) == ([], {own})


def test_accepting_an_unreadable_mark_releases_the_destinations_mark_for_that_period(route):
    route.destination.shrink(2, since=0)
    route.source.overwrite(route.source.shrink(1, since=0), b"garbage")
    route.source.release(1, ACCEPTED)
    assert (route.repeat_acceptances(), route.destination.holds()) == ([], set())


@pytest.mark.parametrize("state", ["invalid", "archived", "deleted since the listing"])
def test_an_unreadable_acceptance_keeps_its_hold_and_does_not_stop_the_later_ones(route, state):
    """The readable acceptance before it must not be applied in its place."""
    route.destination.shrink(1, since=0)
    mark = route.destination.shrink(3, since=2)
    route.destination.shrink(5, since=4)
    _, record, _ = (route.accept_loss(hour, now=NOW + timedelta(seconds=hour)) for hour in (1, 3, 5))
    if state == "invalid":
        route.source.overwrite(record, b"garbage")
    else:
        error = (ObjectArchivedError if state == "archived" else ObjectNotFoundError)("read", state)
        route.source.store = FaultyStore(route.source.store, [Fault("get", error, key=record)])
    assert (route.repeat_acceptances(), route.destination.holds()) == ([], {mark})


def test_a_mark_that_a_user_accepts_in_the_destination_during_the_run_is_skipped(route):
    mark = route.destination.shrink(2, since=0)
    route.accept_loss(1)
    assert route.repeat_acceptances(Fault("get", ObjectNotFoundError("read", "gone"), key=mark)) == []
    assert route.destination.objects(ACCEPTED) == []


@pytest.mark.parametrize(("denied", "stays"), [("delete", True), ("create", False)])
def test_a_destination_that_denies_the_acceptance_of_its_own_mark_causes_a_warning(route, denied, stays):
    """If the mark stays, the command names the destination's marked backup, and not the source's."""
    route.destination.shrink(2, since=0)
    route.accept_loss(1)
    (warning,) = route.repeat_acceptances(Fault(denied, DENIED))
    assert route.destination.backup(2).shrunk is stays
    assert (f"bao-backup accept {route.destination.name(2)}" in warning) is stays


@pytest.mark.parametrize("encrypted", [False, True])
def test_only_the_very_pin_that_a_user_released_in_the_destination_counts_as_released(encrypted):
    """`copy` skips such a pin. The others have the same content, or the same key."""
    route = Route(encrypted=encrypted)
    source, destination = route.source, route.destination
    released = source.pin(1)
    route.copy_hold(1, released)
    destination.release(1, UNPINNED)

    def is_skipped(pin):
        return was_released(source.store, destination.store, pin, destination.backup(1).attestations)

    assert is_skipped(released)
    assert not is_skipped(source.pin(1, TOMORROW))
    source.overwrite(released, b'{"reason": "again"}')
    assert not is_skipped(released)


@pytest.mark.parametrize("state", ["invalid", "deleted since the listing"])
def test_an_unreadable_unpin_in_the_destination_does_not_keep_a_pin_from_being_copied(route, state):
    source, destination = route.source, route.destination
    pin = route.copy_hold(1, source.pin(1))
    destination.release(1, UNPINNED)
    (record,) = destination.objects(UNPINNED)
    destination.store.delete(record)
    if state == "invalid":
        destination.store.create(record, b"garbage")
    assert not was_released(source.store, destination.store, pin, [record])
