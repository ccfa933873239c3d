"""How `pin` exempts a backup from the bucket's lifecycle rules, and when it warns."""

import pytest
from tests.adapters.storage.targets import target_with
from tests.fakes.store.faulty import Fault, FaultyStore
from tests.fakes.store.memory import MemoryStore

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.storage.facts import EXPIRY_TAG, ExpiryRule, SparedPins, StoreFacts, UnknownFact
from bao_backup.core.storage.providers import Provider
from bao_backup.flows.retention.pins import exempt_pinned

KEY = "default/prod/2026-01-01T00-00-00Z-0a1b2c3d.snap"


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
    memory.create(KEY, b"snapshot")
    (backup,) = build_catalog(memory.list("default/prod"), "default/prod")
    store = FaultyStore(memory, [Fault("exempt", StorageDeniedError("tag", "denied", hint="grant this"))])
    target = target_with(provider, bucket="bucket", tags=tags or {})
    denied, granted = (
        exempt_pinned(store, target, backup, FOREVER, tags_are_known=tags is not None) for _ in range(2)
    )
    assert not denied.is_safe
    assert "grant this" in denied.warning if warns else denied.warning is None
    assert (granted, memory.exempted) == ((True, None), {KEY})
