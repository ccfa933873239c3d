"""End-to-end tests with Azure and Google targets: backup, list, verify, download and prune."""

import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.azurite import ACCOUNT, KEY, Azurite
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey
from tests.servers.places import Place, assert_backup, assert_failed, assert_untouched
from tests.servers.program import PART, LeakChecker, Site

pytestmark = pytest.mark.servers


class AzurePlace:
    """An Azurite container, inspected with the account key."""

    def __init__(self, azurite: Azurite, container: str) -> None:
        self.azurite = azurite
        self.container = container

    @property
    def server(self) -> str:
        """The server's URL, without the account name."""
        return self.azurite.url.removesuffix(f"/{ACCOUNT}")

    def target(self, site: Site, server: str = "") -> dict[str, Any]:
        return {
            "provider": "azure",
            "endpoint": f"{server or self.server}/{ACCOUNT}",
            "bucket": "unused",
            "azure": {"storageAccount": ACCOUNT, "container": self.container},
            "partSize": PART,
            "credentialsSecretRef": {"name": site.secret("azure", accountKey=KEY)},
        }

    def wrong_target(self, site: Site) -> dict[str, Any]:
        """Return a target whose container does not exist."""
        return {**self.target(site), "azure": {"storageAccount": ACCOUNT, "container": "missing"}}

    def visible(self) -> list[str]:
        return self.azurite.root.keys_in(self.container)

    def read(self, key: str) -> bytes:
        return self.azurite.root.get(self.container, key)

    def leftovers(self) -> Sequence[object]:
        return self.azurite.root.unfinished(self.container)


class GooglePlace:
    """A bucket of fake-gcs-server."""

    def __init__(self, gcs: FakeGcs, bucket: str) -> None:
        self.gcs = gcs
        self.bucket = bucket
        self.server = gcs.url

    def target(self, site: Site, server: str = "") -> dict[str, Any]:
        secret = site.secret("google", **{"credentials.json": AccountKey().file})
        return {
            "provider": "gcs",
            "endpoint": server or self.server,
            "bucket": self.bucket,
            "gcs": {"project": "test"},
            "partSize": PART,
            "credentialsSecretRef": {"name": secret},
        }

    def wrong_target(self, site: Site) -> dict[str, Any]:
        """Return a target whose bucket does not exist."""
        return {**self.target(site), "bucket": "missing"}

    def visible(self) -> list[str]:
        return self.gcs.keys_in(self.bucket)

    def read(self, key: str) -> bytes:
        return self.gcs.get(self.bucket, key)

    def leftovers(self) -> Sequence[object]:
        """Return nothing, because this store cannot list unfinished uploads.

        `tests/adapters/storage/gcs/test_uploads.py` checks them on a stub.
        """
        return []


@pytest.fixture
def gcs(request: pytest.FixtureRequest) -> GooglePlace:
    """A bucket of fake-gcs-server as a target."""
    return GooglePlace(request.getfixturevalue("fake_gcs"), request.getfixturevalue("gcs_bucket"))


@pytest.fixture
def azure(request: pytest.FixtureRequest) -> AzurePlace:
    """An Azurite container as a target."""
    return AzurePlace(request.getfixturevalue("azurite"), request.getfixturevalue("container"))


Cloud = AzurePlace | GooglePlace


@pytest.fixture(params=["azure", "gcs"])
def cloud(request: pytest.FixtureRequest, leak_checker: LeakChecker) -> Iterator[Cloud]:
    """Each cloud's target in turn. After the test, its receipts are checked for leaked secrets."""
    place: Cloud = request.getfixturevalue(request.param)
    yield place
    for key in (key for key in place.visible() if key.endswith(".json")):
        leak_checker.saw(key, place.read(key))


def backed_up(site: Site, place: Place) -> str:
    """Make a backup; return its key."""
    before = set(place.visible())
    ended = site.begin_job(site.job("clouded", retention=None)).wait()
    assert ended.code == 0, ended.err
    key: str = ended.result["key"]
    assert set(place.visible()) - before == {key, f"{key}.json"}
    return key


def test_on_azure_and_gcs_multipart_backups_are_listed_verified_downloaded_and_pruned(
    full_openbao: RaftCluster, site: Site, cloud: Cloud, tmp_path: Path
) -> None:
    """Of two backups, both are listed and verified, the newer is downloaded and the older is pruned."""
    site.describe("clouded", full_openbao, cloud.target(site), retention={"maxCount": 1})
    first = site.begin_job(site.job("clouded")).wait()
    assert_backup(cloud, first)
    assert first.result["size"] > PART
    time.sleep(1)  # keys and Azure's timestamps count whole seconds, so a tie could not be ordered
    second = backed_up(site, cloud)
    listed = site.run("list", "clouded", "--output", "json").json["backups"]
    assert {(each["key"], each["proven"]) for each in listed} == {
        (key, True) for key in (first.result["key"], second)
    }
    verified = site.run("verify", "clouded", "--all", "--output", "json")
    assert verified.code == 0, verified.err
    assert [each["verdict"] for each in verified.json] == ["Proven", "Proven"]
    file = tmp_path / "latest.snap"
    assert site.run("download", "clouded", second, str(file)).code == 0
    assert file.read_bytes() == cloud.read(second)
    pruned = site.run("prune", "clouded", "--output", "json")
    assert pruned.json["outcome"]["dropped"] == [first.result["key"]], pruned.err
    body, receipt, statement, record = cloud.visible()
    assert "/history/" in record
    assert (body, receipt) == (second, f"{second}.json")
    assert statement.startswith(f"{second}.verified-")


def test_a_backup_killed_mid_upload_leaves_no_snapshot_and_the_next_succeeds(
    full_openbao: RaftCluster, site: Site, cloud: Cloud
) -> None:
    """The target is on Azure or Google Cloud Storage.

    Invisible leftovers of the unfinished upload must not affect the next run.
    """
    with FaultyProxy(cloud.server) as proxy:
        proxy.set(CallFault(CallFaultKind.HOLD, Call.PUT, nth=2))
        site.describe("clouded", full_openbao, cloud.target(site, proxy.url))
        run = site.begin_job(site.job("clouded"))
        assert proxy.reached.wait(30)
        run.kill()
        # The probe object with which the run read the store's clock may remain.
        assert [key for key in cloud.visible() if ".bao-backup-check-" not in key] == []
    site.describe("clouded", full_openbao, cloud.target(site))
    assert len(cloud.read(backed_up(site, cloud))) > PART


def test_backup_to_a_missing_gcs_bucket_or_azure_container_exits_5_as_not_found(
    full_openbao: RaftCluster, site: Site, cloud: Cloud
) -> None:
    """The reason is BucketNotFound."""
    site.describe("clouded", full_openbao, cloud.wrong_target(site))
    ended = site.begin_job(site.job("clouded")).wait()
    assert_failed(ended, 5, "BucketNotFound")
    assert_untouched(cloud)
