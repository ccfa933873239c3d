"""When a real server refuses, the error names the wrong key, missing bucket or missing permission."""

import base64
from collections.abc import Mapping

import pytest
from tests.adapters.storage.errors.answering import ACTS
from tests.contracts.storage.operations import KEY as NAME
from tests.contracts.storage.stores import s3_credentials
from tests.harness.storage.azurite import ACCOUNT, KEY, Azurite
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

SECRET = "secret-of-the-tests"
#: S3 permission -> the operations that are denied when only that permission is missing.
S3_RIGHTS: Mapping[str, tuple[str, ...]] = {
    "s3:PutObject": ("put", "put in parts", "create"),
    "s3:GetObject": ("get", "head"),
    "s3:ListBucket": ("list",),
    "s3:DeleteObject": ("delete",),
    "s3:ListBucketMultipartUploads": ("sweep",),
}
FOLDER = NAME.rpartition("/")[0]


def failure(store: Store, act: str) -> BaoBackupError:
    """Return the operation's error, asserting that it is one line with action and hint, and no secret."""
    with pytest.raises(BaoBackupError) as raised:
        ACTS[act][1](store)
    error = raised.value
    assert error.exit_code == 5
    assert error.hint
    assert len(error.message.splitlines()) == 1
    assert "Debug source" not in error.message
    assert store.location in error.doing
    error_text = f"{error!r} {error.message} {error.details} {error.__cause__!r}"
    assert not [secret for secret in (SECRET, KEY, "sig=ey", "BEGIN") if secret in error_text]
    return error


def in_minio(minio: Minio, bucket: str, credentials: Mapping[str, str]) -> Store:
    """Open a store on the MinIO bucket with two retries.

    Some are needed, because MinIO closes the connection without notice after a refusal.
    """
    settings = Target(bucket=bucket, endpoint=minio.url, max_retries=2, part_size=5 * 1024 * 1024)
    return open_store(settings, credentials)


@pytest.mark.parametrize("act", ACTS)
def test_minio_errors_tell_an_unknown_access_key_from_a_wrong_secret_except_for_head(
    minio: Minio, bucket: str, act: str
) -> None:
    root = s3_credentials(minio)
    for credentials, words in (
        ({"accessKeyId": "nobody", "secretAccessKey": SECRET}, "does not recognize the access key"),
        ({**root, "secretAccessKey": SECRET}, "the secret key does not match the access key"),
    ):
        error = failure(in_minio(minio, bucket, credentials), act)
        if act == "head":
            assert error.reason == "StorageDenied"
            assert "invalid credentials or clock skew" in error.why
        else:
            assert error.reason == "StorageLoginFailed"
            assert words in error.why


@pytest.mark.parametrize("act", ACTS)
def test_a_missing_minio_bucket_is_reported_as_bucket_not_found_except_for_head(
    minio: Minio, act: str
) -> None:
    """`head` reports ObjectNotFound, because either the object or the bucket may be missing."""
    error = failure(in_minio(minio, "no-such-bucket", s3_credentials(minio)), act)
    assert error.reason == ("ObjectNotFound" if act == "head" else "BucketNotFound")
    assert "the bucket does not exist" in error.why


@pytest.mark.parametrize("right", S3_RIGHTS)
def test_a_missing_s3_permission_denies_its_operations_and_is_named_in_the_hint(
    minio: Minio, bucket: str, right: str
) -> None:
    """Uploads, reads, listings and sweeps that do not need the permission still succeed."""
    name = f"without-{right.partition(':')[2].lower()}"
    rights = [each for each in S3_RIGHTS if each != right]
    user = minio.add_user(
        name, SECRET, [*rights, "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"], [bucket]
    )
    minio.root.call_api("PUT", f"/{bucket}/{NAME}", body=b"body")
    store = in_minio(minio, bucket, {"accessKeyId": name, "secretAccessKey": user.keys.secret_key})
    for act in S3_RIGHTS[right]:
        error = failure(store, act)
        assert error.reason == "StorageDenied"
        assert right in error.hint
    others = [act for each in rights for act in S3_RIGHTS[each] if act not in ("create", "delete")]
    for act in others:
        ACTS[act][1](store)


def in_azurite(azurite: Azurite, container: str, credentials: Mapping[str, str]) -> Store:
    """Open a store on the Azurite container with two retries."""
    settings = Target(
        provider=Provider.AZURE,
        bucket=container,
        endpoint=azurite.url,
        max_retries=2,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    return open_store(settings, credentials)


AZURE_ACTS = [act for act in ACTS if act not in ("sweep", "head")]


@pytest.mark.parametrize("act", AZURE_ACTS)
def test_a_missing_azure_container_is_reported_as_bucket_not_found(azurite: Azurite, act: str) -> None:
    """This holds for uploads, reads, listings and deletes. `head` is left out: it gets no error code."""
    assert failure(in_azurite(azurite, "missing", {"accountKey": KEY}), act).reason == "BucketNotFound"


@pytest.mark.parametrize("act", AZURE_ACTS)
def test_a_wrong_azure_key_or_expired_sas_token_is_reported_as_a_failed_login(
    azurite: Azurite, container: str, act: str
) -> None:
    """Azurite responds to both in the same way, so the error mentions expiry as a possible cause.

    `head` is left out, because its response has no error code.
    """
    wrong = base64.b64encode(b"another account's key, as long as the right one is, to the byte..").decode()
    old = azurite.root.shared_access(seconds=-60)
    for credentials in ({"accountKey": wrong}, {"sasToken": old}):
        error = failure(in_azurite(azurite, container, credentials), act)
        assert error.reason == "StorageLoginFailed"
        assert "or they have expired" in error.why


@pytest.mark.parametrize(
    ("missing", "acts"),
    [("cw", ("put", "put in parts", "create")), ("r", ("get",)), ("l", ("list",)), ("d", ("delete",))],
)
def test_a_sas_token_that_lacks_a_permission_is_denied_and_the_hint_names_its_letter(
    azurite: Azurite, container: str, missing: str, acts: tuple[str, ...]
) -> None:
    azurite.root.put(container, NAME, b"body")
    access = azurite.root.shared_access("".join(letter for letter in "racwdl" if letter not in missing))
    for act in acts:
        error = failure(in_azurite(azurite, container, {"sasToken": access}), act)
        assert error.reason == "StorageDenied"
        assert f"(SAS permissions: {' and '.join(missing)})" in error.hint


@pytest.mark.parametrize("act", ["put", "put in parts", "create"])
def test_an_upload_to_a_missing_gcs_bucket_is_reported_as_bucket_not_found(
    fake_gcs: FakeGcs, act: str
) -> None:
    """Only uploads are tested, since fake-gcs-server does not report a missing bucket in its XML API."""
    settings = Target(provider=Provider.GCS, bucket="missing", endpoint=fake_gcs.url, max_retries=2)
    store = open_store(settings, {"credentials.json": AccountKey().file})
    assert failure(store, act).reason == "BucketNotFound"
