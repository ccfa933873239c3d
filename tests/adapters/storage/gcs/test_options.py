"""Options of a target on Google Cloud Storage are sent with each upload."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from tests.adapters.storage.targets import target_with
from tests.contracts.storage.operations import MIB, blocks
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.gcs_uploads import ResumableService

from bao_backup.adapters.storage import open_store
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import attestation_key
from bao_backup.core.documents.target import ObjectLock
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import LockMode
from bao_backup.ports import Store

ACCOUNT = AccountKey().file
KMS_KEY = "projects/p/locations/eu/keyRings/r/cryptoKeys/k"


def opened(service: ResumableService, **options: Any) -> Store:
    """Open a store on the stand-in with these target options."""
    settings = target_with(
        provider=Provider.GCS,
        bucket="bucket",
        endpoint=service.url,
        part_size=5 * MIB,
        max_retries=1,
        **options,
    )
    return open_store(settings, {"credentials.json": ACCOUNT})


def put_both(store: Store) -> None:
    """Upload a snapshot in two parts, and create a receipt."""
    store.put("body", blocks(6))
    store.create("receipt", b"{}")


@pytest.mark.parametrize("key", ["body", "receipt"])
def test_snapshot_and_receipt_get_the_targets_storage_class_metadata_and_kms_key(key: str) -> None:
    """The uploads go to Google Cloud Storage."""
    with ResumableService() as service:
        put_both(opened(service, storage_class="NEARLINE", metadata={"team": "a b"}, kms_key_name=KMS_KEY))
        assert service.object_metadata[key]["storageClass"] == "NEARLINE"
        assert service.object_metadata[key]["metadata"] == {"team": "a b"}
        assert service.queries[key]["kmsKeyName"] == [KMS_KEY]


def test_without_options_uploads_send_no_storage_class_metadata_or_kms_key() -> None:
    """They are left out so that the defaults of the Google Cloud Storage bucket can apply."""
    with ResumableService() as service:
        put_both(opened(service))
        assert service.object_metadata["body"] == {}
        assert set(service.object_metadata["receipt"]) == {"md5Hash"}
        assert "kmsKeyName" not in service.queries["body"]


@pytest.mark.parametrize(
    ("mode", "word"), [(LockMode.GOVERNANCE, "Unlocked"), (LockMode.COMPLIANCE, "Locked")]
)
def test_uploads_set_the_configured_retention_mode_and_period_on_snapshot_and_receipt(
    mode: LockMode, word: str
) -> None:
    """On Google Cloud Storage the lock is part of the upload, so the object never exists without it."""
    with ResumableService() as service:
        store = opened(service, object_lock=ObjectLock(mode=mode, days=3))
        before = datetime.now(UTC).replace(microsecond=0)
        for sent in (store.put("body", blocks(6)), store.create("receipt", b"{}")):
            assert sent.locked_until is not None
            assert before <= sent.locked_until - timedelta(days=3) <= datetime.now(UTC)
            until = sent.locked_until.isoformat().replace("+00:00", "Z")
            assert service.object_metadata[sent.key]["retention"] == {"mode": word, "retainUntilTime": until}


@pytest.mark.parametrize("kind", [*AttestationKind, "pinned"])
def test_of_the_objects_beside_a_backup_only_pins_and_marks_are_left_unlocked(kind: str) -> None:
    """S3 locks all of them, since it lets a locked object be deleted."""
    key = attestation_key("a/2026-01-01T00-00-00Z-0a1b2c3d.snap.age", kind, datetime.now(UTC))
    lock = ObjectLock(mode=LockMode.COMPLIANCE, days=3)
    with ResumableService() as service:
        opened(service, object_lock=lock).create(key, b"{}")
        is_locked = "retention" in service.object_metadata[key]
    assert is_locked == (kind not in {"pinned", "shrunk", "forked", "damaged"})
    assert target_with(Provider.AZURE, bucket="b", object_lock=lock).lock_for(key) == (
        lock if is_locked else None
    )
    assert target_with(Provider.S3, bucket="b", object_lock=lock).lock_for(key) == lock


@pytest.mark.parametrize("key", ["body", "receipt"])
def test_an_upload_fails_and_deletes_the_object_if_the_service_ignores_the_lock(key: str) -> None:
    """The service is Google Cloud Storage. The hint names storage.objects.setRetention."""
    with ResumableService() as service:
        service.heeds = False
        store = opened(service, object_lock=ObjectLock(mode=LockMode.COMPLIANCE, days=3))
        with pytest.raises(StorageError) as raised:
            store.put(key, blocks(6)) if key == "body" else store.create(key, b"{}")
        assert "storage.objects.setRetention" in raised.value.hint
        assert (service.deleted, service.objects) == ([key], {})


def test_an_upload_fails_and_deletes_the_object_if_the_services_md5_differs() -> None:
    """Google Cloud Storage reports another MD5 than that of the data sent: StoredDiffersError is raised."""
    with ResumableService() as service:
        service.spoils = True
        with pytest.raises(StoredDiffersError):
            opened(service).put("body", blocks(6))
        assert (service.deleted, service.objects) == (["body"], {})


@pytest.mark.servers
def test_put_and_create_store_the_storage_class_and_metadata_on_fake_gcs_server(
    fake_gcs: FakeGcs, gcs_bucket: str
) -> None:
    settings = target_with(
        provider=Provider.GCS,
        bucket=gcs_bucket,
        endpoint=fake_gcs.url,
        part_size=5 * MIB,
        storage_class="NEARLINE",
        metadata={"team": "a b"},
    )
    store = open_store(settings, {"credentials.json": ACCOUNT})
    put_both(store)
    for key, body in (("body", b"".join(blocks(6))), ("receipt", b"{}")):
        assert fake_gcs.get(gcs_bucket, key) == body
        resource = fake_gcs.call_api("GET", f"/storage/v1/b/{gcs_bucket}/o/{key}").json()
        assert (resource["storageClass"], resource["metadata"]) == ("NEARLINE", {"team": "a b"})
