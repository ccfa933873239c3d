"""Bulk deletes on S3 and compatible stores, and their failures."""

import base64
import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from xml.etree import ElementTree as ET

import pytest
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    ObjectLockedError,
    StorageDeniedError,
    StorageError,
    StorageLoginError,
    StorageThrottledError,
    StorageUnavailableError,
)
from bao_backup.ports import Store

SPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
KEYS = ["a/1.snap", "a/2 ü&.snap", "a/3.snap"]
Answer = tuple[int, str]


@dataclass
class Bucket:
    """A bucket's responses to bulk and single deletes, and the requests that it has received."""

    many: Callable[[list[str]], Answer]
    one: Callable[[str], Answer] = lambda _key: (204, "")
    requests: list[str] = field(default_factory=list)
    store: Store | None = None


def result(*errors: tuple[str, str, str], space: str = SPACE) -> Answer:
    """Return S3's response to an accepted bulk delete, with these per-key errors."""
    refused = "".join(
        f"<Error><Key>{key}</Key><Code>{code}</Code><Message>{message}</Message></Error>"
        for key, code, message in errors
    )
    xmlns = f' xmlns="{space}"' if space else ""
    return 200, f'<?xml version="1.0"?><DeleteResult{xmlns}>{refused}</DeleteResult>'


def refusal(status: int, code: str) -> Answer:
    """Return S3's response to a refused request."""
    return status, f"<Error><Code>{code}</Code><Message>no</Message></Error>"


@pytest.fixture
def bucket() -> Iterator[Bucket]:
    """A bucket on loopback that accepts everything by default."""
    state = Bucket(lambda _keys: result())

    def answer(request: HttpRequest) -> HttpResponse:
        if "object-lock" in request.target:
            return HttpResponse(*refusal(404, "ObjectLockConfigurationNotFoundError"))
        if request.method == "DELETE":
            state.requests.append(f"one {request.target}")
            return HttpResponse(*state.one(request.target))
        digest = base64.b64encode(hashlib.md5(request.body, usedforsecurity=False).digest()).decode()
        assert request.headers["content-md5"] == digest
        assert "content-md5" in request.headers["authorization"]
        names = [key.text or "" for key in ET.fromstring(request.body).iter(f"{{{SPACE}}}Key")]
        state.requests.append(f"many {len(names)}")
        return HttpResponse(*state.many(names))

    with HttpServer(answer) as server:
        settings = Target(bucket="b", endpoint=server.url, use_path_style=True, max_retries=1)
        state.store = open_store(settings, {"accessKeyId": "id", "secretAccessKey": "key"})
        yield state


def deleted(bucket: Bucket, keys: list[str] = KEYS) -> dict[str, type[StorageError]]:
    """Delete the keys, and return the error type of each one that failed."""
    assert bucket.store is not None
    return {key: type(error) for key, error in bucket.store.delete_many(keys).items()}


@pytest.mark.parametrize("space", [SPACE, "", "urn:other"])
def test_a_bulk_delete_reports_errors_per_key_and_retries_throttled_keys_singly(
    bucket: Bucket, space: str
) -> None:
    """A locked key is reported as locked, and one that stays throttled as throttled.

    A missing key is not a failure.
    """
    bucket.many = lambda _keys: result(
        ("a/1.snap", "AccessDenied", "Access Denied because object protected by object lock."),
        ("a/2 ü&amp;.snap", "SlowDown", "later"),
        ("a/3.snap", "NoSuchKey", ""),
        space=space,
    )
    assert deleted(bucket) == {"a/1.snap": ObjectLockedError}
    assert [request.partition(" ")[0] for request in bucket.requests] == ["many", "one"]
    bucket.one = lambda _path: refusal(503, "SlowDown")
    assert deleted(bucket) == {"a/1.snap": ObjectLockedError, "a/2 ü&.snap": StorageThrottledError}


def test_a_vendors_lock_code_maps_to_locked_and_an_unknown_code_to_a_generic_error(bucket: Bucket) -> None:
    """The codes are per-key errors of an S3 bulk delete.

    They have no HTTP status, so the message quotes the unknown code without inventing one.
    """
    bucket.many = lambda _keys: result(
        ("a/1.snap", "ObjectLockedByBucketPolicy", ""), ("a/3.snap", "Odd", "")
    )
    failed = bucket.store.delete_many(KEYS)
    assert type(failed["a/1.snap"]) is ObjectLockedError
    assert (type(failed["a/3.snap"]), failed["a/3.snap"].why[-6:]) == (StorageError, " (Odd)")


def test_2001_keys_are_deleted_in_two_batches_of_1000_and_one_single_delete(bucket: Bucket) -> None:
    assert deleted(bucket, [f"a/{number}" for number in range(2001)]) == {}
    assert bucket.requests == ["many 1000", "many 1000", "one /b/a/2000"]


@pytest.mark.parametrize(
    "answer",
    [
        refusal(501, "NotImplemented"),
        refusal(405, "MethodNotAllowed"),
        refusal(400, "MalformedXML"),
        refusal(404, "NoSuchKey"),
        refusal(403, "AccessDenied"),
    ],
)
def test_a_denied_or_unsupported_s3_bulk_delete_falls_back_to_one_delete_per_key(
    bucket: Bucket, answer: Answer
) -> None:
    bucket.many = lambda _keys: answer
    bucket.one = lambda path: refusal(403, "AccessDenied") if path.endswith("3.snap") else (204, "")
    assert deleted(bucket) == {"a/3.snap": StorageDeniedError}
    assert len(bucket.requests) == 4


@pytest.mark.parametrize(
    ("answer", "kind", "requests"),
    [
        (refusal(403, "InvalidAccessKeyId"), StorageLoginError, 1),
        (refusal(503, "ServiceUnavailable"), StorageUnavailableError, 2),
    ],
)
def test_a_login_error_or_outage_fails_all_keys_without_falling_back_to_single_deletes(
    bucket: Bucket, answer: Answer, kind: type[StorageError], requests: int
) -> None:
    """Either failure of an S3 bulk delete would affect every key. Only the outage is retried."""
    bucket.many = lambda _keys: answer
    assert deleted(bucket) == dict.fromkeys(KEYS, kind)
    assert bucket.requests == ["many 3"] * requests


@pytest.mark.parametrize(
    "answer", [(200, "<html/>"), result(("other", "AccessDenied", "")), (200, ""), (200, "no XML")]
)
def test_a_200_without_a_valid_delete_result_does_not_count_the_keys_as_deleted(
    bucket: Bucket, answer: Answer
) -> None:
    """A proxy's web page, for example, does not mean that anything was deleted."""
    bucket.many = lambda _keys: answer
    bucket.one = lambda _path: refusal(403, "AccessDenied")
    assert set(deleted(bucket)) == set(KEYS)
