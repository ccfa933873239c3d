"""The fixtures of a real Kubernetes, for every folder of tests.

The control plane needs only its binaries. Without root, the tests that need a node are skipped, and the
summary gives the reason. A missing Debian package is an error. All fixtures last for the whole run; what a
test breaks is repaired before the next one.
"""

from __future__ import annotations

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

#: Whom the tokens are for that AWS, and here MinIO, exchanges for keys.
KEYS_AUDIENCE = "sts.amazonaws.com"
#: What such keys may do: nothing, until a test calls `Minio.add_policy` with this name.
KEYS_POLICY = "for-tokens"
#: What needs mending, by the fixture that gives it.
_running = pytest.StashKey[dict[str, ControlPlane | Node | RaftCluster]]()
_no_node = pytest.StashKey[str]()


def pytest_configure(config: pytest.Config) -> None:
    """Nothing runs yet."""
    config.stash[_running] = {}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """The first test that needs the image builds it. On a busy machine that outlasts the usual limit."""
    for item in items:
        if "image_archive" in getattr(item, "fixturenames", ()):
            item.add_marker(pytest.mark.timeout(3600))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Start whatever the test before left dead, if this one uses it."""
    used = getattr(item, "fixturenames", ())
    for name, server in item.config.stash[_running].items():
        if name in used:
            server.heal()


@pytest.fixture(scope="session")
def pod_network() -> Iterator[Network]:
    """The subnet of this run's pods, which no other run uses at the same time."""
    with network.claimed() as claimed:
        yield claimed


@pytest.fixture(scope="session")
def control_plane(
    servers_folder: Path, pod_network: Network, pytestconfig: pytest.Config
) -> Iterator[ControlPlane]:
    """A complete control plane with its own authority; it records all requests."""
    with ControlPlane(servers_folder / "control-plane", network=pod_network, audit=True) as plane:
        pytestconfig.stash[_running]["control_plane"] = plane
        yield plane
        del pytestconfig.stash[_running]["control_plane"]


@pytest.fixture(scope="module")
def plane_of_file(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """A control plane for one file outside `tests/cluster`: at rest, it would cost 5 % of a core."""
    with ControlPlane(tmp_path_factory.mktemp("plane"), parts=(Part.CONTROLLER_MANAGER,)) as plane:
        yield plane


@pytest.fixture(scope="session")
def real_node(
    control_plane: ControlPlane, servers_folder: Path, pytestconfig: pytest.Config
) -> Iterator[Node]:
    """A node of `control_plane`, ready for pods; skips with the reason if a node is impossible."""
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
    """The image that `deploy/Containerfile` makes; built where a node can run it."""
    assert real_node.folder.exists()
    return image.build_image(servers_folder / "image" / "bao-backup.tar")


@pytest.fixture(scope="session")
def operator_image(real_node: Node, image_archive: Path) -> str:
    """The name of bao-backup's image on the node; no pod may pull it."""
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
    """A cluster of one node with TLS at an address that pods reach; `account_logins` sets up logins."""
    folder = servers_folder / f"{server_binary.name}-for-pods"
    with RaftCluster(folder, server_binary, authority=authority, address=real_node.address) as cluster:
        pytestconfig.stash[_running]["pod_openbao"] = cluster
        yield cluster
        del pytestconfig.stash[_running]["pod_openbao"]


@pytest.fixture(scope="session")
def pod_minio(
    real_node: Node, control_plane: ControlPlane, servers_folder: Path, authority: Authority
) -> Iterator[Minio]:
    """MinIO with TLS at an address that pods reach; it exchanges tokens for `KEYS_AUDIENCE`."""
    openid = minio_openid(control_plane)
    folder = servers_folder / "minio-for-pods"
    with Minio(folder, build.binary("minio"), authority, openid, real_node.address) as server:
        yield server


def minio_openid(control_plane: ControlPlane) -> OpenId:
    """The issuer for a MinIO that accepts a control plane's tokens; clients use its `role`."""
    return OpenId(control_plane.issuer, KEYS_AUDIENCE, KEYS_POLICY, control_plane.ca_file)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Report it if pods could not run."""
    lacks = config.stash.get(_no_node, "")
    if lacks:
        terminalreporter.write_line(f"Kubernetes pods: not tested, {lacks}")
