"""Fixtures for a MinIO bucket behind a fault-injecting proxy."""

from collections.abc import Iterator

import pytest
from tests.contracts.storage.operations import MIB
from tests.contracts.storage.stores import s3_credentials
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.ports import Store


@pytest.fixture
def proxy(minio: Minio) -> Iterator[FaultyProxy]:
    """A proxy between the store's adapter and MinIO."""
    with FaultyProxy(minio.url) as proxy:
        yield proxy


@pytest.fixture
def s3_settings(proxy: FaultyProxy, bucket: str) -> Target:
    """A target that reaches the bucket through the proxy, with 5 MiB parts and only two retries."""
    return Target(bucket=bucket, endpoint=proxy.url, part_size=5 * MIB, max_retries=2)


@pytest.fixture
def s3_store(s3_settings: Target, minio: Minio) -> Store:
    """The S3 store, opened on the proxied bucket."""
    return open_store(s3_settings, s3_credentials(minio))
