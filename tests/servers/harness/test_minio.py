"""Tests of the harness's MinIO."""

import pytest
from tests.harness.client import request
from tests.harness.storage.minio import Minio

pytestmark = pytest.mark.servers


def test_an_object_survives_a_kill_and_restart_of_minio(minio: Minio, bucket: str) -> None:
    minio.root.put(bucket, "folder/a b+ü.txt", b"kept")
    minio.kill()
    assert not minio.answers()
    minio.start()
    assert minio.root.get(bucket, "folder/a b+ü.txt") == b"kept"


def test_minio_lists_an_unfinished_upload_only_without_a_prefix_or_by_exact_key(
    minio: Minio, bucket: str
) -> None:
    """The upload does not appear as an object either."""
    upload = minio.root.begin_upload(bucket, "folder/key")
    assert minio.root.uploads(bucket) == [upload]
    assert minio.root.uploads(bucket, "folder/key") == [upload]
    assert minio.root.uploads(bucket, "folder/") == []
    assert minio.root.keys_in(bucket) == []


def test_a_read_only_minio_user_can_get_and_list_but_not_put_or_delete(minio: Minio, bucket: str) -> None:
    minio.root.put(bucket, "key", b"content")
    reader = minio.add_user("reader", "secret-of-reader", ["s3:GetObject", "s3:ListBucket"], [bucket])
    assert reader.get(bucket, "key") == b"content"
    assert reader.keys_in(bucket) == ["key"]
    assert reader.request("PUT", f"/{bucket}/other", body=b"x").status == 403
    assert reader.request("DELETE", f"/{bucket}/key").status == 403
    assert reader.request("PUT", "/another-bucket").status == 403


def test_minio_refuses_an_unsigned_request_with_403(minio: Minio, bucket: str) -> None:
    assert request("GET", f"{minio.url}/{bucket}").status == 403


def test_remove_bucket_removes_a_versioned_bucket_with_its_old_versions(minio: Minio) -> None:
    minio.root.make_bucket("versioned")
    minio.root.make_versioned("versioned")
    minio.root.put("versioned", "key", b"first")
    minio.root.put("versioned", "key", b"second")
    minio.root.remove_bucket("versioned")
    assert minio.root.request("GET", "/versioned").status == 404


def test_minio_with_tls_stores_and_returns_an_object_over_https(minio_tls: Minio) -> None:
    """The certificate is issued by the tests' private CA."""
    assert minio_tls.url.startswith("https://127.0.0.1:")
    minio_tls.root.make_bucket("over-tls")
    minio_tls.root.put("over-tls", "key", b"content")
    assert minio_tls.root.get("over-tls", "key") == b"content"
