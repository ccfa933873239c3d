"""Backup, copy, restore and prune succeed on each store although requests fail at first.

The faults are those that the vendors' SDKs retry: botocore's standard and legacy modes, azure-core's
RetryPolicy, and Cloud Storage documentation, "Retry strategy".
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from typing import NamedTuple

import pytest
from msgspec.structs import asdict, replace
from tests.contracts.storage.operations import KEY, blocks, keys, read
from tests.contracts.storage.stores import s3_credentials
from tests.fakes.server import MemoryBao
from tests.flows.restore.site import RestoreSite
from tests.flows.runs import run_to
from tests.flows.site import EARLIER, PREFIX, QUICK, plan_of
from tests.harness import build
from tests.harness.ports import free_ports
from tests.harness.proxies.calls import Call, CallFault
from tests.harness.proxies.calls import CallFaultKind as Kind
from tests.harness.proxies.hiccups import Hiccups, ResumingProxy
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.azurite import ACCOUNT
from tests.harness.storage.azurite import KEY as ACCOUNT_KEY
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.errors.storage import ObjectExistsError, StorageUnavailableError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import LockMode
from bao_backup.flows.backup.run import BackupFlow
from bao_backup.flows.retention.plan import measure_store_clock_offset
from bao_backup.flows.retention.prune import execute_plan
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.copy import CopyFlow
from bao_backup.flows.verify.verdicts import VerifyVerdict

pytestmark = pytest.mark.servers

OLDEST = f"{PREFIX}/2020-11-22T00-00-00Z-00000003.snap"
STORES = ("s3", "gcs", "azure")
ALL = tuple(Call)
WITH_BODY = (Call.PUT, Call.PART, Call.COMPLETE, Call.DELETE_MANY)


def answer(status, code="Unheard"):
    """Return a fault that responds with this status and error code."""
    return CallFault(Kind.ANSWER, status=status, code=code)


#: name -> (the faults that each request gets in turn, the calls affected, the stores that have this fault)
WAYS = {
    "reset": ([CallFault(Kind.DROP)], ALL, STORES),
    "done, then reset": ([CallFault(Kind.LOSE)], ALL, STORES),
    "done, then closed": ([CallFault(Kind.HANG_UP)], ALL, STORES),
    "done, then 500": ([CallFault(Kind.FAIL_LATE)], ALL, STORES),
    "half an answer": ([CallFault(Kind.CLOSE)], ALL, STORES),
    "408, 429, 502, 503, 504": ([answer(status) for status in (408, 429, 502, 503, 504)], ALL, STORES),
    "400 RequestTimeout": ([answer(400, "RequestTimeout")], WITH_BODY, ["s3"]),
    "499, as MinIO shuts down": ([answer(499, "ClientDisconnected")], ALL, ["s3"]),
    "400 BadDigest": ([answer(400, "BadDigest")], WITH_BODY, ["s3"]),
    # A response to HEAD has no error code, so no SDK retries it.
    "400 Throttling": ([answer(400, "Throttling")], {*ALL} - {Call.HEAD}, ["s3"]),
    "200 InternalError": ([answer(200, "InternalError")], (Call.COMPLETE, Call.DELETE_MANY), ["s3"]),
}
_number = count()


class Hasty(Target, frozen=True, kw_only=True):
    """A target that hardly pauses before a retry."""

    first_retry_pause = 0.001


class Service(NamedTuple):
    """A storage server behind a fault-injecting proxy."""

    proxy: FaultyProxy
    target: Target
    credentials: dict
    make_bucket: object

    def open(self, **changes):
        """Clear the proxy's faults, and open a store on a new bucket."""
        self.proxy.set()
        bucket = f"hiccups-{next(_number)}"
        self.make_bucket(bucket)
        return open_store(Hasty(**asdict(replace(self.target, bucket=bucket, **changes))), self.credentials)


@pytest.fixture(scope="module")
def minio(servers_folder) -> Iterator[Minio]:
    """A MinIO for this module alone.

    Lost responses leave unfinished uploads, and MinIO lists those for every bucket.
    """
    with Minio(servers_folder / "minio-hiccups", build.binary("minio")) as server:
        yield server


@pytest.fixture(scope="module")
def s3(minio) -> Iterator[Service]:
    """MinIO behind a proxy."""
    with FaultyProxy(minio.url) as proxy:
        yield Service(proxy, Target(endpoint=proxy.url), s3_credentials(minio), minio.root.make_bucket)


@pytest.fixture(scope="module")
def azure(azurite) -> Iterator[Service]:
    """Azurite behind a proxy."""
    with FaultyProxy(azurite.url.removesuffix(f"/{ACCOUNT}")) as proxy:
        options = AzureOptions(storage_account=ACCOUNT)
        target = Target(provider=Provider.AZURE, endpoint=f"{proxy.url}/{ACCOUNT}", azure=options)
        yield Service(proxy, target, {"accountKey": ACCOUNT_KEY}, azurite.root.make_container)


@pytest.fixture(scope="module")
def gcs(servers_folder) -> Iterator[Service]:
    """A fake-gcs-server behind a proxy, configured with the proxy's address."""
    (port,) = free_ports(1)
    binary, folder = build.binary("fake-gcs-server"), servers_folder / "gcs-hiccups"
    with (
        ResumingProxy(f"http://127.0.0.1:{port}") as proxy,
        FakeGcs(folder, binary, port, f"127.0.0.1:{proxy.port}") as server,
    ):
        target = Target(provider=Provider.GCS, endpoint=proxy.url)
        yield Service(proxy, target, {"credentials.json": AccountKey().file}, server.make_bucket)


def context_of(site):
    """Return a new run context for one flow on the site."""
    return RunContext(site.clock, site.stop, site.reporter)


def back_up(site, key):
    """Back up the site's current data under `key`, and return the result."""
    bao = MemoryBao(site.cluster)
    return BackupFlow(run_to(key), bao=bao, store=site.store, context=context_of(site), retry=QUICK).take()


@pytest.mark.parametrize(
    ("name", "way"), [(name, way) for name in STORES for way in WAYS if name in WAYS[way][2]]
)
def test_backup_copy_restore_and_prune_succeed_although_requests_fail_at_first(request, name, way):
    """Requests are reset, cut short or answered with a transient error before they succeed.

    The default retry count is enough, and the backup reports no warning.
    """
    service, site = request.getfixturevalue(name), RestoreSite()
    elsewhere, site.store = site.store, service.open()
    faults, calls, _ = WAYS[way]
    hiccups = service.proxy.round = Hiccups(*faults, calls=calls)

    assert back_up(site, OLDEST).warnings == ()

    for source, copies, key in ((site.store, elsewhere, OLDEST), (elsewhere, site.store, EARLIER)):
        (backup,) = [each for each in build_catalog(source.list(PREFIX), PREFIX) if each.key == key]
        assert CopyFlow(source, copies, context_of(site)).copy(backup).verdict is VerifyVerdict.COPIED

    site.run()
    assert site.data() == "old"

    measure_store_clock_offset(site.store, PREFIX, site.clock, 1)
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
    assert execute_plan(site.store, plan).dropped == (OLDEST,)
    assert site.store.delete_many(["one", "other"]) == {}

    service.proxy.set()
    assert hiccups.count >= (30 if calls is ALL else 4)
    assert len(site.way_back()) == 1
    assert (site.body(EARLIER), read(elsewhere, OLDEST)) == (site.old, site.new)
    *kept, record = (key for key in keys(site.store) if "pre-restore" not in key)
    assert (kept, record.rpartition("/")[0]) == ([EARLIER, f"{EARLIER}.json"], f"{PREFIX}/history")


@pytest.mark.parametrize("name", STORES)
def test_eight_store_operations_succeed_when_each_request_times_out_once(request, name):
    """The operations run concurrently, because each request waits for a whole timeout."""
    service = request.getfixturevalue(name)
    # Allow many retries: on a busy machine, more requests time out than intended.
    store = service.open(request_timeout_seconds=1, max_retries=20, retry_timeout_seconds=600)
    for key in ("get", "head", "replace", "delete", "many/1", "many/2", "list/1"):
        store.create(key, b"old")
    seen = store.head("replace")
    service.proxy.round = Hiccups(CallFault(Kind.HOLD))
    with ThreadPoolExecutor(9) as pool:
        results = [
            pool.submit(lambda: store.put("put", iter([b"new"])).size),
            pool.submit(lambda: store.create("create", b"new").size),
            pool.submit(lambda: store.replace(seen, b"new").size),
            pool.submit(read, store, "get"),
            pool.submit(lambda: store.head("head").size),
            pool.submit(keys, store, "list"),
            pool.submit(store.delete, "delete"),
            pool.submit(store.delete_many, ["many/1", "many/2"]),
        ]
    service.proxy.set()
    assert [result.result() for result in results] == [3, 3, 3, b"old", 3, ["list/1"], None, {}]
    assert keys(store) == ["create", "get", "head", "list/1", "put", "replace"]


def test_uploads_whose_responses_are_lost_are_locked_and_stored_only_once(s3, minio):
    """On S3 with object lock, the response to each request of a `put` and a `create` is lost once."""
    lockable = s3._replace(make_bucket=minio.root.make_lockable)
    store = lockable.open(object_lock=ObjectLock(mode=LockMode.GOVERNANCE, days=1))
    s3.proxy.round = Hiccups(CallFault(Kind.LOSE))
    written = [store.put(KEY, iter([b"backup"])), store.create(f"{KEY}.json", b"receipt")]
    s3.proxy.set()
    bucket = store.location.removeprefix("s3://")
    for stored in written:
        assert stored.locked_until is not None
        assert b"GOVERNANCE" in minio.root.call_api("GET", f"/{bucket}/{stored.key}", {"retention": ""}).body
    assert minio.root.call_api("GET", f"/{bucket}", {"versions": ""}).body.count(b"<Version>") == 2


def test_a_failed_write_does_not_mistake_an_existing_object_of_equal_size_for_its_own(s3):
    """On S3, a `create` whose request is dropped raises ObjectExistsError.

    A `put` whose completion keeps failing raises StorageUnavailableError.
    """
    store = s3.open()
    store.put(KEY, blocks(1, 100, seed=1))
    s3.proxy.set(CallFault(Kind.DROP, Call.PUT), CallFault(Kind.ANSWER, Call.COMPLETE, times=None))
    with pytest.raises(ObjectExistsError):
        store.create(KEY, bytes(100))
    with pytest.raises(StorageUnavailableError) as raised:
        store.put(KEY, blocks(1, 100, seed=2))
    assert not raised.value.restartable  # the retries are exhausted


@pytest.mark.parametrize(("retries", "uploads"), [(5, 3), (0, 1)])
def test_a_part_that_always_fails_makes_the_backup_fail_after_a_few_upload_attempts(s3, retries, uploads):
    """There are three attempts, or one if retries are off. Each is aborted, and leaves no object."""
    site = RestoreSite()
    site.store = s3.open(max_retries=retries)
    site.store.create(f"{PREFIX}/other", b"")
    s3.proxy.seen.clear()
    s3.proxy.set(CallFault(Kind.ANSWER, Call.PART, times=None, status=400, code="RequestTimeout"))
    with pytest.raises(StorageUnavailableError, match="400 RequestTimeout"):
        back_up(site, EARLIER)
    assert s3.proxy.count(Call.INITIATE) == s3.proxy.count(Call.ABORT) == uploads
    assert keys(site.store) == [f"{PREFIX}/other"]
