"""What a hold or its release tells the user, and how long the release is kept."""

import pytest
from tests.core.retention.stored import DAY, NOW, SECOND, aged
from tests.fakes.store.memory import MemoryStore

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import attestation_key
from bao_backup.core.formatting import format_time
from bao_backup.core.retention.holds import Hold, HoldKind, Release
from bao_backup.flows.retention.prune import delete_orphaned_attestations

KEY = aged(1).key


@pytest.mark.parametrize(
    ("kind", "until", "description"),
    [
        (HoldKind.PINNED, NOW, f"until {format_time(NOW)}: audit"),
        (HoldKind.PINNED, FOREVER, "forever: audit"),
        (HoldKind.SHRUNK, None, "audit"),
    ],
)
def test_a_hold_is_described_with_its_expiry_if_it_has_one(kind, until, description):
    assert Hold(kind=kind, backup=KEY, until=until, reason="audit").description == description


@pytest.mark.parametrize("signer", ["0a1b2c3d", ""])
def test_a_release_is_described_as_signed_only_if_a_trusted_key_signed_it(signer):
    release = Release(
        kind=AttestationKind.ACCEPTED, backup=KEY, time=NOW, by="ann", reason="", ended=(), signed_by=signer
    )
    assert (f"signed by {signer}" in release.description) == bool(signer)


@pytest.mark.parametrize("kind", ["accepted", "unpinned"])
def test_the_release_of_a_deleted_backup_is_pruned_after_400_days(kind):
    store = MemoryStore()
    kept, expired = (attestation_key(KEY, kind, NOW - age) for age in (400 * DAY, 400 * DAY + SECOND))
    for key in (kept, expired):
        store.create(key, b"{}")
    delete_orphaned_attestations(store, "ns/c", NOW, None)
    assert [stored.key for stored in store.list("ns/c")] == [kept]
