"""Fixtures that provide a real Kubernetes cluster to all test folders.

The control plane needs only its binaries. Without root, the tests that need a node are skipped, and the
summary gives the reason. A missing Debian package is an error. The shared fixtures last for the whole test
run. If a test leaves the control plane, the node or OpenBao stopped, it is restarted for the next test that
uses it.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.kubernetes.control_plane import ControlPlane, Part
from tests.harness.node import image, network
from tests.harness.node import machine as node_machine
from tests.harness.node.network import Network
from tests.harness.node.node import Node
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.minio import Minio, OpenId

#: The audience of the tokens that AWS, or MinIO in the tests, exchanges for access keys.
KEYS_AUDIENCE = "sts.amazonaws.com"
#: The policy of those keys. They have no permissions until a test calls `Minio.add_policy` with this name.
KEYS_POLICY = "for-tokens"
#: The running servers to heal before each test, keyed by the name of their fixture.
_running = pytest.StashKey[dict[str, ControlPlane | Node | RaftCluster]]()
_no_node = pytest.StashKey[str]()


def pytest_configure(config: pytest.Config) -> None:
    """Start with an empty registry of running servers."""
    config.stash[_running] = {}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Raise the timeout of the tests that need the image.

    The first of them builds it, which on a busy machine takes longer than the usual timeout.
    """
    for item in items:
        if "image_archive" in getattr(item, "fixturenames", ()):
            item.add_marker(pytest.mark.timeout(3600))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Restart whatever the previous test left stopped, if this test uses it."""
    used = getattr(item, "fixturenames", ())
    for name, server in item.config.stash[_running].items():
        if name in used:
            server.heal()


@pytest.fixture(scope="session")
def pod_network() -> Iterator[Network]:
    """The subnet for this test run's pods. No other test run uses it at the same time."""
    with network.claimed() as claimed:
        yield claimed


@pytest.fixture(scope="session")
def control_plane(
    servers_folder: Path, pod_network: Network, pytestconfig: pytest.Config
) -> Iterator[ControlPlane]:
    """A complete control plane with its own CA and an audit log of requests."""
    with ControlPlane(servers_folder / "control-plane", network=pod_network, audit=True) as plane:
        pytestconfig.stash[_running]["control_plane"] = plane
        yield plane
        del pytestconfig.stash[_running]["control_plane"]


@pytest.fixture(scope="module")
def plane_of_file(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """A control plane for one file outside `tests/cluster`.

    It is stopped after that file, because even an idle control plane costs 5 % of a core.
    """
    with ControlPlane(tmp_path_factory.mktemp("plane"), parts=(Part.CONTROLLER_MANAGER,)) as plane:
        yield plane


@pytest.fixture(scope="session")
def real_node(
    control_plane: ControlPlane, servers_folder: Path, pytestconfig: pytest.Config
) -> Iterator[Node]:
    """A node of `control_plane`, ready for pods. Skips, with the reason, if this machine cannot run one."""
    lacks = node_machine.missing()
    if lacks:
        pytestconfig.stash[_no_node] = lacks
        pytest.skip(lacks)
    node_machine.require_packages()
    with Node(control_plane, servers_folder / "node") as node:
        pytestconfig.stash[_running]["real_node"] = node
        yield node
        del pytestconfig.stash[_running]["real_node"]


@pytest.fixture(scope="session")
def image_archive(real_node: Node, servers_folder: Path) -> Path:
    """The archive of the image from `deploy/Containerfile`. It is built only if a node can run it."""
    assert real_node.folder.exists()
    return image.build_image(servers_folder / "image" / "bao-backup.tar")


@pytest.fixture(scope="session")
def operator_image(real_node: Node, image_archive: Path) -> str:
    """The name of bao-backup's image, imported into the node. Pods must not try to pull it."""
    real_node.image_import(image_archive)
    return image.NAME


@pytest.fixture(scope="session")
def pod_openbao(
    real_node: Node,
    servers_folder: Path,
    server_binary: Path,
    authority: Authority,
    pytestconfig: pytest.Config,
) -> Iterator[RaftCluster]:
    """A single-node cluster with TLS at an address that pods can reach. `account_logins` sets up logins."""
    folder = servers_folder / f"{server_binary.name}-for-pods"
    with RaftCluster(folder, server_binary, authority=authority, address=real_node.address) as cluster:
        pytestconfig.stash[_running]["pod_openbao"] = cluster
        yield cluster
        del pytestconfig.stash[_running]["pod_openbao"]


@pytest.fixture(scope="session")
def pod_minio(
    real_node: Node, control_plane: ControlPlane, servers_folder: Path, authority: Authority
) -> Iterator[Minio]:
    """MinIO with TLS at an address that pods can reach. It exchanges `KEYS_AUDIENCE` tokens for keys."""
    openid = minio_openid(control_plane)
    folder = servers_folder / "minio-for-pods"
    with Minio(folder, build.binary("minio"), authority, openid, real_node.address) as server:
        yield server


def minio_openid(control_plane: ControlPlane) -> OpenId:
    """Return the OpenID settings with which MinIO accepts a control plane's tokens. Clients use `role`."""
    return OpenId(control_plane.issuer, KEYS_AUDIENCE, KEYS_POLICY, control_plane.ca_file)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Report the reason if the tests that need pods were skipped."""
    lacks = config.stash.get(_no_node, "")
    if lacks:
        terminalreporter.write_line(f"Kubernetes pods: not tested, {lacks}")
