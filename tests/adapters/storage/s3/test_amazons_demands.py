"""The life cycle of a backup, behind a proxy that enforces rules of Amazon S3 that MinIO does not."""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace
from tests.cli.world import World
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.contracts.storage.stores import s3_credentials
from tests.harness import build
from tests.harness.proxies.strict_s3 import StrictS3
from tests.harness.storage.minio import Minio

from bao_backup.adapters.storage import open_store
from bao_backup.api import open_catalogue
from bao_backup.core.documents.provider_options import Checksum, S3Options
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.errors.storage import ObjectExistsError, StorageError
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.core.storage.settings import LockMode
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

FOLDER = KEY.rpartition("/")[0]


@pytest.fixture(scope="module")
def locking(servers_folder: Path) -> Iterator[Minio]:
    """A separate MinIO, because locked objects cannot be removed."""
    with Minio(servers_folder / "minio-strict", build.binary("minio")) as server:
        server.root.make_lockable("locking")
        server.root.make_bucket("plain")
        yield server


def live(store: Store, key: str) -> None:
    """Perform the store operations that runs, checks and prunes perform for one backup."""
    store.sweep(FOLDER)
    store.put(key, blocks(12))
    assert store.head(key).size == 12 * MIB
    store.create(f"{key}.json", b"{}")
    with pytest.raises(ObjectExistsError):
        store.create(f"{key}.json", b"{}")
    assert read(store, key) == b"".join(blocks(12))
    assert keys(store, FOLDER) == [key, f"{key}.json"]
    store.describe()


def test_a_backups_life_cycle_breaks_none_of_the_enforced_amazon_rules(locking: Minio) -> None:
    """A proxy in front of MinIO enforces rules of Amazon S3, and refuses none of the store's requests.

    For example, every request must be signed for the region, and no key written twice without a condition.
    """
    with StrictS3(locking.url, locks=False) as proxy:
        store = open_store(Target(bucket="plain", endpoint=proxy.url), s3_credentials(locking))
        live(store, KEY)
        assert store.delete_many([KEY, f"{KEY}.json"]) == {}
        assert proxy.refused == []


@pytest.mark.parametrize(
    "option",
    [
        {"object_lock": ObjectLock(mode=LockMode.GOVERNANCE, days=1)},
        {"s3": S3Options(object_lock=True)},
        {"s3": S3Options(checksum=Checksum.SHA256)},
    ],
    ids=["objectLock", "s3.objectLock", "s3.checksum"],
)
def test_with_a_lock_or_checksum_option_uploads_carry_the_checksum_amazon_requires(
    locking: Minio, option: dict[str, object]
) -> None:
    """Amazon refuses an upload without a checksum to a bucket with object lock."""
    key = KEY.replace("0123abcd", f"{abs(hash(str(option))):08x}"[:8])
    with StrictS3(locking.url, locks=True) as proxy:
        target = Target(bucket="locking", endpoint=proxy.url)
        store = open_store(replace(target, **option), s3_credentials(locking))
        store.put(key, blocks(12))
        store.create(f"{key}.json", b"{}")
        assert proxy.refused == []
        locked = store.head(key)
    assert locked.modified <= datetime.now(UTC)


@pytest.mark.parametrize("first", ["small", "stream", "large"])
def test_after_a_bucket_refuses_an_upload_without_a_checksum_later_uploads_succeed(
    locking: Minio, first: str
) -> None:
    """On Amazon S3, a bucket with object lock requires checksums. The target has no lock or checksum option.

    A small first upload is retried at once. A large one fails as restartable.
    """
    key = f"{KEY}-{first}"
    with StrictS3(locking.url, locks=True, once=False) as proxy:
        store = open_store(Target(bucket="locking", endpoint=proxy.url), s3_credentials(locking))
        if first == "small":
            store.create(f"{key}.first", b"{}")
        elif first == "stream":
            store.put(f"{key}.first", blocks(7))
            assert read(store, f"{key}.first") == b"".join(blocks(7))
        else:
            with pytest.raises(StorageError) as raised:
                store.put(f"{key}.first", blocks(12))
            assert raised.value.restartable
        store.put(key, blocks(12))
        store.create(f"{key}.json", b"{}")
        # Compare paths, not counts: another part of the first upload may be refused late.
        assert proxy.refused_paths == {f"/locking/{key}.first"}
        assert read(store, key) == b"".join(blocks(12))


def test_a_large_copy_into_a_bucket_with_a_default_lock_restarts_and_succeeds(locking, tmp_path):
    """The upload is the S3 store's first write, so it has no checksum and is refused at first."""
    world = World(tmp_path)
    key = world.add(0, body=b"".join(build_archive([(b"logical/a", Random(0).randbytes(9 * MIB))])))
    credentials = s3_credentials(locking)
    with StrictS3(locking.url, locks=True, once=False) as proxy:
        into = open_catalogue(f"s3://locking?endpoint={proxy.url}", "default/prod", credentials=credentials)
        open_catalogue(f"file://{world.target}", "default/prod").copy(into)
        assert proxy.refused
        assert [(each.key, each.proven) for each in into.backups()] == [(key, True)]


def test_a_request_signed_for_the_wrong_region_fails_and_names_the_right_one(locking: Minio) -> None:
    with StrictS3(locking.url, locks=False, region="eu-central-1") as proxy:
        store = open_store(Target(bucket="plain", endpoint=proxy.url), s3_credentials(locking))
        with pytest.raises(StorageError) as raised:
            store.create(KEY, b"{}")
    assert raised.value.reason == "StorageWrongRegion"
    assert "eu-central-1" in raised.value.why
