"""Backups with Kubernetes host names: the OpenBao operator's Jobs, and a Service in front of all nodes.

These names do not resolve here, so bao-backup runs with another /etc/hosts in a mount namespace, which
requires root. Each node has its own loopback address, with port 8200.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import TokenIssuer, allow_snapshots, create_token, enable_jwt
from tests.harness.proxies.tcp_proxy import TcpProxy
from tests.harness.storage.minio import Minio
from tests.servers.places import BucketPlace, FolderPlace, assert_backup, assert_failed
from tests.servers.program import PART, Site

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


def job(site: Site, cluster: RaftCluster, minio: Minio, bucket: str) -> dict[str, str]:
    """Return the variables that the OpenBao operator gives its Jobs, except those of the login."""
    keys = minio.root.keys
    secret = site.secret("s3", accessKeyId=keys.access_key, secretAccessKey=keys.secret_key)
    return {
        "CLUSTER_NAMESPACE": "default",
        "CLUSTER_NAME": "pods",
        "CLUSTER_REPLICAS": "3",
        "STATEFULSET_NAME": "pods",
        "BACKUP_PROVIDER": "s3",
        "BACKUP_ENDPOINT": minio.url,
        "BACKUP_BUCKET": bucket,
        "BACKUP_REGION": "us-east-1",
        "BACKUP_USE_PATH_STYLE": "true",
        "BACKUP_PATH_PREFIX": "of/operator",
        "BACKUP_PART_SIZE": str(PART),
        "BACKUP_CONCURRENCY": "2",
        "BACKUP_CREDENTIALS_PATH": str(site.secrets / secret),
        "BACKUP_CREDENTIALS_SECRET_NAME": secret,
        "TLS_CA_PATH": str(cluster.ca_file),
        "OPENBAO_CLIENT_QPS": "10",
    }


def test_an_openbao_operator_job_logs_in_by_jwt_and_backs_up_the_leader_pod(
    openbao_cluster: RaftCluster, minio: Minio, bucket: str, site: Site, with_hosts: Sequence[str]
) -> None:
    """The Job's variables are the only configuration. The leader is found among the StatefulSet's pods."""
    issuer = TokenIssuer()
    enable_jwt(openbao_cluster, [allow_snapshots(openbao_cluster)], issuer, role="openbao-operator-backup")
    site.secret("projected", token=issuer.issue())
    login = {
        "BACKUP_AUTH_METHOD": "jwt",
        "BACKUP_JWT_AUTH_ROLE": "openbao-operator-backup",
        "JWT_TOKEN_PATH": str(site.secrets / "projected" / "token"),
    }
    ended = site.begin_job(job(site, openbao_cluster, minio, bucket) | login, with_hosts).wait()
    assert_backup(BucketPlace(minio, bucket), ended)
    assert ended.result["key"].startswith("of/operator/default/pods/")
    leader = PODS[openbao_cluster.nodes.index(openbao_cluster.leader())]
    assert f"the leader is https://{leader}:{PORT}," in ended.err


@pytest.mark.parametrize("path", ["bao-token", "bao-token/token"], ids=["folder", "file"])
def test_a_job_backs_up_with_a_token_path_that_is_a_file_or_a_mounted_folder(
    openbao_cluster: RaftCluster,
    minio: Minio,
    bucket: str,
    site: Site,
    with_hosts: Sequence[str],
    path: str,
) -> None:
    site.secret("bao-token", token=create_token(openbao_cluster, [allow_snapshots(openbao_cluster)]))
    login = {"BACKUP_AUTH_METHOD": "token", "BACKUP_TOKEN_PATH": str(site.secrets / path)}
    ended = site.begin_job(job(site, openbao_cluster, minio, bucket) | login, with_hosts).wait()
    assert_backup(BucketPlace(minio, bucket), ended)


def test_a_job_starts_the_name_of_its_backup_with_the_configured_prefix(
    openbao_cluster: RaftCluster, minio: Minio, bucket: str, site: Site, with_hosts: Sequence[str]
) -> None:
    """The prefix is given in `BACKUP_FILENAME_PREFIX`."""
    site.secret("bao-token", token=create_token(openbao_cluster, [allow_snapshots(openbao_cluster)]))
    more = {
        "BACKUP_AUTH_METHOD": "token",
        "BACKUP_TOKEN_PATH": str(site.secrets / "bao-token"),
        "BACKUP_FILENAME_PREFIX": "pre-upgrade-",
    }
    ended = site.begin_job(job(site, openbao_cluster, minio, bucket) | more, with_hosts).wait()
    assert_backup(BucketPlace(minio, bucket), ended)
    assert ended.result["key"].startswith("of/operator/default/pods/pre-upgrade-2")


def test_a_job_with_missing_variables_exits_1_and_names_them_together(site: Site) -> None:
    """A backup Job gets only `CLUSTER_NAME`. One error names the namespace, bucket and role variables."""
    ended = site.begin_job({"CLUSTER_NAME": "pods"}).wait()
    message = assert_failed(ended, 1, "InvalidConfiguration")
    for name in ("CLUSTER_NAMESPACE", "BACKUP_BUCKET", "BACKUP_JWT_AUTH_ROLE"):
        assert name in message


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
