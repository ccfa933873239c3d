"""A restore through nginx either reaches the leader or is refused."""

import pytest
from tests.harness.openbao.node import SEALED
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.harness.proxies.nginx import PASSTHROUGH, RANDOM, ROUND_ROBIN, Nginx

pytestmark = pytest.mark.servers


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_a_restore_through_a_per_request_balancer_exits_4_and_names_the_leader(
    name: str, cluster_of, shell_of, authority, tmp_path
) -> None:
    """The restore is refused before the safety backup.

    On OpenBao, it then succeeds through a TCP passthrough, and with the nodes' own addresses added. On Vault,
    it succeeds with `--follow-leader`.
    """
    cluster = cluster_of(name, 3)
    shell, leader, standby = shell_of(cluster), cluster.leader().url, cluster.standbys()[0].url
    posts = f"if ($request_method = POST) {{ proxy_pass {standby}; }}"
    sites = {"by_method": f"location / {{ {posts} proxy_pass {leader}; }}"}
    with Nginx(tmp_path / "nginx", authority, cluster.addresses, sites) as nginx:
        key = shell.back_up_newest(leader)["key"]
        newer = shell.write()
        for site in (ROUND_ROBIN, RANDOM, "by_method"):
            ended = shell.restore(key, nginx.urls[site])
            assert (ended.code, ended.json["reason"]) == (4, "RestoreThroughBalancer"), ended.err
            assert f"the leader's own address is {leader}" in ended.err
            assert "--server-name" in ended.err
            assert len(shell.stored()) == 1
        assert cluster.read_secret(newer)

        # Restores are slow, and the choice of address is the same for both products, so each way is tested
        # only once.
        ways = {
            OPENBAO: [([nginx.urls[PASSTHROUGH]], ()), ([nginx.urls[ROUND_ROBIN], *cluster.addresses], ())],
            VAULT: [([nginx.urls[RANDOM]], ("--follow-leader",))],
        }[name]
        for addresses, more in ways:
            ended = shell.restore(key, *addresses, more=more)
            assert ended.code == 0, ended.err
            assert SEALED not in [node.health() for node in cluster.nodes]
            cluster.settle()
            assert cluster.read_secret(newer) is None
            newer = shell.write()


def test_a_single_node_is_restored_through_a_rate_limited_proxy_with_a_prefix(
    openbao, shell_of, authority, tmp_path
) -> None:
    """The proxy serves the API below the path `/vault`, and allows bursts of five requests.

    The restore is not refused, since the proxy has no other node to choose.
    """
    shell, own = shell_of(openbao), openbao.leader().url
    site = f"location /vault/ {{ limit_req zone=quick burst=5 nodelay; proxy_pass {own}/; }}"
    with Nginx(tmp_path / "nginx", authority, [own], {"below": site}) as nginx:
        key = shell.back_up_newest(own)["key"]
        newer = shell.write()
        ended = shell.restore(key, f"{nginx.urls['below']}/vault")
    assert ended.code == 0, ended.err
    assert openbao.read_secret(newer) is None
