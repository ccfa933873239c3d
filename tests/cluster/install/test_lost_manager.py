"""What the commands report when a release of the chart has lost its Role, or was uninstalled."""

import json
import re
import shlex

import pytest
from tests.cluster.commands.test_manager import command
from tests.cluster.install.test_helm_release import CRDS, NAMESPACE, TAKE_OVER, TEAM, release  # noqa: F401
from tests.cluster.operator.site import CLUSTERS, RESTORES
from tests.deploy.rendering import CHART, IMAGE, call_helm
from tests.harness.process import wait_until
from tests.managers.serving import PATIENT

pytestmark = pytest.mark.servers

DOCUMENT = {
    "apiVersion": "openbao.org/v1alpha1",
    "kind": "OpenBaoCluster",
    "metadata": {"name": "bao"},
    "spec": {
        "connection": {"service": {"name": "bao"}},
        "restore": {"jwtAuthRole": "restore"},
        "backup": {
            "schedule": "@daily",
            "jwtAuthRole": "backup",
            "target": {"endpoint": "https://s3.backups.example", "bucket": "backups"},
        },
    },
}


@pytest.fixture
def installed(release):  # noqa: F811
    """A release without pods, and a cluster in its managed namespace."""
    code, output = release.install("bao-backup", IMAGE | {"replicas": 0, "namespaces": [TEAM]}, *TAKE_OVER)
    assert code == 0, output
    release.plane.kubectl("wait", "--for=condition=Established", *(f"crd/{name}" for name in CRDS))
    release.plane.create(CLUSTERS.format(TEAM), DOCUMENT)
    yield release
    release.plane.request("DELETE", CLUSTERS.format(TEAM))


def run_with(kubeconfig, *words):
    """Run bao-backup with this kubeconfig."""
    return command(*words, "--kubeconfig", kubeconfig, kubeconfig=None)


def test_if_the_managers_role_is_deleted_commands_print_a_helm_upgrade_that_fixes_it(installed):
    """`check`, `status` and `restore` all print it. `restore` creates no document that could start later."""
    plane, cluster = installed.plane, ("--cluster", f"{TEAM}/bao")
    plane.kubectl("delete", "role,rolebinding", "bao-backup", "--namespace", TEAM)
    wait_until(
        "check to fail", lambda: run_with(plane.kubeconfig, "check", *cluster).code, equals=1, seconds=60
    )

    lines = json.loads(run_with(plane.kubeconfig, "check", "--output", "json").out)["lines"]
    (failed,) = [line for line in lines if (line["name"], line["state"]) == ("manager", "Failed")]
    cure = re.search("helm upgrade .*", failed["remedy"])[0]
    assert cure.startswith(f"helm upgrade bao-backup deploy/chart --namespace {NAMESPACE} --reuse-values")
    status = run_with(plane.kubeconfig, "status")
    assert cure in status.err
    assert re.search(f"{TEAM}/bao +Unknown .* has no Role", status.out)
    restore = run_with(plane.kubeconfig, "restore", *cluster, "--latest", "--yes")
    assert (restore.code, cure in restore.err) == (1, True), restore.err
    assert plane.request("GET", RESTORES.format(TEAM)).json()["items"] == []

    done = call_helm(*(CHART if word == "deploy/chart" else word for word in shlex.split(cure)[1:]))
    assert done.returncode == 0, done.stderr
    wait_until(
        "check to pass", lambda: run_with(plane.kubeconfig, "check", *cluster).code, equals=0, seconds=60
    )


def test_after_an_uninstall_health_exits_2_and_restore_is_refused(installed):
    """The chart is uninstalled, and `health` says so. `restore` exits 1 without creating a document.

    A user who may only read clusters cannot tell whether a manager runs. For that user `health` exits 3,
    which is neither an alarm nor an OK.
    """
    plane = installed.plane
    assert installed.call("uninstall", "bao-backup")[0] == 0
    health = run_with(plane.kubeconfig, "health", *PATIENT, "--namespace", TEAM)
    assert (health.code, f"the manager's release {NAMESPACE}/bao-backup was uninstalled" in health.out) == (
        2,
        True,
    )
    restore = run_with(plane.kubeconfig, "restore", "--cluster", f"{TEAM}/bao", "--latest", "--yes")
    assert (restore.code, "install the chart again" in restore.err) == (1, True), restore.err
    assert plane.request("GET", RESTORES.format(TEAM)).json()["items"] == []

    plane.create_service_account("reader", TEAM)
    where = ("--namespace", TEAM)
    plane.kubectl("create", "role", "reader", "--verb=get,list", f"--resource={CRDS[0]}", *where)
    plane.kubectl(
        "create", "rolebinding", "reader", "--role=reader", f"--serviceaccount={TEAM}:reader", *where
    )
    plane.until_allowed(
        f"system:serviceaccount:{TEAM}:reader", ("openbao.org", "openbaoclusters", "list"), TEAM
    )
    reader = plane.service_account_kubeconfig("reader", TEAM)
    for words, code in (
        (("health", *PATIENT, *where), 3),
        (("status", *where), 0),
        (("check", "--cluster", f"{TEAM}/bao"), 0),
    ):
        response = run_with(reader, *words)
        assert (response.code, "not checked: whether a manager is running" in response.out) == (code, True), (
            response
        )
