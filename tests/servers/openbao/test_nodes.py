"""The `nodes` line of `check` on a real cluster."""

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.places import FolderPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers


def test_check_warns_if_the_document_lists_only_one_of_three_nodes(
    openbao_cluster: RaftCluster, site: Site, in_folder: FolderPlace
) -> None:
    """The token has no permission to list the cluster's members, but the snapshot contains them."""
    site.describe("nodes", openbao_cluster, in_folder.target(site), addresses=[openbao_cluster.leader().url])
    ended = site.run("check", "nodes", "--output", "json")
    [line] = [line for line in ended.json["lines"] if line["name"] == "nodes"]
    assert (ended.code, line["state"]) == (0, "Warning")


def test_check_notes_a_sealed_standby_and_warns_of_a_stopped_one_but_exits_0(
    openbao_cluster: RaftCluster, site: Site, in_folder: FolderPlace
) -> None:
    """Neither case is a failure, since backups work without the standby.

    Only the stopped node causes a warning, since it may have been replaced.
    """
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
