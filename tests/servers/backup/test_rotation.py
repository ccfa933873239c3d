"""Credentials that are rotated while `bao-backup serve` runs are used by the next run."""

import signal

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.process import wait_until
from tests.servers.backup.test_schedule import EVERY, Manager, proven
from tests.servers.places import BucketPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers

NAME = "rotated"
RIGHTS = [
    *("s3:PutObject", "s3:GetObject", "s3:DeleteObject", "s3:ListBucket"),
    *("s3:AbortMultipartUpload", "s3:ListBucketMultipartUploads", "s3:ListMultipartUploadParts"),
]


def test_serve_picks_up_rotated_store_keys_and_token_without_a_restart(
    openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    """The old keys and token are revoked first, so runs fail until the Secrets contain the new ones."""
    minio, bucket = in_bucket.minio, in_bucket.bucket
    old = minio.add_user("of-yesterday", "secret-of-yesterday", RIGHTS, [bucket])
    auth = site.token(openbao)
    site.describe(NAME, openbao, in_bucket.target(site, keys=old.keys), auth=auth, schedule=EVERY)
    manager = Manager(site)
    wait_until("a first backup", lambda: bool(proven(in_bucket)), seconds=30)

    minio.remove_user("of-yesterday")
    wait_until("the old keys fail", lambda: manager.has_failed("StorageLoginFailed"), seconds=30)
    before = proven(in_bucket)
    new = minio.add_user("of-today", "secret-of-today", RIGHTS, [bucket])
    in_bucket.target(site, keys=new.keys)  # rewrites the Secret
    wait_until("the new keys are used", lambda: len(proven(in_bucket)) > len(before), seconds=30)

    token = (site.secrets / "bao-token" / "token").read_text()
    openbao.call_api("PUT", "auth/token/revoke", {"token": token.strip()})
    wait_until("the old token fails", lambda: manager.has_failed("TokenUnknown"), seconds=30)
    before = proven(in_bucket)
    site.token(openbao)  # rewrites the Secret
    wait_until("the new token is used", lambda: len(proven(in_bucket)) > len(before), seconds=30)
    manager.running.signal(signal.SIGTERM)
    assert manager.running.wait(30).code == 0
