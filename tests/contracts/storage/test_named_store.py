"""The suite against a bucket that its user names: it touches nothing else, and leaves nothing."""

from __future__ import annotations

import subprocess
import sys

import pytest
from tests.contracts.storage.named_store import InFolder
from tests.contracts.storage.operations import KEY
from tests.contracts.storage.streaming import ROOT
from tests.harness import environment

from bao_backup.ports import Store


def run_suite(minio, bucket, keys, tests, cache):
    """Some of the tests, as `make test-store` runs them."""
    url = f"s3://{bucket}/mine?endpoint={minio.url}"
    given = {"AWS_ACCESS_KEY_ID": keys.access_key, "AWS_SECRET_ACCESS_KEY": keys.secret_key}
    given |= {"SSL_CERT_FILE": str(minio.ca_file)} if minio.ca_file else {}
    command = [sys.executable, "-m", "pytest", "tests/contracts/storage/test_store.py", "-k", tests]
    return subprocess.run(
        [*command, f"--store={url}", "-o", f"cache_dir={cache}"],
        cwd=ROOT,
        env=environment.for_another_run() | given,
        capture_output=True,
        text=True,
        check=False,
    )


def test_the_folder_has_the_whole_port():
    """A new method of the port must get its keys moved into the folder, too."""
    assert {name for name in vars(Store) if name[0] != "_"} <= {*vars(InFolder), "location", "describe"}


@pytest.mark.servers
def test_the_bucket_is_as_before(minio, bucket, tmp_path):
    """Even objects and uploads with the names that the tests use stay."""
    existing_keys = sorted([KEY, "a/b", f"mine/{KEY}", "mine/a/b"])
    for key in existing_keys:
        minio.root.put(bucket, key, b"the user's")
    minio.root.begin_upload(bucket, f"mine/{KEY}")
    result = run_suite(
        minio, bucket, minio.root.keys, "test_prefix or test_delete_if or test_create_twice", tmp_path
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert "3 passed" in result.stdout
    assert f"s3://{bucket}/mine/bao-backup-test-" in result.stdout
    assert sorted(minio.root.keys_in(bucket)) == existing_keys
    assert len(minio.root.uploads(bucket)) == 1


@pytest.mark.servers
def test_the_machines_authorities_count(minio_tls, tmp_path):
    """All other tests trust none of them."""
    minio_tls.root.make_bucket("named")
    result = run_suite(minio_tls, "named", minio_tls.root.keys, "test_create_twice", tmp_path)
    minio_tls.root.remove_bucket("named")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.servers
def test_no_test_runs_without_the_right_to_delete(minio, bucket, tmp_path):
    """Only the empty probe stays, and the error names it."""
    user = minio.add_user("hoarder", "secret-of-hoarder", ["s3:PutObject", "s3:ListBucket"], [bucket])
    result = run_suite(minio, bucket, user.keys, "test_prefix", tmp_path)
    (probe,) = minio.root.keys_in(bucket)
    assert result.returncode == pytest.ExitCode.USAGE_ERROR
    assert f"delete s3://{bucket}/{probe}" in result.stderr
