"""A pod that Kubernetes refuses is reported while its run is active, for backups, checks and restores."""

import subprocess
import sys

import pytest
from tests.cluster.commands.test_manager import rows, status
from tests.cluster.restores.site import request_restore, restore_event_reasons, status_of_restore

pytestmark = pytest.mark.servers

WHY = "minimum memory usage per Container is 64Gi"


def test_pods_that_a_limit_range_rejects_are_reported_with_the_reason(site):
    """The pods of a backup, a check and a restore are refused. Events and `status` give the reason for each.

    `trigger --wait` prints it for the backup, which succeeds once the LimitRange is deleted.
    """
    path = f"/api/v1/namespaces/{site.namespace}/limitranges"
    limits = [{"type": "Container", "min": {"memory": "64Gi"}}]
    site.plane.create(path, {"metadata": {"name": "large"}, "spec": {"limits": limits}})
    site.add("backed-up")
    site.add("checked", checkOnCreate=True)
    site.add("restored")
    request_restore(site, "back", "restored")
    words = ("trigger", f"{site.namespace}/backed-up", "--wait", "--kubeconfig", site.plane.kubeconfig)
    with (
        site.managed(),
        subprocess.Popen(
            [sys.executable, "-m", "bao_backup", *words, "--timeout", "200"],
            stderr=subprocess.PIPE,
            text=True,
        ) as trigger,
    ):
        try:
            assert any(" is waiting: PodRefused: " in line and WHY in line for line in trigger.stderr)
            for name in ("backed-up", "checked", "restored"):
                (event,) = site.until_event("PodCannotStart", name)
                assert WHY in event
            assert site.condition("ConfigurationProven", "checked")["reason"] == "PodRefused"
            site.until("the restore's event", lambda: "PodCannotStart" in restore_event_reasons(site, "back"))
            restore = status_of_restore(site, "back")
            assert (restore["phase"], restore["reason"]) == ("Running", "PodRefused")
            assert "another OpenBaoRestore" not in restore["message"]
            lines = rows(site, status(site, "--namespace", site.namespace))
            assert lines["backed-up"].split()[1] == "Blocked"
            assert all(WHY in line for line in lines.values())

            site.delete(f"{path}/large")
            assert trigger.wait(timeout=200) == 0
            assert site.condition("PodsStarted", "backed-up") == {}
        finally:
            trigger.kill()
