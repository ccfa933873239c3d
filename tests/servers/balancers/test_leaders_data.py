"""Commands that read from a live server get the leader's data, or refuse before they write."""

import re
from collections.abc import Iterator

import click
import pytest
from tests.harness.openbao.server_program import OPENBAO, PROGRAMS, VAULT
from tests.harness.proxies.nginx import BALANCERS, PASSTHROUGH, ROUND_ROBIN, Nginx
from tests.servers.balancers.test_backup import cut_off
from tests.servers.secrets.accident import SecretsSite

from bao_backup.cli.main import main
from bao_backup.cli.program import program

pytestmark = pytest.mark.servers

#: Paths that need not be forwarded to the leader. A node answers them about itself, a snapshot is checked by
#: its index, and a restore by its connection.
OF_ONE_NODE = {"sys/health", "sys/leader", "sys/seal-status", "sys/storage/raft/snapshot"}
#: The arguments and expected exit code of each command that takes a server. `root-token` fails because the
#: test's server generates no root token without a login.
LINES = {
    "backup": ("{store} --address {url} --token-file token", 0),
    "check": ("{store} --address {url} --token-file token", 0),
    "init": ("{store} --address {url} --token-file token --non-interactive", 0),
    "root-token": ("--to {url}", 1),
    "secrets restore": (
        "{store} latest secret/ -r --unseal-keys keys --to {url} --token-file token --yes",
        0,
    ),
    "restore": ("{store} --latest --to {url} --token-file token --yes --no-safety-backup", 0),
}


def commands_with_a_server(group: click.Group, above: str = "") -> Iterator[str]:
    """Yield the names of the commands that connect to a server, recognised by `--server-name`."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from commands_with_a_server(command, f"{above}{name} ")
        elif any("--server-name" in parameter.opts for parameter in command.params):
            yield above + name


def test_commands_send_headers_that_stop_a_standby_from_answering_with_old_data(
    openbao, shell_of, authority, tmp_path, monkeypatch, capsys
):
    """Each command that connects to a server runs through nginx, which logs requests without such a header.

    Only the health, leader, seal status and snapshot paths may appear in that log.
    """
    assert set(commands_with_a_server(program)) == LINES.keys()
    shell, own, log = shell_of(openbao), openbao.leader().url, tmp_path / "plain.log"
    shell.write()
    monkeypatch.chdir(tmp_path)
    (tmp_path / "keys").write_text(openbao.unseal_key)
    site = f"""location / {{
        if ($http_x_vault_index = "") {{ access_log {log}; }}
        if ($http_x_vault_no_request_forwarding) {{ access_log off; }}
        proxy_pass {own}; }}"""
    with (
        Nginx(tmp_path / "nginx", authority, [own], {"logged": site}) as nginx,
        (tmp_path / "keys").open() as keys,
    ):
        monkeypatch.setattr("sys.stdin", keys)
        for name, (line, code) in LINES.items():
            words = f"{name} {line}".format(store=f"--target file://{shell.store}", url=nginx.urls["logged"])
            assert main([*words.split(), "--ca-file", str(openbao.ca_file)]) == code, capsys.readouterr().err
            paths = set(re.findall(r'"[A-Z]+ /v1/([^ ?]+)', log.read_text()))
            assert {"sys/health"} <= paths <= OF_ONE_NODE, name


@pytest.mark.parametrize("name", PROGRAMS)
def test_secrets_restore_via_a_balancer_with_a_stale_standby_restores_all_or_exits_4(
    name: str, cluster_of, authority, tmp_path, capfd
) -> None:
    """The standby still has the secrets that were deleted on the leader.

    OpenBao 2.6 cannot be made to forward a read. Where forwarding is impossible, the command writes nothing
    and names the leader's address, with which it succeeds.
    """
    cluster = cluster_of(name, 3)
    node, secrets_site = cluster.standbys()[0], SecretsSite(cluster, tmp_path, capfd)
    configuration, names = (node.folder / "server.hcl").read_text(), [f"old/{each}" for each in range(9)]
    for each in names:
        cluster.write_secret(each, {"v": each})
    secrets_site.back_up()
    cluster.settle()
    sites = {"deaf": f'location / {{ proxy_set_header X-Vault-Index ""; proxy_pass https://{ROUND_ROBIN}; }}'}
    working = {OPENBAO: BALANCERS, VAULT: (*BALANCERS, "deaf")}.get(name, (PASSTHROUGH,))
    try:
        cut_off(cluster, node)
        with Nginx(tmp_path / "nginx", authority, cluster.addresses, sites) as nginx:
            for site, url in nginx.urls.items():
                for each in names:
                    cluster.call_api("DELETE", f"secret/{each}")
                done = secrets_site.restore("secret/old/", "-r", to=url)
                if site not in working:
                    assert (done.code, cluster.leader().url in done.err) == (4, True), done.err
                    assert not any(map(cluster.read_secret, names))
                    done = secrets_site.restore("secret/old/", "-r", "--to", cluster.leader().url, to=url)
                assert done.code == 0, f"{site}: {done.err}"
                assert [cluster.read_secret(each) for each in names] == [{"v": each} for each in names], site
        assert node.applied_index() < cluster.leader().applied_index()
    finally:
        (node.folder / "server.hcl").write_text(configuration)
        cluster.seal(node)
