"""With trusted keys, a restore accepts only a backup that one of them signed."""

from pathlib import Path

import pytest
from tests.flows.backup.test_signatures import make_key
from tests.flows.restore.site import FOREIGN, RestoreSite, sha256
from tests.flows.site import EARLIER, PREFIX

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import attestation_key, receipt_key
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.errors.verification import StoredDiffersError, UntrustedBackupError
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.storage.read import read_receipt

LATER = f"{PREFIX}/2020-11-22T01-30-00Z-badbad01.snap"
LATEST = BackupChoice(latest=True)


@pytest.fixture
def site(tmp_path: Path) -> RestoreSite:
    """A site with a trusted key that has signed the backup at EARLIER, but not LATER or FOREIGN."""
    site = RestoreSite()
    site.backup(LATER)
    for key in (EARLIER, receipt_key(EARLIER)):
        site.store.delete(key)
    site.signing_key, public_key = make_key(tmp_path)
    site.cluster.archive = lambda: iter([site.old])
    site.backup(EARLIER)
    site.cluster.archive = lambda: iter([site.new])
    site.trusted = [read_public_key(public_key, "of the test")]
    return site


@pytest.mark.parametrize("before", [False, True])
def test_a_newer_unsigned_backup_is_skipped_for_the_newest_signed_one(
    site: RestoreSite, before: bool
) -> None:
    """The restore has trusted keys. Its warning does not suggest restoring the skipped backup by its key."""
    wanted = BackupChoice(before=site.clock.now()) if before else LATEST
    restored = site.run(choice=wanted)
    assert restored.key == EARLIER
    assert f"{LATER} is newer, but was skipped: the backup is not signed" in restored.warnings
    site.check(data="old", submissions=1, safety=True)


def test_without_trusted_keys_latest_selects_the_newest_backup_even_if_unsigned(site: RestoreSite) -> None:
    site.trusted = ()
    with site.flow(choice=LATEST) as flow:
        assert flow.prepare().stored.key == LATER


@pytest.mark.parametrize("key", [LATER, FOREIGN])
def test_a_restore_with_trusted_keys_refuses_an_unsigned_backup_before_any_server_call(
    site: RestoreSite, key: str
) -> None:
    """The backup is chosen by its key, in the cluster's own folder or in another cluster's."""
    with pytest.raises(UntrustedBackupError, match="the backup is not signed"):
        site.run(choice=BackupChoice(key=key))
    assert site.bao.calls == []
    site.check(data="new", submissions=0, safety=False)


@pytest.mark.parametrize("body", [None, b"{}"])
def test_a_missing_or_damaged_receipt_is_refused_only_with_trusted_keys(
    site: RestoreSite, body: bytes | None
) -> None:
    """Without trusted keys, the backup's own checksums are enough for a restore by key."""
    site.store.delete(receipt_key(EARLIER))
    if body is not None:
        site.store.create(receipt_key(EARLIER), body)
    with pytest.raises(UntrustedBackupError, match="receipt"):
        site.run()
    site.check(data="new", submissions=0, safety=False)
    site.trusted = ()
    assert site.run().key == EARLIER


def test_a_restore_with_trusted_keys_reports_a_mistyped_backup_key_as_not_found(site: RestoreSite) -> None:
    with pytest.raises(ObjectNotFoundError):
        site.run(choice=BackupChoice(key=f"{PREFIX}/nothing.snap"))


def test_a_restore_refuses_a_replaced_snapshot_under_a_signed_receipt(site: RestoreSite) -> None:
    """The signature covers the receipt, and the receipt contains the snapshot's digest."""
    site.store.delete(EARLIER)
    site.store.create(EARLIER, site.new)
    with pytest.raises(StoredDiffersError):
        site.run()
    assert site.cluster.submissions == 0


def test_with_trusted_keys_and_no_signed_backup_latest_fails_and_names_the_newest(site: RestoreSite) -> None:
    receipt = read_receipt(site.store, EARLIER)
    assert receipt.finished is not None
    site.store.delete(attestation_key(EARLIER, AttestationKind.TAKEN, receipt.finished))
    with pytest.raises(UntrustedBackupError, match=LATER):
        site.run(choice=LATEST)


def test_the_safety_backup_is_signed_and_accepted_under_the_same_trusted_keys(site: RestoreSite) -> None:
    safety_key = site.run().safety_key
    assert verify_receipt_signature(site.store, read_receipt(site.store, safety_key), site.trusted)
    with site.flow(choice=BackupChoice(key=safety_key)) as flow:
        assert flow.prepare().contents.sha256 == sha256(site.new)


def test_with_trusted_keys_restoring_a_local_file_warns_unless_a_digest_is_given(
    site: RestoreSite, tmp_path: Path
) -> None:
    """The warning says that the file has no signature."""
    file = tmp_path / "vault.snap"
    file.write_bytes(site.old)
    for digest, warned in (("", True), (sha256(site.old), False)):
        wanted = BackupChoice(file=str(file), sha256=digest)
        with site.flow(choice=wanted, source=None, store=SnapshotFile(file)) as flow:
            assert any("no signature" in each for each in flow.prepare().warnings) is warned
