"""Backups with Kubernetes host names: a Service in front of all nodes.

These names do not resolve here, so bao-backup runs with another /etc/hosts in a mount namespace, which
requires root. Each node has its own loopback address, with port 8200.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.tcp_proxy import TcpProxy
from tests.servers.places import FolderPlace, assert_backup, assert_failed
from tests.servers.program import Site

pytestmark = pytest.mark.servers

PORT = 8200
PODS = [f"pods-{index}.pods.default.svc" for index in range(3)]
SERVICE = "pods.default.svc"
#: Bind-mounts the file $1 over /etc/hosts, and then executes the remaining arguments.
WITH_HOSTS = 'mount --bind "$1" /etc/hosts && shift && exec "$@"'


@pytest.fixture
def pods(openbao_cluster: RaftCluster) -> Iterator[dict[str, str]]:
    """Give each of the three nodes its own loopback address, and yield the addresses by pod name."""
    with ExitStack() as stack:
        found = {}
        for number, (name, node) in enumerate(zip(PODS, openbao_cluster.nodes, strict=True)):
            host = f"127.0.0.{number + 2}"
            try:
                stack.enter_context(TcpProxy(node.url, host=host, port=PORT))
            except OSError as error:
                pytest.skip(f"{host}:{PORT}: {error.strerror}")
            found[name] = host
        yield found


@pytest.fixture
def with_hosts(pods: dict[str, str], tmp_path: Path) -> Sequence[str]:
    """A wrapper command under which the names of the pods and the Service resolve."""
    lines = ["127.0.0.1 localhost"]
    lines += [f"{address} {name}" for name, address in pods.items()]
    lines += [f"{address} {SERVICE}" for address in pods.values()]
    hosts = tmp_path / "hosts"
    hosts.write_text("\n".join(lines) + "\n", encoding="utf-8")
    inside = ["unshare", "--mount", "--propagation", "private", "sh", "-c", WITH_HOSTS, "sh", str(hosts)]
    if os.geteuid() != 0 or not shutil.which("unshare"):
        pytest.skip("no root: the names of Kubernetes resolve nowhere")
    if subprocess.run([*inside, "true"], check=False, capture_output=True).returncode != 0:
        pytest.skip("no right to a mount namespace: the names of Kubernetes resolve nowhere")
    return inside


def test_backup_through_a_service_name_succeeds_before_and_after_a_failover(
    openbao_cluster: RaftCluster,
    site: Site,
    in_folder: FolderPlace,
    with_hosts: Sequence[str],
) -> None:
    """The name resolves to all nodes, and the leader may be at any of the addresses."""
    site.describe("service", openbao_cluster, in_folder.target(site))
    job = site.job("service", addresses=(f"https://{SERVICE}:{PORT}",))
    first = site.begin_job(job, with_hosts).wait()
    assert_backup(in_folder, first)
    before = openbao_cluster.leader()
    openbao_cluster.kill(before)
    openbao_cluster.wait_for_leader()
    second = site.begin_job(job, with_hosts).wait()
    assert second.code == 0, second.err


def test_a_service_name_without_a_leader_exits_3_and_reports_each_address(
    openbao_cluster: RaftCluster,
    site: Site,
    in_folder: FolderPlace,
    pods: dict[str, str],
    with_hosts: Sequence[str],
) -> None:
    """A backup is given one Kubernetes Service name for three nodes, two of which were killed."""
    openbao_cluster.kill(openbao_cluster.leader())
    openbao_cluster.kill(
        openbao_cluster.nodes[[node.process.running for node in openbao_cluster.nodes].index(True)]
    )
    address, auth = f"https://{SERVICE}:{PORT}", {"method": "token", "file": "/x"}
    site.describe("service", openbao_cluster, in_folder.target(site), addresses=[address], auth=auth)
    run = site.begin("backup", *site.source("service"), "--wait", "0s", inside=with_hosts)
    message = assert_failed(run.wait(), 3, "NoLeader")
    for host in pods.values():
        assert f"{address} ({host}): " in message
