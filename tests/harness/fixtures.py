"""Fixtures that provide real servers to all test folders.

Each server is built on first use if necessary, started once, and stopped at the end of the test run. With
pytest-xdist, every worker starts its own servers.
"""

import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from tests.harness import build, forks, isolation
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, VAULT, program
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.identities import OpenIdIssuer
from tests.harness.storage.minio import Minio, OpenId
from tests.harness.storage.s3_servers import S3_PROGRAMS, S3Server

#: Returns a running cluster, given a program name from `PROGRAMS` and a number of nodes.
type ClusterOf = Callable[[str, int], RaftCluster]
#: The shared multi-node clusters, and whether the current test file has requested each.
_in_use = pytest.StashKey[dict[RaftCluster, bool]]()


@pytest.fixture(scope="session")
def servers_folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder for the data, logs and certificates of this test run's servers."""
    return tmp_path_factory.mktemp("servers")


@pytest.fixture
def sockets() -> Iterator[Path]:
    """A folder for Unix sockets. Its path is short, because a socket path is limited to 107 bytes."""
    with tempfile.TemporaryDirectory(prefix="s-", dir="/tmp") as folder:
        yield Path(folder)


@pytest.fixture
def forked_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make managers fork their runs, for tests that need many runs and are not about process handling."""
    if sys.platform == "linux":
        monkeypatch.setenv(isolation.FORKED_RUNS, forks.client())


@pytest.fixture(scope="session")
def authority(servers_folder: Path) -> Authority:
    """The certificate authority for this test run's servers and proxies."""
    return Authority(servers_folder / "authority")


@pytest.fixture(scope="session")
def _minio_for_all(servers_folder: Path) -> Iterator[Minio]:
    with Minio(servers_folder / "minio", build.binary("minio")) as server:
        yield server


@pytest.fixture
def minio(_minio_for_all: Minio) -> Minio:
    """The shared MinIO over plain HTTP, restarted if an earlier test stopped it."""
    if not _minio_for_all.process.running:
        _minio_for_all.start()
    return _minio_for_all


@pytest.fixture(scope="session")
def minio_tls(servers_folder: Path, authority: Authority) -> Iterator[Minio]:
    """MinIO over TLS, with a certificate from `authority`."""
    with Minio(servers_folder / "minio-tls", build.binary("minio"), authority) as server:
        yield server


@pytest.fixture(scope="session")
def issuer(authority: Authority) -> Iterator[OpenIdIssuer]:
    """An OpenID issuer that signs tokens like a Kubernetes API server, and publishes its public keys."""
    with OpenIdIssuer(authority.server_context("issuer")) as issuer:
        yield issuer


@pytest.fixture(scope="session")
def minio_roles(servers_folder: Path, authority: Authority, issuer: OpenIdIssuer) -> Iterator[Minio]:
    """MinIO over TLS that exchanges tokens from `issuer` for a role's access keys. Tests write the policy."""
    openid = OpenId(issuer.url, "sts.amazonaws.com", "of-the-role")
    binary = build.binary("minio")
    with Minio(servers_folder / "minio-roles", binary, authority, openid) as server:
        yield server


@pytest.fixture
def bucket(minio: Minio, request: pytest.FixtureRequest) -> Iterator[str]:
    """A bucket on `minio` for this test alone. It is deleted afterwards with its contents."""
    name = f"test-{abs(hash(request.node.nodeid)):x}"
    minio.root.make_bucket(name)
    yield name
    if not minio.process.running:
        minio.start()
    minio.root.remove_bucket(name)


@pytest.fixture(scope="module")
def s3_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], S3Server]]:
    """A function that returns a running S3 server by its name in `S3_PROGRAMS`, started once per file."""
    running: dict[str, S3Server] = {}
    with ExitStack() as stack:

        def give(name: str) -> S3Server:
            if name not in running:
                place = build.binary(S3_PROGRAMS[name].binary or name)
                server = S3Server(name, tmp_path_factory.mktemp(name), place)
                running[name] = stack.enter_context(server)
            return running[name]

        yield give


@pytest.fixture(scope="session")
def fake_gcs(servers_folder: Path) -> Iterator[FakeGcs]:
    """A fake-gcs-server."""
    with FakeGcs(servers_folder / "gcs", build.binary("fake-gcs-server")) as server:
        yield server


@pytest.fixture
def gcs_bucket(fake_gcs: FakeGcs, request: pytest.FixtureRequest) -> Iterator[str]:
    """A bucket on `fake_gcs` for this test alone. It is deleted afterwards with its contents."""
    name = f"test-{abs(hash(request.node.nodeid)):x}"
    fake_gcs.make_bucket(name)
    yield name
    fake_gcs.remove_bucket(name)


@pytest.fixture(scope="session")
def server_binary() -> Path:
    """The OpenBao binary, for tests that start their own cluster."""
    return program(OPENBAO).binary


@pytest.fixture
def server_name(request: pytest.FixtureRequest) -> str:
    """The name in `PROGRAMS` that the shared clusters run: OpenBao, unless `every_server` varies it."""
    name: str = getattr(request, "param", OPENBAO)
    return name


def repeated(*values: object) -> object:
    """Return a parameter set marked `repeat`: a case that repeats another on a further version or store."""
    return pytest.param(*values, marks=pytest.mark.repeat)


#: Runs a test on each version of OpenBao and on Vault. Use it for behaviour that may differ between them.
every_server = pytest.mark.parametrize(
    "server_name", [OPENBAO, repeated(OPENBAO_BEFORE), VAULT], indirect=True
)


@pytest.fixture
def openbao(cluster_of: ClusterOf, server_name: str) -> RaftCluster:
    """A shared single-node cluster with TLS. It is unsealed, whatever the previous test did to it."""
    return cluster_of(server_name, 1)


@pytest.fixture
def openbao_cluster(cluster_of: ClusterOf, server_name: str) -> RaftCluster:
    """A shared three-node cluster with TLS.

    All nodes are unsealed, whatever the previous test did to them.
    """
    return cluster_of(server_name, 3)


@pytest.fixture(scope="session")
def cluster_of(
    servers_folder: Path, authority: Authority, pytestconfig: pytest.Config
) -> Iterator[ClusterOf]:
    """A function that returns a cluster with TLS, given a name from `PROGRAMS` and a number of nodes.

    Each cluster is created once. It is settled before it is returned, whatever the previous test did to its
    nodes.
    """
    running: dict[tuple[str, int], RaftCluster] = {}
    with ExitStack() as stack:

        def give(name: str, count: int) -> RaftCluster:
            if (name, count) in running:
                running[name, count].settle()
            else:
                folder = servers_folder / f"{name.replace(' ', '-')}-of-{count}"
                cluster = RaftCluster(folder, program(name), count=count, authority=authority)
                running[name, count] = stack.enter_context(cluster)
            if count > 1:
                pytestconfig.stash.setdefault(_in_use, {})[running[name, count]] = True
            return running[name, count]

        yield give


@pytest.fixture(scope="module", autouse=True)
def _idle_clusters_rest(pytestconfig: pytest.Config) -> Iterator[None]:
    """Stop the multi-node clusters that a test file did not use: their heartbeats cost 5 % of a core."""
    yield
    in_use = pytestconfig.stash.get(_in_use, {})
    for cluster, used in in_use.items():
        if not used:
            cluster.rest()
        in_use[cluster] = False
