"""The stores against which the contract is tested. To add one, list it in `STORES`."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from itertools import count
from pathlib import Path

import pytest
from tests.contracts.storage.gaps import CHECK_WITHOUT_LOCK, KEEP_LATE_PARTS, MINIO_GAPS, S3_GAPS
from tests.fakes.store import FaultyStore, MemoryStore
from tests.harness.storage.azurite import ACCOUNT, KEY, Azurite
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.minio import Minio
from tests.harness.storage.s3_servers import S3Server

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.providers.facts import StoreTraits
from bao_backup.ports import Store


@dataclass
class Place:
    """An empty store, and the facts and controls that a test needs besides the `Store` port."""

    store: Store
    traits: StoreTraits
    #: Returns the leftovers that `list` does not show, such as unfinished uploads.
    hidden: Callable[[], Iterable[str]]
    #: The target with which another process can open the store, or None if none can.
    settings: Target | None = None
    credentials: Mapping[str, str] = field(default_factory=dict)
    #: The number of objects for the test of a long listing.
    many: int = 10_050
    #: The number of leftovers of a killed upload that `hidden` can see.
    leaves: int = 1
    #: Creates an empty object, for stores where this is faster than going through the port.
    make: Callable[[str], object] | None = None
    #: The tests that this server is expected to fail, by name with or without parameters, and the reasons.
    gaps: Mapping[str, str] = field(default_factory=dict)
    #: Whether a part that arrives after its upload was aborted remains until a sweep.
    keeps_late_parts: bool = False
    #: Whether simultaneous conditional writes can both succeed.
    checks_without_lock: bool = False


def in_memory(_request: pytest.FixtureRequest) -> Place:
    """Return the in-memory fake store."""
    return Place(MemoryStore(), StoreTraits(), list)


def without_faults(_request: pytest.FixtureRequest) -> Place:
    """Return the fault-injecting wrapper around the fake store, with no faults configured."""
    return Place(FaultyStore(MemoryStore()), StoreTraits(), list)


def in_folder(request: pytest.FixtureRequest) -> Place:
    """Return a store in a temporary folder."""
    folder: Path = request.getfixturevalue("tmp_path")
    settings = Target(provider=Provider.FILE, path=str(folder))
    store = open_store(settings, {})

    def hidden() -> list[str]:
        shown = {folder / stored.key for stored in store.list("")}
        return [str(path) for path in folder.rglob("*") if path.is_file() and path not in shown]

    def make(key: str) -> None:
        (folder / key).parent.mkdir(parents=True, exist_ok=True)
        (folder / key).touch()

    return Place(store, Provider.FILE.facts.traits, hidden, settings, make=make)


def in_minio(request: pytest.FixtureRequest) -> Place:
    """Return a store in a bucket of a real MinIO."""
    minio: Minio = request.getfixturevalue("minio")
    bucket: str = request.getfixturevalue("bucket")
    settings = Target(bucket=bucket, endpoint=minio.url, part_size=5 * 1024 * 1024)
    credentials = s3_credentials(minio)
    store = open_store(settings, credentials)
    return Place(
        store,
        Provider.S3.facts.traits,
        lambda: [upload.key for upload in minio.root.uploads(bucket)],
        settings,
        credentials,
        many=1_050,  # two pages; object_store/test_listing.py has eleven
        gaps=MINIO_GAPS,
    )


def in_s3_server(name: str) -> Callable[[pytest.FixtureRequest], Place]:
    """Return a function that opens a store in a new bucket of the named S3 server."""

    def opened(request: pytest.FixtureRequest) -> Place:
        server: S3Server = request.getfixturevalue("s3_server")(name)
        bucket = f"test-{next(_number)}"
        server.root.make_bucket(bucket)
        settings = Target(bucket=bucket, endpoint=server.url, use_path_style=True, part_size=5 * 1024 * 1024)
        keys = server.root.keys
        credentials = {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key}
        return Place(
            open_store(settings, credentials),
            Provider.S3.facts.traits,
            lambda: server.uploads(bucket),
            settings,
            credentials,
            many=1_050,
            gaps=S3_GAPS[name],
            keeps_late_parts=name in KEEP_LATE_PARTS,
            checks_without_lock=name in CHECK_WITHOUT_LOCK,
        )

    return opened


def in_azurite(request: pytest.FixtureRequest) -> Place:
    """Return a store in a container of a real Azurite."""
    azurite: Azurite = request.getfixturevalue("azurite")
    container: str = request.getfixturevalue("container")
    settings = Target(
        provider=Provider.AZURE,
        bucket=container,
        endpoint=azurite.url,
        part_size=5 * 1024 * 1024,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    credentials = {"accountKey": KEY}
    return Place(
        open_store(settings, credentials),
        Provider.AZURE.facts.traits,
        lambda: azurite.root.unfinished(container),
        settings,
        credentials,
        many=1_050,  # two of the adapter's pages; more would take half a minute
    )


@cache
def _google_key() -> str:
    return AccountKey().file


def in_fake_gcs(request: pytest.FixtureRequest) -> Place:
    """Return a store in a bucket of fake-gcs-server. As with Google, unfinished uploads cannot be listed."""
    server: FakeGcs = request.getfixturevalue("fake_gcs")
    bucket: str = request.getfixturevalue("gcs_bucket")
    settings = Target(provider=Provider.GCS, bucket=bucket, endpoint=server.url, part_size=5 * 1024 * 1024)
    credentials = {"credentials.json": _google_key()}
    return Place(
        open_store(settings, credentials),
        Provider.GCS.facts.traits,
        list,
        settings,
        credentials,
        many=1_050,
        leaves=0,
        make=lambda key: server.put(bucket, key, b""),
    )


def s3_credentials(minio: Minio) -> dict[str, str]:
    """Return MinIO's root credentials, under the keys that a Secret uses."""
    keys = minio.root.keys
    return {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key}


_number = count()

STORES = [
    pytest.param(in_memory, id="memory"),
    pytest.param(without_faults, id="faulty"),
    pytest.param(in_folder, id="file"),
    pytest.param(in_minio, id="s3", marks=pytest.mark.servers),
    # These are marked as repeats. `servers/backup/test_s3_servers.py` has an unmarked round trip on each.
    *(
        pytest.param(in_s3_server(name), id=f"s3-{name}", marks=(pytest.mark.servers, pytest.mark.repeat))
        for name in S3_GAPS
    ),
    pytest.param(in_azurite, id="azure", marks=pytest.mark.servers),
    pytest.param(in_fake_gcs, id="gcs", marks=pytest.mark.servers),
]
