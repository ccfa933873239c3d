"""Checks, copies and hooks on a real node: real Jobs, with a JWT, OpenBao and MinIO."""

import secrets
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from tests.cluster.node import before_upgrade
from tests.cluster.node.site import RIGHTS, NodeSite
from tests.cluster.operator.program import Operator
from tests.harness.page import Terminal

pytestmark = pytest.mark.servers

CONDITION = "ConfigurationProven"


@pytest.fixture(scope="module")
def site(node_site: NodeSite, manager: Operator) -> NodeSite:
    """Two clusters: a valid one, and one with a wrong bucket and role."""
    assert manager.running
    node_site.add("right", checkOnCreate=True, retention={"maxCount": 3})
    wrong = node_site.target(bucket="no-such-bucket", credentialsSecretRef={"name": "store-keys"})
    node_site.add("wrong", checkOnCreate=True, target=wrong, auth={"method": "jwt", "role": "nobody"})
    return node_site


def verdict(site: NodeSite, name: str) -> dict[str, Any]:
    """Wait for a cluster's check to finish, and return its condition."""
    site.until(
        f"the check of {name}",
        lambda: site.condition(name, CONDITION).get("status") in ("True", "False"),
        seconds=120,
    )
    return site.condition(name, CONDITION)


def test_a_check_job_proves_a_valid_configuration_and_leaves_no_probe_or_lock(site: NodeSite) -> None:
    """The Job uses the same ServiceAccount as backups, under the Pod Security level `restricted`."""
    found = verdict(site, "right")
    assert (found["status"], found["reason"]) == ("True", CONDITION), found["message"]
    (job,) = site.jobs("right")
    log = site.plane.kubectl("logs", f"job/{job['metadata']['name']}", "-n", site.namespace)
    for line in ("leader", "login", "snapshot", "revoke", "write", "read", "list", "delete"):
        assert any(each.split()[:2] == [line, "Passed"] for each in log.splitlines()), log
    assert site.keys_of("right") == []
    assert "operationLock" not in site.cluster("right")["status"]
    pod = job["spec"]["template"]["spec"]
    assert pod["serviceAccountName"] == "right-backup-serviceaccount"


def test_a_check_reports_both_a_wrong_role_and_a_wrong_bucket_in_condition_and_event(site: NodeSite) -> None:
    found = verdict(site, "wrong")
    assert (found["status"], found["reason"]) == ("False", "LoginFailed")
    assert "login: " in found["message"]
    assert "write: " in found["message"]
    assert "the store denied access" in found["message"]
    site.until("the event", lambda: "ConfigurationNotProven" in dict(site.event_summaries("wrong")))
    assert dict(site.event_summaries("wrong"))["ConfigurationNotProven"] == f"LoginFailed: {found['message']}"


def test_a_copy_job_copies_a_backup_to_a_second_bucket_with_separate_credentials(site: NodeSite) -> None:
    minio, second = site.minio, f"{site.bucket}-second"
    minio.root.make_bucket(second)
    user = minio.add_user(secrets.token_hex(8), secrets.token_urlsafe(24), RIGHTS, [second])
    keys = {"accessKeyId": user.keys.access_key, "secretAccessKey": user.keys.secret_key}
    site.secret("other-keys", {**keys, "caCert": site.ca})
    elsewhere = site.target(bucket=second, credentialsSecretRef={"name": "other-keys"})
    site.add("copied", copy={"schedule": "@every 15s", "target": elsewhere})
    site.trigger_backup("copied")
    site.until("the backup", lambda: site.backup("copied").get("lastBackupName"), seconds=120)
    stored = site.keys_of("copied")
    site.until("the copy", lambda: minio.root.keys_in(second) == stored, seconds=180)
    site.until("the verdict", lambda: site.condition("copied", "BackupsCopied").get("status") == "True")
    for key in stored:
        assert minio.root.get(second, key) == minio.root.get(site.bucket, key)
    site.plane.kubectl("delete", "openbaocluster", "copied", "-n", site.namespace)
    minio.root.remove_bucket(second)


def test_a_failed_backup_stops_a_helm_upgrade(site: NodeSite, operator_image: str, tmp_path: Path) -> None:
    """The test uses the hook and commands of the manual.

    The first upgrade gets its backup and succeeds. That backup must not count for the second upgrade.
    """
    work = tmp_path / "work"
    before_upgrade.write_files(work, site, operator_image)
    site.add("openbao")
    with Terminal(work, before_upgrade.environment(tmp_path, site)) as terminal:

        def paste(commands, version):
            (work / "values.yaml").write_text(f"version: {version}")
            return terminal.paste(commands.replace("-n openbao", f"-n {site.namespace}"), seconds=900)

        def version():
            return site.plane.find("configmap", "servers", site.namespace)["data"]["version"]

        installed = paste("helm -n openbao install openbao ./openbao --values values.yaml", "first")
        assert (installed.failed, version()) == ("", "first"), installed.printed

        done = paste(f"{before_upgrade.UPGRADE}\n{before_upgrade.LOG}", "second")
        assert (done.failed, version()) == ("", "second"), done.printed
        receipt = site.proven("openbao")
        assert receipt["trigger"] == "PreUpgrade"
        assert f"{site.namespace}/openbao/pre-upgrade-" in receipt["key"]
        assert receipt["key"] in done.printed
        assert " is waiting for the run " in done.printed
        assert "logs job/" not in done.printed, "the page's Role may read the run's log"

        site.change("openbao", {"spec": {"backup": {"auth": {"role": "nobody"}}}})
        stopped = paste(f"{before_upgrade.UPGRADE}\n{before_upgrade.LOG}", "third")
        assert (stopped.failed, version()) == ("1:helm", "second"), stopped.printed
        assert "pre-upgrade hooks failed" in stopped.printed
        assert f"bao-backup: {site.backup('openbao')['lastFailureReason']}: " in stopped.printed


def test_a_pre_upgrade_trigger_reports_a_sealed_server_and_sigint_cancels_its_run(site: NodeSite) -> None:
    """The command exits 7, and no backup is stored."""
    site.add("sealed")
    words = ("trigger", f"{site.namespace}/sealed", "--class", "pre-upgrade", "--wait")
    command = [sys.executable, "-m", "bao_backup", *words, "--kubeconfig", site.plane.kubeconfig]
    site.openbao.seal_all()
    try:
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as gate:
            reported_sealed = any(
                "waiting for a leader" in line and ": sealed" in line for line in gate.stderr
            )
            gate.send_signal(signal.SIGINT)
            gate.communicate()
        assert (reported_sealed, gate.returncode) == (True, 7)
        assert site.until_over("sealed", seconds=240)["lastFailureReason"] in {"GateEnded", "Interrupted"}
    finally:
        for node in site.openbao.nodes:
            site.openbao.unseal(node)
        site.openbao.wait_for_leader()
    assert site.keys_of("sealed") == []
