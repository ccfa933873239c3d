"""End-to-end logins to the store by a role with web identity, by the machine's identity, and by neither."""

from collections.abc import Iterator
from typing import Any

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.identities import InstanceMetadata, OpenIdIssuer, Temporary
from tests.harness.storage.minio import Minio
from tests.servers.places import BucketPlace, assert_backup, assert_failed, assert_untouched
from tests.servers.program import PART, LeakChecker, Site

pytestmark = pytest.mark.servers

BUCKET = "by-role"
RIGHTS = [
    *("s3:PutObject", "s3:GetObject", "s3:DeleteObject", "s3:ListBucket"),
    *("s3:AbortMultipartUpload", "s3:ListBucketMultipartUploads", "s3:ListMultipartUploadParts"),
]


@pytest.fixture
def by_role(minio_roles: Minio, leak_checker: LeakChecker) -> Iterator[BucketPlace]:
    """A bucket in which the role has the permissions that a run needs."""
    minio_roles.root.make_bucket(BUCKET)
    minio_roles.add_policy("of-the-role", RIGHTS, [BUCKET])
    place = BucketPlace(minio_roles, BUCKET)
    yield place
    for key in place.visible():
        leak_checker.saw(key, place.read(key) if key.endswith(".json") else b"")
    minio_roles.root.remove_bucket(BUCKET)


def token(site: Site, issuer: OpenIdIssuer, seconds: int = 600) -> dict[str, str]:
    """Write a web identity token as a Job mounts it, and return the variable that points to it."""
    site.secret("web-identity", token=issuer.tokens.issue(audience="sts.amazonaws.com", seconds=seconds))
    return {"AWS_WEB_IDENTITY_TOKEN_FILE": str(site.secrets / "web-identity" / "token")}


def target(place: BucketPlace, **more: Any) -> dict[str, Any]:
    """Return the bucket as a target without access keys."""
    return {
        "endpoint": place.minio.url,
        "bucket": place.bucket,
        "usePathStyle": True,
        "partSize": PART,
        **more,
    }


def role_of(place: BucketPlace) -> str:
    """Return the role's ARN, for `roleArn`."""
    assert place.minio.openid is not None
    return place.minio.openid.role


def test_a_web_identity_role_backs_up_with_the_stores_ca_in_a_secret(
    full_openbao: RaftCluster, by_role: BucketPlace, site: Site, issuer: OpenIdIssuer
) -> None:
    """The Secret holds no access keys, so the projected token must really be exchanged for credentials."""
    assert by_role.minio.ca_file is not None
    secret = site.secret("store-ca", caCert=by_role.minio.ca_file.read_text())
    where = target(by_role, roleArn=role_of(by_role), credentialsSecretRef={"name": secret})
    site.describe("role", full_openbao, where)
    ended = site.begin_job(site.job("role") | token(site, issuer)).wait()
    assert_backup(by_role, ended)
    assert not ended.result.get("warnings")


def test_a_web_identity_role_backs_up_with_aws_ca_bundle_and_no_secret(
    full_openbao: RaftCluster, by_role: BucketPlace, site: Site, issuer: OpenIdIssuer
) -> None:
    site.describe("role", full_openbao, target(by_role, roleArn=role_of(by_role)))
    variables = token(site, issuer) | {"AWS_CA_BUNDLE": str(by_role.minio.ca_file)}
    assert_backup(by_role, site.begin_job(site.job("role") | variables).wait())


def test_backup_exits_5_with_an_expired_web_identity_token_and_0_with_a_fresh_one(
    full_openbao: RaftCluster, by_role: BucketPlace, site: Site, issuer: OpenIdIssuer
) -> None:
    site.describe("role", full_openbao, target(by_role, roleArn=role_of(by_role)))
    authority = {"AWS_CA_BUNDLE": str(by_role.minio.ca_file)}
    ended = site.begin_job(site.job("role") | authority | token(site, issuer, seconds=-60)).wait()
    message = assert_failed(ended, 5, "StorageLoginExpired")
    assert f"as {role_of(by_role)} via {by_role.minio.url}/: the token has expired" in message
    assert_untouched(by_role)
    assert_backup(by_role, site.begin_job(site.job("role") | authority | token(site, issuer)).wait())


def test_backup_without_keys_or_role_uses_the_instance_metadata_credentials(
    full_openbao: RaftCluster, in_bucket: BucketPlace, site: Site, leak_checker: LeakChecker
) -> None:
    user = in_bucket.minio.add_user("machine", "secret-of-machine", RIGHTS, [in_bucket.bucket])
    leak_checker.secret("the machine's secret key", user.keys.secret_key)
    site.describe("machine", full_openbao, target(in_bucket))
    with InstanceMetadata(lambda: Temporary(user.keys)) as metadata:
        variables = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": metadata.url}
        assert_backup(in_bucket, site.begin_job(site.job("machine") | variables).wait())
        assert len(metadata.requests) == 3


def test_backup_without_any_store_credentials_exits_5_naming_the_sources_tried(
    full_openbao: RaftCluster, in_bucket: BucketPlace, site: Site
) -> None:
    """The error also suggests `roleArn`."""
    site.describe("machine", full_openbao, target(in_bucket))
    ended = site.begin_job(site.job("machine")).wait()
    message = assert_failed(ended, 5, "StorageLoginFailed")
    assert (
        "no credentials were found: none are configured, and the instance metadata service provided none: "
        in message
    )
    assert "roleArn" in message
    assert ended.seconds < 20
    assert_untouched(in_bucket)
