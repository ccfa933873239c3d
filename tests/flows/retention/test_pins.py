"""How `pin` exempts a backup from the bucket's lifecycle rules, and when it warns."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from tests.adapters.storage.targets import target_with
from tests.fakes.store.faulty import Fault, FaultyStore
from tests.fakes.store.memory import MemoryStore
from tests.flows.retention.held_target import NOW, HeldTarget, ObjectHoldStore, at

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, pin_key, receipt_key
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.storage import (
    ObjectLockedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageUnavailableError,
)
from bao_backup.core.retention.exemption import Exemption
from bao_backup.core.storage.facts import EXPIRY_TAG, ExpiryRule, SparedPins, StoreFacts, UnknownFact
from bao_backup.core.storage.providers import Provider
from bao_backup.flows.retention import pins
from bao_backup.flows.retention.exemptions import exempt_if_pinned, exempt_pinned, remove_exemption
from bao_backup.flows.retention.pins import delete_mark, pin_backup

KEY = "default/prod/2026-01-01T00-00-00Z-0a1b2c3d.snap"
TAGGED = {EXPIRY_TAG: "true"}
DENIED = StorageDeniedError("tag", "denied")
IN_90_DAYS = NOW + timedelta(days=90)
BY_AGE = ExpiryRule(id="by-age", days=30)
BY_TAG = ExpiryRule(id="by-tag", days=30, spares=SparedPins.ALL)
UNLESS_HELD = ExpiryRule(id="unless-held", days=30, spares=SparedPins.ENDLESS)
SAFE = Exemption(is_safe=True)
YEARLY = ExpiryRule(id="yearly", days=365)


@pytest.mark.parametrize(
    ("provider", "rules", "tags", "warns"),
    [
        (Provider.AZURE, UnknownFact.NOT_OFFERED, {}, False),
        (Provider.AZURE, UnknownFact.NOT_OFFERED, None, True),
        (Provider.AZURE, UnknownFact.NOT_OFFERED, {EXPIRY_TAG: "true"}, True),
        (Provider.S3, UnknownFact.NOT_OFFERED, {}, True),
        (Provider.S3, UnknownFact.NOT_PERMITTED, {}, False),
        (Provider.GCS, (ExpiryRule(days=30, spares=SparedPins.ENDLESS),), {}, True),
    ],
)
def test_a_denied_lifecycle_exemption_leaves_a_pin_unsafe_and_a_granted_one_makes_it_safe(
    provider, rules, tags, warns
):
    """A pinned backup is safe if the bucket's lifecycle rules cannot delete it.

    The denial gives a warning that names the missing permission, except in two cases. These are an Azure
    target known to have no expiry tag, and credentials that may not read the rules. `tags=None` stands for a
    target given as a URL, whose tags are unknown.
    """
    memory = MemoryStore()
    memory.facts = StoreFacts(lifecycle=rules)
    memory.tags = tags or {}
    memory.create(KEY, b"snapshot")
    (backup,) = build_catalog(memory.list("default/prod"), "default/prod")
    store = FaultyStore(memory, [Fault("exempt", StorageDeniedError("tag", "denied", hint="grant this"))])
    target = target_with(provider, bucket="bucket", tags=tags or {})
    denied, granted = (
        exempt_pinned(store, target, backup, FOREVER, tags_are_known=tags is not None) for _ in range(2)
    )
    assert not denied.is_safe
    assert "grant this" in denied.warning if warns else denied.warning is None
    assert (granted, memory.exempted) == (SAFE, {KEY})


def test_a_damaged_backup_can_be_pinned():
    held = HeldTarget()
    held.store.create(attestation_key(held.key(1), "damaged", NOW), b"{}")
    backup = held.backup(1)
    pin_backup(held.store, backup, FOREVER, b"{}")
    assert (backup.damaged, held.backup(1).pinned_until) == (True, FOREVER)


@pytest.mark.parametrize("snapshot_is_gone", [False, True])
def test_pinning_during_a_deletion_fails_and_leaves_the_pin_only_while_the_snapshot_exists(snapshot_is_gone):
    """Retention deletes the receipt first, and may still see the pin in time."""
    held = HeldTarget()
    backup = held.backup(1)
    held.store.delete(receipt_key(backup.key))
    if snapshot_is_gone:
        held.store.delete(backup.key)
    with pytest.raises(ObjectNotFoundError):
        pin_backup(held.store, backup, FOREVER, b"{}")
    assert len(held.holds()) == (0 if snapshot_is_gone else 1)


def test_a_pin_fails_if_a_discard_that_has_not_seen_it_deletes_the_snapshot(monkeypatch):
    held = HeldTarget()
    backup = held.backup(1)
    monkeypatch.setattr(pins, "time", SimpleNamespace(sleep=lambda _seconds: held.store.delete(backup.key)))
    with pytest.raises(ObjectNotFoundError, match="deleting the backup"):
        pin_backup(held.store, backup, FOREVER, b"{}")
    assert pin_key(backup.key, FOREVER) not in {stored.key for stored in held.store.list("")}


def test_pinning_during_a_deletion_leaves_the_pin_if_the_store_does_not_say_whether_the_snapshot_exists():
    held = HeldTarget()
    backup = held.backup(1)
    held.store.delete(receipt_key(backup.key))
    store = FaultyStore(
        held.store, [Fault("head", StorageUnavailableError("inspect", "503"), key=backup.key)]
    )
    with pytest.raises(StorageUnavailableError):
        pin_backup(store, backup, FOREVER, b"{}")
    assert len(held.holds()) == 1


class UntaggedStore(MemoryStore):
    """Its objects lack the expiry tag, so it cannot exempt them."""

    def exempt(self, _key, _until):
        return False


def pin_and_exempt(held, provider=Provider.S3, tags=TAGGED, until=FOREVER, faults=()):
    """Pin the backup of hour 1 as `pin` does, which lists the backups first. Returns the exemption."""
    backup = held.backup(1)
    held.pin(1, until)
    held.store.tags = tags
    target = target_with(provider, bucket="bucket", tags=tags)
    return exempt_pinned(FaultyStore(held.store, faults), target, backup, until, tags_are_known=True)


@pytest.mark.parametrize("encrypted", [False, True])
@pytest.mark.parametrize("kind", ["taken", "damaged", "relayed", "shrunk", "forked", "pinned"])
def test_a_pin_exempts_the_snapshot_receipt_signature_marks_and_pins_until_it_is_removed(kind, encrypted):
    """Without its signature (`taken`), the backup would be untrusted. Without a mark, it would look good."""
    held = HeldTarget(encrypted=encrypted)
    held.store.facts = StoreFacts(lifecycle=(BY_TAG,))
    for key in (held.key(1), held.key(2)):
        for hour in (30, 31):
            held.store.create(attestation_key(key, kind, at(hour)), b"{}")
    assert pin_and_exempt(held) == SAFE
    backup = held.backup(1)
    assert held.store.exempted == {backup.key, receipt_key(backup.key), *backup.attestations}
    assert remove_exemption(held.store, target_with(Provider.S3, bucket="b", tags=TAGGED), backup) == ""
    assert held.store.exempted == set()


@pytest.mark.parametrize("call", [1, 2, 3])
def test_after_a_failure_at_any_step_an_exempt_snapshot_still_means_that_all_is_exempt(call):
    """The retry with each backup looks only at the snapshot."""
    held = HeldTarget()
    pin_and_exempt(held, faults=[Fault("exempt", DENIED, call=call)])
    assert held.key(1) not in held.store.exempted
    pin_backup(held.store, held.backup(1), FOREVER, b"{}")
    target = target_with(Provider.S3, bucket="bucket", tags=TAGGED)
    exempt_pinned(held.store, target, held.backup(1), FOREVER, tags_are_known=True)
    assert remove_exemption(
        FaultyStore(held.store, [Fault("exempt", DENIED, call=call)]), target, held.backup(1)
    )
    assert held.key(1) not in held.store.exempted or len(held.store.exempted) == 3


def test_unpinning_a_backup_whose_receipt_is_gone_ends_the_exemption_of_its_other_objects():
    held = HeldTarget()
    pin_and_exempt(held)
    receipt = receipt_key(held.key(1))
    held.store.delete(receipt)
    target = target_with(Provider.S3, bucket="bucket", tags=TAGGED)
    assert remove_exemption(held.store, target, held.backup(1)) == ""
    assert held.store.exempted <= {receipt}


@pytest.mark.parametrize(
    ("rules", "tags", "until", "denied", "named"),
    [
        ((), {}, FOREVER, True, None),
        ((YEARLY,), {}, IN_90_DAYS, True, None),
        ((YEARLY,), TAGGED, IN_90_DAYS, False, None),
        ((BY_TAG,), {}, IN_90_DAYS, False, None),
        ((UNLESS_HELD,), {}, FOREVER, False, None),
        ((UNLESS_HELD,), {}, IN_90_DAYS, False, "unless-held"),
        ((BY_TAG, BY_AGE), TAGGED, FOREVER, False, "by-age"),
        ((YEARLY, BY_TAG), {}, IN_90_DAYS, True, "by-tag"),
        ((), TAGGED, FOREVER, True, EXPIRY_TAG),
        (UnknownFact.NOT_PERMITTED, TAGGED, FOREVER, True, EXPIRY_TAG),
    ],
)
def test_a_pin_is_unsafe_and_names_the_rule_only_if_that_would_still_delete_the_backup(
    rules, tags, until, denied, named
):
    held = HeldTarget()
    held.store.facts = StoreFacts(lifecycle=rules)
    exemption = pin_and_exempt(held, tags=tags, until=until, faults=[Fault("exempt", DENIED)] * denied)
    if named:
        assert (exemption.is_safe, named in exemption.warning) == (False, True)
    else:
        assert exemption == SAFE


@pytest.mark.parametrize("tags", [TAGGED, {}])
def test_if_the_bucket_has_no_rule_yet_only_a_tagged_backup_is_exempted(tags):
    held = HeldTarget()
    assert pin_and_exempt(held, tags=tags) == SAFE
    assert (held.key(1) in held.store.exempted) is bool(tags)


def test_a_backup_from_before_the_target_had_the_tag_is_safe_from_the_rule_for_that_tag():
    held = HeldTarget(UntaggedStore)
    held.store.facts = StoreFacts(lifecycle=(BY_TAG,))
    assert pin_and_exempt(held) == SAFE


@pytest.mark.parametrize(("tags", "tags_are_known"), [(TAGGED, True), ({}, False)])
def test_on_azure_a_pin_that_exempts_nothing_warns_if_the_target_may_have_the_tag(tags, tags_are_known):
    held = HeldTarget(UntaggedStore)
    held.store.facts = StoreFacts(lifecycle=UnknownFact.NOT_OFFERED)
    target = target_with(Provider.AZURE, bucket="bucket", tags=tags)
    exemption = exempt_pinned(held.store, target, held.backup(1), FOREVER, tags_are_known=tags_are_known)
    assert (exemption.is_safe, bool(exemption.warning)) == (False, True)


def test_a_pin_in_a_folder_is_safe_although_a_folder_reports_no_lifecycle_rules():
    held = HeldTarget(UntaggedStore)
    held.store.facts = StoreFacts(lifecycle=UnknownFact.NOT_OFFERED)
    target = parse_target_url("file:///backups")
    assert exempt_pinned(held.store, target, held.backup(1), FOREVER, tags_are_known=False) == SAFE


@pytest.mark.parametrize(("until", "is_safe"), [(FOREVER, True), (IN_90_DAYS, False)])
def test_if_reading_the_rules_fails_a_pin_is_safe_only_if_the_store_exempts_the_backup(until, is_safe):
    held = HeldTarget(ObjectHoldStore)
    fault = Fault("describe", StorageUnavailableError("read the rules", "no response"))
    exemption = pin_and_exempt(held, Provider.GCS, {}, until, [fault])
    assert (exemption.is_safe, held.key(1) in held.store.exempted) == (is_safe, is_safe)
    assert exemption.warning is None if is_safe else "no response" in exemption.warning


@pytest.mark.parametrize(("tags", "warns"), [(TAGGED, True), ({}, False)])
def test_unpin_warns_of_a_denied_tag_change_only_if_the_target_has_the_expiry_tag(tags, warns):
    held = HeldTarget()
    store = FaultyStore(held.store, [Fault("exempt", DENIED)])
    warning = remove_exemption(store, target_with(Provider.S3, bucket="bucket", tags=tags), held.backup(1))
    assert bool(warning) is warns


@pytest.mark.parametrize(
    ("pinned_hour", "denied"), [(1, False), (1, True), (0, False), (2, False), (2, True)]
)
def test_a_new_mark_is_exempted_only_if_its_own_backup_is_pinned_and_a_denial_warns(pinned_hour, denied):
    held = HeldTarget()
    held.pin(pinned_hour)
    mark = held.store.create(attestation_key(held.key(1), "damaged", NOW), b"{}").key
    store = FaultyStore(held.store, [Fault("exempt", DENIED)] * denied)
    assert bool(exempt_if_pinned(store, held.key(1), mark)) is (denied and pinned_hour == 1)
    assert held.store.exempted == ({mark} if pinned_hour == 1 and not denied else set())


@pytest.mark.parametrize("faults", [[], [Fault("exempt", DENIED)]])
def test_deleting_a_mark_that_has_an_object_lock_fails_as_locked_even_if_tags_are_denied(faults):
    store = MemoryStore(locked_for=timedelta(days=1))
    mark = store.create(attestation_key(KEY, "shrunk", NOW), b"{}").key
    with pytest.raises(ObjectLockedError):
        delete_mark(FaultyStore(store, faults), mark)
