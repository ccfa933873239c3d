"""The bucket settings that `Store.describe` reports, tested on each store and on stub servers."""

import base64
import hashlib
import json
from collections.abc import Iterator
from datetime import timedelta
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from tests.adapters.storage.errors.answering import Answering, open_vendor
from tests.contracts.storage.operations import KEY, keys
from tests.contracts.storage.stores import s3_credentials
from tests.harness import build
from tests.harness.http_server import HttpResponse
from tests.harness.storage.azurite import ACCOUNT, Azurite
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import BucketNotFoundError, StorageError, StorageLoginError
from bao_backup.core.storage.facts import ExpiryRule, SparedPins, StoreFacts, UnknownFact
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

SECRET = "secret-of-the-tests"
_number = count()


def test_describe_on_a_fresh_store_reports_no_versioning_and_adds_or_deletes_no_key(store: Store) -> None:
    store.create(KEY, b"body")
    facts = store.describe()
    assert isinstance(facts, StoreFacts)
    assert facts.versioning in (False, UnknownFact.NOT_OFFERED)
    assert store.describe().lifecycle == facts.lifecycle
    assert keys(store) == [KEY]


def test_the_stores_clock_is_not_behind_its_last_write_and_reading_it_adds_no_key(store):
    """The time may lag by less than two seconds.

    Folder and S3 stores must report a time; other stores may return None. Reading the time must not depend on
    storing an object, since a folder or a bucket can be full.
    """
    store.create(KEY, b"body")
    written, now = store.head(KEY).modified, store.now(KEY.rpartition("/")[0])
    assert keys(store) == [KEY]
    if now is None:
        assert not store.location.startswith(("file:", "s3:"))
    else:
        assert timedelta(seconds=-2) < now - written < timedelta(hours=1)


def test_describe_on_a_folder_reports_free_space_permissions_and_no_lock_support(tmp_path: Path) -> None:
    tmp_path.chmod(0o750)
    facts = open_store(Target(provider=Provider.FILE, path=str(tmp_path)), {}).describe()
    assert facts.free
    assert facts.access.endswith("mode 0750")
    assert facts.lock is UnknownFact.NOT_OFFERED


def test_describe_on_a_missing_folder_raises_bucket_not_found(tmp_path: Path) -> None:
    store = open_store(Target(provider=Provider.FILE, path=str(tmp_path / "gone")), {})
    with pytest.raises(BucketNotFoundError):
        store.describe()


# --- S3 ----------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def locking(servers_folder: Path) -> Iterator[Minio]:
    """Yield a MinIO with encryption. It is a separate server, because locked objects cannot be removed."""
    with Minio(servers_folder / "minio-facts", build.binary("minio"), kms_key="key-of-facts") as server:
        yield server


def opened(minio: Minio, bucket: str, credentials: dict[str, str] | None = None) -> Store:
    """Open the bucket as a store that retries at most twice."""
    settings = Target(bucket=bucket, endpoint=minio.url, max_retries=2)
    return open_store(settings, credentials or s3_credentials(minio))


RULES = """<LifecycleConfiguration>
<Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix>team/</Prefix></Filter>
<Expiration><Days>30</Days></Expiration></Rule>
<Rule><ID>off</ID><Status>Disabled</Status><Filter><Prefix></Prefix></Filter>
<Expiration><Days>1</Days></Expiration></Rule>
<Rule><ID>tagged</ID><Status>Enabled</Status><Filter><And><Prefix>team/a</Prefix>
<Tag><Key>k</Key><Value>v</Value></Tag></And></Filter><Expiration><Days>7</Days></Expiration></Rule>
<Rule><ID>versions</ID><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>
<NoncurrentVersionExpiration><NoncurrentDays>2</NoncurrentDays></NoncurrentVersionExpiration></Rule>
</LifecycleConfiguration>"""
LOCK = """<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>
<Mode>GOVERNANCE</Mode><Days>3</Days></DefaultRetention></Rule></ObjectLockConfiguration>"""
ENCRYPTION = """<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>
<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>
</ServerSideEncryptionConfiguration>"""


@pytest.mark.servers
def test_describe_on_minio_reports_versioning_lock_lifecycle_rules_and_encryption(locking: Minio) -> None:
    """The disabled lifecycle rule is left out."""
    bucket = f"facts-{next(_number)}"
    locking.root.make_lockable(bucket)
    for what, body in (("object-lock", LOCK), ("lifecycle", RULES), ("encryption", ENCRYPTION)):
        digest = base64.b64encode(hashlib.md5(body.encode(), usedforsecurity=False).digest()).decode()
        locking.root.call_api("PUT", f"/{bucket}", {what: ""}, body.encode(), {"content-md5": digest})
    facts = opened(locking, bucket).describe()
    assert facts.versioning is True
    assert facts.lock is True
    assert facts.lock_default == "GOVERNANCE for 3 days"
    assert facts.encryption == "AES256"
    assert isinstance(facts.lifecycle, tuple)
    assert set(facts.lifecycle) == {
        ExpiryRule(id="old", prefix="team/", days=30),
        ExpiryRule(id="tagged", prefix="team/a", days=7, conditional=True, tags=frozenset({("k", "v")})),
    }
    assert facts.abandoned == ()
    assert facts.version_expiry_prefixes == ("",)


@pytest.mark.servers
def test_describe_on_a_new_s3_bucket_reports_all_features_as_off(minio: Minio, bucket: str) -> None:
    expected = StoreFacts(versioning=False, lock=False, lifecycle=(), abandoned=(), encryption="")
    assert opened(minio, bucket).describe() == expected


@pytest.mark.servers
def test_describe_with_object_only_s3_permissions_reports_facts_as_not_permitted(
    minio: Minio, bucket: str
) -> None:
    user = minio.add_user("facts-of-nobody", SECRET, ["s3:PutObject", "s3:GetObject"], [bucket])
    credentials = {"accessKeyId": "facts-of-nobody", "secretAccessKey": user.keys.secret_key}
    facts = opened(minio, bucket, credentials).describe()
    unseen = UnknownFact.NOT_PERMITTED
    expected = StoreFacts(
        versioning=unseen, lock=unseen, lifecycle=unseen, abandoned=unseen, encryption=unseen
    )
    assert facts == expected


@pytest.mark.servers
def test_describe_on_s3_raises_for_wrong_credentials_and_for_a_missing_bucket(
    minio: Minio, bucket: str
) -> None:
    with pytest.raises(StorageLoginError):
        opened(minio, bucket, {"accessKeyId": "nobody", "secretAccessKey": SECRET}).describe()
    with pytest.raises(BucketNotFoundError):
        opened(minio, "no-such-bucket").describe()


def test_describe_parses_aws_abort_rules_kms_key_ids_and_a_lock_period_in_years() -> None:
    """The stub's responses follow the AWS documentation. Suspended versioning counts as off."""
    space = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
    bodies = {
        "versioning": f"<VersioningConfiguration {space}><Status>Suspended</Status>"
        "</VersioningConfiguration>",
        "object-lock": f"<ObjectLockConfiguration {space}><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
        "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Years>1</Years></DefaultRetention></Rule>"
        "</ObjectLockConfiguration>",
        "lifecycle": f"<LifecycleConfiguration {space}><Rule><ID>a</ID><Filter><Prefix>x/</Prefix></Filter>"
        "<Status>Enabled</Status><AbortIncompleteMultipartUpload><DaysAfterInitiation>3"
        "</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>",
        "encryption": f"<ServerSideEncryptionConfiguration {space}><Rule><ApplyServerSideEncryptionByDefault>"
        "<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>k-1</KMSMasterKeyID>"
        "</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>",
    }

    def first(_method: str, path: str) -> HttpResponse | None:
        return next((HttpResponse(200, body) for name, body in bodies.items() if f"?{name}=" in path), None)

    with Answering() as server:
        server.first = first
        facts = open_vendor("s3", server.url).describe()
    assert facts == StoreFacts(
        versioning=False,
        lock=True,
        lock_default="COMPLIANCE for 1 years",
        lifecycle=(),
        abandoned=(ExpiryRule(id="a", prefix="x/", days=3),),
        encryption="aws:kms with the key k-1",
    )


@pytest.mark.parametrize("status", [405, 501])
def test_describe_reports_no_features_if_the_s3_server_does_not_implement_the_calls(status: int) -> None:
    """The server responds with 405 or 501, and every fact keeps the default of `StoreFacts`."""
    with Answering() as server:
        server.reply = HttpResponse(status, "<Error><Code>NotImplemented</Code></Error>")
        assert open_vendor("s3", server.url).describe() == StoreFacts()


@pytest.mark.parametrize("vendor", ["s3", "gs", "azure"])
def test_describe_raises_a_transient_error_when_the_store_responds_503(vendor: str) -> None:
    """A temporary failure must not be reported as a fact about the bucket."""
    with Answering() as server:
        server.reply = HttpResponse(503)
        with pytest.raises(StorageError) as caught:
            open_vendor(vendor, server.url).describe()
    assert caught.value.transient


# --- Google ------------------------------------------------------------------------------------

BUCKET: dict[str, Any] = {
    "versioning": {"enabled": True},
    "retentionPolicy": {"retentionPeriod": "172800", "isLocked": True},
    "lifecycle": {
        "rule": [
            {"action": {"type": "Delete"}, "condition": {"age": 30, "matchesPrefix": ["a/", "b/"]}},
            {"action": {"type": "Delete"}, "condition": {"age": 9, "numNewerVersions": 0}},
            {"action": {"type": "Delete"}, "condition": {"age": 8, "numNewerVersions": 3}},
            {"action": {"type": "Delete"}, "condition": {"age": 7, "noncurrentTimeBefore": "2026-01-01"}},
            {"action": {"type": "Delete"}, "condition": {"age": 6, "daysSinceNoncurrentTime": 0}},
            {"action": {"type": "Delete"}, "condition": {"age": 1, "isLive": False}},
            {"action": {"type": "Delete"}, "condition": {"age": 5, "matchesSuffix": [".log"]}},
            {"action": {"type": "Delete"}, "condition": {"age": 4, "createdBefore": "2026-01-01"}},
            {"action": {"type": "Delete"}, "condition": {"age": 3, "matchesStorageClass": ["ARCHIVE"]}},
            {"action": {"type": "SetStorageClass", "storageClass": "COLDLINE"}, "condition": {"age": 2}},
        ]
    },
    "encryption": {"defaultKmsKeyName": "projects/p/key"},
}


def test_describe_on_gcs_reads_versioning_lock_lifecycle_and_kms_key_in_one_request() -> None:
    """The stub's response has the form that Google documents."""
    with Answering() as server:
        server.reply = HttpResponse(200, json.dumps(BUCKET))
        facts = open_vendor("gs", server.url).describe()
        assert len(server.request_lines) == 1
    assert facts == StoreFacts(
        versioning=True,
        soft_deletes_by_default=True,
        lock=True,
        lock_default="for 2 days, by the bucket's retention policy",
        lifecycle=(
            ExpiryRule(prefix="a/", days=30, spares=SparedPins.ENDLESS),
            ExpiryRule(prefix="b/", days=30, spares=SparedPins.ENDLESS),
            ExpiryRule(days=9, conditional=True, spares=SparedPins.ENDLESS),
            ExpiryRule(days=5, conditional=True, suffixes=(".log",), spares=SparedPins.ENDLESS),
            ExpiryRule(days=4, conditional=True, created_before="2026-01-01", spares=SparedPins.ENDLESS),
            ExpiryRule(days=3, conditional=True, has_unknown_condition=True, spares=SparedPins.ENDLESS),
        ),
        abandoned=(ExpiryRule(id="of Google", days=7),),
        version_expiry_prefixes=("a/", "b/", "", ""),
        encryption="projects/p/key",
    )


def test_describe_on_gcs_reports_facts_as_not_permitted_after_a_403() -> None:
    """This happens to a login without the permission storage.buckets.get."""
    with Answering() as server:
        server.reply = HttpResponse(403, '{"error": {"errors": [{"reason": "forbidden"}]}}')
        facts = open_vendor("gs", server.url).describe()
    assert {facts.versioning, facts.lock, facts.lifecycle, facts.encryption} == {UnknownFact.NOT_PERMITTED}


# --- Azure -------------------------------------------------------------------------------------


def test_describe_on_azure_reads_lock_and_encryption_scope_from_container_headers() -> None:
    with Answering() as server:
        server.reply = HttpResponse(
            200,
            "",
            {
                "x-ms-immutable-storage-with-versioning-enabled": "true",
                "x-ms-has-immutability-policy": "true",
                "x-ms-default-encryption-scope": "scope-1",
            },
        )
        facts = open_vendor("azure", server.url).describe()
    assert facts == StoreFacts(
        lock=True, lock_default="the container's immutability policy", encryption="scope-1"
    )


def test_describe_on_azure_reports_lock_and_encryption_as_not_permitted_after_a_403() -> None:
    """A SAS token that covers only blobs may not read the container's properties."""
    body = "<Error><Code>AuthorizationPermissionMismatch</Code></Error>"
    with Answering() as server:
        server.reply = HttpResponse(403, body, {"x-ms-error-code": "AuthorizationPermissionMismatch"})
        facts = open_vendor("azure", server.url).describe()
    assert facts == StoreFacts(lock=UnknownFact.NOT_PERMITTED, encryption=UnknownFact.NOT_PERMITTED)


@pytest.mark.servers
def test_describe_with_a_sas_token_raises_not_found_for_a_missing_azurite_container(azurite: Azurite) -> None:
    """Getting this error, and not a denial, shows that Azurite accepts the signed request."""
    settings = Target(
        provider=Provider.AZURE,
        bucket="no-such",
        endpoint=azurite.url,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    shared = {"sasToken": azurite.root.shared_access()}
    with pytest.raises(BucketNotFoundError):
        open_store(settings, shared).describe()
