"""Multipart uploads to MinIO follow the document's `partSize` and `concurrency`."""

import re
import time

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.process import wait_until
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import Minio
from tests.servers.places import BucketPlace, assert_backup
from tests.servers.program import PART, Site

pytestmark = pytest.mark.servers


@pytest.mark.parametrize("part_size", [PART, PART + (1 << 20)])
def test_a_large_snapshot_is_uploaded_in_parts_of_the_configured_size(
    full_cluster: RaftCluster, site: Site, in_bucket: BucketPlace, part_size: int
) -> None:
    """The ETag of a multipart object ends with the number of its parts."""
    site.describe("parts", full_cluster, in_bucket.target(site, partSize=part_size))
    ended = site.begin_job(site.job("parts")).wait()
    assert_backup(in_bucket, ended)
    parts = -(-ended.result["size"] // part_size)
    assert parts > 2
    listing = in_bucket.minio.root.call_api("GET", f"/{in_bucket.bucket}", {"list-type": "2"}).body.decode()
    etags = re.findall(r"\.snap</Key>.*?<ETag>&#34;(.*?)&#34;</ETag>", listing)
    assert [etag.partition("-")[2] for etag in etags] == [str(parts)]


@pytest.mark.parametrize("concurrency", [1, 2])
def test_exactly_the_configured_number_of_parts_is_uploaded_in_parallel(
    full_cluster: RaftCluster, minio: Minio, site: Site, in_bucket: BucketPlace, concurrency: int
) -> None:
    with FaultyProxy(minio.url) as proxy:
        proxy.set(CallFault(CallFaultKind.HOLD, Call.PART, times=None))
        target = in_bucket.target(site, endpoint=proxy.url, concurrency=concurrency)
        site.describe("parts", full_cluster, target)
        run = site.begin_job(site.job("parts"))
        wait_until("parts are under way", lambda: proxy.count(Call.PART), equals=concurrency, seconds=30)
        time.sleep(0.5)  # any further part would arrive in this time
        assert proxy.count(Call.PART) == concurrency
        proxy.set()
        ended = run.wait()
        assert_backup(in_bucket, ended)
        assert proxy.count(Call.PART) == -(-ended.result["size"] // PART) > 2
