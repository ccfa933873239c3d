"""Virtual-hosted and path-style addressing, TLS and regions, against a real MinIO.

The server's host name does not resolve, so a proxy forwards each connection to the server unchanged.
"""

import time
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from tests.contracts.storage.operations import MIB, blocks, read
from tests.contracts.storage.stores import s3_credentials
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.proxies.forward_proxy import ForwardProxy
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.errors.storage import StorageError, StorageRegionError, StorageUntrustedError
from bao_backup.core.storage.settings import LockMode
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

DOMAIN = "s3.private.invalid"
REGION = "eu-central-7"
FOLDER = "team ä+&/default/vault"
KEY = f"{FOLDER}/2026-11-22T02-00-00Z-0badcafe.snap"
_number = count()


class Site(NamedTuple):
    """A MinIO with its own name and region, and a proxy that leads to it."""

    server: Minio
    proxy: ForwardProxy
    ca: str

    @property
    def host(self) -> str:
        """The server's host name and port."""
        return f"{DOMAIN}:{self.server.port}"

    def opened(self, bucket: str, *, trusted: bool = True, region: str = REGION, **changes: Any) -> Store:
        """Open a store on the bucket, by the server's host name and through the proxy."""
        settings = Target(
            bucket=bucket,
            endpoint=f"https://{self.host}",
            region=region,
            proxy=self.proxy.url,
            part_size=5 * MIB,
            max_retries=2,
            **changes,
        )
        ca = {"caCert": self.ca} if trusted else {}
        return open_store(settings, {**s3_credentials(self.server), **ca})


@pytest.fixture(scope="module")
def site(servers_folder: Path, authority: Authority) -> Iterator[Site]:
    """One server for all tests, because locked objects cannot be removed."""
    folder, binary = servers_folder / "minio-addresses", build.binary("minio")
    with (
        Minio(folder, binary, authority, domain=DOMAIN, region=REGION) as server,
        ForwardProxy(server.url) as proxy,
    ):
        yield Site(server, proxy, authority.ca_file.read_text())


@pytest.fixture
def lockable(site: Site) -> str:
    """A bucket with object lock."""
    name = f"addressed-{next(_number)}"
    site.server.root.make_lockable(name)
    return name


def operations(store: Store, site: Site, bucket: str) -> dict[str, Callable[[], object]]:
    """Return a call for each operation by name, covering the library's requests and our own."""

    def sweep() -> None:
        site.server.root.begin_upload(bucket, KEY)
        time.sleep(0.6)
        assert store.sweep(FOLDER, 0.5) == 1

    def put() -> None:
        assert store.put(KEY, blocks(12)).locked_until is not None  # a request of our own

    def delete_many() -> None:
        assert store.delete_many([f"{FOLDER}/{number}" for number in range(3)]) == {}

    return {
        "put": put,
        "create": lambda: store.create(f"{KEY}.json", b"{}"),
        "head": lambda: store.head(KEY),
        "get": lambda: read(store, KEY),
        "list": lambda: list(store.list(FOLDER)),
        "sweep": sweep,
        "delete": lambda: store.delete(f"{FOLDER}/0"),
        "delete_many": delete_many,
        "describe": store.describe,
    }


@pytest.mark.parametrize("path_style", [False, True])
def test_nine_s3_operations_succeed_over_tls_in_the_configured_addressing_style_and_region(
    site: Site, lockable: str, path_style: bool
) -> None:
    site.proxy.destinations.clear()
    store = site.opened(
        lockable, use_path_style=path_style, object_lock=ObjectLock(mode=LockMode.GOVERNANCE, days=1)
    )
    for number in range(3):
        site.server.root.put(lockable, f"{FOLDER}/{number}", b"x")
    for act in operations(store, site, lockable).values():
        act()
    assert read(store, KEY) == b"".join(blocks(12))
    assert [stored.key for stored in store.list(FOLDER)] == [KEY, f"{KEY}.json"]
    assert store.describe().lock is True
    expected = site.host if path_style else f"{lockable}.{site.host}"
    assert {destination for _, destination in site.proxy.destinations} == {expected}


def test_a_bucket_name_with_dots_is_addressed_in_path_style(site: Site) -> None:
    """As part of the host name, it would not match a wildcard certificate."""
    site.server.root.make_bucket("with.dots")
    site.proxy.destinations.clear()
    store = site.opened("with.dots")
    store.create(KEY, b"body")
    assert store.sweep(FOLDER, 0.5) == 0
    assert {destination for _, destination in site.proxy.destinations} == {site.host}


@pytest.mark.parametrize("path_style", [False, True])
def test_the_region_in_the_secret_is_used_if_the_document_has_none(
    site: Site, lockable: str, path_style: bool
) -> None:
    """A create and a sweep succeed on an S3 server that accepts only its own region."""
    settings = Target(
        bucket=lockable,
        endpoint=f"https://{site.host}",
        region="",
        proxy=site.proxy.url,
        use_path_style=path_style,
    )
    secret = {**s3_credentials(site.server), "caCert": site.ca, "region": REGION}
    store = open_store(settings, secret)
    store.create(KEY, b"body")
    assert store.sweep(FOLDER, 0.5) == 0


@pytest.mark.parametrize("path_style", [False, True])
def test_a_wrong_region_fails_s3_operations_with_an_error_that_names_the_right_one(
    site: Site, lockable: str, path_style: bool
) -> None:
    """There are two exceptions: `head` only raises some StorageError, since its response has no body.

    `delete_many` returns a StorageRegionError for each key instead of raising it.
    """
    store = site.opened(lockable, region="us-east-1", use_path_style=path_style)
    for name, act in operations(store, site, lockable).items():
        if name == "delete_many":
            refused = {key: type(error) for key, error in store.delete_many(["a", "b"]).items()}
            assert refused == {"a": StorageRegionError, "b": StorageRegionError}
            continue
        with pytest.raises(StorageError) as raised:
            act()
        if name != "head":  # a response to HEAD has no body
            assert isinstance(raised.value, StorageRegionError), (name, raised.value.message)
            assert REGION in raised.value.message


@pytest.mark.parametrize("path_style", [False, True])
def test_a_certificate_from_an_unknown_ca_fails_nine_s3_operations_as_untrusted(
    site: Site, lockable: str, path_style: bool
) -> None:
    store = site.opened(lockable, trusted=False, use_path_style=path_style)
    for name, act in operations(store, site, lockable).items():
        if name == "delete_many":
            refused = store.delete_many(["a", "b"]).values()
            assert {type(error) for error in refused} == {StorageUntrustedError}
            continue
        with pytest.raises(StorageUntrustedError):
            act()


def test_a_certificate_that_does_not_cover_the_buckets_host_suggests_path_style(
    site: Site, lockable: str
) -> None:
    """A wildcard covers only one label. For the library's requests and ours, the error names the host."""
    endpoint = f"https://minio.{site.host}"
    settings = Target(bucket=lockable, endpoint=endpoint, region=REGION, proxy=site.proxy.url, max_retries=0)
    store = open_store(settings, {**s3_credentials(site.server), "caCert": site.ca})
    for act in (lambda: store.head(KEY), lambda: store.sweep(FOLDER, 0.5)):
        with pytest.raises(StorageUntrustedError) as raised:
            act()
        assert f"{lockable}.minio.{DOMAIN}" in raised.value.why
        assert "usePathStyle" in raised.value.hint


def test_a_store_that_ignores_the_bucket_in_the_host_name_fails_with_a_path_style_hint(
    minio: Minio, bucket: str
) -> None:
    """With wildcard DNS, MinIO mistakes the first folder of the key for the bucket."""
    with ForwardProxy(minio.url) as proxy:
        endpoint = f"http://minio.invalid:{minio.port}"
        settings = Target(bucket=bucket, endpoint=endpoint, proxy=proxy.url, allow_insecure=True)
        store = open_store(settings, s3_credentials(minio))
        with pytest.raises(StorageError) as raised:
            store.create("default/vault/key", b"body")
    assert "usePathStyle" in raised.value.hint
