"""What a check reports about the nodes of a real cluster."""

from __future__ import annotations

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.places import FolderPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers


def test_one_address_of_three(openbao_cluster: RaftCluster, site: Site, in_folder: FolderPlace) -> None:
    """The login may not list the members, but its snapshot does."""
    site.describe("nodes", openbao_cluster, in_folder.target(site), addresses=[openbao_cluster.leader().url])
    ended = site.run("check", "nodes", "--output", "json")
    [line] = [line for line in ended.json["lines"] if line["name"] == "nodes"]
    assert (ended.code, line["state"]) == (0, "Warning")


def test_a_sealed_and_a_stopped_node(
    openbao_cluster: RaftCluster, site: Site, in_folder: FolderPlace
) -> None:
    """Backups work without them, so the check succeeds. A stopped node may have been replaced."""
    site.describe("nodes", openbao_cluster, in_folder.target(site))
    sealed, *_ = openbao_cluster.standbys()
    openbao_cluster.seal(sealed)
    ended = site.run("check", "nodes", "--output", "json")
    assert ended.code == 0, ended.out
    [line] = [line for line in ended.json["lines"] if line["name"] == "nodes"]
    assert line["state"] == "Passed"
    assert line["remedy"] == f"{sealed.url} is sealed: unseal it"
    openbao_cluster.kill(sealed)
    ended = site.run("check", "nodes", "--output", "json")
    [line] = [line for line in ended.json["lines"] if line["name"] == "nodes"]
    assert (ended.code, line["state"]) == (0, "Warning")
    assert line["remedy"].startswith(f"{sealed.url}: connection refused")
