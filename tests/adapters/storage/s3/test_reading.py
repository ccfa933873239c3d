"""Reading from S3, and connections to it."""

from collections.abc import Callable

import msgspec
import pytest
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.contracts.storage.stores import s3_credentials
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    BucketNotFoundError,
    ObjectChangedError,
    StorageError,
    StorageUnavailableError,
    StorageUntrustedError,
)
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

ALWAYS = None


# --- reading -----------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", [CallFaultKind.RESET, CallFaultKind.CLOSE, CallFaultKind.STALL])
def test_a_download_that_breaks_off_or_stalls_twice_resumes_and_returns_all_bytes(
    s3_store: Store, s3_settings: Target, minio: Minio, proxy: FaultyProxy, kind: CallFaultKind
) -> None:
    """The download is from S3."""
    s3_store.put(KEY, blocks(40))
    if kind is CallFaultKind.STALL:  # on a busy machine, more requests time out than intended
        hasty = msgspec.structs.replace(s3_settings, request_timeout_seconds=2, max_retries=20)
        s3_store = open_store(hasty, s3_credentials(minio))
    proxy.set(CallFault(kind, Call.GET, times=2, at=0.4))
    assert read(s3_store) == b"".join(blocks(40))
    assert proxy.count(Call.GET) > 2


def test_a_broken_s3_download_raises_unavailable_if_it_cannot_be_resumed(
    s3_settings: Target, proxy: FaultyProxy, minio: Minio
) -> None:
    """The connection is reset halfway, retries are off, and any further GET would get a 503."""
    store = open_store(msgspec.structs.replace(s3_settings, max_retries=0), s3_credentials(minio))
    store.put(KEY, blocks(10))
    chunks = store.get(KEY)
    proxy.set(
        CallFault(CallFaultKind.RESET, Call.GET, at=0.5),
        CallFault(CallFaultKind.ANSWER, Call.GET, nth=2, times=ALWAYS, status=503, code="SlowDown"),
    )
    with pytest.raises(StorageUnavailableError):
        b"".join(chunks)


def test_a_resumed_download_raises_object_changed_if_the_object_was_replaced(
    s3_settings: Target, proxy: FaultyProxy, minio: Minio, bucket: str
) -> None:
    """The rest of a download from S3 must not come from another object."""
    store = open_store(s3_settings, s3_credentials(minio))
    store.put(KEY, blocks(40, seed=1))
    proxy.set(CallFault(CallFaultKind.CLOSE, Call.GET, at=0.5))
    chunks = store.get(KEY)
    first = next(chunks)
    minio.root.put(bucket, KEY, b"".join(blocks(40, seed=2)))
    with pytest.raises(ObjectChangedError):
        b"".join(chunks)
    assert first == b"".join(blocks(40, seed=1))[: len(first)]


# --- connecting --------------------------------------------------------------------------------


def test_a_private_ca_is_untrusted_unless_it_is_given_or_verification_is_off(minio_tls: Minio) -> None:
    """The CA signed the S3 store's certificate, and is given as caCert in the Secret."""
    assert minio_tls.ca_file is not None
    settings = Target(bucket="tls-bucket", endpoint=minio_tls.url, max_retries=1)
    credentials = s3_credentials(minio_tls)
    minio_tls.root.make_bucket("tls-bucket")
    authority = {"caCert": minio_tls.ca_file.read_text()}
    trusting = open_store(settings, credentials | authority)
    trusting.put(KEY, blocks(6))
    assert trusting.sweep("") == 0
    blind = open_store(msgspec.structs.replace(settings, insecure_skip_verify=True), credentials)
    assert len(read(blind)) == 6 * MIB
    assert blind.sweep("") == 0
    with pytest.raises(StorageUntrustedError):
        open_store(settings, credentials).put(KEY, blocks(1))
    with pytest.raises(StorageError):
        open_store(settings, credentials).sweep("")


def test_a_missing_bucket_raises_bucket_not_found_and_is_not_created(
    s3_settings: Target, minio: Minio
) -> None:
    """On S3, this is checked for put, create, list, get and sweep."""
    store = open_store(msgspec.structs.replace(s3_settings, bucket="missing"), s3_credentials(minio))
    acts: list[Callable[[], object]] = [
        lambda: store.put(KEY, blocks(1)),
        lambda: store.create(KEY, b"x"),
        lambda: keys(store),
        lambda: next(store.get(KEY)),
        lambda: store.sweep(""),
    ]
    for act in acts:
        with pytest.raises(BucketNotFoundError):
            act()
    assert minio.root.request("GET", "/missing").status == 404


def test_errors_do_not_contain_the_access_or_secret_key_even_if_the_response_does(
    s3_settings: Target, minio: Minio, proxy: FaultyProxy
) -> None:
    keys_ = minio.root.keys
    echo = f"AccessDenied</Code><AWSAccessKeyId>{keys_.access_key}</AWSAccessKeyId>{keys_.secret_key}<Code>"
    proxy.set(CallFault(CallFaultKind.ANSWER, times=ALWAYS, status=403, code=echo))
    store = open_store(s3_settings, s3_credentials(minio))
    acts: list[Callable[[], object]] = [
        lambda: store.put(KEY, blocks(1)),
        lambda: store.create(KEY, b"x"),
        lambda: keys(store),
        lambda: store.head(KEY),
        lambda: next(store.get(KEY)),
        lambda: store.delete(KEY),
        lambda: store.sweep(""),
    ]
    for act in acts:
        with pytest.raises(StorageError) as raised:
            act()
        error_text = (
            f"{raised.value!r} {raised.value.message} {raised.value.details} {raised.value.__cause__!r}"
        )
        assert keys_.access_key not in error_text
        assert keys_.secret_key not in error_text
