"""The control plane for the manager's tests. It has no scheduler: a stand-in node simulates the pods."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.cluster.crds.server import with_our_crds
from tests.cluster.operator.program import Operator
from tests.cluster.operator.site import Site
from tests.harness.kubernetes.control_plane import ControlPlane, Part
from tests.harness.kubernetes.pod_fates import Succeeds
from tests.harness.kubernetes.stand_in_node import StandInNode


@pytest.fixture(scope="session")
def _plane_without_nodes(servers_folder: Path) -> Iterator[ControlPlane]:
    plane = ControlPlane(
        servers_folder / "operator-plane",
        parts=(Part.CONTROLLER_MANAGER,),
        api_arguments=(
            # Namespaces are emptied after each test.
            "--delete-collection-workers=8",
            # As on OpenShift.
            "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
        ),
    )
    with plane:
        yield plane


@pytest.fixture(scope="session")
def _stand_in_for_all(_plane_without_nodes: ControlPlane) -> Iterator[StandInNode]:
    with StandInNode(_plane_without_nodes) as node:
        yield node


@pytest.fixture
def plane(_plane_without_nodes: ControlPlane) -> ControlPlane:
    """A fully running control plane with our CRDs, whatever the previous test did to it."""
    _plane_without_nodes.heal()
    with_our_crds(_plane_without_nodes)
    return _plane_without_nodes


class Sites:
    """Creates namespaces with unique names."""

    def __init__(self, plane: ControlPlane, node: StandInNode, folder: Path, label: str) -> None:
        node.decide_for_all(Succeeds())
        words = re.sub(r"[^a-z0-9]+", "-", label.rpartition("::")[2].lower().removeprefix("test_"))
        self._stem = f"{words[:30].strip('-')}-{abs(hash(label)) % 0xFFFFF:05x}"
        self._plane, self._node, self._folder = plane, node, folder
        self._made: list[Site] = []

    def make(self, *, everywhere: bool = False) -> Site:
        """Create another namespace. With `everywhere`, its manager watches all namespaces."""
        name = f"{self._stem}-{len(self._made)}"
        folder = self._folder / name
        folder.mkdir(parents=True)
        self._made.append(Site(self._plane, self._node, name, folder, everywhere=everywhere))
        return self._made[-1]

    def close(self) -> None:
        """Stop everything that runs in the namespaces, and raise any errors."""
        for site in self._made:
            site.close()


@pytest.fixture
def sites(
    plane: ControlPlane, _stand_in_for_all: StandInNode, tmp_path: Path, request: pytest.FixtureRequest
) -> Iterator[Sites]:
    """A factory of namespaces for this test. Every run succeeds, unless the test decides otherwise."""
    made = Sites(plane, _stand_in_for_all, tmp_path, request.node.nodeid)
    yield made
    made.close()


@pytest.fixture
def site(sites: Sites) -> Site:
    """A namespace for this test alone."""
    return sites.make()


@pytest.fixture(scope="module")
def shared_site(
    _plane_without_nodes: ControlPlane,
    _stand_in_for_all: StandInNode,
    tmp_path_factory: pytest.TempPathFactory,
    request: pytest.FixtureRequest,
) -> Iterator[Site]:
    """A namespace for all tests of a module. Each test has its own clusters."""
    _plane_without_nodes.heal()
    with_our_crds(_plane_without_nodes)
    label = Path(request.node.nodeid).stem
    made = Sites(_plane_without_nodes, _stand_in_for_all, tmp_path_factory.mktemp(label), label)
    yield made.make()
    made.close()


@pytest.fixture(scope="module")
def survivor(shared_site: Site) -> Iterator[Operator]:
    """One manager for all tests of a module."""
    with shared_site.operator() as operator:
        yield operator


@pytest.fixture
def operator(shared_site: Site, survivor: Operator) -> Operator:
    """A running manager without faults, whatever the previous test did."""
    shared_site.proxy.clear()
    if not survivor.running:
        survivor.start()
    return survivor
