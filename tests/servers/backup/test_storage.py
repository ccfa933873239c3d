"""Backups to a store that refuses, fails, is slow or disappears: the reason, the cleanup and the recovery."""

import time
from collections.abc import Iterator
from typing import Any

import pytest
from tests.harness.hosts import UNKNOWN_HOST
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.proxies.nginx import Nginx
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy, Way
from tests.harness.storage.minio import Minio
from tests.harness.storage.s3 import Keys
from tests.servers.places import PART, BucketPlace, assert_backup, assert_failed, assert_untouched
from tests.servers.program import Site

pytestmark = pytest.mark.servers

#: Few and short retries, because the defaults would make the tests slow.
IMPATIENT = {"max_retries": 1, "retry_timeout_seconds": 2}
#: The permissions that MinIO requires for storing a backup.
TO_PUT = ("s3:PutObject", "s3:GetObject", "s3:ListBucket", "s3:AbortMultipartUpload")


@pytest.fixture
def proxy(minio: Minio) -> Iterator[FaultyProxy]:
    """A proxy in front of MinIO that can inject faults."""
    with FaultyProxy(minio.url) as proxy:
        yield proxy


def assert_recovers(site: Site, place: BucketPlace, **job: Any) -> None:
    """Run the backup, and assert that it succeeds on the first attempt."""
    assert_backup(place, site.begin_job(site.job("stored", **job)).wait())


@pytest.mark.parametrize(
    ("call", "status", "code", "reason"),
    [
        (Call.PART, 500, "InternalError", "StorageUnavailable"),
        (Call.PART, 503, "SlowDown", "StorageThrottled"),
        (Call.PART, 403, "AccessDenied", "StorageDenied"),
        (Call.INITIATE, 503, "ServiceUnavailable", "StorageUnavailable"),
        (Call.INITIATE, 403, "AccessDenied", "StorageDenied"),
        (Call.COMPLETE, 500, "InternalError", "StorageUnavailable"),
        (Call.COMPLETE, 403, "AccessDenied", "StorageDenied"),
        (Call.PART, 507, "XMinioStorageFull", "StorageFull"),
    ],
)
def test_a_persistent_s3_error_exits_5_with_its_reason_and_leaves_nothing_behind(
    full_openbao: RaftCluster,
    proxy: FaultyProxy,
    site: Site,
    in_bucket: BucketPlace,
    call: Call,
    status: int,
    code: str,
    reason: str,
) -> None:
    """The error hits the start, the parts or the completion of a backup's multipart upload.

    The next backup succeeds once the store has recovered.
    """
    proxy.set(CallFault(CallFaultKind.ANSWER, call, status=status, code=code, times=None))
    site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
    ended = site.begin_job(site.job("stored", target=IMPATIENT)).wait()
    message = assert_failed(ended, 5, reason)
    assert str(status) in message
    assert_untouched(in_bucket)
    proxy.set()
    assert_recovers(site, in_bucket)


@pytest.mark.parametrize("call", [Call.PART, Call.COMPLETE, Call.PUT, Call.HEAD])
def test_a_single_503_from_the_store_is_retried_and_the_backup_succeeds(
    full_openbao: RaftCluster, proxy: FaultyProxy, site: Site, in_bucket: BucketPlace, call: Call
) -> None:
    """Only the failed request is repeated, not the snapshot."""
    proxy.set(CallFault(CallFaultKind.ANSWER, call, status=503, code="SlowDown"))
    site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
    assert_recovers(site, in_bucket)
    assert proxy.reached.is_set()


def test_a_backup_rejected_by_nginx_succeeds_after_raising_its_body_limit(
    full_openbao, minio, authority, site, in_bucket, tmp_path
):
    """Nginx is in front of the store. Its limit is 1 MiB by default, and no part can be that small."""
    forward = f"location / {{ proxy_set_header Host $http_host; proxy_pass {minio.url}; }}"
    limits = {"default": "1m", "raised": PART + 1}
    sites = {name: f"client_max_body_size {limit}; {forward}" for name, limit in limits.items()}
    with Nginx(tmp_path / "nginx", authority, full_openbao.addresses, sites) as nginx:

        def back_up_through(name):
            target = in_bucket.target(site, endpoint=nginx.urls[name])
            site.secret("store-keys", caCert=authority.ca_file.read_text())
            site.describe("stored", full_openbao, target)
            return site.begin_job(site.job("stored")).wait()

        message = assert_failed(back_up_through("default"), 5, "StorageFailed")
        assert "client_max_body_size" in message
        assert_untouched(in_bucket)
        assert_backup(in_bucket, back_up_through("raised"))


def test_a_denied_receipt_write_exits_5_and_deletes_the_snapshot(
    full_openbao: RaftCluster, proxy: FaultyProxy, site: Site, in_bucket: BucketPlace
) -> None:
    """A snapshot without its receipt does not count as a backup."""
    proxy.set(CallFault(CallFaultKind.ANSWER, Call.PUT, status=403, code="AccessDenied", times=None))
    site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
    ended = site.begin_job(site.job("stored", target=IMPATIENT)).wait()
    assert_failed(ended, 5, "StorageDenied")
    assert in_bucket.visible() == []


def test_backup_succeeds_when_the_store_responds_slowly_within_the_timeout(
    full_openbao: RaftCluster, proxy: FaultyProxy, site: Site, in_bucket: BucketPlace
) -> None:
    proxy.set(CallFault(CallFaultKind.DELAY, Call.PART, seconds=1.5, times=None))
    site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
    assert_recovers(site, in_bucket, target=IMPATIENT)


def test_a_backup_whose_part_uploads_never_get_a_response_times_out_and_exits_5(
    full_openbao: RaftCluster, proxy: FaultyProxy, site: Site, in_bucket: BucketPlace
) -> None:
    proxy.set(CallFault(CallFaultKind.HOLD, Call.PART, times=None))
    site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
    impatient = {"max_retries": 1, "retry_timeout_seconds": 3, "request_timeout_seconds": 5}
    ended = site.begin_job(site.job("stored", target=impatient)).wait()
    assert_failed(ended, 5, "StorageUnavailable")
    assert ended.seconds < 120  # two attempts of one part would take this long with the default timeout
    assert_untouched(in_bucket)


def test_a_store_outage_mid_upload_exits_5_and_the_next_run_removes_the_upload(
    full_openbao: RaftCluster, minio: Minio, site: Site, in_bucket: BucketPlace
) -> None:
    """Both runs are backups. The second one treats an unfinished upload of any age as abandoned."""
    with TcpProxy(minio.url) as proxy:
        proxy.set(ByteFault(ByteFaultKind.STALL, 2 << 20, Way.UP))
        site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
        run = site.begin_job(site.job("stored", target=IMPATIENT))
        assert proxy.reached.wait(30)
        proxy.go_away()
        ended = run.wait(30)
        assert_failed(ended, 5, "StorageUnreachable")
        # The run could not reach the store to abort the upload.
        assert in_bucket.visible() == []
        assert len(in_bucket.leftovers()) == 1
        proxy.come_back()
        ended = site.begin_job(site.job("stored", dead_after=0.0)).wait()
        assert "removed 1 unfinished uploads" in ended.err
        assert_backup(in_bucket, ended)


def test_a_connection_reset_during_the_upload_is_retried_without_a_new_snapshot(
    full_openbao: RaftCluster, minio: Minio, site: Site, in_bucket: BucketPlace
) -> None:
    with TcpProxy(minio.url) as proxy:
        proxy.set(ByteFault(ByteFaultKind.RESET, 2 << 20, Way.UP))
        site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
        assert_recovers(site, in_bucket)
        assert proxy.reached.is_set()


@pytest.mark.parametrize("call", [Call.GET, Call.PART])
def test_a_backup_survives_a_four_second_store_outage_with_the_default_retries(
    full_openbao, proxy, site, in_bucket, call
):
    """The outage is like a restart of the store, at the start of the run or in mid-upload."""
    proxy.set(CallFault(CallFaultKind.DROP, call, times=None))
    site.describe("stored", full_openbao, in_bucket.target(site, endpoint=proxy.url))
    run = site.begin_job(site.job("stored"))
    assert proxy.reached.wait(120)
    time.sleep(4)
    proxy.set()
    assert_backup(in_bucket, run.wait())


def test_backup_to_a_closed_port_or_unknown_host_exits_5_with_storage_unreachable(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    for endpoint in ("http://127.0.0.1:9", f"http://{UNKNOWN_HOST}:9000"):
        site.describe("stored", full_openbao, in_bucket.target(site, endpoint=endpoint, allowInsecure=True))
        ended = site.begin_job(site.job("stored", target=IMPATIENT)).wait()
        assert_failed(ended, 5, "StorageUnreachable")


@pytest.mark.smoke
def test_backup_with_a_wrong_secret_key_or_unknown_access_key_exits_5_as_a_failed_login(
    full_openbao: RaftCluster, minio: Minio, site: Site, bucket: str
) -> None:
    place = BucketPlace(minio, bucket)
    for keys in (Keys(minio.root.keys.access_key, "wrong-secret"), Keys("nobody-at-all", "wrong-secret")):
        site.describe("stored", full_openbao, place.target(site, keys=keys))
        ended = site.backup("stored")
        assert ended.code == 5
        assert ended.json["reason"] == "StorageLoginFailed"
        assert ended.seconds < 30
    assert_untouched(place)


@pytest.mark.smoke
def test_backup_to_a_missing_bucket_exits_5_and_does_not_create_it(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace, minio: Minio
) -> None:
    site.describe("stored", full_openbao, in_bucket.target(site, bucket="no-such-bucket"))
    ended = site.backup("stored")
    assert (ended.code, ended.json["reason"]) == (5, "BucketNotFound")
    assert minio.root.request("HEAD", "/no-such-bucket").status == 404
    assert_untouched(in_bucket)


@pytest.mark.smoke
def test_backup_without_the_stores_put_permission_exits_5_with_storage_denied(
    full_openbao: RaftCluster, minio: Minio, site: Site, bucket: str
) -> None:
    reader = minio.add_user("reader", "reader-secret", ["s3:GetObject", "s3:ListBucket"], [bucket])
    place = BucketPlace(minio, bucket)
    site.describe("stored", full_openbao, place.target(site, keys=reader.keys))
    ended = site.backup("stored")
    assert (ended.code, ended.json["reason"]) == (5, "StorageDenied")
    assert_untouched(place)


@pytest.mark.smoke
def test_without_delete_permission_backups_succeed_and_report_failed_deletions(
    full_openbao: RaftCluster, minio: Minio, site: Site, bucket: str
) -> None:
    """A backup also needs no permission to create buckets or to list uploads."""
    keeper = minio.add_user("keeper", "keeper-secret", TO_PUT, [bucket])
    place = BucketPlace(minio, bucket)
    site.describe("stored", full_openbao, place.target(site, keys=keeper.keys), retention={"maxCount": 1})
    first = site.begin_job(site.job("stored")).wait()
    assert first.code == 0, first.err
    old = place.visible()
    second = site.begin_job(site.job("stored")).wait()
    assert second.code == 0, second.err
    retention = second.result["retention"]
    assert (retention["kept"], retention.get("dropped", [])) == (2, [])
    assert first.result["key"] in retention["failed"][0]
    assert "access" in retention["failed"][0].lower()
    assert set(old) < set(place.visible())
    assert list(place.leftovers()) == []
