"""A failed `unpin` never leaves a pinned backup to a lifecycle rule."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from tests.adapters.storage.targets import target_with
from tests.fakes.store import MemoryStore
from tests.fakes.store.faulty import Fault, FaultyStore
from tests.flows.retention.held_target import NOW, HeldTarget, ObjectHoldStore

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageUnavailableError
from bao_backup.core.storage.facts import EXPIRY_TAG
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.unpin import UnpinRequest, unpin
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext

EXPIRED, IN_FORCE = NOW - timedelta(hours=1), NOW + timedelta(days=30)
DENIED = StorageDeniedError("delete", "denied")
WITH_TAGS = pytest.mark.parametrize("provider", [Provider.S3, Provider.AZURE])


def pinned(*expiries, store_type=MemoryStore):
    """Return a target whose backup of hour 1 has these pins, and is exempt."""
    held = HeldTarget(store_type)
    pins = [held.pin(1, until) for until in expiries]
    for key in (held.key(1), receipt_key(held.key(1)), *pins):
        held.store.exempt(key, FOREVER)
    return held


def run_unpin(held, provider, *faults):
    """Unpin the backup of hour 1, and return the warnings."""
    target = target_with(provider, bucket="bucket", tags={EXPIRY_TAG: "true"})
    opened = OpenTarget(FaultyStore(held.store, faults), target, CredentialFiles())
    selected = SelectedBackups(opened, "default", "prod", listed=held.backups())
    clock, reporter = SimpleNamespace(now=lambda: NOW), SimpleNamespace(report=(warnings := []).append)
    request = UnpinRequest(selected, held.backup(1), held.key(1), by="alice", reason="")
    unpin(request, RunContext(clock, Cancellation(clock), reporter))
    return warnings


@WITH_TAGS
@pytest.mark.parametrize(
    "fault",
    [
        Fault("get", StorageUnavailableError("read", "503")),
        Fault("create", StorageUnavailableError("write", "503")),
        Fault("delete", DENIED),
        Fault("delete", DENIED, call=2),
    ],
    ids=["read", "record", "first pin", "second pin"],
)
def test_a_backup_that_is_still_pinned_after_a_failure_is_still_exempt(provider, fault):
    held = pinned(EXPIRED, IN_FORCE)
    with pytest.raises(StorageError):
        run_unpin(held, provider, fault)
    assert held.backup(1).is_pinned(NOW)
    assert held.store.exempted >= {held.key(1), receipt_key(held.key(1)), *held.holds()}


@WITH_TAGS
def test_unpin_resets_the_remaining_tags_without_asking_for_those_of_a_deleted_pin(provider):
    held = pinned(IN_FORCE, FOREVER)
    pins = held.holds()
    delete_markers = [Fault("exempt", StorageError("tag", "405"), key=pin) for pin in pins]
    assert run_unpin(held, provider, *delete_markers) == []
    assert (held.holds(), held.store.exempted - pins) == (set(), set())


@WITH_TAGS
def test_unpin_warns_if_it_deleted_the_pin_but_cannot_reset_the_tags(provider):
    held = pinned(IN_FORCE)
    assert len(run_unpin(held, provider, Fault("exempt", DENIED))) == 1
    assert (held.holds(), held.key(1) in held.store.exempted) == (set(), True)


@WITH_TAGS
def test_an_expired_pins_tags_are_reset_even_if_it_cannot_be_deleted(provider):
    held = pinned(EXPIRED)
    with pytest.raises(StorageDeniedError):
        run_unpin(held, provider, Fault("delete", DENIED))
    assert held.store.exempted == set()


def test_on_google_unpin_lifts_all_holds():
    held = pinned(FOREVER, store_type=ObjectHoldStore)
    assert run_unpin(held, Provider.GCS) == []
    assert (held.holds(), held.store.exempted) == (set(), set())


@pytest.mark.parametrize(
    "fault",
    [
        Fault("get", StorageUnavailableError("read", "503")),
        Fault("create", StorageUnavailableError("write", "503")),
        Fault("delete", DENIED),
        Fault("exempt", DENIED),
        Fault("delete", DENIED, call=3),
    ],
    ids=["read", "record", "pin", "the pin's hold", "pin without its hold"],
)
def test_on_google_a_backup_that_is_still_pinned_after_a_failure_keeps_all_holds(fault):
    held = pinned(FOREVER, store_type=ObjectHoldStore)
    with pytest.raises(StorageError):
        run_unpin(held, Provider.GCS, fault)
    assert held.backup(1).is_pinned(NOW)
    assert held.store.exempted == {held.key(1), receipt_key(held.key(1)), *held.holds()}


def test_on_google_unpin_warns_if_it_deleted_the_pin_but_the_backup_keeps_its_hold():
    held = pinned(FOREVER, store_type=ObjectHoldStore)
    assert len(run_unpin(held, Provider.GCS, Fault("exempt", DENIED, key=held.key(1)))) == 1
    assert (held.holds(), held.key(1) in held.store.exempted) == (set(), True)
