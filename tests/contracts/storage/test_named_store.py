"""Running the storage tests with `--store` must not touch the user's objects, or leave any behind."""

import subprocess
import sys

import pytest
from tests.contracts.storage.named_store import InFolder
from tests.contracts.storage.operations import KEY
from tests.contracts.storage.streaming import ROOT
from tests.harness import environment

from bao_backup.ports import Store

#: Names of tests in test_store.py.
LIST_TEST = "test_list_treats_a_prefix_as_a_folder_and_returns_keys_in_order"
DELETE_TEST = "test_delete_if_unchanged_deletes_a_matching_object_and_ignores_a_missing_one"
CREATE_TEST = "test_create_on_an_existing_key_is_refused_and_keeps_the_first_object"


def run_suite(minio, bucket, keys, tests, cache):
    """Run the tests that the `-k` expression `tests` selects, in the way that `make test-store` does."""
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


def test_the_in_folder_wrapper_implements_every_method_of_the_store_port():
    """`InFolder` confines keys to a test's folder.

    `location` and `describe` are exempt, as they take no key.
    """
    assert {name for name in vars(Store) if name[0] != "_"} <= {*vars(InFolder), "location", "describe"}


@pytest.mark.servers
def test_running_the_suite_in_a_users_bucket_leaves_its_objects_and_uploads_in_place(minio, bucket, tmp_path):
    """Three storage tests run with `--store`. The user's objects have the same key names as the tests use."""
    existing_keys = sorted([KEY, "a/b", f"mine/{KEY}", "mine/a/b"])
    for key in existing_keys:
        minio.root.put(bucket, key, b"the user's")
    minio.root.begin_upload(bucket, f"mine/{KEY}")
    result = run_suite(
        minio, bucket, minio.root.keys, f"{LIST_TEST} or {DELETE_TEST} or {CREATE_TEST}", tmp_path
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert "3 passed" in result.stdout
    assert f"s3://{bucket}/mine/bao-backup-test-" in result.stdout
    assert sorted(minio.root.keys_in(bucket)) == existing_keys
    assert len(minio.root.uploads(bucket)) == 1


@pytest.mark.servers
def test_the_suite_trusts_the_ca_in_ssl_cert_file_for_a_users_tls_store(minio_tls, tmp_path):
    """The suite runs with `--store`, and its create test passes over TLS with a private CA.

    This needs a test of its own, since the suite normally trusts none of the machine's certificate
    authorities.
    """
    minio_tls.root.make_bucket("named")
    result = run_suite(minio_tls, "named", minio_tls.root.keys, CREATE_TEST, tmp_path)
    minio_tls.root.remove_bucket("named")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.servers
def test_the_suite_refuses_to_run_in_a_users_bucket_without_delete_permission(minio, bucket, tmp_path):
    """Only the probe object is left in the bucket, and the error names it."""
    user = minio.add_user("hoarder", "secret-of-hoarder", ["s3:PutObject", "s3:ListBucket"], [bucket])
    result = run_suite(minio, bucket, user.keys, LIST_TEST, tmp_path)
    (probe,) = minio.root.keys_in(bucket)
    assert result.returncode == pytest.ExitCode.USAGE_ERROR
    assert f"delete s3://{bucket}/{probe}" in result.stderr
