"""Fixtures of the end-to-end tests: the leak checker, a site, targets, and clusters filled with data."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.minio import ROOT, Minio
from tests.servers.places import BucketPlace, FolderPlace, Place
from tests.servers.program import FILLED, FILLED_THREE, LeakChecker, Site

_filled = pytest.StashKey[set[Path]]()


@pytest.fixture(scope="module")
def leak_checker() -> Iterator[LeakChecker]:
    """Record all runs of a module, and check at the end that their output contains no secret."""
    leak_checker = LeakChecker()
    leak_checker.secret("MinIO's access key", ROOT.access_key)
    leak_checker.secret("MinIO's secret key", ROOT.secret_key)
    yield leak_checker
    assert leak_checker.places > 0
    assert leak_checker.leaks() == []


@pytest.fixture
def site(tmp_path: Path, leak_checker: LeakChecker) -> Iterator[Site]:
    """A folder with documents and Secrets, with methods that run bao-backup on them."""
    site = Site(tmp_path / "site", leak_checker)
    yield site
    site.end()


@pytest.fixture
def in_bucket(minio: Minio, bucket: str, leak_checker: LeakChecker) -> Iterator[BucketPlace]:
    """A MinIO bucket as a target. After the test, its receipts are checked for leaked secrets."""
    place = BucketPlace(minio, bucket)
    yield place
    _show_receipts(place, leak_checker)


@pytest.fixture
def in_folder(tmp_path: Path, leak_checker: LeakChecker) -> Iterator[FolderPlace]:
    """A folder as a target. After the test, its receipts are checked for leaked secrets."""
    (tmp_path / "backups").mkdir()
    place = FolderPlace(tmp_path / "backups")
    yield place
    _show_receipts(place, leak_checker)


@pytest.fixture
def places(in_bucket: BucketPlace, in_folder: FolderPlace) -> dict[str, Place]:
    """A bucket and a folder, keyed by the name of the cluster that is backed up to each."""
    return {"to-bucket": in_bucket, "to-folder": in_folder}


@pytest.fixture(scope="session")
def _full_openbao_for_all(
    servers_folder: Path, server_binary: Path, authority: Authority
) -> Iterator[RaftCluster]:
    folder = servers_folder / f"{server_binary.name}-full"
    with RaftCluster(folder, server_binary, authority=authority) as cluster:
        cluster.fill(FILLED)
        yield cluster


@pytest.fixture
def full_openbao(_full_openbao_for_all: RaftCluster) -> RaftCluster:
    """A single-node cluster with enough data that its snapshot is uploaded in several parts.

    It is separate from the `openbao` fixture, whose tests rely on small snapshots.
    """
    _full_openbao_for_all.heal()
    return _full_openbao_for_all


@pytest.fixture
def full_cluster(openbao_cluster: RaftCluster, request: pytest.FixtureRequest) -> RaftCluster:
    """The three-node cluster, filled so that its snapshot is uploaded in several parts."""
    filled = request.config.stash.setdefault(_filled, set())
    if openbao_cluster.folder not in filled:
        openbao_cluster.fill(FILLED_THREE)
        filled.add(openbao_cluster.folder)
    return openbao_cluster


def _show_receipts(place: Place, leak_checker: LeakChecker) -> None:
    for key in (key for key in place.visible() if key.endswith(".json")):
        leak_checker.saw(key, place.read(key))
