"""Several targets on a real node: copies, and a primary that is full, refusing, dead or silent."""

import secrets
import socket

import pytest
from tests.cluster.node.site import RIGHTS
from tests.harness.ports import free_ports

pytestmark = pytest.mark.servers

#: Enough seconds for two runs of each cluster, all at once, on a busy machine.
TIMEOUT = 300.0
#: A volume that is too small for a snapshot.
TINY = {
    "volumes": [{"name": "backups", "emptyDir": {"medium": "Memory", "sizeLimit": "4Ki"}}],
    "volumeMounts": [{"name": "backups", "mountPath": "/backups"}],
}


@pytest.fixture(scope="module")
def site(node_site, manager, real_node):
    """A cluster for each failure, with the bucket as its fallback. All runs are requested at once."""
    assert manager.running
    given = {
        "trigger": "please",
        "secondaryTargets": [{"name": "spare", "fallback": True, "target": node_site.with_keys()}],
    }
    disk = {"provider": "file", "path": "/backups"}
    node_site.add("full", target=disk, jobTemplate=TINY, **given)
    with socket.create_server((real_node.address, 0), backlog=64) as silent:
        hasty = node_site.with_keys() | {"requestTimeoutSeconds": 5, "maxRetries": 0}
        ports = {"dead": free_ports(1)[0], "stalled": silent.getsockname()[1]}
        for name, port in ports.items():
            node_site.add(name, target=hasty | {"endpoint": f"https://{real_node.address}:{port}"}, **given)
        node_site.add("refusing", target=hasty | {"bucket": "of-others"}, **given)
        yield node_site


def test_a_secondary_target_is_checked_and_receives_a_copy_of_the_backup(site):
    """The secondary target has access keys of its own."""
    bucket = f"{site.namespace}-far"
    site.minio.root.make_bucket(bucket)
    keys = site.minio.add_user(secrets.token_hex(8), secrets.token_urlsafe(24), RIGHTS, [bucket]).keys
    secret = {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key, "caCert": site.ca}
    far = {
        "name": "far",
        "target": site.target(bucket=bucket, credentialsSecretRef=site.secret("far", secret)),
    }
    site.add("healthy", trigger="please", checkOnCreate=True, secondaryTargets=[far])
    for kind in ("ConfigurationProven", "BackupsCopied-far"):
        known = lambda kind=kind: site.condition("healthy", kind).get("status") in {"True", "False"}  # noqa: E731
        site.until(kind, known, seconds=TIMEOUT)
        assert site.condition("healthy", kind)["status"] == "True", site.condition("healthy", kind)
    assert site.backup("healthy")["check"]["target"] == "far"
    assert f"{site.backup('healthy')['lastBackupName']}.json" in site.minio.root.keys_in(bucket)
    site.minio.root.remove_bucket(bucket)


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("refusing", "StorageDenied"),
        ("full", "StorageFull"),
        ("dead", "StorageUnreachable"),
        ("stalled", "StorageUnavailable"),
    ],
)
def test_if_the_primary_target_fails_the_fallback_takes_the_backup_in_the_same_slot(site, name, reason):
    """A second Job makes the backup, and the condition PrimaryTargetWorks gives the reason."""
    backup = site.until_over(name, runs=2, seconds=TIMEOUT)
    assert (backup["lastSuccessfulBackup"]["target"], backup["consecutiveFailures"]) == ("spare", 0)
    works = site.condition(name, "PrimaryTargetWorks")
    assert (works["status"], works["reason"]) == ("False", reason), works["message"]
    assert len({job["metadata"]["annotations"]["openbao.org/slot"] for job in site.jobs(name)}) == 1
    site.proven(name)
