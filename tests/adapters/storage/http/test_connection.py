"""How stores are reached: proxies, corruption in transit, retries and timeouts.

The `.invalid` hosts here can only be reached through the proxy, so a request that bypasses it fails.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

import pytest
from msgspec.structs import replace
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.contracts.storage.stores import s3_credentials
from tests.harness.ports import free_ports
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.forward_proxy import ForwardProxy
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.azurite import ACCOUNT, Azurite
from tests.harness.storage.azurite import KEY as ACCOUNT_KEY
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.gcs_uploads import ResumableService, UploadFault
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import AzureOptions, Checksum, S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError, StorageUnavailableError, StorageUntrustedError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.storage.providers import Provider

FOLDER = KEY.rpartition("/")[0]
ACCOUNT_FILE = {"credentials.json": AccountKey().file}


class Reached(NamedTuple):
    """A target that is meant to be reached through a proxy, with its credentials."""

    settings: Target
    credentials: Mapping[str, str]
    #: The server's real URL.
    server: str


@pytest.fixture(autouse=True)
def nobody_is_excluded(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove the machine's own proxy variables."""
    for name in ("http_proxy", "https_proxy", "no_proxy", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


def by_s3(request: pytest.FixtureRequest) -> Reached:
    """Return a MinIO target under a host name that does not resolve."""
    minio: Minio = request.getfixturevalue("minio")
    settings = Target(
        bucket=request.getfixturevalue("bucket"),
        endpoint=f"http://minio.invalid:{minio.port}",
        use_path_style=True,
        allow_insecure=True,
    )
    return Reached(settings, s3_credentials(minio), minio.url)


def by_azure(request: pytest.FixtureRequest) -> Reached:
    """Return an Azurite target under a host name that does not resolve."""
    azurite: Azurite = request.getfixturevalue("azurite")
    settings = Target(
        provider=Provider.AZURE,
        bucket=request.getfixturevalue("container"),
        endpoint=f"http://azurite.invalid:{azurite.port}/{ACCOUNT}",
        allow_insecure=True,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    return Reached(settings, {"accountKey": ACCOUNT_KEY}, azurite.url)


def by_gcs(request: pytest.FixtureRequest) -> Reached:
    """Return a fake-gcs-server target under its real address, the only one that it responds to."""
    server: FakeGcs = request.getfixturevalue("fake_gcs")
    settings = Target(
        provider=Provider.GCS, bucket=request.getfixturevalue("gcs_bucket"), endpoint=server.url
    )
    return Reached(settings, ACCOUNT_FILE, server.url)


@pytest.fixture(params=[by_s3, by_azure, by_gcs])
def reached(request: pytest.FixtureRequest) -> Iterator[tuple[Reached, ForwardProxy]]:
    """Each kind of store in turn, and the proxy in front of it."""
    place: Reached = request.param(request)
    with ForwardProxy(place.server) as proxy:
        yield place, proxy


def use_all(settings: Target, credentials: Mapping[str, str]) -> None:
    """Use each operation of a store once."""
    store = open_store(settings, credentials)
    store.put(KEY, blocks(6))
    store.create(f"{KEY}.json", b"{}")
    assert store.head(KEY).size == 6 * MIB
    assert len(read(store)) == 6 * MIB
    assert keys(store, FOLDER) == [KEY, f"{KEY}.json"]
    store.sweep(FOLDER)
    store.delete(KEY)
    assert keys(store, FOLDER) == [f"{KEY}.json"]


@pytest.mark.servers
def test_uploads_reads_listings_and_deletes_over_plain_http_use_the_targets_proxy(
    reached: tuple[Reached, ForwardProxy],
) -> None:
    """This covers both the storage library's requests and our own, on S3, Azure and GCS."""
    place, proxy = reached
    use_all(replace(place.settings, proxy=proxy.url), place.credentials)
    host = place.settings.endpoint.split("/")[2]
    assert {destination for _, destination in proxy.destinations} == {host}
    assert {method for method, _ in proxy.destinations} >= {"PUT", "GET", "HEAD", "DELETE"}


@pytest.mark.servers
def test_http_proxy_variable_is_used_if_the_target_has_no_proxy(
    reached: tuple[Reached, ForwardProxy], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The requests of an S3, Azure or GCS store go through the proxy that http_proxy names."""
    place, proxy = reached
    monkeypatch.setenv("http_proxy", proxy.url)
    use_all(place.settings, place.credentials)
    assert len(proxy.destinations) > 5


@pytest.mark.servers
@pytest.mark.parametrize("of_the_target", [False, True])
def test_no_proxy_bypasses_both_the_targets_proxy_and_that_of_the_environment(
    minio: Minio, bucket: str, monkeypatch: pytest.MonkeyPatch, of_the_target: bool
) -> None:
    """Nothing listens at the proxy's address, so a request of the S3 store through it would fail."""
    nowhere = f"http://127.0.0.1:{free_ports(1)[0]}"
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    if not of_the_target:
        monkeypatch.setenv("http_proxy", nowhere)
    settings = Target(bucket=bucket, endpoint=minio.url, proxy=nowhere if of_the_target else "")
    use_all(settings, s3_credentials(minio))


@pytest.mark.parametrize(
    ("endpoint", "excluded", "direct"),
    [
        ("", ".s3.eu-west-1.amazonaws.com", True),
        ("", "snaps.s3.eu-west-1.amazonaws.com", True),
        ("", ".s3.eu-west-2.amazonaws.com", False),
        ("https://s3.example", "snaps.s3.example", True),
    ],
)
def test_no_proxy_is_matched_against_the_buckets_virtual_host_name(monkeypatch, endpoint, excluded, direct):
    """No request is sent: the library's client options show whether the proxy would be used."""
    monkeypatch.setenv("no_proxy", excluded)
    target = Target(bucket="snaps", region="eu-west-1", endpoint=endpoint, proxy="http://127.0.0.1:9")
    store = open_store(target, {"accessKeyId": "id", "secretAccessKey": "secret"})
    options = store._client.client_options
    assert (options["proxy_url"] != target.proxy) is direct
    assert options.get("proxy_excludes", "").startswith("snaps.s3.") is direct


@pytest.mark.servers
def test_https_is_tunnelled_through_the_proxy_and_the_certificate_is_still_verified(minio_tls: Minio) -> None:
    """The S3 store works through CONNECT if it is given the CA, and fails as untrusted otherwise."""
    minio_tls.root.make_bucket("proxied")
    assert minio_tls.ca_file is not None
    credentials = {**s3_credentials(minio_tls), "caCert": minio_tls.ca_file.read_text()}
    with ForwardProxy(minio_tls.url) as proxy:
        settings = Target(bucket="proxied", endpoint=minio_tls.url, proxy=proxy.url, max_retries=0)
        use_all(settings, credentials)
        assert set(proxy.destinations) == {("CONNECT", f"127.0.0.1:{minio_tls.port}")}
        with pytest.raises(StorageUntrustedError):
            use_all(settings, s3_credentials(minio_tls))
    minio_tls.root.remove_bucket("proxied")


# --- data corrupted in transit -----------------------------------------------------------------


@pytest.mark.servers
@pytest.mark.parametrize("checksum", [None, *Checksum])
@pytest.mark.parametrize("size", [1, 6])
def test_an_s3_upload_corrupted_in_transit_is_refused_and_leaves_nothing_behind(
    minio: Minio, bucket: str, checksum: Checksum | None, size: int
) -> None:
    """Over plain HTTP, the signature covers the SHA-256 of the data, whatever the checksum option."""
    with ForwardProxy(minio.url) as proxy:
        proxy.spoils = True
        settings = Target(
            bucket=bucket, endpoint=minio.url, proxy=proxy.url, max_retries=1, s3=S3Options(checksum=checksum)
        )
        with pytest.raises(StorageError) as raised:
            open_store(settings, s3_credentials(minio)).put(KEY, blocks(size))
    assert "SHA256Mismatch" in raised.value.details
    assert minio.root.keys_in(bucket) == []
    assert minio.root.uploads(bucket) == []


@pytest.mark.servers
def test_a_gcs_upload_corrupted_in_transit_fails_and_the_object_is_deleted(
    fake_gcs: FakeGcs, gcs_bucket: str
) -> None:
    """The store's MD5 differs from that of the data that was sent."""
    with ForwardProxy(fake_gcs.url) as proxy:
        proxy.spoils = True
        settings = Target(provider=Provider.GCS, bucket=gcs_bucket, endpoint=fake_gcs.url, proxy=proxy.url)
        with pytest.raises(StoredDiffersError):
            open_store(settings, ACCOUNT_FILE).put(KEY, blocks(6))
    assert fake_gcs.keys_in(gcs_bucket) == []


# --- retries and timeouts ----------------------------------------------------------------------


@pytest.mark.servers
@pytest.mark.parametrize("retries", [0, 2])
def test_the_library_retries_a_failing_request_max_retries_times(
    s3_settings: Target, minio: Minio, proxy: FaultyProxy, retries: int
) -> None:
    """The storage library sends the HEAD request of an S3 store, which always gets 503."""
    store = open_store(
        replace(s3_settings, max_retries=retries, retry_timeout_seconds=30), s3_credentials(minio)
    )
    proxy.set(CallFault(CallFaultKind.ANSWER, Call.HEAD, times=None, status=503, code="SlowDown"))
    with pytest.raises(StorageUnavailableError):
        store.head(KEY)
    assert proxy.count(Call.HEAD) == retries + 1


@pytest.mark.parametrize("retries", [0, 2])
def test_our_own_gcs_upload_retries_a_failing_part_max_retries_times(retries: int) -> None:
    with ResumableService(*[UploadFault.BUSY] * 20) as service:
        settings = Target(
            provider=Provider.GCS,
            bucket="bucket",
            endpoint=service.url,
            max_retries=retries,
            retry_timeout_seconds=30,
        )
        with pytest.raises(StorageUnavailableError):
            open_store(settings, ACCOUNT_FILE).put(KEY, blocks(1))
        assert sum(summary.startswith("PUT bytes 0-") for summary in service.request_summaries) == retries + 1


@pytest.mark.servers
def test_a_stalled_head_or_part_upload_times_out_as_storage_unavailable(
    s3_settings: Target, minio: Minio, proxy: FaultyProxy
) -> None:
    settings = replace(s3_settings, max_retries=0, request_timeout_seconds=0.5)
    store = open_store(settings, s3_credentials(minio))
    acts: list[tuple[Call, Callable[[], object]]] = [
        (Call.HEAD, lambda: store.head(KEY)),
        (Call.PART, lambda: store.put(KEY, blocks(11))),
    ]
    for call, act in acts:
        proxy.set(CallFault(CallFaultKind.HOLD, call, times=None))
        with pytest.raises(StorageUnavailableError):
            act()
        proxy.release()
