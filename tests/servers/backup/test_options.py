"""Backups to a target with many options at once: encryption, metadata, tags, object lock and more."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.minio import Minio
from tests.servers.places import BucketPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers

KMS_KEY = "key-of-tests"
OPTIONS: dict[str, Any] = {
    "metadata": {"cluster": "stored"},
    "tags": {"team": "platform"},
    "objectLock": {"mode": "GOVERNANCE", "days": 2},
    "maxBytesPerSecond": 2**30,
    "insecureSkipVerify": True,
    "s3": {"sse": "aws:kms", "kmsKeyId": KMS_KEY, "checksum": "SHA256"},
}


@pytest.fixture(scope="module")
def locking(servers_folder: Path, authority: Authority) -> Iterator[Minio]:
    """A MinIO over TLS with an untrusted certificate, separate because locked objects cannot be removed."""
    folder = servers_folder / "minio-e2e-options"
    with Minio(folder, build.binary("minio"), authority, kms_key=KMS_KEY) as server:
        server.root.make_lockable("lockable")
        yield server


def test_a_target_with_object_lock_stores_locked_backups_that_retention_keeps(
    full_openbao: RaftCluster, site: Site, locking: Minio
) -> None:
    """Each object also gets the configured KMS key and metadata.

    `show` prints the end of the lock, and each run warns of `insecureSkipVerify`.
    """
    place = BucketPlace(locking, "lockable")
    site.describe(
        "stored", full_openbao, place.target(site, region="us-east-1", **OPTIONS), retention={"maxCount": 1}
    )
    results = [site.begin_job(site.job("stored")).wait().result for _ in range(2)]
    keys = [result["key"] for result in results]
    for result in results:
        assert result["outcome"] == "Succeeded"
        assert ["insecureSkipVerify" in warning for warning in result["warnings"]] == [True]
    assert results[1]["retention"] == {"kept": 2}

    assert place.visible() == sorted(name for key in keys for name in (key, f"{key}.json"))
    for name in place.visible():
        headers = locking.root.call_api("HEAD", f"/lockable/{name}").headers
        assert headers["x-amz-server-side-encryption-aws-kms-key-id"] == f"arn:aws:kms:{KMS_KEY}"
        assert headers["x-amz-meta-cluster"] == "stored"
        assert headers["x-amz-object-lock-mode"] == "GOVERNANCE"

    until = datetime.fromisoformat(json.loads(place.read(f"{keys[0]}.json"))["lockedUntil"])
    assert timedelta(days=1) < until - datetime.now(UTC) < timedelta(days=3)
    assert f"{until:%Y-%m-%d %H:%M}" in site.run("show", "stored", keys[0]).out
    plan = site.run("prune", "stored", "--dry-run", "--output", "json").json["plan"]
    assert [decision["keep"] for decision in plan] == [True, True]
    assert plan[1]["why"].startswith("locked until ")
