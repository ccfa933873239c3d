"""The S3 store against MinIO: parts, concurrency, permissions and failures."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import msgspec
import pytest
import time_machine
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.contracts.storage.stores import s3_credentials
from tests.harness.process import wait_until
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    BucketNotFoundError,
    ObjectExistsError,
    StorageDeniedError,
    StorageError,
    StorageFullError,
    StorageLoginError,
    StorageUnavailableError,
    StorageUnreachableError,
)
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

#: As a fault's `times`: the fault repeats forever.
ALWAYS = None
FOLDER = KEY.rpartition("/")[0]


# --- uploads, sweeps and permissions -----------------------------------------------------------


@pytest.mark.parametrize("part_size", [5 * MIB, 8 * MIB])
def test_an_upload_is_split_into_parts_of_the_configured_size(
    s3_settings: Target, minio: Minio, part_size: int
) -> None:
    """The ETag of an S3 multipart upload ends with the number of parts."""
    store = open_store(msgspec.structs.replace(s3_settings, part_size=part_size), s3_credentials(minio))
    etag = store.put(KEY, blocks(33, 700_000)).etag
    parts = -(-33 * 700_000 // part_size)
    assert etag is not None
    assert etag.strip('"').endswith(f"-{parts}")


@pytest.mark.parametrize("concurrency", [1, 4])
def test_the_configured_number_of_parts_is_uploaded_concurrently(
    s3_settings: Target, proxy: FaultyProxy, minio: Minio, concurrency: int
) -> None:
    store = open_store(msgspec.structs.replace(s3_settings, concurrency=concurrency), s3_credentials(minio))
    proxy.set(CallFault(CallFaultKind.HOLD, Call.PART, times=None))
    with ThreadPoolExecutor(1) as pool:
        upload = pool.submit(store.put, KEY, blocks(44))
        wait_until("parts are under way", lambda: proxy.count(Call.PART), equals=concurrency, seconds=60)
        time.sleep(0.3)  # give further parts time to arrive
        assert proxy.count(Call.PART) == concurrency
        proxy.release()
        upload.result()
    assert proxy.count(Call.PART) == 9


def test_a_user_with_only_object_list_and_multipart_rights_can_do_a_runs_operations(
    proxy: FaultyProxy, minio: Minio, bucket: str, s3_settings: Target
) -> None:
    """On S3, these are put, create, get, list, sweep and delete.

    No other kind of request is sent, such as one that creates a bucket.
    """
    rights = ["PutObject", "GetObject", "DeleteObject", "AbortMultipartUpload"]
    lists = ["ListBucket", "ListBucketMultipartUploads", "ListMultipartUploadParts"]
    user = minio.add_user("writer", "secret-of-writer", [f"s3:{right}" for right in rights + lists], [bucket])
    store = open_store(
        s3_settings,
        {"AWS_ACCESS_KEY_ID": user.keys.access_key, "AWS_SECRET_ACCESS_KEY": user.keys.secret_key},
    )
    store.put(KEY, blocks(6))
    store.create(f"{KEY}.json", b"{}")
    assert len(read(store)) == 6 * MIB
    assert keys(store, "backups") == [KEY, f"{KEY}.json"]
    store.sweep("backups")
    store.delete(KEY)
    assert proxy.count(Call.OTHER) == 0


def test_a_sweep_measures_an_uploads_age_from_its_last_part_not_from_its_start(
    s3_settings: Target, minio: Minio, bucket: str
) -> None:
    store = open_store(s3_settings, s3_credentials(minio))
    upload = minio.root.begin_upload(bucket, KEY)
    time.sleep(0.1)
    between = time.time()
    time.sleep(0.1)
    minio.root.call_api(
        "PUT", f"/{bucket}/{KEY}", {"partNumber": "1", "uploadId": upload.upload_id}, b"x" * 10
    )
    with time_machine.travel(between + 60, tick=False):
        assert store.sweep(FOLDER, 60) == 0
    with time_machine.travel(time.time() + 61):
        assert store.sweep(FOLDER, 60) == 1
    assert minio.root.uploads(bucket) == []


def test_a_sweep_aborts_only_backup_and_receipt_uploads_in_the_clusters_own_folder(
    s3_settings: Target, minio: Minio, bucket: str
) -> None:
    foreign = [
        f"{FOLDER}/somebody-elses-database.tar",
        f"{FOLDER}/{KEY.rpartition('/')[2]}.old",
        f"{FOLDER}/deeper/{KEY.rpartition('/')[2]}",
        f"{FOLDER}-2/{KEY.rpartition('/')[2]}",
    ]
    for key in (*foreign, KEY, f"{KEY}.json"):
        minio.root.begin_upload(bucket, key)
    time.sleep(0.6)
    store = open_store(s3_settings, s3_credentials(minio))
    assert store.sweep(FOLDER, 0.5) == 2
    assert sorted(upload.key for upload in minio.root.uploads(bucket)) == sorted(foreign)


def test_snapshot_and_receipt_get_the_configured_storage_class_and_tags(
    s3_settings: Target, minio: Minio, bucket: str
) -> None:
    settings = msgspec.structs.replace(
        s3_settings, storage_class="REDUCED_REDUNDANCY", tags={"team": "vault + co/1"}
    )
    store = open_store(settings, s3_credentials(minio))
    store.put(KEY, blocks(6))
    store.create(f"{KEY}.json", b"{}")
    listing = minio.root.call_api("GET", f"/{bucket}", {"list-type": "2"}).body
    assert listing.count(b"<StorageClass>REDUCED_REDUNDANCY<") == 2
    for key in keys(store):
        tags = minio.root.call_api("GET", f"/{bucket}/{key}", {"tagging": ""}).body
        assert b"<Key>team</Key><Value>vault + co/1</Value>" in tags


def test_a_put_only_user_can_upload_but_is_denied_delete_list_head_and_sweep(
    minio: Minio, bucket: str, s3_settings: Target
) -> None:
    user = minio.add_user("keeper", "secret-of-keeper", ["s3:PutObject"], [bucket])
    store = open_store(
        s3_settings, {"accessKeyId": user.keys.access_key, "secretAccessKey": user.keys.secret_key}
    )
    store.put(KEY, blocks(1))
    refused: list[Callable[[], object]] = [
        lambda: store.delete(KEY),
        lambda: keys(store),
        lambda: store.head(KEY),
        lambda: store.sweep(""),
    ]
    for act in refused:
        with pytest.raises(StorageDeniedError):
            act()


# --- failures ----------------------------------------------------------------------------------


class Watched:
    """A source of twenty blocks that records whether it was closed."""

    def __init__(self) -> None:
        self._blocks = blocks(20)
        self.closed = False

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        return next(self._blocks)

    def close(self) -> None:
        """Record the call, as a stand-in for a generator's `close`."""
        self.closed = True


FAILURES = [
    (Call.INITIATE, 403, "AccessDenied", StorageDeniedError),
    (Call.INITIATE, 403, "InvalidAccessKeyId", StorageLoginError),
    (Call.INITIATE, 404, "NoSuchBucket", BucketNotFoundError),
    (Call.PART, 500, "InternalError", StorageUnavailableError),
    (Call.PART, 503, "SlowDown", StorageUnavailableError),
    (Call.PART, 403, "ExpiredToken", StorageLoginError),
    (Call.PART, 507, "XMinioStorageFull", StorageFullError),
    (Call.COMPLETE, 500, "InternalError", StorageUnavailableError),
    (Call.COMPLETE, 503, "ServiceUnavailable", StorageUnavailableError),
    (Call.COMPLETE, 403, "AccessDenied", StorageDeniedError),
]


@pytest.mark.parametrize(("call", "status", "code", "error"), FAILURES)
def test_a_failed_upload_step_raises_the_matching_error_and_leaves_nothing_behind(
    s3_store: Store,
    proxy: FaultyProxy,
    minio: Minio,
    bucket: str,
    call: Call,
    status: int,
    code: str,
    error: type[StorageError],
) -> None:
    """The steps are the start, a part and the completion of an S3 multipart upload.

    The source of the data is closed, and the next upload succeeds.
    """
    proxy.set(CallFault(CallFaultKind.ANSWER, call, nth=1, times=ALWAYS, status=status, code=code))
    source = Watched()
    begun = time.monotonic()
    with pytest.raises(error) as raised:
        s3_store.put(KEY, source)
    assert time.monotonic() - begun < 60  # no request has waited for its timeout
    assert source.closed
    assert code in raised.value.why
    assert minio.root.keys_in(bucket) == []
    assert minio.root.uploads(bucket) == []
    proxy.set()
    s3_store.put(KEY, blocks(6))
    assert len(read(s3_store)) == 6 * MIB


@pytest.mark.parametrize(
    ("kind", "error"),
    [(CallFaultKind.DROP, StorageError), (CallFaultKind.HOLD, StorageUnavailableError)],
)
def test_an_upload_whose_parts_keep_dropping_or_hanging_fails_and_leaves_nothing(
    s3_settings: Target,
    proxy: FaultyProxy,
    minio: Minio,
    bucket: str,
    kind: CallFaultKind,
    error: type[StorageError],
) -> None:
    """The error is marked as transient."""
    proxy.set(CallFault(kind, Call.PART, nth=2, times=ALWAYS))
    if kind is CallFaultKind.HOLD:
        s3_settings = msgspec.structs.replace(s3_settings, request_timeout_seconds=7, max_retries=0)
    with pytest.raises(error) as raised:
        open_store(s3_settings, s3_credentials(minio)).put(KEY, blocks(20))
    assert raised.value.transient
    assert minio.root.keys_in(bucket) == []
    assert minio.root.uploads(bucket) == []


@pytest.mark.parametrize("call", [Call.INITIATE, Call.PART, Call.COMPLETE])
def test_an_upload_succeeds_after_a_single_503_at_any_step(
    s3_store: Store, proxy: FaultyProxy, call: Call
) -> None:
    """The steps are the start, a part and the completion of an S3 multipart upload."""
    proxy.set(CallFault(CallFaultKind.ANSWER, call, status=503, code="SlowDown"))
    s3_store.put(KEY, blocks(11))
    assert proxy.reached.is_set()
    assert read(s3_store) == b"".join(blocks(11))


def test_an_upload_fails_transiently_and_stores_nothing_if_the_server_is_killed(
    s3_store: Store, minio: Minio, bucket: str
) -> None:
    """After a restart of the server, the same store uploads again."""

    def source() -> Iterator[bytes]:
        yield from blocks(8)
        minio.kill()
        yield from blocks(12)

    with pytest.raises((StorageUnreachableError, StorageUnavailableError)) as raised:
        s3_store.put(KEY, source())
    assert raised.value.transient
    minio.start()
    assert minio.root.keys_in(bucket) == []
    s3_store.put(KEY, blocks(6))
    assert read(s3_store) == b"".join(blocks(6))


@pytest.mark.parametrize("lost", [CallFaultKind.LOSE, CallFaultKind.DROP])
def test_a_create_whose_connection_always_breaks_raises_a_storage_error(
    s3_store: Store, proxy: FaultyProxy, minio: Minio, bucket: str, lost: CallFaultKind
) -> None:
    """If the requests are lost, nothing is stored, and the error must not be ObjectExistsError.

    If only the responses are lost, the object is stored although the create fails.
    """
    proxy.set(CallFault(lost, Call.PUT, times=ALWAYS))
    with pytest.raises(StorageError) as raised:
        s3_store.create(KEY, b"body")
    there = minio.root.keys_in(bucket) == [KEY]
    assert there == (lost is CallFaultKind.LOSE)
    assert there or not isinstance(raised.value, ObjectExistsError)


@pytest.mark.parametrize("call", [Call.PUT, Call.HEAD, Call.DELETE])
def test_create_head_and_delete_succeed_after_one_connection_reset(s3_store, proxy, call):
    proxy.set(CallFault(CallFaultKind.DROP, call))
    s3_store.create(KEY, b"body")
    assert s3_store.head(KEY).size == 4
    s3_store.delete(KEY)
    assert proxy.reached.is_set()
    assert keys(s3_store) == []


def test_the_request_after_a_refused_conditional_create_succeeds(s3_store):
    """MinIO resets the connection after such a refusal."""
    for _ in range(20):
        s3_store.create(KEY, b"first")
        with pytest.raises(ObjectExistsError):
            s3_store.create(KEY, b"second")
        s3_store.delete(KEY)
    assert keys(s3_store) == []
