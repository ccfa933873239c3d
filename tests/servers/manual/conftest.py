"""Fixtures for the reader of the manual, and for the servers of the reader's site."""

import pytest
from tests.harness import build, forks
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.receivers import Hook
from tests.harness.storage.minio import Minio
from tests.servers.manual.reader import Reader
from tests.servers.manual.site import ManualSite


@pytest.fixture
def node_count():
    """The number of nodes in the cluster. A test that needs more than one parametrises this fixture."""
    return 1


@pytest.fixture
def programs(request):
    """The PATH entry for bao-backup. Commands are forked unless a file returns `forks.INSTALLED` instead."""
    request.getfixturevalue("forked_runs")
    return forks.path_for_shells()


@pytest.fixture
def reader(tmp_path, server_binary, authority, leak_checker, node_count, programs):
    """A reader in an empty folder, with a fresh OpenBao cluster and a fresh MinIO."""
    with (
        RaftCluster(
            tmp_path / "server", server_binary, count=node_count, authority=authority, without_token=True
        ) as cluster,
        Minio(tmp_path / "minio", build.binary("minio"), authority) as minio,
        Hook() as hook,
        Hook() as pings,
        Reader(ManualSite(tmp_path, cluster, minio, hook, pings, programs), leak_checker) as reader,
    ):
        yield reader
