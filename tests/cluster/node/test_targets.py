"""Several targets on a real node: copies, and a primary that is unmounted, full, refusing, dead or silent."""

import secrets
import socket

import pytest
from tests.cluster.node.restores import NEW, OLD, RestoreSite
from tests.cluster.node.site import RIGHTS
from tests.cluster.restores.site import until_phase
from tests.harness.ports import free_ports

pytestmark = pytest.mark.servers

#: Two minutes until a pod is given up, the fallback's own run, and some more for a busy machine.
GIVEN_UP = 300.0
CLAIM = {
    "volumes": [{"name": "backups", "persistentVolumeClaim": {"claimName": "gone"}}],
    "volumeMounts": [{"name": "backups", "mountPath": "/backups"}],
}
#: No snapshot fits into it.
TINY = CLAIM | {"volumes": [{"name": "backups", "emptyDir": {"medium": "Memory", "sizeLimit": "4Ki"}}]}


@pytest.fixture(scope="module")
def site(node_site, manager, real_node, tmp_path_factory):
    """A cluster for each failure, with the bucket as its fallback. All runs are requested at once."""
    assert manager.running
    folder = tmp_path_factory.mktemp("targets")
    site = RestoreSite(node_site, folder)
    site.allow_as_printed("unmounted", folder / "pasted")
    site.openbao.write_secret("changed", OLD)
    given = {
        "trigger": "please",
        "secondaryTargets": [{"name": "spare", "fallback": True, "target": node_site.with_keys()}],
    }
    disk = {"provider": "file", "path": "/backups"}
    node_site.add("unmounted", target=disk, jobTemplate=CLAIM, spec=site.role_of("unmounted"), **given)
    node_site.add("full", target=disk, jobTemplate=TINY, **given)
    with socket.create_server((real_node.address, 0), backlog=64) as silent:
        hasty = node_site.with_keys() | {"requestTimeoutSeconds": 5, "maxRetries": 0}
        ports = {"dead": free_ports(1)[0], "stalled": silent.getsockname()[1]}
        for name, port in ports.items():
            node_site.add(name, target=hasty | {"endpoint": f"https://{real_node.address}:{port}"}, **given)
        node_site.add("refusing", target=hasty | {"bucket": "of-others"}, **given)
        yield site
    site.close()


def test_each_target_is_checked_and_gets_its_copy(site):
    """By Jobs with its own keys, which open no other bucket."""
    on, bucket = site.on, f"{site.namespace}-far"
    on.minio.root.make_bucket(bucket)
    keys = on.minio.add_user(secrets.token_hex(8), secrets.token_urlsafe(24), RIGHTS, [bucket]).keys
    secret = {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key, "caCert": on.ca}
    far = {"name": "far", "target": on.target(bucket=bucket, credentialsSecretRef=on.secret("far", secret))}
    on.add("healthy", trigger="please", checkOnCreate=True, secondaryTargets=[far])
    for kind in ("ConfigurationProven", "BackupsCopied-far"):
        known = lambda kind=kind: on.condition("healthy", kind).get("status") in {"True", "False"}  # noqa: E731
        on.until(kind, known, seconds=GIVEN_UP)
        assert on.condition("healthy", kind)["status"] == "True", on.condition("healthy", kind)
    assert on.backup("healthy")["check"]["target"] == "far"
    assert f"{on.backup('healthy')['lastBackupName']}.json" in on.minio.root.keys_in(bucket)
    on.minio.root.remove_bucket(bucket)


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("refusing", "StorageDenied"),
        ("full", "StorageFull"),
        ("dead", "StorageUnreachable"),
        ("stalled", "StorageUnavailable"),
        ("unmounted", "Unschedulable"),
    ],
)
def test_the_fallback_takes_the_backup(site, name, reason):
    """By a second Job in the same slot, and the status says why."""
    backup = site.on.until_over(name, runs=2, seconds=GIVEN_UP)
    assert (backup["lastSuccessfulBackup"]["target"], backup["consecutiveFailures"]) == ("spare", 0)
    works = site.on.condition(name, "PrimaryTargetWorks")
    assert (works["status"], works["reason"]) == ("False", reason), works["message"]
    assert len({job["metadata"]["annotations"]["openbao.org/slot"] for job in site.on.jobs(name)}) == 1
    site.on.proven(name)


def test_a_restore_that_names_the_fallback_needs_no_primary(site):
    """Its pod does not wait for the claim."""
    key = site.on.until_over("unmounted", runs=2, seconds=GIVEN_UP)["lastBackupName"]
    site.openbao.write_secret("changed", NEW)
    site.restore("back", "unmounted", {"latest": True, "targetName": "spare"})
    status = until_phase(site, "back", "Completed", seconds=120)
    assert (status["snapshotKey"], site.openbao.read_secret("changed")) == (key, OLD)
    assert status["safetyBackupKey"] in site.on.keys_of("unmounted")
