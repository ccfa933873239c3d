"""Options of a target on S3, checked on a real MinIO."""

import base64
import hashlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

import pytest
from tests.adapters.storage.targets import target_with
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.contracts.storage.stores import s3_credentials
from tests.harness import build
from tests.harness.process import wait_until
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import Minio
from tests.harness.storage.s3 import NAMESPACE

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.documents.provider_options import S3Options
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES
from bao_backup.core.storage.settings import LockMode
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

RECEIPT = f"{KEY}.json"
KMS_KEY = "key-of-tests"
#: The proxy classifies the request that sets a lock as a plain PUT.
LOCKING = Call.PUT
_number = count()


@pytest.fixture(scope="module")
def locking(servers_folder: Path) -> Iterator[Minio]:
    """A separate MinIO with encryption, because locked objects cannot be removed."""
    with Minio(servers_folder / "minio-options", build.binary("minio"), kms_key=KMS_KEY) as server:
        yield server


@pytest.fixture
def lockable(locking: Minio) -> str:
    """A bucket with object lock."""
    name = f"lockable-{next(_number)}"
    locking.root.make_lockable(name)
    return name


def opened(minio: Minio, bucket: str, **options: Any) -> Store:
    """Open a store on the bucket with these options and a single retry."""
    settings = target_with(
        bucket=bucket,
        endpoint=minio.url,
        part_size=5 * MIB,
        max_retries=1,
        **options,
    )
    return open_store(settings, s3_credentials(minio))


def put_both(store: Store) -> None:
    """Upload a snapshot in two parts and create a receipt, then read the snapshot back."""
    store.put(KEY, blocks(6))
    store.create(RECEIPT, b"{}")
    assert read(store) == b"".join(blocks(6))


def headers_of(minio: Minio, bucket: str, key: str, **more: str) -> dict[str, str]:
    """Return the response headers of a HEAD request. `more` are request headers."""
    request_headers = {name.replace("_", "-"): value for name, value in more.items()}
    return dict(minio.root.call_api("HEAD", f"/{bucket}/{key}", headers=request_headers).headers)


def retention_of(minio: Minio, bucket: str, key: str) -> tuple[str, datetime]:
    """Return the object's lock mode and the end of its retention."""
    found = ET.fromstring(minio.root.call_api("GET", f"/{bucket}/{key}", {"retention": ""}).body)
    until = found.findtext("s3:RetainUntilDate", "", NAMESPACE)
    return found.findtext("s3:Mode", "", NAMESPACE), datetime.fromisoformat(until)


# --- metadata, encryption and checksums --------------------------------------------------------


@pytest.mark.parametrize("key", [KEY, RECEIPT])
def test_snapshot_and_receipt_get_the_targets_metadata_storage_class_and_tags(
    locking: Minio, lockable: str, key: str
) -> None:
    store = opened(
        locking,
        lockable,
        metadata={"team": "platform, two", "ticket_1": "a=b;c"},
        storage_class="REDUCED_REDUNDANCY",
        tags={"team": "vault + co/1"},
    )
    put_both(store)
    headers = headers_of(locking, lockable, key)
    assert (headers["x-amz-meta-team"], headers["x-amz-meta-ticket_1"]) == ("platform, two", "a=b;c")
    assert headers["x-amz-storage-class"] == "REDUCED_REDUNDANCY"
    tags = locking.root.call_api("GET", f"/{lockable}/{key}", {"tagging": ""}).body
    assert b"<Key>team</Key><Value>vault + co/1</Value>" in tags


@pytest.mark.parametrize("key", [KEY, RECEIPT])
@pytest.mark.parametrize(
    ("options", "expected_headers"),
    [
        ({"sse": "AES256"}, {"x-amz-server-side-encryption": "AES256"}),
        (
            {"sse": "aws:kms", "kms_key_id": KMS_KEY},
            {
                "x-amz-server-side-encryption": "aws:kms",
                "x-amz-server-side-encryption-aws-kms-key-id": f"arn:aws:kms:{KMS_KEY}",
            },
        ),
    ],
    ids=["SSE-S3", "SSE-KMS"],
)
def test_snapshot_and_receipt_are_stored_with_the_configured_server_side_encryption(
    locking: Minio, lockable: str, key: str, options: dict[str, str], expected_headers: dict[str, str]
) -> None:
    put_both(opened(locking, lockable, **options))
    found = headers_of(locking, lockable, key)
    assert {name: found.get(name) for name in expected_headers} == expected_headers


def test_an_unknown_kms_key_fails_the_upload_and_leaves_nothing_behind(locking: Minio, lockable: str) -> None:
    store = opened(locking, lockable, sse="aws:kms", kms_key_id="no-such-key")
    with pytest.raises(StorageError):
        store.put(KEY, blocks(6))
    assert locking.root.keys_in(lockable) == []
    assert locking.root.uploads(lockable) == []


@pytest.mark.parametrize(
    ("checksum", "kind", "end"), [("SHA256", "COMPOSITE", "-2"), ("CRC64NVME", "FULL_OBJECT", "")]
)
def test_the_store_keeps_a_composite_sha256_or_a_full_object_crc64_as_configured(
    locking: Minio, lockable: str, checksum: str, kind: str, end: str
) -> None:
    put_both(opened(locking, lockable, checksum=checksum))
    headers = headers_of(locking, lockable, KEY, x_amz_checksum_mode="ENABLED")
    found = headers[f"x-amz-checksum-{checksum.lower()}"]
    # MinIO names the type only if it is not the default.
    assert headers.get("x-amz-checksum-type", "COMPOSITE") == kind
    assert found.endswith(end)
    assert ("-" in found) == bool(end)


# --- locks -------------------------------------------------------------------------------------


@pytest.mark.parametrize("mode", LockMode)
def test_snapshot_and_receipt_are_locked_for_the_configured_days_and_resist_deletion(
    locking: Minio, lockable: str, mode: LockMode
) -> None:
    """On S3, the period counts from the time of each upload, and the locked version cannot be deleted."""
    store = opened(locking, lockable, object_lock=ObjectLock(mode=mode, days=3))
    before = datetime.now(UTC).replace(microsecond=0)
    sent = [store.put(KEY, blocks(6)), store.create(RECEIPT, b"{}")]
    after = datetime.now(UTC)
    for each in sent:
        assert each.locked_until is not None
        assert before <= each.locked_until - timedelta(days=3) <= after
        assert retention_of(locking, lockable, each.key) == (mode, each.locked_until)
        refused = locking.root.request("DELETE", f"/{lockable}/{each.key}", {"versionId": each.version or ""})
        assert refused.status >= 400


def test_only_our_version_is_locked_if_the_key_is_overwritten_between_upload_and_lock(
    locking: Minio, lockable: str
) -> None:
    """On S3, the object lock is set by a separate request after the upload."""
    with FaultyProxy(locking.url) as proxy, ThreadPoolExecutor(1) as pool:
        settings = Target(
            bucket=lockable, endpoint=proxy.url, object_lock=ObjectLock(mode=LockMode.GOVERNANCE, days=1)
        )
        store = open_store(settings, s3_credentials(locking))
        proxy.set(CallFault(CallFaultKind.HOLD, LOCKING))
        upload = pool.submit(store.put, KEY, blocks(6))
        wait_until("the lock is asked for", lambda: proxy.count(LOCKING) > 0, seconds=30)
        locking.root.put(lockable, KEY, b"theirs")
        proxy.release()
        sent = upload.result()
    ours = locking.root.call_api(
        "GET", f"/{lockable}/{KEY}", {"retention": "", "versionId": sent.version or ""}
    )
    assert b"GOVERNANCE" in ours.body
    newest = locking.root.request("GET", f"/{lockable}/{KEY}", {"retention": ""})
    assert b"NoSuchObjectLockConfiguration" in newest.body


def lock_by_default(minio: Minio, bucket: str) -> None:
    """Lock all new objects of the bucket for ten days."""
    default = (
        "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
        "<Mode>COMPLIANCE</Mode><Days>10</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
    )
    minio.root.call_api("PUT", f"/{bucket}", {"object-lock": ""}, default.encode())


@pytest.mark.parametrize("by_default", [True, False])
def test_with_s3_object_lock_an_upload_reports_the_end_of_the_buckets_default_lock(
    locking: Minio, lockable: str, by_default: bool
) -> None:
    """Without a default retention, it reports no lock."""
    if by_default:
        lock_by_default(locking, lockable)
    store = opened(locking, lockable, s3=S3Options(object_lock=True))
    for sent in (store.put(KEY, blocks(6)), store.create(RECEIPT, b"{}")):
        if by_default:
            assert retention_of(locking, lockable, sent.key) == ("COMPLIANCE", sent.locked_until)
        else:
            assert sent.locked_until is None


def test_reading_the_end_of_the_default_lock_is_retried_after_a_503(locking: Minio, lockable: str) -> None:
    """After a create, the S3 store reads when the bucket's default lock ends, since the receipt needs it."""
    lock_by_default(locking, lockable)
    with FaultyProxy(locking.url) as proxy:
        proxy.set(CallFault(CallFaultKind.ANSWER, Call.GET, status=503, code="SlowDown"))
        settings = Target(
            bucket=lockable,
            endpoint=proxy.url,
            max_retries=1,
            s3=S3Options(object_lock=True),
        )
        sent = open_store(settings, s3_credentials(locking)).create(RECEIPT, b"{}")
        assert proxy.count(Call.GET) == 2
    assert retention_of(locking, lockable, RECEIPT) == ("COMPLIANCE", sent.locked_until)


def test_delete_many_keeps_locked_and_held_objects_visible_and_deletes_the_others(locking, lockable):
    """An S3 delete marker would hide an object on which somebody later set a lock or a legal hold."""
    store = opened(locking, lockable, s3=S3Options(object_lock=True))
    for key in ("free", "held", "locked"):
        store.create(key, b"x")
    until = f"<RetainUntilDate>{datetime.now(UTC) + timedelta(days=1):%Y-%m-%dT%H:%M:%SZ}</RetainUntilDate>"
    for key, what, body in (
        ("held", "legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>"),
        ("locked", "retention", f"<Retention><Mode>GOVERNANCE</Mode>{until}</Retention>".encode()),
    ):
        digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        locking.root.call_api("PUT", f"/{lockable}/{key}", {what: ""}, body, {"content-md5": digest})
    for _ in range(2):  # the second time, "free" has a delete marker
        kept = store.delete_many(["free", "held", "locked", "missing"])
        assert {key: error.reason for key, error in kept.items()} == dict.fromkeys(
            ("held", "locked"), "ObjectLocked"
        )
    assert keys(store) == ["held", "locked"]


def test_deletes_succeed_if_the_target_expects_object_lock_but_the_bucket_has_none(locking):
    locking.root.make_bucket("never-locked")
    store = opened(locking, "never-locked", s3=S3Options(object_lock=True))
    store.create(RECEIPT, b"{}")
    assert (store.delete_many([RECEIPT]), keys(store)) == ({}, [])


def test_a_longer_default_lock_of_the_bucket_is_kept_and_reported(locking: Minio, lockable: str) -> None:
    """The S3 bucket locks new objects for ten days, and the target asks for three."""
    lock_by_default(locking, lockable)
    store = opened(locking, lockable, object_lock=ObjectLock(mode=LockMode.GOVERNANCE, days=3))
    sent = store.put(KEY, blocks(1))
    assert sent.locked_until is not None
    assert retention_of(locking, lockable, KEY) == ("COMPLIANCE", sent.locked_until)
    assert sent.locked_until - datetime.now(UTC) > timedelta(days=9)


def test_locking_in_a_bucket_without_object_lock_fails_and_leaves_no_object(locking: Minio) -> None:
    """The hint says that the bucket must be created with object lock."""
    locking.root.make_bucket("without-locks")
    store = opened(locking, "without-locks", object_lock=ObjectLock(mode=LockMode.GOVERNANCE, days=1))
    acts: list[Callable[[], object]] = [
        lambda: store.put(KEY, blocks(6)),
        lambda: store.create(RECEIPT, b"{}"),
    ]
    for act in acts:
        with pytest.raises(StorageError) as raised:
            act()
        assert "lock s3://without-locks/" in raised.value.message
        assert "created with object lock" in raised.value.hint
    assert locking.root.keys_in("without-locks") == []


def test_without_permission_to_lock_an_upload_fails_and_leaves_no_unlocked_object(
    locking: Minio, lockable: str
) -> None:
    rights = ["PutObject", "GetObject", "DeleteObject", "AbortMultipartUpload", "ListBucket"]
    user = locking.add_user("no-locks", "secret-of-no-locks", [f"s3:{right}" for right in rights], [lockable])
    settings = Target(
        bucket=lockable, endpoint=locking.url, object_lock=ObjectLock(mode=LockMode.COMPLIANCE, days=1)
    )
    store = open_store(
        settings, {"accessKeyId": user.keys.access_key, "secretAccessKey": user.keys.secret_key}
    )
    with pytest.raises(StorageError) as raised:
        store.put(KEY, blocks(1))
    assert "s3:PutObjectRetention" in raised.value.hint
    assert keys(store) == []


def test_pinning_and_unpinning_change_the_expiry_tag_and_keep_other_tags(locking, lockable):
    """On S3, `exempt` sets the tag to "pinned" and back. It returns False for an object without the tag."""
    store = opened(locking, lockable, tags={"team": "a", EXPIRY_TAG: EXPIRY_TAG_EXPIRES})
    store.create(KEY, b"x")
    for until, value in ((FOREVER, "pinned"), (None, EXPIRY_TAG_EXPIRES)):
        assert store.exempt(KEY, until)
        tags = ET.fromstring(locking.root.call_api("GET", f"/{lockable}/{KEY}", {"tagging": ""}).body)
        assert {tag[0].text: tag[1].text for tag in tags[0]} == {"team": "a", EXPIRY_TAG: value}
    locking.root.put(lockable, "untagged", b"x")
    assert not store.exempt("untagged", FOREVER)
