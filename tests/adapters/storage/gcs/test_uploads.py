"""Resumable uploads to Google Cloud Storage, against a stand-in of its protocol that injects faults."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tests.contracts.storage.operations import MIB, StopError, blocks
from tests.harness.certificates import Authority
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.gcs_uploads import QUANTUM, ResumableService, UploadFault

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    StorageDeniedError,
    StorageError,
    StorageUnavailableError,
)
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

PART = 5 * MIB
HARMLESS = [UploadFault.TAKES_LITTLE, UploadFault.LOSES_ANSWER, UploadFault.CUTS, UploadFault.BUSY]
ACCOUNT = AccountKey().file


def opened(service: ResumableService, **changes: Any) -> Store:
    """Open a store on the stand-in, with these changes to the target."""
    of = Target(
        **{
            "provider": Provider.GCS,
            "bucket": "bucket",
            "endpoint": service.url,
            "part_size": PART,
            "max_retries": 3,
            **changes,
        }
    )
    return open_store(of, {"credentials.json": ACCOUNT})


def put(service: ResumableService, count: int, size: int = MIB, **changes: Any) -> None:
    """Upload `count` blocks of `size` bytes, and assert that the stored object and the result match."""
    sent = opened(service, **changes).put("key", blocks(count, size))
    assert service.objects["key"] == b"".join(blocks(count, size))
    assert (sent.size, sent.version, sent.etag) == (count * size, "7", '"etag"')


@pytest.mark.parametrize(
    ("count", "extents"),
    [
        (0, ["bytes */0"]),
        (1, [f"bytes 0-{MIB - 1}/{MIB}"]),
        (5, [f"bytes 0-{PART - 1}/{PART}"]),
        (6, [f"bytes 0-{PART - 1}/*", f"bytes {PART}-{6 * MIB - 1}/{6 * MIB}"]),
    ],
)
def test_an_upload_is_split_into_parts_of_the_set_size_without_an_empty_last_part(
    count: int, extents: list[str]
) -> None:
    """It is a resumable upload to GCS. An empty object is sent as a single empty part."""
    with ResumableService() as service:
        put(service, count)
        assert service.request_summaries == ["POST", *(f"PUT {extent}" for extent in extents), "HEAD"]
        assert service.types == {"application/octet-stream"}


@pytest.mark.parametrize("tls", [False, True])
def test_all_parts_of_an_upload_share_one_connection(tmp_path: Path, tls: bool) -> None:
    """On Google Cloud Storage, a connection for each part would cost a handshake each time."""
    authority = Authority(tmp_path)
    with ResumableService(context=authority.server_context("gcs") if tls else None) as service:
        credentials = {"credentials.json": ACCOUNT, "caCert": authority.ca_file.read_text()}
        target = Target(provider=Provider.GCS, bucket="bucket", endpoint=service.url, part_size=QUANTUM)
        open_store(target, credentials).put("key", blocks(5))
        assert len(service.request_summaries) == 22
        assert service.connections == 2  # the second is the library's, for the final HEAD


def test_an_upload_reconnects_without_a_retry_if_the_server_hangs_up_between_parts() -> None:
    """The upload goes to GCS with retries off. A snapshot can pause for longer than an idle timeout."""

    def source() -> Iterator[bytes]:
        yield from blocks(6)
        service.hang_up()
        yield from blocks(6, seed=1)

    with ResumableService() as service:
        opened(service, max_retries=0).put("key", source())
        assert service.objects["key"] == b"".join((*blocks(6), *blocks(6, seed=1)))
        assert service.connections == 3


def test_an_upload_succeeds_with_a_part_size_that_is_not_a_multiple_of_256_kib() -> None:
    """Google requires such multiples, so the part size is rounded."""
    with ResumableService() as service:
        put(service, 12, part_size=PART + 1)
        put(service, 1, 12 * MIB + 1, part_size=PART + QUANTUM - 1)


@pytest.mark.parametrize("fault", HARMLESS)
@pytest.mark.parametrize("nth", range(4))
def test_an_upload_resumes_after_a_transient_fault_and_stores_the_exact_bytes(
    fault: UploadFault, nth: int
) -> None:
    """The upload to Google Cloud Storage must continue from the offset that the service reports."""
    with ResumableService(*[UploadFault.NOTHING] * nth, fault) as service:
        put(service, 18)


@settings(max_examples=25)
@given(
    faults=st.lists(st.sampled_from([UploadFault.NOTHING, *HARMLESS]), max_size=4),
    sizes=st.lists(st.integers(0, 3 * MIB), max_size=6),
)
def test_an_upload_stores_the_exact_bytes_for_random_transient_faults_and_chunk_sizes(
    faults: list[UploadFault], sizes: list[int]
) -> None:
    """It is a resumable upload to Google Cloud Storage, with at most four faults."""
    chunks = [next(blocks(1, size, seed)) for seed, size in enumerate(sizes)]
    with ResumableService(*faults) as service:
        opened(service, max_retries=6).put("key", iter(chunks))
        assert service.objects == {"key": b"".join(chunks)}


@pytest.mark.parametrize("fault", [UploadFault.BUSY, UploadFault.FORGETS, UploadFault.STANDS_STILL])
def test_an_upload_fails_as_unavailable_and_stores_nothing_if_a_fault_persists(fault: UploadFault) -> None:
    """Google Cloud Storage stays busy, loses the upload, or accepts no more bytes."""
    with ResumableService(UploadFault.NOTHING, *[fault] * 20) as service:
        with pytest.raises(StorageUnavailableError):
            opened(service, max_retries=2, retry_timeout_seconds=1).put("key", blocks(12))
        assert (service.objects, service.uploads) == ({}, {})


@pytest.mark.parametrize("count", [0, 4, 5, 6, 11])
def test_an_error_in_the_source_aborts_the_upload_and_is_reraised(count: int) -> None:
    """The source is the iterator that supplies the data for an upload to Google Cloud Storage."""

    def source() -> Iterator[bytes]:
        yield from blocks(count)
        raise StopError

    with ResumableService() as service:
        with pytest.raises(StopError):
            opened(service).put("key", source())
        assert service.aborted == ["key"]
        assert (service.objects, service.uploads) == ({}, {})


@pytest.mark.parametrize("at_once", [True, False])
def test_an_object_overwritten_right_after_upload_raises_changed_and_is_not_deleted(at_once: bool) -> None:
    """On Google Cloud Storage, the final HEAD reports another generation than the upload did.

    That object may come from a second start of the same run, and must not be deleted as if it were ours.
    """
    with ResumableService() as service:
        service.there = "8"
        store = opened(service)
        with pytest.raises(ObjectChangedError):
            store.create("key", b"body") if at_once else store.put("key", blocks(1))
        assert service.deleted == []


def test_parts_go_to_the_configured_endpoint_even_if_the_session_url_names_another_host() -> None:
    """The requests of a GCS upload contain a token. The stand-in's session URL always names another host."""
    with ResumableService() as service:
        put(service, 6)
        assert len(service.request_summaries) == 4


# --- retries -----------------------------------------------------------------------------------


class Flaky:
    """A callable that raises the given errors in turn, and then succeeds."""

    def __init__(self, *errors: StorageError) -> None:
        self.errors = list(errors)
        self.calls = 0

    def __call__(self) -> str:
        self.calls += 1
        if self.errors:
            error = self.errors.pop(0)
            raise type(error)(error.doing, error.why)
        return "done"


BUSY = StorageUnavailableError("ask", "not now")
PATIENT = Target(provider=Provider.GCS, max_retries=4, retry_timeout_seconds=60)


def test_transient_errors_are_retried_with_exponential_backoff_until_success() -> None:
    """`call_with_retries`, which wraps requests to a store, doubles the range of its pause each time."""
    waited: list[float] = []
    flaky = Flaky(BUSY, BUSY, BUSY, BUSY)
    assert call_with_retries(flaky, PATIENT, waited.append) == "done"
    assert all(0.05 * 2**n <= wait <= 0.1 * 2**n for n, wait in enumerate(waited))
    assert len(waited) == 4


@pytest.mark.parametrize(
    ("errors", "target", "expected_calls"),
    [
        ([BUSY] * 9, PATIENT, 5),
        ([BUSY] * 9, Target(provider=Provider.GCS, max_retries=4, retry_timeout_seconds=0), 1),
        ([BUSY] * 9, Target(provider=Provider.GCS, max_retries=0), 1),
        ([StorageDeniedError("ask", "no")], PATIENT, 1),
    ],
)
def test_retries_stop_at_the_count_or_time_limit_and_a_denial_is_not_retried(
    errors: list[StorageError], target: Target, expected_calls: int
) -> None:
    """`call_with_retries`, which wraps requests to a store, takes both limits from the target."""
    flaky = Flaky(*errors)
    with pytest.raises(type(errors[0])):
        call_with_retries(flaky, target, lambda _seconds: None)
    assert flaky.calls == expected_calls
