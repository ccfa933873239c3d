"""What the end-to-end tests share: the witness of all runs, a site, and the targets."""

from __future__ import annotations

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
    """Records all runs of a module; at the end it checks that none of their output contains a secret."""
    leak_checker = LeakChecker()
    leak_checker.secret("MinIO's access key", ROOT.access_key)
    leak_checker.secret("MinIO's secret key", ROOT.secret_key)
    yield leak_checker
    assert leak_checker.places > 0
    assert leak_checker.leaks() == []


@pytest.fixture
def site(tmp_path: Path, leak_checker: LeakChecker) -> Iterator[Site]:
    """A folder with documents and Secrets, and the program to run with them."""
    site = Site(tmp_path / "site", leak_checker)
    yield site
    site.end()


@pytest.fixture
def in_bucket(minio: Minio, bucket: str, leak_checker: LeakChecker) -> Iterator[BucketPlace]:
    """A bucket of MinIO; the witness reads the receipts that are left in it."""
    place = BucketPlace(minio, bucket)
    yield place
    _show_receipts(place, leak_checker)


@pytest.fixture
def in_folder(tmp_path: Path, leak_checker: LeakChecker) -> Iterator[FolderPlace]:
    """A folder; the witness reads the receipts that are left in it."""
    (tmp_path / "backups").mkdir()
    place = FolderPlace(tmp_path / "backups")
    yield place
    _show_receipts(place, leak_checker)


@pytest.fixture
def places(in_bucket: BucketPlace, in_folder: FolderPlace) -> dict[str, Place]:
    """Both kinds of target, by the name of the cluster that goes to each."""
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
    """A cluster of one node, with enough data for a snapshot in several parts.

    It is not the one of `openbao`, whose users rely on small snapshots.
    """
    _full_openbao_for_all.heal()
    return _full_openbao_for_all


@pytest.fixture
def full_cluster(openbao_cluster: RaftCluster, request: pytest.FixtureRequest) -> RaftCluster:
    """The cluster of three nodes, with enough in it for a snapshot of several parts."""
    filled = request.config.stash.setdefault(_filled, set())
    if openbao_cluster.folder not in filled:
        openbao_cluster.fill(FILLED_THREE)
        filled.add(openbao_cluster.folder)
    return openbao_cluster


def _show_receipts(place: Place, leak_checker: LeakChecker) -> None:
    for key in (key for key in place.visible() if key.endswith(".json")):
        leak_checker.saw(key, place.read(key))
