"""Fixtures for real backups on a real node. Each module gets one namespace, manager and leak checker."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.cluster.crds.server import with_our_crds
from tests.cluster.node.manager import NAMESPACE, Release
from tests.cluster.node.site import RESTRICTED, NodeSite
from tests.cluster.operator.program import Operator
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.minio import ROOT, Minio
from tests.servers.program import LeakChecker


@pytest.fixture(scope="module")
def run_leak_checker() -> Iterator[LeakChecker]:
    """Collects the output of all runs of a module, and checks at the end that none contained a secret."""
    leak_checker = LeakChecker()
    leak_checker.secret("MinIO's root key", ROOT.secret_key)
    yield leak_checker
    assert leak_checker.places > 0
    assert leak_checker.leaks() == []


@pytest.fixture(scope="module")
def node_site(
    control_plane: ControlPlane,
    operator_image: str,  # noqa: ARG001 - loads the image into the node
    pod_openbao: RaftCluster,
    pod_minio: Minio,
    run_leak_checker: LeakChecker,
    tmp_path_factory: pytest.TempPathFactory,
    request: pytest.FixtureRequest,
) -> Iterator[NodeSite]:
    """A namespace for this module alone, in which pods of the image really run."""
    with_our_crds(control_plane)
    control_plane.create_namespace(NAMESPACE, RESTRICTED)
    stem = Path(request.node.nodeid).stem.removeprefix("test_")
    name = re.sub(r"[^a-z0-9]+", "-", f"{stem}-{pod_openbao.binary.name}")
    folder = tmp_path_factory.mktemp(name) / "program"
    site = NodeSite(control_plane, pod_openbao, pod_minio, name, folder, run_leak_checker)
    yield site
    site.close()


@pytest.fixture(scope="module")
def release(node_site: NodeSite) -> Iterator[Release]:
    """The chart's account and its permissions for all namespaces, without a manager pod."""
    with Release(node_site.plane, {"replicas": 0}) as release:
        yield release


@pytest.fixture(scope="module")
def manager(
    release: Release, node_site: NodeSite, operator_image: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Operator]:
    """A manager of all namespaces that runs as a local process."""
    log = tmp_path_factory.mktemp("manager") / "manager.log"
    with release.operator(log, operator_image) as operator:
        yield operator
        node_site.leak_checker.saw("metrics", operator.metrics())
    node_site.leak_checker.saw("the manager's log", log.read_text(encoding="utf-8"))
