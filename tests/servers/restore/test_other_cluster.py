"""Another cluster's backup is restored into real nodes of each product, and the printed advice heals them."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.seals import transit_seal
from tests.harness.openbao.server_program import OPENBAO, VAULT, ServerProgram, program
from tests.harness.process import wait_until
from tests.servers.restore.services import Console

pytestmark = pytest.mark.servers


@pytest.fixture(params=[OPENBAO, VAULT])
def server(request: pytest.FixtureRequest) -> ServerProgram:
    """The server program of each product."""
    return program(request.param)


@contextmanager
def console_of(cluster: RaftCluster) -> Iterator[Console]:
    """Yield a shell on the leader's host."""
    console = Console(cluster.folder / "console", cluster)
    try:
        console.go_to(cluster.leader())
        yield console
    finally:
        console.stop()


def lost_cluster(folder: Path, server: ServerProgram, seal: str) -> tuple[RaftCluster, str]:
    """Return a cluster that was backed up and stopped, and the --target option for its backups."""
    target = f"--target file://{folder}/backups"
    with RaftCluster(folder / "lost", server, seal=seal) as lost, console_of(lost) as console:
        lost.write_secret("app", {"value": "old"})
        done = console.terminal.paste(f"mkdir {folder}/backups && bao-backup backup {target}")
        assert done.failed == "", done.printed
    return lost, target


def take_over(cluster: RaftCluster, console: Console, lost: RaftCluster) -> None:
    """Switch the cluster and the shell to the unseal key and root token of the backup."""
    cluster.root_token, cluster.unseal_key = lost.root_token, lost.unseal_key
    console.terminal.paste(f"export BAO_TOKEN={lost.root_token} VAULT_TOKEN={lost.root_token}")


def assert_healed(cluster: RaftCluster) -> None:
    """Assert that the cluster has the backup's data, and that a new write reaches every node."""
    cluster.settle()
    assert cluster.read_secret("app") == {"value": "old"}
    cluster.write_secret("app", {"value": "new"})
    for node in cluster.nodes:
        reads_it = partial(node.serves, "secret/app", {"value": "new"}, token=cluster.root_token)
        wait_until(f"{node.name} to have the write", reads_it, seconds=20, log=node.process.log)


def test_the_printed_restarts_heal_a_transit_cluster_restored_from_another_cluster(
    tmp_path: Path, server: ServerProgram
) -> None:
    """Every node is restarted, the leader last.

    Before that, restarting a single standby cuts it off, and `--find-out` reports it as stale.
    """
    with ExitStack() as stack:
        seal = transit_seal(stack.enter_context(RaftCluster(tmp_path / "keeper", server)))
        lost, target = lost_cluster(tmp_path, server, seal)
        cluster = stack.enter_context(RaftCluster(tmp_path / "new", server, count=3, seal=seal))
        console = stack.enter_context(console_of(cluster))
        leader, (first, _) = cluster.leader(), cluster.standbys()

        done = console.terminal.paste(f"bao-backup restore {target} --latest --yes", seconds=240)
        assert done.failed == "", done.printed
        plan = done.printed.partition("backing up the old data")[0]
        assert "must be gone, or out of reach" in plan
        assert "afterwards restart every node" in plan
        assert "--force" not in plan
        take_over(cluster, console, lost)

        cluster.kill(first)
        cluster.revive(first)
        cluster.write_secret("since", {"written": "after the restart"})
        everywhere = " ".join(f"--to {address}" for address in cluster.addresses)
        find_out = re.search(r"^To check .*?, run: (.*)$", done.printed, re.MULTILINE)[1]
        found = console.terminal.paste(f"{find_out} {everywhere}").printed
        assert re.search(rf"{first.url}\)?: stale: it is behind the leader", found), found
        assert re.search(rf"restart and unseal all nodes .* first {first.name} .* then the leader", found), (
            found
        )
        sign = re.search(r'the leader logs "(.*?)"', found)[1]
        wait_until("that log line", lambda: sign in leader.process.log.read_text(), seconds=30)

        assert console.follow(done.printed)[2:] == [leader.name], done.printed
        assert_healed(cluster)
        assert cluster.read_secret("since") == {"written": "after the restart"}
        console.go_to(cluster.leader())
        checked = console.terminal.paste(f"bao-backup check {target}")
        assert checked.failed == "", checked.printed
        assert "another cluster" not in checked.printed


def test_nodes_force_restored_from_another_cluster_work_after_restart_with_its_key(
    tmp_path: Path, server: ServerProgram
) -> None:
    """The restore leaves the nodes sealed, and advises restarting them and using the backup's unseal keys.

    It warns that the backup's cluster must be gone, even though only one address is given.
    """
    lost, target = lost_cluster(tmp_path, server, "")
    three = RaftCluster(tmp_path / "new", server, count=3)
    with three as cluster, console_of(cluster) as console:
        done = console.terminal.paste(f"bao-backup restore {target} --latest --yes --force", seconds=240)
        assert "must be gone, or out of reach" in done.printed.partition("backing up the old data")[0]
        assert "next: restart every server, and unseal it with the unseal keys from the time" in done.printed
        take_over(cluster, console, lost)
        for node in cluster.nodes:
            cluster.kill(node)
            cluster.revive(node)
        assert_healed(cluster)


def test_a_restore_with_a_wrong_transit_key_is_refused_and_advises_against_force(
    tmp_path: Path, server: ServerProgram
) -> None:
    """The advice matters because a forced restore would leave the server sealed."""
    with RaftCluster(tmp_path / "keeper", server) as keeper:
        seal = transit_seal(keeper)
        _, target = lost_cluster(tmp_path, server, seal)
        keeper.call_api("PUT", "transit/keys/wrong")
        wrong = RaftCluster(tmp_path / "new", server, seal=seal.replace('"unseal"', '"wrong"'))
        with wrong as cluster, console_of(cluster) as console:
            done = console.terminal.paste(f"bao-backup restore {target} --latest --yes")
    assert done.failed == "4:bao-backup", done.printed
    assert "RestoreRefused" in done.printed
    assert "do not force the restore" in done.printed
    assert "--force" not in done.printed
