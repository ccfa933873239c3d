"""A trigger annotation that a deployment tool owns stays in place, and each of its values runs once."""

import json

import pytest
from tests.cluster.commands.test_manager import trigger
from tests.deploy.rendering import call_helm

from bao_backup.adapters.kubernetes.api.objects import REQUEST_ANNOTATION, TRIGGER_ANNOTATION

pytestmark = pytest.mark.servers

SERVER_SIDE = "kubectl apply --server-side --force-conflicts --field-manager kustomize-controller"
TOOLS = [SERVER_SIDE, "kubectl apply", "helm --force-conflicts", "helm --server-side=false --force-replace"]
LOCK = {"operationLock": {"operation": "Upgrade", "holder": "somebody"}}


def sync(site, value, tool=SERVER_SIDE):
    """Deploy the cluster with this value of the annotation."""
    document = json.dumps(site.document(trigger=value))
    program, *arguments = tool.split()
    if program == "kubectl":
        site.plane.kubectl(*arguments, "-f", "-", stdin=document)
        return
    chart = site.folder / "chart"
    (chart / "templates").mkdir(parents=True, exist_ok=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: bao, version: 1.0.0}")
    (chart / "templates/cluster.yaml").write_text(document)
    where = ("--namespace", site.namespace, "--kubeconfig", site.plane.kubeconfig)
    done = call_helm("upgrade", "--install", "bao", chart, *arguments, *where)
    assert done.returncode == 0, done.stderr


def annotations(site):
    return site.cluster()["metadata"].get("annotations", {})


def assert_runs(site, runs):
    site.until("the backups", lambda: site.backup().get("successfulBackups", 0) >= runs)
    site.until_at_rest(quiet=1.5)
    assert (site.backup()["successfulBackups"], site.backup()["attempt"]["settled"]) == (runs, True)


@pytest.mark.parametrize("tool", TOOLS)
def test_each_deployed_value_and_each_request_beside_it_makes_one_backup(site, tool):
    with site.managed():
        sync(site, "first", tool)
        assert_runs(site, 1)
        assert annotations(site)[TRIGGER_ANNOTATION] == "first"
        site.plane.kubectl(
            "annotate", "-n", site.namespace, "baoc", "bao", "--overwrite", f"{TRIGGER_ANNOTATION}=by-hand"
        )
        assert_runs(site, 2)
        assert TRIGGER_ANNOTATION not in annotations(site)
    with site.managed():
        sync(site, "first", tool)
        assert trigger(site, "--wait", "--class", "pre-upgrade").code == 0
        assert_runs(site, 3)
        assert site.backup()["lastSuccessfulBackup"]["trigger"] == "PreUpgrade"
        sync(site, "second", tool)
        assert_runs(site, 4)
    assert REQUEST_ANNOTATION not in annotations(site)


@pytest.mark.parametrize("replaced", [False, True], ids=["in place", "replaced by hand"])
def test_a_sync_does_not_erase_the_waiting_request_of_the_command(site, replaced):
    with site.managed():
        sync(site, "first")
        assert_runs(site, 1)
        if replaced:
            site.trigger_backup("by-hand")
            assert_runs(site, 2)
        site.set_status(LOCK)
        request = trigger(site).out.split()[0]
        sync(site, "first")
        site.set_status({"operationLock": None})
        assert_runs(site, 2 + replaced)
    assert site.backup()["lastHandledManualTrigger"] == request


def test_after_a_gate_timed_out_only_the_deployed_request_gets_a_backup(site):
    sync(site, "first")
    assert trigger(site, "--wait", "--class", "pre-upgrade", "--timeout", "2").code == 7
    with site.managed():
        site.until("the backup", lambda: site.backup().get("lastBackupName"))
        site.until("the removal", lambda: REQUEST_ANNOTATION not in annotations(site))
    assert (annotations(site)[TRIGGER_ANNOTATION], site.backup()["lastHandledManualTrigger"]) == (
        "first",
        "first",
    )
    assert len(site.jobs()) == 1
