"""A backup through nginx contains the newest write, whichever nodes are behind the load balancer."""

import json
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import create_token
from tests.harness.openbao.node import RaftNode
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.harness.proxies.nginx import BALANCERS, PASSTHROUGH, RANDOM, ROUND_ROBIN, Nginx

from bao_backup.core.policies.openbao import CAPABILITIES_PATH, SNAPSHOT_PATH, to_hcl

pytestmark = pytest.mark.servers


def elsewhere(default: str, path: str, directive: str) -> str:
    """Return an nginx site that proxies to `default`, but applies `directive` to one API path."""
    return f"location / {{ proxy_pass {default}; }} location = /v1/{path} {{ {directive}; }}"


def cut_off(cluster: RaftCluster, node: RaftNode) -> None:
    """Restart a standby with Raft on another port, so that it serves clients but receives no entries."""
    file = node.folder / "server.hcl"
    listens = f'cluster_address = "127.0.0.1:{node.place.cluster_port}"'
    file.write_text(file.read_text().replace(listens, f'cluster_address = "127.0.0.1:{free_ports(1)[0]}"'))
    cluster.kill(node)
    cluster.revive(node)


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_backup_through_a_balancer_has_the_newest_write_despite_a_stale_node(
    name: str, shell_of, authority, tmp_path: Path
) -> None:
    """The leader steps down, and is then removed from the cluster but keeps running.

    If nginx sends every snapshot request to that node, the backup exits 4. The first token may only read
    snapshots and query its own capabilities. A later token, which the removed node does not know, works too.
    """
    with RaftCluster(tmp_path / "cluster", program(name), count=3, authority=authority) as cluster:
        shell = shell_of(cluster)
        cluster.policy("printed", to_hcl({SNAPSHOT_PATH: ("read",), CAPABILITIES_PATH: ("update",)}))
        token_request = {"policies": ["printed"], "no_default_policy": True}
        shell.token_file.write_text(
            cluster.call_api("PUT", "auth/token/create", token_request)["auth"]["client_token"]
        )
        old = cluster.leader()
        sites = {"only_old": elsewhere(f"https://{ROUND_ROBIN}", SNAPSHOT_PATH, f"proxy_pass {old.url}")}
        with Nginx(tmp_path / "nginx", authority, cluster.addresses, sites) as nginx:

            def back_up_through_each() -> None:
                for balancer in BALANCERS:
                    receipt = shell.back_up_newest(nginx.urls[balancer])
                    assert 0 < receipt["leaderCheck"]["index"] <= receipt["snapshot"]["index"]

            cluster.step_down()
            wait_until("another leader", lambda: cluster.find_leader() not in (None, old), seconds=60)
            cluster.settle()
            back_up_through_each()

            cluster.call_api("PUT", "sys/storage/raft/remove-peer", {"server_id": old.name})

            def is_left_behind() -> bool:
                shell.write()
                return old.applied_index() < cluster.leader().applied_index() - 5

            wait_until("the removed node to fall behind", is_left_behind, seconds=60)
            back_up_through_each()
            stored = shell.stored()
            ended = shell.run("backup", nginx.urls["only_old"])
            assert (ended.code, shell.stored()) == (4, stored)
            if name == OPENBAO:  # a removed Vault node seals itself
                assert ended.json["reason"] == "BalancerMissesLeader"
                assert "load balancer" in ended.err

            shell.token_file.write_text(create_token(cluster, ["printed"]))  # unknown to the old node
            back_up_through_each()


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_backup_via_a_balancer_has_the_newest_write_despite_a_lagging_or_sealed_standby(
    name: str, cluster_of, shell_of, authority, tmp_path
) -> None:
    """The lagging standby is still a member of the cluster."""
    cluster = cluster_of(name, 3)
    shell, node = shell_of(cluster), cluster.standbys()[0]
    configuration = (node.folder / "server.hcl").read_text()
    with Nginx(tmp_path / "nginx", authority, cluster.addresses) as nginx:
        try:
            cut_off(cluster, node)
            for balancer in BALANCERS:
                shell.back_up_newest(nginx.urls[balancer])
            assert node.applied_index() < cluster.leader().applied_index()
        finally:
            (node.folder / "server.hcl").write_text(configuration)
            cluster.seal(node)
        for balancer in BALANCERS:
            shell.back_up_newest(nginx.urls[balancer])


def test_check_reports_whether_an_address_is_a_node_a_proxy_or_a_load_balancer(
    openbao_cluster, shell_of, authority, tmp_path
) -> None:
    """If a restore cannot use the address, `check` also names the leader's own address."""
    shell, leader = shell_of(openbao_cluster), openbao_cluster.leader().url
    sites = {"active": f"location / {{ proxy_pass {leader}; }}"}
    with Nginx(tmp_path / "nginx", authority, openbao_cluster.addresses, sites) as nginx:
        for address, expected_text, restores in (
            (leader, "is one node", True),
            (nginx.urls[ROUND_ROBIN], "is a load balancer that picks a node for each request", False),
            (nginx.urls[RANDOM], "is a load balancer that picks a node for each request", False),
            (nginx.urls[PASSTHROUGH], "is a load balancer that picks a node for each connection", True),
            (nginx.urls["active"], "is a proxy or load balancer (nginx", False),
        ):
            ended = shell.run("check", address)
            assert ended.code == 0, ended.out
            [line] = [line for line in ended.json["lines"] if line["name"] == "nodes"]
            assert expected_text in json.dumps(line)
            assert (f"a restore needs the leader's own address, {leader}" in json.dumps(line)) != restores


def test_backup_works_through_restrictive_proxies_but_not_with_two_clusters(
    openbao, cluster_of, shell_of, authority, tmp_path
) -> None:
    """A backup succeeds below a path prefix, under a rate limit, and with `sys/leader` blocked.

    A wrong prefix, or two clusters behind one address, exits 3.
    """
    shell, own = shell_of(openbao), openbao.leader().url
    sites = {
        "below": f"location /team/vault/ {{ proxy_pass {own}/; }} location / {{ return 404; }}",
        "hidden": elsewhere(own, "sys/leader", "return 403"),
        "dropped": elsewhere(own, "sys/leader", "return 444"),
        "failing": elsewhere(own, "sys/leader", "return 502"),
        "limited": f"location / {{ limit_req zone=slow; limit_req_status 429; proxy_pass {own}; }}"
        f"location = /v1/sys/health {{ proxy_pass {own}; }}",
        "limited_by_503": f"location / {{ limit_req zone=quick burst=10 nodelay; proxy_pass {own}; }}",
    }
    nodes = [own, cluster_of(OPENBAO, 3).leader().url]
    with Nginx(tmp_path / "nginx", authority, nodes, sites) as nginx:
        shell.back_up_newest(f"{nginx.urls['below']}/team/vault/")
        ended = shell.run("backup", f"{nginx.urls['below']}/team", more=("--wait", "0s"))
        assert (ended.code, ended.json["reason"]) == (3, "WrongAddress")
        assert "no API under the path /team" in ended.err

        shell.back_up_newest(nginx.urls["limited"])
        assert shell.back_up_newest(nginx.urls["limited_by_503"])["leaderCheck"]["index"]

        for site in ("dropped", "failing"):
            assert "sys/leader failed" in shell.back_up_newest(nginx.urls[site])["leaderCheck"]["problem"]

        receipt = shell.back_up_newest(nginx.urls["hidden"])
        assert receipt["leaderCheck"] == {"index": None, "problem": "sys/leader returned 403"}
        warnings = shell.run("backup", nginx.urls["hidden"]).json["warnings"]
        assert any("could not read the leader's Raft index" in warning for warning in warnings)

        stored = shell.stored()
        ended = shell.run("backup", nginx.urls[ROUND_ROBIN])
        assert (ended.code, shell.stored()) == (3, stored), ended.err
        assert "several clusters" in ended.err
