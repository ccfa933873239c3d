"""End-to-end tests with self-hosted S3 servers: check, backup, verify, download and prune."""

import time
from collections.abc import Callable
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.s3_servers import S3_PROGRAMS, S3Server
from tests.servers.program import PART, LeakChecker, Site

pytestmark = pytest.mark.servers


@pytest.mark.parametrize("name", S3_PROGRAMS)
def test_a_multipart_backup_is_verified_downloaded_and_pruned_on_each_s3_server(
    name: str,
    s3_server: Callable[[str], S3Server],
    full_openbao: RaftCluster,
    site: Site,
    leak_checker: LeakChecker,
    tmp_path: Path,
) -> None:
    """Of two backups, both are verified, the newer is downloaded and the older is pruned."""
    server = s3_server(name)
    server.root.make_bucket("life")
    keys = server.root.keys
    target = {
        "provider": "s3",
        "endpoint": server.url,
        "bucket": "life",
        "usePathStyle": True,
        "partSize": PART,
        "credentialsSecretRef": {
            "name": site.secret("keys", accessKeyId=keys.access_key, secretAccessKey=keys.secret_key)
        },
    }
    site.describe("life", full_openbao, target, retention={"maxCount": 1})
    checked = site.run("check", "life")
    assert checked.code == 0, checked.out + checked.err
    first = site.begin_job(site.job("life")).wait()
    assert first.code == 0, first.err
    assert first.result["size"] > PART
    time.sleep(1)  # keys count whole seconds, so two backups in one second could not be ordered
    second = site.begin_job(site.job("life", retention=None)).wait()
    assert second.code == 0, second.err
    verified = site.run("verify", "life", "--all", "--output", "json")
    assert [each["verdict"] for each in verified.json] == ["Proven", "Proven"], verified.err
    file = tmp_path / "latest.snap"
    assert site.run("download", "life", second.result["key"], str(file)).code == 0
    assert file.read_bytes() == server.root.get("life", second.result["key"])
    pruned = site.run("prune", "life", "--output", "json")
    assert pruned.json["outcome"]["dropped"] == [first.result["key"]], pruned.err
    left = site.run("list", "life", "--output", "json").json["backups"]
    assert [(each["key"], each["proven"]) for each in left] == [(second.result["key"], True)]
    assert server.uploads("life") == []
    for key in (key for key in server.root.keys_in("life") if key.endswith(".json")):
        leak_checker.saw(key, server.root.get("life", key))
